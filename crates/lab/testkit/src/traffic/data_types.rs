//! Reads and changes of all data types.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_client::{DataType, FieldType, Kind, MapOps, MapValue};

use super::{Outcome, SHORT_TTL, Step, compare};

pub type Parts = BTreeMap<String, i64>;

/// So few that a HyperLogLog counts them exactly.
const ELEMENTS: [&str; 3] = ["a", "b", "c"];

impl Step<'_> {
    pub(super) async fn fetch(&self) -> Outcome {
        let name = self.key.name.clone();
        self.check(
            match self.key.bucket_type {
                "counter" => self.bucket.counter(name).fetch().await?.map(Flatten::parts),
                "set" => self.bucket.set(name).fetch().await?.map(Flatten::parts),
                "gset" => self.bucket.gset(name).fetch().await?.map(Flatten::parts),
                "hll" => self.bucket.hll(name).fetch().await?.map(Flatten::parts),
                _ => self.bucket.map(name).fetch().await?.map(Flatten::parts),
            }
            .as_ref(),
        )
    }

    fn check(&self, found: Option<&Parts>) -> Outcome {
        let mut expected = self.key.content.clone();
        if self.key.bucket_type == "hll" {
            expected = expected.map(|elements| (elements.len() as u64).parts());
        }
        compare(&found.cloned(), &expected)
    }

    pub(super) async fn change(&mut self) -> Outcome {
        let name = self.key.name.clone();
        let element = ELEMENTS[self.random.below(3) as usize];
        let mut parts = self.key.content.clone().unwrap_or_default();
        match self.key.bucket_type {
            "counter" => {
                let amount = (self.random.below(1_000) as i64 - 300) | 1;
                let mut counter = self.bucket.counter(name);
                counter.increment(amount);
                *parts.entry("count".into()).or_default() += amount;
                self.store(counter, parts).await
            }
            "set" => {
                let mut set = self.bucket.set(name);
                if self.random.below(3) > 0 && parts.remove(element).is_some() {
                    set.remove(element);
                } else {
                    set.add(element);
                    parts.insert(element.into(), 1);
                }
                self.store(set, parts).await
            }
            "gset" => {
                let mut gset = self.bucket.gset(name);
                gset.edit().add(element);
                parts.insert(element.into(), 1);
                self.store(gset, parts).await
            }
            "hll" => {
                let mut hll = self.bucket.hll(name);
                hll.edit().add(element);
                parts.insert(element.into(), 1);
                self.store(hll, parts).await
            }
            _ => {
                let mut map = self.bucket.map(name);
                self.edit_map(map.edit(), &mut parts);
                self.store(map, parts).await
            }
        }
    }

    fn edit_map(&mut self, ops: &mut MapOps, parts: &mut Parts) {
        let number = (self.random.below(1_000) as i64 - 300) | 1;
        let removes = self.random.below(2) == 0;
        match self.random.below(4) {
            0 if removes && parts.remove("count").is_some() => _ = ops.remove(FieldType::Counter, "count"),
            0 => {
                ops.counter("count").increment(number);
                *parts.entry("count".into()).or_default() += number;
            }
            1 if removes && parts.remove("flag").is_some() => _ = ops.flag("flag").disable(),
            1 => {
                ops.flag("flag").enable();
                parts.insert("flag".into(), 1);
            }
            2 if removes && parts.remove("a").is_some() => _ = ops.map("inner").set("set").remove("a"),
            2 => {
                ops.map("inner").set("set").add("a");
                parts.insert("a".into(), 1);
            }
            _ => {
                ops.register("register").assign(number.to_string());
                parts.insert("register".into(), number);
            }
        }
    }

    /// Sends the pending operations of `handle`, after which the key must contain `parts`.
    async fn store<K: Kind<Value: Flatten>>(&mut self, mut handle: DataType<K>, parts: Parts) -> Outcome {
        if self.random.below(3) == 0 {
            self.note(&format!("fetch and change to {parts:?}"));
            self.check(handle.fetch().await?.map(Flatten::parts).as_ref())?;
        } else {
            self.note(&format!("change to {parts:?}"));
            handle = handle.without_context();
        }
        self.key.content = Some(parts);
        let found = handle.ttl(self.ttl).store().await?.map(Flatten::parts);
        // A slow call can outlast its own value.
        if self.ttl == SHORT_TTL {
            Ok(())
        } else {
            self.check(found.as_ref())
        }
    }
}

pub trait Flatten {
    fn parts(&self) -> Parts;
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

impl Flatten for i64 {
    fn parts(&self) -> Parts {
        [("count".into(), *self)].into()
    }
}

impl Flatten for u64 {
    fn parts(&self) -> Parts {
        (*self as i64).parts()
    }
}

impl<T: AsRef<[u8]>> Flatten for BTreeSet<T> {
    fn parts(&self) -> Parts {
        self.iter().map(|element| (text(element.as_ref()), 1)).collect()
    }
}

impl Flatten for MapValue {
    fn parts(&self) -> Parts {
        let mut parts: Parts = self
            .counters
            .iter()
            .map(|(name, count)| (text(name), *count))
            .collect();
        parts.extend(
            self.flags
                .iter()
                .filter(|(_, is_on)| **is_on)
                .map(|(name, _)| (text(name), 1)),
        );
        for (name, value) in &self.registers {
            parts.insert(
                text(name),
                text(value).parse().expect("registers contain numbers"),
            );
        }
        parts.extend(self.sets.values().flat_map(Flatten::parts));
        parts.extend(self.maps.values().flat_map(Flatten::parts));
        parts
    }
}
