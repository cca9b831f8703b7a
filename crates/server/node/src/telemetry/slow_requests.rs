//! The log of client requests that take longer than `slow_request_ms`. The most recent ones are kept for the
//! status page.

mod traces;

use std::collections::VecDeque;
use std::time::Duration;

use cartwheel_core::id::NodeId;
use cartwheel_core::time::Now;
use serde::{Deserialize, Serialize};

use self::traces::Trace;
use crate::telemetry::rejections::RejectionCounter;
use cartwheel_runtime::printable::printable_key;

pub(crate) use traces::Traces;

const LATEST_MAX: usize = 20;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SlowReport {
    /// The `slow_request_ms` setting.
    pub limit_ms: u64,
    /// The number of slow requests since startup.
    pub total: u64,
    /// The most recently logged ones, newest first.
    pub latest: VecDeque<SlowRequest>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SlowRequest {
    /// When the request finished, in milliseconds since the Unix epoch.
    pub ended_at_ms: u64,
    pub operation: String,
    pub key: String,
    pub outcome: String,
    pub took_ms: u64,
    /// What the request waited for, ordered by start time. Waits can overlap.
    pub waits: Vec<WaitReport>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WaitReport {
    /// For example `queue`, `write to own disk` or `write to n2`.
    pub what: String,
    /// When the wait started, relative to the start of the request.
    pub after_ms: u64,
    pub took_ms: u64,
    /// Whether the wait finished before the request did.
    pub is_answered: bool,
}

impl WaitReport {
    fn describe(&self) -> String {
        let remark = if self.is_answered { "" } else { " (no answer)" };
        format!("{} {} ms{remark}", self.what, self.took_ms)
    }
}

#[derive(Debug)]
pub(crate) struct SlowRequests {
    pub traces: Traces,
    limit: Duration,
    counter: RejectionCounter,
    latest: VecDeque<SlowRequest>,
}

impl SlowRequests {
    /// A limit of 0 disables tracing.
    pub fn new(limit_ms: u64) -> Self {
        let limit = Duration::from_millis(limit_ms);
        Self {
            traces: Traces::default(),
            limit,
            counter: RejectionCounter::default(),
            latest: VecDeque::new(),
        }
    }

    pub fn is_on(&self) -> bool {
        !self.limit.is_zero()
    }

    /// Counts a finished request if it was slow. Also logs and keeps it, unless the log is being flooded.
    pub fn on_end(&mut self, trace: &Trace, outcome: &str, now: Now, name: impl Fn(NodeId) -> String) {
        let took = now.monotonic.since(trace.received_at);
        if took < self.limit {
            return;
        }
        let Some(unsaid) = self.counter.count() else {
            return;
        };

        let operation = trace.operation.name();
        let key = printable_key(&trace.key);
        let took_ms = millis(took);
        let waits = trace.waits(now.monotonic, name);
        let waited_for = waits
            .iter()
            .map(WaitReport::describe)
            .collect::<Vec<_>>()
            .join(", ");
        tracing::warn!(
            operation,
            key,
            outcome,
            took_ms,
            waited_for,
            unsaid,
            "slow request"
        );

        self.latest.push_front(SlowRequest {
            ended_at_ms: now.wall.0 / 1_000,
            operation: operation.to_owned(),
            key,
            outcome: outcome.to_owned(),
            took_ms,
            waits,
        });
        self.latest.truncate(LATEST_MAX);
    }

    pub fn report(&self) -> SlowReport {
        SlowReport {
            limit_ms: millis(self.limit),
            total: self.counter.total(),
            latest: self.latest.clone(),
        }
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
