//! The conditions of writes, and the rule that lets only one of several racing writes win.
//!
//! The coordinator's store checks the condition and applies the write in one step, so the state that it sends to the
//! other homes is exactly what the condition has seen, and the write. Each home says whether it
//! [had anything else](Siblings::is_contested_by), and success needs a majority that had not. Two such majorities
//! meet in a home, and the write that came second there must have seen the first.

use super::Write;
use crate::model::time::WallTime;
use crate::model::version::{Context, Dot, Policy, Siblings, Version};

/// A precondition for a write.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Condition {
    /// Riak's `if_none_match`: the key does not exist.
    NoneMatch,
    /// Riak's `if_not_modified`: the state of the key is exactly what a client with this context has seen.
    NotModified(Context),
    /// HTTP's `If-Match: *`: the key exists.
    Exists,
}

/// Why a [`Condition`] was not met.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum UnmetCondition {
    /// The key exists, which violates [`Condition::NoneMatch`].
    Found,
    /// The key does not exist, which violates the other conditions.
    NotFound,
    /// The key has changed since the client read it, which violates [`Condition::NotModified`].
    Modified,
}

/// Why a conditional write may not go ahead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Objection {
    Unmet(UnmetCondition),
    /// An earlier attempt was stored, but has a rival or has been replaced. Nothing shows whether it had won.
    Undecided,
}

impl Condition {
    /// Returns why a key with this `state` violates the condition at `now`, or `None` if it meets it.
    pub fn unmet(&self, state: &Siblings, policy: Policy, now: WallTime) -> Option<UnmetCondition> {
        let is_found = state.visible(policy).expired(now).is_found();
        match self {
            Self::NoneMatch => is_found.then_some(UnmetCondition::Found),
            Self::NotModified(_) | Self::Exists if !is_found => Some(UnmetCondition::NotFound),
            Self::NotModified(context) => (*context != state.context()).then_some(UnmetCondition::Modified),
            Self::Exists => None,
        }
    }

    /// Returns how a key that has met the condition stops meeting it.
    pub(crate) fn after_change(&self) -> UnmetCondition {
        match self {
            Self::NoneMatch => UnmetCondition::Found,
            Self::NotModified(_) => UnmetCondition::Modified,
            Self::Exists => UnmetCondition::NotFound,
        }
    }

    /// Returns whether the condition allows everything in `state` that the stored attempt `own` may not have seen.
    fn allows_beside(&self, own: &Version, state: &Siblings, policy: Policy, now: WallTime) -> bool {
        let is_expected = |dot: Dot| matches!(self, Self::NotModified(seen) if seen.0.contains(dot));
        // Where timestamps decide, a history also absorbs the rivals that have lost.
        if policy != Policy::KeepSiblings && !own.past.actor_entries().iter().copied().all(is_expected) {
            return false;
        }

        let state = state.expired(now);
        let mut others = state.versions().iter().filter(|other| other.dot != own.dot);
        others.all(|other| match self {
            Self::NoneMatch => other.is_tombstone(),
            Self::NotModified(_) => other.is_withdrawn() || is_expected(other.dot),
            Self::Exists => !other.is_tombstone(),
        })
    }
}

impl Write {
    /// Checks the write's condition, if it has one, against `state`. `earlier_dot` is that of an earlier attempt.
    pub(crate) fn objection(
        &self,
        state: &Siblings,
        earlier_dot: Option<Dot>,
        policy: Policy,
    ) -> Option<Objection> {
        let condition = self.condition.as_ref()?;
        let now = self.expiry_cutoff.unwrap_or(self.written_at);
        match self.version_in(state) {
            Some(own) if condition.allows_beside(own, state, policy, now) => None,
            Some(_) => Some(Objection::Undecided),
            None if self.was_applied_to(state) || self.dot_in(state, earlier_dot).is_some() => {
                Some(Objection::Undecided)
            }
            None => condition.unmet(state, policy, now).map(Objection::Unmet),
        }
    }
}

impl Siblings {
    /// Returns whether a home, which has merged this state into `stored`, had anything that it lacks.
    pub(crate) fn is_contested_by(&self, stored: &Self) -> bool {
        !self.has_received(&stored.context().0)
    }
}
