//! The node's access to its machine: time, randomness, names, and the threads or tasks that run the store.
//! This is the only module that knows whether the machine is simulated.
//!
//! With `--cfg madsim`, the `tokio` crate is madsim's. Tasks, timers and sockets are then simulated, and the
//! simulation's seed determines the C library's clocks and randomness. That leaves this module to choose how
//! the store's workers run: as threads (`runtime/real.rs`), or as tasks whose steps take simulated time
//! (`runtime/simulated.rs`).

#[cfg(not(madsim))]
mod real;
mod resolver;
#[cfg(madsim)]
mod simulated;

#[cfg(not(madsim))]
use self::real as machine;
#[cfg(madsim)]
use self::simulated as machine;

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::{Duration, SystemTime};

use cartwheel_core::time::{Instant, Now, WallTime};

pub(crate) use machine::{
    blocking, has_input_ended, keep_alive, limit_unsent, listen, peek, start_store, unique,
};

pub(crate) use resolver::Lookup;
pub use resolver::Resolver;

/// A clock whose monotonic time counts from the node's startup.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    epoch: tokio::time::Instant,
}

impl Clock {
    pub fn start() -> Self {
        Self {
            epoch: tokio::time::Instant::now(),
        }
    }

    pub fn now(&self) -> Now {
        Now {
            monotonic: self.monotonic(tokio::time::Instant::now()),
            wall: WallTime(unix_micros()),
        }
    }

    pub fn instant(&self, at: Instant) -> tokio::time::Instant {
        self.epoch + at.since(Instant::default())
    }

    pub fn monotonic(&self, at: tokio::time::Instant) -> Instant {
        Instant::default() + at.duration_since(self.epoch)
    }
}

/// A timer whose deadline changes often. Arming a timer can take a system call, so it is only re-armed for an
/// earlier deadline.
pub(crate) struct Alarm {
    clock: Clock,
    timer: Option<(Instant, Pin<Box<tokio::time::Sleep>>)>,
}

impl Alarm {
    pub fn new(clock: Clock) -> Self {
        Self { clock, timer: None }
    }

    /// Waits until `at`, or until an earlier deadline left by a cancelled call. `None` means that the caller
    /// needs no wakeup.
    pub async fn ring_by(&mut self, at: Option<Instant>) {
        if let Some(at) = at
            && self.timer.as_ref().is_none_or(|(set, _)| at < *set)
        {
            let deadline = self.clock.instant(at);
            self.timer = Some((at, Box::pin(tokio::time::sleep_until(deadline))));
        }

        match &mut self.timer {
            Some((_, timer)) => timer.await,
            None => std::future::pending().await,
        }
        self.timer = None;
    }
}

pub(crate) fn unix_micros() -> u64 {
    let since_epoch = SystemTime::now()
        .duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default();
    u64::try_from(since_epoch.as_micros()).unwrap_or(u64::MAX)
}

pub(crate) fn unix_seconds() -> i64 {
    let since_epoch = SystemTime::now()
        .duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default();
    i64::try_from(since_epoch.as_secs()).unwrap_or(i64::MAX)
}

/// Returns unpredictable random bytes. Panics if the machine has no source of randomness, because the node
/// could then not create unique IDs for requests and stores.
pub(crate) fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    if let Err(error) = getrandom::fill(&mut bytes) {
        panic!("cannot get random bytes from the system: {error}");
    }
    bytes
}

/// The timer for HTTP connections. hyper's own always uses the real Tokio, even on a simulated machine.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timer;

impl hyper::rt::Timer for Timer {
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn hyper::rt::Sleep>> {
        Box::pin(Sleep(Box::pin(tokio::time::sleep(duration))))
    }

    fn sleep_until(&self, deadline: std::time::Instant) -> Pin<Box<dyn hyper::rt::Sleep>> {
        self.sleep(deadline.saturating_duration_since(self.now()))
    }
}

struct Sleep(Pin<Box<tokio::time::Sleep>>);

impl Future for Sleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        self.0.as_mut().poll(cx)
    }
}

impl hyper::rt::Sleep for Sleep {}
