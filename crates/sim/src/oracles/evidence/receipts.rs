//! Works out which puts a key must still recognize when they are retried. No retry may bring those back.
//!
//! A causal history keeps the receipts of the [`RECEIPTS_MAX`] latest writes. So a put is remembered until that
//! many others of its key have a timestamp at least as late, or the key is reaped.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_core::Key;
use cartwheel_core::id::RequestId;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::RECEIPTS_MAX;

#[derive(Debug, Default)]
pub struct RememberedPuts {
    /// The latest puts of each key, latest first.
    latest: BTreeMap<Key, Vec<Put>>,
    remembered: BTreeSet<RequestId>,
}

#[derive(Clone, Copy, Debug)]
struct Put {
    request: RequestId,
    /// The earliest and the latest timestamp among its attempts. A receipt can have either.
    earliest: WallTime,
    latest: WallTime,
}

impl RememberedPuts {
    /// Demands that the key of `request` remembers it. Call this before its first attempt is recorded.
    pub fn insert(&mut self, request: RequestId) {
        self.remembered.insert(request);
    }

    pub fn remove(&mut self, request: RequestId) {
        self.remembered.remove(&request);
    }

    pub fn contains(&self, request: RequestId) -> bool {
        self.remembered.contains(&request)
    }

    pub fn on_attempt(&mut self, key: &Key, request: RequestId, written_at: WallTime) {
        let puts = self.latest.entry(key.clone()).or_default();
        if let Some(put) = puts.iter_mut().find(|put| put.request == request) {
            put.earliest = put.earliest.min(written_at);
            put.latest = put.latest.max(written_at);
        } else {
            puts.push(Put {
                request,
                earliest: written_at,
                latest: written_at,
            });
        }
        puts.sort_by_key(|put| std::cmp::Reverse(put.latest));

        for put in puts.iter() {
            let later = puts
                .iter()
                .filter(|other| other.request != put.request && other.latest >= put.earliest);
            if later.count() >= RECEIPTS_MAX {
                self.remembered.remove(&put.request);
            }
        }
        // A retry under a slower clock can move one of these behind all the others.
        puts.truncate(RECEIPTS_MAX + 1);
    }

    /// Excuses all puts of `key` so far, because it has been reaped or has kept only one value.
    pub fn forget(&mut self, key: &Key) {
        for put in self.latest.get(key).into_iter().flatten() {
            self.remembered.remove(&put.request);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracles::test_history::key;

    #[test]
    fn a_put_is_remembered_until_enough_others_are_as_late() {
        let mut puts = RememberedPuts::default();
        puts.insert(RequestId(0));
        puts.on_attempt(&key(), RequestId(0), WallTime(10));
        for other in 1..RECEIPTS_MAX as u128 {
            puts.on_attempt(&key(), RequestId(other), WallTime(20));
            puts.on_attempt(&key(), RequestId(other), WallTime(30));
            puts.on_attempt(&key(), RequestId(100 + other), WallTime(9));
        }
        assert!(puts.contains(RequestId(0)));

        puts.on_attempt(&key(), RequestId(99), WallTime(10));
        assert!(!puts.contains(RequestId(0)));
    }
}
