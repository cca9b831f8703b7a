//! CPU time and wall time of a run. CPU time covers the whole process, and is less affected by other programs
//! than wall time.

use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

#[derive(Clone, Copy, Debug)]
pub struct Run {
    pub messages: u64,
    /// `None` if the simulator does not count events.
    pub events: Option<u64>,
    pub simulated_ns: u64,
}

#[derive(Clone, Copy, Debug)]
pub struct ElapsedTime {
    pub cpu: Duration,
    pub wall: Duration,
}

/// Measures `work` on a new thread. madsim can run only one simulation per thread, and the others get the
/// same treatment for fairness.
pub fn measure<T: Send>(work: impl FnOnce() -> T + Send) -> (T, ElapsedTime) {
    let cpu = now(ClockId::ProcessCPUTime);
    let wall = now(ClockId::Monotonic);
    let done = std::thread::scope(|scope| scope.spawn(work).join().expect("worlds do not panic"));
    let took = ElapsedTime {
        cpu: now(ClockId::ProcessCPUTime) - cpu,
        wall: now(ClockId::Monotonic) - wall,
    };
    (done, took)
}

fn now(clock: ClockId) -> Duration {
    let now = clock_gettime(clock);
    Duration::new(now.tv_sec as u64, now.tv_nsec as u32)
}

/// Returns the median, or the upper of the two middle values for an even count.
pub fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}
