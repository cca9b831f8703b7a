//! Completes the puts of a coordinator that has stopped.
//!
//! A put is acknowledged at W copies. If its coordinator stops before the last home has the write or a hint,
//! nobody knows that this home is behind, and only anti-entropy would find out. So a home remembers the keys
//! that each peer has just written, and has them repaired if that peer fails.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::env::cx::Cx;
use crate::model::id::NodeId;
use crate::model::key::Key;
use crate::model::membership::Cluster;
use crate::model::time::Instant;

#[derive(Debug, Default)]
pub(crate) struct RecentWrites {
    peers: BTreeMap<NodeId, PeerWrites>,
    /// The keys that wait for their repair.
    orphans: BTreeSet<Key>,
}

#[derive(Debug)]
struct PeerWrites {
    /// Oldest first.
    keys: VecDeque<(Instant, Key)>,
    /// A cluster state from before these writes, which shows whether the peer has restarted since.
    cluster: Arc<Cluster>,
}

/// Returns the number of keys that are remembered for one peer, and that may wait for their repair.
fn keys_max(cx: &Cx) -> usize {
    cx.env.config.requests_max as usize / 16
}

impl RecentWrites {
    pub fn record(&mut self, cx: &Cx, from: NodeId, key: &Key) {
        let new = || PeerWrites {
            keys: VecDeque::new(),
            cluster: Arc::clone(&cx.env.cluster),
        };
        let keys = &mut self.peers.entry(from).or_insert_with(new).keys;

        keys.push_back((cx.time(), key.clone()));
        if keys.len() > keys_max(cx) {
            keys.pop_front();
        }
    }

    /// Returns the next keys to repair. More at once would make slow disks reject the clients' reads.
    pub fn take_orphans(&mut self, cx: &Cx) -> Vec<Key> {
        self.collect_orphans(cx);
        let room = cx.env.pending_storage.reads.room_for_background().max(1);
        core::iter::from_fn(|| self.orphans.pop_first())
            .take(room)
            .collect()
    }

    /// Collects the keys of the peers that are suspected or have restarted, and forgets the writes that the
    /// other peers have had time to finish.
    fn collect_orphans(&mut self, cx: &Cx) {
        for (peer, PeerWrites { keys, cluster }) in &mut self.peers {
            let boots_before = cluster.members.get(peer).map(|member| &member.boots);
            let boots_now = cx.env.cluster.members.get(peer).map(|member| &member.boots);
            if cx.env.is_unavailable(*peer) || boots_before != boots_now {
                let count = keys.len().min(keys_max(cx) - self.orphans.len());
                self.orphans.extend(keys.drain(..count).map(|(_, key)| key));
            } else {
                let heard_at = cx.env.liveness.last_heard(*peer);
                keys.retain(|(at, _)| heard_at.since(*at) < 4 * cx.env.config.replica_timeout);
            }
        }

        self.peers.retain(|_, writes| !writes.keys.is_empty());
    }
}
