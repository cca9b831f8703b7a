//! A run's events as lines of text, and their digest. Two runs of a seed are identical if their lines are.

use std::fmt;
use std::sync::Arc;

use madsim::time::Instant;
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

#[derive(Clone)]
pub struct Trace {
    began: Instant,
    told: Arc<Mutex<TraceContent>>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TraceContent {
    /// One line for each event, with its simulated time in microseconds.
    pub lines: Vec<String>,
    /// One sentence per problem.
    pub problems: Vec<String>,
}

impl Trace {
    pub fn log(&self, what: impl fmt::Display) {
        let line = format!("{:>10} {what}", self.began.elapsed().as_micros());
        self.told().lines.push(line);
    }

    /// Records a problem, which makes the run fail.
    pub fn add_problem(&self, what: impl fmt::Display) {
        self.log(format_args!("WRONG {what}"));
        self.told().problems.push(what.to_string());
    }

    pub fn elapsed_ns(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }

    /// Locks and returns what has been recorded so far.
    pub fn told(&self) -> MutexGuard<'_, TraceContent> {
        self.told.lock()
    }
}

impl Default for Trace {
    fn default() -> Self {
        Self {
            began: Instant::now(),
            told: Arc::default(),
        }
    }
}

impl TraceContent {
    pub fn digest(&self) -> u64 {
        xxh3_64(self.lines.join("\n").as_bytes())
    }
}
