//! The [planted bugs](crate::model::flaw) in reaping.

use super::Round;
use crate::env::cx::Cx;
use crate::model::flaw::Flaw;

pub(super) fn end_on_quorum(cx: &Cx, round: &mut Round) {
    let answered = cx
        .env
        .cluster
        .active()
        .count()
        .checked_sub(round.unanswered.len());
    if answered.is_none_or(|answered| answered >= usize::from(cx.n() / 2 + 1)) {
        round.unanswered.clear();
    }
}

/// Returns whether reaping skips members. It is then not announced, because their disks would count as stale.
pub(super) fn skips_members(cx: &Cx) -> bool {
    cx.has(Flaw::ReapWithHomeDown) || cx.has(Flaw::ReapOnQuorum)
}
