//! A set, a map and a counter that many clients update.
//!
//! The model is the workers' dictionary. Each [`Sharer`] keeps the parts that it has contributed, and a key's
//! content is their sum. An element has its owner's name, so the owner can check it in every read.

use std::time::Duration;

use cartwheel_client::{Bucket, Client, DataType, Error, Fate, Kind};
use cartwheel_testkit::traffic::data_types::{Flatten, Parts};
use cartwheel_testkit::traffic::problem::Symptom;

use super::application::Turn;
use super::budgets;
use super::excuses::Lack;
use super::findings::Failure;

const TYPES: [&str; 3] = ["set", "map", "counter"];
const KEY: &str = "shared";
const RETRY_PAUSE: Duration = Duration::from_secs(3);
/// How long before the event a crowd starts to gather.
const GATHERING: Duration = Duration::from_secs(2);
const CROWD_ROUNDS: u64 = 6;

#[derive(Default)]
pub struct Sharer {
    prefix: String,
    /// Its contribution to each of [`TYPES`].
    shares: [Share; 3],
    /// Whether the map has a disabled flag of this sharer, which still takes space.
    has_flag: bool,
    /// The plain values that it has put. They need no read, so they continue while the workers only read.
    new_keys: Vec<String>,
    /// The keys whose only put has failed with the promise that nothing was done.
    refused_keys: Vec<String>,
}

#[derive(Default)]
struct Share {
    parts: Parts,
    updates: u64,
}

impl Sharer {
    pub fn new(number: u64) -> Self {
        Self {
            prefix: format!("c{number}-"),
            ..Self::default()
        }
    }

    pub async fn step(&mut self, turn: &Turn<'_>) {
        self.join_crowd(turn).await;

        let element = format!("{}{}", self.prefix, turn.visit.id());
        let amount = (turn.visit.random(1_000).cast_signed() - 500) | 1;
        // Most elements go again, so that the live content stays small.
        let stays = turn.visit.random(8) == 0;
        let [of_set, of_map, of_counter] = &mut self.shares;

        match turn.visit.random(10) {
            0..3 => {
                let mut set = bucket(turn.client, "set").set(KEY);
                of_set.store(turn, set.add(element.clone())).await;
                if stays {
                    of_set.add(element, 1);
                } else {
                    of_set.store(turn, set.remove(element)).await;
                }
            }
            3..5 => {
                let mut map = bucket(turn.client, "map").map(KEY);
                for field in 0..turn.plan.fields {
                    map.edit().counter(format!("f{field}")).increment(amount);
                    of_map.add(format!("f{field}"), amount);
                }
                map.edit().set("set").add(element.clone());
                of_map.store(turn, &mut map).await;
                if stays {
                    of_map.add(element, 1);
                } else {
                    map.edit().set("set").remove(element);
                    of_map.store(turn, &mut map).await;
                }
            }
            5..7 => {
                let mut counter = bucket(turn.client, "counter").counter(KEY);
                of_counter.store(turn, counter.increment(amount)).await;
                of_counter.add("count".into(), amount);
            }
            7 => self.put(turn, element).await,
            choice => self.read(turn, usize::from(choice == 9)).await,
        }
    }

    /// Waits until just before the event, if that is near and there are many sharers, and then writes
    /// without pausing. The fault thus hits many updates of one key, without the cost of a high
    /// rate.
    async fn join_crowd(&mut self, turn: &Turn<'_>) {
        let event = Duration::from_millis(turn.plan.event_ms.start);
        let now = turn.visit.now();
        if turn.plan.sharers < 16 || !(now..now + GATHERING).contains(&event) {
            return;
        }

        let lead = Duration::from_millis(turn.visit.random(20 + 20 * turn.plan.layout.distance_ms));
        turn.visit.sleep(event.saturating_sub(now + lead)).await;
        let choice = turn.visit.random(6);
        for round in 0..CROWD_ROUNDS {
            let element = format!("{}{}-{round}", self.prefix, turn.visit.id());
            let [of_set, of_map, _] = &mut self.shares;
            let mut map = bucket(turn.client, "map").map(KEY);
            match choice {
                0 => {
                    map.edit().counter("f0").increment(1);
                    of_map.store(turn, &mut map).await;
                    of_map.add("f0".into(), 1);
                }
                1 | 2 => {
                    map.edit().flag(self.prefix.clone()).enable();
                    of_map.store(turn, &mut map).await;
                    map.edit().flag(self.prefix.clone()).disable();
                    of_map.store(turn, &mut map).await;
                    self.has_flag = true;
                }
                3 => self.put(turn, element).await,
                _ => {
                    let mut set = bucket(turn.client, "set").set(KEY);
                    of_set.store(turn, set.add(element.clone())).await;
                    of_set.store(turn, set.remove(element)).await;
                }
            }
        }
    }

    async fn put(&mut self, turn: &Turn<'_>, key: String) {
        let began = turn.visit.now();
        match turn.client.bucket(KEY).put(key.clone(), "new").await {
            Ok(_) => self.new_keys.push(key),
            Err(error) => {
                judge_failed_write(turn, began, &error);
                if error.fate() == Fate::NotDone {
                    self.refused_keys.push(key);
                }
            }
        }
    }

