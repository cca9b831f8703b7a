//! Single-key reads. They use the Riak HTTP API, so that only Riak's permissions are required.

use anyhow::{Result, anyhow, bail};
use bytes::Bytes;
use cartwheel_cli::output::warn;
use cartwheel_http::{Version, versions};
use cartwheel_node::data::UserBytes;
use cartwheel_riak::ErrorCode;
use http::{HeaderMap, Method, Response};
use percent_encoding::{NON_ALPHANUMERIC, percent_encode};
use serde_json::{Value, json};

use super::names::{Bucket, NameArgs, Presence, choose, name};
use crate::common::client::Client;

/// The exit status if a key has no value.
pub const NOT_FOUND: u8 = 3;
pub const ACCEPT_ALL: [(&str, &str); 2] =
    [("accept", "multipart/mixed, */*;q=0.5"), ("accept-encoding", "*")];

#[derive(clap::Args)]
pub struct KeyArgs {
    /// Bucket name, as BUCKET or TYPE/BUCKET.
    #[arg(value_parser = name())]
    pub bucket: UserBytes,
    /// Key name.
    #[arg(value_name = "KEY", value_parser = name())]
    pub name: UserBytes,
    #[command(flatten)]
    pub names: NameArgs,
}

/// A key whose names have been resolved.
#[derive(Clone, PartialEq, Eq)]
pub struct Target {
    pub bucket: Bucket,
    pub name: UserBytes,
}

pub struct Object {
    /// The causal context. A deleted key can have one too.
    pub vclock: Option<String>,
    pub versions: Vec<Version>,
    /// The number of primary replicas that responded, if the node reports it.
    pub homes: Option<u8>,
}

pub fn bucket_path(bucket_type: &UserBytes, bucket: &UserBytes) -> String {
    let bucket = format!("/buckets/{}", percent_encode(&bucket.0, NON_ALPHANUMERIC));
    if *bucket_type == UserBytes::default_type() {
        return bucket;
    }
    let bucket_type = percent_encode(&bucket_type.0, NON_ALPHANUMERIC);
    format!("/types/{bucket_type}{bucket}")
}

pub fn replicas_path(bucket: &Bucket, key: &UserBytes) -> String {
    let [bucket_type, bucket, key] =
        [&bucket.bucket_type, &bucket.name, key].map(|name| percent_encode(&name.0, NON_ALPHANUMERIC));
    format!("/replicas?type={bucket_type}&bucket={bucket}&key={key}")
}

pub fn header<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    std::str::from_utf8(headers.get(name)?.as_bytes()).ok()
}

/// Validates a quorum. Valid quorums need no escaping in a URL.
pub fn quorum(text: &str) -> Result<String, &'static str> {
    let is_count = text.parse::<u8>().is_ok_and(|count| count > 0) && !text.starts_with('+');
    if !is_count && !["one", "quorum", "all"].contains(&text) {
        return Err("expected a number of nodes, one, quorum or all");
    }
    Ok(text.to_owned())
}

pub fn query(name: &str, quorum: Option<&str>) -> String {
    quorum
        .map(|quorum| format!("?{name}={quorum}"))
        .unwrap_or_default()
}

impl KeyArgs {
    fn literal(&self) -> Target {
        Target {
            bucket: self.names.literal(&self.bucket),
            name: self.name.clone(),
        }
    }

    pub async fn find(&self, client: &Client) -> Result<Target> {
        let buckets = self.names.buckets(&self.bucket);
        let bucket = choose(buckets, async |bucket: &Bucket| bucket.presence(client).await).await?;
        let found = self.find_in(client, &bucket).await?;
        let literal = self.names.literal(&self.bucket);
        if self.names.reading.is_some() || bucket == literal {
            return Ok(found);
        }

        // The literal bucket may still have the key: a listing shows no tombstones, and can miss a new key.
        let presence = async |key: &Target| {
            if key.bucket == bucket {
                Ok(Presence::Present)
            } else {
                key.presence(client).await
            }
        };
        choose(vec![self.find_in(client, &literal).await?, found], presence).await
    }

    async fn find_in(&self, client: &Client, bucket: &Bucket) -> Result<Target> {
        let keys = self.names.meanings(&self.name).into_iter().map(|name| Target {
            bucket: bucket.clone(),
            name,
        });
        choose(keys.collect(), async |key: &Target| key.presence(client).await).await
    }

    /// Like [`Self::find`], but warns if the result is not the literal name.
    pub async fn find_for_write(&self, client: &Client) -> Result<Target> {
        let found = self.find(client).await?;
        if self.names.reading.is_none() && found != self.literal() {
            let key = found.in_words();
            warn(&format!(
                "the names are read as printed: {key}; use --names to override"
            ));
        }
        Ok(found)
    }

    /// Returns the one key that these names can mean and that has a value or a tombstone, if there is one.
    pub async fn find_stored(&self, client: &Client) -> Result<Option<Target>> {
        let mut stored = Vec::new();
        for bucket in self.names.buckets(&self.bucket) {
            for name in self.names.meanings(&self.name) {
                let bucket = bucket.clone();
                let key = Target { bucket, name };
                if key.presence(client).await? == Presence::Present {
                    stored.push(key);
                }
            }
        }

        if let [literal, .., printed] = &stored[..] {
            let [literal, printed] = [literal, printed].map(Target::in_words);
            bail!("both {literal} and {printed} exist; choose with --names literal or --names printed");
        }
        Ok(stored.pop())
    }

