//! What a get does next. Nothing here has side effects.

use super::replica_read::ReplicaRead;
use super::{Get, GetCaller};
use crate::env::cx::Cx;
use crate::io::boundary::reply::{ClientError, Overload};
use crate::io::boundary::{Answer, QuorumKind};
use crate::io::quorum::{Role, Shortfall};
use crate::machines::coordinator::patience::Patience;

#[derive(PartialEq, Eq)]
pub(super) enum Step {
    Wait,
    /// Complete the quorum with nodes that lack the key, as a [sloppy read](super::sloppy).
    CountEmptyNodes,
    /// Replacing homes that are merely slow is extra work, which a busy cluster rations.
    AskFallback {
        needs_budget: bool,
    },
    /// Two steps of a [search](super::search).
    AskAllFallbacks,
    AskHomesAgain,
    Respond,
    Fail(ClientError),
}

impl Get {
    pub(super) fn next_step(&self, cx: &Cx) -> Step {
        if self.has_quorum() {
            let must_wait =
                (self.lacks_intact_homes(cx) && self.awaits_homes(cx)) || self.awaits_versions(cx);
            return if must_wait {
                Step::Wait
            } else {
                self.respond_or_search(cx)
            };
        }

        let can_read_sloppily = self.can_read_sloppily(cx);
        let expects_better = self.missing_homes(cx) > 0 || self.expects_reply(cx);
        if can_read_sloppily && !(expects_better && self.has_patience(cx)) {
            Step::CountEmptyNodes
        } else if self.must_shed_load(cx) {
            Step::Fail(cx.overloaded_error(Overload::Storage))
        } else if can_read_sloppily || self.expects_reply(cx) {
            Step::Wait
        } else if self.has_fallback(cx) {
            let needs_budget = self.tally.is_met_with(self.missing_homes(cx), 0) && !self.is_urgent(cx);
            Step::AskFallback { needs_budget }
        } else if self.is_known_absent(cx) {
            self.respond_or_search(cx)
        } else if self.reads.iter().any(|read| self.is_last_hope(cx, read)) {
            Step::Wait
        } else if self.is_overloaded(cx) {
            Step::Fail(cx.overloaded_error(Overload::Storage))
        } else {
            Step::Fail(self.unmet_quorum())
        }
    }

    pub(super) fn result_at_timeout(&self, cx: &Cx) -> Result<Answer, ClientError> {
        let is_over =
            |read: &ReplicaRead| read.reply.is_some() || (read.is_silent(cx) && read.is_suspected(cx));
        if self.lacks_intact_homes(cx) && self.awaits_homes(cx) {
            Err(ClientError::Timeout {
                needed: self.tally.needs().total,
                got: self.intact_homes(cx) as u8,
            })
        } else if self.tally.is_met() {
            Ok(self.response())
        } else if self.reads.iter().all(is_over) {
            Err(self.unmet_quorum())
        } else {
            Err(self.tally.timeout(QuorumKind::R, QuorumKind::Pr))
        }
    }

    pub(super) fn has_quorum(&self) -> bool {
        self.tally.is_met() || self.has_basic_quorum()
    }

    /// Returns whether an outstanding reply may contain versions that even a quorum of homes lacks.
    pub(super) fn awaits_versions(&self, cx: &Cx) -> bool {
        self.awaits_state_of_digest(cx)
            || (self.must_search_other_homes(cx) && self.expects_reply(cx))
            || self.awaits_missed_delete(cx)
            || self.awaits_former_homes(cx)
            || self.awaits_listed_key(cx)
    }

    /// Returns whether this is the get of a listing, and has yet to find the key that some home has listed. Only that
    /// home can tell whether the others never had the key, or have reaped it since.
    fn awaits_listed_key(&self, cx: &Cx) -> bool {
        matches!(self.caller, Some(GetCaller::Listing(_)))
            && self.merged.is_empty()
            && self.reads.iter().any(|read| self.awaits_home(cx, read))
    }

    fn awaits_homes(&self, cx: &Cx) -> bool {
        self.missing_homes(cx) > 0 && self.has_patience(cx)
    }

    /// Returns the number of homes that have not replied, and are not down.
    fn missing_homes(&self, cx: &Cx) -> u8 {
        let is_missing =
            |read: &&ReplicaRead| read.role == Role::Home && read.reply.is_none() && !cx.is_down(read.node);
        self.reads.iter().filter(is_missing).count() as u8
    }

    pub(super) fn has_patience(&self, cx: &Cx) -> bool {
        let patience = Patience {
            started_at: self.timing.started_at,
            half_time: cx.half_time(self.timing.started_at, self.timing.expires_at),
            quorum: self.tally.needs().total,
            met_at: self.timing.met_at.unwrap_or(cx.time()),
            rejoined_at: cx.env.liveness.rejoined_at,
        };
        cx.time() < patience.ends_at()
    }

    fn expects_reply(&self, cx: &Cx) -> bool {
        self.reads.iter().any(|read| read.may_reply(cx))
    }

    /// Returns whether `read` is worth waiting for, if the get fails without it. An update can do without its
    /// read, so it gives up sooner.
    fn is_last_hope(&self, cx: &Cx, read: &ReplicaRead) -> bool {
        let is_hopeless =
            cx.is_unreachable(read.node) || (self.is_read_before_update() && cx.is_down(read.node));
        read.reply.is_none() && !is_hopeless
    }

    fn unmet_quorum(&self) -> ClientError {
        let Shortfall { quorum, needed, got } = self.tally.missed(QuorumKind::R, QuorumKind::Pr);
        ClientError::QuorumUnmet { quorum, needed, got }
    }
}
