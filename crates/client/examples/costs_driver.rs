//! Runs the steps of `just bench-costs features` with this client. `bench/costs/features/driver.py` describes
//! the protocol, and `steps.py` the steps.
//!
//! Usage: `costs_driver HOST:PORT`

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Write, stdin, stdout};
use std::time::Duration;

use bytes::Bytes;
use cartwheel_client::{
    Bucket, Client, Content, ElementOps, FieldType, MapOps, MapValue, Props, Put, SetOps,
};
use serde::Deserialize;
use serde_json::Value;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

#[derive(Deserialize)]
struct Step {
    verb: String,
    bucket_type: String,
    bucket: String,
    key: String,
    value: String,
    meta: BTreeMap<String, String>,
    index: String,
    terms: Vec<String>,
    ttl: Option<u32>,
    change: Value,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let client = Client::connect(std::env::args().skip(1)).await?;
    let mut lines = stdin().lines();
    while let Some(line) = lines.next() {
        let steps: Vec<Step> = serde_json::from_str(&line?)?;
        writeln!(stdout())?;
        lines.next();

        let mut results = Vec::new();
        for same_key in steps.chunk_by(|one, next| (&one.bucket, &one.key) == (&next.bucket, &next.key)) {
            let first = &same_key[0];
            let bucket_type = client.bucket_type(first.bucket_type.clone());
            let bucket = bucket_type.bucket(first.bucket.clone());
            if matches!(&*first.verb, "change" | "submit" | "fetch") {
                results.extend(use_data_type(&bucket, same_key).await?);
                continue;
            }
            for step in same_key {
                results.push(execute(&client, &bucket, step).await?);
            }
        }
        writeln!(stdout(), "{results:?}")?;
    }
    Ok(())
}

async fn execute(client: &Client, bucket: &Bucket, step: &Step) -> Result<usize> {
    let key = step.key.clone();
    Ok(match &*step.verb {
        "get" => {
            let size = |one: &Content| one.value().len() + one.metas().count() + one.indexes().count();
            bucket.get(key).await?.values().map(size).sum()
        }
        "keys" => bucket.keys().all().await?.len(),
        "buckets" => {
            let bucket_type = client.bucket_type(step.bucket_type.clone());
            bucket_type.buckets().all().await?.len()
        }
        "query" => {
            let query = match step.index.strip_suffix("_bin") {
                Some(index) => bucket.query_bin_range(index, "0", "z"),
                None => bucket.query_keys("0", "z"),
            };
            query.entries().all().await?.len()
        }
        "props" => bucket.props().await?.ttl.unwrap_or(0).try_into()?,
        _ => {
            write(bucket, step).await?;
            0
        }
    })
}

async fn write(bucket: &Bucket, step: &Step) -> Result<()> {
    let key = step.key.clone();
    match &*step.verb {
        "put" => _ = put(bucket, step).await?,
        "put_if_absent" => _ = put(bucket, step).if_none_match().await?,
        "put_if_unchanged" => {
            let context = bucket.get(key).await?.context;
            put(bucket, step).context(context).if_not_modified().await?;
        }
        "update" => _ = bucket.update(key, |_| step.value.clone()).await?,
        "delete" => bucket.delete(key).await?,
        "set_props" => {
            let props = Props {
                ttl: step.ttl,
                ..Props::default()
            };
            bucket.set_props(&props).await?;
        }
        verb => return Err(format!("unknown verb {verb}").into()),
    }
    Ok(())
}

fn put(bucket: &Bucket, step: &Step) -> Put {
    let mut content = Content::text(&step.value);
    for (name, text) in &step.meta {
        content = content.with_meta(name.clone(), text.clone());
    }
    for term in &step.terms {
        content = content.with_index_bin("tag", term.clone());
    }

    let put = bucket.put(step.key.clone(), content);
    match step.ttl {
        Some(seconds) => put.ttl(Duration::from_secs(seconds.into())),
        None => put,
    }
}

/// Runs steps on one key through one handle.
async fn use_data_type(bucket: &Bucket, steps: &[Step]) -> Result<Vec<usize>> {
    // A function cannot be generic over the handles' operations and values, which share no trait.
    macro_rules! run {
        ($handle:expr, |$ops:ident, $change:ident| $edit:expr, $weight:expr) => {{
            let mut handle = $handle;
            let mut results = Vec::new();
            for step in steps {
                if step.verb == "fetch" {
                    results.push(handle.fetch().await?.map_or(0, $weight));
                    continue;
                }
                let ($ops, $change) = (handle.edit(), &step.change);
                $edit;
                if step.verb == "submit" {
                    handle.submit().await?;
                } else {
                    handle.store().await?;
                }
                results.push(0);
            }
            Ok(results)
        }};
    }

    let key = steps[0].key.clone();
    match &*steps[0].bucket_type {
        "counter" => run!(
            bucket.counter(key),
            |ops, change| ops.increment(change["increment"].as_i64().unwrap_or(0)),
            |sum| count(*sum)
        ),
        "set" => run!(
            bucket.set(key),
            |ops, change| edit_set(ops, change),
            BTreeSet::len
        ),
        "gset" => run!(
            bucket.gset(key),
            |ops, change| names(&change["add_all"]).fold(ops, ElementOps::add),
            BTreeSet::len
        ),
        "hll" => run!(
            bucket.hll(key),
            |ops, change| names(&change["add_all"]).fold(ops, ElementOps::add),
            |estimate| count(*estimate)
        ),
        _ => run!(bucket.map(key), |ops, change| edit_map(ops, change), map_weight),
    }
}

fn edit_set(ops: &mut SetOps, change: &Value) {
    for name in names(&change["add_all"]) {
        ops.add(name);
    }
    for name in names(&change["remove_all"]) {
        ops.remove(name);
    }
}

fn edit_map(ops: &mut MapOps, change: &Value) {
    for field in names(&change["remove"]) {
        let (name, field_type) = split_field(&field);
        ops.remove(field_type, name);
    }
    for (field, inner) in change["update"].as_object().into_iter().flatten() {
        match split_field(field) {
            (name, FieldType::Counter) => _ = ops.counter(name).increment(inner.as_i64().unwrap_or(0)),
            (name, FieldType::Register) => {
                _ = ops.register(name).assign(inner.as_str().unwrap_or("").to_owned());
            }
            (name, FieldType::Flag) => _ = ops.flag(name).enable(),
            (name, FieldType::Set) => edit_set(ops.set(name), inner),
            (name, FieldType::Map) => edit_map(ops.map(name), inner),
        }
    }
}

fn split_field(field: &str) -> (String, FieldType) {
    let (name, suffix) = field.rsplit_once('_').unwrap_or_default();
    let field_type = match suffix {
        "counter" => FieldType::Counter,
        "register" => FieldType::Register,
        "flag" => FieldType::Flag,
        "set" => FieldType::Set,
        _ => FieldType::Map,
    };
    (name.to_owned(), field_type)
}

fn names(list: &Value) -> impl Iterator<Item = String> {
    let items = list.as_array().into_iter().flatten();
    items.filter_map(Value::as_str).map(str::to_owned)
}

fn map_weight(map: &MapValue) -> usize {
    count(map.counters.values().sum::<i64>())
        + map.flags.values().filter(|is_on| **is_on).count()
        + map.registers.values().map(Bytes::len).sum::<usize>()
        + map.sets.values().map(BTreeSet::len).sum::<usize>()
        + map.maps.values().map(map_weight).sum::<usize>()
}

fn count(number: impl TryInto<usize>) -> usize {
    number.try_into().unwrap_or(0)
}
