//! Maps each step of a case to a client call.

use std::any::Any;
use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use cartwheel_client::simulation::props_as_json;
use cartwheel_client::{
    Bucket, Client, Content, Context, CounterOps, DataType, ElementOps, Error, Kind, MapOps, Put, Quorum,
    RequestId, SetOps,
};
use serde_json::{Value, json};

use super::values::{
    bytes, change_map, content, fields, items, plain, props, quorum, seconds, show_content, show_map, sorted,
    text,
};

/// Calls the setter for each option that the step specifies.
macro_rules! with_options {
    ($request:expr, $step:expr, $($($name:ident)+: $convert:expr),+) => {{
        let mut request = $request;
        $($(if let Some(value) = $step.get(stringify!($name)) {
            request = request.$name($convert(value));
        })+)+
        request
    }};
}

type Answer = Result<Value, Error>;

pub struct Case {
    client: Client,
    number: usize,
    bucket: String,
    saved: BTreeMap<String, Option<Bytes>>,
    handles: BTreeMap<String, Box<dyn Any>>,
}

impl Case {
    pub fn new(client: &Client, number: usize) -> Self {
        let bucket = format!("R{number:03}");
        Self {
            client: client.clone(),
            number,
            bucket,
            saved: BTreeMap::new(),
            handles: BTreeMap::new(),
        }
    }

    /// Relies on the client querying the three nodes round-robin.
    pub async fn nodes_agree(&self) -> bool {
        let props = async || self.client.bucket(self.bucket.clone()).props().await.unwrap();
        let first = props().await;
        first == props().await && first == props().await
    }

    pub async fn answer(&mut self, step: &Value) -> Answer {
        let kind = step["on"].as_str().and_then(|name| name.rsplit(' ').next());
        let bucket_type = step
            .get("type")
            .map(bytes)
            .or(kind.map(|kind| format!("{kind}s").into()));
        let name = format!("{}{}", self.bucket, step["bucket"].as_str().unwrap_or_default());
        let bucket = self
            .client
            .bucket_type(bucket_type.unwrap_or("default".into()))
            .bucket(name);
        let key = step
            .get("key")
            .and_then(|key| self.saved(key))
            .unwrap_or("k".into());
        let answer = match kind {
            Some(kind) => self.data_type(kind, &bucket, key, step).await?,
            None => self.call(&bucket, key, step).await?,
        };
        Ok(if step["show"] == "count" {
            json!(items(&answer).len() + fields(&answer).count())
        } else {
            answer
        })
    }

    fn saved(&self, name: &Value) -> Option<Bytes> {
        self.saved
            .get(name.as_str()?)
            .cloned()
            .unwrap_or_else(|| Some(bytes(name)))
    }

    fn save(&mut self, step: &Value, bytes: Option<Bytes>) {
        self.saved
            .extend(step.get("save").map(|name| (plain(name), bytes)));
    }

    fn id(&self, number: &Value) -> RequestId {
        RequestId((self.number as u128) << 96 | plain::<u128>(number))
    }

    async fn call(&mut self, bucket: &Bucket, key: Bytes, step: &Value) -> Answer {
        Ok(match step["do"].as_str().unwrap() {
            "ping" => self.client.ping().await?.into(),
            "get" => self.get(bucket, key, step).await?,
            "put" => self.put(bucket.put(key, content(step)), step).await?,
            "put_new" => self.put(bucket.put_new(content(step)), step).await?,
            "delete" => {
                let delete = with_options!(bucket.delete(key).w(Quorum::All), step, r w: quorum, timeout: seconds,
                    context: |value| self.saved(value).map(Context), request_id: |value| self.id(value));
                delete.await?.into()
            }
            "update" => {
                let merge = |values: &[Content]| {
                    appended(values.iter().map(Content::to_string).collect(), step).concat()
                };
                bucket.update(key, merge).await.map(drop)?.into()
            }
            "update_json" => bucket
                .update_json(key, |lists: Vec<Vec<String>>| appended(lists.concat(), step))
                .await?
                .into(),
            "keys" => sorted(bucket.keys().all().await?),
            "buckets" => {
                let names = self
                    .client
                    .bucket_type(bytes(&step["type"]))
                    .buckets()
                    .all()
                    .await?;
                sorted(names.iter().map(|name| name.slice(self.bucket.len()..)))
            }
            "query" => query(bucket, step).await?,
            "props" => props_as_json(&bucket.props().await?)
                .into_iter()
                .filter(|(name, _)| step["is"].get(name).is_some())
                .collect(),
            "set_props" => bucket.set_props(&props(&step["props"])).await?.into(),
            other => panic!("there is no call {other}"),
        })
    }

