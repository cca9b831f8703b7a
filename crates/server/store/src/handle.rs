//! Starting a store's workers, routing requests to their queues, and stopping them.

pub mod inspector;

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{self, SendError, Sender};
use std::thread::JoinHandle;

use cartwheel_core::ring::{Partition, Token};
use cartwheel_core::storage::{StorageCompletion, StorageOp, StorageRequest, Ticket};

use crate::database::Gaps;
use crate::directory::boot::BootFile;
use crate::engine::completions::{Completions, failed_update};
use crate::engine::read_ahead::Task;
use crate::engine::{Engine, TreeBuilder, scrub};
use crate::error::CloseError;
use crate::handle::inspector::Inspector;
use crate::lifecycle::open::OpenedStore;
use crate::system::queue::Queue;
use crate::system::threads;
use crate::worker::cancellations::Cancellations;
use crate::worker::committer::{Committer, QueuedUpdate};
use crate::worker::{Job, Worker, WorkerState};

/// The most reads in flight. SSDs and network disks need dozens to reach their full speed.
const READERS: usize = 64;
const LISTERS: usize = 8;

/// A running store. Each of its queues has its own threads, unless the caller drives the workers itself.
///
/// [`close`](Self::close) stops the store cleanly. Dropping the handle instead rejects all queued requests
/// and waits for the threads, but leaves no clean-stop marker, so the next start is treated as following a
/// crash.
pub struct StoreHandle {
    queues: Option<Queues>,
    threads: Vec<JoinHandle<()>>,
    /// The workers, if the caller runs them step by step.
    stepped: Vec<Worker>,
    /// Wakes a caller that runs the workers step by step. Called when a request is queued and when the queues
    /// are closed.
    wake: Option<Box<dyn Fn() + Send + Sync>>,
    completions: Completions,
    cancellations: Arc<Cancellations>,
    engine: Arc<Engine>,
    boot: BootFile,
}

struct Queues {
    updates: Sender<Vec<QueuedUpdate>>,
    reads: Arc<Queue<Task>>,
    /// Background work (scans and Merkle trees), which can be slow and must not delay reads.
    scans: Arc<Queue<Task>>,
    /// Listings and the checks before reaping can also be slow, but others are waiting for them.
    listings: Arc<Queue<Task>>,
    /// Each save of the cluster state waits for the disk. One thread keeps them in order.
    saves: Arc<Queue<Task>>,
}

impl Drop for Queues {
    fn drop(&mut self) {
        for queue in [&self.reads, &self.scans, &self.listings, &self.saves] {
            queue.close();
        }
    }
}

impl OpenedStore {
    /// Starts the threads, for a ring of `partitions` partitions. The threads call `completions` with their
    /// results, possibly concurrently, and block until it returns, so it should do nothing but forward them
    /// to an unbounded queue.
    ///
    /// The Merkle trees are built in the background. Requests for a tree's hashes fail until it is complete,
    /// and can then be retried.
    pub fn start(
        self,
        partitions: u32,
        completions: impl Fn(Vec<StorageCompletion>) + Send + Sync + 'static,
    ) -> io::Result<StoreHandle> {
        let (mut handle, states) = StoreHandle::create(self, partitions, Arc::new(completions));

        let engine = Arc::clone(&handle.engine);
        let boot = handle.boot;
        let completions = Arc::clone(&handle.completions);
        engine.scrub.expect_thread();
        // If a thread fails to start, dropping the handle stops the earlier ones.
        handle.spawn("store-scrub", move || scrub::run(&engine, &boot, &completions))?;
        for state in states.into_iter().flatten() {
            handle.spawn(state.name, move || state.run())?;
        }
        Ok(handle)
    }

    /// Starts the store without threads. Unlike with [`start`](Self::start), the caller runs the workers step
    /// by step, and must do so at least whenever the store calls `wake`. `wake` is called from within
    /// [`StoreHandle::submit`], so it should only forward the notification.
    pub fn start_stepped(
        self,
        partitions: u32,
        completions: impl Fn(Vec<StorageCompletion>) + Send + Sync + 'static,
        wake: impl Fn() + Send + Sync + 'static,
    ) -> (StoreHandle, Vec<Worker>) {
        let (mut handle, states) = StoreHandle::create(self, partitions, Arc::new(completions));
        // Without threads, one worker for each queue is enough.
        let workers: Vec<Worker> = states
            .into_iter()
            .filter_map(|mut pool| pool.pop())
            .map(Worker::new)
            .collect();
        handle.stepped.clone_from(&workers);
        handle.wake = Some(Box::new(wake));
        (handle, workers)
    }
}

