//! Records when a node could not know that its disk was current.
//!
//! A copy of the disk from such a time looks like one that has served after a rollback. So a node on that copy
//! has to rescue the writes of those boots, although they are older than the copy, and may have been deleted.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_core::id::{NodeId, StoreId};

use crate::world::cluster_snapshot::ClusterSnapshot;
use crate::world::disk::Disk;

/// The time that a node gets to have its boot confirmed and to save that, once it has heard all members.
const GRACE_GOSSIP_INTERVALS: u64 = 5;

#[derive(Debug, Default)]
pub struct UncheckedBoots {
    periods: BTreeMap<StoreId, Vec<Period>>,
    /// The nodes whose store's last period is still open.
    open: BTreeMap<NodeId, OpenPeriod>,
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
    heard: BTreeSet<NodeId>,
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

        let open = OpenPeriod {
            store: disk.store,
            boot,
            heard: [node].into(),
            unchecked_ns: snapshot.at_ns,
        };
        self.open.insert(node, open);
    }

    /// Called with each input of `node`. `heard` is its sender, if it is gossip.
    pub fn on_input(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, heard: Option<NodeId>) {
        let Some(open) = self.open.get_mut(&node) else {
            return;
        };
        let process = snapshot.process(node);
        if let Some(period) = self.periods.get_mut(&open.store).and_then(|all| all.last_mut()) {
            period.last_commit = process.disk.log.written();
        }

        open.heard.extend(heard);
        let mut members = snapshot.remaining().map(|member| member.config.node);
        if process.disk.hints() > 0 || members.any(|member| !open.heard.contains(&member)) {
            open.unchecked_ns = snapshot.at_ns;
        }

        let grace_ns = GRACE_GOSSIP_INTERVALS * process.config.gossip_interval.as_nanos() as u64;
        if snapshot.at_ns > open.unchecked_ns + grace_ns {
            self.open.remove(&node);
        }
    }

    /// Called when a client sends a write with W = 1, which any node may coordinate.
    pub fn on_write_with_w1(&mut self) {
        for open in self.open.values() {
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
