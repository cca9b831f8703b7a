//! The results of a run, as text and as JSON.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use serde::Serialize;

use crate::bench::{Bench, Burst};
use crate::schedule::Loop;
use crate::tally::Latencies;
use crate::workload::Kind;

/// The thread utilization above which the generator itself affects the results.
const BUSY_MAX: f64 = 0.8;

/// The results of a run. Latencies cover only successful operations, and in an open loop count from the time
/// a request was due.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    pub target: String,
    pub bucket: String,
    pub workload: String,
    pub keys: String,
    pub value_bytes: String,
    pub records: u64,
    pub clients: usize,
    pub pipeline: usize,
    /// The target rate in requests per second, or `None` in a closed loop.
    pub rate: Option<f64>,
    pub seconds: f64,
    pub operations: u64,
    pub operations_per_second: f64,
    /// Failed operations, including the load phase and the warm-up.
    pub failed: u64,
    /// The count of each error message, including failed connection attempts.
    pub errors: BTreeMap<String, u64>,
    pub missing: u64,
    pub siblings: u64,
    pub latency: Latency,
    pub kinds: Vec<KindReport>,
    /// The mean CPU time per operation, summed over all servers, or `None` if their processes were not found.
    pub server_cpu_us: Option<f64>,
    pub servers: Vec<ServerReport>,
    pub generator_busy: Option<f64>,
    pub load: Option<LoadReport>,
}

#[derive(Clone, Copy, Debug, Serialize)]
pub struct Latency {
    pub mean_ms: f64,
    pub p50_ms: f64,
    pub p90_ms: f64,
    pub p99_ms: f64,
    pub p999_ms: f64,
    pub p9999_ms: f64,
    pub max_ms: f64,
}

#[derive(Clone, Debug, Serialize)]
pub struct KindReport {
    pub kind: Kind,
    pub operations: u64,
    #[serde(flatten)]
    pub latency: Latency,
}

#[derive(Clone, Debug, Serialize)]
pub struct ServerReport {
    pub pid: i32,
    /// This process's CPU time divided by all operations of the run.
    pub(crate) cpu_us: f64,
}

#[derive(Clone, Debug, Serialize)]
pub struct LoadReport {
    pub records: u64,
    pub failed: u64,
    pub seconds: f64,
}

impl Report {
    pub(crate) fn new(bench: &Bench<'_>, burst: &Burst) -> Self {
        let Bench { plan, codec, .. } = bench;
        let tally = &burst.tally;
        let operations = tally.succeeded();

        let loaded = bench.loaded.as_ref();
        let mut errors = tally.errors.clone();
        for (why, times) in loaded.iter().flat_map(|load| &load.tally.errors) {
            *errors.entry(why.clone()).or_default() += times;
        }

        let per_operation = |cpu: Duration| cpu.as_secs_f64() * 1e6 / operations.max(1) as f64;
        let servers = burst.cpu.servers.iter().flatten();
        let kinds = tally.kinds.iter().map(|(&kind, latencies)| KindReport {
            kind,
            operations: latencies.len(),
            latency: Latency::new(latencies),
        });

        Self {
            target: bench.target.to_string(),
            bucket: match &codec.bucket_type {
                Some(bucket_type) => format!("{} of the type {bucket_type}", codec.bucket),
                None => codec.bucket.clone(),
            },
            workload: plan.workload.to_string(),
            keys: plan.popularity.to_string(),
            value_bytes: plan.sizes.to_string(),
            records: bench.initial_records,
            clients: plan.clients,
            pipeline: plan.pipeline,
            rate: match plan.pace {
                Loop::Closed => None,
                Loop::Open { rate } => Some(rate),
            },
            seconds: burst.took.as_secs_f64(),
            operations,
            operations_per_second: burst.rate(),
            failed: tally.failed + loaded.map_or(0, |load| load.tally.failed),
            errors,
            missing: tally.missing,
            siblings: tally.siblings,
            latency: Latency::new(&tally.all_latencies()),
            kinds: kinds.collect(),
            server_cpu_us: burst.server_cpu().map(|cpu| cpu.as_secs_f64() * 1e6),
            servers: servers
                .map(|server| ServerReport {
                    pid: server.pid,
                    cpu_us: per_operation(server.cpu),
                })
                .collect(),
            generator_busy: burst.cpu.own.map(|cpu| {
                cpu.div_duration_f64(burst.took.max(Duration::from_nanos(1))) / plan.threads as f64
            }),
            load: loaded.map(|load| LoadReport {
                records: load.tally.succeeded(),
                failed: load.tally.failed,
                seconds: load.took.as_secs_f64(),
            }),
        }
    }

