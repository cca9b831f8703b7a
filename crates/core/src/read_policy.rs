//! Decides which homes a get asks, and when.
//!
//! A policy only saves messages or time. It cannot weaken a quorum: the coordinator counts replies as always, and asks further
//! homes by itself as soon as those that it has asked are too few for R or PR. But a get repairs only the homes that it has asked.

mod stateful;

use alloc::vec::Vec;
use core::time::Duration;

pub use self::stateful::{
    NamedPolicy, ReadOutcome, RepairChoice, ReplicaLoad, ReplicaReply, StatefulReadPolicy,
};
use crate::id::NodeId;

/// Without a fixed delay, a hedged get waits at least this long. Below it, the timer would cost more than the hedge can save.
const HEDGE_DELAY_MIN: Duration = Duration::from_millis(2);

/// One hedged get in this many asks all homes. Otherwise, a home that was slow once would be neither measured nor repaired again.
const ALL_HOMES_ONE_IN: u32 = 32;

/// A policy applies to the gets of clients. Gets of a bucket that has, or had, fewer homes than the cluster's N always ask all.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum ReadPolicy {
    /// The get asks all homes, as in the Dynamo paper.
    #[default]
    AllAtOnce,
    /// The get asks the R fastest homes, and the others if it has no quorum after a delay.
    Hedged {
        /// `None`: the delay is the usual latency of the slowest home that was asked, plus four deviations.
        after: Option<Duration>,
    },
    /// Only the simulator can use a policy of your own.
    Custom(CustomReadPolicy),
    /// Each node has an instance of your own type. Only the simulator can use one.
    Stateful(NamedPolicy),
}

/// Two policies are equal if their names are.
#[derive(Clone, Copy, Debug)]
pub struct CustomReadPolicy {
    /// The name identifies the policy.
    pub name: &'static str,
    /// The function must be pure, or a seed no longer determines its run. It lists the homes that it prefers first. Homes that it
    /// leaves out are asked only when they are needed. Other nodes and repeated homes are ignored.
    pub plan: fn(&ReadChoice<'_>) -> Vec<PlannedRead>,
}

impl PartialEq for CustomReadPolicy {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Eq for CustomReadPolicy {}

/// A policy knows this about one get.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct ReadChoice<'a> {
    /// The homes of the key, in the order of its preference list.
    pub homes: &'a [Home],
    /// The number of replies that the get needs.
    pub needed: usize,
    /// Each get has another random number, which depends only on the seed.
    pub random: u32,
    /// The time on the coordinator's monotonic clock.
    pub now: Duration,
    /// The number of members of the cluster. Each of them coordinates gets.
    pub members: usize,
}

/// The coordinator knows this about one home.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Home {
    /// A plan names the home by this id.
    pub node: NodeId,
    /// The home is the coordinator itself.
    pub is_local: bool,
    /// The home has left several requests unanswered.
    pub is_suspected: bool,
    /// Both numbers are 0 until the home has replied to a get of this coordinator.
    pub latency: ObservedLatency,
}

/// The time from a read to its reply, smoothed as TCP smooths its round trips (RFC 6298).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ObservedLatency {
    /// The latest reply has an eighth of the weight.
    pub mean: Duration,
    /// The mean distance of the latencies from `mean`.
    pub deviation: Duration,
}

/// The coordinator asks `home` after this delay, unless it has responded by then.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlannedRead {
    /// This must be one of the homes of the key.
    pub home: NodeId,
    /// The delay counts from the start of the get. The coordinator limits it to its replica timeout.
    pub after: Duration,
}

impl ObservedLatency {
    pub(crate) fn add(&mut self, took: Duration) {
        *self = if *self == Self::default() {
            Self { mean: took, deviation: took / 2 }
        } else {
            let deviation = (3 * self.deviation + self.mean.abs_diff(took)) / 4;
            Self { mean: (7 * self.mean + took) / 8, deviation }
        };
    }
}

impl ReadPolicy {
    /// Returns the reads that a policy without state asks for.
    pub(crate) fn wishes(self, choice: &ReadChoice<'_>) -> Vec<PlannedRead> {
        match self {
            Self::AllAtOnce | Self::Stateful(_) => choice.all_homes(Duration::ZERO).collect(),
            Self::Hedged { after } => hedged(choice, after),
            Self::Custom(policy) => (policy.plan)(choice),
        }
    }
}

