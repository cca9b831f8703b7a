//! The loop that runs a node, and restarts it after the failures that it can recover from.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use cartwheel_store::Store;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, LocalBoxFuture};
use tokio::time::{Instant, timeout};

use super::data_directory::rebuild;
use super::degraded::{serve_if_slow, serve_unavailable};
use super::start::start;
use super::start_error::StartError;
use crate::config::Settings;
use crate::health::Phase;
use cartwheel_driver::RunError;
use cartwheel_runtime as runtime;
use cartwheel_runtime::stop::{StopSignal, give_up_after};
use cartwheel_runtime::tasks::catch_crash;

/// The backoff before the first restart. It doubles with each failure, up to `RETRY_MAX`.
const RETRY_MIN: Duration = Duration::from_millis(500);
const RETRY_MAX: Duration = Duration::from_secs(15);
/// How long the node must run after a backoff for the next one to be reset to `RETRY_MIN`.
const RECOVERED_AFTER: Duration = Duration::from_mins(1);
/// How long a stop waits for a start or a repair. Both survive a crash, so they can be abandoned.
const STOP_PATIENCE: Duration = Duration::from_secs(3);

/// Why [`serve`] has not ended with a clean stop.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// The node has never run, and trying again would not help. Unlike the others, this error is not logged.
    #[error(transparent)]
    NotStarted(StartError),
    /// The node was told to stop while it was degraded for this reason.
    #[error("{0}")]
    Degraded(String),
    #[error(transparent)]
    Failed(#[from] RunError),
    #[error("{} cannot be quarantined: {source}", data.display())]
    Quarantine { data: PathBuf, source: io::Error },
}

/// Runs `main` and all other tasks of `runtime`. Tokio's scheduler is generic, so it is compiled with the code that
/// starts it, and the command's own crate is not optimized.
pub fn block_on(runtime: &tokio::runtime::Runtime, main: LocalBoxFuture<'_, ()>) {
    runtime.block_on(main);
}

