//! `cartwheel serve` runs one node.

mod log;
#[cfg(target_os = "linux")]
mod systemd;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::anyhow;
use cartwheel_cli::build::slowness;
use cartwheel_cli::files::keep_new_files_private;
use cartwheel_cli::output::{BAD_INPUT, CommandResult};
use cartwheel_node::{Reloader, ServeError, Settings};
use tokio::runtime::{Builder, Runtime};
use tokio::signal::unix::{Signal, SignalKind, signal};

use self::log::Log;
use crate::common::signals::{input_closed, stop_signal, survive_file_size_limit};

#[derive(clap::Args)]
#[command(
    after_help = "SIGHUP reloads the configuration.\n\nExit status: 0 after SIGTERM or Ctrl-C, 1 if the node failed, 2 if it did not \
                        start. If its disk fails or is full, the node does not exit: it logs the error \
                        and retries."
)]
pub struct Args {
    #[command(flatten)]
    config: ConfigPath,
    /// State that this cluster has never run, so that most of its founding members can start it without the rest.
    ///
    /// Otherwise a node on an empty disk waits for all of them, because one may still have the data. A node that
    /// has data refuses this option, so that it cannot stay in a service's definition.
    #[arg(long)]
    new_cluster: bool,
    /// Stop the node, as on SIGTERM, when standard input is closed. `cartwheel dev` holds the other end of
    /// the pipe, so that its nodes stop even if it crashes.
    #[arg(long, hide = true)]
    stop_with_input: bool,
}

#[derive(clap::Args)]
#[group(required = true, multiple = false)]
pub struct ConfigPath {
    /// The node's configuration file (TOML).
    file: Option<PathBuf>,
    /// The same as FILE.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

impl ConfigPath {
    pub fn path(&self) -> &Path {
        self.file
            .as_deref()
            .or(self.config.as_deref())
            .expect("clap requires one of them")
    }
}

pub fn run(args: &Args) -> CommandResult {
    keep_new_files_private();
    // The nodes of `cartwheel dev` stay open to debuggers and profilers.
    #[cfg(target_os = "linux")]
    if !args.stop_with_input {
        forbid_core_dumps().map_err(|error| anyhow!("cannot turn core dumps off: {error}"))?;
    }
    let mut settings = Settings::load_with(args.config.path(), environment())?;
    #[cfg(target_os = "linux")]
    super::node_user::refuse_root(args.config.path(), &settings.file.data)?;
    settings.commit = cartwheel_sim::COMMIT;
    settings.core.is_new_cluster = args.new_cluster;

    let log = Log::start(settings.file.log, settings.file.log_level.unwrap_or_default());
    cartwheel_node::log_panics();
    if let Some(warning) = slowness() {
        tracing::warn!("{warning}");
    }
    if let Some(why) = settings.file.why_unreachable() {
        tracing::warn!("{why}");
    }

    let runtime = build_runtime().map_err(|error| anyhow!("cannot start: {error}"))?;
    #[cfg(target_os = "linux")]
    systemd::report_in_background(&settings).map_err(|error| anyhow!("cannot start: {error}"))?;
    let mut result = Ok(ExitCode::FAILURE);
    let main = async { result = serve(settings, &log, args.stop_with_input).await };
    cartwheel_node::block_on(&runtime, Box::pin(main));

    // Dropping the runtime would wait for threads that hang on a name server or a mount.
    runtime.shutdown_background();
    log.flush(result.clone().err());
    Ok(result.unwrap_or(ExitCode::from(BAD_INPUT)))
}

/// Keeps values and keys off the disk after an abort. A limit on the size of core files does not, because the
/// kernel ignores it for handlers such as systemd-coredump and apport.
#[cfg(target_os = "linux")]
fn forbid_core_dumps() -> rustix::io::Result<()> {
    rustix::process::set_dumpable_behavior(rustix::process::DumpableBehavior::NotDumpable)
}

fn build_runtime() -> std::io::Result<Runtime> {
    let mut runtime = Builder::new_multi_thread();
    if std::env::var_os(NETWORK_THREADS).is_none() {
        match network_threads() {
            // This scheduler runs tasks strictly in turn, so the server task processes larger batches.
            1 => runtime = Builder::new_current_thread(),
            threads => _ = runtime.worker_threads(threads),
        }
    }
    runtime.enable_all().build()
}

/// The environment variable that sets the number of threads that serve connections.
const NETWORK_THREADS: &str = "TOKIO_WORKER_THREADS";

/// Returns the number of threads that serve connections, leaving two cores for the store and the flight
/// recorder. With fewer threads, more requests stay on one thread, which makes them cheaper.
fn network_threads() -> usize {
    std::thread::available_parallelism().map_or(1, |cores| cores.get().saturating_sub(2).max(1))
}

/// Runs the node, and returns its exit status, or why it did not start.
async fn serve(settings: Settings, log: &Log, stop_with_input: bool) -> Result<ExitCode, String> {
    // Install the signal handlers first, so that no signal is missed while the store opens.
    let no_handlers = |error| format!("cannot install the signal handlers: {error}");
    let stop = install_signal_handlers(stop_with_input).map_err(no_handlers)?;
    let hangups = signal(SignalKind::hangup()).map_err(no_handlers)?;

    let node = settings.file.node.clone();
    let reloader = settings.reloader.clone();
    let result = tokio::select! {
        result = cartwheel_node::serve(settings, Box::pin(stop)) => result,
        never = follow_reloads(&reloader, hangups, log) => never,
    };
    match result {
        Ok(()) => Ok(ExitCode::SUCCESS),
        Err(ServeError::NotStarted(error)) => Err(format!("node {node:?} was not started: {error}")),
        Err(_) => Ok(ExitCode::FAILURE),
    }
}

/// Reloads the configuration on each of the `hangups`, and applies the log level after any reload.
async fn follow_reloads(reloader: &Reloader, mut hangups: Signal, log: &Log) -> ! {
    let mut changes = reloader.subscribe();
    loop {
        tokio::select! {
            // The reloader logs the result.
            _ = hangups.recv() => drop(reloader.reload().await),
            _ = changes.changed() => log.set_level(changes.borrow_and_update().log_level),
        }
    }
}

pub fn environment() -> impl Iterator<Item = (String, String)> {
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
}

/// Returns a future that completes when the node should stop.
fn install_signal_handlers(with_input: bool) -> std::io::Result<impl Future<Output = ()>> {
    survive_file_size_limit()?;

    let signal = stop_signal()?;
    let input = if with_input { Some(input_closed()?) } else { None };
    let input = async {
        match input {
            Some(input) => input.await,
            None => std::future::pending().await,
        }
    };
    Ok(async move {
        tokio::select! {
            () = signal => {}
            () = input => tracing::info!("the process that started this node has exited"),
        }
    })
}
