//! The traffic of the drills, on simulated and on real nodes.
//!
//! A [`Worker`] owns its buckets and sends one request at a time, so every answer must be that of a
//! dictionary.

pub mod data_types;
pub mod problem;
mod values;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cartwheel_client::{Bucket, Client};
use tokio::time::Instant;

use self::problem::{Problem, Symptom};

/// The bucket types that must exist. Each is named after its data type.
pub const DATA_TYPES: [&str; 5] = ["counter", "set", "gset", "hll", "map"];
const VALUES: &str = "default";
const KEYS_PER_TYPE: u64 = 3;
/// A query must reflect the writes that were acknowledged this long before it.
const QUERY_LAG: Duration = Duration::from_secs(5);
const SHORT_TTL: Duration = Duration::from_secs(2);
const LONG_TTL: Duration = Duration::from_secs(3_600);
/// How far the nodes' idea of the time may be from a client's.
const CLOCK_ERROR: Duration = Duration::from_secs(2);

type Outcome<T = ()> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// The content of a key: a number for each value, count, element or field. `None` if the key is absent.
type Content = Option<BTreeMap<String, i64>>;

struct Key {
    bucket_type: &'static str,
    name: String,
    content: Content,
    /// Since when the key has `content`. This is in the future while its value is about to expire.
    since: Instant,
    history: Vec<String>,
}

pub struct Worker {
    /// Whether steps only read and query.
    pub is_read_only: bool,
    /// Whether some deletes and conditional puts are sent again as new requests, which must change nothing.
    pub repeats_writes: bool,
    /// Whether some values expire within seconds.
    pub uses_short_ttl: bool,
    /// Whether half of the steps are queries.
    pub prefers_queries: bool,
    bucket: String,
    random: Random,
    keys: Vec<Key>,
    last_key: usize,
    began: Instant,
}

/// One operation on one key.
struct Step<'a> {
    bucket: Bucket,
    key: &'a mut Key,
    random: &'a mut Random,
    ttl: Duration,
    repeats_write: bool,
    began: Instant,
}

struct Random(u64);

impl Random {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % bound
    }
}

impl Worker {
    /// Creates the only user of the buckets named `bucket`. Times in its errors count from `began`.
    pub fn new(bucket: String, seed: u64, began: Instant) -> Self {
        let mut keys = Vec::new();
        for bucket_type in [VALUES; 3].into_iter().chain(DATA_TYPES) {
            for _ in 0..KEYS_PER_TYPE {
                let name = format!("k{}", keys.len());
                keys.push(Key {
                    bucket_type,
                    name,
                    content: None,
                    since: began,
                    history: Vec::new(),
                });
            }
        }
        Self {
            is_read_only: false,
            repeats_writes: false,
            uses_short_ttl: true,
            prefers_queries: false,
            bucket,
            random: Random(seed),
            keys,
            last_key: 0,
            began,
        }
    }

    /// Performs one random operation. Fails if a call does, or if an answer is wrong.
    pub async fn step(&mut self, client: &Client) -> Result<(), Problem> {
        if self.random.below(if self.prefers_queries { 2 } else { 10 }) == 0 {
            let parity = Some(self.random.below(4) as i64).filter(|parity| *parity < 2);
            let any_key = &self.keys[self.random.below(self.keys.len() as u64) as usize];
            return self
                .query(
                    client,
                    if parity.is_some() {
                        VALUES
                    } else {
                        any_key.bucket_type
                    },
                    parity,
                )
                .await;
        }
        // What a fault has left behind matters most to the next operations on the same key.
        if self.random.below(5) < 2 {
            self.last_key = self.random.below(self.keys.len() as u64) as usize;
        }
        if self.keys[self.last_key].since > Instant::now() {
            return Ok(());
        }
        let result = if self.is_read_only {
            self.begin(client, self.last_key).read().await
        } else {
            self.begin(client, self.last_key).run().await
        };
        result.map_err(|error| {
            Symptom::of(&*error).with(self.describe(&self.keys[self.last_key], &error.to_string()))
        })
    }

