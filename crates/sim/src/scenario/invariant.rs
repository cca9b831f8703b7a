//! The cluster's invariants. Oracles check them, and planted-bug scenarios refer to them by name.

use std::collections::BTreeSet;

use cartwheel_check::{Guarantee, Service};
use serde::{Deserialize, Serialize};
use strum::{Display, VariantArray};

/// An invariant that an oracle checks. The manual's table is generated from these comments, and
/// `docs/contribute/exact-checks.md` has the exact definitions.
#[derive(
    VariantArray, Display, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize,
)]
pub enum Invariant {
    /// A dot identifies one write.
    DotUnique,
    /// An actor's counter only increases, and only the actor's own node uses it.
    ClockMonotone,
    /// A request that was sent once gets at most one dot.
    OncePerRequest,
    /// A node acknowledges only what would survive a crash.
    DurableAck,
    /// A response is backed by enough distinct nodes that actually answered.
    QuorumTruth,
    /// A get returns everything that the homes answering it had acknowledged.
    Regular,
    /// Quorums of successive ring versions overlap.
    Overlap,
    /// The ring is balanced, and only a key's homes keep its record.
    Placement,
    /// A node drops data only once the right other nodes hold it durably.
    HandoffSafe,
    /// All nodes eventually agree on the members and the ring, and none reverts to an earlier state.
    RingConverge,
    /// Each Merkle tree matches the records on its disk.
    TreeTruth,
    /// A deliverable hint is delivered in time.
    HintLive,
    /// No sibling supersedes another.
    SiblingBound,
    /// Overwritten and deleted versions do not reappear.
    NoResurrect,
    /// A refused write was not applied.
    RefusedNotDone,
    /// A data type's final value matches the updates that clients made.
    Merged,
    /// In a single-value bucket, no write wins against one that supersedes it.
    NoUndo,
    /// A listing contains every key that all its homes held, and none that no disk held.
    ListingTruth,
    /// A context covers only the versions in its response and what they superseded.
    ContextTruth,
    /// Without anti-entropy, hints alone bring each acknowledged write to all homes.
    HintsSuffice,
    /// A converged cluster stops changing and sending data.
    AtRest,
    /// Gets switch to new homes only once those hold what the old homes had.
    NewHomesWhole,
    /// A value expires on time, and stays gone.
    Expires,
    /// The metadata of a key does not grow with its use.
    Bounded,
    /// A link delays or drops a message only if it has to.
    LinksFlow,
    /// No node starts a write after its timeout.
    Deadline,
    /// A journal returns what was written, and reports its damage correctly.
    JournalTruth,
    /// Encoding data for a peer, a disk or a client does not change it.
    CodecTruth,
    /// An acknowledged change of users or properties is in force, until a later one replaces it.
    SettingsHold,
    /// Two racing conditional writes are never both told that they have won.
    OneWinner,
}

impl Invariant {
    /// All invariants, in definition order.
    pub const ALL: &'static [Self] = Self::VARIANTS;

    /// Returns whether this is a protocol invariant of every run. `Merged` applies only to data types,
    /// `NoUndo` to single-value buckets, `Expires` to scenarios with expiry, `LinksFlow` to those with
    /// connections, `Deadline` to those without, `SettingsHold` to those that change settings, and `OneWinner`
    /// to those with conditional writes. `JournalTruth` and `CodecTruth` are about formats rather than the protocol.
    pub fn is_universal(self) -> bool {
        !matches!(
            self,
            Self::Merged
                | Self::NoUndo
                | Self::Expires
                | Self::LinksFlow
                | Self::Deadline
                | Self::JournalTruth
                | Self::CodecTruth
                | Self::SettingsHold
                | Self::OneWinner
        )
    }

