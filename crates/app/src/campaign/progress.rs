//! Periodic progress output for long campaigns, including any seed that appears to hang.

use std::collections::BTreeMap;
use std::io::Write;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use cartwheel_sim::internal::parallel;

const INTERVAL: Duration = Duration::from_secs(20);

pub struct Progress {
    test: String,
    state: Mutex<(String, BTreeMap<u64, Instant>)>,
}

/// Writes directly to stderr, because the test harness captures `eprintln` output until the test ends.
pub fn print(line: &str) {
    _ = writeln!(std::io::stderr(), "{line}");
}

impl Progress {
    pub fn new(test: &str) -> Self {
        Self {
            test: test.into(),
            state: Mutex::new(("running the first seed twice".into(), BTreeMap::new())),
        }
    }

    fn with_state<T>(&self, work: impl FnOnce(&mut String, &mut BTreeMap<u64, Instant>) -> T) -> T {
        let (text, running) = &mut *self.state.lock().expect("no thread panics with the lock");
        work(text, running)
    }

    pub fn set(&self, new: String) {
        self.with_state(|text, _| *text = new);
    }

    pub fn of_seed<T>(&self, seed: u64, run: impl FnOnce() -> T) -> T {
        self.with_state(|_, running| running.insert(seed, Instant::now()));
        let result = run();
        self.with_state(|_, running| running.remove(&seed));
        result
    }

    pub fn during<T>(&self, work: impl FnOnce() -> T) -> T {
        parallel::with_ticker(INTERVAL, || print(&self.line()), work)
    }

    fn line(&self) -> String {
        self.with_state(|text, running| {
            let slow = running
                .iter()
                .filter(|(_, began)| began.elapsed() >= INTERVAL / 2);
            let slow = slow.map(|(seed, began)| {
                format!(
                    "; seed {seed} is still running after {} s",
                    began.elapsed().as_secs()
                )
            });
            format!("{}: {text}{}", self.test, slow.collect::<String>())
        })
    }
}
