//! Read policies, which decide which homes (primary replicas) a get contacts, and when.
//!
//! A policy can save messages or time, but cannot weaken a quorum: the coordinator counts replies as usual,
//! and contacts additional homes as soon as those already asked are too few for R or PR. A get does, however,
//! repair only the homes that it has asked.

mod stateful;

use alloc::vec::Vec;
use core::time::Duration;

pub use self::stateful::{
    NamedPolicy, ReadOutcome, RepairChoice, ReplicaLoad, ReplicaReply, StatefulReadPolicy,
};
use crate::model::id::NodeId;

/// The minimum adaptive hedge delay. Below it, the timer would cost more than the hedge can save.
const HEDGE_DELAY_MIN: Duration = Duration::from_millis(2);

/// One hedged get in this many asks all homes. Otherwise, a home that was slow once would never be measured
/// or repaired again.
const ALL_HOMES_ONE_IN: u32 = 32;

/// How a client's get chooses the homes to contact.
///
/// Gets in a bucket that has, or once had, fewer homes than the cluster's N always contact all of them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum ReadPolicy {
    /// Ask all homes immediately, as in the Dynamo paper.
    #[default]
    AllAtOnce,
    /// Ask the R fastest homes first, and the others if there is no quorum after a delay.
    Hedged {
        /// The delay. With `None`, it is the mean latency of the slowest home asked, plus four deviations.
        after: Option<Duration>,
    },
    /// A custom stateless policy. Available only in the simulator.
    Custom(CustomReadPolicy),
    /// A custom stateful policy, with one instance per node. Available only in the simulator.
    Stateful(NamedPolicy),
}

/// A read policy defined by a function. Two policies are equal if their names are.
#[derive(Clone, Copy, Debug)]
pub struct CustomReadPolicy {
    /// The name that identifies the policy.
    pub name: &'static str,
    /// Returns the reads to issue, preferred homes first. Omitted homes are asked only when needed.
    /// Duplicates and nodes that are not homes are ignored.
    ///
    /// Must be pure, so that a seed determines its run.
    pub plan: fn(&ReadChoice<'_>) -> Vec<PlannedRead>,
}

impl PartialEq for CustomReadPolicy {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Eq for CustomReadPolicy {}

/// The information that a policy has about one get.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct ReadChoice<'a> {
    /// The homes of the key, in preference list order.
    pub homes: &'a [Home],
    /// The number of replies that the get needs.
    pub needed: usize,
    /// A random number that differs for each get, derived from the seed.
    pub random: u32,
    /// The time on the coordinator's monotonic clock.
    pub now: Duration,
    /// The number of cluster members, all of which coordinate gets.
    pub members: usize,
}

/// The coordinator's view of one home.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Home {
    /// The ID by which a plan refers to this home.
    pub node: NodeId,
    /// Whether this home is the coordinator itself.
    pub is_local: bool,
    /// Whether this home has left several requests unanswered.
    pub is_suspected: bool,
    /// The latency of reads from this home. Zero until it has replied to one of this coordinator's gets.
    pub latency: ObservedLatency,
}

/// The time from a read to its reply, smoothed like TCP's round-trip time (RFC 6298).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ObservedLatency {
    /// The exponentially weighted moving average, in which the latest reply has a weight of 1/8.
    pub mean: Duration,
    /// The smoothed mean deviation from `mean`.
    pub deviation: Duration,
}

/// A read that the coordinator sends after a delay, unless it has responded to the client by then.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlannedRead {
    /// The node to ask, which must be a home of the key.
    pub home: NodeId,
    /// The delay from the start of the get, capped at the replica timeout.
    pub after: Duration,
}

impl ObservedLatency {
    pub(crate) fn add(&mut self, took: Duration) {
        if *self == Self::default() {
            self.mean = took;
            self.deviation = took / 2;
        } else {
            self.deviation = (3 * self.deviation + self.mean.abs_diff(took)) / 4;
            self.mean = (7 * self.mean + took) / 8;
        }
    }

    /// Returns the time after which a reply counts as late, computed like TCP's retransmission timeout.
    fn late_after(self) -> Duration {
        self.mean + 4 * self.deviation
    }
}

impl ReadPolicy {
    /// Returns the reads that a stateless policy requests.
    pub(crate) fn requested_reads(self, choice: &ReadChoice<'_>) -> Vec<PlannedRead> {
        match self {
            Self::AllAtOnce | Self::Stateful(_) => choice.all_homes(Duration::ZERO).collect(),
            Self::Hedged { after } => hedged(choice, after),
            Self::Custom(policy) => (policy.plan)(choice),
        }
    }
}

