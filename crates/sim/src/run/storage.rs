//! Execution of the nodes' storage requests on their disks, with latencies, errors and syncs.

use cartwheel_core::replica::UpdateError;
use cartwheel_core::storage::{StorageCompletion, StorageError, StorageOp, StorageRequest, Ticket};
use cartwheel_core::time::WallTime;
use cartwheel_core::{Change, Input, Key, Update};

use crate::oracles::evidence::excuses::KeyFact;
use crate::oracles::evidence::limits::is_too_large;
use crate::oracles::facts::Applied;
use crate::report::states::State;
use crate::run::Simulator;
use crate::run::faults::target::FaultTarget;
use crate::scenario::Span;
use crate::scenario::counter::Counter;
use crate::streams::Draws;
use crate::util::index::NodeIndex;
use crate::world::disk::device::{Job, Work, latency_of};
use crate::world::disk::errors::ErrorRate;
use crate::world::disk::indexer;
use crate::world::event_queue::event_seeds::{DiskWork, Subject};
use crate::world::event_queue::{Event, EventQueue};

/// How long a node stays down after its disk has failed and stopped accepting updates.
const DISK_FAILURE_DOWNTIME: Span = Span::from_ms(500);

impl Simulator<'_> {
    /// Schedules a storage request. Only updates queue behind each other, unless the disk is simulated as a
    /// single device.
    #[inline(always)]
    pub fn submit(&mut self, node: NodeIndex, request: StorageRequest) {
        if let StorageOp::MatchIndex(_) = request.op {
            let start = self.nodes[node].starts;
            self.queue
                .schedule_at(self.queue.now(), Event::Storage { node, start, request });
            return;
        }

        let is_counted = matches!(request.op, StorageOp::Read { .. } | StorageOp::Apply { .. })
            && self.queue.is_fault_phase()
            && self.clients.statistics.is_measuring(self.queue.now());
        if is_counted {
            self.nodes[node].disk_requests += 1;
        }

        if let StorageOp::Apply { .. } = request.op {
            self.nodes[node].queued_updates.push_back(request.ticket);
        }
        if self.scenario.disk.device.is_some() {
            self.nodes[node].device.enqueue(request);
            self.start_next_job(node);
        } else {
            self.schedule_storage(node, request);
        }
    }

    /// Schedules a request on a disk that is not a single device. There, only updates wait for each other.
    #[inline(always)]
    fn schedule_storage(&mut self, node: NodeIndex, request: StorageRequest) {
        let is_update = matches!(request.op, StorageOp::Apply { .. });
        let mut draws = storage_draws(&mut self.queue, node, &request.op);
        let took = latency_of(&self.scenario.disk, &request.op).sample(&mut draws);
        let mut begins_ns = self.queue.now();
        if is_update {
            begins_ns = begins_ns.max(self.nodes[node].disk_free_at);
        }
        let took = self.disk_speeds.took_ns(node.number(), begins_ns, took);
        self.oracle.evidence.excuses.on_disk_work(
            self.queue.now(),
            node,
            Some(&request.op),
            begins_ns - self.queue.now(),
            took,
        );

        let process = &mut self.nodes[node];
        if let StorageOp::Read { .. } = request.op {
            process.read_took_ns = took;
            // A real read may see the record as it was when the read began, even if a later update completes
            // first. So half of the reads get their result now, and deliver it after their latency.
            if draws.one_in(2) {
                let completion = process.disk.execute(request.ticket, request.op.clone(), false);
                process.early_reads.push((request.ticket, completion));
            }
        }

        let at = begins_ns + took;
        if is_update {
            process.disk_free_at = at;
        }
        self.queue.schedule_at(
            at,
            Event::Storage {
                node,
                start: process.starts,
                request,
            },
        );
    }

    /// Executes a storage request whose latency has passed, and passes the result to the core.
    pub fn on_storage(&mut self, node: NodeIndex, start: u32, request: StorageRequest) {
        let process = &mut self.nodes[node];
        if !process.runs_since(start) {
            return;
        }

        let StorageRequest { ticket, op } = request;
        self.oracle
            .evidence
            .excuses
            .queues
            .on_completed(self.queue.now(), node, ticket);
        if let StorageOp::MatchIndex(question) = op {
            let terms = question.terms(self.host.as_ref().map_or(indexer, |host| host.indexer));
            self.handle(node, Input::Storage(StorageCompletion::Terms { ticket, terms }));
            return;
        }
        if let StorageOp::Apply { .. } = op {
            let is_cancelled = process.take_update(ticket, 0).is_none();
            if is_cancelled {
                self.finish_job(node);
                return;
            }
        }

        let early_read = process
            .early_reads
            .extract_if(.., |(read, _)| *read == ticket)
            .next();
        let rate = process.disk_errors.rate_of(&op);
        let (_, subject) = classify(&op);
        let fails = self.fails(node, rate, subject);
        let completion = if fails {
            self.nodes[node].disk.execute(ticket, op, fails)
        } else if let (StorageOp::Read { .. }, Some((_, completion))) = (&op, early_read) {
            completion
        } else {
            self.execute_on_disk(node, ticket, op)
        };
        if let Some(error) = error_of(&completion)
            && (fails || error == StorageError::Corrupt)
        {
            self.oracle
                .evidence
                .excuses
                .on_disk_fault(node, self.queue.now(), self.queue.now());
        }

        self.finish_job(node);
        self.report_own_load(node);
        self.handle(node, Input::Storage(completion));
    }

    /// Executes a request into which no error is injected.
    #[inline(always)]
    fn execute_on_disk(&mut self, node: NodeIndex, ticket: Ticket, op: StorageOp) -> StorageCompletion {
        match op {
            StorageOp::Apply { key, update } => StorageCompletion::Applied {
                ticket,
                result: self.apply(node, ticket, &key, &update),
            },
            StorageOp::Scan { scan } if let Some(host) = &self.host => StorageCompletion::Found {
                ticket,
                result: Ok(self.nodes[node].disk.scan(&scan, host.indexer)),
            },
            // An application's values may keep expiring for days, so their homes would never agree. Reads
            // still hide them.
            StorageOp::ScanExpired { limit, .. } if self.host.is_some() && !self.queue.is_fault_phase() => {
                let op = StorageOp::ScanExpired {
                    now: WallTime(0),
                    stamped_by: WallTime(0),
                    limit,
                };
                self.nodes[node].disk.execute(ticket, op, false)
            }
            op => self.nodes[node].disk.execute(ticket, op, false),
        }
    }

    /// Fails an update immediately, unless it is the one that the disk is stuck on. The real store cannot
    /// cancel that one either.
    pub fn cancel_update(&mut self, node: NodeIndex, start: u32, ticket: Ticket) {
        let process = &mut self.nodes[node];
        if process.starts == start && process.take_update(ticket, 1).is_some() {
            self.oracle
                .evidence
                .excuses
                .queues
                .on_completed(self.queue.now(), node, ticket);
            let result = Err(StorageError::Failed);
            self.handle(
                node,
                Input::Storage(StorageCompletion::Applied { ticket, result }),
            );
        }
    }

    /// Decides whether a disk operation fails, and counts it if so.
    fn fails(&mut self, node: NodeIndex, (rate, counter): (ErrorRate, Counter), subject: Subject) -> bool {
        if self.queue.now() >= rate.until_ns {
            return false;
        }

        let mut draws = self.queue.disk_draws(node, DiskWork::Fail, subject);
        let fails = draws.one_in(rate.one_in.into());
        if fails && let Some(origin) = rate.origin {
            self.meter.count(counter);
            self.faults.log.note(origin, Ok(()));
        }
        fails
    }

    fn apply(
        &mut self,
        node: NodeIndex,
        ticket: Ticket,
        key: &Key,
        update: &Update,
    ) -> Result<Result<Change, UpdateError>, StorageError> {
        let disk = &mut self.nodes[node].disk;
        let before = disk.read(key).clone();
        let applied = disk.try_apply(ticket, key, update);
        if let Err(StorageError::Failed) = applied {
            self.meter.count(Counter::RecordsTooLarge);
            self.oracle
                .evidence
                .excuses
                .note(self.queue.now(), key, KeyFact::TooLarge);
        }
        let result = applied?;

        if let Ok(change) = &result {
            if self.host.is_some()
                && let Some(bytes) = self.nodes[node].disk.log.last_data_type_bytes()
            {
                *self.meter.data_type_journal_bytes.get_or_insert(0) += bytes;
            }
            if self.nodes[node].disk.log.ends_with_delta() {
                self.note_state(node, State::LargeValueChanged, None);
            }
            let applied = Applied {
                key,
                update,
                before: &before,
                change,
            };
            self.inform(|oracle, snapshot| oracle.on_update(snapshot, node, &applied));
            self.checkpoints.note_stored_state(
                self.queue.now(),
                &self.clients,
                &mut self.oracle,
                node,
                key,
                &change.siblings,
            );
        } else if let Some(write) = update.write()
            && is_too_large(&self.scenario.cluster, &self.nodes[node].disk, key, update)
        {
            self.oracle
                .evidence
                .excuses
                .too_large
                .insert(write.request, self.queue.now());
        }

        self.record(|recorder, snapshot| {
            recorder.record_update(snapshot, node, key, &before, update, &result);
        });
        self.begin_sync(node);
        Ok(result)
    }

    pub fn begin_sync(&mut self, node: NodeIndex) {
        if self.scenario.disk.device.is_some() {
            self.nodes[node].device.enqueue_sync();
            self.start_next_job(node);
            return;
        }

        if self.write_batch(node) {
            let start = self.nodes[node].starts;
            let mut draws = self.queue.disk_draws(node, DiskWork::Sync, Subject::NONE);
            let took = self.scenario.disk.sync.sample(&mut draws);
            let took = self.disk_speeds.took_ns(node.number(), self.queue.now(), took);
            self.oracle
                .evidence
                .excuses
                .on_disk_work(self.queue.now(), node, None, 0, took);
            self.queue.schedule(took, Event::Synced { node, start });
        }
    }

    /// Writes a batch to the journal. Returns whether a sync must be scheduled.
    fn write_batch(&mut self, node: NodeIndex) -> bool {
        let Ok(needs_sync) = self.nodes[node].disk.write_batch() else {
            _ = self.crash(node, DISK_FAILURE_DOWNTIME);
            return false;
        };
        needs_sync
    }

    pub fn on_synced(&mut self, node: NodeIndex, start: u32) {
        let process = &self.nodes[node];
        if !process.runs_since(start) {
            return;
        }

        let errors = (process.disk_errors.syncs, Counter::SyncErrors);
        let fails = self.fails(node, errors, Subject::NONE);
        // The journal then writes the batch to a new file, whose sync can fail too.
        let fails_again = fails && self.fails(node, errors, Subject::number(1));
        if fails_again {
            _ = self.crash(node, DISK_FAILURE_DOWNTIME);
            return;
        }
        let Ok(through) = self.nodes[node].disk.log.sync(fails) else {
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

    pub fn report_durable_commits(&mut self, node: NodeIndex) {
        let commits = self.nodes[node].disk.log.known_synced();
        self.handle(node, Input::Storage(StorageCompletion::Holds { commits }));
    }

    fn finish_job(&mut self, node: NodeIndex) {
        self.nodes[node].device.is_busy = false;
        self.start_next_job(node);
    }

    /// Starts the next job of a disk that is simulated as a single device, if it is idle.
    fn start_next_job(&mut self, node: NodeIndex) {
        let disk_spec = &self.scenario.disk;
        let Some(spec) = &disk_spec.device else { return };
        let start = self.nodes[node].starts;

        while let Some(job) = self.nodes[node].device.next_job() {
            let (took, event) = match job {
                Job::Request(request) => {
                    // A cancelled update takes no time.
                    let queued = &self.nodes[node].queued_updates;
                    let is_update = matches!(request.op, StorageOp::Apply { .. });
                    if is_update && queued.binary_search(&request.ticket).is_err() {
                        continue;
                    }

                    let work = Work::of(&self.nodes[node].disk, &request.op);
                    let mut draws = storage_draws(&mut self.queue, node, &request.op);
                    let latency = latency_of(disk_spec, &request.op);
                    let took = work.draw_duration_ns(spec, latency, &mut draws);
                    let request = *request;
                    (took, Event::Storage { node, start, request })
                }
                Job::Sync => {
                    if !self.write_batch(node) {
                        continue;
                    }
                    let mut draws = self.queue.disk_draws(node, DiskWork::Sync, Subject::NONE);
                    (disk_spec.sync.sample(&mut draws), Event::Synced { node, start })
                }
            };
            self.occupy_device(node, took, event);
        }
    }

    /// Keeps the device busy until `event`, for a job that takes `usual_ns` at the normal disk speed.
    fn occupy_device(&mut self, node: NodeIndex, usual_ns: u64, event: Event) {
        let took = self
            .disk_speeds
            .took_ns(node.number(), self.queue.now(), usual_ns);
        let op = if let Event::Storage { request, .. } = &event {
            Some(&request.op)
        } else {
            None
        };
        self.oracle
            .evidence
            .excuses
            .on_disk_work(self.queue.now(), node, op, 0, took);
        if let Some(StorageOp::Read { .. }) = op {
            self.nodes[node].read_took_ns = took;
        }

        self.nodes[node].device.is_busy = true;
        self.queue.schedule(took, event);
    }
}

fn error_of(completion: &StorageCompletion) -> Option<StorageError> {
    match completion {
        StorageCompletion::Applied { result, .. } => result.as_ref().err().copied(),
        StorageCompletion::Read { result, .. } => result.as_ref().err().copied(),
        StorageCompletion::Saved { result, .. } => result.as_ref().err().copied(),
        _ => None,
    }
}

fn storage_draws(queue: &mut EventQueue, node: NodeIndex, op: &StorageOp) -> Draws {
    let (work, subject) = classify(op);
    queue.disk_draws(node, work, subject)
}

/// Classifies `op`, for deriving its random numbers.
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
        StorageOp::Scan { .. } | StorageOp::MatchIndex(_) => (DiskWork::Scan, Subject::NONE),
    }
}
