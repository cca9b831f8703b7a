//! The states that reports name. Each is a string in JSON, and is displayed as that string.
//!
//! A report may come from a later release, so each enum keeps a name that it does not know in `Other`.

use std::fmt;

use cartwheel_core::membership::MemberStatus;
use cartwheel_core::ring::Phase;
use serde::{Deserialize, Serialize};

/// A node's [`MemberStatus`], as reported.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MemberState {
    /// The node has not learned its status yet.
    #[default]
    Unknown,
    Joining,
    Member,
    Leaving,
    Left,
    Removed,
    #[serde(untagged)]
    Other(String),
}

impl MemberState {
    pub fn is_active(&self) -> bool {
        matches!(self, Self::Member | Self::Leaving)
    }

    pub fn is_gone(&self) -> bool {
        matches!(self, Self::Left | Self::Removed)
    }
}

impl From<MemberStatus> for MemberState {
    fn from(status: MemberStatus) -> Self {
        match status {
            MemberStatus::Joining => Self::Joining,
            MemberStatus::Member => Self::Member,
            MemberStatus::Leaving => Self::Leaving,
            MemberStatus::Left => Self::Left,
            MemberStatus::Removed => Self::Removed,
        }
    }
}

impl fmt::Display for MemberState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// The [`Phase`] of a ring change, as reported.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RingPhase {
    /// No change is in progress.
    Settled,
    Copying,
    Switching,
    #[serde(untagged)]
    Other(String),
}

impl From<Option<Phase>> for RingPhase {
    fn from(phase: Option<Phase>) -> Self {
        match phase {
            None => Self::Settled,
            Some(Phase::Copying) => Self::Copying,
            Some(Phase::Switching) => Self::Switching,
        }
    }
}

impl fmt::Display for RingPhase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// A member's liveness, as the reporting node sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Liveness {
    #[serde(rename = "self")]
    Reporter,
    Alive,
    Unheard,
    Suspected,
    Down,
    /// The node is not an active member.
    #[serde(rename = "-")]
    Inactive,
    #[serde(untagged)]
    Other(String),
}

impl Liveness {
    pub fn is_alive(&self) -> bool {
        matches!(self, Self::Reporter | Self::Alive)
    }
}

impl fmt::Display for Liveness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

#[cfg(test)]
mod tests {
    use serde::de::DeserializeOwned;
    use serde_json::json;

    use super::*;

    fn assert_named<T>(state: &T, name: &str)
    where
        T: Serialize + DeserializeOwned + PartialEq + fmt::Debug + fmt::Display,
    {
        assert_eq!(state.to_string(), name);
        assert_eq!(json!(state), json!(name));
        assert_eq!(serde_json::from_value::<T>(json!(name)).expect("a state"), *state);
    }

    #[test]
    fn states_keep_their_released_names() {
        assert_named(&MemberState::Unknown, "unknown");
        assert_named(&MemberState::Joining, "joining");
        assert_named(&MemberState::Member, "member");
        assert_named(&MemberState::Leaving, "leaving");
        assert_named(&MemberState::Left, "left");
        assert_named(&MemberState::Removed, "removed");

        assert_named(&RingPhase::Settled, "settled");
        assert_named(&RingPhase::Copying, "copying");
        assert_named(&RingPhase::Switching, "switching");

        assert_named(&Liveness::Reporter, "self");
        assert_named(&Liveness::Alive, "alive");
        assert_named(&Liveness::Unheard, "unheard");
        assert_named(&Liveness::Suspected, "suspected");
        assert_named(&Liveness::Down, "down");
        assert_named(&Liveness::Inactive, "-");
    }

    #[test]
    fn a_state_from_a_later_release_is_preserved() {
        assert_named(&MemberState::Other("paused".into()), "paused");
        assert_named(&RingPhase::Other("paused".into()), "paused");
        assert_named(&Liveness::Other("paused".into()), "paused");
    }
}
