//! Prometheus metrics (`/metrics`) and Riak-compatible statistics (`/stats`).
//!
//! Client requests are counted when they finish. All other metrics are derived from the node's [`Report`] at
//! scrape time (see [`collector`]).

mod collector;
mod riak;

use std::sync::OnceLock;
use std::time::Duration;

use cartwheel_core::listing::ListingError;
use cartwheel_core::{Answer, ClientError, QuorumKind};
use http::HeaderValue;
use parking_lot::{Mutex, MutexGuard};
use prometheus_client::encoding::text::{encode, encode_registry};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::{Registry, Unit};
pub(crate) use riak::{stats, stats_without_requests};
use tokio::time::Instant;

use self::collector::{DegradedCollector, ReportCollector};
use self::riak::Requests;
use crate::admin::report::Report;
use crate::health::HealthReport;
use crate::telemetry::{Labels, Operation, PREFIX};

pub(crate) const OPEN_METRICS: HeaderValue =
    HeaderValue::from_static("application/openmetrics-text; version=1.0.0; charset=utf-8");

#[derive(Debug)]
pub(crate) struct Metrics {
    registry: Registry,
    commit: Option<&'static str>,
    requests: Family<Labels<2>, Counter>,
    durations: Family<Labels<1>, Histogram>,
    siblings: Histogram,
    value_bytes: Family<Labels<1>, Histogram>,
    quorums_unmet: Family<Labels<1>, Counter>,
    pb_connects: Counter,
    pb_connections: Gauge,
    riak: Mutex<Requests>,
    /// The series for each [`Operation`]'s successful requests, cached to avoid lookups in their families.
    successes: [SuccessSeries; OPERATIONS],
}

const OPERATIONS: usize = Operation::List as usize + 1;

/// Each series is created on first use, so that unused series are not exported.
#[derive(Debug, Default)]
struct SuccessSeries {
    ok: OnceLock<Counter>,
    durations: OnceLock<Histogram>,
    value_bytes: OnceLock<Histogram>,
}

/// Creates a histogram with buckets from half a millisecond to 16 seconds.
fn durations() -> Histogram {
    Histogram::new(exponential_buckets(0.0005, 2.0, 16))
}

/// Creates a histogram with buckets from 64 bytes to 64 MiB.
fn sizes() -> Histogram {
    Histogram::new(exponential_buckets(64.0, 4.0, 11))
}

impl Metrics {
    pub fn new(commit: Option<&'static str>) -> Self {
        let mut metrics = Self {
            commit,
            registry: Registry::with_prefix(PREFIX),
            requests: Family::default(),
            durations: Family::new_with_constructor(durations),
            siblings: Histogram::new([1.0, 2.0, 3.0, 5.0, 10.0, 25.0, 50.0, 100.0]),
            value_bytes: Family::new_with_constructor(sizes),
            quorums_unmet: Family::default(),
            pb_connects: Counter::default(),
            pb_connections: Gauge::default(),
            riak: Mutex::default(),
            successes: Default::default(),
        };

        let registry = &mut metrics.registry;
        registry.register(
            "requests",
            "Client requests, by operation and outcome",
            metrics.requests.clone(),
        );
        registry.register_with_unit(
            "request_duration",
            "Duration of successful requests",
            Unit::Seconds,
            metrics.durations.clone(),
        );
        registry.register(
            "siblings",
            "Versions returned by gets that found the key",
            metrics.siblings.clone(),
        );
        registry.register_with_unit(
            "value_size",
            "Size of all versions returned by a get, or of the value written by a put",
            Unit::Bytes,
            metrics.value_bytes.clone(),
        );
        registry.register(
            "quorum_unmet",
            "Requests that failed because a quorum was not met, by quorum",
            metrics.quorums_unmet.clone(),
        );

        registry.register(
            "pb_connects",
            "Client connections made to the protocol buffers port",
            metrics.pb_connects.clone(),
        );
        registry.register(
            "pb_connections",
            "Open client connections to the protocol buffers port",
            metrics.pb_connections.clone(),
        );
        metrics
    }

    /// Starts measuring a request that writes `written` bytes. It is counted when it finishes, or when the
    /// returned value is dropped because the client disconnected.
    pub fn begin_request(&self, operation: Operation, written: Option<usize>) -> RunningRequest<'_> {
        RunningRequest {
            metrics: self,
            operation,
            written,
            began: Instant::now(),
            is_finished: false,
        }
    }

    fn counter(&self, operation: Operation, outcome: &'static str) -> Counter {
        self.requests
            .get_or_create_owned(&[("operation", operation.name()), ("outcome", outcome)])
    }

    #[cfg(test)]
    pub fn requests_with(&self, operation: Operation, outcome: &'static str) -> u64 {
        self.counter(operation, outcome).get()
    }

    pub fn listing(&self) -> ListingMetrics {
        let requests = self.requests.clone();
        let durations = self.durations.clone();
        ListingMetrics {
            requests,
            durations,
            started_at: Instant::now(),
        }
    }

    /// Counts a connection as open until the returned value is dropped.
    pub fn open_pb_connection(&self) -> OpenConnection {
        self.pb_connects.inc();
        self.riak().record_pb_connection();
        self.pb_connections.inc();
        OpenConnection(self.pb_connections.clone())
    }

    /// Returns all metrics in the OpenMetrics text format.
    pub fn text(&self, report: Report) -> String {
        let mut text = String::new();
        let mut report_registry = Registry::with_prefix(PREFIX);
        report_registry.register_collector(Box::new(ReportCollector {
            report,
            commit: self.commit,
        }));

        // Writing to a string cannot fail.
        _ = encode_registry(&mut text, &self.registry);
        _ = encode(&mut text, &report_registry);
        text
    }

    /// Returns the number of successful gets and puts in the last minute, and their durations in
    /// microseconds.
    pub fn latencies(&self) -> serde_json::Value {
        self.riak().latencies()
    }

    fn riak(&self) -> MutexGuard<'_, Requests> {
        self.riak.lock()
    }
}

