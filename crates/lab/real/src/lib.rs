//! Runs a scenario's cluster, clients and faults on real nodes instead of the simulator.
//!
//! - Each node is a process of the shipped binary, with its own configuration file and disk (`node`), and the
//!   scenario's settings and ring (`settings`). Anything that real nodes cannot do is rejected or reported
//!   (`support`).
//! - As root on Linux, each node also gets its own network namespace. Each direction of each link can then be
//!   cut, slowed down, or made lossy (`network`, `link_faults`, `detour`).
//! - The clients are the simulator's, and record the same history. They send their requests over HTTP
//!   (`clients`, `http`).
//! - The faults are those of the simulated run with the same seed (`runner`). Faults that are impossible on
//!   a real machine are skipped and counted.
//! - At the end, all faults are healed and the run waits for the nodes to settle. All homes of a partition
//!   must then store the same data, and the simulator's checkers verify the guarantees (`finish`, `outages`).
//!
//! Runs are not deterministic, because the operating system schedules the processes, but the same seed always
//! gives the same clients and faults.

mod clients;
mod counter_collector;
#[cfg(target_os = "linux")]
mod detour;
mod finish;
mod http;
mod link_faults;
mod network;
mod node;
mod operator;
mod outages;
mod places;
mod process_group;
mod report;
mod runner;
mod settings;
mod support;
mod test_cluster;

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use cartwheel_sim::streams::{Component, Streams};
use cartwheel_sim::{OperationRow, ScenarioFile};
use tokio::signal::unix::{SignalKind, signal};

pub use network::NetworkKind;
pub use process_group::ProcessGroup;
pub use report::{ClientFigures, Report, SkippedFaults};
pub use support::check;

/// Called with each request's row when it completes. Blocks all clients while it runs.
pub type OnOperation = Arc<dyn Fn(&OperationRow<'_>) + Send + Sync>;

#[derive(Clone, Debug)]
pub struct Options {
    /// The directory for the configurations, logs and data of the nodes. It must be empty or not exist yet.
    pub dir: PathBuf,
    pub binary: PathBuf,
    /// The binary for the nodes' first start, to test an upgrade. Every later start uses `binary`.
    pub before: Option<PathBuf>,
    pub network: NetworkKind,
    /// Whether the report includes all requests and responses.
    pub keeps_transcript: bool,
}

/// A run that could not be completed. No process is left running.
#[derive(Debug, thiserror::Error)]
pub enum PlayError {
    #[error("{key}: {what}")]
    Unplayable { key: &'static str, what: String },
    #[error("{what}: {source}")]
    Machine { what: String, source: io::Error },
    #[error("interrupted; all nodes were stopped")]
    Interrupted,
    #[error("{node} {what}; last line of its log ({log}): {words}", log = log.display())]
    Node {
        node: String,
        what: String,
        log: PathBuf,
        words: String,
    },
}

impl PlayError {
    fn machine(what: impl Into<String>) -> impl FnOnce(io::Error) -> Self {
        let what = what.into();
        |source| Self::Machine { what, source }
    }
}

/// Runs a scenario, and blocks until it has ended and the cluster has settled. `progress` is called with a
/// line of text for each event. Incorrect node behaviour appears in the report, not as an error.
pub fn play(
    scenario: &ScenarioFile,
    seed: u64,
    options: &Options,
    progress: &dyn Fn(&str),
    on_operation: OnOperation,
) -> Result<Report, PlayError> {
    check(scenario)?;
    let faults = runner::faults(scenario, seed);
    let nodes = scenario.cluster.nodes + scenario.cluster.spares;

    // Create the network before the runtime, so that the runtime's threads inherit this thread's network
    // namespace.
    let mut network = network::Network::create(options.network, nodes)?;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .map_err(PlayError::machine("starting threads"))?;

    let report = runtime.block_on(async {
        // A signal drops everything in this block, which also kills the nodes.
        let mut terminate =
            signal(SignalKind::terminate()).map_err(PlayError::machine("installing a signal handler"))?;
        network.open_detour(Streams::new(seed).stream(Component::Luck))?;
        let places = places::Places::create(scenario, &mut network)?;

        let result = async {
            let test_cluster = test_cluster::TestCluster::start(scenario, seed, options, network).await?;
            let addresses = test_cluster.nodes.iter().map(|node| node.http).collect();
            let mut clients = clients::ClientTasks::new(scenario, seed, addresses, places, on_operation);
            if options.keeps_transcript || scenario.checks_linearizability() {
                clients.state().clients.keep_transcript(options.keeps_transcript);
            }
            clients.load_keys().await;
            runner::Runner::new(scenario, seed, test_cluster, clients, progress)
                .run(faults)
                .await
        };
        tokio::select! {
            result = result => result,
            _ = tokio::signal::ctrl_c() => Err(PlayError::Interrupted),
            _ = terminate.recv() => Err(PlayError::Interrupted),
        }
    });
    runtime.shutdown_background();
    report
}
