//! Supervision of a campaign: a graceful stop on SIGINT or SIGTERM, so that partial results can be written,
//! and reports of slow runs.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock, Once};
use std::time::{Duration, Instant};

use cartwheel_cli::output::{print_line, print_progress};
use cartwheel_sim::text::row;
use cartwheel_sim::{Observers, Report, ScenarioFile, parallel};
use indicatif::ProgressBar;
use parking_lot::{Mutex, MutexGuard};
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::{flag, low_level};

/// A run is reported as slow after this time, and again each time its running time doubles.
const SLOW: Duration = Duration::from_secs(10);

const NOTICE_DELAY: Duration = Duration::from_millis(500);

static IS_STOPPED: LazyLock<Arc<AtomicBool>> = LazyLock::new(Arc::default);
static SIGNAL: LazyLock<Arc<AtomicUsize>> = LazyLock::new(Arc::default);

/// Makes SIGINT and SIGTERM only set a flag. A second signal does not kill the process either, because
/// `timeout` and CI systems send two in quick succession.
pub fn catch_signals() -> std::io::Result<()> {
    for signal in [SIGINT, SIGTERM] {
        flag::register_usize(signal, Arc::clone(&SIGNAL), signal as usize)?;
        flag::register(signal, Arc::clone(&IS_STOPPED))?;
    }
    Ok(())
}

/// Returns the name of the received signal, if any.
pub fn signal() -> Option<&'static str> {
    let name = low_level::signal_name(SIGNAL.load(Ordering::SeqCst) as i32)?;
    IS_STOPPED.load(Ordering::SeqCst).then_some(name)
}

/// If a signal was received, terminates the process as that signal would have, so that shells and CI systems
/// see that the command was stopped.
pub fn exit_by_signal() {
    if signal().is_some() {
        _ = low_level::emulate_default_handler(SIGNAL.load(Ordering::SeqCst) as i32);
    }
}

/// Calls `work`, and says what it is doing if that takes more than a moment. Unlike a progress bar, this also
/// reaches a log or a pipe.
pub fn with_notice<T>(label: &str, activity: &str, work: impl FnOnce() -> T) -> T {
    let notice = Once::new();
    let print = || notice.call_once(|| print_progress(&row(label, activity)));
    parallel::with_ticker(NOTICE_DELAY, print, work)
}

#[derive(Default)]
pub struct Watch {
    running: Mutex<BTreeMap<String, Running>>,
}

struct Running {
    began: Instant,
    report_after: Duration,
    simulated_ns: Arc<AtomicU64>,
}

impl Watch {
    fn running(&self) -> MutexGuard<'_, BTreeMap<String, Running>> {
        self.running.lock()
    }

    /// Runs a scenario. Returns `None` if a signal has stopped the campaign.
    pub fn run(&self, name: &str, scenario: &ScenarioFile, seed: u64) -> Option<Report> {
        self.run_observed(name, scenario, seed, Observers::default())
    }

    /// Like [`Self::run`], but also calls `on_operation` and `on_totals` of `callbacks`.
    pub fn run_observed(
        &self,
        name: &str,
        scenario: &ScenarioFile,
        seed: u64,
        callbacks: Observers<'_>,
    ) -> Option<Report> {
        if signal().is_some() {
            return None;
        }

        let simulated_ns = Arc::new(AtomicU64::new(0));
        let running = Running {
            began: Instant::now(),
            report_after: SLOW,
            simulated_ns: Arc::clone(&simulated_ns),
        };
        let mut observers = Observers::default();
        observers.now_ns = Some(&*simulated_ns);
        observers.is_stopped = Some(&**IS_STOPPED);
        observers.on_operation = callbacks.on_operation.map(|callback| callback as _);
        observers.on_totals = callbacks.on_totals.map(|callback| callback as _);

        self.running().insert(name.into(), running);
        let report = scenario.run_observed(seed, observers);
        if signal().is_some() {
            // The run stays in the map, where `unfinished` finds it.
            return None;
        }
        self.running().remove(name);
        Some(report)
    }

    /// Calls `work`, and reports slow runs in the meantime.
    pub fn during<T>(&self, bar: &ProgressBar, work: impl FnOnce() -> T) -> T {
        let report_slow_runs = || {
            for (name, run) in self.running().iter_mut() {
                if run.began.elapsed() >= run.report_after {
                    run.report_after *= 2;
                    bar.suspend(|| print_progress(&format!("slow          {}", run.describe(name))));
                }
            }
        };
        parallel::with_ticker(Duration::from_secs(1), report_slow_runs, work)
    }

    /// Describes the runs that were interrupted by a signal.
    pub fn unfinished(&self) -> Vec<String> {
        self.running()
            .iter()
            .map(|(name, run)| run.describe(name))
            .collect()
    }
}

impl Running {
    fn describe(&self, name: &str) -> String {
        let wall = self.began.elapsed().as_secs_f64();
        let simulated = self.simulated_ns.load(Ordering::Relaxed) as f64 / 1e9;
        format!("{name} has not ended after {wall:.1} s, at {simulated:.1} s of simulated time")
    }
}

/// Prints the lines of numbered runs in order, each as soon as all earlier ones have arrived.
pub struct OrderedLines<I: Iterator<Item = u64>> {
    numbers: std::iter::Peekable<I>,
    early: BTreeMap<u64, String>,
}

impl<I: Iterator<Item = u64>> OrderedLines<I> {
    pub fn new(numbers: I) -> Self {
        Self {
            numbers: numbers.peekable(),
            early: BTreeMap::new(),
        }
    }

    pub fn add(&mut self, number: u64, line: String) {
        self.early.insert(number, line);
        while let Some(next) = self.numbers.peek() {
            let Some(line) = self.early.remove(next) else {
                break;
            };
            self.numbers.next();
            print_line(&line);
        }
    }

    /// Prints the lines that are still waiting for an earlier run.
    pub fn finish(self) {
        for line in self.early.values() {
            print_line(line);
        }
    }
}