/// Returns the metrics of a node that has no open store.
pub(crate) fn degraded_text(storage_failures: u64, health: HealthReport) -> String {
    let mut text = String::new();
    let mut registry = Registry::with_prefix(PREFIX);
    registry.register_collector(Box::new(DegradedCollector {
        storage_failures,
        health,
    }));
    // Writing to a string cannot fail.
    _ = encode(&mut text, &registry);
    text
}

#[derive(Debug)]
pub(crate) struct RunningRequest<'a> {
    metrics: &'a Metrics,
    operation: Operation,
    written: Option<usize>,
    pub began: Instant,
    is_finished: bool,
}

impl RunningRequest<'_> {
    pub fn discard(mut self) {
        self.is_finished = true;
    }

    pub fn finish(mut self, result: &Result<Answer, ClientError>) {
        self.is_finished = true;
        let metrics = self.metrics;
        let operation = self.operation;
        let duration = self.began.elapsed();

        let outcome = outcome(operation, result);
        if outcome == "ok" {
            let series = &metrics.successes[operation as usize];
            series.ok.get_or_init(|| metrics.counter(operation, "ok")).inc();
        } else {
            metrics.counter(operation, outcome).inc();
        }

        match result {
            Ok(answer) => self.observe_success(answer, duration),
            Err(ClientError::QuorumUnmet { quorum, .. }) => {
                let quorum = match quorum {
                    QuorumKind::R => "r",
                    QuorumKind::Pr => "pr",
                    QuorumKind::W => "w",
                    QuorumKind::Pw => "pw",
                };
                metrics.quorums_unmet.get_or_create(&[("quorum", quorum)]).inc();
            }
            Err(_) => {}
        }
    }

    /// Adds a successful request to the histograms and to Riak's statistics.
    fn observe_success(&self, answer: &Answer, duration: Duration) {
        let metrics = self.metrics;
        let operation = self.operation;
        let labels = [("operation", operation.name())];
        let series = &metrics.successes[operation as usize];

        let durations = series
            .durations
            .get_or_init(|| metrics.durations.get_or_create_owned(&labels));
        durations.observe(duration.as_secs_f64());

        let versions = answer.siblings.versions().len();
        if operation == Operation::Get && answer.siblings.is_found() {
            metrics.siblings.observe(versions as f64);
        }

        let bytes = match self.written {
            Some(bytes) => bytes,
            None => usize::try_from(answer.siblings.value_bytes()).unwrap_or(0),
        };
        if operation != Operation::Delete {
            let sizes = series
                .value_bytes
                .get_or_init(|| metrics.value_bytes.get_or_create_owned(&labels));
            sizes.observe(bytes as f64);
        }

        metrics
            .riak()
            .record(operation, duration, versions as u64, bytes as u64);
    }
}

impl Drop for RunningRequest<'_> {
    fn drop(&mut self) {
        if !self.is_finished {
            self.metrics.counter(self.operation, "client_gone").inc();
        }
    }
}

/// Measures a listing. It is only counted when it finishes, not if its client cancels it.
#[derive(Debug)]
pub(crate) struct ListingMetrics {
    requests: Family<Labels<2>, Counter>,
    durations: Family<Labels<1>, Histogram>,
    started_at: Instant,
}

impl ListingMetrics {
    /// Call this after the last part or an error.
    pub fn finish(&self, error: Option<&ListingError>) {
        let labels = [("operation", Operation::List.name())];
        let outcome = match error {
            None => "ok",
            Some(ListingError::Timeout) => "timeout",
            Some(ListingError::Uncovered { .. }) => "uncovered",
            Some(ListingError::Overloaded { .. }) => "overloaded",
            Some(ListingError::NotAMember) => "not_a_member",
            Some(ListingError::NoType) => "invalid",
        };

        self.requests
            .get_or_create(&[labels[0], ("outcome", outcome)])
            .inc();
        if error.is_none() {
            let duration = self.started_at.elapsed().as_secs_f64();
            self.durations.get_or_create(&labels).observe(duration);
        }
    }
}

#[derive(Debug)]
pub(crate) struct OpenConnection(Gauge);

impl Drop for OpenConnection {
    fn drop(&mut self) {
        self.0.dec();
    }
}

/// Returns the value of the `outcome` label.
pub(crate) fn outcome(operation: Operation, result: &Result<Answer, ClientError>) -> &'static str {
    match result {
        Ok(answer) if operation == Operation::Get && !answer.siblings.is_found() => "not_found",
        Ok(_) => "ok",
        Err(ClientError::Timeout { .. }) => "timeout",
        Err(ClientError::QuorumUnmet { .. }) => "quorum_unmet",
        Err(ClientError::Overloaded { .. }) => "overloaded",
        Err(ClientError::StorageFailed) => "storage_failed",
        Err(ClientError::NotAMember) => "not_a_member",
        Err(ClientError::Unfit(_) | ClientError::Refused(_)) => "condition_unmet",
        Err(ClientError::SiblingsTooLarge { .. }) => "siblings_too_large",
        Err(ClientError::Invalid(_) | ClientError::NoType) => "invalid",
    }
}
