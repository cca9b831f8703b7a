//! The faults that a scenario can inject.

mod traits;

use std::cell::RefCell;

use serde::{Deserialize, Serialize};

pub(crate) use self::traits::Trait;
use super::count;
use super::units::{QuorumSpec, Span};

/// A fault injected at a fixed time. Nodes are numbered from 1, and keys from 0.
///
/// Fields with the same name have the same meaning in all faults:
///
/// - `at` is when the fault starts, and `lasts` is the time until it ends or until a stopped node restarts.
/// - `node` is the affected node. For an operator action, it is the node that the operator adds, changes or
///   contacts.
/// - `back` is the age of a disk snapshot, rounded up to whole seconds and capped at the age of the run.
/// - `every` is the period of a repeating fault.
/// - `one_in` makes one in this many disk operations fail, at random.
#[allow(missing_docs, reason = "the fields are described above")]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, strum::IntoStaticStr)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[strum(serialize_all = "snake_case")]
pub enum Fault {
    /// A power failure: the node loses its memory and everything that it has not synced.
    Crash { at: Span, lasts: Span, node: u32 },
    /// The process is killed, as by `kill -9`. The node loses its memory, but the disk keeps everything that
    /// was written, synced or not. A later power failure can still lose the part that was not synced.
    Kill { at: Span, lasts: Span, node: u32 },
    /// A clean restart: the node drops its in-flight requests, syncs everything, and stops.
    Restart { at: Span, lasts: Span, node: u32 },
    /// A crash after which the node has a stale copy of its disk.
    RestoreDisk {
        at: Span,
        lasts: Span,
        node: u32,
        back: Span,
    },
    /// Like `restore_disk`, but the copy has been started `starts` times, so it may have a higher boot count.
    StartCopy {
        at: Span,
        lasts: Span,
        node: u32,
        back: Span,
        starts: u32,
    },
    /// While the node runs, a second process runs under the same name, on a copy of the node's disk.
    CopyBeside {
        at: Span,
        lasts: Span,
        node: u32,
        back: Span,
    },
    /// A crash after which the node has an empty disk.
    WipeDisk { at: Span, lasts: Span, node: u32 },
    /// Keys vanish from the disk of a running node, and the node does not notice.
    WipeKey {
        at: Span,
        node: u32,
        #[serde(alias = "keys")]
        carts: Vec<u32>,
    },
    /// Records on the disk of a running node are damaged, so that their checksums fail from then on.
    CorruptRecord {
        at: Span,
        node: u32,
        #[serde(alias = "keys")]
        carts: Vec<u32>,
    },
    /// The nodes in `side` cannot communicate with any of the others.
    Partition { at: Span, lasts: Span, side: Vec<u32> },
    /// Messages in one direction are lost. The other direction works.
    OneWay {
        at: Span,
        lasts: Span,
        from: Vec<u32>,
        to: Vec<u32>,
    },
    /// The nodes of each pair cannot communicate with each other, but may both reach a third node.
    PartialPartition {
        at: Span,
        lasts: Span,
        pairs: Vec<[u32; 2]>,
    },
    /// Replies to reads and writes are lost. All other messages arrive.
    DropAcks {
        at: Span,
        lasts: Span,
        from: Vec<u32>,
        to: Vec<u32>,
    },
    /// Messages to and from this node take `factor` times as long.
    SlowNode {
        at: Span,
        lasts: Span,
        node: u32,
        factor: u32,
    },
    /// `percent` of the messages are delayed by `by` on average, as on a connection that has to retransmit.
    LateLink {
        at: Span,
        lasts: Span,
        from: Vec<u32>,
        to: Vec<u32>,
        #[serde(default = "count::<100>")]
        percent: u32,
        by: Span,
    },
    /// The links from the nodes in `from` to those in `to` carry only `kib` KiB per second.
    NarrowLink {
        at: Span,
        lasts: Span,
        from: Vec<u32>,
        to: Vec<u32>,
        kib: u32,
    },
    /// The process is paused while its clocks keep running, as after `SIGSTOP`. Messages to it are queued
    /// until it resumes.
    Pause { at: Span, lasts: Span, node: u32 },
    /// The machine sleeps. Like `pause`, but the monotonic clock stops too. The wall clock keeps running.
    Suspend { at: Span, lasts: Span, node: u32 },
    /// The power fails repeatedly, and is off for half of each interval.
    CrashLoop {
        at: Span,
        lasts: Span,
        node: u32,
        every: Span,
    },
    /// A network partition that comes and goes, and is active for half of each interval.
    Flapping {
        at: Span,
        lasts: Span,
        side: Vec<u32>,
        every: Span,
    },
    /// An operator restarts the members one at a time, as for an upgrade. Each is down for `lasts`.
    RollingRestart { at: Span, lasts: Span, every: Span },
    /// The disk acknowledges syncs without performing them. If the power fails before a later sync succeeds,
    /// some of that data is lost. The disk is not empty afterwards, so the node has no obvious sign of the
    /// loss.
    LyingSync { at: Span, lasts: Span, node: u32 },
    /// A crash that damages data the disk had already synced.
    DamageDisk {
        at: Span,
        lasts: Span,
        node: u32,
        what: DiskDamage,
    },
    /// Some syncs fail. The disk still returns the data, and later syncs succeed, but the data never becomes
    /// durable.
    SyncErrors {
        at: Span,
        lasts: Span,
        node: u32,
        #[serde(default = "count::<1>")]
        one_in: u32,
    },
    /// Some reads fail. The errors are transient, and the records stay intact on disk.
    ReadErrors {
        at: Span,
        lasts: Span,
        node: u32,
        #[serde(default = "count::<1>")]
        one_in: u32,
    },
    /// Some writes fail with an I/O error, and have no effect.
    WriteErrors {
        at: Span,
        lasts: Span,
        node: u32,
        #[serde(default = "count::<1>")]
        one_in: u32,
    },
    /// Reads work, but all writes fail, even deletions.
    DiskFull { at: Span, lasts: Span, node: u32 },
    /// A wall clock jumps by this many milliseconds. A negative value sets the clock back.
    #[serde(alias = "clock_skew")]
    ClockJump {
        at: Span,
        node: u32,
        #[serde(alias = "by", deserialize_with = "super::units::signed_ms")]
        by_ms: i64,
    },
    /// An operator starts a spare node and adds it to the cluster.
    Join { at: Span, node: u32 },
    /// An operator removes a running member from the cluster.
    Leave { at: Span, node: u32 },
    /// An operator replaces a member with the spare node `with`. A member that is down is declared dead.
    Replace { at: Span, node: u32, with: u32 },
    /// An operator sets properties of a bucket, retrying until that succeeds. `allow_mult = false` and
    /// `last_write_wins = true` lose acknowledged writes.
    SetProps {
        at: Span,
        node: u32,
        #[serde(default)]
        bucket: u32,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        n_val: Option<u8>,
        node_confirms: Option<u8>,
        allow_mult: Option<bool>,
        last_write_wins: Option<bool>,
    },
    /// A member and its disk are destroyed, and an operator declares the member dead.
    Remove { at: Span, node: u32 },
    /// An operator changes a bucket type, retrying until that succeeds. No workload key has this type, but
    /// all nodes must learn about it.
    SetType {
        at: Span,
        node: u32,
        name: String,
        step: TypeStep,
        node_confirms: Option<u8>,
    },
    /// All nodes lose power at the same moment.
    PowerCut { at: Span, lasts: Span },
    /// All nodes lose power, and an operator restores each from its backup. The nodes in `empty` have no
    /// backup. If `back` is 0, the backups are complete and no write is undone.
    RestoreCluster {
        at: Span,
        lasts: Span,
        #[serde(default)]
        back: Span,
        #[serde(default)]
        empty: Vec<u32>,
    },
    /// An operator stops `nodes` cleanly, and copies their disks. An empty list means all nodes.
    CopyStopped {
        at: Span,
        lasts: Span,
        #[serde(default)]
        nodes: Vec<u32>,
    },
    /// An operator stops `nodes` cleanly, and restores their last `copy_stopped` copies. An empty list means
    /// all nodes.
    RollBack {
        at: Span,
        lasts: Span,
        #[serde(default)]
        nodes: Vec<u32>,
    },
    /// Disk operations block until the fault ends, while the process keeps running.
    DiskStall {
        at: Span,
        lasts: Span,
        node: u32,
        #[serde(default)]
        what: Stall,
    },
    /// An operator changes a member's weight and zone. Zones are numbered from 1, and 0 means no zone.
    Reshare {
        at: Span,
        node: u32,
        weight: u16,
        #[serde(default)]
        zone: u32,
    },
    /// An operator sets the quorums of a bucket, and how its gets treat "not found".
    SetQuorums {
        at: Span,
        node: u32,
        #[serde(default)]
        bucket: u32,
        r: Option<QuorumSpec>,
        w: Option<QuorumSpec>,
        pr: Option<QuorumSpec>,
        pw: Option<QuorumSpec>,
        dw: Option<QuorumSpec>,
        notfound_ok: Option<bool>,
        basic_quorum: Option<bool>,
    },
    /// An operator removes all properties of a bucket, so that the defaults apply again.
    ResetProps {
        at: Span,
        node: u32,
        #[serde(default)]
        bucket: u32,
    },
    /// The faults in `then` wait for the first `event` after `at`, on `node` if given and on any node
    /// otherwise. Their own `at` is the delay after the event.
    After {
        at: Span,
        event: Trigger,
        node: Option<u32>,
        then: Vec<Fault>,
    },
    /// An operator raises N, as soon as the cluster has enough members.
    RaiseN { at: Span, n: u8 },
    /// An operator cancels the next ring change that copies data. The nodes it was adding leave again, except
    /// that those in `dead` are destroyed.
    Cancel {
        at: Span,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        dead: Vec<u32>,
    },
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
    /// Returns the fault's name in scenario files, such as `wipe_disk`.
    pub fn name(&self) -> &'static str {
        self.into()
    }

    /// Returns when the fault starts, relative to the start of the run.
    pub fn at(&self) -> Span {
        *self.clone().times().0
    }

    /// Moves the start of the fault to `when`, keeping its duration.
    #[must_use]
    pub fn struck_at(mut self, when: Span) -> Self {
        *self.times().0 = when;
        self
    }

    /// Returns the fault's duration, or `None` if it has none, like a clock jump or `join`.
    pub(crate) fn lasts_mut(&mut self) -> Option<&mut Span> {
        self.times().1
    }

    pub(crate) fn lasts_ns(&self) -> Option<u64> {
        Some(self.clone().lasts_mut()?.ns())
    }

    fn times(&mut self) -> (&mut Span, Option<&mut Span>) {
        match self {
            Self::Crash { at, lasts, .. }
            | Self::Kill { at, lasts, .. }
            | Self::Restart { at, lasts, .. }
            | Self::RestoreDisk { at, lasts, .. }
            | Self::StartCopy { at, lasts, .. }
            | Self::CopyBeside { at, lasts, .. }
            | Self::WipeDisk { at, lasts, .. }
            | Self::Partition { at, lasts, .. }
            | Self::OneWay { at, lasts, .. }
            | Self::PartialPartition { at, lasts, .. }
            | Self::DropAcks { at, lasts, .. }
            | Self::SlowNode { at, lasts, .. }
            | Self::Pause { at, lasts, .. }
            | Self::Suspend { at, lasts, .. }
            | Self::CrashLoop { at, lasts, .. }
            | Self::Flapping { at, lasts, .. }
            | Self::RollingRestart { at, lasts, .. }
            | Self::LyingSync { at, lasts, .. }
            | Self::LateLink { at, lasts, .. }
            | Self::NarrowLink { at, lasts, .. }
            | Self::DamageDisk { at, lasts, .. }
            | Self::SyncErrors { at, lasts, .. }
            | Self::ReadErrors { at, lasts, .. }
            | Self::WriteErrors { at, lasts, .. }
            | Self::PowerCut { at, lasts }
            | Self::RestoreCluster { at, lasts, .. }
            | Self::CopyStopped { at, lasts, .. }
            | Self::RollBack { at, lasts, .. }
            | Self::DiskStall { at, lasts, .. }
            | Self::DiskFull { at, lasts, .. } => (at, Some(lasts)),
            Self::WipeKey { at, .. }
            | Self::CorruptRecord { at, .. }
            | Self::ClockJump { at, .. }
            | Self::SetProps { at, .. }
            | Self::SetType { at, .. }
            | Self::Join { at, .. }
            | Self::Leave { at, .. }
            | Self::Replace { at, .. }
            | Self::Reshare { at, .. }
            | Self::SetQuorums { at, .. }
            | Self::ResetProps { at, .. }
            | Self::After { at, .. }
            | Self::RaiseN { at, .. }
            | Self::Cancel { at, .. }
            | Self::Remove { at, .. } => (at, None),
        }
    }

    /// Returns the interval of a periodic fault.
    pub fn every(&self) -> Option<Span> {
        match self {
            Self::CrashLoop { every, .. }
            | Self::Flapping { every, .. }
            | Self::RollingRestart { every, .. } => Some(*every),
            _ => None,
        }
    }

    /// Expands a periodic fault into its individual faults, whose `at` is relative to its start.
    pub(crate) fn repetitions(&self, members: impl Iterator<Item = u32>) -> Vec<Self> {
        let Some(every) = self.every() else {
            return Vec::new();
        };

        let times = (0..).map(|turn| Span::from_ns(turn * every.ns()));
        let half = Span::from_ns(every.ns() / 2);
        match *self {
            Self::CrashLoop { lasts, node, .. } => times
                .take_while(|at| *at < lasts)
                .map(|at| Self::Crash {
                    at,
                    lasts: half,
                    node,
                })
                .collect(),
            Self::Flapping { lasts, ref side, .. } => {
                let cut = |at| Self::Partition {
                    at,
                    lasts: half,
                    side: side.clone(),
                };
                times.take_while(|at| *at < lasts).map(cut).collect()
            }
            Self::RollingRestart { lasts, .. } => members
                .zip(times)
                .map(|(node, at)| Self::Restart { at, lasts, node })
                .collect(),
            _ => Vec::new(),
        }
    }

    /// Returns the faults inside an `after` fault, or otherwise the fault itself.
    pub(crate) fn parts(&self) -> &[Self] {
        if let Self::After { then, .. } = self {
            then
        } else {
            std::slice::from_ref(self)
        }
    }

    /// Returns the start and end of the period in which the fault keeps its node down or paused. Returns
    /// `None` for faults that stop several nodes at once or wait for an event.
    pub(crate) fn downtime(&self) -> Option<(Span, Span)> {
        match self {
            Self::CopyStopped { nodes, .. } | Self::RollBack { nodes, .. } if nodes.len() != 1 => None,
            // The length of a rolling restart depends on the number of members, so this assumes the worst
            // case.
            Self::RollingRestart { at, .. } => Some((*at, Span::from_ns(u64::MAX))),
            Self::CrashLoop { .. } => self.period(),
            _ if self.has(Trait::StopsNodes) || self.has(Trait::Pauses) => self.period(),
            _ => None,
        }
    }

    fn period(&self) -> Option<(Span, Span)> {
        let mut fault = self.clone();
        let (at, lasts) = fault.times();
        Some((*at, Span::from_ns(at.ns().saturating_add(lasts?.ns()))))
    }

    /// Renumbers the fault's nodes, dropping those for which `rename` returns `None`. Returns whether the
    /// fault still has an effect.
    pub(crate) fn retain_nodes(&mut self, rename: impl Fn(u32) -> Option<u32>) -> bool {
        self.rename_nodes(&rename)
    }

    fn rename_nodes(&mut self, rename: &dyn Fn(u32) -> Option<u32>) -> bool {
        match self {
            Self::Crash { node, .. }
            | Self::Kill { node, .. }
            | Self::Restart { node, .. }
            | Self::RestoreDisk { node, .. }
            | Self::StartCopy { node, .. }
            | Self::CopyBeside { node, .. }
            | Self::WipeDisk { node, .. }
            | Self::WipeKey { node, .. }
            | Self::CorruptRecord { node, .. }
            | Self::SlowNode { node, .. }
            | Self::Pause { node, .. }
            | Self::Suspend { node, .. }
            | Self::CrashLoop { node, .. }
            | Self::LyingSync { node, .. }
            | Self::DamageDisk { node, .. }
            | Self::SyncErrors { node, .. }
            | Self::ReadErrors { node, .. }
            | Self::WriteErrors { node, .. }
            | Self::DiskFull { node, .. }
            | Self::ClockJump { node, .. }
            | Self::SetProps { node, .. }
            | Self::SetType { node, .. }
            | Self::Join { node, .. }
            | Self::Leave { node, .. }
            | Self::DiskStall { node, .. }
            | Self::Reshare { node, .. }
            | Self::SetQuorums { node, .. }
            | Self::ResetProps { node, .. }
            | Self::Remove { node, .. } => rename_node(node, rename),
            // An empty list means all nodes.
            Self::CopyStopped { nodes, .. } | Self::RollBack { nodes, .. } if nodes.is_empty() => true,
            Self::CopyStopped { nodes, .. } | Self::RollBack { nodes, .. } => rename_list(nodes, rename),
            Self::RestoreCluster { empty: nodes, .. } | Self::Cancel { dead: nodes, .. } => {
                rename_list(nodes, rename);
                true
            }
            Self::After { node, then, .. } => {
                then.retain_mut(|fault| fault.rename_nodes(rename));
                let can_trigger = match node {
                    Some(node) => rename_node(node, rename),
                    None => true,
                };
                can_trigger && !then.is_empty()
            }
            Self::Replace { node, with, .. } => rename_node(node, rename) && rename_node(with, rename),
            Self::Partition { side, .. } | Self::Flapping { side, .. } => rename_list(side, rename),
            Self::OneWay { from, to, .. }
            | Self::DropAcks { from, to, .. }
            | Self::LateLink { from, to, .. }
            | Self::NarrowLink { from, to, .. } => rename_list(from, rename) && rename_list(to, rename),
            Self::PartialPartition { pairs, .. } => {
                let renamed = |[one, other]: &[u32; 2]| Some([rename(*one)?, rename(*other)?]);
                *pairs = pairs.iter().filter_map(renamed).collect();
                !pairs.is_empty()
            }
            Self::RollingRestart { .. } | Self::PowerCut { .. } | Self::RaiseN { .. } => true,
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
