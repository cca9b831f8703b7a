//! The runtime for a machine simulated by madsim, where the store's workers are tasks.
//!
//! The workers run the production code on real files. Between steps, they sleep for a random simulated time
//! determined by the seed, so a crash or another request can fall between a commit and its sync.

use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use cartwheel_core::storage::StorageCompletion;
use cartwheel_store::{OpenedStore, Step, StoreHandle, Worker};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// The maximum simulated time of one step. madsim's timers have a resolution of one millisecond.
const STEP_MAX: Duration = Duration::from_millis(4);

pub async fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    TcpListener::bind(address).await
}

pub fn limit_unsent(_: &TcpStream, _: u32) {}

/// Does nothing. madsim closes the connections of a machine that is killed, and does not support socket
/// options.
pub fn keep_alive(_: &TcpStream) -> io::Result<()> {
    Ok(())
}

/// Never returns, because madsim cannot peek at a connection.
pub async fn peek(_: &mut TcpStream, _: &mut [u8]) -> io::Result<usize> {
    pending().await
}

/// Returns `false`, because madsim only reveals the end of a connection to its reader.
pub fn has_input_ended(_: &TcpStream) -> io::Result<bool> {
    Ok(false)
}

pub fn start_store(
    opened: OpenedStore,
    partitions: u32,
    completions: impl Fn(Vec<StorageCompletion>) + Send + Sync + 'static,
) -> io::Result<StoreHandle> {
    let (notifier, notifications) = watch::channel(());
    let (store, workers) = opened.start_stepped(partitions, completions, move || notifier.send_replace(()));
    for worker in workers {
        // A worker ends with its store, and a panic in it ends the simulation.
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
pub fn unique() -> u128 {
    u128::from_le_bytes(super::random())
}

/// Runs blocking `work` inline. No simulated time passes, so no other task is delayed.
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    tokio::task::yield_now().await;
    work()
}
