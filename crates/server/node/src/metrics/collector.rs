//! The metrics that are derived from the node's [`Report`] at scrape time.

use std::fmt;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::metrics::{MetricType, TypedMetric};

use crate::admin::disk::DiskReport;
use crate::admin::report::Report;
use crate::health::{CheckState, HealthReport};
use cartwheel_driver::peers::clock_offset::ClockReport;

#[derive(Debug)]
pub struct ReportCollector {
    pub report: Report,
    /// The commit that the binary was built from.
    pub commit: Option<&'static str>,
}

impl Collector for ReportCollector {
    fn encode(&self, encoder: DescriptorEncoder) -> fmt::Result {
        let mut out = MetricEncoder(encoder);
        self.info(&mut out)?;
        self.status(&mut out)?;
        if let Some(report) = &self.report.health {
            health(report, &mut out)?;
        }
        self.hints_and_transfers(&mut out)?;
        if let Some(report) = &self.report.disk {
            disk_gauges(report, &mut out)?;
            disk_counters(report, &mut out)?;
        }
        self.peers(&mut out)?;
        self.machine(&mut out)?;
        self.counters(&mut out)
    }
}

/// Exports what is available without an open store, so that disk failure alerts still work.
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
        out.counter(
            "storage_failures",
            &counter_help("storage_failures"),
            self.storage_failures,
        )
    }
}

const SERVES_HELP: &str = "Whether the node is serving client requests";

fn counter_help(name: &str) -> String {
    format!("{} since startup", name.replace('_', " "))
}

impl ReportCollector {
    fn info(&self, out: &mut MetricEncoder<'_>) -> fmt::Result {
        let Self { report, commit } = self;
        let commit = commit.unwrap_or("unknown").to_owned();
        let build = vec![
            ("version", env!("CARGO_PKG_VERSION").to_owned()),
            ("commit", commit),
        ];
        out.family(
            "build_info",
            "Always 1; the labels give the release and its commit",
            [(build, ConstGauge::new(1.0))],
        )?;

        if let Some(began) = report.disk.as_ref().map(|disk| disk.cluster_backed_up_at) {
            out.family(
                "cluster_backup_timestamp_seconds",
                "When the last usable backup of the cluster that includes this node began; 0 if there was none",
                [(vec![("cluster_name", report.about.cluster.clone())], ConstGauge::new(began as f64))],
            )?;
        }

        out.family(
            "member_info",
            "Always 1; the labels give this node's member status and the state of its ring",
            [(
                vec![
                    ("status", report.member.to_string()),
                    ("ring", report.ring.clone()),
                ],
                ConstGauge::new(1.0),
            )],
        )
    }