impl ReadChoice<'_> {
    /// Turns the `wishes` of a policy into a plan that has each home exactly once, with a delay of at most `delay_max`. The shortest
    /// delays come first.
    pub(crate) fn complete(&self, wishes: Vec<PlannedRead>, delay_max: Duration) -> Vec<PlannedRead> {
        let mut plan: Vec<PlannedRead> = Vec::with_capacity(self.homes.len());
        for PlannedRead { home, after } in wishes.into_iter().chain(self.all_homes(delay_max)) {
            if self.homes.iter().any(|it| it.node == home) && plan.iter().all(|it| it.home != home) {
                plan.push(PlannedRead { home, after: after.min(delay_max) });
            }
        }
        plan.sort_by_key(|read| read.after);
        plan
    }

    fn all_homes(&self, after: Duration) -> impl Iterator<Item = PlannedRead> {
        self.homes.iter().map(move |home| PlannedRead { home: home.node, after })
    }
}

fn hedged(choice: &ReadChoice<'_>, after: Option<Duration>) -> Vec<PlannedRead> {
    let mut homes: Vec<&Home> = choice.homes.iter().collect();
    homes.sort_by_key(|home| (home.is_suspected, home.latency.mean, !home.is_local));
    let first = if choice.random.is_multiple_of(ALL_HOMES_ONE_IN) { homes.len() } else { choice.needed };
    let late_after = |home: &&Home| home.latency.mean + 4 * home.latency.deviation;
    let delay = after
        .unwrap_or_else(|| homes.iter().take(first).map(late_after).fold(HEDGE_DELAY_MIN, Duration::max));
    let read = |(rank, home): (usize, &&Home)| PlannedRead {
        home: home.node,
        after: if rank < first { Duration::ZERO } else { delay },
    };
    homes.iter().enumerate().map(read).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    const MS: Duration = Duration::from_millis(1);

    fn home(node: u64, mean_ms: u32, is_suspected: bool) -> Home {
        let latency = ObservedLatency { mean: mean_ms * MS, deviation: MS };
        Home { node: NodeId(node), is_local: false, is_suspected, latency }
    }

    fn delays_ms(policy: ReadPolicy, homes: &[Home], random: u32) -> Vec<(u64, u128)> {
        let choice = ReadChoice { homes, needed: 2, random, now: Duration::ZERO, members: homes.len() };
        let plan = choice.complete(policy.wishes(&choice), 100 * MS);
        plan.iter().map(|read| (read.home.0, read.after.as_millis())).collect()
    }

    #[test]
    fn a_hedged_get_asks_the_fastest_homes_that_are_not_suspected() {
        let homes = [home(1, 80, false), home(2, 1, true), home(3, 9, false), home(4, 3, false)];
        let hedged = |after, random| delays_ms(ReadPolicy::Hedged { after }, &homes, random);
        assert_eq!(hedged(None, 1), [(4, 0), (3, 0), (1, 13), (2, 13)]);
        assert_eq!(hedged(Some(500 * MS), 1), [(4, 0), (3, 0), (1, 100), (2, 100)]);
        assert_eq!(hedged(None, ALL_HOMES_ONE_IN), [(4, 0), (3, 0), (1, 0), (2, 0)]);
    }

    #[test]
    fn the_observed_latency_follows_a_change() {
        let mut latency = ObservedLatency::default();
        latency.add(8 * MS);
        assert_eq!((latency.mean, latency.deviation), (8 * MS, 4 * MS));
        (0..60).for_each(|_| latency.add(MS));
        assert!(latency.mean < MS + MS / 100 && latency.deviation < MS / 100, "{latency:?}");
    }

    /// The plan names strangers and repeats homes, with any delays.
    fn careless(choice: &ReadChoice<'_>) -> Vec<PlannedRead> {
        let read = |byte: u8| PlannedRead { home: NodeId((byte % 8).into()), after: u32::from(byte) * MS };
        let mut plan: Vec<PlannedRead> = choice.random.to_le_bytes().map(read).to_vec();
        plan.extend(vec![PlannedRead { home: NodeId(1), after: Duration::MAX }; 2]);
        plan
    }

    cartwheel_laws::laws! {
        fn every_home_is_asked_once_in_time_whatever_the_policy_says(means_ms: Vec<u8>, random: u32) -> bool {
            let homes: Vec<Home> =
                (1..=6).zip(means_ms).map(|(node, ms)| home(node, ms.into(), ms.is_multiple_of(5))).collect();
            let custom = ReadPolicy::Custom(CustomReadPolicy { name: "careless", plan: careless });
            [ReadPolicy::AllAtOnce, ReadPolicy::Hedged { after: None }, custom].into_iter().all(|policy| {
                let mut plan = delays_ms(policy, &homes, random);
                let is_in_time = plan.is_sorted_by_key(|(_, ms)| *ms) && plan.iter().all(|(_, ms)| *ms <= 100);
                plan.sort_unstable();
                is_in_time && plan.iter().map(|(node, _)| *node).eq(homes.iter().map(|home| home.node.0))
            })
        }
    }
}