impl ReadChoice<'_> {
    /// Turns the reads that a policy requested into a plan that has each home exactly once, with a delay of
    /// at most `delay_max`, sorted by delay.
    pub(crate) fn complete(&self, requested: Vec<PlannedRead>, delay_max: Duration) -> Vec<PlannedRead> {
        let mut plan: Vec<PlannedRead> = Vec::with_capacity(self.homes.len());
        for PlannedRead { home, after } in requested.into_iter().chain(self.all_homes(delay_max)) {
            let is_home = self.homes.iter().any(|known| known.node == home);
            if is_home && plan.iter().all(|read| read.home != home) {
                plan.push(PlannedRead {
                    home,
                    after: after.min(delay_max),
                });
            }
        }

        plan.sort_by_key(|read| read.after);
        plan
    }

    fn all_homes(&self, after: Duration) -> impl Iterator<Item = PlannedRead> {
        self.homes.iter().map(move |home| PlannedRead {
            home: home.node,
            after,
        })
    }
}

fn hedged(choice: &ReadChoice<'_>, after: Option<Duration>) -> Vec<PlannedRead> {
    let mut homes: Vec<&Home> = choice.homes.iter().collect();
    homes.sort_by_key(|home| (home.is_suspected, home.latency.mean, !home.is_local));

    let asked_at_once = if choice.random.is_multiple_of(ALL_HOMES_ONE_IN) {
        homes.len()
    } else {
        choice.needed
    };
    let delay = after.unwrap_or_else(|| {
        homes
            .iter()
            .take(asked_at_once)
            .map(|home| home.latency.late_after())
            .fold(HEDGE_DELAY_MIN, Duration::max)
    });

    homes
        .iter()
        .enumerate()
        .map(|(rank, home)| PlannedRead {
            home: home.node,
            after: if rank < asked_at_once {
                Duration::ZERO
            } else {
                delay
            },
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    const MS: Duration = Duration::from_millis(1);

    fn home(node: u64, mean_ms: u32, is_suspected: bool) -> Home {
        let latency = ObservedLatency {
            mean: mean_ms * MS,
            deviation: MS,
        };
        Home {
            node: NodeId(node),
            is_local: false,
            is_suspected,
            latency,
        }
    }

    fn delays_ms(policy: ReadPolicy, homes: &[Home], random: u32) -> Vec<(u64, u128)> {
        let choice = ReadChoice {
            homes,
            needed: 2,
            random,
            now: Duration::ZERO,
            members: homes.len(),
        };
        let plan = choice.complete(policy.requested_reads(&choice), 100 * MS);
        plan.iter()
            .map(|read| (read.home.0, read.after.as_millis()))
            .collect()
    }

    #[test]
    fn a_hedged_get_asks_the_fastest_homes_that_are_not_suspected() {
        let homes = [
            home(1, 80, false),
            home(2, 1, true),
            home(3, 9, false),
            home(4, 3, false),
        ];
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
        assert!(
            latency.mean < MS + MS / 100 && latency.deviation < MS / 100,
            "{latency:?}"
        );
    }

    /// A plan with duplicates, nodes that are not homes, and arbitrary delays.
    fn careless(choice: &ReadChoice<'_>) -> Vec<PlannedRead> {
        let read = |byte: u8| PlannedRead {
            home: NodeId((byte % 8).into()),
            after: u32::from(byte) * MS,
        };
        let mut plan: Vec<PlannedRead> = choice.random.to_le_bytes().map(read).to_vec();
        plan.extend(vec![
            PlannedRead {
                home: NodeId(1),
                after: Duration::MAX
            };
            2
        ]);
        plan
    }

    cartwheel_laws::laws! {
        fn every_home_is_asked_once_in_time_whatever_the_policy_says(means_ms: Vec<u8>, random: u32) -> bool {
            let homes: Vec<Home> =
                (1..=6).zip(means_ms).map(|(node, ms)| home(node, ms.into(), ms.is_multiple_of(5))).collect();
            let custom = ReadPolicy::Custom(CustomReadPolicy { name: "careless", plan: careless });
            [ReadPolicy::AllAtOnce, ReadPolicy::Hedged { after: None }, custom].into_iter().all(|policy| {
                let mut plan = delays_ms(policy, &homes, random);
                let is_in_time =
                    plan.is_sorted_by_key(|(_, ms)| *ms) && plan.iter().all(|(_, ms)| *ms <= 100);
                plan.sort_unstable();
                is_in_time && plan.iter().map(|(node, _)| *node).eq(homes.iter().map(|home| home.node.0))
            })
        }
    }
}
