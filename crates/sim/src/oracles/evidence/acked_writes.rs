//! The acknowledged writes of each key.

use std::collections::BTreeMap;

use cartwheel_check::WriteId;
use cartwheel_core::Key;

use crate::workload::Truth;
use crate::workload::WriteSet;

#[derive(Debug, Default)]
pub struct AckedWrites(BTreeMap<Key, AckedOfKey>);

#[derive(Debug)]
pub struct AckedOfKey {
    /// The latest of the writes, for looking up the others in the ground truth.
    pub latest: WriteId,
    pub writes: WriteSet,
}

impl AckedWrites {
    pub fn insert(&mut self, truth: &Truth, key: &Key, write: WriteId) {
        if let Some(place) = truth.place(write) {
            let acked = self.0.entry(key.clone()).or_insert_with(|| AckedOfKey {
                latest: write,
                writes: WriteSet::default(),
            });
            acked.latest = acked.latest.max(write);
            acked.writes.insert(place);
        }
    }

    pub fn forget_before(&mut self, key: &Key, floor: usize) {
        if let Some(acked) = self.0.get_mut(key) {
            acked.writes.forget_before(floor);
        }
    }

    pub fn get(&self, key: &Key) -> Option<&AckedOfKey> {
        self.0.get(key)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&Key, &AckedOfKey)> {
        self.0.iter()
    }
}
