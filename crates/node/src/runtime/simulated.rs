//! Runs a node on a machine that madsim simulates: the store's workers are tasks.
//!
//! The workers run the shipped code on real files. Between any two steps they wait for a random simulated time, which
//! the seed of the simulation determines. A crash or another request can therefore come between a commit and its sync.

use std::future::{pending, poll_fn};
use std::io;
use std::pin::Pin;
use std::task::Poll;
use std::time::Duration;

use cartwheel_core::internal::StorageCompletion;
use cartwheel_store::{OpenedStore, Step, StoreHandle, Worker};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::{JoinError, JoinHandle};

/// The maximum simulated time of one step. madsim's timers have a resolution of one millisecond.
const STEP_MAX: Duration = Duration::from_millis(4);

pub(crate) fn limit_unsent(_: &TcpStream) {}

/// Does nothing. madsim closes the connections of a machine that is killed, and does not support socket options.
pub(crate) fn keep_alive(_: &TcpStream) -> io::Result<()> {
    Ok(())
}

/// Never returns, because madsim cannot peek at a connection.
pub(crate) async fn peek(_: &mut TcpStream, _: &mut [u8]) -> io::Result<usize> {
    pending().await
}

/// Returns `false`, because madsim shows the end of a connection only to its reader.
pub(crate) fn has_input_ended(_: &TcpStream) -> io::Result<bool> {
    Ok(false)
}

pub(crate) fn start_store(
    opened: OpenedStore,
    partitions: u32,
    completions: impl Fn(Vec<StorageCompletion>) + Send + Sync + 'static,
) -> io::Result<StoreHandle> {
    let (notifier, notifications) = watch::channel(());
    let (store, workers) = opened.start_stepped(partitions, completions, move || notifier.send_replace(()));
    for worker in workers {
        tokio::spawn(work(worker, notifications.clone()));
    }
    Ok(store)
}

async fn work(worker: Worker, mut notifications: watch::Receiver<()>) {
    while notifications.changed().await.is_ok() {
        loop {
            tokio::time::sleep(jittered(STEP_MAX)).await;
            match worker.step() {
                Step::Done => {}
                Step::Idle => break,
                Step::Ended => return,
            }
        }
    }
}

/// Returns a random duration between half of `span` and all of it.
fn jittered(span: Duration) -> Duration {
    let share = u32::from(u16::from_le_bytes(super::random()));
    span / 2 + span / 2 * share / u32::from(u16::MAX)
}

/// Returns a unique random number. It requests each number separately: remembered numbers would pass from one
/// simulation to the next.
pub(crate) fn unique() -> u128 {
    u128::from_le_bytes(super::random())
}

/// Runs `work`, which may block. It delays no other task, because no simulated time passes.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, JoinError> {
    tokio::task::yield_now().await;
    Ok(work())
}

/// A set of tasks that are aborted when it is dropped. It replaces tokio's `JoinSet`, which madsim does not have.
pub(crate) struct JoinSet<T>(Vec<JoinHandle<T>>);

impl<T: Send + 'static> JoinSet<T> {
    pub fn new() -> Self {
        Self(Vec::new())
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn spawn(&mut self, task: impl Future<Output = T> + Send + 'static) {
        self.0.push(tokio::spawn(task));
    }

    /// Waits until a task has ended. It returns `None` if the set is empty. This is cancel-safe.
    pub async fn join_next(&mut self) -> Option<Result<T, JoinError>> {
        if self.0.is_empty() {
            return None;
        }
        poll_fn(|cx| {
            let ended = self.0.iter_mut().enumerate().find_map(|(at, task)| match Pin::new(task).poll(cx) {
                Poll::Ready(ended) => Some((at, ended)),
                Poll::Pending => None,
            });
            ended.map_or(Poll::Pending, |(at, ended)| {
                drop(self.0.swap_remove(at));
                Poll::Ready(Some(ended))
            })
        })
        .await
    }
}

impl<T> Drop for JoinSet<T> {
    fn drop(&mut self) {
        self.0.iter().for_each(JoinHandle::abort);
    }
}
