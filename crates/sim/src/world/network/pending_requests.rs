//! Tracking of requests between nodes, because a reply inherits its purpose and its random seed from its
//! request.

use cartwheel_core::id::OpId;

use crate::util::index::NodeIndex;
use crate::util::lookup::Lookup;

/// The requests awaiting a reply. Those that never get one are eventually forgotten.
///
/// There are two generations, so that no entry needs its own expiry time. A rotation drops `old`, and makes
/// `recent` take its place.
#[derive(Debug)]
pub struct PendingRequests<T> {
    rotated_ns: u64,
    recent: Lookup<(NodeIndex, NodeIndex, OpId), T>,
    old: Lookup<(NodeIndex, NodeIndex, OpId), T>,
}

impl<T> Default for PendingRequests<T> {
    fn default() -> Self {
        Self {
            rotated_ns: 0,
            recent: Lookup::default(),
            old: Lookup::default(),
        }
    }
}

impl<T: Copy> PendingRequests<T> {
    const KEPT_NS_MIN: u64 = 10_000_000_000;

    pub fn add(&mut self, now_ns: u64, (from, to): (NodeIndex, NodeIndex), op: OpId, value: T) {
        if now_ns - self.rotated_ns >= Self::KEPT_NS_MIN {
            self.rotated_ns = now_ns;
            self.old = std::mem::take(&mut self.recent);
        }
        self.recent.insert((from, to, op), value);
    }

    /// Returns the value for the request that `from` sent to `to`, keeping it for later replies.
    pub fn get(&self, (from, to): (NodeIndex, NodeIndex), op: OpId) -> Option<T> {
        self.recent
            .get(&(from, to, op))
            .or_else(|| self.old.get(&(from, to, op)))
            .copied()
    }

    pub fn remove(&mut self, (from, to): (NodeIndex, NodeIndex), op: OpId) -> Option<T> {
        self.recent
            .remove(&(from, to, op))
            .or_else(|| self.old.remove(&(from, to, op)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::streams::Streams;
    use crate::world::event_queue::event_seeds::{EventPlace, EventSeed, EventSeeds, Subject};

    const A: NodeIndex = NodeIndex::new(0);
    const B: NodeIndex = NodeIndex::new(1);

    #[test]
    fn requests_without_a_reply_are_forgotten() {
        let mut requests = PendingRequests::default();
        let mut seeds = EventSeeds::new(Streams::new(1));
        let mut send = |requests: &mut PendingRequests<EventSeed>, at_s: u64| {
            let seed = seeds.seed(
                at_s * 1_000_000_000,
                EventPlace::Request { node: B },
                Subject::NONE,
            );
            requests.add(at_s * 1_000_000_000, (A, B), OpId(at_s), seed);
            seed
        };
        let first = send(&mut requests, 1);
        let second = send(&mut requests, 12);
        assert_eq!(
            (requests.get((A, B), OpId(1)), requests.get((B, A), OpId(1))),
            (Some(first), None)
        );
        send(&mut requests, 23);
        assert_eq!(
            (requests.get((A, B), OpId(1)), requests.remove((A, B), OpId(12))),
            (None, Some(second))
        );
        assert_eq!(requests.remove((A, B), OpId(12)), None);
    }
}