    /// Reads every key, and fails if one differs from the dictionary.
    pub async fn verify(&mut self, client: &Client) -> Result<(), Problem> {
        for index in 0..self.keys.len() {
            tokio::time::sleep_until(self.keys[index].since).await;
            let result = self.begin(client, index).read().await;
            result.map_err(|error| {
                Symptom::of(&*error).with(self.describe(&self.keys[index], &format!("in the end, {error}")))
            })?;
        }
        for bucket_type in DATA_TYPES.into_iter().chain([VALUES]) {
            self.query(client, bucket_type, None).await?;
        }
        self.query(client, VALUES, Some(0)).await
    }

    fn begin(&mut self, client: &Client, index: usize) -> Step<'_> {
        let ttl = match self.random.below(24) {
            0 if self.uses_short_ttl => SHORT_TTL,
            1..4 => LONG_TTL,
            _ => Duration::ZERO,
        };
        let key = &mut self.keys[index];
        let bucket = client.bucket_type(key.bucket_type).bucket(self.bucket.clone());
        Step {
            bucket,
            key,
            repeats_write: self.repeats_writes && self.random.below(3) == 0,
            random: &mut self.random,
            ttl,
            began: self.began,
        }
    }

    /// Lists a bucket, or queries the index for the values of one parity.
    async fn query(
        &self,
        client: &Client,
        bucket_type: &'static str,
        parity: Option<i64>,
    ) -> Result<(), Problem> {
        let asked = Instant::now();
        let bucket = client.bucket_type(bucket_type).bucket(self.bucket.clone());
        let listed = match parity {
            Some(parity) => {
                let entries = bucket.query_int("parity", parity).entries().all().await;
                entries.map(|entries| entries.into_iter().map(|entry| entry.key).collect())
            }
            None => bucket.keys().all().await,
        };
        let query = format!("the query of {:.3?} (parity {parity:?})", asked - self.began);
        let listed = listed.map_err(|error| Symptom::FailedQuery.with(format!("{query} fails: {error}")))?;

        let listed = BTreeSet::from_iter(listed);
        for key in &self.keys {
            if key.bucket_type != bucket_type || asked < key.since + QUERY_LAG {
                continue;
            }
            let mut contents = key.content.iter();
            let is_due = contents.any(|content| parity.is_none_or(|parity| content["0"] % 2 == parity));
            if listed.contains(key.name.as_bytes()) != is_due {
                let verb = if is_due { "misses" } else { "lists" };
                return Err(Symptom::WrongQuery.with(self.describe(key, &format!("{query} {verb} it"))));
            }
        }
        Ok(())
    }

    fn describe(&self, key: &Key, problem: &str) -> String {
        let Key {
            bucket_type,
            name,
            history,
            ..
        } = key;
        let history = history[history.len().saturating_sub(12)..].join("; ");
        let now = self.began.elapsed();
        format!(
            "{bucket_type}/{}/{name} at {now:.3?}: {problem}. Its last operations: {history}",
            self.bucket
        )
    }
}

impl Step<'_> {
    async fn run(mut self) -> Outcome {
        match self.random.below(12) {
            0 => return self.read().await,
            1..4 if self.key.content.is_some() => self.delete().await?,
            _ if self.key.bucket_type == VALUES => self.put().await?,
            _ => self.change().await?,
        }
        self.key.since = Instant::now();
        if self.ttl == SHORT_TTL && self.key.content.take().is_some() {
            self.note("which expires");
            self.key.since += SHORT_TTL + CLOCK_ERROR;
        }
        Ok(())
    }

    async fn read(&mut self) -> Outcome {
        self.note("read");
        if self.key.bucket_type == VALUES {
            self.get().await.map(drop)
        } else {
            self.fetch().await
        }
    }

    async fn delete(&mut self) -> Outcome {
        let mut delete = self.bucket.delete(self.key.name.clone());
        if self.random.below(2) == 0 {
            self.note("delete");
        } else {
            self.note("read and delete");
            delete = delete.context(self.bucket.get(self.key.name.clone()).await?.context);
        }
        self.key.content = None;
        if self.repeats_write {
            self.note("twice");
            delete.clone().await?;
        }
        Ok(delete.await?)
    }

    fn note(&mut self, operation: &str) {
        self.key
            .history
            .push(format!("{:.3?} {operation}", self.began.elapsed()));
    }
}

fn compare(found: &Content, expected: &Content) -> Outcome {
    if found == expected {
        Ok(())
    } else {
        Err(format!("found {found:?} instead of {expected:?}").into())
    }
}