    async fn read(&self, turn: &Turn<'_>, index: usize) {
        let own = |mut parts: Parts| {
            parts.retain(|name, _| name.starts_with(&self.prefix));
            parts
        };

        let began = turn.visit.now();
        match fetch(turn.client, TYPES[index]).await {
            Ok(found) => {
                if let Some(text) = difference(&own(found), &own(self.shares[index].parts.clone()))
                    && !turn.excuse(&[Lack::Majority], began)
                {
                    turn.fail(
                        Failure::SharedKey(Symptom::WrongAnswer),
                        &format!("the {} has {text}", TYPES[index]),
                    );
                }
            }
            Err(_) if turn.excuse(&[Lack::Home, Lack::Quorum], began) => {}
            Err(error) => turn.fail(
                Failure::SharedKey(Symptom::FailedCall),
                &format!("a read of {began:.3?}: {error}"),
            ),
        }
    }
}

impl Share {
    fn add(&mut self, name: String, amount: i64) {
        *self.parts.entry(name).or_default() += amount;
    }

    async fn store<K: Kind>(&mut self, turn: &Turn<'_>, handle: &mut DataType<K>) {
        self.updates += 1;
        // The handle resends an update with the same ID, so it must count once.
        persist(turn, async || handle.store().await.map(drop)).await;
    }
}

/// Checks the final content and size of the shared keys. Nothing is excused here.
pub async fn verify(turn: &Turn<'_>, sharers: &[Sharer]) -> Result<(), Error> {
    for (index, bucket_type) in TYPES.into_iter().enumerate() {
        let mut total = Share::default();
        for share in sharers.iter().map(|sharer| &sharer.shares[index]) {
            total.updates += share.updates;
            for (name, amount) in &share.parts {
                total.add(name.clone(), *amount);
            }
        }

        let found = fetch(turn.client, bucket_type).await?;
        let (kept, returned): (Parts, Parts) = found
            .clone()
            .into_iter()
            .partition(|(name, _)| total.parts.contains_key(name));
        if !returned.is_empty() {
            turn.fail(
                Failure::RemovedElementReturns,
                &format!("the {bucket_type} has {:?}", returned.keys()),
            );
        }
        if let Some(text) = difference(&kept, &total.parts) {
            turn.fail(Failure::WrongFinalValue, &format!("the {bucket_type} has {text}"));
        }

        // A plain get returns a data type as it is stored.
        let object = bucket(turn.client, bucket_type).get(KEY).await?;
        let bytes = object
            .values()
            .map(|content| content.value().len() as u64)
            .max()
            .unwrap_or(0);
        let counters = [0, turn.plan.fields, 1][index];
        let flags = sharers
            .iter()
            .filter(|sharer| sharer.has_flag && bucket_type == "map")
            .count();
        let bytes_max =
            budgets::stored_bytes_max(turn.plan, (found.len() + flags) as u64, counters, total.updates);
        turn.findings().updated_bytes_max += total.updates * bytes_max;
        if bytes > bytes_max {
            let text = format!("the {bucket_type} takes {bytes} bytes, the budget is {bytes_max}");
            turn.fail(Failure::BytesStored, &text);
        }
    }

    for key in sharers.iter().flat_map(|sharer| &sharer.new_keys) {
        if !turn.client.bucket(KEY).get(key.clone()).await?.is_found() {
            turn.fail(Failure::WrongFinalValue, &format!("the key {key} is missing"));
        }
    }
    for key in sharers.iter().flat_map(|sharer| &sharer.refused_keys) {
        if turn.client.bucket(KEY).get(key.clone()).await?.is_found() {
            turn.fail(Failure::WrongFinalValue, &format!("the refused key {key} exists"));
        }
    }
    Ok(())
}

/// Retries a write until it succeeds, so that the final state is known even after a failed call.
pub async fn persist(turn: &Turn<'_>, mut write: impl AsyncFnMut() -> Result<(), Error>) {
    loop {
        let began = turn.visit.now();
        let Err(error) = write().await else { return };
        judge_failed_write(turn, began, &error);
        turn.visit.sleep(RETRY_PAUSE).await;
    }
}

fn judge_failed_write(turn: &Turn<'_>, began: Duration, error: &Error) {
    if !turn.excuse(&[Lack::Quorum], began) {
        turn.fail(
            Failure::SharedKey(Symptom::FailedCall),
            &format!("a write of {began:.3?}: {error}"),
        );
    }
}

fn bucket(client: &Client, bucket_type: &'static str) -> Bucket {
    client.bucket_type(bucket_type).bucket(KEY)
}

async fn fetch(client: &Client, bucket_type: &'static str) -> Result<Parts, Error> {
    let bucket = bucket(client, bucket_type);
    let parts = match bucket_type {
        "set" => bucket.set(KEY).fetch().await?.map(Flatten::parts),
        "map" => bucket.map(KEY).fetch().await?.map(Flatten::parts),
        _ => bucket.counter(KEY).fetch().await?.map(Flatten::parts),
    };
    Ok(parts.unwrap_or_default())
}

/// Describes the first part that differs, since a shared key has too many to print.
fn difference(found: &Parts, expected: &Parts) -> Option<String> {
    let mut names = expected.keys().chain(found.keys());
    let name = names.find(|name| found.get(*name) != expected.get(*name))?;
    Some(format!(
        "{name} = {:?} instead of {:?}",
        found.get(name),
        expected.get(name)
    ))
}
