//! Simulates the process of a node: the protocol core, its disk and its clocks.

use std::collections::VecDeque;

use cartwheel_core::id::{NodeId, StoreId};
use cartwheel_core::membership::MemberStatus;
use cartwheel_core::replica::{Change, Update, UpdateError};
use cartwheel_core::ring::Ring;
use cartwheel_core::storage::{StorageCompletion, StorageError, StorageOp, StorageRequest, Ticket};
use cartwheel_core::time::Instant;
use cartwheel_core::version::Policy;
use cartwheel_core::{Config, Input, Key, Node, Outbox, RepairMechanisms, Status};

use super::device::{Device, latency_of};
use super::disk_errors::{DiskErrors, ErrorRate};
use super::{Event, NodeEvent, Simulator};
use crate::scenario::{Counter, Scenario, Span, Trigger};
use crate::simulator::clock::Clock;
use crate::simulator::disk::{Disk, Limits};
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
    /// The time at which the updates that wait for a pause or a stall are due again.
    pub updates_resume_ns: u64,
    /// The end of the latest crash or restart. It is 0 while the node runs.
    pub down_until_ns: u64,
    pub crash_loop_until_ns: u64,
    pub disk_errors: DiskErrors,
    /// Earlier copies of the disk, each with its time. Some faults replace the disk by one of them.
    pub copies: Vec<(u64, Disk)>,
    /// The last copy of the disk that was made while the node was stopped, with its time.
    pub stopped_copy: Option<(u64, Disk)>,
    pub client_requests: u64,
    /// The reads and updates of records while clients work.
    pub disk_requests: u64,
    /// The queue of the disk, if the scenario simulates it as one device.
    pub(super) device: Device,
    /// The updates that the disk has yet to apply, in order.
    queued_updates: VecDeque<Ticket>,
    /// The time at which the disk has applied all updates that were submitted so far.
    disk_free_at: u64,
    /// The time of the earliest scheduled timer event since the last start.
    timer_at: Option<u64>,
    /// The timeout of the node for which a timer event has been scheduled last.
    timer_for: Option<Instant>,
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
        StorageOp::ScanExpired { .. } => (DiskWork::ScanExpired, Subject::NONE),
        StorageOp::Names { .. } => (DiskWork::Names, Subject::NONE),
        StorageOp::SaveCluster { .. } => (DiskWork::SaveCluster, Subject::NONE),
        StorageOp::Occupied => (DiskWork::Occupied, Subject::NONE),
        StorageOp::Scan { .. } => (DiskWork::Scan, Subject::NONE),
    }
}

