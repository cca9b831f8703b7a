//! `cartwheel serve` runs one node.

use std::path::{Path, PathBuf};
use std::pin::pin;
use std::process::ExitCode;

use anyhow::{Result, anyhow};
use cartwheel_node::degraded::{self, Retries};
use cartwheel_node::{LOG_FILTER, LogFormat, RunError, Settings, StartError};
use tokio::runtime::{Builder, Runtime};
use tracing_appender::non_blocking::{NonBlockingBuilder, WorkerGuard};
use tracing_subscriber::EnvFilter;

use crate::common::build::slowness;
use crate::common::files::keep_new_files_private;
use crate::common::output::{CommandResult, report_bad_input};
use crate::common::signals::{ignore_hangups, input_closed, stop_signal, survive_file_size_limit};

#[derive(clap::Args)]
#[command(
    after_help = "Exit status: 0 after SIGTERM or Ctrl-C, 1 if the node failed, 2 if it did not \
                        start. If its disk fails or is full, the node does not exit: it logs the error \
                        and retries."
)]
pub struct Args {
    #[command(flatten)]
    config: ConfigPath,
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
    let mut settings = Settings::load_with(args.config.path(), environment())?;
    settings.commit = cartwheel_sim::COMMIT;

    let _log = start_log(settings.file.log);
    if let Some(warning) = slowness() {
        tracing::warn!("{warning}");
    }
    if let Some(why) = settings.file.why_unreachable() {
        tracing::warn!("{why}");
    }

