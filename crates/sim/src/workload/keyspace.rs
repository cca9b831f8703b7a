//! The keys of a workload, and the choice of a key for each visit.

use cartwheel_core::Key;

use super::popularity::Ranks;
use crate::scenario::{PopularitySpec, Probability, WorkloadSpec};
use crate::streams::{Component, Stream, Streams};
use crate::util::index::KeyIndex;

/// The keys of a workload. One that inserts keys starts with half of them.
#[derive(Debug)]
pub struct Keyspace {
    keys: Vec<Key>,
    /// The name of each key in the history.
    names: Vec<String>,
    /// The number of keys that exist. They are the first ones in `keys`.
    existing: usize,
    newest: usize,
    chooser: Chooser,
}

#[derive(Debug)]
enum Chooser {
    Uniform,
    Zipfian {
        ranks: Ranks,
        /// The key of each rank.
        order: Vec<u32>,
    },
    /// The fraction `keys` of the keys gets the fraction `operations` of the visits.
    Hotspot {
        keys: Probability,
        operations: Probability,
    },
    Latest(Ranks),
}

impl Keyspace {
    pub fn new(spec: &WorkloadSpec, streams: Streams) -> Self {
        let existing = spec.initial_keys() as usize;

        let chooser = match spec.popularity() {
            PopularitySpec::Uniform => Chooser::Uniform,
            PopularitySpec::Zipfian { theta } => Chooser::Zipfian {
                ranks: Ranks::new(spec.keys, theta),
                order: shuffled(spec.keys, streams),
            },
            PopularitySpec::Hotspot { keys, operations } => Chooser::Hotspot { keys, operations },
            PopularitySpec::Latest { theta } => Chooser::Latest(Ranks::new(spec.keys, theta)),
        };

        let name = |number: u32| {
            let key = format!("{}-{number}", spec.kind.noun());
            Key::typed(
                spec.bucket_type(),
                spec.kind.bucket(number % spec.buckets).as_bytes(),
                key.as_bytes(),
            )
        };
        let keys: Vec<Key> = (0..spec.keys).map(name).collect();
        let names = keys.iter().map(Key::to_string).collect();
        Self {
            keys,
            names,
            existing,
            newest: existing - 1,
            chooser,
        }
    }

    pub fn keys(&self) -> &[Key] {
        &self.keys
    }

    pub fn key(&self, key: KeyIndex) -> &Key {
        &self.keys[key.position()]
    }

    pub fn name(&self, key: KeyIndex) -> &str {
        &self.names[key.position()]
    }

    /// Renames a key within its bucket. Does nothing if there is no such key.
    pub fn rename(&mut self, number: u32, name: &str) {
        if let Some(key) = self.keys.get_mut(number as usize) {
            *key = Key::typed(key.bucket_type(), key.bucket(), name.as_bytes());
            self.names[number as usize] = key.to_string();
        }
    }

    pub fn clear(&mut self) {
        self.keys = Vec::new();
        self.names = Vec::new();
    }

    /// Adds a key, and returns its index.
    pub fn push(&mut self, key: Key) -> KeyIndex {
        self.names.push(key.to_string());
        self.keys.push(key);
        KeyIndex::from_position(self.keys.len() - 1)
    }

    pub fn existing(&self) -> usize {
        self.existing
    }

    pub fn choose(&self, stream: &mut Stream) -> usize {
        let existing = self.existing;
        match &self.chooser {
            Chooser::Uniform => stream.index(existing),
            // Ranks of keys that do not exist yet are mapped to existing keys.
            Chooser::Zipfian { ranks, order } => order[ranks.draw(existing, stream)] as usize % existing,
            Chooser::Hotspot { keys, operations } => {
                let hot = ((keys.value() * existing as f64) as usize).clamp(1, existing);
                if stream.happens(operations.chance()) || hot == existing {
                    stream.index(hot)
                } else {
                    hot + stream.index(existing - hot)
                }
            }
            Chooser::Latest(ranks) => (self.newest + existing - ranks.draw(existing, stream)) % existing,
        }
    }

    /// Returns the next key to insert. Once all keys exist, wraps around to the oldest, which is then
    /// overwritten.
    pub fn insert(&mut self) -> usize {
        self.newest = (self.newest + 1) % self.keys.len();
        self.existing = self.existing.max(self.newest + 1);
        self.newest
    }
}

/// Returns a seed-dependent order of the keys, so that adjacent keys do not have similar ranks.
fn shuffled(count: u32, streams: Streams) -> Vec<u32> {
    let mut order: Vec<u32> = (0..count).collect();
    let mut stream = streams.stream(Component::Keys);
    for last in (1..order.len()).rev() {
        order.swap(last, stream.index(last + 1));
    }
    order
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keyspace(text: &str) -> Keyspace {
        let spec = toml::from_str::<WorkloadSpec>(text).unwrap();
        Keyspace::new(&spec, Streams::new(5))
    }

    fn count_choices(keyspace: &Keyspace) -> Vec<usize> {
        let mut stream = Streams::new(9).stream(Component::Client { client: 0 });
        let mut times = vec![0; keyspace.keys().len()];
        (0..10_000).for_each(|_| times[keyspace.choose(&mut stream)] += 1);
        times
    }

    #[test]
    fn a_hotspot_gets_its_share_of_the_visits() {
        let hot = keyspace(
            "registers = \
            { clients = 1, keys = 50, rate = 1, popularity = { hotspot = { keys = 0.1, operations = 0.8 } } }",
        );
        let hits: usize = count_choices(&hot)[..5].iter().sum();
        assert!((7_850..8_150).contains(&hits), "{hits}");
    }

    #[test]
    fn each_key_has_a_distinct_rank() {
        let mut times = count_choices(&keyspace(
            "ycsb = { clients = 1, keys = 50, rate = 1, mix = 'a' }",
        ));
        assert!(
            times[0] < 3_000 && times.iter().all(|times| *times > 0),
            "{times:?}"
        );
        times.sort_unstable();
        // The first rank has a share of 1 / zeta(50, 0.99) = 1 / 4.6.
        assert!((2_050..2_300).contains(&times[49]), "{times:?}");
    }

    #[test]
    fn the_latest_keys_are_read_most() {
        let mut keys = keyspace("ycsb = { clients = 1, keys = 10, rate = 1, mix = 'd' }");
        assert_eq!(keys.existing(), 5);
        let inserted: Vec<usize> = (0..3).map(|_| keys.insert()).collect();
        assert_eq!(inserted, [5, 6, 7]);
        let times = count_choices(&keys);
        assert!(
            times[7] > times[6] && times[6] > times[5] && times[8..] == [0, 0],
            "{times:?}"
        );
        let inserted: Vec<usize> = (0..3).map(|_| keys.insert()).collect();
        assert_eq!((inserted, keys.existing()), (vec![8, 9, 0], 10));
    }
}