/// Runs a node until `stop` completes.
///
/// Threads may still hang on a disk or a name server when this returns, so the caller must not wait for them.
/// The futures are boxed for the same reason as in [`start`].
pub fn serve(settings: Settings, stop: BoxFuture<'static, ()>) -> BoxFuture<'static, Result<(), ServeError>> {
    let node = settings.file.node.clone();
    let version = env!("CARGO_PKG_VERSION");
    tracing::info!(node, version, commit = settings.commit, "starting");

    let (stopper, signal) = StopSignal::channel();
    let restarts = RestartLoop {
        settings,
        stop: signal,
        retries: Retries::default(),
    };

    Box::pin(async move {
        // A future completes once, but every stage needs to know of the stop.
        let forward_stop = stop.then(|()| {
            stopper.send_replace(true);
            std::future::pending()
        });
        let result = tokio::select! {
            biased;
            never = forward_stop => never,
            result = catch_crash("restart-loop", restarts.run()) => result,
        };

        let result = result.unwrap_or_else(|crash| Err(RunError::Crashed(crash).into()));
        match &result {
            Ok(()) => tracing::info!(node, "stopped"),
            Err(ServeError::NotStarted(_)) => {}
            Err(error) => tracing::error!(node, error = error.to_string(), "stopped"),
        }
        result
    })
}

struct RestartLoop {
    settings: Settings,
    stop: StopSignal,
    retries: Retries,
}

impl RestartLoop {
    async fn run(mut self) -> Result<(), ServeError> {
        while !self.stop.has_fired() {
            let running = match self.unless_stopped(start(self.settings.clone())).await {
                Some(Ok(running)) => running,
                Some(Err(error)) => {
                    self.on_start_error(error).await?;
                    continue;
                }
                None => break,
            };

            self.settings.has_run = true;
            self.settings.core.is_new_cluster = false;
            let node = &self.settings.file.node;
            let https = running.https.map(tracing::field::display);
            let pb = running.pb.map(tracing::field::display);
            tracing::info!(node, http = %running.http, https, pb, peer = %running.peer, "started");

            if let Err(error) = running.run_until(self.stop.wait()).await {
                self.on_run_error(error).await?;
            }
        }
        Ok(())
    }

    async fn on_start_error(&mut self, mut error: StartError) -> Result<(), ServeError> {
        if matches!(error, StartError::Damaged) {
            let Err(next_error) = self.rebuild().await else {
                return Ok(());
            };
            error = next_error;
        }

        if self.settings.has_run || error.is_disk_problem() {
            self.back_off(error.to_string()).await
        } else {
            Err(ServeError::NotStarted(error))
        }
    }

    async fn on_run_error(&mut self, error: RunError) -> Result<(), ServeError> {
        match error {
            RunError::Outdated { seen, number } => {
                let aside = self.quarantine().await?;
                let aside = aside.display();
                let data = self.settings.file.data.display();
                tracing::warn!(
                    "{data} lacks writes that, according to its peers, it had at start {seen}: it is a stale \
                     copy, or its disk has lost data. This was start {number}. The directory is quarantined \
                     as {aside}. If the node is still a member, it will fetch its data from its peers"
                );
                Ok(())
            }
            RunError::Gone { name, members } => {
                let old = self.quarantine().await?;
                tracing::info!(
                    node = self.settings.file.node,
                    name,
                    old = %old.display(),
                    "this name has left the cluster; requesting to join as a new member"
                );
                self.settings.rejoin_as(&name, members);
                Ok(())
            }
            RunError::StoreFailed => self.back_off(error.to_string()).await,
            RunError::Displaced { .. } => Err(self.stay_degraded(error.to_string()).await),
            RunError::Crashed(_) | RunError::Close(_) | RunError::DiskHangs => Err(error.into()),
        }
    }

    /// Reports `error` to clients until the next start is due.
    async fn back_off(&mut self, error: String) -> Result<(), ServeError> {
        if !self.stop.has_fired() {
            let node = &self.settings.file.node;
            let pause = self.retries.pause(Instant::now());
            self.settings.health.set_phase(Phase::Degraded(error.clone()));
            tracing::error!(
                node,
                error,
                ?pause,
                "degraded: the node is out of service and will retry"
            );
            _ = serve_unavailable(&self.settings, &error, timeout(pause, self.stop.wait())).await;
        }

        if self.stop.has_fired() {
            return Err(ServeError::Degraded(error));
        }
        Ok(())
    }

    /// Reports `error` to clients until the stop. If the process exited, a supervisor would restart it.
    async fn stay_degraded(&mut self, error: String) -> ServeError {
        if !self.stop.has_fired() {
            let node = &self.settings.file.node;
            self.settings.health.set_phase(Phase::Degraded(error.clone()));
            tracing::error!(
                node,
                error,
                "degraded: the node is out of service until it is restarted"
            );
            serve_unavailable(&self.settings, &error, self.stop.wait()).await;
        }
        ServeError::Degraded(error)
    }

    /// Copies whatever is readable out of a damaged store.
    async fn rebuild(&self) -> Result<(), StartError> {
        let settings = self.settings.clone();
        let rebuilding = self.unless_stopped(runtime::blocking(move || rebuild(&settings)));
        let why = "the data is damaged; the node is copying what can be read";
        if let Some(what) = serve_unavailable(&self.settings, why, rebuilding)
            .await
            .transpose()?
        {
            tracing::error!(
                node = self.settings.file.node,
                "its data is damaged: {what}; the node continues and fetches the missing data from the \
                 other nodes"
            );
        }
        Ok(())
    }

    /// Moves the data aside, so that the node next starts with an empty disk, and returns its new path.
    async fn quarantine(&self) -> Result<PathBuf, ServeError> {
        let data = self.settings.file.data.clone();
        let moving = self.unless_stopped(runtime::blocking(move || {
            Store::set_aside(&data).map_err(|source| ServeError::Quarantine { data, source })
        }));
        let why = "the node is waiting for the disk to quarantine its data";
        let moved = serve_if_slow(&self.settings, why, moving).await;
        moved.unwrap_or_else(|| Err(ServeError::Degraded(why.to_owned())))
    }

    async fn unless_stopped<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        give_up_after(self.stop.clone().wait(), STOP_PATIENCE, work).await
    }
}

/// The exponential backoff between attempts to restart the node.
#[derive(Debug, Default)]
struct Retries {
    /// The length and end time of the last backoff.
    last: Option<(Duration, Instant)>,
}

impl Retries {
    /// Returns the backoff after a failure at `now`. It grows with each failure, unless the node has run for
    /// a while in between.
    fn pause(&mut self, now: Instant) -> Duration {
        let pause = match self.last {
            Some((length, end)) if now - end <= RECOVERED_AFTER => (length * 2).min(RETRY_MAX),
            _ => RETRY_MIN,
        };
        self.last = Some((pause, now + pause));
        pause
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_grow_until_the_node_has_worked_for_a_while() {
        let mut retries = Retries::default();
        let mut now = Instant::now();
        let mut fail = |after: Duration| {
            now += after;
            let pause = retries.pause(now);
            now += pause;
            pause.as_millis()
        };
        let pauses = [(); 7].map(|()| fail(Duration::ZERO));
        assert_eq!(pauses, [500, 1_000, 2_000, 4_000, 8_000, 15_000, 15_000]);
        assert_eq!(fail(RECOVERED_AFTER), 15_000);
        assert_eq!(fail(RECOVERED_AFTER + Duration::from_millis(1)), 500);
    }
}