impl StoreHandle {
    /// Creates the handle and the workers of each queue, which are not running yet.
    fn create(
        opened: OpenedStore,
        partitions: u32,
        completions: Completions,
    ) -> (Self, [Vec<WorkerState>; 5]) {
        let OpenedStore { engine, boot, .. } = opened;
        engine.create_trees(partitions);
        engine.db.resume_merges();
        completions(initial_completions(&engine, partitions));

        let (updates, to_apply) = mpsc::channel();
        let reads = Arc::clone(&engine.reads);
        let [scans, listings, saves]: [Arc<Queue<Task>>; 3] = Default::default();
        let committer = Committer::new(Arc::clone(&engine), Arc::clone(&completions));
        let cancellations = Arc::clone(&committer.cancellations);

        let worker = |name, job| WorkerState {
            name,
            engine: Arc::clone(&engine),
            completions: Arc::clone(&completions),
            job,
        };
        let pool = |name, queue, threads| {
            (0..threads)
                .map(|_| worker(name, Job::Read(Arc::clone(queue))))
                .collect()
        };
        let states = [
            vec![worker("store-commit", Job::Commit(Box::new(committer), to_apply))],
            pool("store-read", &reads, READERS),
            vec![worker(
                "store-scan",
                Job::Scan(TreeBuilder::default(), Arc::clone(&scans)),
            )],
            pool("store-list", &listings, LISTERS),
            pool("store-keep", &saves, 1),
        ];

        let queues = Some(Queues {
            updates,
            reads,
            scans,
            listings,
            saves,
        });
        let handle = Self {
            queues,
            threads: Vec::new(),
            stepped: Vec::new(),
            wake: None,
            completions,
            cancellations,
            engine,
            boot,
        };
        (handle, states)
    }

    /// Starts a thread. A panic leaves requests without a completion, so it fails the whole store.
    fn spawn(&mut self, name: &'static str, work: impl FnOnce() + Send + 'static) -> io::Result<()> {
        let engine = Arc::clone(&self.engine);
        let completions = Arc::clone(&self.completions);
        let fail = move || {
            engine.fence();
            completions(vec![StorageCompletion::SyncFailed]);
        };
        self.threads.push(threads::spawn(name, work, fail)?);
        Ok(())
    }

    /// Returns whether a thread that flushes or merges has panicked, without blocking. The store must then be
    /// reopened, but only its next sync would say so.
    pub fn has_lost_a_thread(&self) -> bool {
        self.engine.db.has_lost_a_thread()
    }

    /// Returns the completion of `request` if it needs no disk, like the read of a cached record. It then
    /// need not be submitted.
    pub fn read_cached(&self, StorageRequest { ticket, op }: &StorageRequest) -> Option<StorageCompletion> {
        if let StorageOp::MatchIndex(question) = op {
            return Some(StorageCompletion::Terms {
                ticket: *ticket,
                terms: question.terms(self.engine.indexing.indexer),
            });
        }

        let StorageOp::Read { key } = op else { return None };
        Some(StorageCompletion::Read {
            ticket: *ticket,
            result: Ok(self.engine.read_from_memory(key)?),
        })
    }

    /// Returns whether `request` may read a large record. After a start, that holds for every read from when the store
    /// finds the first such record until it has found all.
    pub fn may_read_large(&self, request: &StorageRequest) -> bool {
        let is_large = |key| self.engine.may_be_large(key) || self.engine.db.token_filter.may_lack_large();
        matches!(&request.op, StorageOp::Read { key } if is_large(key))
    }

    /// Queues a request without blocking. The core limits the number of queued requests.
    pub fn submit(&self, request: StorageRequest) {
        self.submit_all([request]);
    }

