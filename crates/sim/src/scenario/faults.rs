//! The faults that a scenario can inject.

mod kinds;
mod traits;
mod wording;

use std::cell::RefCell;

use serde::{Deserialize, Serialize};

pub use self::kinds::FaultKind;
use self::kinds::Written;
pub(crate) use self::traits::Trait;
use super::units::Span;

/// A fault injected at a fixed time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Written", into = "Written")]
pub struct Fault {
    /// When it starts, relative to the start of the run.
    pub at: Span,
    /// The time until it ends, or until a stopped node restarts. Zero for a kind without an end.
    pub lasts: Span,
    /// The affected node, numbered from 1. For an operator's action, it is the node that the operator adds, changes or
    /// contacts. `None` for a kind that lists its nodes, or hits all.
    pub node: Option<u32>,
    /// What happens.
    pub kind: FaultKind,
}

/// The `step` of a `set_type` fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TypeStep {
    /// Creates the type, initially inactive.
    Create,
    /// Activates the type. This cannot be undone.
    Activate,
    /// Changes the properties of an existing type.
    Update,
}

/// The `event` of an `after` fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Trigger {
    /// The node started.
    Started,
    /// The node told a peer that it durably holds a state.
    Acknowledged,
    /// The node told a client, or the forwarding node, that a put succeeded.
    Responded,
    /// The node forwarded a put.
    Forwarded,
    /// The node told a peer that it will coordinate a forwarded put.
    Accepted,
    /// The node agreed to reap a tombstone.
    Agreed,
    /// The node reaped a tombstone.
    Reaped,
    /// The node switched to another ring.
    ChangedRing,
    /// The node told a peer that it has reached the current step of a ring change.
    ReportedRing,
    /// The node fetched a partition, as a new home or after losing its disk.
    Fetched,
    /// The node handed off a record, or delivered a hint.
    HandedOver,
    /// The cluster recovered from all data loss: all nodes are running, and each key has been equal on
    /// all its homes.
    Healed,
}

/// The `what` of a `disk_stall` fault.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stall {
    /// Reads, writes and syncs block.
    #[default]
    Everything,
    /// Writes and syncs block.
    Writes,
    /// Updates take effect, but do not become durable.
    Syncs,
}

/// The `what` of a `damage_disk` fault. Syncing does not protect against this damage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DiskDamage {
    /// A journal page: one bit is flipped, or the page is zeroed.
    Page,
    /// A whole journal file, plus the log of removals, so that the store cannot tell which keys were
    /// deleted.
    Segment,
    /// The boot count restarts at 0, and the store knows that it has lost data.
    BootFile,
    /// Both cluster state files.
    ClusterFile,
    /// A journal page, damaged right after a power cut, before a restart has repaired the end of the
    /// journal.
    PageBeforeRecovery,
    /// A block of a table. A range of keys disappears or reverts to older versions. Different nodes'
    /// ranges do not overlap.
    Block,
    /// The table with the latest changes to all keys, so that they revert to older versions.
    Table,
}

impl Fault {
    /// Creates a fault that affects one node for some time.
    pub fn new(at: Span, lasts: Span, node: u32, kind: FaultKind) -> Self {
        Self {
            at,
            lasts,
            node: Some(node),
            kind,
        }
    }

    /// Creates a fault of links or of several nodes.
    pub fn lasting(at: Span, lasts: Span, kind: FaultKind) -> Self {
        Self {
            at,
            lasts,
            node: None,
            kind,
        }
    }

    /// Creates a fault of one node that has no end.
    pub fn on(at: Span, node: u32, kind: FaultKind) -> Self {
        Self::new(at, Span::default(), node, kind)
    }

    /// Creates a fault that has neither a node nor an end.
    pub fn once(at: Span, kind: FaultKind) -> Self {
        Self::lasting(at, Span::default(), kind)
    }

