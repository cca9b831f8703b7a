//! Records when a node could not know that its disk was current.
//!
//! A copy of the disk from such a time looks like one that has served after a rollback. So a node on that copy
//! has to rescue the writes of those boots, although they are older than the copy, and may have been deleted.

use std::collections::BTreeMap;

use cartwheel_core::id::{NodeId, StoreId};

use crate::util::index::NodeIndex;
use crate::world::cluster_snapshot::ClusterSnapshot;
use crate::world::disk::Disk;

/// The time that a node gets to have its boot confirmed and to save that, once it has heard all members.
const GRACE_GOSSIP_INTERVALS: u64 = 5;

#[derive(Debug, Default)]
pub struct UncheckedBoots {
    periods: BTreeMap<StoreId, Vec<Period>>,
    /// For each node, the last period of its store, if that is still open.
    open: Vec<Option<OpenPeriod>>,
}

/// The time from a start until the node has heard all members and delivered its hints. It can span several boots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Period {
    pub first_boot: u64,
    /// The first of the boots in which a client sent a write with W = 1.
    pub first_boot_with_w1: Option<u64>,
    /// Whether it includes a restart. A node's first disk cannot be stale.
    pub has_restart: bool,
    last_boot: u64,
    first_commit: u64,
    last_commit: u64,
}

#[derive(Debug)]
struct OpenPeriod {
    store: StoreId,
    boot: u64,
    /// The other nodes that it has not heard, including those that are not members.
    unheard: Vec<NodeId>,
    /// The last time at which the node had hints, or had not heard a member.
    unchecked_ns: u64,
}

impl UncheckedBoots {
    pub fn on_start(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, boot: u64) {
        let disk = snapshot.disk(node);
        let commits = disk.log.written();
        let earlier = self.period_of(disk);
        self.periods.entry(disk.store).or_default().push(Period {
            first_boot: earlier.map_or(boot, |earlier| earlier.first_boot),
            first_boot_with_w1: earlier.and_then(|earlier| earlier.first_boot_with_w1),
            has_restart: snapshot.process(node).starts > 1,
            last_boot: boot,
            first_commit: commits,
            last_commit: commits,
        });

        let nodes = snapshot.processes.iter().map(|process| process.config.node);
        let open = OpenPeriod {
            store: disk.store,
            boot,
            unheard: nodes.filter(|other| *other != node).collect(),
            unchecked_ns: snapshot.at_ns,
        };
        *NodeIndex::from_id(node).entry_in(&mut self.open) = Some(open);
    }

    /// Called with each input of `node`. `heard` is its sender, if it is gossip.
    pub fn on_input(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, heard: Option<NodeId>) {
        let entry = NodeIndex::from_id(node).entry_in(&mut self.open);
        let Some(open) = entry else {
            return;
        };
        let process = snapshot.process(node);
        if let Some(period) = self.periods.get_mut(&open.store).and_then(|all| all.last_mut()) {
            period.last_commit = process.disk.log.written();
        }

        if let Some(heard) = heard {
            open.unheard.retain(|other| *other != heard);
        }
        let is_member = |other: &NodeId| !snapshot.process(*other).is_gone();
        if open.unheard.iter().any(is_member) || process.disk.hints() > 0 {
            open.unchecked_ns = snapshot.at_ns;
        }

        let grace_ns = GRACE_GOSSIP_INTERVALS * process.config.gossip_interval.as_nanos() as u64;
        if snapshot.at_ns > open.unchecked_ns + grace_ns {
            *entry = None;
        }
    }

    /// Called when a client sends a write with W = 1, which any node may coordinate.
    pub fn on_write_with_w1(&mut self) {
        for open in self.open.iter().flatten() {
            if let Some(period) = self.periods.get_mut(&open.store).and_then(|all| all.last_mut()) {
                period.first_boot_with_w1.get_or_insert(open.boot);
            }
        }
    }

    /// Returns the period in which `disk` was in its present state. After a rollback there can be several, and the
    /// result covers them all.
    pub fn period_of(&self, disk: &Disk) -> Option<Period> {
        let commits = disk.log.written();
        let periods = self.periods.get(&disk.store)?.iter().copied();
        periods
            .filter(|period| period.last_boot <= disk.boots)
            .filter(|period| (period.first_commit..=period.last_commit).contains(&commits))
            .reduce(Period::join)
    }
}

impl Period {
    fn join(self, other: Self) -> Self {
        let with_w1 = self
            .first_boot_with_w1
            .into_iter()
            .chain(other.first_boot_with_w1);
        Self {
            first_boot: self.first_boot.min(other.first_boot),
            first_boot_with_w1: with_w1.min(),
            has_restart: self.has_restart || other.has_restart,
            last_boot: self.last_boot.max(other.last_boot),
            first_commit: self.first_commit.min(other.first_commit),
            last_commit: self.last_commit.max(other.last_commit),
        }
    }
}