    /// Fails if a put would create a bucket whose name starts with a type. That is rarely intended, and it
    /// shadows the typed bucket from then on.
    pub async fn check_no_new_lookalike(
        &self,
        client: &Client,
        Target { bucket, .. }: &Target,
    ) -> Result<()> {
        let Some(typed) = self.names.buckets(&self.bucket).pop() else {
            return Ok(());
        };
        if typed.bucket_type == bucket.bucket_type {
            return Ok(());
        }

        let is_empty = |presence| matches!(presence, Presence::Absent | Presence::Unlisted);
        let type_exists = !matches!(typed.presence(client).await?, Presence::NoType | Presence::Hidden);
        if type_exists && is_empty(bucket.presence(client).await?) {
            bail!(
                "nothing was written; add --names printed for {}, or --names literal to create {}",
                typed.in_words(),
                bucket.in_words()
            );
        }
        Ok(())
    }
}

impl std::fmt::Display for Target {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}", self.bucket, self.name)
    }
}

impl Target {
    pub fn is_typed(&self) -> bool {
        self.bucket.is_typed()
    }

    fn in_words(&self) -> String {
        format!("{} in {}", self.name, self.bucket.in_words())
    }

    pub fn bucket_path(&self) -> String {
        bucket_path(&self.bucket.bucket_type, &self.bucket.name)
    }

    /// Returns the key's URL path. `kind` is `keys`, `datatypes` or `counters`.
    pub fn path(&self, kind: &str) -> String {
        let key = percent_encode(&self.name.0, NON_ALPHANUMERIC);
        format!("{}/{kind}/{key}", self.bucket_path())
    }

    pub fn replicas_path(&self) -> String {
        replicas_path(&self.bucket, &self.name)
    }

    pub fn data_type_path(&self) -> String {
        self.path(if self.is_typed() { "datatypes" } else { "counters" })
    }

    /// Adds the type, bucket and key to `fields`.
    pub fn json(&self, mut fields: Value) -> Value {
        fields["type"] = json!(self.bucket.bucket_type);
        fields["bucket"] = json!(self.bucket.name);
        fields["key"] = json!(self.name);
        fields
    }

    pub async fn read(&self, client: &Client, query: &str) -> Result<Object> {
        Object::of(client, &self.send_get(client, query).await?)
    }

    /// Like [`Self::read`], but returns `None` if the user may not read the key.
    pub async fn read_if_permitted(&self, client: &Client, query: &str) -> Result<Option<Object>> {
        let response = self.send_get(client, query).await?;
        if response.status() == 403 {
            return Ok(None);
        }
        Object::of(client, &response).map(Some)
    }

    /// Reads the versions that a delete must replace. A delete is a write, so one replica suffices if R nodes
    /// are unreachable. Returns `None` if the node does not return the key, for example because the user only
    /// has permission to delete.
    pub async fn read_for_delete(&self, client: &Client) -> Result<Option<Object>> {
        let mut response = self.send_get(client, "?fill=never").await?;
        if response.status() == 503 && ErrorCode::of_response(&response) == ErrorCode::QuorumUnmet {
            response = self.send_get(client, "?fill=never&r=1&notfound_ok=false").await?;
        }

        match response.status().as_u16() {
            403 | 406 | 500 => Ok(None),
            _ => Object::of(client, &response).map(Some),
        }
    }

    /// A tombstone counts as present, so that a repeated delete does not resolve to a different key.
    pub async fn presence(&self, client: &Client) -> Result<Presence> {
        let response = self.send_get(client, "?fill=never").await?;
        Ok(match response.status().as_u16() {
            403 => Presence::Hidden,
            404 if !is_not_found(&response) => Presence::NoType,
            _ if Object::of(client, &response)?.vclock.is_some() => Presence::Present,
            _ => Presence::Absent,
        })
    }

    async fn send_get(&self, client: &Client, query: &str) -> Result<Response<Bytes>> {
        let path = self.path("keys") + query;
        Ok(client
            .send_with(Method::GET, &path, &ACCEPT_ALL, Bytes::new())
            .await?)
    }
}

pub fn homes(response: &Response<Bytes>) -> Option<u8> {
    header(response.headers(), "x-cartwheel-homes")?.parse().ok()
}

/// Returns whether the key was not found. An unknown bucket type has the same status but a different body.
pub fn is_not_found(response: &Response<Bytes>) -> bool {
    response.status() == 404 && response.body().trim_ascii() == b"not found"
}

impl Object {
    fn of(client: &Client, response: &Response<Bytes>) -> Result<Self> {
        if !matches!(response.status().as_u16(), 200 | 300) && !is_not_found(response) {
            return Err(client.failure_of_riak(response));
        }

        Self::of_found(response).map_err(|why| anyhow!("{client}: {why}"))
    }

    pub fn of_found(response: &Response<Bytes>) -> Result<Self, String> {
        let vclock = header(response.headers(), "x-riak-vclock").map(str::to_owned);
        let versions = versions(response)?;
        Ok(Self {
            vclock,
            versions,
            homes: homes(response),
        })
    }

    /// Returns the versions that are not tombstones.
    pub fn values(&self) -> Vec<&Version> {
        let is_value = |version: &&Version| !version.headers.contains_key("x-riak-deleted");
        self.versions.iter().filter(is_value).collect()
    }

    /// Returns the kind of the data type among the versions, if there is one.
    pub fn datatype(&self) -> Option<&str> {
        self.versions
            .iter()
            .filter_map(|version| header(&version.headers, "content-type"))
            .filter_map(|content_type| content_type.strip_prefix("application/riak_"))
            .find(|kind| ["counter", "set", "map", "gset", "hll"].contains(kind))
    }
}
