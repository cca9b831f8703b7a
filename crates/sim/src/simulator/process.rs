//! Simulates the process of a node: the protocol core, its disk and its clocks.

use cartwheel_core::id::{NodeId, StoreId};
use cartwheel_core::membership::MemberStatus;
use cartwheel_core::replica::{Change, Update, UpdateError};
use cartwheel_core::ring::Ring;
use cartwheel_core::storage::{StorageCompletion, StorageError, StorageOp, StorageRequest, Ticket};
use cartwheel_core::time::Instant;
use cartwheel_core::version::Policy;
use cartwheel_core::{Config, Input, Key, Node, Outbox, RepairMechanisms, Status};

use super::device::{Device, latency_of};
use super::listings::indexer;
use super::{Event, NodeEvent, Simulator};
use crate::scenario::{Counter, Scenario, Span};
use crate::simulator::clock::Clock;
use crate::simulator::disk::Disk;
use crate::simulator::event_seeds::{DiskWork, EventPlace, Subject};
use crate::simulator::oracle::NodeStart;
use crate::simulator::streams::{Component, Draws, Stream, Streams};

/// The time for which a node is down after its disk has failed, and accepts no more updates.
const DISK_FAILURE_DOWNTIME: Span = Span::from_ms(500);

#[derive(Debug)]
pub(crate) struct Process {
    pub config: Config,
    /// Events that were scheduled for an earlier start are ignored.
    pub starts: u32,
    /// `None`: the node is down.
    pub node: Option<Node>,
    /// Founders exist from the beginning, spare nodes from their first start, and dead nodes not any more.
    pub exists: bool,
    pub disk: Disk,
    pub clock: Clock,
    store_ids: Stream,
    pub started_ns: u64,
    pub paused_until_ns: u64,
    /// The end of the latest crash or restart. It is 0 while the node runs.
    pub down_until_ns: u64,
    pub crash_loop_until_ns: u64,
    pub disk_errors: DiskErrors,
    /// Earlier copies of the disk, each with its time. Some faults replace the disk by one of them.
    pub copies: Vec<(u64, Disk)>,
    /// The queue of the disk, if the scenario simulates it as one device.
    pub(super) device: Device,
    /// The time at which the disk has applied all updates that were submitted so far.
    disk_free_at: u64,
    /// The time of the earliest scheduled timer event since the last start.
    timer_at: Option<u64>,
    /// The timeout of the node for which a timer event has been scheduled last.
    timer_for: Option<Instant>,
}

/// The errors of a disk. In each pair `(until_ns, one_in)`, one in `one_in` operations fails until the time `until_ns`.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct DiskErrors {
    pub reads: (u64, u32),
    pub writes: (u64, u32),
    pub syncs: (u64, u32),
}

impl DiskErrors {
    /// Returns the time since which reads and writes have not failed, or `None` if they can fail now.
    fn none_since(self, now_ns: u64) -> Option<u64> {
        let until_ns = self.reads.0.max(self.writes.0);
        (until_ns <= now_ns).then_some(until_ns)
    }

    pub fn end(&mut self, now_ns: u64) {
        self.reads.0 = self.reads.0.min(now_ns);
        self.writes.0 = self.writes.0.min(now_ns);
        self.syncs.0 = self.syncs.0.min(now_ns);
    }

    fn fails_sync(self, now_ns: u64, draws: impl FnOnce() -> Draws) -> bool {
        let (until_ns, one_in) = self.syncs;
        now_ns < until_ns && draws().below(u64::from(one_in)) == 0
    }

    /// Returns the counter for the error if `op` fails.
    fn fails_op(self, op: &StorageOp, now_ns: u64, draws: impl FnOnce() -> Draws) -> Option<Counter> {
        let ((until_ns, one_in), counter) = match op {
            StorageOp::Apply { .. } | StorageOp::SaveCluster { .. } => (self.writes, Counter::WriteErrors),
            // Hash trees are in memory, so reading them does not use the disk.
            StorageOp::TreeHashes { .. } => return None,
            _ => (self.reads, Counter::ReadErrors),
        };
        (now_ns < until_ns && draws().below(u64::from(one_in)) == 0).then_some(counter)
    }
}

