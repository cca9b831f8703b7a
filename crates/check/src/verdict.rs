//! What became of the plain writes, according to what their keys hold at the end.

use serde::{Serialize, Serializer};

use crate::history::WriteId;
use crate::violation::Violation;

/// The plain writes that their keys have lost, and the versions that they must not hold.
///
/// Unlike [`Guarantee::Kept`](crate::Guarantee::Kept), this counts a loss even if an exemption explains it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Verdict {
    /// The writes that were judged.
    #[serde(flatten)]
    pub writes: WriteCounts,
    /// The violations of `NoLostAck`, in write ID order.
    pub lost: Vec<LostWrite>,
    /// The versions that an acknowledged write has superseded (`NoResurrect`).
    #[serde(serialize_with = "sentences")]
    pub resurrected: Vec<Violation>,
    /// The versions that a sibling has superseded (`SiblingBound`).
    #[serde(serialize_with = "sentences")]
    pub false_siblings: Vec<Violation>,
    /// The number of superseded versions that an exemption explains. They are not in the two lists above.
    pub explained: u64,
    /// The versions of refused writes (`RefusedNotDone`).
    #[serde(serialize_with = "sentences")]
    pub refused_but_done: Vec<Violation>,
}

/// Numbers of plain writes. One that a restore of the cluster has undone does not count as acknowledged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct WriteCounts {
    /// The acknowledged writes, including the lost ones.
    #[serde(rename = "acked_writes")]
    pub acked: u64,
    /// The acknowledged deletes.
    #[serde(skip)]
    pub deletes: u64,
    /// The acknowledged writes whose clients had seen another.
    #[serde(skip)]
    pub replacing: u64,
    /// The refused writes.
    #[serde(skip)]
    pub refused: u64,
}

impl WriteCounts {
    /// Returns the counts without those of `part`.
    #[must_use]
    pub fn without(self, part: Self) -> Self {
        Self {
            acked: self.acked - part.acked,
            deletes: self.deletes - part.deletes,
            replacing: self.replacing - part.replacing,
            refused: self.refused - part.refused,
        }
    }
}

/// An acknowledged write that its key does not hold, and that no held write supersedes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct LostWrite {
    /// The write.
    pub write: WriteId,
    /// The name of its key.
    pub key: String,
    /// When it was acknowledged.
    pub acked_ns: u64,
    /// The writes that the key holds instead.
    pub instead: Vec<WriteId>,
    /// The start of a sentence about the write, such as `w3 of client c1 (adds item 3 in carts/cart-0),
    /// acknowledged at 1.200 s by n1+n2`.
    pub what: String,
}

impl LostWrite {
    /// Describes the loss. `cause` is the end of the sentence, if an observer inside the cluster knows one.
    pub fn describe(&self, cause: Option<String>) -> String {
        let cause = cause.unwrap_or_else(|| {
            let names = Vec::from_iter(self.instead.iter().map(ToString::to_string)).join(", ");
            format!(
                "is gone: no replica has it, or a later write whose client had read it (they have [{names}])"
            )
        });
        format!("{}, {cause}", self.what)
    }
}

impl Verdict {
    /// Returns `true` if no invariant was violated.
    pub fn is_green(&self) -> bool {
        self.lost.is_empty() && self.wrong_versions().next().is_none()
    }

    /// Returns the violations other than lost writes.
    pub fn wrong_versions(&self) -> impl Iterator<Item = &Violation> {
        self.resurrected
            .iter()
            .chain(&self.false_siblings)
            .chain(&self.refused_but_done)
    }
}

fn sentences<S: Serializer>(violations: &[Violation], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(violations.iter().map(|violation| &violation.sentence))
}

/// Formats nanoseconds as `12.345 s`, without floating-point numbers.
pub(crate) fn seconds(ns: u64) -> String {
    format!("{}.{:03} s", ns / 1_000_000_000, ns / 1_000_000 % 1_000)
}
