//! Keeps the threads and processes of a simulated application from reaching real nodes.
//!
//! Only the run's own thread has a simulated world. A request from any other thread would go to the addresses
//! that its client was given, which may be production nodes.

use std::backtrace::Backtrace;
use std::fs;
use std::io::Write;
use std::path::Path;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use crate::error::Error;

/// The name of the threads that run an application. On Linux, unnamed threads inherit it.
pub const RUN_THREAD: &str = "cartwheel-run";
/// Set by a Python test for its subprocesses. Holds the path of a file in which they report blocked requests.
const SIMULATING: &str = "CARTWHEEL_SIMULATING";
/// How many ancestors to search for a run. There may be a shell or a wrapper between a run and the program
/// that it starts.
const ANCESTORS_MAX: usize = 3;

const REFUSAL: &str = "this request would reach real nodes during a simulation, because its thread or \
                       process is not simulated. Use a tokio task instead. If it is meant for real \
                       nodes, use `Builder::allow_real_nodes`";

static CAMPAIGNS: AtomicUsize = AtomicUsize::new(0);
static REFUSALS: AtomicU64 = AtomicU64::new(0);
static IS_CHILD_OF_RUN: LazyLock<bool> = LazyLock::new(|| {
    std::env::var_os(SIMULATING).is_some_and(|file| !file.is_empty()) || has_run_as_ancestor()
});

thread_local! {
    static IS_STARTED_BY_RUN: bool = is_run_thread(Path::new("/proc/thread-self"));
    /// The harness runs tests in parallel, so another test may use real nodes during a campaign.
    static IS_TEST: bool = Backtrace::force_capture().to_string().contains("test::run_test");
}

/// A guard that blocks requests to real nodes from all threads in the process, except those of other tests.
pub struct Campaign {
    earlier_refusals: u64,
}

impl Campaign {
    /// Starts blocking requests.
    pub fn begin() -> Self {
        CAMPAIGNS.fetch_add(1, Ordering::SeqCst);
        Self {
            earlier_refusals: REFUSALS.load(Ordering::SeqCst),
        }
    }

    /// Returns the number of requests that the process has blocked since the campaign started.
    pub fn refusals(&self) -> u64 {
        REFUSALS.load(Ordering::SeqCst) - self.earlier_refusals
    }
}

impl Drop for Campaign {
    fn drop(&mut self) {
        CAMPAIGNS.fetch_sub(1, Ordering::SeqCst);
    }
}

/// Fails if this thread must not send a request to real nodes.
pub(crate) fn check() -> Result<(), Error> {
    if !may_belong_to_simulation() {
        return Ok(());
    }

    REFUSALS.fetch_add(1, Ordering::SeqCst);
    if let Some(path) = std::env::var_os(SIMULATING)
        && let Ok(mut file) = fs::File::options().append(true).open(path)
    {
        _ = writeln!(file, "a Rust program");
    }
    Err(Error::Setup(REFUSAL.into()))
}

/// Returns whether a run may have started this thread or process. During a campaign, that is assumed of every
/// thread that is not a test's own.
fn may_belong_to_simulation() -> bool {
    if *IS_CHILD_OF_RUN || IS_STARTED_BY_RUN.with(|is_started| *is_started) {
        return true;
    }
    CAMPAIGNS.load(Ordering::SeqCst) > 0 && !IS_TEST.with(|is_test| *is_test)
}

fn is_run_thread(thread: &Path) -> bool {
    fs::read_to_string(thread.join("comm")).is_ok_and(|name| name.trim_end() == RUN_THREAD)
}

/// Returns whether a run started this process, directly or through others.
///
/// Safe Rust cannot set an environment variable for a run's subprocesses, so they look for the thread that
/// started them instead.
fn has_run_as_ancestor() -> bool {
    let own_pid = std::process::id().to_string();
    let chain: Vec<String> = std::iter::successors(Some(own_pid), |pid| parent_of(pid))
        .take(ANCESTORS_MAX + 1)
        .collect();
    chain
        .iter()
        .zip(&chain[1..])
        .any(|(child, parent)| is_child_of_run_thread(child, parent))
}

fn parent_of(pid: &str) -> Option<String> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let parent = status.lines().find_map(|line| line.strip_prefix("PPid:"))?;
    Some(parent.trim().to_owned())
}

/// Returns whether a run's thread in the process `parent` started the process `child`.
fn is_child_of_run_thread(child: &str, parent: &str) -> bool {
    let Ok(threads) = fs::read_dir(format!("/proc/{parent}/task")) else {
        return false;
    };

    for thread in threads.flatten().map(|entry| entry.path()) {
        if !is_run_thread(&thread) {
            continue;
        }
        // If the kernel does not provide this file, assume the worst.
        let Ok(children) = fs::read_to_string(thread.join("children")) else {
            return true;
        };
        if children.split_whitespace().any(|pid| pid == child) {
            return true;
        }
    }
    false
}
