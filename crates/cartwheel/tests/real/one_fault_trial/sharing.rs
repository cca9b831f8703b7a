//! A set, a map and a counter that many clients update. Each client owns its elements, so the result is
//! exact.

use std::collections::BTreeSet;

use cartwheel_client::{Bucket, Client, Error};
use cartwheel_testkit::traffic::data_types::{Flatten, Parts};

const KEY: &str = "shared-by-rust";
const FIELDS: [&str; 3] = ["f0", "f1", "f2"];

/// What one client has contributed to each of the keys.
#[derive(Default)]
pub struct Share {
    pub steps: usize,
    elements: BTreeSet<String>,
    count: i64,
}

impl Share {
    /// Adds an element and an amount everywhere, and usually removes the element again.
    pub async fn step(&mut self, client: &Client, owner: usize) -> Result<(), Error> {
        self.steps += 1;
        let element = format!("c{owner}-{}", self.steps);
        let amount = i64::from(getrandom::u32().expect("a number").cast_signed() >> 20) | 1;

        let mut set = bucket(client, "set").set(KEY);
        let mut map = bucket(client, "map").map(KEY);
        set.add(element.clone()).store().await?;
        map.edit().set("set").add(element.clone());
        for field in FIELDS {
            map.edit().counter(field).increment(amount);
        }
        map.store().await?;
        bucket(client, "counter")
            .counter(KEY)
            .increment(amount)
            .store()
            .await?;
        self.count += amount;

        if self.steps.is_multiple_of(50) {
            self.elements.insert(element);
        } else {
            set.remove(element.clone()).store().await?;
            map.edit().set("set").remove(element);
            map.store().await?;
        }
        Ok(())
    }
}

/// Returns how the keys differ from the sum of `shares`.
pub async fn differences(client: &Client, shares: &[Share]) -> Result<Vec<String>, Error> {
    let count: i64 = shares.iter().map(|share| share.count).sum();
    let elements: Parts = shares.iter().flat_map(|share| share.elements.parts()).collect();
    let mut fields = elements.clone();
    fields.extend(FIELDS.map(|field| (field.to_owned(), count)));

    let set = bucket(client, "set").set(KEY).fetch().await?.map(Flatten::parts);
    let map = bucket(client, "map").map(KEY).fetch().await?.map(Flatten::parts);
    let counter = bucket(client, "counter")
        .counter(KEY)
        .fetch()
        .await?
        .map(Flatten::parts);

    let mut differences = Vec::new();
    for (name, found, expected) in [
        ("set", set, elements),
        ("map", map, fields),
        ("counter", counter, count.parts()),
    ] {
        let found = found.unwrap_or_default();
        for part in BTreeSet::from_iter(found.keys().chain(expected.keys())) {
            let [found, expected] = [found.get(part), expected.get(part)];
            if found != expected {
                differences.push(format!(
                    "the shared {name} has {part} = {found:?} instead of {expected:?}"
                ));
            }
        }
    }
    Ok(differences)
}

fn bucket(client: &Client, bucket_type: &'static str) -> Bucket {
    client.bucket_type(bucket_type).bucket(KEY)
}