    pub fn failed_share(&self) -> f64 {
        let loaded = self.load.as_ref().map_or(0, |load| load.records);
        self.failed as f64 / (self.failed + self.operations + loaded).max(1) as f64
    }
}

impl Latency {
    fn new(latencies: &Latencies) -> Self {
        let ms = |ns: u64| ns as f64 / 1e6;
        let at = |quantile: f64| ms(latencies.value_at_quantile(quantile));
        Self {
            mean_ms: latencies.mean() / 1e6,
            p50_ms: at(0.5),
            p90_ms: at(0.9),
            p99_ms: at(0.99),
            p999_ms: at(0.999),
            p9999_ms: at(0.9999),
            max_ms: ms(latencies.max()),
        }
    }
}

pub(crate) fn counted(number: u64, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            clients,
            pipeline,
            records,
            keys,
            value_bytes,
            ..
        } = self;
        writeln!(f, "cluster       {}, bucket {}", self.target, self.bucket)?;
        let records = counted(*records, "record");
        writeln!(
            f,
            "workload      {}; {records}, {keys}, of {value_bytes} bytes",
            self.workload
        )?;

        let pace = self.rate.map_or("closed loop".to_owned(), |rate| {
            format!("open loop at {rate} operations/s")
        });
        writeln!(
            f,
            "clients       {clients}, each with up to {pipeline} in flight; {pace}"
        )?;

        if let Some(load) = &self.load {
            let records = counted(load.records, "record");
            writeln!(f, "load          {records} in {:.1} s", load.seconds)?;
        }
        let operations = counted(self.operations, "operation");
        let seconds = self.seconds;
        let rate = self.operations_per_second;
        writeln!(f, "run           {operations} in {seconds:.1} s, {rate:.0}/s\n")?;

        self.write_latencies(f)?;
        self.write_cpu(f)?;
        self.write_problems(f)
    }
}

impl Report {
    fn write_latencies(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{:13} {:>10} {:>9} {:>9} {:>9} {:>9} {:>9} {:>9} {:>9}",
            "latency in ms", "operations", "mean", "p50", "p90", "p99", "p99.9", "p99.99", "max"
        )?;

        let kinds = self
            .kinds
            .iter()
            .map(|row| (row.kind.name(), row.operations, row.latency));
        let all = (self.kinds.len() > 1).then_some(("all", self.operations, self.latency));
        for (name, operations, latency) in kinds.chain(all) {
            write!(f, "{name:13} {operations:>10}")?;
            let Latency {
                mean_ms,
                p50_ms,
                p90_ms,
                p99_ms,
                p999_ms,
                p9999_ms,
                max_ms,
            } = latency;
            for ms in [mean_ms, p50_ms, p90_ms, p99_ms, p999_ms, p9999_ms, max_ms] {
                write!(f, " {ms:>9.3}")?;
            }
            writeln!(f)?;
        }
        writeln!(f)
    }

    fn write_cpu(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cpu = match self.server_cpu_us {
            Some(_) if self.operations == 0 => "unknown: no operation succeeded".to_owned(),
            Some(cpu) => {
                let servers = self
                    .servers
                    .iter()
                    .map(|server| format!("{:.1} by process {}", server.cpu_us, server.pid));
                format!(
                    "{cpu:.1} us per operation: {}",
                    servers.collect::<Vec<_>>().join(", ")
                )
            }
            None => "unknown: the processes are not all on this machine, or one has exited".to_owned(),
        };
        write!(f, "server CPU    {cpu}")
    }

    fn write_problems(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(busy) = self.generator_busy.filter(|busy| *busy > BUSY_MAX) {
            let advice = "add --threads, or use a separate machine";
            let percent = busy * 100.0;
            write!(f, "\ngenerator     busy for {percent:.0} % of the time: {advice}")?;
        }
        if self.missing > 0 {
            let reads = counted(self.missing, "read");
            write!(f, "\nmissing       {reads} found nothing")?;
        }
        if self.siblings > 0 {
            let responses = counted(self.siblings, "response");
            write!(f, "\nsiblings      {responses} had more than one version")?;
        }

        let operations = counted(self.failed, "operation");
        let percent = self.failed_share() * 100.0;
        write!(f, "\nfailed        {operations} ({percent:.3} %)")?;
        for (why, times) in &self.errors {
            write!(f, "\n{times:>13} {why}")?;
        }
        Ok(())
    }
}
