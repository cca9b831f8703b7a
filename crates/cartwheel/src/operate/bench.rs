//! `cartwheel bench` benchmarks a cluster, or compares two clusters.

use std::cell::Cell;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Result, anyhow, bail};
use cartwheel_cli::build::warn_if_slow;
use cartwheel_cli::files;
use cartwheel_cli::output::{
    CommandResult, print_line, print_progress, progress_bar, report_failure, to_json,
};
use cartwheel_cli::usage::NODE_VARIABLE;
use cartwheel_load::{Error, Event, Figure, Loop, Plan, Popularity, Sizes, Target, Workload};
use clap::value_parser;
use humantime::parse_duration;
use indicatif::ProgressBar;
use serde::Serialize;

use crate::common::access::NODE_DEFAULT;

const ABOUT: &str = "\
Works with both Cartwheel and Riak. List all nodes of the cluster: CPU time is also measured for those on this machine. Records are
first loaded into a new bucket, which is left in the cluster. With --rate, requests are scheduled at fixed times and latency is
measured from the scheduled time, so requests that fall due while a node is paused count as slow.

Examples:
  cartwheel bench pb://127.0.0.1:8087,127.0.0.1:8097,127.0.0.1:8107
  cartwheel bench http://127.0.0.1:8098 --workload b --rate 2000 --duration 1m --plot bench.svg
  cartwheel bench --compare pb://127.0.0.1:8087 http://127.0.0.1:8098 --workload read=90,insert=10

Exit status: 0 if the requests succeeded, 1 if more failed than --allow-failed permits, 2 on bad input or if no node responds.";

/// The memory of a request in flight, besides the copy of its value.
const BYTES_PER_REQUEST: f64 = 256.0;
const IN_FLIGHT_GIB_MAX: f64 = 16.0;

#[derive(clap::Args)]
#[command(after_help = ABOUT)]
pub struct Args {
    /// Nodes to benchmark, as pb://HOST:PORT,HOST:PORT,... or HOST:PORT,... for HTTP. Defaults to
    /// CARTWHEEL_NODE, or to port 8098 of this machine.
    target: Option<Target>,
    /// The same as TARGET (can be repeated).
    #[arg(long, value_name = "URL", conflicts_with_all = ["target", "compare"])]
    node: Vec<String>,
    /// Benchmark two clusters, or one cluster over two protocols, in alternating bursts and print the ratios.
    #[arg(long, num_args = 2, value_names = ["A", "B"], conflicts_with = "target")]
    compare: Vec<Target>,
    /// Number of bursts per target with --compare; --duration is divided among them.
    #[arg(long, default_value_t = 5, requires = "compare", value_parser = value_parser!(u32).range(1..=1_000))]
    rounds: u32,
    #[command(flatten)]
    requests: RequestOptions,
    #[command(flatten)]
    pace: Pace,
    /// Bucket for the records; existing records are not rewritten. Defaults to a new bucket.
    #[arg(long, value_parser = url_safe_name)]
    bucket: Option<String>,
    /// Bucket type for the records.
    #[arg(long = "type", short = 't', value_name = "TYPE", value_parser = url_safe_name)]
    bucket_type: Option<String>,
    /// Skip the load phase and use the records that an earlier run left in --bucket.
    #[arg(long, requires = "bucket")]
    no_load: bool,
    /// Time limit for the load phase; the run uses whatever has been loaded by then.
    #[arg(long, value_name = "TIME", default_value = "1m", value_parser = parse_duration)]
    load_time_max: Duration,
    /// Process IDs of the servers whose CPU time to measure. Defaults to the processes listening on the
    /// target's ports.
    #[arg(long, value_delimiter = ',', conflicts_with = "compare", value_parser = value_parser!(i32).range(1..))]
    pid: Vec<i32>,
    /// Exit with status 1 if more than this percentage of operations fail.
    #[arg(long, value_name = "PERCENT", default_value_t = 0.0, value_parser = percent)]
    allow_failed: f64,
    /// Print the result as JSON.
    #[arg(long)]
    json: bool,
    /// Plot the latencies and the results over time to this SVG file, overwriting it if it exists.
    #[arg(long, value_name = "FILE")]
    plot: Option<PathBuf>,
}

