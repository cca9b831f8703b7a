//! Defines a violation as facts, so that no program has to read its sentence.

use std::fmt::Display;

use crate::history::WriteId;
use crate::judgement::Exemption;

/// One violation that a judge or an oracle has found. A fact is `None` if it does not apply. Nodes and clients count from 1.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Violation {
    /// The name of the judge or the oracle, such as `Kept` or `NoLostAck`.
    pub check: String,
    /// The kind says what the other fields mean.
    pub kind: ViolationKind,
    /// The spelling is that of reports, such as `carts/cart-1`.
    pub key: Option<String>,
    /// The write that is missing, or that should not be there.
    pub write: Option<WriteId>,
    /// A write whose client had seen `write`.
    pub successor: Option<WriteId>,
    /// The id of a request that has no write, such as a get or a change of a data type.
    pub request: Option<u128>,
    /// The number of an entry in a key of the simulator's ledger. It takes the place of `write`.
    pub entry: Option<u8>,
    /// The client that made the request.
    pub client: Option<u32>,
    /// The node at which the violation showed.
    pub node: Option<u32>,
    /// A second node, such as the home for which `node` has a hint.
    pub peer: Option<u32>,
    /// The time at which it showed, in nanoseconds. `None`: at the end of the run.
    pub at_ns: Option<u64>,
    /// This limit of the product explains the violation, although it does not make the run green.
    pub exemption: Option<Exemption>,
    /// The whole violation in words.
    pub sentence: String,
    /// A clause with what only the check knows, such as `n2 does not hold it durably`. It can be empty.
    pub detail: String,
}

/// The way in which a check has failed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum ViolationKind {
    /// Only the check and the sentence say more.
    #[default]
    Other,
    /// The acknowledged `write`, or the change that `request` has made, is gone.
    Lost,
    /// `write` is there again after it was deleted or replaced.
    Returned,
    /// `node` holds `write` beside its `successor`.
    KeptBeside,
    /// `node` has given a second dot to a request.
    DoneTwice,
    /// `node` has coordinated a request that nobody had sent to it.
    UnknownRequest,
    /// `node` has issued a dot that names another write.
    DotReused,
    /// `node` has issued a dot with a wrong count or actor.
    Miscounted,
    /// `node` has deleted a copy or a hint that was still needed.
    DroppedEarly,
    /// The response of `node` to a get lacks `write`.
    StaleRead,
    /// `node` has answered a get without its quorum.
    ShortReadQuorum,
    /// `node` has told `peer` that there is nothing of `key`, although it had lost its data.
    EmptyAfterLoss,
    /// `node` has acknowledged `write` without its quorum.
    ShortWriteQuorum,
    /// A request, or the attempt of `client` that ended at this time, has failed.
    FailedRequest,
    /// `node` still has a hint for `peer`.
    HintLeft,
    /// The homes of `key` differ.
    Diverged,
    /// `write` has expired at the wrong time on `node`.
    WrongExpiry,
    /// `node` uses a ring with wrong homes.
    WrongRing,
    /// `node` and `peer` have different states of the cluster.
    Disagreement,
    /// `node` has put a current store aside.
    StorePutAside,
    /// `node` has fetched data that it had never lost.
    NeedlessRecovery,
    /// The requests for `key` fit no order. If there is a `write`, the response to `request` is older than it.
    NotLinearizable,
    /// A listing of `node` lacks `key` although it has a value, or has it although it has none.
    WrongListing,
}

/// Each method sets the field of its name.
#[allow(missing_docs, reason = "the fields are described above")]
impl Violation {
    pub fn of(kind: ViolationKind) -> Self {
        Self { kind, ..Self::default() }
    }

    pub fn key(self, key: impl Display) -> Self {
        Self { key: Some(format!("{key}")), ..self }
    }

    pub fn write(self, write: impl Into<Option<WriteId>>) -> Self {
        Self { write: write.into(), ..self }
    }

    pub fn successor(self, successor: WriteId) -> Self {
        Self { successor: Some(successor), ..self }
    }

    pub fn request(self, request: impl Into<Option<u128>>) -> Self {
        Self { request: request.into(), ..self }
    }

    pub fn entry(self, entry: u8) -> Self {
        Self { entry: Some(entry), ..self }
    }

    pub fn client(self, client: u32) -> Self {
        Self { client: Some(client), ..self }
    }

    pub fn node(self, node: u32) -> Self {
        Self { node: Some(node), ..self }
    }

    pub fn peer(self, peer: u32) -> Self {
        Self { peer: Some(peer), ..self }
    }

    pub fn at_ns(self, at_ns: u64) -> Self {
        Self { at_ns: Some(at_ns), ..self }
    }

    pub fn exemption(self, exemption: Option<Exemption>) -> Self {
        Self { exemption, ..self }
    }

    pub fn detail(self, detail: impl Into<String>) -> Self {
        Self { detail: detail.into(), ..self }
    }

    /// Completes the facts with the name of their check and its sentence.
    pub fn found_by(self, check: impl Display, sentence: String) -> Self {
        Self { check: format!("{check}"), sentence, ..self }
    }
}
