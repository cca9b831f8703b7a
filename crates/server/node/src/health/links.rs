//! Finds broken links to members that are up. The failure detector hides them, because it asks other members
//! to probe one that does not answer.
//!
//! Time is counted in samples, which are a second apart, so that a pause of this node proves nothing.

use std::collections::BTreeMap;
use std::time::Duration;

use cartwheel_core::id::NodeId;

/// The number of samples with traffic in only one direction that make a fault. An attempt to connect that
/// began before the peer returned can take seven seconds.
const ONE_WAY_SAMPLES: u64 = 10;
/// The number of samples without traffic after which earlier traffic no longer shows that the peer is up.
const SILENT_SAMPLES: u64 = 5;
/// The number of stalls that make a fault, if at most `STALL_GAP_SAMPLES` lie between them.
const STALLS: u64 = 3;
const STALL_GAP_SAMPLES: u64 = 30;
/// The probe intervals for which the failure detector suspects one of up to 999 members.
const SUSPICION_INTERVALS: u32 = 12;

/// What has happened between this node and a member since the previous sample.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sample {
    pub has_received: bool,
    pub has_delivered: bool,
    pub has_stalled: bool,
    /// Whether this node cannot connect, although the failure detector considers the member up.
    pub is_up_but_unreachable: bool,
}

/// Which messages do not pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Blocked {
    Outgoing,
    Incoming,
    Both,
    /// Each new connection works at first, as when only large packets are dropped.
    Stalling,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LinkState {
    /// The link works or is idle, or the member is down.
    Normal,
    /// The link may be broken. The caller must ping the member, as it must while the link is broken.
    Doubtful,
    Broken(Blocked),
}

#[derive(Debug)]
pub(crate) struct LinkWatch {
    swim_interval: Duration,
    links: BTreeMap<NodeId, Streaks>,
}

/// The numbers of samples of each kind since the last that contradicted them.
#[derive(Debug, Default)]
struct Streaks {
    only_received: u64,
    only_delivered: u64,
    silent: u64,
    unreachable: u64,
    stalls: u64,
    since_stall: u64,
}

impl LinkWatch {
    pub fn new(swim_interval: Duration) -> Self {
        Self {
            swim_interval,
            links: BTreeMap::new(),
        }
    }

    /// Records a sample of the link to `node`, which is one of `peers` other members.
    pub fn update(&mut self, node: NodeId, peers: usize, sample: Sample) -> LinkState {
        let unreachable_max = self.detection_time(peers).as_secs() + SILENT_SAMPLES;
        let streaks = self.links.entry(node).or_default();
        streaks.add(sample);

        if streaks.only_received >= ONE_WAY_SAMPLES {
            LinkState::Broken(Blocked::Outgoing)
        } else if streaks.only_delivered >= ONE_WAY_SAMPLES {
            LinkState::Broken(Blocked::Incoming)
        } else if sample.is_up_but_unreachable && streaks.unreachable > unreachable_max {
            LinkState::Broken(Blocked::Both)
        } else if streaks.stalls >= STALLS {
            LinkState::Broken(Blocked::Stalling)
        } else if sample.is_up_but_unreachable || streaks.only_received + streaks.only_delivered > 0 {
            LinkState::Doubtful
        } else {
            LinkState::Normal
        }
    }

    /// Returns the longest time until a member that nobody reaches is declared down. Each round of probes has
    /// a new order, so two rounds can pass between two probes of a member.
    fn detection_time(&self, peers: usize) -> Duration {
        self.swim_interval * (2 * peers as u32 + SUSPICION_INTERVALS)
    }
}

impl Streaks {
    fn add(&mut self, sample: Sample) {
        let earlier = std::mem::take(self);
        if sample.has_stalled {
            self.stalls = earlier.stalls + 1;
        } else if earlier.since_stall < STALL_GAP_SAMPLES {
            self.stalls = earlier.stalls;
            self.since_stall = earlier.since_stall + 1;
        }

        match (sample.has_received, sample.has_delivered) {
            (true, true) => {}
            (true, false) => self.only_received = earlier.only_received + 1,
            (false, true) => self.only_delivered = earlier.only_delivered + 1,
            (false, false) => {
                self.silent = earlier.silent + 1;
                if self.silent < SILENT_SAMPLES {
                    self.only_received = earlier.only_received;
                    self.only_delivered = earlier.only_delivered;
                }
                // The member also seems down while those that reach it are.
                self.unreachable = earlier.unreachable + u64::from(sample.is_up_but_unreachable);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the state after these samples: traffic in (`<`), out (`>`) or both ways (`=`), none (`.`), a
    /// stall (`!`), or a member that is up but unreachable (`x`).
    fn state_after(samples: &str) -> LinkState {
        let mut watch = LinkWatch::new(Duration::from_secs(1));
        let mut state = LinkState::Normal;
        for letter in samples.chars() {
            let sample = Sample {
                has_received: "<=".contains(letter),
                has_delivered: ">=".contains(letter),
                has_stalled: letter == '!',
                is_up_but_unreachable: letter == 'x',
            };
            state = watch.update(NodeId(2), 2, sample);
        }
        state
    }

    #[test]
    fn frequent_stalls_are_a_fault_although_each_connection_carries_something() {
        let calm = "=".repeat(31);
        assert_eq!(state_after("=..!=..!="), LinkState::Normal);
        assert_eq!(state_after("=..!=..!=..!="), LinkState::Broken(Blocked::Stalling));
        assert_eq!(state_after(&format!("!=!=!{calm}")), LinkState::Normal);
        assert_eq!(state_after(&format!("!=!{calm}!")), LinkState::Normal);
    }

    #[test]
    fn lasting_traffic_in_one_direction_shows_that_the_other_is_blocked() {
        assert_eq!(state_after("=<<<<<<<<<"), LinkState::Doubtful);
        assert_eq!(
            state_after("=<<<<<x<<..<<<"),
            LinkState::Broken(Blocked::Outgoing)
        );
        assert_eq!(state_after("=>>>>>>>>>>"), LinkState::Broken(Blocked::Incoming));
        assert_eq!(state_after(&"><".repeat(20)), LinkState::Doubtful);
    }

    #[test]
    fn a_fault_ends_when_the_link_works_or_the_member_stops() {
        assert_eq!(state_after("<<<<<<<<<<="), LinkState::Normal);
        assert_eq!(state_after("<<<<<<<<<<....."), LinkState::Normal);
    }

    #[test]
    fn an_unreachable_member_is_a_broken_link_only_if_it_is_never_declared_down() {
        let until_declared_down = "x".repeat(2 * 2 + 12 + 5);
        assert_eq!(state_after(&until_declared_down), LinkState::Doubtful);
        assert_eq!(state_after(&format!("{until_declared_down}.")), LinkState::Normal);
        assert_eq!(
            state_after(&format!("{until_declared_down}x")),
            LinkState::Broken(Blocked::Both)
        );
    }
}
