//! The node's access to its machine: time, randomness, names, sockets, tasks, reloaded files, and the workers
//! that run the store. This is the only crate that knows whether the machine is simulated.
//!
//! With `--cfg madsim`, the `tokio` crate is madsim's. Tasks, timers and sockets are then simulated, and the
//! simulation's seed determines the C library's clocks and randomness. That leaves this crate to choose how
//! the store's workers run: as threads (`real.rs`), or as tasks whose steps take simulated time
//! (`simulated.rs`).

pub mod connection_limiter;
mod file_error;
pub mod printable;
#[cfg(not(madsim))]
mod real;
pub mod reload;
mod resolver;
#[cfg(madsim)]
mod simulated;
pub mod socket;
pub mod stop;
pub mod tasks;

#[cfg(not(madsim))]
use self::real as machine;
#[cfg(madsim)]
use self::simulated as machine;

use std::pin::Pin;
use std::time::SystemTime;

use cartwheel_core::time::{Instant, Now, WallTime};

pub use machine::{blocking, has_input_ended, keep_alive, limit_unsent, listen, peek, start_store, unique};

pub use file_error::FileError;
pub use resolver::Lookup;
pub use resolver::Resolver;

/// A clock whose monotonic time counts from the node's startup.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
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
pub struct Alarm {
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

pub fn unix_micros() -> u64 {
    let since_epoch = SystemTime::now()
        .duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default();
    u64::try_from(since_epoch.as_micros()).unwrap_or(u64::MAX)
}

pub fn unix_seconds() -> i64 {
    let since_epoch = SystemTime::now()
        .duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default();
    i64::try_from(since_epoch.as_secs()).unwrap_or(i64::MAX)
}

/// Returns unpredictable random bytes. Panics if the machine has no source of randomness, because the node
/// could then not create unique IDs for requests and stores.
pub fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    if let Err(error) = getrandom::fill(&mut bytes) {
        panic!("cannot get random bytes from the system: {error}");
    }
    bytes
}
