//! Visits at fixed times. Shrunk scenarios list these instead of using a random workload.

use serde::{Deserialize, Serialize};

use super::{Span, count, equals};

/// One client's action on one key, which may take several requests. Client, key and node numbers refer to the
/// scenario's workload and cluster. If the client is still busy at that time, the visit starts as soon as it
/// is free.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct VisitSpec {
    /// When the visit is due, relative to the start of the run.
    pub at: Span,
    /// The client, numbered from 1.
    pub client: u32,
    /// The key, numbered from 0. Used for all workloads, not only carts.
    #[serde(alias = "key")]
    pub cart: u32,
    /// What the visit does. Defaults to `add`.
    #[serde(default)]
    pub does: VisitAction,
    /// The index of the item to remove, oldest first.
    #[serde(default, skip_serializing_if = "equals::<0>")]
    pub item: u32,
    /// The number of keys that a `read` visit reads, starting with `cart`.
    #[serde(default = "count::<1>", skip_serializing_if = "equals::<1>")]
    pub reads: u32,
    /// The read request. Blind writes have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read: Option<RequestSpec>,
    /// The write request. Defaults to the same settings as `read`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub write: Option<RequestSpec>,
}

/// The `does` of a visit, written in snake case, such as `does = "add_blindly"`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum VisitAction {
    /// The client reads the key and adds an item to it. In a register, the new value replaces what was read.
    #[default]
    Add,
    /// The client adds an item without reading the key first, so that the write is concurrent with all
    /// others.
    AddBlindly,
    /// The client reads the key and removes an item from it, or adds one if there is none.
    Remove,
    /// The client reads the key and deletes it.
    Delete,
    /// The client reads the key and writes nothing.
    Read,
    /// The client writes the key with the context that it last saw, which may be old.
    Update,
}

impl VisitAction {
    /// Returns whether the visit reads first. If so, a listed visit needs a `read`; otherwise it needs a
    /// `write`.
    pub(crate) fn reads_first(self) -> bool {
        !matches!(self, Self::AddBlindly | Self::Update)
    }
}

/// The `read` or `write` of a visit, such as `read = { node = 1 }`. Only `node` is required.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RequestSpec {
    /// The node that receives the first attempt, numbered from 1. Each retry goes to the next node.
    pub node: u32,
    /// Whether fallbacks are excluded from the quorum.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub strict: bool,
    /// Whether a majority of the homes must answer, and a get does not accept "not found" as an answer.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub primary: bool,
    /// If set, the client crashes while waiting for the response to the first attempt, unless that arrives
    /// first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub crash: Option<CrashSpec>,
}

/// A crash of the client, not of a node, during a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CrashSpec {
    /// The time between the request and the crash.
    pub after: Span,
    /// The time until the client restarts and retries its request with the same ID.
    pub lasts: Span,
    /// The node that receives the retry, numbered from 1.
    pub node: u32,
}

impl RequestSpec {
    /// Returns the node of the first attempt and, if the client crashes, the node of the retry.
    pub(crate) fn nodes_mut(&mut self) -> impl Iterator<Item = &mut u32> {
        std::iter::once(&mut self.node).chain(self.crash.as_mut().map(|crash| &mut crash.node))
    }
}

impl VisitSpec {
    /// Returns the read and then the write, if the visit lists them.
    pub(crate) fn requests_mut(&mut self) -> impl Iterator<Item = &mut RequestSpec> {
        self.read.iter_mut().chain(self.write.iter_mut())
    }

    /// Returns the node of each listed request, and the node of its retry after a crash.
    pub fn nodes(&self) -> impl Iterator<Item = u32> {
        let requests = self.read.iter().chain(self.write.iter());
        requests
            .flat_map(|request| [Some(request.node), request.crash.map(|crash| crash.node)])
            .flatten()
    }
}
