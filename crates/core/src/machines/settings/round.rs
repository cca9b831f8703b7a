//! One exchange of states with all members, which tells who has this node's settings.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::env::cx::Cx;
use crate::io::message::Receipt;
use crate::machines::gossip::Gossip;
use crate::model::id::NodeId;
use crate::model::membership::{Cluster, Feature};
use crate::model::time::Instant;

#[derive(Debug)]
pub(super) struct Round {
    sent: Arc<Cluster>,
    /// The revision of the settings in `sent`.
    revision: u64,
    started_at: Instant,
    asked_at: Instant,
    /// This node, and the peers that have saved the settings while they knew no later turn.
    voters: BTreeSet<NodeId>,
    /// The peers that have the settings, saved or not.
    reached: BTreeSet<NodeId>,
    /// The peers that are not serving. They ask for the settings before they do.
    starting: BTreeSet<NodeId>,
}

impl Round {
    pub fn start(cx: &mut Cx, gossip: &mut Gossip) -> Self {
        gossip.save(cx);
        for node in Vec::from_iter(cx.active_peers()) {
            Gossip::ask_for_receipt(cx, node);
            if !cx.env.cluster.announces(node, Feature::Receipts) {
                gossip.ask_for_state(cx, node);
            }
        }

        Self {
            sent: Arc::clone(&cx.env.cluster),
            revision: gossip.settings_revision(),
            started_at: cx.time(),
            asked_at: cx.time(),
            voters: BTreeSet::from([cx.me()]),
            reached: BTreeSet::new(),
            starting: BTreeSet::new(),
        }
    }

    pub fn may_get_quorum(cx: &Cx) -> bool {
        let cluster = &cx.env.cluster;
        let reachable = BTreeSet::from_iter(cluster.active().filter(|node| !cx.is_unreachable(*node)));
        cluster.is_majority(&reachable, |_| true)
    }

    pub fn on_state(&mut self, from: NodeId, theirs: &Cluster, ready: bool, receipt: Receipt) {
        if !theirs.is_same_cluster(&self.sent) {
            return;
        }
        if !ready {
            self.starting.insert(from);
            return;
        }

        self.starting.remove(&from);
        if theirs.has_settings_of(&self.sent) {
            self.reached.insert(from);
            // 0.2.0 does not say when it has saved a state, which it does within an eighth of a gossip interval.
            let is_saved = receipt == Receipt::Given || !theirs.announces(from, Feature::Receipts);
            if is_saved && theirs.turn() == self.sent.turn() {
                self.voters.insert(from);
            }
        }
    }

    pub fn is_superseded(&self, cx: &Cx) -> bool {
        cx.env.cluster.turn() != self.sent.turn()
    }

    pub fn is_saved_here(&self, gossip: &Gossip) -> bool {
        gossip.saved_revision() >= self.revision
    }

    pub fn has_quorum(&self, cx: &Cx, gossip: &Gossip) -> bool {
        // A member that has lost its disk may have learned the state from one that had missed a change.
        let cluster = &cx.env.cluster;
        self.is_saved_here(gossip) && cluster.is_majority(&self.voters, |node| !cluster.is_lost(node))
    }

    /// Returns whether there is nothing more to wait for before the answer.
    pub fn is_finished(&self, cx: &Cx, gossip: &Gossip) -> bool {
        let is_late = cx.time().since(self.started_at) >= cx.env.config.request_timeout;
        let awaits_peer = cx
            .active_peers()
            .any(|node| self.awaits(node) && !cx.is_down(node));
        is_late || (self.is_saved_here(gossip) && !awaits_peer)
    }

    pub fn unreached(&self, cx: &Cx) -> impl Iterator<Item = NodeId> {
        cx.active_peers().filter(|node| !self.reached.contains(node))
    }

    pub fn lacks_vote_of(&self, node: NodeId) -> bool {
        !self.voters.contains(&node)
    }

    pub fn awaits(&self, node: NodeId) -> bool {
        !self.reached.contains(&node) && !self.starting.contains(&node)
    }

    pub fn next_ask_at(&self, cx: &Cx) -> Instant {
        // The intervals double, because a state can be large, and a link slow.
        let config = &cx.env.config;
        let waited = self.asked_at.since(self.started_at);
        self.asked_at + waited.min(config.request_timeout / 4).max(config.replica_timeout)
    }

    /// Repeats the question to the peers that this round `needs`, if that is due.
    pub fn ask_again(&mut self, cx: &mut Cx, gossip: &Gossip, needs: fn(&Self, NodeId) -> bool) {
        if cx.time() < self.next_ask_at(cx) {
            return;
        }

        for node in Vec::from_iter(cx.active_peers().filter(|node| needs(self, *node))) {
            cx.record_missed_reply(node, self.asked_at);
            Gossip::ask_for_receipt(cx, node);
            // Its disk may hang, which must not delay the answer.
            gossip.ask_for_state(cx, node);
        }
        self.asked_at = cx.time();
    }
}
