//! `GET /stats`: the statistics that Riak's dashboards read, under Riak's names, where Cartwheel has an
//! equivalent.

use std::time::Duration;

use cartwheel_riak::RIAK_VERSION;
use hdrhistogram::Histogram;
use serde_json::{Map, Value, json};
use tokio::time::Instant;

use super::Metrics;
use crate::admin::cluster::ClusterReport;
use crate::admin::report::Report;
use crate::telemetry::{Operation, machine};

/// Riak's statistics, except for totals, cover the last minute. Here, that minute is a sliding window of
/// steps.
const STEP: Duration = Duration::from_secs(10);
const STEPS: usize = 6;

/// The successful client requests in the last minute, and their totals since startup.
#[derive(Debug, Default)]
pub struct Requests {
    gets: Window,
    puts: Window,
    siblings: Window,
    get_bytes: Window,
    pb_connections: Window,
}

impl Requests {
    pub fn record_pb_connection(&mut self) {
        self.pb_connections.record(Instant::now(), 1);
    }

    pub fn latencies(&mut self) -> Value {
        let summary = |window: &mut Window| {
            let mut stats = Map::new();
            let count = window.summarize(Instant::now(), "us", &mut stats);
            stats.insert("count".into(), json!(count));
            stats
        };
        json!({ "get": summary(&mut self.gets), "put": summary(&mut self.puts) })
    }

    /// `versions` is the number of versions in the response, and `bytes` their total size.
    pub fn record(&mut self, operation: Operation, took: Duration, versions: u64, bytes: u64) {
        let now = Instant::now();
        let us = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        match operation {
            Operation::Get => {
                self.gets.record(now, us);
                self.siblings.record(now, versions);
                self.get_bytes.record(now, bytes);
            }
            // Riak counts a delete as a put.
            Operation::Put | Operation::Delete | Operation::Update => self.puts.record(now, us),
            // Riak counts listings separately, and does not report their duration.
            Operation::List => {}
        }
    }

    fn add_stats(&mut self, now: Instant, stats: &mut Map<String, Value>) {
        let gets = self.gets.summarize(now, "node_get_fsm_time", stats);
        stats.insert("node_gets".into(), json!(gets));
        stats.insert("node_gets_total".into(), json!(self.gets.total));

        let puts = self.puts.summarize(now, "node_put_fsm_time", stats);
        stats.insert("node_puts".into(), json!(puts));
        stats.insert("node_puts_total".into(), json!(self.puts.total));

        self.siblings.summarize(now, "node_get_fsm_siblings", stats);
        self.get_bytes.summarize(now, "node_get_fsm_objsize", stats);
        stats.insert("pbc_connects".into(), json!(self.pb_connections.len(now)));
    }
}

/// The values of the last minute, and the number of all values since startup.
#[derive(Debug)]
struct Window {
    /// One histogram per step, oldest first. New values go into the last, which started at `began`.
    steps: Vec<Histogram<u64>>,
    began: Instant,
    total: u64,
}

impl Default for Window {
    fn default() -> Self {
        Self {
            steps: vec![histogram()],
            began: Instant::now(),
            total: 0,
        }
    }
}

fn histogram() -> Histogram<u64> {
    Histogram::new_with_bounds(1, 1 << 40, 2).expect("the bounds are valid")
}

impl Window {
    fn record(&mut self, now: Instant, value: u64) {
        self.advance(now);
        self.total += 1;
        if let Some(step) = self.steps.last_mut() {
            step.saturating_record(value);
        }
    }

    fn advance(&mut self, now: Instant) {
        while now.duration_since(self.began) >= STEP {
            if now.duration_since(self.began) >= STEP * STEPS as u32 {
                // Even the newest step has left the window.
                *self = Self {
                    total: self.total,
                    steps: vec![histogram()],
                    began: now,
                };
                return;
            }

            self.began += STEP;
            self.steps.push(histogram());
            if self.steps.len() > STEPS {
                self.steps.remove(0);
            }
        }
    }

    fn len(&mut self, now: Instant) -> u64 {
        self.advance(now);
        self.steps.iter().map(Histogram::len).sum()
    }

