//! Periodic progress output for long campaigns, including any seed that appears to hang.

use std::collections::BTreeMap;
use std::io::Write;
use std::time::{Duration, Instant};

use cartwheel_sim::parallel;
use parking_lot::{Mutex, MutexGuard};

const INTERVAL: Duration = Duration::from_secs(20);

pub struct Progress {
    test: String,
    state: Mutex<State>,
}

struct State {
    activity: String,
    /// When each running seed started.
    running: BTreeMap<u64, Instant>,
}

/// Writes directly to stderr, because the test harness captures `eprintln` output until the test ends.
pub fn print(line: &str) {
    _ = writeln!(std::io::stderr(), "{line}");
}

impl Progress {
    pub fn new(test: &str) -> Self {
        Self {
            test: test.into(),
            state: Mutex::new(State {
                activity: "running the first seed twice".into(),
                running: BTreeMap::new(),
            }),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    pub fn set(&self, activity: String) {
        self.state().activity = activity;
    }

    pub fn of_seed<T>(&self, seed: u64, run: impl FnOnce() -> T) -> T {
        self.state().running.insert(seed, Instant::now());
        let result = run();
        self.state().running.remove(&seed);
        result
    }

    /// Prints the progress periodically for the duration of `work`.
    pub fn during<T>(&self, work: impl FnOnce() -> T) -> T {
        parallel::with_ticker(INTERVAL, || print(&self.line()), work)
    }

    fn line(&self) -> String {
        let state = self.state();
        let mut line = format!("{}: {}", self.test, state.activity);
        for (seed, began) in &state.running {
            let elapsed = began.elapsed();
            if elapsed >= INTERVAL / 2 {
                line += &format!("; seed {seed} is still running after {} s", elapsed.as_secs());
            }
        }
        line
    }
}
