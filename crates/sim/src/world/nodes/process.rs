//! The simulated process of a node: its protocol core, disk and clocks.

use std::collections::VecDeque;

use cartwheel_core::id::StoreId;
use cartwheel_core::membership::MemberStatus;
use cartwheel_core::storage::{StorageCompletion, StorageOp, Ticket};
use cartwheel_core::time::Instant;
use cartwheel_core::{Config, Node, Status};

use super::connections::Connections;
use crate::scenario::ClockSpec;
use crate::scenario::file::ScenarioFile;
use crate::streams::{Component, Stream, Streams};
use crate::util::index::NodeIndex;
use crate::world::clock::{Clock, PeerClocks};
use crate::world::disk::device::Device;
use crate::world::disk::errors::DiskErrors;
use crate::world::disk::{Disk, Limits};

/// One node and its machine, across all restarts.
#[derive(Debug)]
pub(crate) struct Process {
    pub config: Config,
    /// The start count. Events scheduled for an earlier start are ignored.
    pub starts: u32,
    /// The core, or `None` while the node is down.
    pub node: Option<Node>,
    /// Whether the node exists. Founding members exist from the beginning, spare nodes from their first
    /// start, and dead nodes do not.
    pub exists: bool,
    pub disk: Disk,
    pub clock: Clock,
    pub peer_clocks: PeerClocks,
    pub(crate) connections: Connections,
    pub(crate) store_ids: Stream,
    pub started_ns: u64,
    pub downtime: Downtime,
    /// When the updates held up by a pause or stall are due again.
    pub updates_resume_ns: u64,
    pub disk_errors: DiskErrors,
    /// Earlier copies of the disk, each with its time. Some faults replace the disk with one of them.
    pub copies: Vec<(u64, Disk)>,
    /// The last copy of the disk made while the node was stopped, with its time.
    pub stopped_copy: Option<(u64, Disk)>,
    pub client_requests: u64,
    /// The number of record reads and updates during the fault phase.
    pub disk_requests: u64,
    /// The disk's queue, if the scenario simulates it as a single device.
    pub device: Device,
    /// The service time of the latest record read.
    pub(crate) read_took_ns: u64,
    /// The updates that the disk has yet to apply, in order.
    pub(crate) queued_updates: VecDeque<Ticket>,
    /// The results of reads in flight that looked at their record when they began.
    pub(crate) early_reads: Vec<(Ticket, StorageCompletion)>,
    /// When the disk will have applied all updates submitted so far.
    pub(crate) disk_free_at: u64,
    /// The time of the earliest scheduled timer event since the last start.
    pub(crate) timer_at: Option<u64>,
    /// The node's timeout for which a timer event was last scheduled.
    pub(crate) timer_for: Option<Instant>,
}

impl Process {
    pub fn new(node: NodeIndex, scenario: &ScenarioFile, config: &Config, streams: Streams) -> Self {
        let mut clock_stream = streams.stream(Component::Clock { node: node.index() });
        let clock = draw_clock(&scenario.clock, &mut clock_stream);

        let mut store_ids = streams.stream(Component::Stores { node: node.index() });
        let limits = Limits::of(&scenario.disk, scenario.cluster.record_limits());
        let disk = Disk::new(StoreId(store_ids.bits()), scenario.cluster.partitions).with_limits(limits);

        let mut config = config.clone();
        config.node = node.id();

        Self {
            config,
            starts: 0,
            node: None,
            exists: node.index() < scenario.cluster.nodes,
            disk,
            clock,
            peer_clocks: PeerClocks::default(),
            connections: Connections::default(),
            store_ids,
            started_ns: 0,
            downtime: Downtime::default(),
            updates_resume_ns: 0,
            disk_errors: DiskErrors::default(),
            copies: Vec::new(),
            stopped_copy: None,
            client_requests: 0,
            disk_requests: 0,
            device: Device::default(),
            read_took_ns: 0,
            queued_updates: VecDeque::new(),
            early_reads: Vec::new(),
            disk_free_at: 0,
            timer_at: None,
            timer_for: None,
        }
    }

    /// Returns the time since which the process has run without a pause, or `None` if it is down or paused.
    pub fn up_since(&self, now_ns: u64) -> Option<u64> {
        let is_up = self.node.is_some() && self.downtime.paused_until_ns <= now_ns;
        is_up.then(|| self.started_ns.max(self.downtime.paused_until_ns))
    }