    /// Queues several requests, handing all updates to the committer together so that they can share one
    /// sync.
    pub fn submit_all(&self, requests: impl IntoIterator<Item = StorageRequest>) {
        // The queues are closed only when the handle is gone.
        let Some(queues) = &self.queues else { return };

        let requests = requests.into_iter();
        let mut updates = Vec::with_capacity(requests.size_hint().0);
        let mut reads = Vec::new();
        for StorageRequest { ticket, op } in requests {
            let queue = match op {
                StorageOp::Apply { key, update } => {
                    updates.push(QueuedUpdate { ticket, key, update });
                    continue;
                }
                StorageOp::Read { .. } => {
                    reads.push(Task::Request(StorageRequest { ticket, op }));
                    continue;
                }
                StorageOp::Scan { .. } | StorageOp::Names { .. } => &queues.listings,
                StorageOp::SaveCluster { .. } => &queues.saves,
                _ => &queues.scans,
            };
            queue.push_all([Task::Request(StorageRequest { ticket, op })]);
        }
        queues.reads.push_all(reads);

        // The committer only drops its queue if it panics.
        if !updates.is_empty()
            && let Err(SendError(updates)) = queues.updates.send(updates)
        {
            let mut failures = Vec::new();
            for update in &updates {
                if self.cancellations.take(update.ticket) {
                    failures.push(failed_update(update.ticket));
                }
            }
            (self.completions)(failures);
        }

        if let Some(wake) = &self.wake {
            wake();
        }
    }

    /// Fails a submitted update immediately, unless the committer has already taken it. This works even while
    /// the disk hangs.
    pub fn cancel(&self, ticket: Ticket) {
        if self.cancellations.cancel(ticket) {
            (self.completions)(vec![failed_update(ticket)]);
        }
    }

    /// Returns how many bytes others must leave free on the disk for the store to accept writes.
    pub fn free_min(&self) -> u64 {
        self.engine.db.free_min()
    }

    /// Returns the path of a file or directory that was found deleted, moved, replaced or unmounted, without
    /// blocking. The store then rejects all requests.
    pub fn displaced_path(&self) -> Option<&Path> {
        self.engine.displaced_path()
    }

    pub fn trees_missing(&self) -> usize {
        self.engine.trees_missing()
    }

    pub fn inspector(&self) -> Inspector {
        Inspector(Arc::downgrade(&self.engine))
    }

    /// Stops the store cleanly: executes the queued requests, syncs, and leaves a marker for the next start.
    /// No marker is left if the store has failed, now or earlier.
    pub fn close(mut self) -> Result<(), CloseError> {
        self.join()?;
        if self.engine.is_fenced() || self.engine.sync().is_err() {
            return Err(CloseError::Failed);
        }

        let clean = BootFile {
            is_stopped: true,
            commits: self.engine.commits(),
            ..self.boot
        };
        clean
            .write(self.engine.data_directory())
            .map_err(CloseError::Marker)
    }

    /// Closes the queues, and waits until the workers have drained them.
    fn join(&mut self) -> Result<(), CloseError> {
        drop(self.queues.take());
        self.engine.scrub.close();
        self.engine.db.stop_background_work();
        for worker in &self.stepped {
            worker.finish();
        }
        if let Some(wake) = &self.wake {
            wake();
        }

        let mut result = Ok(());
        for thread in self.threads.drain(..) {
            if thread.join().is_err() {
                result = Err(CloseError::Panicked);
            }
        }
        result
    }
}

impl Drop for StoreHandle {
    fn drop(&mut self) {
        // A cleanly closed store is fenced too, so that a running backup stops and releases the directory.
        self.engine.fence();
        if self.queues.is_some() {
            // If a thread has panicked, it has already reported that.
            let _ = self.join();
        }
    }
}

/// Returns what a store reports when it starts: its commit count, the durable count if that is lower, and
/// any data that it has lost.
fn initial_completions(engine: &Engine, partitions: u32) -> Vec<StorageCompletion> {
    let found = engine.commits();
    let durable = engine.durable_commits();

    let mut completions = vec![StorageCompletion::Holds { commits: found }];
    if durable != found {
        completions.push(StorageCompletion::Holds { commits: durable });
    }
    if let Some(gaps) = Gaps::read(engine.path()) {
        completions.push(report_gaps(&gaps, partitions));
    }
    completions
}

fn report_gaps(gaps: &Gaps, partitions: u32) -> StorageCompletion {
    let partition_of = |token: &u64| Token(*token).partition(partitions).0;
    let lacking: BTreeSet<u32> = gaps
        .tokens
        .iter()
        .flat_map(|range| partition_of(range.start())..=partition_of(range.end()))
        .collect();
    StorageCompletion::Damaged {
        partitions: lacking.into_iter().map(Partition).collect(),
        may_hold_reaped: gaps.may_hold_reaped,
    }
}
