//! The protocol states that a run can reach, and the set of those it did reach.

use strum::{IntoStaticStr, VariantArray};

/// Something that a node does or detects.
///
/// The variants are ordered by how often they occur in the swarm, which determines their rarity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
pub enum State {
    // These occur constantly, even without faults.
    WriteCoordinated,
    WriteSent,
    WriteAcknowledged,
    PutAnswered,
    PutOffered,
    OfferAccepted,
    ReadSent,
    // These occur in most runs with faults.
    ClusterSaved,
    SloppyWrite,
    HintStored,
    HintSent,
    HintDelivered,
    ReadRepair,
    AntiEntropyRepair,
    PeerSuspected,
    PeerRevived,
    RequestRepeated,
    RequestTimedOut,
    QuorumUnmet,
    ConditionUnmet,
    ForwardWaiting,
    OfferWithdrawn,
    DigestSent,
    LeaseRequested,
    ListingAnswered,
    ListingRefused,
    ReplicaOverloaded,
    ReplicaRecovering,
    StorageFailed,
    BackgroundThrottled,
    ReapingProposed,
    ReapingAgreed,
    TombstoneStamped,
    TombstoneReaped,
    ValueExpired,
    MemberChanged,
    RingChanged,
    PartitionReceived,
    PartitionRecovered,
    RecordHandedOver,
    ReadBeforeWrite,
    LeavesFetched,
    PartitionScanned,
    // These occur in few runs, or only briefly.
    HintRefused,
    HintRedirected,
    SiblingRefused,
    WriteFenced,
    OfferDeclined,
    ForwardEnded,
    StoreStalled,
    CounterKeptNames,
    RecordDamaged,
    RecordRebuilt,
    ChangeCancelled,
    RingSuperseded,
    WriteOnOldCopy,
    OldCopyNoticed,
    OldDataKept,
    WriteRescued,
    StorePutAside,
    TornJournalReplayed,
    DamagedJournalReplayed,
    LargeValueChanged,
    ForeignKeyImported,
}

/// The situation of a node while it is in a [`State`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
pub enum Situation {
    Normal,
    Starting,
    Recovering,
    Copying,
    Switching,
    RaisingN,
    /// The node is running on a stale copy of its disk and has not noticed.
    OnOldCopy,
    /// The node has noticed that its disk is stale, and has yet to keep or quarantine it.
    Yielding,
}

impl State {
    /// Returns 0 for routine work, 1 for the usual effects of faults, and 3 for rare events.
    pub(crate) fn rarity(self) -> u32 {
        if self < Self::ClusterSaved {
            0
        } else if self < Self::HintRefused {
            1
        } else {
            3
        }
    }
}

impl Situation {
    /// Returns the rarity on the scale of [`State::rarity`].
    pub(crate) fn rarity(self) -> u32 {
        match self {
            Self::Normal => 0,
            Self::Starting | Self::Recovering | Self::Copying | Self::Switching => 1,
            Self::RaisingN | Self::OnOldCopy | Self::Yielding => 2,
        }
    }
}

/// The states that one or more runs reached, each with the situations in which it occurred.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReachedStates([u128; Situation::VARIANTS.len()]);

impl ReachedStates {
    pub(crate) fn insert(&mut self, state: State, situation: Situation) {
        self.0[situation as usize] |= 1 << state as u32;
    }

    /// Adds the states of another run.
    pub fn add(&mut self, other: &Self) {
        for (own, theirs) in self.0.iter_mut().zip(other.0) {
            *own |= theirs;
        }
    }

    /// Returns each reached combination of a state and a situation.
    pub fn iter(&self) -> impl Iterator<Item = (State, Situation)> {
        Situation::VARIANTS
            .iter()
            .zip(self.0)
            .flat_map(|(situation, states)| {
                let reached = State::VARIANTS
                    .iter()
                    .filter(move |state| states >> **state as u32 & 1 == 1);
                reached.map(|state| (*state, *situation))
            })
    }

    /// Returns the names of the states and the situations that were never reached.
    pub fn missing(&self) -> Vec<&'static str> {
        let states = State::VARIANTS
            .iter()
            .filter(|state| self.iter().all(|(other, _)| other != **state));
        let situations = Situation::VARIANTS
            .iter()
            .filter(|situation| self.0[**situation as usize] == 0);
        states.map(Into::into).chain(situations.map(Into::into)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_state_and_its_situation_are_missing_until_a_run_reaches_them() {
        let mut run = ReachedStates::default();
        run.insert(State::ForeignKeyImported, Situation::Yielding);
        let mut campaign = ReachedStates::default();
        let all = campaign.missing();
        campaign.add(&run);
        let missing = campaign.missing();
        let reached: Vec<_> = all.into_iter().filter(|name| !missing.contains(name)).collect();
        assert_eq!(reached, ["foreign_key_imported", "yielding"]);
    }
}
