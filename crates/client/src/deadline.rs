//! Timeouts for a whole call, and for waiting on a single node.

use std::io;
use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use crate::error::{Error, Fate};

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
/// The longest time that the client waits for anything. Longer durations, such as `Duration::MAX`, would
/// overflow an [`Instant`].
const WAIT_MAX: Duration = Duration::from_hours(24 * 365 * 30);

pub(crate) fn instant_after(limit: Duration) -> Instant {
    Instant::now() + limit.min(WAIT_MAX)
}

/// The deadline that all requests and attempts of one call share.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Deadline {
    pub at: Instant,
    limit: Duration,
    /// Whether the time in which bytes flow does not count.
    is_default: bool,
}

impl Deadline {
    pub fn after(limit: Duration) -> Self {
        Self {
            at: instant_after(limit),
            limit,
            is_default: false,
        }
    }

    /// Returns the deadline of a call for which the program has set this `timeout`.
    pub fn of_call(timeout: Option<Duration>) -> Self {
        Self {
            is_default: timeout.is_none(),
            ..Self::after(timeout.unwrap_or(DEFAULT_TIMEOUT))
        }
    }

    pub fn has_passed(self) -> bool {
        self.at <= Instant::now()
    }

    pub fn error(self, fate: Fate) -> Error {
        Error::TimedOut {
            after: Some(self.limit),
            fate,
        }
    }
}

/// The timeouts of one attempt. Where one is `None`, only the deadline applies.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timeouts {
    pub deadline: Deadline,
    pub connect: Option<Duration>,
    /// How long a node may go without accepting or sending a byte.
    pub silence: Option<Duration>,
}

impl Timeouts {
    pub fn until(deadline: Deadline) -> Self {
        Self {
            deadline,
            connect: None,
            silence: None,
        }
    }

    /// Returns the timeouts for opening a connection, where the shorter of the two limits applies.
    pub fn for_connect(self) -> Self {
        Self {
            silence: self.connect.into_iter().chain(self.silence).min(),
            ..self
        }
    }

    /// Extends the connect timeout to two thirds of the time left. A resolver takes five seconds to pass over
    /// a dead name server, for every node. The last third is for other nodes, if only this name hangs.
    pub fn for_lookup(self) -> Self {
        let share = self.deadline.at.saturating_duration_since(Instant::now()) * 2 / 3;
        Self {
            silence: self.for_connect().silence.map(|limit| limit.max(share)),
            ..self
        }
    }

    /// Awaits `progress`, or fails with [`io::ErrorKind::TimedOut`].
    pub async fn wait<T>(&self, progress: impl Future<Output = T>) -> io::Result<T> {
        let until = match self.silence {
            Some(limit) => instant_after(limit).min(self.deadline.at),
            None => self.deadline.at,
        };
        Ok(timeout_at(until, progress).await?)
    }

    /// Like [`Self::wait`], for the next bytes of a message.
    pub async fn transfer<T>(&mut self, progress: impl Future<Output = T>) -> io::Result<T> {
        let began = Instant::now();
        let result = self.wait(progress).await?;
        if self.deadline.is_default {
            self.deadline.at += began.elapsed();
        }
        Ok(result)
    }

    /// Returns the error for whichever timeout expired.
    pub fn error(&self, fate: Fate) -> Error {
        if self.silence.is_none() || self.deadline.has_passed() {
            return self.deadline.error(fate);
        }
        Error::TimedOut {
            after: self.silence,
            fate,
        }
    }
}
