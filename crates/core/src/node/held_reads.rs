//! Holds a peer's reads until this node has compared cluster states with it, and so knows that its disk is not
//! stale. That takes a round trip, whereas a refusal could fail the get.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use super::Machines;
use crate::env::cx::Cx;
use crate::io::message::ReplicaMessage;
use crate::model::id::NodeId;

/// Beyond this many, the oldest is dropped. Its get has probably asked a fallback by then.
const HELD_READS_MAX: usize = 1_024;

#[derive(Debug, Default)]
pub(super) struct HeldReads(VecDeque<(NodeId, ReplicaMessage)>);

impl HeldReads {
    pub fn hold(&mut self, from: NodeId, read: ReplicaMessage) {
        if self.0.len() == HELD_READS_MAX {
            self.0.pop_front();
        }
        self.0.push_back((from, read));
    }
}

impl Machines {
    /// Answers the reads whose comparison has ended, or refuses all if this node has stopped serving.
    pub(super) fn release_held_reads(&mut self, cx: &mut Cx) {
        let is_decided = |from| !cx.startup.is_serving() || cx.startup.is_compared_with(cx.env, from);
        let (released, held): (Vec<_>, Vec<_>) = self
            .held_reads
            .0
            .drain(..)
            .partition(|(from, _)| is_decided(*from));
        self.held_reads.0 = held.into();

        for (from, read) in released {
            if !cx.env.cluster.is_gone(from) && !cx.env.cluster.is_gone(cx.me()) {
                self.on_replica(cx, from, read);
            }
        }
    }
}