    async fn get(&mut self, bucket: &Bucket, key: Bytes, step: &Value) -> Answer {
        let get = with_options!(bucket.get(key), step, r pr: quorum, timeout: seconds,
            basic_quorum notfound_ok sloppy_quorum n_val: plain);
        let mut found = get.await?;
        self.save(step, found.context.take().map(|context| context.0));
        found.siblings.sort_by_key(|content| content.value().clone());
        Ok(match step["show"].as_str().unwrap_or("values") {
            "value" => found.value()?.map(|content| text(content.value())).into(),
            "json" => found.parse_json::<Value>()?.into(),
            "homes" => found.homes.into(),
            show => found
                .values()
                .map(|content| show_content(content, show))
                .collect(),
        })
    }

    async fn put(&mut self, put: Put, step: &Value) -> Answer {
        let put = with_options!(put.w(Quorum::All), step, w pw dw: quorum, timeout ttl: seconds,
            sloppy_quorum n_val node_confirms: plain,
            context: |value| self.saved(value).map(Context), request_id: |value| self.id(value));
        let put = if step["if_none_match"] == true {
            put.if_none_match()
        } else {
            put
        };
        let put = if step["if_not_modified"] == true {
            put.if_not_modified()
        } else {
            put
        };
        self.save(step, Some(put.await?.key));
        Ok(Value::Null)
    }

    async fn data_type(&mut self, kind: &str, bucket: &Bucket, key: Bytes, step: &Value) -> Answer {
        let elements = || items(&step["elements"]).iter().map(bytes);
        let increment = |ops: &mut CounterOps| _ = ops.increment(plain(&step["by"]));
        let add = |ops: &mut ElementOps| _ = elements().fold(ops, ElementOps::add);
        let add_or_remove = |ops: &mut SetOps| {
            _ = elements().fold(
                ops,
                if step["do"] == "add" {
                    SetOps::add
                } else {
                    SetOps::remove
                },
            );
        };
        let levels = 1..step["levels"].as_u64().unwrap_or(1);
        let change = |ops: &mut MapOps| change_map(levels.fold(ops, |ops, _| ops.map("inner")), step);
        Ok(match kind {
            "counter" => self
                .use_handle(bucket.counter(key), step, increment)
                .await?
                .into(),
            "set" => sorted(self.use_handle(bucket.set(key), step, add_or_remove).await?),
            "gset" => sorted(self.use_handle(bucket.gset(key), step, add).await?),
            "hll" => self.use_handle(bucket.hll(key), step, add).await?.into(),
            "map" => show_map(self.use_handle(bucket.map(key), step, change).await?),
            other => panic!("there is no data type {other}"),
        })
    }

    async fn use_handle<K: Kind<Value: Default> + 'static>(
        &mut self,
        new: DataType<K>,
        step: &Value,
        edit: impl FnOnce(&mut K::Ops),
    ) -> Result<K::Value, Error> {
        let name: String = plain(&step["on"]);
        let handle = self
            .handles
            .remove(&name)
            .map_or(new, |handle| *handle.downcast().unwrap());
        let handle = handle.r(Quorum::Default).w(Quorum::All).ttl(Duration::ZERO);
        let mut handle = with_options!(handle, step, r w: quorum, ttl: seconds);
        with_options!(&mut handle, step, request_id: |value| self.id(value));
        let result = if step["do"] == "fetch" {
            handle.fetch().await
        } else {
            edit(handle.edit());
            handle.store().await
        };
        let result = result.map(|value| value.cloned().unwrap_or_default());
        handle.discard();
        self.handles.insert(name, Box::new(handle));
        result
    }
}

fn appended(mut texts: Vec<String>, step: &Value) -> Vec<String> {
    texts.sort();
    texts.push(plain(&step["append"]));
    texts
}

/// Also checks that paging and streaming return the same keys.
async fn query(bucket: &Bucket, step: &Value) -> Answer {
    let term = &step["term"];
    let query = match (step["index"].as_str().unwrap().rsplit_once('_'), step.get("to")) {
        (Some((name, "int")), None) => bucket.query_int(name, plain(term)),
        (Some((name, "int")), Some(to)) => bucket.query_int_range(name, plain(term)..=plain(to)),
        (Some((name, _)), None) => bucket.query_bin(name, bytes(term)),
        (Some((name, _)), Some(to)) => bucket.query_bin_range(name, bytes(term), bytes(to)),
        (None, to) => bucket.query_keys(bytes(term), bytes(to.unwrap_or(term))),
    };
    let query = with_options!(query, step, term_regex: bytes);
    let entries = query.clone().entries().all().await?;
    assert_eq!(query.page_size(1_000).entries().all().await?, entries);
    Ok(sorted(entries.into_iter().map(|entry| entry.key)))
}
