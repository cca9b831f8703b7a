use std::time::Duration;

use crate::keys::Popularity;
use crate::schedule::Loop;
use crate::values::Sizes;
use crate::workload::Workload;

#[derive(Clone, Debug)]
pub struct Plan {
    pub workload: Workload,
    pub popularity: Popularity,
    pub sizes: Sizes,
    /// The number of records at the start of the run, at least 1.
    pub records: u64,
    /// `None` selects a new bucket.
    pub bucket: Option<String>,
    /// `None` selects the default bucket type.
    pub bucket_type: Option<String>,
    /// The time limit for loading the records, after which the run continues with those written so far.
    /// `None` if they already exist.
    pub load_time_max: Option<Duration>,
    pub clients: usize,
    /// The maximum number of unanswered requests on each connection, at least 1.
    pub pipeline: usize,
    /// The number of threads that share the connections, at least 1.
    pub threads: usize,
    pub pace: Loop,
    pub warmup: Duration,
    pub duration: Duration,
    pub operations_max: u64,
    pub timeout: Duration,
    /// The server processes whose CPU time is measured. If empty, those listening on the target's addresses.
    pub pids: Vec<i32>,
    pub seed: u64,
}
