use std::fmt;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::metrics::{MetricType, TypedMetric};

use crate::admin::disk::DiskReport;
use crate::admin::report::Report;
use crate::health::{CheckState, HealthReport};
use crate::peers::clocks::ClockReport;

#[derive(Debug)]
pub struct ReportCollector(pub Report, pub Option<&'static str>);

impl Collector for ReportCollector {
    fn encode(&self, encoder: DescriptorEncoder) -> fmt::Result {
        let mut out = MetricEncoder(encoder);
        self.status(&mut out)?;
        self.0.health.iter().try_for_each(|report| health(report, &mut out))?;
        self.hints_and_transfers(&mut out)?;
        self.0.disk.iter().try_for_each(|report| disk(report, &mut out))?;
        self.peers(&mut out)?;
        self.machine(&mut out)?;
        self.counters(&mut out)
    }
}

/// Exports what is known without an open store, so that the alerts for a failing disk work.
#[derive(Debug)]
pub struct DegradedCollector {
    pub storage_failures: u64,
    pub health: HealthReport,
}

impl Collector for DegradedCollector {
    fn encode(&self, encoder: DescriptorEncoder) -> fmt::Result {
        let mut out = MetricEncoder(encoder);
        out.gauge("serves", SERVES_HELP, 0.0)?;
        health(&self.health, &mut out)?;
        out.counter("storage_failures", &counter_help("storage_failures"), self.storage_failures)
    }
}

const SERVES_HELP: &str = "Whether it takes requests of clients";

fn counter_help(name: &str) -> String {
    format!("{} since the start", name.replace('_', " "))
}

impl ReportCollector {
    fn status(&self, out: &mut MetricEncoder<'_>) -> fmt::Result {
        let Self(it, commit) = self;
        let flag = |holds: bool| u64::from(holds) as f64;
        let commit = commit.unwrap_or("unknown").to_owned();
        let build = vec![("version", env!("CARGO_PKG_VERSION").to_owned()), ("commit", commit)];
        out.family(
            "build_info",
            "Always 1; the labels give the release and its commit",
            [(build, ConstGauge::new(1.0))],
        )?;
        out.family(
            "member_info",
            "Always 1; the labels give this node's member status and the state of its ring",
            [(vec![("status", it.member.clone()), ("ring", it.ring.clone())], ConstGauge::new(1.0))],
        )?;
        for (name, help, value) in [
            ("serves", SERVES_HELP, flag(it.serves)),
            ("membership_idle", "Whether members and ring have no pending changes", flag(it.membership_idle)),
            ("boot", "How often its data directory was opened", it.about.boot as f64),
            ("requests_running", "Requests being coordinated or forwarded", it.requests_running as f64),
            ("storage_operations_running", "Storage operations in flight", it.storage_in_flight as f64),
            ("peers_suspected", "Peers that are suspected to be down", it.suspected.len() as f64),
            ("peers_down", "Members that the cluster considers dead", it.down.len() as f64),
        ] {
            out.gauge(name, help, value)?;
        }
        out.counter("slow_requests", "Requests that took at least slow_request_ms", it.slow_requests.total)?;
        if let Some(background) = &it.background {
            out.gauge(
                "background_rate_records_per_second",
                "Background work that is allowed",
                f64::from(background.rate),
            )?;
            out.gauge(
                "foreground_p99_seconds",
                "99th percentile of the time that client requests waited at a replica",
                background.foreground_p99_us as f64 / 1e6,
            )?;
        }
        Ok(())
    }

    fn hints_and_transfers(&self, out: &mut MetricEncoder<'_>) -> fmt::Result {
        let it = &self.0;
        let home = |home: &str| vec![("home", home.to_owned())];
        let keys = it.hints.iter().map(|hint| (home(&hint.home), ConstGauge::new(hint.keys as f64)));
        out.family("hints", "Keys kept for another node", keys)?;
        let bytes = it.hints.iter().map(|hint| (home(&hint.home), ConstGauge::new(hint.bytes as f64)));
        out.family("hints_bytes", "Bytes of the values kept for another node", bytes)?;
        for (name, help, value) in [
            ("handoff_partitions_open", "Partitions that may hold what belongs elsewhere", it.handoff_open),
            (
                "partitions_recovering",
                "Partitions still to be fetched after the disk was lost",
                it.recovering,
            ),
            (
                "hash_trees_missing",
                "Partitions whose hash trees are still to be built since the start",
                it.trees_missing,
            ),
            ("fetches_open", "Comparisons still needed to fetch missing data", it.fetches),
        ] {
            out.gauge(name, help, value as f64)?;
        }
        for (name, help, value) in [
            ("keys_repaired", "Keys that comparisons led by this node found to differ", it.keys_repaired),
            ("records_given", "Records given to their homes and dropped here", it.records_given),
            ("tombstones_reaped_here", "Tombstones that this node had reaped everywhere", it.reaped),
        ] {
            out.counter(name, help, value)?;
        }
        Ok(())
    }

    fn peers(&self, out: &mut MetricEncoder<'_>) -> fmt::Result {
        let peer = |name: &str| vec![("peer", name.to_owned())];
        let peers = || self.0.peers.iter();
        let queued = peers().map(|it| (peer(&it.name), ConstGauge::new(it.queued as f64)));
        out.family("peer_queue_messages", "Messages that wait for a peer", queued)?;
        let dropped = peers().map(|it| (peer(&it.name), ConstCounter::new(it.dropped)));
        let help = "Messages dropped: too many waited, or the peer could not be reached";
        out.family("peer_dropped_messages", help, dropped)?;
        let connects = peers().map(|it| (peer(&it.name), ConstCounter::new(it.connects)));
        out.family("peer_connects", "Connections made to a peer", connects)
    }

    fn machine(&self, out: &mut MetricEncoder<'_>) -> fmt::Result {
        let it = &self.0;
        if let Some(memory) = it.memory {
            out.gauge("memory_bytes", "Resident memory of the process", memory.bytes as f64)?;
            let help = "Memory of the machine, or the lower limit of the process's control group";
            out.gauge("memory_limit_bytes", help, memory.limit_bytes as f64)?;
        }
        let clocks = |us: fn(ClockReport) -> f64| {
            it.peers.iter().filter_map(move |peer| {
                Some((vec![("peer", peer.name.clone())], ConstGauge::new(us(peer.clock?) / 1e6)))
            })
        };
        let help = "How far the clock of a peer is ahead of this node's";
        out.family("clock_offset_seconds", help, clocks(|clock| clock.offset_us as f64))?;
        let help = "Largest possible error of that offset";
        out.family("clock_offset_error_seconds", help, clocks(|clock| clock.error_us as f64))?;
        let certificates = it.certificates.iter().map(|it| {
            let labels = vec![
                ("file", it.file.clone()),
                ("position", it.position.to_string()),
                ("role", it.role.clone()),
                ("shown_to", it.shown_to.clone()),
                ("subject", it.subject.clone()),
            ];
            (labels, ConstGauge::new(it.expires))
        });
        let help = "When a certificate of the node, an intermediate one or a trusted authority expires";
        out.family("certificate_expiry_timestamp_seconds", help, certificates)
    }

    fn counters(&self, out: &mut MetricEncoder<'_>) -> fmt::Result {
        let Ok(serde_json::Value::Object(counters)) = serde_json::to_value(self.0.counters) else {
            return Ok(());
        };
        for (name, count) in counters {
            out.counter(&name, &counter_help(&name), count.as_u64().unwrap_or(0))?;
        }
        Ok(())
    }
}

fn health(report: &HealthReport, out: &mut MetricEncoder<'_>) -> fmt::Result {
    let made = report.checks.iter().filter(|check| check.state != CheckState::Unknown);
    let series = made.map(|check| {
        (vec![("check", check.name.clone())], ConstGauge::new(i64::from(check.state == CheckState::Failed)))
    });
    out.family("health_check_failed", "Whether a health check fails; absent if it cannot be made", series)
}

fn disk(it: &DiskReport, out: &mut MetricEncoder<'_>) -> fmt::Result {
    for (name, help, value) in [
        ("disk_bytes", "Size of the disk with the data directory", it.disk_bytes),
        ("disk_free_bytes", "Free space on that disk", it.free_bytes),
        ("disk_needed_bytes", "Free space below which the node refuses writes", it.needed_bytes),
        ("store_bytes", "Size of the tables and the journal", it.store_bytes),
        ("store_deleted_bytes", "Size of the values deleted since the last compaction", it.deleted_bytes),
        (
            "store_unmerged_flushes",
            "Flushes whose tables wait for a merge; writes slow down above 10",
            it.unmerged_flushes,
        ),
        ("scrub_bytes", "Bytes that the running or last scrub has to read", it.scrub_bytes),
        ("scrub_read_bytes", "Bytes that the running or last scrub has read", it.scrub_bytes_read),
        (
            "scrub_end_timestamp_seconds",
            "End of the last scrub; 0 if none has ended since the start",
            it.scrubbed_at.unwrap_or(0),
        ),
    ] {
        out.gauge(name, help, value as f64)?;
    }
    if let Some((keys, tombstones)) = it.keys.zip(it.tombstones) {
        out.gauge("keys", "Keys with a value in this node's store", keys as f64)?;
        out.gauge("tombstones", "Deleted keys that are not reaped yet", tombstones as f64)?;
    }
    out.counter("files_damaged", "Damaged files found since the process started", it.damaged_files)?;
    out.counter("store_merges", "Merges of tables since the store was opened", it.merges)?;
    out.counter("store_compactions", "Compactions since the store was opened", it.compactions.ended)?;
    out.counter(
        "scrubs",
        "Number of the last scrub that has ended since the store was opened",
        it.scrubs.ended,
    )
}

type Labels = Vec<(&'static str, String)>;

struct MetricEncoder<'a>(DescriptorEncoder<'a>);

impl MetricEncoder<'_> {
    fn gauge(&mut self, name: &str, help: &str, value: f64) -> fmt::Result {
        ConstGauge::new(value).encode(self.0.encode_descriptor(name, help, None, MetricType::Gauge)?)
    }

    fn counter(&mut self, name: &str, help: &str, value: u64) -> fmt::Result {
        ConstCounter::new(value).encode(self.0.encode_descriptor(name, help, None, MetricType::Counter)?)
    }

    /// Encodes one series for each set of labels.
    fn family<M: EncodeMetric + TypedMetric>(
        &mut self,
        name: &str,
        help: &str,
        series: impl IntoIterator<Item = (Labels, M)>,
    ) -> fmt::Result {
        let mut family = self.0.encode_descriptor(name, help, None, M::TYPE)?;
        series.into_iter().try_for_each(|(labels, metric)| metric.encode(family.encode_family(&labels)?))
    }
}