    /// Returns the fault's name in scenario files, such as `wipe_disk`.
    pub fn name(&self) -> &'static str {
        (&self.kind).into()
    }

    /// Returns the affected node.
    ///
    /// # Panics
    ///
    /// Panics if the kind has none.
    pub fn target(&self) -> u32 {
        self.node.expect("this kind of fault has a node")
    }

    /// Moves the start of the fault to `at`, keeping its duration.
    #[must_use]
    pub fn struck_at(self, at: Span) -> Self {
        Self { at, ..self }
    }

    pub(crate) fn lasts_mut(&mut self) -> Option<&mut Span> {
        self.kind.is_lasting().then_some(&mut self.lasts)
    }

    pub(crate) fn lasts_ns(&self) -> Option<u64> {
        self.kind.is_lasting().then(|| self.lasts.ns())
    }

    /// Returns the interval of a periodic fault.
    pub fn every(&self) -> Option<Span> {
        match self.kind {
            FaultKind::CrashLoop { every }
            | FaultKind::Flapping { every, .. }
            | FaultKind::RollingRestart { every } => Some(every),
            _ => None,
        }
    }

    /// Expands a periodic fault into its individual faults, whose `at` is relative to its start.
    pub(crate) fn repetitions(&self, members: impl Iterator<Item = u32>) -> Vec<Self> {
        let Some(every) = self.every() else {
            return Vec::new();
        };

        let times = (0..).map(|turn| Span::from_ns(turn * every.ns()));
        let kind = match &self.kind {
            FaultKind::Flapping { side, .. } => FaultKind::Partition { side: side.clone() },
            FaultKind::CrashLoop { .. } => FaultKind::Crash,
            _ => {
                let restart = |(node, at)| Self::new(at, self.lasts, node, FaultKind::Restart);
                return members.zip(times).map(restart).collect();
            }
        };
        let lasts = Span::from_ns(every.ns() / 2);
        let part = |at| Self {
            at,
            lasts,
            node: self.node,
            kind: kind.clone(),
        };
        times.take_while(|at| *at < self.lasts).map(part).collect()
    }

    /// Returns the faults inside an `after` fault, or otherwise the fault itself.
    pub(crate) fn parts(&self) -> &[Self] {
        match &self.kind {
            FaultKind::After { then, .. } => then,
            _ => std::slice::from_ref(self),
        }
    }

    /// Returns the start and end of the period in which the fault keeps its node down or paused. Returns
    /// `None` for faults that stop several nodes at once or wait for an event.
    pub(crate) fn downtime(&self) -> Option<(Span, Span)> {
        let end_ns = match &self.kind {
            FaultKind::CopyStopped { nodes } | FaultKind::RollBack { nodes } if nodes.len() != 1 => {
                return None;
            }
            // The length of a rolling restart depends on the number of members, so this assumes the worst case.
            FaultKind::RollingRestart { .. } => u64::MAX,
            kind if matches!(kind, FaultKind::CrashLoop { .. })
                || self.has(Trait::StopsNodes)
                || self.has(Trait::Pauses) =>
            {
                self.at.ns().saturating_add(self.lasts.ns())
            }
            _ => return None,
        };
        Some((self.at, Span::from_ns(end_ns)))
    }

    /// Returns [`FaultTrace::cuts`](crate::trace::recording::FaultTrace::cuts).
    pub(crate) fn cuts(&self) -> Vec<[Vec<u32>; 2]> {
        match &self.kind {
            FaultKind::Partition { side } => vec![[side.clone(), Vec::new()]],
            FaultKind::OneWay { from, to } => vec![[from.clone(), to.clone()]],
            FaultKind::PartialPartition { pairs } => {
                pairs.iter().map(|pair| pair.map(|node| vec![node])).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Renumbers the fault's nodes, dropping those for which `rename` returns `None`. Returns whether the
    /// fault still has an effect.
    pub(crate) fn retain_nodes(&mut self, rename: impl Fn(u32) -> Option<u32>) -> bool {
        self.rename_nodes(&rename)
    }

    fn rename_nodes(&mut self, rename: &dyn Fn(u32) -> Option<u32>) -> bool {
        if self.node.as_mut().is_some_and(|node| !rename_node(node, rename)) {
            return false;
        }
        match &mut self.kind {
            // An empty list means all nodes.
            FaultKind::CopyStopped { nodes } | FaultKind::RollBack { nodes } => {
                nodes.is_empty() || rename_list(nodes, rename)
            }
            FaultKind::RestoreCluster { empty: nodes, .. } | FaultKind::Cancel { dead: nodes } => {
                rename_list(nodes, rename);
                true
            }
            FaultKind::After { node, then, .. } => {
                then.retain_mut(|fault| fault.rename_nodes(rename));
                node.as_mut().is_none_or(|node| rename_node(node, rename)) && !then.is_empty()
            }
            FaultKind::Replace { with } => rename_node(with, rename),
            FaultKind::Partition { side } | FaultKind::Flapping { side, .. } => rename_list(side, rename),
            FaultKind::OneWay { from, to }
            | FaultKind::DropAcks { from, to }
            | FaultKind::LateLink { from, to, .. }
            | FaultKind::NarrowLink { from, to, .. } => rename_list(from, rename) && rename_list(to, rename),
            FaultKind::PartialPartition { pairs } => {
                let renamed = |[one, other]: &[u32; 2]| Some([rename(*one)?, rename(*other)?]);
                *pairs = pairs.iter().filter_map(renamed).collect();
                !pairs.is_empty()
            }
            _ => true,
        }
    }

    /// Returns the nodes that the fault lists, numbered from 1 and possibly with duplicates. Empty for a
    /// fault that hits all nodes.
    pub fn nodes(&self) -> Vec<u32> {
        // Renumbering a copy visits every node, which saves a second match over all kinds of fault.
        let node_list = RefCell::new(Vec::new());
        self.clone().retain_nodes(|node| {
            node_list.borrow_mut().push(node);
            Some(node)
        });
        node_list.into_inner()
    }
}

/// Renumbers `node`. Returns `false` if `rename` drops it.
fn rename_node(node: &mut u32, rename: &dyn Fn(u32) -> Option<u32>) -> bool {
    let Some(new) = rename(*node) else { return false };
    *node = new;
    true
}

/// Renumbers `nodes`, and removes those that `rename` drops. Returns whether any remain.
fn rename_list(nodes: &mut Vec<u32>, rename: &dyn Fn(u32) -> Option<u32>) -> bool {
    nodes.retain_mut(|node| rename_node(node, rename));
    !nodes.is_empty()
}
