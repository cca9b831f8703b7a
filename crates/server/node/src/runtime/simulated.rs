//! The runtime for a machine simulated by madsim, where the store's workers are tasks.
//!
//! The workers run the production code on real files. Between steps, they sleep for a random simulated time
//! determined by the seed, so a crash or another request can fall between a commit and its sync.

use std::future::{pending, poll_fn};
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::Poll;
use std::time::Duration;

use cartwheel_core::internal::StorageCompletion;
use cartwheel_store::{OpenedStore, Step, StoreHandle, Worker};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::{JoinError, JoinHandle};

/// The maximum simulated time of one step. madsim's timers have a resolution of one millisecond.
const STEP_MAX: Duration = Duration::from_millis(4);

pub(crate) async fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    TcpListener::bind(address).await
}

pub(crate) fn limit_unsent(_: &TcpStream, _: u32) {}

/// Does nothing. madsim closes the connections of a machine that is killed, and does not support socket
/// options.
pub(crate) fn keep_alive(_: &TcpStream) -> io::Result<()> {
    Ok(())
}

/// Never returns, because madsim cannot peek at a connection.
pub(crate) async fn peek(_: &mut TcpStream, _: &mut [u8]) -> io::Result<usize> {
    pending().await
}

/// Returns `false`, because madsim only reveals the end of a connection to its reader.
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

/// Returns a random duration between `span / 2` and `span`.
fn jittered(span: Duration) -> Duration {
    let share = u32::from(u16::from_le_bytes(super::random()));
    span / 2 + span / 2 * share / u32::from(u16::MAX)
}

/// Returns a unique random number. Not batched, because leftover numbers would leak from one simulation into
/// the next.
pub(crate) fn unique() -> u128 {
    u128::from_le_bytes(super::random())
}

/// Runs blocking `work` inline. No simulated time passes, so no other task is delayed.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, JoinError> {
    tokio::task::yield_now().await;
    Ok(work())
}

/// A set of tasks that are aborted on drop. Stands in for Tokio's `JoinSet`, which madsim lacks.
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

    /// Waits for a task to finish, or returns `None` if the set is empty. Cancel-safe.
    pub async fn join_next(&mut self) -> Option<Result<T, JoinError>> {
        if self.0.is_empty() {
            return None;
        }

        poll_fn(|cx| {
            for index in 0..self.0.len() {
                if let Poll::Ready(ended) = Pin::new(&mut self.0[index]).poll(cx) {
                    drop(self.0.swap_remove(index));
                    return Poll::Ready(Some(ended));
                }
            }
            Poll::Pending
        })
        .await
    }
}

impl<T> Drop for JoinSet<T> {
    fn drop(&mut self) {
        for task in &self.0 {
            task.abort();
        }
    }
}
