//! Measures the CPU time and the wall time of a run. The CPU time is that of the whole process. Other programs on the
//! machine affect it less than the wall time.

use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

#[derive(Clone, Copy, Debug)]
pub struct Run {
    pub messages: u64,
    /// `None`: the simulator does not count its events.
    pub events: Option<u64>,
    pub simulated_ns: u64,
}

#[derive(Clone, Copy, Debug)]
pub struct ElapsedTime {
    pub cpu: Duration,
    pub wall: Duration,
}

/// Runs `work` on a thread of its own, and measures it. madsim needs this, because it can run only one simulation
/// on a thread. The other simulators run in the same way, so that the comparison is fair.
pub fn measure<T: Send>(work: impl FnOnce() -> T + Send) -> (T, ElapsedTime) {
    let cpu = now(ClockId::ProcessCPUTime);
    let wall = now(ClockId::Monotonic);
    let done = std::thread::scope(|scope| scope.spawn(work).join().expect("worlds do not panic"));
    let took = ElapsedTime { cpu: now(ClockId::ProcessCPUTime) - cpu, wall: now(ClockId::Monotonic) - wall };
    (done, took)
}

fn now(clock: ClockId) -> Duration {
    let now = clock_gettime(clock);
    Duration::new(now.tv_sec as u64, now.tv_nsec as u32)
}

/// For an even number of values, this returns the upper one of the two in the middle.
pub fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}
