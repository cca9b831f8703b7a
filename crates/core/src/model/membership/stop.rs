//! Decides whether a member may stop, so that no key loses its default quorum or its last copy. This module
//! has no side effects.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

/// The members' reports, which decide whether a node may stop.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct StopCheck {
    pub is_ring_changing: bool,
    /// The lowest number of homes that any key has.
    pub homes_min: u8,
    /// All active members, by name. An error is the reason why a member does not answer.
    pub members: BTreeMap<String, Result<MemberCondition, String>>,
}

#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct MemberCondition {
    /// Why the member accepts no requests.
    pub held_back: Option<String>,
    pub is_fetching: bool,
    /// The number of keys with a hint, by the name of their home.
    pub hints: BTreeMap<String, u64>,
    pub has_open_handoff: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StopObstacle<'a> {
    RingChange,
    Silent {
        member: &'a str,
        why: &'a str,
    },
    HeldBack {
        member: &'a str,
        why: &'a str,
    },
    Fetching {
        member: &'a str,
    },
    Hints {
        member: &'a str,
        home: &'a str,
        keys: u64,
    },
    Handoff {
        member: &'a str,
    },
}

impl StopCheck {
    /// Returns what must be resolved before `stopping` may stop. An unresponsive member counts even if the
    /// two share no key, because it may have hints for any home.
    pub fn obstacles(&self, stopping: &str) -> Vec<StopObstacle<'_>> {
        if !self.members.contains_key(stopping) {
            return Vec::new();
        }

        let mut found = Vec::new();
        if self.is_ring_changing {
            found.push(StopObstacle::RingChange);
        }

        for (member, condition) in &self.members {
            if member != stopping
                && let Some(obstacle) = unavailability(member, condition)
            {
                found.push(obstacle);
            }

            let Ok(condition) = condition else { continue };
            for (home, &keys) in &condition.hints {
                if home != stopping && keys > 0 {
                    found.push(StopObstacle::Hints { member, home, keys });
                }
            }
            if condition.has_open_handoff {
                found.push(StopObstacle::Handoff { member });
            }
        }
        found
    }

    /// Returns whether some keys would lose the majority of their homes. Waiting does not change that.
    pub fn has_too_few_homes(&self, stopping: &str) -> bool {
        // Three is the fewest homes of which a majority remains when one stops.
        self.homes_min < 3 && self.members.contains_key(stopping)
    }
}

/// Returns why `member` cannot serve all its keys, or `None` if it can.
fn unavailability<'a>(
    member: &'a str,
    condition: &'a Result<MemberCondition, String>,
) -> Option<StopObstacle<'a>> {
    match condition {
        Err(why) => Some(StopObstacle::Silent { member, why }),
        Ok(MemberCondition {
            held_back: Some(why), ..
        }) => Some(StopObstacle::HeldBack { member, why }),
        Ok(condition) if condition.is_fetching => Some(StopObstacle::Fetching { member }),
        Ok(_) => None,
    }
}

impl fmt::Display for StopObstacle<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::RingChange => f.write_str("the ring is changing"),
            Self::Silent { member, why } => write!(f, "{member} does not answer: {why}"),
            Self::HeldBack { member, why } => write!(f, "{member} takes no requests: {why}"),
            Self::Fetching { member } => write!(f, "{member} is still fetching its data"),
            Self::Hints {
                member,
                home,
                keys: 1,
            } => write!(f, "{member} has 1 hint for {home}"),
            Self::Hints { member, home, keys } => write!(f, "{member} has {keys} hints for {home}"),
            Self::Handoff { member } => write!(f, "{member} may still have records for other homes"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAMES: [&str; 4] = ["n1", "n2", "n3", "n4"];

    fn name(number: u8) -> &'static str {
        NAMES[usize::from(number) % NAMES.len()]
    }

    fn healthy() -> StopCheck {
        let members = NAMES
            .map(|name| (name.into(), Ok(MemberCondition::default())))
            .into();
        StopCheck {
            is_ring_changing: false,
            homes_min: 3,
            members,
        }
    }

    fn may_stop(check: &StopCheck) -> Vec<&str> {
        NAMES
            .into_iter()
            .filter(|name| check.obstacles(name).is_empty())
            .collect()
    }

    cartwheel_laws::laws! {
        fn while_a_member_lacks_data_only_that_one_may_stop(lacking: u8, holder: u8, reason: u8) -> bool {
            let mut check = healthy();
            let good = MemberCondition::default();
            let (member, condition) = match reason % 4 {
                0 => (lacking, Err(String::new())),
                1 => (lacking, Ok(MemberCondition { held_back: Some(String::new()), ..good })),
                2 => (lacking, Ok(MemberCondition { is_fetching: true, ..good })),
                _ => (holder, Ok(MemberCondition { hints: [(name(lacking).into(), 1)].into(), ..good })),
            };
            check.members.insert(name(member).into(), condition);
            may_stop(&healthy()) == NAMES && may_stop(&check) == [name(lacking)]
        }

        fn while_data_moves_no_member_may_stop(holder: u8, is_ring_changing: bool) -> bool {
            let mut check = StopCheck { is_ring_changing, ..healthy() };
            let condition =
                MemberCondition { has_open_handoff: !is_ring_changing, ..MemberCondition::default() };
            check.members.insert(name(holder).into(), Ok(condition));
            may_stop(&check).is_empty() && check.obstacles("no member").is_empty()
        }

        fn enough_homes_keep_their_majority_without_one(homes: u8) -> bool {
            let homes_min = homes % 6 + 1;
            StopCheck { homes_min, ..healthy() }.has_too_few_homes("n1") == (2 * (homes_min - 1) <= homes_min)
        }
    }
}
