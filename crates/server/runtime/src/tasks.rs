//! The owners of the node's tasks. Clippy forbids spawning one anywhere else.
//!
//! A task never outlives its owner, and never ends unnoticed:
//!
//! - A *service*, such as a port or the link to a peer, is needed for as long as the node runs. Its type says
//!   that it cannot return. If it panics, the [`Supervisor`] is told, and the node stops.
//! - A task that is meant to end gives its owner its result or its [`Crash`].
//! - A panic in a task of [`Connections`] closes only that connection, so that no client can stop a node.

#![expect(clippy::disallowed_methods, reason = "each task gets its owner here")]

use std::future::pending;
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_util::FutureExt;
use futures_util::stream::{FuturesUnordered, StreamExt};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tracing::Instrument;

/// The end of a task by a panic.
#[derive(Clone, Debug, thiserror::Error)]
#[error("the task `{task}` panicked")]
pub struct Crash {
    task: &'static str,
}

impl Crash {
    /// Logs that `task` has panicked.
    pub fn report(task: &'static str) -> Self {
        let crash = Self { task };
        tracing::error!(task, "{crash}; this is a bug, please report it with this log");
        crash
    }
}

/// Runs `work` under the name `task`, and turns a panic into an error.
pub fn catch_crash<T>(
    task: &'static str,
    work: impl Future<Output = T>,
) -> impl Future<Output = Result<T, Crash>> {
    AssertUnwindSafe(work.instrument(tracing::debug_span!(parent: None, "task", task)))
        .catch_unwind()
        .map(move |result| result.map_err(|_| Crash::report(task)))
}

/// A running task, which is aborted when this is dropped. Awaiting it returns how it has ended, once.
#[derive(Debug)]
#[must_use = "dropping a task aborts it"]
pub struct Task<T = ()>(Option<JoinHandle<Result<T, Crash>>>);

impl<T: Send + 'static> Task<T> {
    pub fn spawn(name: &'static str, work: impl Future<Output = T> + Send + 'static) -> Self {
        Self(Some(tokio::spawn(catch_crash(name, work))))
    }

    /// Returns whether the task has yet to deliver its result.
    pub fn is_pending(&self) -> bool {
        self.0.is_some()
    }

    /// Aborts the task, and waits until it has released what it holds.
    pub async fn abort(&mut self) {
        if let Some(handle) = self.0.take() {
            handle.abort();
            _ = handle.await;
        }
    }
}

impl<T> Future for Task<T> {
    type Output = Result<T, Crash>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let Some(handle) = &mut self.0 else {
            return Poll::Pending;
        };
        let joined = ready!(handle.poll_unpin(cx));
        self.0 = None;
        match joined {
            Ok(result) => Poll::Ready(result),
            Err(error) if error.is_panic() => Poll::Ready(Err(Crash::report("destructor"))),
            // The runtime is shutting down, and drops the owner too.
            Err(_) => Poll::Pending,
        }
    }
}

impl<T> Drop for Task<T> {
    fn drop(&mut self) {
        if let Some(handle) = &self.0 {
            handle.abort();
        }
    }
}

/// The observer of a node's services. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub struct Supervisor(watch::Sender<Option<Crash>>);

impl Supervisor {
    /// Starts a service, which runs until the returned task is dropped.
    pub fn spawn(&self, name: &'static str, work: impl Future<Output = !> + Send + 'static) -> Task {
        let first_crash = self.0.clone();
        Task(Some(tokio::spawn(async move {
            let Err(crash) = catch_crash(name, work).await;
            first_crash.send_modify(|first| _ = first.get_or_insert(crash));
            Ok(())
        })))
    }

    /// Waits until a service has crashed. Cancel-safe.
    pub async fn crashed(&self) -> Crash {
        let mut first_crash = self.0.subscribe();
        loop {
            if let Some(crash) = first_crash.borrow_and_update().clone() {
                return crash;
            }
            // `self` keeps the channel open.
            _ = first_crash.changed().await;
        }
    }
}

/// The tasks that serve the connections of one port.
#[derive(Default)]
pub struct Connections(FuturesUnordered<Task>);

impl Connections {
    pub fn spawn(&mut self, name: &'static str, work: impl Future<Output = ()> + Send + 'static) {
        self.0.push(Task::spawn(name, work));
    }

    /// Waits until all connections have ended. Cancel-safe.
    pub async fn join_all(&mut self) {
        while self.0.next().await.is_some() {}
    }

    /// Waits for `accept`, and meanwhile frees the tasks that have ended.
    pub async fn wait_for<T>(&mut self, accept: impl Future<Output = T>) -> T {
        let free = async {
            self.join_all().await;
            pending::<!>().await
        };
        tokio::select! {
            biased;
            never = free => never,
            accepted = accept => accepted,
        }
    }
}

/// Starts a task that the test's runtime owns.
pub fn spawn_for_test<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    tokio::spawn(work)
}
