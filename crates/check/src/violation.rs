//! Violations as structured data, so that programs need not parse messages.

use std::fmt::Display;

use crate::history::WriteId;
use crate::judgement::Exemption;

/// One violation found by a checker or an oracle. Fields that do not apply are `None`. Nodes and clients are
/// numbered from 1.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Violation {
    /// The name of the checker or oracle, such as `Kept` or `NoLostAck`.
    pub check: String,
    /// The kind of violation, which determines what the other fields mean.
    pub kind: ViolationKind,
    /// The key, spelled as in reports, such as `carts/cart-1`.
    pub key: Option<String>,
    /// The write that is missing, or that should not be there.
    pub write: Option<WriteId>,
    /// A write whose client had seen `write`.
    pub successor: Option<WriteId>,
    /// The ID of a request that has no [`WriteId`], such as a get or a data type update.
    pub request: Option<u128>,
    /// The number of an entry in a key of the simulator's ledger workload. Used instead of `write`.
    pub entry: Option<u8>,
    /// The client that made the request.
    pub client: Option<u32>,
    /// The node at which the violation was observed.
    pub node: Option<u32>,
    /// A second node, such as the home for which `node` has a hint.
    pub peer: Option<u32>,
    /// When it was observed, in nanoseconds, or `None` for the end of the run.
    pub at_ns: Option<u64>,
    /// A documented limit that explains the violation. The run still fails.
    pub exemption: Option<Exemption>,
    /// The full description of the violation.
    pub sentence: String,
    /// A clause with details specific to the check, such as `n2 does not hold it durably`. May be empty.
    pub detail: String,
}

/// How a check failed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum ViolationKind {
    /// None of the kinds below. See `check` and `sentence`.
    #[default]
    Other,
    /// The acknowledged `write`, or the update made by `request`, is gone.
    Lost,
    /// `write` reappeared after it was deleted or replaced.
    Returned,
    /// `node` holds `write` as a sibling of its `successor`.
    KeptBeside,
    /// `node` assigned a second dot to a request.
    DoneTwice,
    /// `node` coordinated a request that was never sent to it.
    UnknownRequest,
    /// `node` issued a dot that already identifies another write.
    DotReused,
    /// `node` issued a dot with the wrong counter or actor.
    Miscounted,
    /// `node` deleted a copy or a hint that was still needed.
    DroppedEarly,
    /// `node`'s response to a get is missing `write`.
    StaleRead,
    /// `node` answered a get without a quorum.
    ShortReadQuorum,
    /// `node` told `peer` that `key` does not exist, although it had lost its data.
    EmptyAfterLoss,
    /// `node` acknowledged `write` without a quorum.
    ShortWriteQuorum,
    /// A request failed, or the attempt by `client` that ended at `at_ns`.
    FailedRequest,
    /// `node` still has a hint for `peer`.
    HintLeft,
    /// The homes (primary replicas) of `key` differ.
    Diverged,
    /// `write` expired at the wrong time on `node`.
    WrongExpiry,
    /// `node` uses a ring with the wrong homes.
    WrongRing,
    /// `node` and `peer` disagree on the cluster state.
    Disagreement,
    /// `node` quarantined a store that was up to date.
    StorePutAside,
    /// `node` fetched data that it had never lost.
    NeedlessRecovery,
    /// The requests for `key` have no valid order. If `write` is set, the response to `request` is older than
    /// it.
    NotLinearizable,
    /// A listing from `node` omits `key` although it has a value, or includes it although it has none.
    WrongListing,
}

impl Violation {
    /// Creates a violation of this kind with no other fields set.
    pub fn of(kind: ViolationKind) -> Self {
        Self {
            kind,
            ..Self::default()
        }
    }

    /// Sets the `key` field.
    pub fn key(self, key: impl Display) -> Self {
        Self {
            key: Some(format!("{key}")),
            ..self
        }
    }

    /// Sets the `write` field.
    pub fn write(self, write: impl Into<Option<WriteId>>) -> Self {
        Self {
            write: write.into(),
            ..self
        }
    }

    /// Sets the `successor` field.
    pub fn successor(self, successor: WriteId) -> Self {
        Self {
            successor: Some(successor),
            ..self
        }
    }

    /// Sets the `request` field.
    pub fn request(self, request: impl Into<Option<u128>>) -> Self {
        Self {
            request: request.into(),
            ..self
        }
    }

    /// Sets the `entry` field.
    pub fn entry(self, entry: u8) -> Self {
        Self {
            entry: Some(entry),
            ..self
        }
    }

    /// Sets the `client` field.
    pub fn client(self, client: u32) -> Self {
        Self {
            client: Some(client),
            ..self
        }
    }

    /// Sets the `node` field.
    pub fn node(self, node: u32) -> Self {
        Self {
            node: Some(node),
            ..self
        }
    }

    /// Sets the `peer` field.
    pub fn peer(self, peer: u32) -> Self {
        Self {
            peer: Some(peer),
            ..self
        }
    }

    /// Sets the `at_ns` field.
    pub fn at_ns(self, at_ns: u64) -> Self {
        Self {
            at_ns: Some(at_ns),
            ..self
        }
    }

    /// Sets the `exemption` field.
    pub fn exemption(self, exemption: Option<Exemption>) -> Self {
        Self { exemption, ..self }
    }

    /// Sets the `detail` field.
    pub fn detail(self, detail: impl Into<String>) -> Self {
        Self {
            detail: detail.into(),
            ..self
        }
    }

    /// Sets the `check` and `sentence` fields.
    pub fn found_by(self, check: impl Display, sentence: String) -> Self {
        Self {
            check: format!("{check}"),
            sentence,
            ..self
        }
    }
}