fn attempt<T>(fails: bool, execute: impl FnOnce() -> T) -> Result<T, StorageError> {
    if fails { Err(StorageError::Failed) } else { Ok(execute()) }
}

/// Classifies `op` for its random numbers.
fn classify(op: &StorageOp) -> (DiskWork, Subject) {
    match op {
        StorageOp::Read { key } => (DiskWork::Read, Subject::key(key)),
        StorageOp::Apply { key, .. } => (DiskWork::Write, Subject::key(key)),
        StorageOp::ScanHints { home, .. } => (DiskWork::ScanHints, Subject::number(home.0 as u32)),
        StorageOp::TreeHashes { partition, .. } => (DiskWork::TreeHashes, Subject::number(partition.0)),
        StorageOp::LeafKeys { partition, .. } => (DiskWork::LeafKeys, Subject::number(partition.0)),
        StorageOp::ScanPartition { partition, .. } => (DiskWork::ScanPartition, Subject::number(partition.0)),
        StorageOp::ScanTombstones { .. } => (DiskWork::ScanTombstones, Subject::NONE),
        StorageOp::Names { .. } => (DiskWork::Names, Subject::NONE),
        StorageOp::SaveCluster { .. } => (DiskWork::SaveCluster, Subject::NONE),
        StorageOp::Occupied => (DiskWork::Occupied, Subject::NONE),
        StorageOp::Scan { .. } => (DiskWork::Scan, Subject::NONE),
    }
}

impl Process {
    pub fn new(index: u32, scenario: &Scenario, ring: Ring, streams: Streams) -> Self {
        let mut clock = streams.stream(Component::Clock { node: index });
        let offset_max = scenario.clock.offset_max.ns() / 1_000;
        let drift_max = u64::from(scenario.clock.drift_max_ppm) * 1_000;
        let mut store_ids = streams.stream(Component::Stores { node: index });
        Self {
            config: config(index, scenario, ring),
            starts: 0,
            node: None,
            exists: index < scenario.cluster.nodes,
            disk: Disk::new(StoreId(store_ids.bits()), scenario.cluster.partitions),
            clock: Clock {
                offset_us: clock.between(0, 2 * offset_max) as i64 - offset_max as i64,
                drift_ppb: clock.between(0, 2 * drift_max) as i64 - drift_max as i64,
                suspended_ns: 0,
                tick_us: (scenario.clock.tick.ns() / 1_000).max(1) as i64,
            },
            store_ids,
            started_ns: 0,
            paused_until_ns: 0,
            down_until_ns: 0,
            crash_loop_until_ns: 0,
            disk_errors: DiskErrors::default(),
            copies: Vec::new(),
            device: Device::default(),
            disk_free_at: 0,
            timer_at: None,
            timer_for: None,
        }
    }

    /// Returns the time since which the process has run without a pause, or `None` if it is down or paused.
    pub fn up_since(&self, now_ns: u64) -> Option<u64> {
        let is_up = self.node.is_some() && self.paused_until_ns <= now_ns;
        is_up.then(|| self.started_ns.max(self.paused_until_ns))
    }

    /// Returns `None` while the node is down.
    pub fn status(&self) -> Option<Status<'_>> {
        self.node.as_ref().map(Node::status)
    }

    pub fn is_gone(&self) -> bool {
        let own = self.status().and_then(|status| status.cluster().status(status.node()));
        !self.exists || own.is_some_and(MemberStatus::is_gone)
    }

    /// Checks whether the node runs and takes part in the cluster: it is not starting, and its disk is not an old copy.
    pub fn takes_part(&self, now_ns: u64) -> bool {
        let now = self.clock.read(now_ns).monotonic;
        self.status().is_some_and(|status| status.held_back(now).is_none())
    }

    /// Returns the time since which the process has run without a pause and without read or write errors.
    pub fn well_since(&self, now_ns: u64) -> Option<u64> {
        Some(self.up_since(now_ns)?.max(self.disk_errors.none_since(now_ns)?))
    }

    pub fn wipe_disk(&mut self) {
        self.disk = self.new_disk();
    }

    pub fn new_disk(&mut self) -> Disk {
        Disk::new(StoreId(self.store_ids.bits()), self.config.ring.partitions())
    }

    /// Returns the newest copy of the disk that was made at `at_ns` or earlier, or else the oldest copy.
    pub fn copy_of(&self, at_ns: u64) -> Option<Disk> {
        let taken_before = self.copies.iter().rev().find(|(taken, _)| *taken <= at_ns);
        taken_before.or(self.copies.first()).map(|(_, copy)| copy.clone())
    }
}