    /// Adds `NAME_mean` and Riak's percentiles to `stats`. Returns the number of values in the last minute.
    fn summarize(&mut self, now: Instant, name: &str, stats: &mut Map<String, Value>) -> u64 {
        self.advance(now);
        let mut minute = histogram();
        for step in &self.steps {
            // All histograms have the same bounds, so adding them cannot fail.
            _ = minute.add(step);
        }

        stats.insert(format!("{name}_mean"), json!(minute.mean() as u64));
        for (suffix, quantile) in [("median", 0.5), ("95", 0.95), ("99", 0.99), ("100", 1.0)] {
            let value = if minute.is_empty() {
                0
            } else {
                minute.value_at_quantile(quantile)
            };
            stats.insert(format!("{name}_{suffix}"), json!(value));
        }
        minute.len()
    }
}

pub(crate) fn stats(metrics: &Metrics, report: &Report, cluster: &ClusterReport) -> Value {
    let mut stats = Map::new();
    let now = Instant::now();
    metrics.riak().add_stats(now, &mut stats);
    machine::add_stats(&mut stats);

    let members: Vec<&String> = cluster
        .members
        .iter()
        .filter(|member| member.status.is_active())
        .map(|member| &member.name)
        .collect();
    let connected: Vec<&&String> = members
        .iter()
        .filter(|name| ***name != report.about.node && !report.suspected.contains(name))
        .collect();
    let counters = &report.counters;
    let minute_ago = &report.minute_ago;
    let hints: u64 = report.hints.iter().map(|hint| hint.keys).sum();

    let rest = json!({
        "connected_nodes": connected,
        "ring_members": members,
        "ring_num_partitions": cluster.ring.owners.len(),
        "ring_creation_size": cluster.ring.owners.len(),
        "vnode_gets": counters.store_reads - minute_ago.store_reads,
        "vnode_gets_total": counters.store_reads,
        "vnode_puts": counters.store_writes - minute_ago.store_writes,
        "vnode_puts_total": counters.store_writes,
        "read_repairs": counters.read_repairs - minute_ago.read_repairs,
        "read_repairs_total": counters.read_repairs,
        "coord_redirs_total": counters.forwards,
        "node_get_fsm_active": report.requests_running,
        "pbc_active": metrics.pb_connections.get(),
        "pbc_connects_total": metrics.pb_connects.get(),
        "riak_core_handoffs_open": report.handoff_open,
        "hinted_handoff_keys": hints,
    });
    if let Value::Object(rest) = rest {
        stats.extend(rest);
    }
    with_identity(stats, &report.about.node)
}

/// Returns the statistics that do not depend on a cluster, for a node that has served no request.
pub(crate) fn stats_without_requests(node: &str) -> Value {
    let mut stats = Map::new();
    Requests::default().add_stats(Instant::now(), &mut stats);
    with_identity(stats, node)
}

fn with_identity(mut stats: Map<String, Value>, node: &str) -> Value {
    let identity = json!({
        "nodename": node,
        // Riak's Python client parses the version to decide which requests the server supports.
        "riak_kv_version": RIAK_VERSION,
        "riak_api_version": RIAK_VERSION,
        "riak_core_version": RIAK_VERSION,
        "cartwheel_version": env!("CARGO_PKG_VERSION"),
        "sys_system_architecture": std::env::consts::ARCH,
        "cpu_nprocs": std::thread::available_parallelism().map_or(1, std::num::NonZero::get),
    });
    if let Value::Object(identity) = identity {
        stats.extend(identity);
    }
    Value::Object(stats)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_expire_after_a_minute_but_the_total_remains() {
        let begin = Instant::now();
        let mut window = Window {
            began: begin,
            ..Window::default()
        };
        let at = |seconds: u64| begin + Duration::from_secs(seconds);
        window.record(at(0), 100);
        window.record(at(35), 300);
        let mut after = |seconds: u64| {
            let mut stats = Map::new();
            let count = window.summarize(at(seconds), "x", &mut stats);
            (
                count,
                stats["x_100"].as_u64(),
                stats["x_median"].as_u64(),
                window.total,
            )
        };
        let close = |found: Option<u64>, wanted: u64| {
            found.is_some_and(|found| found.abs_diff(wanted) <= wanted / 50)
        };
        let (count, most, median, total) = after(59);
        assert!(count == 2 && close(most, 300) && close(median, 100) && total == 2);
        let (count, most, median, total) = after(61);
        assert!(count == 1 && close(most, 300) && close(median, 300) && total == 2);
        assert_eq!(after(120), (0, Some(0), Some(0), 2));
    }
}