    /// Returns the reason to report if a run has no cases for the invariant.
    pub(crate) fn lack_of_cases(self) -> &'static str {
        match self {
            Self::DotUnique | Self::ClockMonotone | Self::OncePerRequest | Self::Bounded => {
                "no node coordinated a write"
            }
            Self::DurableAck => "no node acknowledged a write to another one",
            Self::QuorumTruth => "no request succeeded",
            Self::Regular | Self::Overlap => "no get followed a plain write that its homes had acknowledged",
            Self::Placement | Self::RingConverge | Self::TreeTruth => "the run did not end",
            Self::HandoffSafe => "no node dropped a record or a hint",
            Self::HintLive => "no inspection found a deliverable hint",
            Self::SiblingBound | Self::NoResurrect => "no plain value was replaced",
            Self::RefusedNotDone => "no plain write was refused",
            Self::Merged => "no data type was changed",
            Self::NoUndo => "no bucket with one value was written",
            Self::ListingTruth => "no listing succeeded",
            Self::ContextTruth => "no response had plain values of a bucket with siblings",
            Self::HintsSuffice => "needs plain writes, hints and `anti_entropy = false`",
            Self::NewHomesWhole => "no ring change moved a record",
            Self::Expires => "no value expired",
            Self::LinksFlow => "needs `connections` with a limited bandwidth, or a full queue",
            Self::Deadline => "needs a write, and no `connections`",
            Self::JournalTruth => "no node stopped",
            Self::CodecTruth => "no node ran",
            Self::SettingsHold => "no change of users or properties was acknowledged",
            Self::OneWinner => "no conditional write succeeded",
            Self::AtRest => "needs `rest`, and a cluster that converges",
        }
    }

    /// Describes what a violation means, for readers who do not know the code.
    pub fn problem(self) -> &'static str {
        match self {
            Self::DotUnique => {
                "Two writes got the same version number, so nodes can mistake one for the other and lose it"
            }
            Self::ClockMonotone => {
                "A node gave a write a wrong version number, so other nodes can mistake it for an \
                 older write and lose it"
            }
            Self::OncePerRequest => "One write of a client was stored as two",
            Self::DurableAck => "A node did not durably keep what it had acknowledged",
            Self::QuorumTruth => {
                "A response or a reply was not backed by the nodes and the data that it required"
            }
            Self::Regular => "A read missed a write that had been acknowledged before",
            Self::Overlap => "A read can miss an acknowledged write while data moves between nodes",
            Self::Placement => "Data is assigned to the wrong nodes",
            Self::HandoffSafe => "A node deleted data too early",
            Self::RingConverge => {
                "The nodes have not finished a membership change, disagree on the members, or reverted \
                 to an earlier state"
            }
            Self::TreeTruth => {
                "A Merkle tree does not match the data on its disk, so repairs can miss differences"
            }
            Self::HintLive => {
                "A node did not get a write that it had missed, although it could be reached again"
            }
            Self::SiblingBound => "A value is still a sibling of the one that replaced it",
            Self::NoResurrect => "A value that had been overwritten or deleted came back",
            Self::RefusedNotDone => "A write was stored although its client was told that it was not",
            Self::Merged => "The value of a data type does not match the changes that clients made",
            Self::NoUndo => "A write was replaced by an older one",
            Self::ListingTruth => "A listing lacks a key that exists, or contains one that does not",
            Self::ContextTruth => {
                "A response tells its client the wrong versions, so the client's next write can \
                 replace too much or too little"
            }
            Self::HintsSuffice => "Without anti-entropy, a write did not reach all of its replicas",
            Self::NewHomesWhole => "Gets switched to a new home that lacks data of the old ones",
            Self::Expires => "A value expired too early or too late, or came back after it had expired",
            Self::LinksFlow => "The link between two nodes delayed or dropped a message unnecessarily",
            Self::Deadline => "A node started a write, or responded, after its timeout",
            Self::JournalTruth => {
                "A journal returned different data than was written, or misreported its damage"
            }
            Self::CodecTruth => "Data changed when it was encoded for a peer, a disk or a client",
            Self::SettingsHold => "An acknowledged change of users or properties was not in force",
            Self::OneWinner => "Two racing conditional writes were both told that they had won",
            Self::Bounded => "The metadata of a key grows with its use",
            Self::AtRest => "Nodes keep changing or sending data although there is nothing left to do",
        }
    }

    /// Returns the names of all checks: an oracle for each invariant, two that compare the final state with
    /// the writes, and the guarantee and service checkers.
    pub fn oracles() -> BTreeSet<String> {
        let names = Self::VARIANTS.iter().map(ToString::to_string);
        names
            .chain(Guarantee::ALL.map(|guarantee| guarantee.to_string()))
            .chain(Service::ALL.iter().map(ToString::to_string))
            .chain(["NoLostAck".into(), "Converge".into()])
            .collect()
    }
}
