//! The results of the benchmark, as data.

use serde::Serialize;

/// The speed of one simulator in a long run at one cluster size.
#[derive(Clone, Debug, Serialize)]
pub struct Speed {
    pub world: &'static str,
    pub nodes: usize,
    pub clients: usize,
    pub messages_per_cpu_second: f64,
    pub events_per_cpu_second: Option<f64>,
    pub simulated_seconds_per_wall_second: f64,
    pub simulated_seconds_per_cpu_second: f64,
    /// The bare loop's messages per CPU second, at the same cluster size, divided by this world's.
    pub bare_by_messages: f64,
    pub bare_by_events: Option<f64>,
}

/// The speed of new worlds, each with 1,000 operations.
#[derive(Clone, Debug, Serialize)]
pub struct FreshWorldSpeed {
    pub world: &'static str,
    pub worlds_per_cpu_second: f64,
}

/// Everything that `--json` prints.
#[derive(Debug, Serialize)]
pub struct Results {
    pub rounds: usize,
    pub speed: Vec<Speed>,
    pub fresh: Vec<FreshWorldSpeed>,
}
