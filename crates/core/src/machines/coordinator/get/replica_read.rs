//! What a get knows about one replica.

use super::Get;
use crate::env::cx::Cx;
use crate::io::message::ReplicaError;
use crate::io::quorum::Role;
use crate::io::read_policy::ReadOutcome;
use crate::model::id::{NodeId, OpId};
use crate::model::time::Instant;
use crate::model::version::{Digest, Siblings};

#[derive(Debug)]
pub(super) struct ReplicaRead {
    pub node: NodeId,
    pub role: Role,
    /// When the latest request was sent to the node.
    pub sent_at: Instant,
    /// Whether that request has been reported as timed out.
    pub is_overdue: bool,
    /// Whether the request was for the full state, whatever its size.
    pub needs_state: bool,
    /// The digest that the node sent instead of its state.
    pub digest: Option<Digest>,
    /// The node's state, or its error. If the node only sent a digest, this is the matching state from
    /// another node.
    pub reply: Option<Result<Siblings, ReplicaError>>,
}

impl ReplicaRead {
    pub fn new(node: NodeId, role: Role, sent_at: Instant, needs_state: bool) -> Self {
        Self {
            node,
            role,
            sent_at,
            is_overdue: false,
            needs_state,
            digest: None,
            reply: None,
        }
    }

    pub fn state(&self) -> Option<&Siblings> {
        self.reply.as_ref()?.as_ref().ok()
    }

    pub fn is_recovering(&self) -> bool {
        matches!(self.reply, Some(Err(ReplicaError::Recovering)))
    }

    pub fn is_not_found(&self) -> bool {
        self.state().is_some_and(Siblings::is_empty)
    }

    /// Returns whether the reply is worth waiting for, even if the get could do without it.
    pub fn may_reply(&self, cx: &Cx) -> bool {
        self.reply.is_none() && !self.is_silent(cx) && !self.is_suspected(cx)
    }

    pub fn is_silent(&self, cx: &Cx) -> bool {
        cx.time().since(self.sent_at) >= cx.env.config.replica_timeout
    }

    pub fn is_suspected(&self, cx: &Cx) -> bool {
        self.node != cx.me() && cx.env.is_unavailable(self.node)
    }

    pub fn is_pending(&self) -> bool {
        self.reply.is_none() && (self.needs_state || self.digest.is_none())
    }
}

impl Get {
    pub(super) fn have_all_replied(&self) -> bool {
        self.reads.iter().all(|read| read.reply.is_some())
    }

    pub(super) fn has_asked_as_home(&self, node: NodeId) -> bool {
        self.reads
            .iter()
            .any(|read| read.node == node && read.role == Role::Home)
    }

    /// Returns when the read was sent to `node`, unless it has replied or timed out.
    pub(super) fn pending_since(&self, node: NodeId) -> Option<Instant> {
        let read = self.reads.iter().find(|read| read.node == node)?;
        (read.is_pending() && !read.is_overdue).then_some(read.sent_at)
    }

    /// Reports the latency of a reply to the read policy, and to the throttle of background work.
    pub(super) fn record_latency(
        &self,
        cx: &mut Cx,
        op: OpId,
        from: NodeId,
        result: &Result<Siblings, ReplicaError>,
    ) {
        let now = cx.time();
        let sent_at = self.pending_since(from);
        if let Some(sent_at) = sent_at {
            cx.env
                .read_planner
                .add_latency(from, result.is_ok().then(|| now.since(sent_at)));
        }

        let outcome = if result.is_ok() {
            ReadOutcome::Answered
        } else {
            ReadOutcome::Failed
        };
        cx.env.read_planner.end_read(now, op, from, outcome);

        match (sent_at, result) {
            (Some(sent_at), Err(ReplicaError::Overloaded)) => cx.foreground_failure(sent_at),
            (Some(sent_at), _) => cx.foreground_access(from, sent_at),
            (None, _) => {}
        }
    }
}
