//! A node in a test cluster. Each has its own runtime, so that it can be killed like a process.

use std::time::Duration;

use cartwheel_node::{ConfigFile, Settings, StartError};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, spawn_blocking};

use super::TestError;

/// How long to wait for a killed node's threads to exit.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct TestNode {
    /// `None` once the node has been killed.
    runtime: Option<Runtime>,
    running: JoinHandle<()>,
    stop: oneshot::Sender<()>,
}

pub(super) struct StartFailure {
    pub why: String,
    pub is_port_taken: bool,
}

impl StartFailure {
    pub fn into_error(self, node: usize) -> TestError {
        TestError::Node { node, why: self.why }
    }
}

impl From<String> for StartFailure {
    fn from(why: String) -> Self {
        Self {
            why,
            is_port_taken: false,
        }
    }
}

impl TestNode {
    pub async fn start(config: ConfigFile) -> Result<Self, StartFailure> {
        let name = config.node.clone();
        let settings = Settings::new(config).map_err(|error| error.to_string())?;
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name(name)
            .enable_all()
            .build()
            .map_err(|error| error.to_string())?;

        let (stop, stopped) = oneshot::channel();
        let (started, starting) = oneshot::channel();
        let running = runtime.spawn(async move {
            match cartwheel_node::start(settings).await {
                Ok(running) => {
                    // If the future of `start` was dropped, so was the sender of `stopped`, and the node
                    // stops immediately.
                    _ = started.send(Ok(()));
                    // The node logs any error itself.
                    _ = running.run_until(async { _ = stopped.await }).await;
                }
                Err(error) => {
                    let is_port_taken = matches!(error, StartError::Listen { .. });
                    _ = started.send(Err(StartFailure {
                        why: error.to_string(),
                        is_port_taken,
                    }));
                }
            }
        });

        // Build the node before waiting, so that its `Drop` shuts the runtime down if the start fails.
        let node = Self {
            runtime: Some(runtime),
            running,
            stop,
        };
        starting
            .await
            .unwrap_or_else(|_| Err("it crashed during startup".to_owned().into()))?;
        Ok(node)
    }

    /// Stops the node cleanly, and then shuts its runtime down.
    pub async fn stop(mut self) {
        // A field cannot be moved out of a type that implements `Drop`.
        let stop = std::mem::replace(&mut self.stop, oneshot::channel().0);
        _ = stop.send(());
        _ = (&mut self.running).await;
        self.kill().await;
    }

    /// Aborts all of the node's tasks and threads. Its sockets and files are closed when this returns.
    pub async fn kill(mut self) {
        if let Some(runtime) = self.runtime.take() {
            _ = spawn_blocking(move || runtime.shutdown_timeout(SHUTDOWN_TIMEOUT)).await;
        }
    }
}

impl Drop for TestNode {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
