//! The progress display and the rate limit of a backup.

use std::cell::Cell;
use std::time::{Duration, Instant};

use cartwheel_cli::output::{print_progress, spinner};
use indicatif::{HumanBytes, ProgressBar};

/// How often progress is printed if the output is not a terminal.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

pub struct Meter {
    bar: ProgressBar,
    /// Bytes per second.
    rate_limit: Option<u64>,
    last_page: Cell<Instant>,
    last_line: Cell<Instant>,
}

impl Meter {
    pub fn new(rate_limit: Option<u64>) -> Self {
        let now = Cell::new(Instant::now());
        Self {
            bar: spinner("{bytes}, {msg}"),
            rate_limit,
            last_page: now.clone(),
            last_line: now,
        }
    }

    /// Counts a page, and sleeps for as long as the rate limit requires.
    pub fn add(&self, bytes: u64) {
        self.bar.inc(bytes);
        self.log_if_due();

        if let Some(rate) = self.rate_limit {
            let allotted = Duration::from_secs_f64(bytes as f64 / rate as f64);
            std::thread::sleep(allotted.saturating_sub(self.last_page.get().elapsed()));
            self.last_page.set(Instant::now());
        }
    }

    pub fn transferred(&self) -> u64 {
        self.bar.position()
    }

    pub fn set_activity(&self, activity: String) {
        self.bar.set_message(activity);
        self.log_if_due();
    }

    /// Prints a line above the progress display.
    pub fn say(&self, text: &str) {
        self.bar.suspend(|| print_progress(&format!("cartwheel: {text}")));
    }

    pub fn clear(&self) {
        self.bar.finish_and_clear();
    }

    fn log_if_due(&self) {
        if self.bar.is_hidden() && self.last_line.get().elapsed() >= LOG_INTERVAL {
            let copied = HumanBytes(self.bar.position());
            self.say(&format!("{copied}, {}", self.bar.message()));
            self.last_line.set(Instant::now());
        }
    }
}