impl Process {
    pub fn new(index: u32, scenario: &Scenario, config: &Config, streams: Streams) -> Self {
        let mut clock = streams.stream(Component::Clock { node: index });
        let offset_max = scenario.clock.offset_max.ns() / 1_000;
        let drift_max = u64::from(scenario.clock.drift_max_ppm) * 1_000;
        let mut store_ids = streams.stream(Component::Stores { node: index });
        Self {
            config: Config { node: NodeId(u64::from(index) + 1), ..config.clone() },
            starts: 0,
            node: None,
            exists: index < scenario.cluster.nodes,
            disk: Disk::new(StoreId(store_ids.bits()), scenario.cluster.partitions)
                .with_limits(Limits::of(&scenario.disk)),
            clock: Clock {
                offset_us: clock.between(0, 2 * offset_max) as i64 - offset_max as i64,
                drift_ppb: clock.between(0, 2 * drift_max) as i64 - drift_max as i64,
                suspended_ns: 0,
                tick_us: (scenario.clock.tick.ns() / 1_000).max(1) as i64,
            },
            store_ids,
            started_ns: 0,
            paused_until_ns: 0,
            updates_resume_ns: 0,
            down_until_ns: 0,
            crash_loop_until_ns: 0,
            disk_errors: DiskErrors::default(),
            copies: Vec::new(),
            stopped_copy: None,
            client_requests: 0,
            disk_requests: 0,
            device: Device::default(),
            queued_updates: VecDeque::new(),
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

    /// Returns the time since which the process has run without a pause and without errors or stalls of its disk.
    pub fn well_since(&self, now_ns: u64) -> Option<u64> {
        Some(self.up_since(now_ns)?.max(self.disk_errors.none_since(now_ns)?))
    }

    /// Returns the disk and all copies of it that a fault can put back.
    pub fn disks(&self) -> impl Iterator<Item = &Disk> {
        let copies = self.copies.iter().chain(&self.stopped_copy).map(|(_, copy)| copy);
        self.exists.then_some(&self.disk).into_iter().chain(copies)
    }

    pub fn wipe_disk(&mut self) {
        self.disk = self.new_disk();
    }

    /// Removes an update from the queue, if at least `ahead` others are before it.
    fn take_update(&mut self, ticket: Ticket, ahead: usize) -> Option<Ticket> {
        let at = self.queued_updates.binary_search(&ticket).ok().filter(|at| *at >= ahead)?;
        self.queued_updates.remove(at)
    }

    pub fn new_disk(&mut self) -> Disk {
        Disk::new(StoreId(self.store_ids.bits()), self.config.ring.partitions()).with_limits(self.disk.limits)
    }

    /// Returns the newest copy of the disk that was made at `at_ns` or earlier, or else the oldest copy.
    pub fn copy_of(&self, at_ns: u64) -> Option<Disk> {
        let taken_before = self.copies.iter().rev().find(|(taken, _)| *taken <= at_ns);
        taken_before.or(self.copies.first()).map(|(_, copy)| copy.clone())
    }
}

/// Returns the settings of the first node. Those of the others differ only in the id.
pub(super) fn config(scenario: &Scenario, ring: Ring) -> Config {
    let cluster = &scenario.cluster;
    Config {
        founders: (1..=u64::from(cluster.nodes)).map(NodeId).collect(),
        shares: scenario.founders_shares(),
        n: cluster.n,
        r: cluster.r.0,
        w: cluster.w.0,
        policy: if cluster.last_write_wins { Policy::LastWriteWins } else { Policy::KeepSiblings },
        read_policy: scenario.read_policy(),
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
        data_type_bytes_max: cluster.data_type_bytes_max,
        digest_reply_bytes_min: Some(cluster.digest_reply_bytes_min.into()),
        swim_interval: cluster.swim_interval.duration(),
        gossip_interval: cluster.gossip_interval.duration(),
        start_wait: cluster.gossip_interval.duration(),
        handoff_interval: cluster.hint_interval.duration(),
        expiry_interval: scenario.expiry.as_ref().map(|_| std::time::Duration::from_secs(1)),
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
        ..Config::new(NodeId(1), ring)
    }
}

impl Simulator<'_> {
    /// The only founder would found another cluster on an empty disk. So an operator lists the other members in its place.
    fn list_other_members(&mut self) {
        let founder = self.processes[0].config.node;
        let saved = self.processes.iter().filter_map(|process| process.disk.cluster.as_ref());
        let Some(latest) = saved.max_by_key(|cluster| cluster.ring.version()) else { return };
        let mut listed: Vec<NodeId> = latest.active().filter(|node| *node != founder).collect();
        if listed.is_empty() {
            listed.push(founder);
        }
        let config = &mut self.processes[0].config;
        if listed != config.founders {
            config.ring = Ring::new(&listed, config.ring.partitions(), 1)
                .expect("the first ring had as many partitions");
            config.founders = listed;
        }
    }

    pub(super) fn start(&mut self, node: u32) {
        if node == 0 && self.scenario.cluster.nodes == 1 {
            self.list_other_members();
        }
        let process = &mut self.processes[node as usize];
        if process.disk.has_lost_data {
            let uncovered = process.disk.repair(StoreId(process.store_ids.bits()), self.scenario.flaw);
            self.count(Counter::StoresRenewed);
            for key in &uncovered {
                self.count(Counter::UncoveredValuesRemoved);
                self.inform(|oracle, snapshot| oracle.on_key_lost(snapshot, node, key));
            }
            self.inform(|oracle, snapshot| oracle.on_store_renewed(snapshot, node));
        }
        let process = &mut self.processes[node as usize];
        let boot = process.disk.next_boot(self.streams.seed(Component::Boot { node, at_ns: self.now }));
        process.starts += 1;
        process.queued_updates.clear();
        process.device = Device::default();
        process.disk_free_at = 0;
        (process.timer_at, process.timer_for) = (None, None);
        process.started_ns = self.now;
        (process.paused_until_ns, process.updates_resume_ns) = (0, 0);
        process.down_until_ns = 0;
        let start =
            NodeStart { store: boot.store, boot: boot.number, continuous_since: boot.continuous_since };
        self.oracle.on_start(node, start);
        self.meter.on_start(node);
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
        self.update_ring(node);
        self.execute_outputs(node, &mut outbox);
        let commits = self.processes[node as usize].disk.log.written();
        self.handle(node, Input::Storage(StorageCompletion::Holds { commits }));
        if let Some(gaps) = &self.processes[node as usize].disk.gaps {
            self.handle(node, Input::Storage(gaps.report()));
        }
        if self.processes[node as usize].disk.log.known_synced() < commits {
            self.report_durable_commits(node);
        }
        self.schedule_timer(node);
        self.on_trigger(node, Trigger::Started);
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
        let is_counted =
            matches!(request.op, StorageOp::Read { .. } | StorageOp::Apply { .. }) && self.is_fault_phase();
        self.processes[node as usize].disk_requests += u64::from(is_counted);
        if let StorageOp::Apply { .. } = request.op {
            self.processes[node as usize].queued_updates.push_back(request.ticket);
        }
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
        let process = &mut self.processes[node as usize];
        if process.starts != start || process.node.is_none() {
            return;
        }
        let StorageRequest { ticket, op } = request;
        if matches!(op, StorageOp::Apply { .. }) && process.take_update(ticket, 0).is_none() {
            return self.finish_job(node);
        }
        let rate = process.disk_errors.rate_of(&op);
        let fails = self.fails(node, rate, classify(&op).1);
        let completion = match op {
            StorageOp::Apply { key, update } if !fails => {
                StorageCompletion::Applied { ticket, result: self.apply(node, ticket, &key, &update) }
            }
            StorageOp::Scan { scan } if !fails && let Some(host) = &self.host => StorageCompletion::Found {
                ticket,
                result: Ok(self.processes[node as usize].disk.scan(&scan, host.indexer)),
            },
            op => self.processes[node as usize].disk.execute(ticket, op, fails),
        };
        self.finish_job(node);
        self.handle(node, Input::Storage(completion));
    }

    /// Lets an update fail at once, unless it is the one on which the disk hangs. The real store cannot take that one back either.
    pub(super) fn cancel_update(&mut self, node: u32, start: u32, ticket: Ticket) {
        let process = &mut self.processes[node as usize];
        if process.starts == start && process.take_update(ticket, 1).is_some() {
            let result = Err(StorageError::Failed);
            self.handle(node, Input::Storage(StorageCompletion::Applied { ticket, result }));
        }
    }

    /// Decides whether an operation of the disk fails, and counts it if so.
    fn fails(&mut self, node: u32, (rate, counter): (ErrorRate, Counter), subject: Subject) -> bool {
        let fails = self.now < rate.until_ns
            && self.disk_draws(node, DiskWork::Fail, subject).below(rate.one_in.into()) == 0;
        if let Some(origin) = rate.origin.filter(|_| fails) {
            self.count(counter);
            self.fault_log.note(origin, Ok(()));
        }
        fails
    }

    fn apply(
        &mut self,
        node: u32,
        ticket: Ticket,
        key: &Key,
        update: &Update,
    ) -> Result<Result<Change, UpdateError>, StorageError> {
        let disk = &mut self.processes[node as usize].disk;
        let before = disk.read(key).clone();
        let result = disk.try_apply(ticket, key, update).inspect_err(|error| {
            if *error == StorageError::Failed {
                self.count(Counter::RecordsTooLarge);
            }
        })?;
        if let Ok(change) = &result {
            self.inform(|oracle, snapshot| oracle.on_update(snapshot, node, key, update, &before, change));
            self.note_stored_state(node, key, &change.siblings);
        }
        self.record(|recorder, snapshot| {
            recorder.record_update(snapshot, node, (key, &before), update, &result);
        });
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
        let written = self.processes[node as usize].disk.write_batch();
        written.unwrap_or_else(|_| {
            _ = self.crash(node, DISK_FAILURE_DOWNTIME);
            false
        })
    }

    pub(super) fn on_synced(&mut self, node: u32, start: u32) {
        let process = &self.processes[node as usize];
        if process.starts != start || process.node.is_none() {
            return;
        }
        let fails = self.fails(node, (process.disk_errors.syncs, Counter::SyncErrors), Subject::NONE);
        let Ok(through) = self.processes[node as usize].disk.log.sync(fails) else {
            _ = self.crash(node, DISK_FAILURE_DOWNTIME);
            return;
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
