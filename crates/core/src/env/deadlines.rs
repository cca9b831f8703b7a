//! All timers of a node, ordered by time. The driver sees only the earliest one.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::env::swim::SwimTimer;
use crate::model::id::{CallId, NodeId, OpId};
use crate::model::time::Instant;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Timer {
    Get(OpId),
    Put(OpId),
    Forward(OpId),
    Hints(NodeId),
    AntiEntropy,
    Handoff,
    Reap,
    /// The background budget allows the reaper to continue.
    ReapMore,
    Gossip,
    Probe,
    Swim(SwimTimer),
    Rebuild,
    /// The overall time limit of a listing.
    Listing(CallId),
    /// The timeout of one page that a listing has requested from a node.
    ListingPage(OpId),
    /// The deadline for a node to send its state to a get, before another node is asked.
    GetState(OpId),
    /// The time limit of a put that another node has offered under this ticket.
    Offer(OpId),
    /// The read policy allows a get to ask additional homes.
    Hedge(OpId),
    /// The sweeper looks for expired values.
    Expiry,
    /// Client requests that are waiting for the start or for clock readings may be served, or have timed out.
    WaitingClients,
    CopyCheck(OpId),
    Reports,
    ReapDue,
    Exchange(OpId),
    HistoryCheck(OpId),
    RetryCheck(OpId),
    Settings,
}

impl Timer {
    /// Returns this timer's index in [`Deadlines::routines`]. Invariant checks look up some routine timers
    /// without knowing their time, so those have their own counters. All others share counter 0.
    #[inline]
    fn counter(self) -> usize {
        match self {
            Self::Reap => 1,
            Self::ReapMore => 2,
            Self::Expiry => 3,
            Self::Probe => 4,
            Self::Swim(SwimTimer::AnnounceToDown) => 5,
            _ => 0,
        }
    }
}

const FEW_MAX: usize = 16;

/// Each timer is in one of two collections. A lightly loaded node has few timers, for which a sorted `Vec` is
/// faster than a tree.
#[derive(Debug, Default)]
pub(crate) struct Deadlines {
    /// Sorted with the earliest timer last.
    few: Vec<(Instant, Timer)>,
    /// The number of timers in `few`, by [`Timer::counter`].
    routines: [u8; 6],
    others: BTreeSet<(Instant, Timer)>,
}

impl Deadlines {
    /// Adds a timer, unless it is already armed for the same time.
    pub fn arm(&mut self, at: Instant, timer: Timer) {
        let index = self
            .few
            .iter()
            .rposition(|other| other.0 > at || (other.0 == at && other.1 >= timer));
        if index.is_some_and(|index| self.few[index].0 == at && self.few[index].1 == timer) {
            return;
        }

        // While `others` has any timers, new ones go there too, so that no timer can be in both collections.
        if self.few.len() < FEW_MAX && self.others.is_empty() {
            self.few.insert(index.map_or(0, |index| index + 1), (at, timer));
            self.routines[timer.counter()] += 1;
        } else {
            self.others.insert((at, timer));
        }
    }

    pub fn disarm(&mut self, at: Instant, timer: Timer) {
        let index = self
            .few
            .iter()
            .rposition(|(time, other)| *time == at && *other == timer);
        if let Some(index) = index {
            self.few.remove(index);
            self.routines[timer.counter()] -= 1;
        } else {
            self.others.remove(&(at, timer));
        }
    }

    #[inline]
    pub fn next(&self) -> Option<Instant> {
        self.first().map(|&(at, _)| at)
    }

    #[inline]
    pub fn first(&self) -> Option<&(Instant, Timer)> {
        if self.others.is_empty() {
            return self.few.last();
        }
        self.few.last().into_iter().chain(self.others.first()).min()
    }

    pub fn pop_due(&mut self, now: Instant) -> Option<Timer> {
        let &(at, timer) = self.first().filter(|(at, _)| *at <= now)?;
        self.disarm(at, timer);
        Some(timer)
    }

    pub fn contains(&self, at: Instant, timer: &Timer) -> bool {
        self.few
            .iter()
            .rev()
            .any(|(time, other)| *time == at && other == timer)
            || (!self.others.is_empty() && self.others.contains(&(at, *timer)))
    }

    /// Returns whether a timer with its own [counter](Timer::counter) may be armed. Only `few` is counted, so
    /// this is always `true` on a busy node.
    #[inline]
    pub fn may_contain(&self, timer: Timer) -> bool {
        debug_assert_ne!(timer.counter(), 0, "{timer:?} is not counted");
        !self.others.is_empty() || self.routines[timer.counter()] > 0
    }

    pub fn check_invariants(&self) {
        assert!(self.few.len() <= FEW_MAX, "the list of timers exceeds its limit");
        assert!(
            self.few.is_sorted_by(|one, next| one.0 >= next.0),
            "the timers are out of order"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    cartwheel_laws::laws! {
        fn the_deadlines_behave_like_one_ordered_set(steps: Vec<(u8, u8, u8)>) -> bool {
            let mut deadlines = Deadlines::default();
            let mut model = BTreeSet::new();
            for (choice, at, op) in steps {
                let timers = [Timer::Get(OpId(1)), Timer::Get(OpId(2)), Timer::Reap, Timer::Expiry];
                let at = Instant(u64::from(at % 12));
                let timer = timers[usize::from(op % 4)];
                let has_reap = model.iter().any(|(_, timer)| *timer == Timer::Reap);
                assert_eq!(deadlines.may_contain(Timer::Reap), has_reap || !deadlines.others.is_empty());
                match choice % 8 {
                    0 => {
                        let due = model.first().copied().filter(|(first, _)| *first <= at);
                        assert_eq!(
                            deadlines.pop_due(at),
                            due.and_then(|due| model.take(&due)).map(|(_, timer)| timer)
                        );
                    }
                    1 => {
                        deadlines.disarm(at, timer);
                        model.remove(&(at, timer));
                    }
                    _ => {
                        deadlines.arm(at, timer);
                        model.insert((at, timer));
                    }
                }
            }
            core::iter::from_fn(|| deadlines.next().zip(deadlines.pop_due(Instant(12)))).eq(model)
        }
    }
}