fn config(index: u32, scenario: &Scenario, ring: Ring) -> Config {
    let cluster = &scenario.cluster;
    Config {
        founders: (1..=u64::from(cluster.nodes)).map(NodeId).collect(),
        n: cluster.n,
        r: cluster.r.0,
        w: cluster.w.0,
        policy: if cluster.last_write_wins { Policy::LastWriteWins } else { Policy::KeepSiblings },
        request_timeout: cluster.request_timeout.duration(),
        replica_timeout: cluster.replica_timeout.duration(),
        forward_timeout: cluster.replica_timeout.duration(),
        suspect_after: cluster.suspect_after,
        probe_interval: cluster.hint_interval.duration(),
        hint_interval: cluster.hint_interval.duration(),
        anti_entropy_interval: cluster.anti_entropy_interval.duration(),
        past_entries_max: cluster.past_entries_max,
        hint_bytes_max: cluster.hint_bytes_max,
        siblings_bytes_max: cluster.siblings_bytes_max,
        digest_reply_bytes_min: Some(cluster.digest_reply_bytes_min.into()),
        swim_interval: cluster.swim_interval.duration(),
        gossip_interval: cluster.gossip_interval.duration(),
        start_wait: cluster.gossip_interval.duration(),
        handoff_interval: cluster.hint_interval.duration(),
        reap_after: (!cluster.reap_after.is_zero()).then(|| cluster.reap_after.duration()),
        background_latency_target: cluster.background_latency_target.0.map(Span::duration),
        background_window: cluster.background_window.duration(),
        background_rate_min: cluster.background_rate_min,
        background_rate_max: cluster.background_rate_max,
        background_pause_factor: cluster.background_pause_factor,
        healing: RepairMechanisms {
            anti_entropy: cluster.anti_entropy,
            read_repair: cluster.read_repair,
            hints: cluster.hints,
        },
        flaw: scenario.flaw,
        ..Config::new(NodeId(u64::from(index) + 1), ring)
    }
}