    fn status(&self, out: &mut MetricEncoder<'_>) -> fmt::Result {
        let report = &self.report;
        let flag = |holds: bool| u64::from(holds) as f64;
        for (name, help, value) in [
            ("serves", SERVES_HELP, flag(report.serves)),
            (
                "membership_idle",
                "Whether no membership or ring change is pending",
                flag(report.membership_idle),
            ),
            (
                "boot",
                "Times the data directory has been opened",
                report.about.boot as f64,
            ),
            (
                "requests_running",
                "Requests being coordinated or forwarded",
                report.requests_running as f64,
            ),
            (
                "storage_operations_running",
                "Storage operations in flight",
                report.storage_in_flight as f64,
            ),
            (
                "peers_suspected",
                "Peers that are suspected to be down",
                report.suspected.len() as f64,
            ),
            (
                "quarantined_directories",
                "Earlier data directories that the node has set aside",
                report.quarantined.len() as f64,
            ),
            (
                "peers_down",
                "Members that this node considers down",
                report.down.len() as f64,
            ),
        ] {
            out.gauge(name, help, value)?;
        }

        out.counter(
            "slow_requests",
            "Requests that took at least slow_request_ms",
            report.slow_requests.total,
        )?;

        if let Some(background) = &report.background {
            out.gauge(
                "background_rate_records_per_second",
                "Current rate limit for background work",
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
        let report = &self.report;
        let home = |home: &str| vec![("home", home.to_owned())];
        let keys = report
            .hints
            .iter()
            .map(|hint| (home(&hint.home), ConstGauge::new(hint.keys as f64)));
        out.family("hints", "Keys with hints for another node", keys)?;
        let bytes = report
            .hints
            .iter()
            .map(|hint| (home(&hint.home), ConstGauge::new(hint.bytes as f64)));
        out.family(
            "hints_bytes",
            "Size of the values with hints for another node",
            bytes,
        )?;

        for (name, help, value) in [
            (
                "handoff_partitions_open",
                "Partitions that may hold records for other nodes",
                report.handoff_open,
            ),
            (
                "partitions_recovering",
                "Partitions still to be fetched after a disk loss",
                report.recovering,
            ),
            (
                "hash_trees_missing",
                "Partitions whose Merkle trees are still being built after startup",
                report.trees_missing,
            ),
            (
                "fetches_open",
                "Exchanges still needed to fetch missing data",
                report.fetches,
            ),
        ] {
            out.gauge(name, help, value as f64)?;
        }

        for (name, help, value) in [
            (
                "keys_repaired",
                "Differing keys found in exchanges led by this node",
                report.keys_repaired,
            ),
            (
                "records_given",
                "Records handed off to their homes and deleted here",
                report.records_given,
            ),
            (
                "tombstones_reaped_here",
                "Tombstones that this node has reaped as a home",
                report.reaped,
            ),
        ] {
            out.counter(name, help, value)?;
        }
        Ok(())
    }

    fn peers(&self, out: &mut MetricEncoder<'_>) -> fmt::Result {
        let peer = |name: &str| vec![("peer", name.to_owned())];
        let peers = || self.report.peers.iter();

        let queued = peers().map(|report| (peer(&report.name), ConstGauge::new(report.queued as f64)));
        out.family("peer_queue_messages", "Messages queued for a peer", queued)?;

        let dropped = peers().map(|report| (peer(&report.name), ConstCounter::new(report.dropped)));
        let help = "Messages dropped because the queue was full or the peer was unreachable";
        out.family("peer_dropped_messages", help, dropped)?;

        let connects = peers().map(|report| (peer(&report.name), ConstCounter::new(report.connects)));
        out.family("peer_connects", "Connections made to a peer", connects)
    }

    fn machine(&self, out: &mut MetricEncoder<'_>) -> fmt::Result {
        let report = &self.report;
        if let Some(memory) = report.memory {
            out.gauge(
                "memory_bytes",
                "Resident memory of the process",
                memory.bytes as f64,
            )?;
            let help = "Memory of the machine, or the process's cgroup limit if that is lower";
            out.gauge("memory_limit_bytes", help, memory.limit_bytes as f64)?;
        }

        let clocks = |us: fn(ClockReport) -> f64| {
            report.peers.iter().filter_map(move |peer| {
                Some((
                    vec![("peer", peer.name.clone())],
                    ConstGauge::new(us(peer.clock?) / 1e6),
                ))
            })
        };
        let help = "How far a peer's clock is ahead of this node's";
        out.family(
            "clock_offset_seconds",
            help,
            clocks(|clock| clock.offset_us as f64),
        )?;
        let help = "Maximum error of the clock offset";
        out.family(
            "clock_offset_error_seconds",
            help,
            clocks(|clock| clock.error_us as f64),
        )?;

        let certificates = report.certificates.iter().map(|certificate| {
            let labels = vec![
                ("file", certificate.file.clone()),
                ("position", certificate.position.to_string()),
                ("role", certificate.role.clone()),
                ("shown_to", certificate.shown_to.clone()),
                ("subject", certificate.subject.clone()),
            ];
            (labels, ConstGauge::new(certificate.expires))
        });
        let help = "Expiry time of a node, intermediate or CA certificate";
        out.family("certificate_expiry_timestamp_seconds", help, certificates)?;

        let users = report.user_certificates.iter();
        let users = users.map(|(user, expires)| (vec![("user", user.clone())], ConstGauge::new(*expires)));
        let help = "Expiry time of the latest certificate with which a user has logged in at this node";
        out.family("user_certificate_expiry_timestamp_seconds", help, users)
    }

    fn counters(&self, out: &mut MetricEncoder<'_>) -> fmt::Result {
        let Ok(serde_json::Value::Object(counters)) = serde_json::to_value(self.report.counters) else {
            return Ok(());
        };
        for (name, count) in counters {
            out.counter(&name, &counter_help(&name), count.as_u64().unwrap_or(0))?;
        }
        Ok(())
    }
}

fn health(report: &HealthReport, out: &mut MetricEncoder<'_>) -> fmt::Result {
    let known = report
        .checks
        .iter()
        .filter(|check| check.state != CheckState::Unknown);
    let series = known.map(|check| {
        (
            vec![("check", check.name.clone())],
            ConstGauge::new(i64::from(check.state == CheckState::Failed)),
        )
    });
    out.family(
        "health_check_failed",
        "Whether a health check is failing; absent if it cannot run",
        series,
    )
}

fn disk_gauges(report: &DiskReport, out: &mut MetricEncoder<'_>) -> fmt::Result {
    for (name, help, value) in [
        (
            "disk_bytes",
            "Size of the disk with the data directory",
            report.disk_bytes,
        ),
        (
            "disk_free_bytes",
            "Free space on the data disk",
            report.free_bytes,
        ),
        (
            "disk_needed_bytes",
            "Free space below which the node refuses writes",
            report.needed_bytes,
        ),
        (
            "store_bytes",
            "Size of the tables and the journal",
            report.store_bytes,
        ),
        (
            "store_deleted_bytes",
            "Size of the values deleted since the last compaction",
            report.deleted_bytes,
        ),
        (
            "store_unmerged_flushes",
            "Flushes whose tables are awaiting a merge; writes slow down above 10",
            report.unmerged_flushes,
        ),
        (
            "scrub_bytes",
            "Bytes that the running or last scrub has to read",
            report.scrub_bytes,
        ),
        (
            "scrub_read_bytes",
            "Bytes that the running or last scrub has read",
            report.scrub_bytes_read,
        ),
        (
            "scrub_end_timestamp_seconds",
            "When the last scrub finished; 0 if none has since startup",
            report.scrubbed_at.unwrap_or(0),
        ),
        (
            "backup_timestamp_seconds",
            "When the last complete backup of this node began; 0 if there was none",
            report.backed_up_at,
        ),
    ] {
        out.gauge(name, help, value as f64)?;
    }

    if let Some((keys, tombstones)) = report.keys.zip(report.tombstones) {
        out.gauge("keys", "Keys with a value in this node's store", keys as f64)?;
        out.gauge(
            "tombstones",
            "Deleted keys that have not been reaped yet",
            tombstones as f64,
        )?;
    }
    Ok(())
}

fn disk_counters(report: &DiskReport, out: &mut MetricEncoder<'_>) -> fmt::Result {
    out.counter(
        "files_damaged",
        "Damaged files found since the process started",
        report.damaged_files,
    )?;
    out.counter(
        "store_merges",
        "Table merges since the store was opened",
        report.merges,
    )?;
    out.counter(
        "store_compactions",
        "Compactions since the store was opened",
        report.compactions.ended,
    )?;
    out.counter(
        "scrubs",
        "Sequence number of the last scrub to finish since the store was opened",
        report.scrubs.ended,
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
        for (labels, metric) in series {
            metric.encode(family.encode_family(&labels)?)?;
        }
        Ok(())
    }
}
