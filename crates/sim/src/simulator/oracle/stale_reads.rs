//! Counts stale reads: gets that return neither a write that was acknowledged before, nor a later version.
//!
//! This is a measurement, not a promise. Reads may be stale if R + W <= N, if fallbacks answer, or after a disk was
//! lost. A write counts once its coordinator has its quorum, and each attempt of a get counts from its arrival at a
//! node. After a write was lost, all reads are stale until one returns a version that has seen it.

use std::sync::Arc;

use cartwheel_check::WriteId;
use cartwheel_core::id::{CallId, NodeId};
use cartwheel_core::{Answer, Key};

use super::reaped_tombstones::ReapedTombstones;
use crate::simulator::lookup::Lookup;
use crate::simulator::workload::{Truth, WriteSet};

#[derive(Debug, Default)]
pub struct StaleReads {
    acked: Lookup<Key, Arc<WriteSet>>,
    gets: Lookup<(NodeId, CallId), (Key, Arc<WriteSet>)>,
    pub count: u64,
    /// Later gets come from the simulator, and do not count.
    pub are_clients_done: bool,
}

impl StaleReads {
    pub fn on_put_acknowledged(&mut self, truth: &Truth, key: &Key, write: WriteId) {
        let Some(place) = truth.place(write) else { return };
        // A pending get keeps the set of writes that were acknowledged when it began.
        Arc::make_mut(self.acked.get_or_insert_with(key.clone(), Arc::default)).insert(place);
    }

    /// A get cannot be stale if no write of its key has been acknowledged.
    pub fn on_get(&mut self, call: (NodeId, CallId), key: &Key) {
        if let Some(acked) = self.acked.get(key).filter(|_| !self.are_clients_done) {
            self.gets.insert(call, (key.clone(), Arc::clone(acked)));
        }
    }

    pub fn on_get_response(
        &mut self,
        truth: &Truth,
        call: (NodeId, CallId),
        answer: Option<&Answer>,
        reaped_tombstones: &ReapedTombstones,
    ) {
        let (Some((key, acked)), Some(answer)) = (self.gets.remove(&call), answer) else { return };
        let shown = reaped_tombstones.shown_by(truth, &key, &answer.siblings);
        self.count += u64::from(!acked.is_within(&shown));
    }

    pub fn on_crash(&mut self, node: NodeId) {
        self.gets.retain(|(at, _), _| *at != node);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::simulator::oracle::test_history::{TestHistory, dot, key, siblings, version};
    use cartwheel_core::version::Siblings;

    /// Returns which of two gets are stale if they return `shown`. The first get begins between the acknowledgements of
    /// two concurrent writes, the second one after both.
    fn is_stale(shown: &[u128]) -> (bool, bool) {
        let mut history = TestHistory::new(3);
        let (first, second) = (history.write(&[]), history.write(&[]));
        let snapshot = history.snapshot(1);
        let mut stale = StaleReads::default();
        let (before, after) = ((NodeId(1), CallId(1)), (NodeId(1), CallId(2)));
        stale.on_put_acknowledged(snapshot.truth, &key(), first);
        stale.on_get(before, &key());
        stale.on_put_acknowledged(snapshot.truth, &key(), second);
        stale.on_get(after, &key());
        let versions: Vec<_> =
            shown.iter().map(|request| version(dot(*request as u64, 1), &[], *request)).collect();
        let siblings = if versions.is_empty() { Siblings::default() } else { siblings(&versions) };
        let answer = Answer { siblings, seen: None, dot: None, by: vec![NodeId(1)] };
        let mut counts = [before, after].map(|call| {
            stale.on_get_response(snapshot.truth, call, Some(&answer), &ReapedTombstones::default());
            stale.count
        });
        counts[1] -= counts[0];
        (counts[0] == 1, counts[1] == 1)
    }

    #[test]
    fn a_get_is_stale_if_it_misses_a_write_that_was_acknowledged_before_it_began() {
        assert_eq!(is_stale(&[]), (true, true));
        assert_eq!(is_stale(&[1]), (false, true));
        assert_eq!(is_stale(&[2]), (true, true));
        assert_eq!(is_stale(&[1, 2]), (false, false));
    }

    #[test]
    fn pending_gets_of_a_crashed_node_are_not_counted() {
        let mut history = TestHistory::new(3);
        let write = history.write(&[]);
        let snapshot = history.snapshot(1);
        let mut stale = StaleReads::default();
        stale.on_put_acknowledged(snapshot.truth, &key(), write);
        stale.on_get((NodeId(1), CallId(1)), &key());
        stale.on_crash(NodeId(1));
        let answer = Answer { siblings: Siblings::default(), seen: None, dot: None, by: vec![] };
        stale.on_get_response(
            snapshot.truth,
            (NodeId(1), CallId(1)),
            Some(&answer),
            &ReapedTombstones::default(),
        );
        assert_eq!(stale.count, 0);
    }
}