    let runtime = build_runtime().map_err(|error| anyhow!("cannot start: {error}"))?;
    Ok(runtime.block_on(serve(settings, args.stop_with_input)))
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

/// What to do after the node has stopped, or has failed to start.
enum Next {
    Restart,
    /// Report this error to clients for a while, and then restart.
    Degrade(String),
    Exit(ExitCode),
}

/// Runs the node until it is told to stop, and restarts it after the failures that it can recover from.
async fn serve(mut settings: Settings, stop_with_input: bool) -> ExitCode {
    // Install the signal handlers first, so that no signal is missed while the store opens.
    let stop = match install_signal_handlers(stop_with_input) {
        Ok(stop) => stop,
        Err(error) => return report_bad_input(&format!("cannot install the signal handlers: {error}")),
    };
    let mut stop = pin!(stop);

    let node = settings.file.node.clone();
    let mut retries = Retries::default();
    let mut has_run = false;
    loop {
        let next = match cartwheel_node::start(settings.clone()).await {
            Ok(running) => {
                has_run = true;
                let https = running.https.map(tracing::field::display);
                let pb = running.pb.map(tracing::field::display);
                tracing::info!(node, http = %running.http, https, pb, peer = %running.peer, "started");

                match running.run_until(stop.as_mut()).await {
                    Ok(()) => break,
                    Err(error) => on_run_error(error, &node, &mut settings, stop.as_mut()).await,
                }
            }
            Err(error) => match rebuild_if_damaged(error, &node, &settings).await {
                Ok(()) => Next::Restart,
                Err(error) if has_run || error.is_disk_problem() => Next::Degrade(error.to_string()),
                Err(error) => return report_bad_input(&format!("node {node:?} was not started: {error}")),
            },
        };
        let degraded = match next {
            Next::Restart => continue,
            Next::Degrade(error) => error,
            Next::Exit(status) => return status,
        };

        let pause = retries.pause(std::time::Instant::now());
        tracing::error!(
            node,
            error = degraded,
            ?pause,
            "degraded: the node is out of service and will retry"
        );
        tokio::select! {
            () = degraded::serve_unavailable(&settings, &degraded, tokio::time::sleep(pause)) => {}
            () = stop.as_mut() => return stopped_with_error(&node, &degraded),
        }
    }

    tracing::info!(node, "stopped");
    ExitCode::SUCCESS
}

async fn on_run_error(
    error: RunError,
    node: &str,
    settings: &mut Settings,
    stop: impl Future<Output = ()>,
) -> Next {
    match error {
        RunError::Outdated { seen, number } => match quarantine_data(settings, seen, number) {
            Ok(()) => Next::Restart,
            Err(error) => Next::Exit(stopped_with_error(node, &error.to_string())),
        },
        RunError::Gone { name, members } => match cartwheel_node::set_aside(settings) {
            Ok(old) => {
                tracing::info!(
                    node,
                    name,
                    old = %old.display(),
                    "this name has left the cluster; requesting to join as a new member"
                );
                settings.rejoin_as(&name, members);
                Next::Restart
            }
            Err(error) => {
                let error = format!("its old data directory cannot be quarantined: {error}");
                Next::Exit(stopped_with_error(node, &error))
            }
        },
        RunError::StoreFailed => Next::Degrade(error.to_string()),
        RunError::Displaced { .. } => Next::Exit(stay_degraded(settings, &error.to_string(), stop).await),
        _ => Next::Exit(stopped_with_error(node, &error.to_string())),
    }
}

async fn rebuild_if_damaged(error: StartError, node: &str, settings: &Settings) -> Result<(), StartError> {
    if !matches!(error, StartError::Damaged) {
        return Err(error);
    }

    let what = rebuild(settings).await?;
    tracing::error!(
        node,
        "its data is damaged: {what}; the node continues and fetches the missing data from the other nodes"
    );
    Ok(())
}

/// Reports `error` to clients until `stop` completes. If the process exited, a supervisor would restart it.
async fn stay_degraded(settings: &Settings, error: &str, stop: impl Future<Output = ()>) -> ExitCode {
    let node = &settings.file.node;
    tracing::error!(
        node,
        error,
        "degraded: the node is out of service until it is restarted"
    );
    degraded::serve_unavailable(settings, error, stop).await;
    stopped_with_error(node, error)
}

/// Copies whatever is readable out of a damaged store. In the meantime, the node tells clients why it is
/// unavailable.
async fn rebuild(settings: &Settings) -> Result<String, StartError> {
    let stopped_node = settings.clone();
    let rebuild = tokio::task::spawn_blocking(move || cartwheel_node::rebuild(&stopped_node));
    let why = "the data is damaged; the node is copying what can be read";
    let rebuilt = degraded::serve_unavailable(settings, why, rebuild).await;
    rebuilt.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
}

fn stopped_with_error(node: &str, error: &str) -> ExitCode {
    tracing::error!(node, error, "stopped");
    ExitCode::FAILURE
}

/// Quarantines a stale data directory. On its next start, the node fetches its data from its peers.
fn quarantine_data(settings: &Settings, seen: u64, number: u64) -> Result<()> {
    let data = settings.file.data.display();
    let aside = cartwheel_node::set_aside(settings)
        .map_err(|error| anyhow!("{data} is a stale copy and cannot be quarantined: {error}"))?;
    let aside = aside.display();
    tracing::warn!(
        "{data} lacks writes that, according to its peers, it had at start {seen}: it is a \
                    stale copy, or its disk has lost data. This was start {number}. The directory is \
                    quarantined as {aside}. If the node is still a member, it will fetch its data from its peers"
    );
    Ok(())
}

pub fn environment() -> impl Iterator<Item = (String, String)> {
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
}

/// Returns a future that completes when the node should stop.
fn install_signal_handlers(with_input: bool) -> std::io::Result<impl Future<Output = ()>> {
    ignore_hangups()?;
    survive_file_size_limit()?;

    let signal = stop_signal()?;
    let input = if with_input { Some(input_closed()?) } else { None };
    Ok(async move {
        let Some(input) = input else {
            signal.await;
            return;
        };
        tokio::select! {
            () = signal => {}
            () = input => tracing::info!("the process that started this node has exited"),
        }
    })
}

/// Starts logging to standard error. `RUST_LOG` overrides the default filter. A dedicated thread writes the
/// lines, so that a stalled reader cannot block the node. Dropping the guard flushes the remaining lines.
fn start_log(format: LogFormat) -> WorkerGuard {
    const WAITING_LINES_MAX: usize = 10_000;

    let filter =
        EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new(format!("info,{LOG_FILTER}")));
    let writer = NonBlockingBuilder::default()
        .buffered_lines_limit(WAITING_LINES_MAX)
        .thread_name("log");
    let (writer, guard) = writer.finish(std::io::stderr());

    // A line that cannot be written, for example because the disk is full, is dropped. Reporting that error
    // on standard error would panic.
    let log = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(writer)
        .log_internal_errors(false);
    match format {
        LogFormat::Text => log
            .with_ansi(std::io::IsTerminal::is_terminal(&std::io::stderr()))
            .init(),
        LogFormat::Json => log.json().init(),
    }
    guard
}
