//! A node that has started: the owner of its tasks, which stops them in order.

use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::degraded::serve_if_slow;
use crate::clients::api::ClientApi;
use crate::config::Settings;
use crate::health::{Health, Phase};
use crate::server::Stopped;
use cartwheel_driver::RunError;
use cartwheel_runtime as runtime;
use cartwheel_runtime::stop::give_up_after;
use cartwheel_runtime::tasks::{Crash, Supervisor, Task};

/// How long a stopping node waits for in-flight requests to finish and client connections to close.
const CLIENTS_TIMEOUT: Duration = Duration::from_secs(6);
/// The same after the server task has failed, when connections only have errors left to send.
const ERRORS_TIMEOUT: Duration = Duration::from_millis(250);
/// How long a stopping node waits for its peers to take note of the stop.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a stopping node waits for its disk. Everything that it has acknowledged is durable anyway.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);

/// A running node. Dropping it aborts its tasks.
pub struct RunningNode {
    pub http: SocketAddr,
    pub https: Option<SocketAddr>,
    pub pb: Option<SocketAddr>,
    pub peer: SocketAddr,
    pub(super) settings: Settings,
    pub(super) api: Arc<ClientApi>,
    /// Also owns the links to peers.
    pub(super) server: Task<Stopped>,
    pub(super) server_stop: watch::Sender<bool>,
    pub(super) clients: Task,
    pub(super) clients_stop: watch::Sender<bool>,
    pub(super) services: Vec<Task>,
    pub(super) supervisor: Supervisor,
}

impl RunningNode {
    /// Runs until `stop` completes, then shuts down gracefully: drains, stops accepting requests, lets in-flight ones
    /// finish, disconnects from peers, and closes the store. Fails if the node stops on its own first, or if
    /// the store cannot be closed cleanly. In every case, its addresses are free afterwards.
    pub async fn run_until(mut self, stop: impl Future<Output = ()>) -> Result<(), RunError> {
        let health = self.settings.health.clone();
        let stop_wait = self.settings.stop_wait();
        health.set_phase(Phase::Running);
        let mut stop = pin!(async {
            stop.await;
            drain(&health, stop_wait).await;
        });
        let reason = tokio::select! {
            ended = &mut self.server => return self.on_server_failure(ended, stop).await,
            crash = self.supervisor.crashed() => Err(crash),
            result = &mut self.clients => result,
            () = &mut stop => Ok(()),
        };

        tracing::info!("stopping");
        self.stop_clients(CLIENTS_TIMEOUT).await;
        if reason.is_ok() {
            _ = timeout(ANNOUNCE_TIMEOUT, self.api.announce_stop()).await;
        }
        // The server task stops only now, because the requests in flight needed it.
        self.server_stop.send_replace(true);
        let ended = (&mut self.server).await;
        self.stop_services().await;
        let closed = timeout(CLOSE_TIMEOUT, close(ended?)).await;

        reason?;
        closed.unwrap_or(Err(RunError::DiskHangs))
    }

    async fn on_server_failure(
        mut self,
        ended: Result<Stopped, Crash>,
        stop: impl Future<Output = ()>,
    ) -> Result<(), RunError> {
        self.stop_services().await;
        self.stop_clients(ERRORS_TIMEOUT).await;

        let stopped = ended?;
        if let Err(RunError::Crashed(crash)) = &stopped.result {
            let crash = crash.clone();
            _ = timeout(CLOSE_TIMEOUT, close(stopped)).await;
            return Err(crash.into());
        }

        // The node may start again, but not before the store has released its directory.
        let closing = give_up_after(stop, CLOSE_TIMEOUT, close(stopped));
        let why = "the node is waiting for the disk to close its store";
        let closed = serve_if_slow(&self.settings, why, closing).await;
        closed.unwrap_or(Err(RunError::DiskHangs))
    }

    async fn stop_clients(&mut self, limit: Duration) {
        self.clients_stop.send_replace(true);
        if self.clients.is_pending() && timeout(limit, &mut self.clients).await.is_err() {
            tracing::warn!("clients are still connected; disconnecting them");
            self.clients.abort().await;
        }
    }

    async fn stop_services(&mut self) {
        for service in &mut self.services {
            service.abort().await;
        }
    }
}

/// Fails the health checks, and waits until load balancers have noticed that.
async fn drain(health: &Health, wait: Duration) {
    let took_traffic = health.report().takes_traffic();
    health.set_phase(Phase::Stopping);
    if took_traffic && !wait.is_zero() {
        tracing::info!(
            ?wait,
            "draining: the health checks fail, and clients are still served"
        );
        sleep(wait).await;
    }
}

async fn close(stopped: Stopped) -> Result<(), RunError> {
    runtime::blocking(move || stopped.close()).await
}
