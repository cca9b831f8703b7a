//! Detection of protocol [states](State) in the nodes' outputs, and of when each is entered.

use cartwheel_core::id::NodeId;
use cartwheel_core::listing::ListingMessage;
use cartwheel_core::membership::NotReadyReason;
use cartwheel_core::message::{
    DotsMessage, ForwardMessage, Message, ReapMessage, ReplicaError, ReplicaMessage, ReportMessage,
};
use cartwheel_core::ring::Phase;
use cartwheel_core::storage::StorageOp;
use cartwheel_core::{ClientError, Event, KeptIds, Output, Purpose, Status, Update};
use strum::VariantArray;

use crate::report::states::{ReachedStates, Situation, State};
use crate::world::nemesis::coinciding::{Beginning, Hazard};
use crate::world::nodes::process::Process;

/// A state counts as entered again if no node has been in it for this long.
const PAUSE_NS: u64 = 300_000_000;

#[derive(Debug)]
pub(crate) struct States {
    pub reached: ReachedStates,
    /// One entry for each pair of a situation and a state.
    occurrences: Vec<Occurrences>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Occurrences {
    ends_ns: u64,
    beginnings: u32,
}

impl Default for States {
    fn default() -> Self {
        let occurrences = vec![Occurrences::default(); State::VARIANTS.len() * Situation::VARIANTS.len()];
        Self {
            reached: ReachedStates::default(),
            occurrences,
        }
    }
}

impl States {
    /// Records that a node is in `state`. Returns the beginning if the state counts as entered again.
    pub fn note(&mut self, now_ns: u64, state: State, situation: Situation) -> Option<Beginning> {
        let earlier = &mut self.occurrences[situation as usize * State::VARIANTS.len() + state as usize];
        let ended_ns = std::mem::replace(&mut earlier.ends_ns, now_ns + PAUSE_NS);
        if now_ns < ended_ns {
            return None;
        }

        earlier.beginnings += 1;
        self.reached.insert(state, situation);
        Some(Beginning {
            rarity: state.rarity() + situation.rarity(),
            hazard: hazard_of(state),
            count: earlier.beginnings,
        })
    }
}

fn hazard_of(state: State) -> Option<Hazard> {
    match state {
        State::ReadBeforeWrite | State::LeavesFetched | State::PartitionScanned | State::WriteRescued => {
            Some(Hazard::DiskError)
        }
        State::ReapingProposed | State::ReapingAgreed | State::TombstoneStamped | State::TombstoneReaped => {
            Some(Hazard::Restart)
        }
        _ => None,
    }
}

/// Returns the situation of a node. One that is down counts as starting.
pub(crate) fn situation_of(process: &Process, now_ns: u64) -> Situation {
    let Some(status) = process.status() else {
        return Situation::Starting;
    };
    if !status.serves() {
        match status.held_back(process.clock.read(now_ns).monotonic) {
            Some(
                NotReadyReason::OldCopy { .. } | NotReadyReason::AfterPeer { .. } | NotReadyReason::LastCopy,
            ) => return Situation::Yielding,
            Some(_) => return Situation::Starting,
            None => {}
        }
    }

    let cluster = status.cluster();
    match cluster.ring.phase() {
        _ if process.disk.is_unnoticed_copy => Situation::OnOldCopy,
        _ if status.recovering() > 0 => Situation::Recovering,
        None => Situation::Normal,
        Some(_) if cluster.wanted_n() > cluster.homes_per_get() => Situation::RaisingN,
        Some(Phase::Copying) => Situation::Copying,
        Some(Phase::Switching) => Situation::Switching,
    }
}

/// Returns the state that `output` indicates, and the peer involved. Gossip and failure detection indicate
/// none.
pub(crate) fn state_of(output: &Output, status: Status<'_>) -> Option<(State, Option<NodeId>)> {
    let state = match output {
        Output::Send { to, message } => return Some((of_message(message, status)?, Some(*to))),
        Output::Event(event) => return of_event(event),
        Output::Storage(request) => of_storage(&request.op)?,
        Output::Reply(reply) => match &reply.result {
            Ok(answer) if answer.dot.is_some() => State::PutAnswered,
            Err(ClientError::Timeout { .. }) => State::RequestTimedOut,
            Err(ClientError::QuorumUnmet { .. }) => State::QuorumUnmet,
            Err(ClientError::Unfit(_)) => State::ConditionUnmet,
            Ok(_) | Err(_) => return None,
        },
        Output::StartOver { .. } => State::StorePutAside,
        Output::AdminReply(_) | Output::Contact { .. } | Output::Listing(_) => return None,
    };
    Some((state, None))
}

/// Refines `state`, because some routine work has a different meaning in a rare situation.
pub(crate) fn in_situation(state: State, situation: Situation) -> State {
    match (state, situation) {
        (State::WriteCoordinated, Situation::OnOldCopy) => State::WriteOnOldCopy,
        (State::WriteSent, Situation::Yielding) => State::WriteRescued,
        _ => state,
    }
}

fn of_message(message: &Message, status: Status<'_>) -> Option<State> {
    Some(match message {
        Message::Replica(message) => of_replica_message(message, status)?,
        Message::Forward(ForwardMessage::Offer { .. }) => State::PutOffered,
        Message::Forward(ForwardMessage::Ready { .. }) => State::OfferAccepted,
        Message::Forward(ForwardMessage::Accepted { .. }) => State::ForwardWaiting,
        Message::Forward(ForwardMessage::Declined { .. }) => State::OfferDeclined,
        Message::Forward(ForwardMessage::Withdraw { .. }) => State::OfferWithdrawn,
        Message::Forward(ForwardMessage::Ended { .. }) => State::ForwardEnded,
        Message::Dots(DotsMessage::Ask { .. } | DotsMessage::Recall { .. }) => State::ReadBeforeWrite,
        Message::Reap(ReapMessage::Ask { .. }) => State::ReapingProposed,
        Message::Reap(ReapMessage::Agree { keys, .. }) if !keys.is_empty() => State::ReapingAgreed,
        Message::Listing(ListingMessage::Answer { result: Ok(_), .. }) => State::ListingAnswered,
        Message::Listing(ListingMessage::Answer { result: Err(_), .. }) => State::ListingRefused,
        Message::Report(ReportMessage::Ask { .. }) => State::LeaseRequested,
        _ => return None,
    })
}

fn of_replica_message(message: &ReplicaMessage, status: Status<'_>) -> Option<State> {
    Some(match message {
        ReplicaMessage::Read { .. } | ReplicaMessage::ReadDigest { .. } => State::ReadSent,
        ReplicaMessage::DigestReply { .. } => State::DigestSent,
        ReplicaMessage::Write { op, .. } if status.purpose_of(*op) == Purpose::HintDelivery => {
            State::HintSent
        }
        ReplicaMessage::Write { .. } => State::WriteSent,
        ReplicaMessage::Held { .. } | ReplicaMessage::WriteReply { result: Ok(()), .. } => {
            State::WriteAcknowledged
        }
        ReplicaMessage::ReadReply {
            result: Err(error), ..
        }
        | ReplicaMessage::WriteReply {
            result: Err(error), ..
        } => match error {
            ReplicaError::Overloaded => State::ReplicaOverloaded,
            ReplicaError::Recovering => State::ReplicaRecovering,
            ReplicaError::Fenced(_) => State::WriteFenced,
            ReplicaError::Differs | ReplicaError::Storage(_) => return None,
        },
        ReplicaMessage::ReadReply { .. } | ReplicaMessage::Confirm { .. } => return None,
    })
}

fn of_storage(op: &StorageOp) -> Option<State> {
    Some(match op {
        StorageOp::SaveCluster { .. } => State::ClusterSaved,
        StorageOp::LeafKeys { .. } => State::LeavesFetched,
        StorageOp::ScanPartition { .. } => State::PartitionScanned,
        StorageOp::Apply { update, .. } => match update {
            Update::Coordinate {
                kept_ids: None | Some(KeptIds::Logged(None)),
                ..
            } => State::WriteCoordinated,
            Update::Coordinate { .. } => State::CounterKeptNames,
            Update::Rebuild { .. } => State::RecordRebuilt,
            Update::Stamp { .. } => State::TombstoneStamped,
            Update::Expire { .. } => State::ValueExpired,
            _ => return None,
        },
        _ => return None,
    })
}

fn of_event(event: &Event) -> Option<(State, Option<NodeId>)> {
    let state = match *event {
        Event::HintStored { home, .. } => return Some((State::HintStored, Some(home))),
        Event::HintRefused { home, .. } => return Some((State::HintRefused, Some(home))),
        Event::HintDelivered { home, .. } => return Some((State::HintDelivered, Some(home))),
        Event::ReadRepair { node, .. } => return Some((State::ReadRepair, Some(node))),
        Event::AntiEntropyRepair { peer, .. } => return Some((State::AntiEntropyRepair, Some(peer))),
        Event::Alive { node } => return Some((State::PeerRevived, Some(node))),
        Event::MemberChanged { node, .. } => return Some((State::MemberChanged, Some(node))),
        Event::Suspected { .. } => State::PeerSuspected,
        Event::SloppyWrite { .. } => State::SloppyWrite,
        Event::HintRedirected { .. } => State::HintRedirected,
        Event::SiblingRefused { .. } => State::SiblingRefused,
        Event::RequestRepeated { .. } => State::RequestRepeated,
        Event::BackgroundThrottled { .. } => State::BackgroundThrottled,
        Event::StorageFailed => State::StorageFailed,
        Event::StoreStalled { .. } => State::StoreStalled,
        Event::OldCopy { .. } => State::OldCopyNoticed,
        Event::OldDataKept => State::OldDataKept,
        Event::RingChanged { .. } => State::RingChanged,
        Event::RingSuperseded { .. } => State::RingSuperseded,
        Event::PartitionReceived { .. } => State::PartitionReceived,
        Event::PartitionRecovered { .. } => State::PartitionRecovered,
        Event::HandedOver { .. } => State::RecordHandedOver,
        Event::Reaped { .. } => State::TombstoneReaped,
        Event::RecordDamaged { .. } => State::RecordDamaged,
        _ => return None,
    };
    Some((state, None))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_state_begins_after_a_pause_and_in_each_situation() {
        let mut states = States::default();
        let mut count = |ms: u64, situation| {
            states
                .note(ms * 1_000_000, State::HintSent, situation)
                .map(|beginning| beginning.count)
        };
        assert_eq!(count(0, Situation::Normal), Some(1));
        assert_eq!(count(200, Situation::Normal), None);
        assert_eq!(count(400, Situation::Normal), None);
        assert_eq!(count(400, Situation::Copying), Some(1));
        assert_eq!(count(700, Situation::Normal), Some(2));
    }
}