#[derive(clap::Args)]
struct RequestOptions {
    /// Operation mix: a YCSB workload (a to f), or weights for read, update, insert, scan and modify, such as
    /// read=90,update=10.
    #[arg(long, short, default_value = "a")]
    workload: Workload,
    /// Key distribution: uniform, zipfian, latest or sequential. Defaults to the workload's distribution.
    #[arg(long)]
    keys: Option<Popularity>,
    /// Value size in bytes: fixed (1024), uniform (100..=2000) or weighted (100:9,100000:1 makes nine in ten
    /// values 100 bytes).
    #[arg(long, value_name = "BYTES", default_value = "1024")]
    value_size: Sizes,
    /// Initial number of records.
    #[arg(long, default_value_t = 10_000, value_parser = value_parser!(u64).range(1..))]
    records: u64,
    /// Random seed.
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

#[derive(clap::Args)]
struct Pace {
    /// Number of connections, spread across the nodes.
    #[arg(long, short, default_value_t = 64, value_parser = value_parser!(u32).range(1..=100_000))]
    clients: u32,
    /// Maximum number of requests in flight per connection.
    #[arg(long, default_value_t = 1, value_parser = value_parser!(u32).range(1..=10_000))]
    pipeline: u32,
    /// Target rate in operations per second (open loop). By default each client sends its next request as
    /// soon as it gets a response.
    #[arg(long, value_parser = rate)]
    rate: Option<f64>,
    /// How long to measure, after the warm-up.
    #[arg(long, short, value_name = "TIME", default_value = "10s", value_parser = parse_duration)]
    duration: Duration,
    /// How long to warm up before measuring. With --compare, each burst has its own warm-up.
    #[arg(long, value_name = "TIME", default_value = "1s", value_parser = parse_duration)]
    warmup: Duration,
    /// Stop measuring after this many operations.
    #[arg(long, value_name = "NUMBER", value_parser = value_parser!(u64).range(1..))]
    operations: Option<u64>,
    /// Request timeout.
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = parse_duration)]
    timeout: Duration,
    /// Number of load generator threads.
    #[arg(long, default_value_t = 1, value_parser = value_parser!(u16).range(1..=256))]
    threads: u16,
}

struct Outcome {
    text: String,
    figure: Figure,
    failed_share: f64,
}

pub fn run(args: &Args) -> CommandResult {
    let outcome = measure(args)?;
    print_line(&outcome.text);
    if let Some(file) = &args.plot {
        files::write(file, &outcome.figure.to_string())?;
    }

    let percent = outcome.failed_share * 100.0;
    let allowed = args.allow_failed;
    if percent > allowed {
        let why = format!("{percent:.3} % of the operations failed, but --allow-failed is {allowed}");
        return Ok(report_failure(&why));
    }
    Ok(ExitCode::SUCCESS)
}

fn measure(args: &Args) -> Result<Outcome> {
    let plan = plan(args)?;
    if let Some(file) = &args.plot {
        check_writable(file)?;
    }
    warn_if_slow();

    let bar = progress_bar(None, "{msg}");
    let last_tenth = Cell::new(0);
    let watch = |event| show_event(&bar, &last_tenth, event);
    let results = if let [a, b] = &args.compare[..] {
        cartwheel_load::compare([a, b], &plan, args.rounds, &watch).map(|(comparison, figure)| Outcome {
            text: render(&comparison, args),
            figure,
            failed_share: comparison.a.failed_share().max(comparison.b.failed_share()),
        })
    } else {
        let target = target(args).map_err(anyhow::Error::msg)?;
        cartwheel_load::run(&target, &plan, &watch).map(|(report, figure)| Outcome {
            text: render(&report, args),
            figure,
            failed_share: report.failed_share(),
        })
    };
    bar.finish_and_clear();

    results.map_err(|error| match error {
        Error::NoNodeAnswers(_) => anyhow!("{error}; `cartwheel dev` starts a local cluster"),
        _ => error.into(),
    })
}

