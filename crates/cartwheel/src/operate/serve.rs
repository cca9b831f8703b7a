//! `cartwheel serve` runs one node.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::mpsc;
use std::time::Duration;

use anyhow::anyhow;
use cartwheel_node::{LOG_FILTER, LogFormat, ServeError, Settings};
use tokio::runtime::{Builder, Runtime};
use tracing_appender::non_blocking::{NonBlockingBuilder, WorkerGuard};
use tracing_subscriber::EnvFilter;

use crate::common::build::slowness;
use crate::common::files::keep_new_files_private;
use crate::common::output::{BAD_INPUT, CommandResult, report_bad_input};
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

    let log = start_log(settings.file.log);
    cartwheel_node::log_panics();
    if let Some(warning) = slowness() {
        tracing::warn!("{warning}");
    }
    if let Some(why) = settings.file.why_unreachable() {
        tracing::warn!("{why}");
    }

    let runtime = build_runtime().map_err(|error| anyhow!("cannot start: {error}"))?;
    let result = runtime.block_on(serve(settings, args.stop_with_input));

    // Dropping the runtime would wait for threads that hang on a name server or a mount.
    runtime.shutdown_background();
    flush_log(log, result.clone().err());
    Ok(result.unwrap_or(ExitCode::from(BAD_INPUT)))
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
async fn serve(settings: Settings, stop_with_input: bool) -> Result<ExitCode, String> {
    // Install the signal handlers first, so that no signal is missed while the store opens.
    let stop = install_signal_handlers(stop_with_input)
        .map_err(|error| format!("cannot install the signal handlers: {error}"))?;

    let node = settings.file.node.clone();
    match cartwheel_node::serve(settings, Box::pin(stop)).await {
        Ok(()) => Ok(ExitCode::SUCCESS),
        Err(ServeError::NotStarted(error)) => Err(format!("node {node:?} was not started: {error}")),
        Err(_) => Ok(ExitCode::FAILURE),
    }
}

pub fn environment() -> impl Iterator<Item = (String, String)> {
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
}

/// Returns a future that completes when the node should stop.
fn install_signal_handlers(with_input: bool) -> std::io::Result<impl Future<Output = ()>> {
    let hangups = ignore_hangups()?;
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
            () = hangups => {}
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

/// Writes the remaining lines and `last_error`, unless nobody reads them. The guard has a timeout of its own,
/// but reports it on standard output, which is often the same stalled pipe.
fn flush_log(guard: WorkerGuard, last_error: Option<String>) {
    const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

    let (flushing, flushed) = mpsc::channel::<()>();
    _ = std::thread::Builder::new().spawn(move || {
        drop(guard);
        if let Some(error) = last_error {
            report_bad_input(&error);
        }
        drop(flushing);
    });
    _ = flushed.recv_timeout(FLUSH_TIMEOUT);
}
