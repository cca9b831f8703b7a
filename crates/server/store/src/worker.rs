//! The workers of a store. Either each has its own thread, or the caller runs all of them step by step.
//!
//! The two modes differ only in how they wait, so a simulated machine, which has no threads, runs the same
//! committer as a real node. If the caller runs the workers, the store notifies it whenever a request is
//! queued.

pub mod cancellations;
pub mod committer;
pub mod reader;

use std::sync::Arc;
use std::sync::mpsc::{Receiver, TryRecvError};

use cartwheel_core::storage::StorageCompletion;
use parking_lot::Mutex;

use crate::engine::completions::Completions;
use crate::engine::read_ahead::Task;
use crate::engine::{Engine, TreeBuilder};
use crate::system::queue::Queue;
use crate::worker::committer::{Committer, QueuedUpdate};

const TREE_RECORDS_PER_STEP: usize = 1_024;

pub enum Job {
    Commit(Box<Committer>, Receiver<Vec<QueuedUpdate>>),
    Read(Arc<Queue<Task>>),
    /// Executes background requests, and builds the Merkle trees that some of them need.
    Scan(TreeBuilder, Arc<Queue<Task>>),
}

#[derive(Clone, Copy)]
enum IdlePolicy {
    Wait,
    Return,
}

pub struct WorkerState {
    pub name: &'static str,
    pub engine: Arc<Engine>,
    pub completions: Completions,
    pub job: Job,
}

impl WorkerState {
    /// Executes the queued requests, and waits for more, until the queue is closed.
    pub fn run(mut self) {
        while self.step(IdlePolicy::Wait) != Step::Ended {}
    }

    fn step(&mut self, when_idle: IdlePolicy) -> Step {
        let Self {
            engine,
            completions,
            job,
            ..
        } = self;
        let read = |tasks: &Queue<Task>, when_idle| {
            let next = match when_idle {
                IdlePolicy::Wait => tasks.pop().ok_or(TryRecvError::Disconnected),
                IdlePolicy::Return => tasks.try_pop(),
            };
            Step::run(next, |task| reader::run(engine, completions, task))
        };

        match job {
            Job::Commit(committer, updates) => {
                if committer.sync_if_due() {
                    return Step::Done;
                }
                if committer.has_pending() {
                    committer.commit(Vec::new(), updates);
                    return Step::Done;
                }

                let next = match when_idle {
                    IdlePolicy::Wait => updates.recv().map_err(|_| TryRecvError::Disconnected),
                    IdlePolicy::Return => updates.try_recv(),
                };
                Step::run(next, |received| committer.commit(received, updates))
            }
            Job::Read(requests) => read(requests, when_idle),
            Job::Scan(builder, requests) => {
                // While there are trees to build, the thread must not block on an empty queue.
                let when_idle = if builder.is_idle {
                    when_idle
                } else {
                    IdlePolicy::Return
                };
                let step = read(requests, when_idle);
                if step == Step::Ended {
                    return step;
                }

                let has_more = build_trees(builder, engine, completions);
                if has_more { Step::Done } else { step }
            }
        }
    }
}

/// Continues building the Merkle trees, and returns `true` if there may be more to do. Returns `false` after
/// a failure, so that the thread does not retry until the next request.
fn build_trees(builder: &mut TreeBuilder, engine: &Engine, completions: &Completions) -> bool {
    let result = builder.step(engine, TREE_RECORDS_PER_STEP);
    if result.is_err() && engine.is_damaged() && engine.is_fenced() {
        completions(vec![StorageCompletion::SyncFailed]);
    }
    builder.is_idle = !result.unwrap_or(false);
    !builder.is_idle
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// There may be more to do.
    Done,
    /// Nothing was queued.
    Idle,
    /// The store is closed, so nothing more will be queued.
    Ended,
}

impl Step {
    fn run<T>(next: Result<T, TryRecvError>, work: impl FnOnce(T)) -> Self {
        match next {
            Ok(first) => {
                work(first);
                Self::Done
            }
            Err(TryRecvError::Empty) => Self::Idle,
            Err(TryRecvError::Disconnected) => Self::Ended,
        }
    }
}

/// A worker that the caller runs step by step, with any delay between steps. See
/// [`OpenedStore::start_stepped`](crate::OpenedStore::start_stepped).
#[derive(Clone)]
pub struct Worker(Arc<Mutex<Option<WorkerState>>>);

impl Worker {
    pub(crate) fn new(state: WorkerState) -> Self {
        Self(Arc::new(Mutex::new(Some(state))))
    }

    /// Executes one step of the queued work: a commit, the sync after a commit, or a read.
    #[must_use]
    pub fn step(&self) -> Step {
        match self.0.lock().as_mut() {
            Some(state) => state.step(IdlePolicy::Return),
            None => Step::Ended,
        }
    }

    /// Executes all queued work, and releases the store.
    pub(crate) fn finish(&self) {
        let state = self.0.lock().take();
        if let Some(mut state) = state {
            while state.step(IdlePolicy::Return) == Step::Done {}
        }
    }
}