fn render(report: &(impl Display + Serialize), args: &Args) -> String {
    if args.json {
        to_json(report)
    } else {
        report.to_string()
    }
}

fn target(args: &Args) -> Result<Target, String> {
    match (&args.target, &args.node[..]) {
        (Some(target), _) => Ok(target.clone()),
        // If clap read the variable, it would conflict with TARGET.
        (None, []) => std::env::var(NODE_VARIABLE)
            .as_deref()
            .unwrap_or(NODE_DEFAULT)
            .parse(),
        (None, nodes) => nodes.join(",").parse(),
    }
}

fn plan(args: &Args) -> Result<Plan> {
    let Args { requests, pace, .. } = args;
    if pace.duration.is_zero() || pace.timeout.is_zero() {
        bail!("--duration and --timeout must be greater than zero");
    }

    let in_flight = f64::from(pace.clients) * f64::from(pace.pipeline);
    let gib = in_flight * (requests.value_size.mean() + BYTES_PER_REQUEST) / f64::from(1 << 30);
    if gib > IN_FLIGHT_GIB_MAX {
        bail!(
            "{in_flight} requests in flight would take {gib:.0} GiB of memory, and the limit is \
             {IN_FLIGHT_GIB_MAX} GiB; lower --clients, --pipeline or --value-size"
        );
    }

    Ok(Plan {
        popularity: requests.keys.unwrap_or(requests.workload.popularity),
        workload: requests.workload.clone(),
        sizes: requests.value_size.clone(),
        records: requests.records,
        bucket: args.bucket.clone(),
        bucket_type: args.bucket_type.clone(),
        load_time_max: (!args.no_load).then_some(args.load_time_max),
        clients: pace.clients as usize,
        pipeline: pace.pipeline as usize,
        threads: usize::from(pace.threads).min(pace.clients as usize),
        pace: pace.rate.map_or(Loop::Closed, |rate| Loop::Open { rate }),
        warmup: pace.warmup,
        duration: pace.duration,
        operations_max: pace.operations.unwrap_or(u64::MAX),
        timeout: pace.timeout,
        pids: args.pid.clone(),
        seed: requests.seed,
    })
}

/// Updates the progress bar. Without a terminal, prints a line after each tenth of the run instead.
fn show_event(bar: &ProgressBar, last_tenth: &Cell<u32>, event: Event) {
    match event {
        Event::Note(note) => bar.suspend(|| print_progress(&note)),
        Event::Progress { text, share } if bar.is_hidden() => {
            let tenth = (share * 10.0) as u32;
            if tenth != last_tenth.get() {
                last_tenth.set(tenth);
                print_progress(&text);
            }
        }
        Event::Progress { text, .. } => bar.set_message(text),
    }
}

/// Validates an output path before the run, so that a typo does not lose the results.
fn check_writable(file: &Path) -> Result<()> {
    files::check_format(file, "svg")?;
    if files::directory(file).is_dir() && !file.is_dir() {
        return Ok(());
    }
    Err(anyhow!("{}: cannot write a file at this path", file.display()))
}

fn url_safe_name(text: &str) -> Result<String, String> {
    let is_safe = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
    if text.is_empty() || text.starts_with('.') || !text.chars().all(is_safe) {
        return Err("use only letters, digits and - _ . and do not start with a dot".to_owned());
    }
    Ok(text.to_owned())
}

fn rate(text: &str) -> Result<f64, String> {
    match text.parse() {
        Ok(rate @ 1e-3..=1e9) => Ok(rate),
        _ => Err("expected 0.001 to 1000000000 operations per second".to_owned()),
    }
}

fn percent(text: &str) -> Result<f64, String> {
    match text.parse() {
        Ok(percent @ 0.0..=100.0) => Ok(percent),
        _ => Err("expected a number from 0 to 100".to_owned()),
    }
}