    /// Returns `None` while the node is down.
    pub fn status(&self) -> Option<Status<'_>> {
        self.node.as_ref().map(Node::status)
    }

    /// Returns whether the node has been running ever since its start with this number.
    pub fn runs_since(&self, start: u32) -> bool {
        self.starts == start && self.node.is_some()
    }

    /// Returns whether the node does not exist, or is running and knows that it is no longer a member.
    pub fn is_gone(&self) -> bool {
        let own = self
            .status()
            .and_then(|status| status.cluster().status(status.node()));
        !self.exists || own.is_some_and(MemberStatus::is_gone)
    }

    /// Returns whether the node is running and serving: it has finished starting, and its disk is not a stale
    /// copy.
    pub fn takes_part(&self, now_ns: u64) -> bool {
        let now = self.clock.read(now_ns).monotonic;
        self.status()
            .is_some_and(|status| status.held_back(now).is_none())
    }

    /// Returns the time since which the process has run without pauses, disk errors or disk stalls.
    pub fn well_since(&self, now_ns: u64) -> Option<u64> {
        Some(self.up_since(now_ns)?.max(self.disk_errors.none_since(now_ns)?))
    }

    /// Returns until when a pause or a stall holds up `op`, where `None` means a sync.
    pub(super) fn disk_blocked_until(&self, op: Option<&StorageOp>) -> u64 {
        self.downtime
            .paused_until_ns
            .max(self.disk_errors.stalled_until(op))
    }

    /// Returns the disk and all copies of it that a fault can restore.
    pub fn disks(&self) -> impl Iterator<Item = &Disk> {
        let copies = self.copies.iter().chain(&self.stopped_copy).map(|(_, copy)| copy);
        self.exists.then_some(&self.disk).into_iter().chain(copies)
    }

    pub(crate) fn reset_for_start(&mut self, now_ns: u64) {
        self.starts += 1;
        self.peer_clocks = PeerClocks::default();
        self.queued_updates.clear();
        self.early_reads.clear();
        self.device = Device::default();
        self.disk_free_at = 0;
        self.timer_at = None;
        self.timer_for = None;
        self.started_ns = now_ns;
        // A stop may have cut a suspension short, and the monotonic clock must advance from now on.
        self.clock.suspended_ns = self.clock.suspended_ns.min(now_ns);
        self.updates_resume_ns = 0;
        self.downtime.on_start();
    }

    pub fn wipe_disk(&mut self) {
        self.disk = self.new_disk();
    }

    /// Returns whether, by its own clock, a twelfth of the tombstone retention may have passed within the run.
    pub(crate) fn may_outlive_lease(&self, now_ns: u64) -> bool {
        let retention = self.config.tombstone_retention.unwrap_or_default();
        !self.config.has_original_disk
            && retention.as_nanos() / 12 <= u128::from(now_ns + 1_000 * self.clock.jumped_us)
    }

    /// Removes an update from the queue, if at least `ahead` others precede it.
    pub(crate) fn take_update(&mut self, ticket: Ticket, ahead: usize) -> Option<Ticket> {
        let index = self.queued_updates.binary_search(&ticket).ok()?;
        if index < ahead {
            return None;
        }
        self.queued_updates.remove(index)
    }

    pub fn new_disk(&mut self) -> Disk {
        Disk::new(StoreId(self.store_ids.bits()), self.config.ring.partitions()).with_limits(self.disk.limits)
    }

    /// Returns the newest copy of the disk made at or before `at_ns`, falling back to the oldest copy.
    pub fn copy_of(&self, at_ns: u64) -> Option<Disk> {
        // No real disk has records without a commit, so a node would take such a copy for empty.
        let is_only_preloaded =
            |copy: &Disk| copy.cluster.is_none() && copy.log.synced() == 0 && copy.keys().next().is_some();
        let mut copies = self.copies.iter().filter(|(_, copy)| !is_only_preloaded(copy));

        let taken_before = copies.clone().rfind(|(taken, _)| *taken <= at_ns);
        taken_before.or(copies.next()).map(|(_, copy)| copy.clone())
    }
}

/// Returns a clock whose offset and drift are uniformly distributed within the limits of `spec`.
fn draw_clock(spec: &ClockSpec, stream: &mut Stream) -> Clock {
    let offset_max_us = spec.offset_max.ns() / 1_000;
    let drift_max_ppb = u64::from(spec.drift_max_ppm) * 1_000;
    Clock {
        offset_us: stream.between(0, 2 * offset_max_us) as i64 - offset_max_us as i64,
        drift_ppb: stream.between(0, 2 * drift_max_ppb) as i64 - drift_max_ppb as i64,
        suspended_ns: 0,
        tick_us: (spec.tick.ns() / 1_000).max(1) as i64,
        jumped_us: 0,
    }
}

/// The times until which faults keep a process from running.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Downtime {
    /// When the latest crash or restart ends, or 0 while the node is running.
    pub down_until_ns: u64,
    pub paused_until_ns: u64,
    pub crash_loop_until_ns: u64,
}

impl Downtime {
    pub fn on_start(&mut self) {
        self.down_until_ns = 0;
        self.paused_until_ns = 0;
    }

    /// Returns whether a running process is neither paused nor in a crash loop.
    pub fn is_steady(&self, now_ns: u64) -> bool {
        self.paused_until_ns.max(self.crash_loop_until_ns) <= now_ns
    }
}