impl Simulator<'_> {
    pub(super) fn start(&mut self, node: u32) {
        let process = &mut self.processes[node as usize];
        if process.disk.has_lost_data {
            process.disk.renew_store(StoreId(process.store_ids.bits()));
            self.count(Counter::StoresRenewed);
            self.inform(|oracle, snapshot| oracle.on_store_renewed(snapshot, node));
        }
        let process = &mut self.processes[node as usize];
        let boot = process.disk.next_boot(self.streams.seed(Component::Boot { node, at_ns: self.now }));
        process.starts += 1;
        process.device = Device::default();
        process.disk_free_at = 0;
        (process.timer_at, process.timer_for) = (None, None);
        process.started_ns = self.now;
        process.paused_until_ns = 0;
        process.down_until_ns = 0;
        let start =
            NodeStart { store: boot.store, boot: boot.number, continuous_since: boot.continuous_since };
        self.oracle.on_start(node, start);
        self.record(|recorder, snapshot| recorder.record_start(snapshot, node, boot.number));
        let process = &mut self.processes[node as usize];
        let now = process.clock.read(self.now);
        let mut outbox = Outbox::new();
        let core = Node::new(process.config.clone(), boot.clone(), now, &mut outbox);
        if let Some(listener) = &mut self.listener {
            let (config, boot, outputs) = (&process.config, &boot, outbox.outputs());
            listener(NodeEvent::Born { node, config, boot, now, outputs, next: core.next_timeout() });
        }
        process.node = Some(core);
        self.execute_outputs(node, &mut outbox);
        let commits = self.processes[node as usize].disk.log.written();
        self.handle(node, Input::Storage(StorageCompletion::Holds { commits }));
        if self.processes[node as usize].disk.log.known_synced() < commits {
            self.report_durable_commits(node);
        }
        self.schedule_timer(node);
    }

    fn report_durable_commits(&mut self, node: u32) {
        let commits = self.processes[node as usize].disk.log.known_synced();
        self.handle(node, Input::Storage(StorageCompletion::Holds { commits }));
    }

    /// Does nothing if an earlier timer event is scheduled already.
    pub(super) fn schedule_timer(&mut self, node: u32) {
        let process = &mut self.processes[node as usize];
        let Some(wanted) = process.node.as_ref().and_then(Node::next_timeout) else { return };
        // A suspended machine reaches its timeouts later, never earlier. So the scheduled event is still early enough.
        if process.timer_for.replace(wanted) == Some(wanted) {
            return;
        }
        let at = process.clock.true_time_of(wanted).max(self.now);
        if process.timer_at.is_none_or(|scheduled| at < scheduled) {
            process.timer_at = Some(at);
            self.queue.push(at, Event::Timer { node, start: process.starts });
        }
    }

    pub(super) fn on_timer(&mut self, node: u32, start: u32) {
        let process = &mut self.processes[node as usize];
        if process.starts != start || process.timer_at.is_none_or(|at| at > self.now) {
            return;
        }
        (process.timer_at, process.timer_for) = (None, None);
        let now = process.clock.read(self.now).monotonic;
        if process.node.as_ref().and_then(Node::next_timeout).is_some_and(|wanted| wanted <= now) {
            self.handle(node, Input::Timeout);
        } else {
            self.schedule_timer(node);
        }
    }

    pub(super) fn disk_draws(&mut self, node: u32, work: DiskWork, subject: Subject) -> Draws {
        self.event_seeds.seed(self.now, EventPlace::Disk { node, work }, subject).draws()
    }

    pub(super) fn storage_draws(&mut self, node: u32, op: &StorageOp) -> Draws {
        let (work, subject) = classify(op);
        self.disk_draws(node, work, subject)
    }

    /// Schedules the execution of a storage request. Only updates wait for each other, unless the disk is one device.
    #[inline(always)]
    pub(super) fn submit(&mut self, node: u32, request: StorageRequest) {
        if self.scenario.disk.device.is_some() {
            return self.enqueue(node, request);
        }
        let took =
            latency_of(&self.scenario.disk, &request.op).sample(&mut self.storage_draws(node, &request.op));
        let process = &mut self.processes[node as usize];
        let at = if let StorageOp::Apply { .. } = request.op {
            process.disk_free_at = process.disk_free_at.max(self.now) + took;
            process.disk_free_at
        } else {
            self.now + took
        };
        self.queue.push(at, Event::Storage { node, start: process.starts, request });
    }

    pub(super) fn on_storage(&mut self, node: u32, start: u32, request: StorageRequest) {
        let process = &self.processes[node as usize];
        if process.starts != start || process.node.is_none() {
            return;
        }
        let StorageRequest { ticket, op } = request;
        let (errors, (_, subject)) = (process.disk_errors, classify(&op));
        let error = errors.fails_op(&op, self.now, || self.disk_draws(node, DiskWork::Fail, subject));
        error.into_iter().for_each(|counter| self.count(counter));
        let fails = error.is_some();
        let disk = &mut self.processes[node as usize].disk;
        let completion = match op {
            StorageOp::Read { key } => {
                let result = attempt(fails, || disk.load(&key)).flatten();
                StorageCompletion::Read { ticket, result }
            }
            StorageOp::ScanHints { home, after, limit } => {
                let result = attempt(fails, || disk.scan_hints(home, after.as_ref(), limit));
                StorageCompletion::Hints { ticket, result }
            }
            StorageOp::TreeHashes { partition, nodes } => {
                let result = attempt(fails, || disk.tree_hashes(partition, &nodes));
                StorageCompletion::TreeHashes { ticket, result }
            }
            StorageOp::LeafKeys { partition, leaves } => {
                let result = attempt(fails, || disk.leaf_keys(partition, &leaves));
                StorageCompletion::LeafKeys { ticket, result }
            }
            StorageOp::ScanPartition { partition, after, limit } => {
                let result = attempt(fails, || disk.scan_partition(partition, after.as_ref(), limit));
                StorageCompletion::Page { ticket, result }
            }
            StorageOp::ScanTombstones { after, limit } => {
                let result = attempt(fails, || disk.scan_tombstones(after.as_ref(), limit));
                StorageCompletion::Page { ticket, result }
            }
            StorageOp::Occupied => {
                StorageCompletion::Occupied { ticket, result: attempt(fails, || disk.occupied()) }
            }
            StorageOp::Scan { scan } => {
                StorageCompletion::Found { ticket, result: attempt(fails, || disk.scan(&scan, indexer)) }
            }
            StorageOp::Names { keys } => {
                let result = attempt(fails, || keys.iter().map(|key| disk.name(key)).collect());
                StorageCompletion::Names { ticket, result }
            }
            StorageOp::SaveCluster { cluster } => {
                StorageCompletion::Saved { ticket, result: attempt(fails, || disk.cluster = Some(cluster)) }
            }
            StorageOp::Apply { key, update } => {
                let result = attempt(fails, || self.apply(node, ticket, &key, &update)).flatten();
                StorageCompletion::Applied { ticket, result }
            }
        };
        self.finish_job(node);
        self.handle(node, Input::Storage(completion));
    }

    fn apply(
        &mut self,
        node: u32,
        ticket: Ticket,
        key: &Key,
        update: &Update,
    ) -> Result<Result<Change, UpdateError>, StorageError> {
        let disk = &mut self.processes[node as usize].disk;
        if disk.is_damaged(key) && !matches!(update, Update::Salvage { .. }) {
            return Err(StorageError::Corrupt);
        }
        let before = disk.read(key).clone();
        let result = disk.apply(ticket, key, update);
        if let Ok(change) = &result {
            self.inform(|oracle, snapshot| oracle.on_update(snapshot, node, key, update, &before, change));
        }
        self.record(|recorder, snapshot| recorder.record_update(snapshot, node, key, update, &result));
        self.begin_sync(node);
        Ok(result)
    }

    pub(super) fn begin_sync(&mut self, node: u32) {
        if self.scenario.disk.device.is_some() {
            return self.enqueue_sync(node);
        }
        if self.write_batch(node) {
            let start = self.processes[node as usize].starts;
            let took =
                self.scenario.disk.sync.sample(&mut self.disk_draws(node, DiskWork::Sync, Subject::NONE));
            self.schedule(took, Event::Synced { node, start });
        }
    }

    /// Returns whether a sync of the batch has to be scheduled.
    pub(super) fn write_batch(&mut self, node: u32) -> bool {
        let written = self.processes[node as usize].disk.log.write();
        written.unwrap_or_else(|_| {
            self.crash(node, DISK_FAILURE_DOWNTIME);
            false
        })
    }

    pub(super) fn on_synced(&mut self, node: u32, start: u32) {
        let process = &self.processes[node as usize];
        if process.starts != start || process.node.is_none() {
            return;
        }
        let errors = process.disk_errors;
        let fails = errors.fails_sync(self.now, || self.disk_draws(node, DiskWork::Fail, Subject::NONE));
        if fails {
            self.count(Counter::SyncErrors);
        }
        let Ok(through) = self.processes[node as usize].disk.log.sync(fails) else {
            return self.crash(node, DISK_FAILURE_DOWNTIME);
        };
        self.finish_job(node);
        if let Some(through) = through {
            if self.scenario.disk.device.is_none() {
                self.begin_sync(node);
            }
            self.report_durable_commits(node);
            self.handle(node, Input::Storage(StorageCompletion::Synced { through }));
        }
    }
}
