//! Completes the puts of a coordinator that has stopped.
//!
//! A put is acknowledged at W copies. If its coordinator stops before the last home has the write or a hint,
//! nobody knows that this home is behind, and only anti-entropy would find out. So a home remembers the keys
//! that each peer has just written, and has them repaired if that peer fails.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::sync::Arc;

use crate::env::cx::Cx;
use crate::model::id::NodeId;
use crate::model::key::Key;
use crate::model::membership::Cluster;
use crate::model::time::Instant;

#[derive(Debug, Default)]
pub(crate) struct RecentWrites(BTreeMap<NodeId, PeerWrites>);

#[derive(Debug)]
struct PeerWrites {
    /// Oldest first.
    keys: VecDeque<(Instant, Key)>,
    /// A cluster state from before these writes, which shows whether the peer has restarted since.
    cluster: Arc<Cluster>,
}

/// Returns the number of keys that are remembered for one peer, and repaired at once.
fn keys_max(cx: &Cx) -> usize {
    cx.env.config.requests_max as usize / 16
}

impl RecentWrites {
    pub fn record(&mut self, cx: &Cx, from: NodeId, key: &Key) {
        let new = || PeerWrites {
            keys: VecDeque::new(),
            cluster: Arc::clone(&cx.env.cluster),
        };
        let keys = &mut self.0.entry(from).or_insert_with(new).keys;

        keys.push_back((cx.time(), key.clone()));
        if keys.len() > keys_max(cx) {
            keys.pop_front();
        }
    }

    /// Returns the keys of the peers that are suspected or have restarted, and forgets the writes that the
    /// other peers have had time to finish.
    pub fn take_orphans(&mut self, cx: &Cx) -> BTreeSet<Key> {
        let mut orphans = BTreeSet::new();
        for (peer, PeerWrites { keys, cluster }) in &mut self.0 {
            let boots_before = cluster.members.get(peer).map(|member| &member.boots);
            let boots_now = cx.env.cluster.members.get(peer).map(|member| &member.boots);
            if cx.env.is_unavailable(*peer) || boots_before != boots_now {
                let count = keys.len().min(keys_max(cx) - orphans.len());
                orphans.extend(keys.drain(..count).map(|(_, key)| key));
            } else {
                let heard_at = cx.env.liveness.last_heard(*peer);
                keys.retain(|(at, _)| heard_at.since(*at) < 4 * cx.env.config.replica_timeout);
            }
        }

        self.0.retain(|_, writes| !writes.keys.is_empty());
        orphans
    }
}
