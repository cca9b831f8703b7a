//! Defines visits at fixed times. Shrunk scenarios list them, instead of a random workload.

use serde::{Deserialize, Serialize};

use super::{Span, count, equals};

/// A visit of one client to one key. The numbers of clients, keys and nodes refer to the workload and the cluster of
/// the scenario. If the client is still busy at that time, it makes the visit as soon as it is free.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct VisitSpec {
    /// The time at which the visit is due, counted from the start of the run.
    pub at: Span,
    /// Clients are counted from 1.
    pub client: u32,
    /// Keys are counted from 0. This field also names the keys of workloads without carts.
    #[serde(alias = "key")]
    pub cart: u32,
    /// The default is `add`.
    #[serde(default)]
    pub does: VisitAction,
    /// The number of the item to remove, counted from 0. The items are sorted, oldest first.
    #[serde(default, skip_serializing_if = "equals::<0>")]
    pub item: u32,
    /// The number of keys that a `read` visit reads, beginning with `cart`.
    #[serde(default = "count::<1>", skip_serializing_if = "equals::<1>")]
    pub reads: u32,
    /// Blind visits have no read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read: Option<RequestSpec>,
    /// The default is the same as `read`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub write: Option<RequestSpec>,
}

/// Scenario files write this in snake case as the `does` of a visit, such as `does = "add_blindly"`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum VisitAction {
    /// The client reads the key and adds an item to it. In a register, the new value replaces what was read.
    #[default]
    Add,
    /// The client adds an item without reading the key first, so that the write is concurrent with all others.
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
    /// If this is `true`, a listed visit needs a `read`. Otherwise it needs a `write`.
    pub fn reads_first(self) -> bool {
        !matches!(self, Self::AddBlindly | Self::Update)
    }
}

/// Scenario files write this as the `read` or `write` of a visit, such as `read = { node = 1 }`. Only `node` is required.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RequestSpec {
    /// The node that receives the first attempt, counted from 1. Each retry goes to the next node.
    pub node: u32,
    /// If `true`, fallbacks do not count.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub strict: bool,
    /// If `true`, a majority of the homes must answer, and a get does not accept "not found" as an answer.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub primary: bool,
    /// The client crashes while it waits for the response to the first attempt, unless the response arrives before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub crash: Option<CrashSpec>,
}

/// A crash of the client, not of a node, during a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CrashSpec {
    /// The time between the request and the crash.
    pub after: Span,
    /// The time until the client is back. It then repeats its request with the same id.
    pub lasts: Span,
    /// The node to which the client sends the repeated request, counted from 1.
    pub node: u32,
}

impl RequestSpec {
    /// Returns the node of the first attempt and, if the client crashes, the node of the repeated request.
    pub fn nodes_mut(&mut self) -> impl Iterator<Item = &mut u32> {
        std::iter::once(&mut self.node).chain(self.crash.as_mut().map(|crash| &mut crash.node))
    }
}

impl VisitSpec {
    /// Returns the read and then the write, if the visit lists them.
    pub fn requests_mut(&mut self) -> impl Iterator<Item = &mut RequestSpec> {
        self.read.iter_mut().chain(self.write.iter_mut())
    }

    /// Returns the node of each listed request, and the node of its repetition after a crash.
    pub fn nodes(&self) -> impl Iterator<Item = u32> {
        let requests = self.read.iter().chain(self.write.iter());
        requests.flat_map(|request| [Some(request.node), request.crash.map(|crash| crash.node)]).flatten()
    }
}
