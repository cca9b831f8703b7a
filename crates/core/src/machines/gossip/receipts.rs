//! Asks for and gives the [receipts](Receipt) by which a node learns that a peer has saved some settings.

use super::{Gossip, send_state_with};
use crate::env::cx::Cx;
use crate::io::message::Receipt;
use crate::model::id::NodeId;
use crate::model::membership::ClusterDigest;
use crate::model::time::Instant;

impl Gossip {
    /// Returns whether this node would remember its settings and the turn after a crash.
    pub fn has_saved_settings(&self) -> bool {
        self.saved.revision >= self.settings_revision
    }

    pub fn settings_revision(&self) -> u64 {
        self.settings_revision
    }

    pub fn turn_seen_at(&self) -> Instant {
        self.turn_seen_at
    }

    /// Returns whether the last save has failed, and no other has begun. The gossip timer repeats it.
    pub fn has_failed_to_save(&self) -> bool {
        self.has_failed_to_save && self.saving.is_none()
    }

    pub fn ask_for_receipt(cx: &mut Cx, node: NodeId) {
        send_state_with(cx, node, Receipt::Wanted);
    }

    /// Makes `node` reply with its state at once, saved or not.
    pub fn ask_for_state(&self, cx: &mut Cx, node: NodeId) {
        self.greet(cx, node, ClusterDigest::default());
    }

    pub(super) fn owe_receipt(&mut self, cx: &mut Cx, node: NodeId) {
        if cx.env.cluster.is_active(node) {
            self.owed_receipts.insert(node);
            self.give_receipts(cx);
        }
    }

    /// Gives the owed receipts, or starts the save that they need.
    pub(super) fn give_receipts(&mut self, cx: &mut Cx) {
        if self.owed_receipts.is_empty() {
            return;
        }

        if !cx.startup.is_serving() {
            // The disk may be stale. The plain state tells the peer not to wait.
            for node in core::mem::take(&mut self.owed_receipts) {
                send_state_with(cx, node, Receipt::None);
            }
        } else if self.has_saved_settings() {
            for node in core::mem::take(&mut self.owed_receipts) {
                send_state_with(cx, node, Receipt::Given);
            }
        } else {
            self.save(cx);
        }
    }
}
