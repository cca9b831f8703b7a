//! `cartwheel bench` measures the performance of a cluster, or compares two clusters.

use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use cartwheel_load::{Event, Figure, Loop, Plan, Popularity, Sizes, Target, Workload};
use clap::value_parser;
use humantime::parse_duration;
use indicatif::{ProgressBar, ProgressDrawTarget};

use crate::common::build::warn_if_slow;
use crate::common::files;
use crate::common::output::{CommandResult, print_line, print_progress, report_failure, to_json};

const ABOUT: &str = "\
The cluster can be Cartwheel or Riak. Name all of its nodes: the CPU time of those that run on this machine is measured too. First,
records are loaded into a new bucket, which remains in the cluster. With --rate, requests are due at fixed times, and their latency
counts from these times. If a node pauses, the requests that were due meanwhile are therefore slow.

Examples:
  cartwheel bench pb://127.0.0.1:8087,127.0.0.1:8097,127.0.0.1:8107
  cartwheel bench http://127.0.0.1:8098 --workload b --rate 2000 --duration 1m --svg bench.svg
  cartwheel bench --compare pb://127.0.0.1:8087 http://127.0.0.1:8098 --workload read=90,insert=10

Exit status: 0 if the requests succeeded, 1 if more of them failed than --allow-failed allows, 2 on bad input or if no node answers.";

#[derive(clap::Args)]
#[command(after_help = ABOUT)]
pub struct Args {
    /// The nodes: pb://HOST:PORT,HOST:PORT,... or http://HOST:PORT,...
    #[arg(required_unless_present = "compare")]
    target: Option<Target>,
    /// Measure two clusters, or one cluster over two protocols, in turn, and print the ratios of the results.
    #[arg(long, num_args = 2, value_names = ["A", "B"], conflicts_with = "target")]
    compare: Vec<Target>,
    /// The number of bursts for each of the two clusters. The bursts share --duration.
    #[arg(long, default_value_t = 5, requires = "compare", value_parser = value_parser!(u32).range(1..=1_000))]
    rounds: u32,
    #[command(flatten)]
    requests: RequestOptions,
    #[command(flatten)]
    pace: Pace,
    /// The bucket for the records. Records that already exist are not written again. By default, a new bucket is used.
    #[arg(long, value_parser = url_safe_name)]
    bucket: Option<String>,
    /// The bucket type whose properties apply to the records.
    #[arg(long, value_parser = url_safe_name)]
    bucket_type: Option<String>,
    /// Do not load records, because --bucket contains them since an earlier run.
    #[arg(long, requires = "bucket")]
    no_load: bool,
    /// The maximum time for loading the records. The run then uses the records that were loaded.
    #[arg(long, value_name = "TIME", default_value = "1m", value_parser = parse_duration)]
    load_time_max: Duration,
    /// The ids of the server processes whose CPU time is measured. By default, these are the processes that listen at
    /// the target's ports.
    #[arg(long, value_delimiter = ',', conflicts_with = "compare", value_parser = value_parser!(i32).range(1..))]
    pid: Vec<i32>,
    /// The percentage of operations that may fail. If more fail, the exit status is 1.
    #[arg(long, value_name = "PERCENT", default_value_t = 0.0, value_parser = percent)]
    allow_failed: f64,
    /// Print the result as JSON.
    #[arg(long)]
    json: bool,
    /// Draw the latencies and the results over time into this SVG file. An existing file is replaced.
    #[arg(long, value_name = "FILE")]
    svg: Option<PathBuf>,
}

#[derive(clap::Args)]
struct RequestOptions {
    /// The mix of operations: a YCSB workload from a to f, or shares of read, update, insert, scan and modify, such as read=90,update=10.
    #[arg(long, short, default_value = "a")]
    workload: Workload,
    /// The distribution of requests over the records: uniform, zipfian, latest or sequential. By default, the workload
    /// decides.
    #[arg(long)]
    keys: Option<Popularity>,
    /// The size of values in bytes: 1024, 100..=2000 (evenly distributed), or 100:9,100000:1 (nine of ten values have 100 bytes).
    #[arg(long, value_name = "BYTES", default_value = "1024")]
    value_size: Sizes,
    /// The number of records at the start.
    #[arg(long, default_value_t = 10_000, value_parser = value_parser!(u64).range(1..))]
    records: u64,
    /// The seed for all random choices.
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

#[derive(clap::Args)]
struct Pace {
    /// The number of connections, distributed over the nodes.
    #[arg(long, short, default_value_t = 64, value_parser = value_parser!(u32).range(1..=100_000))]
    clients: u32,
    /// The maximum number of unanswered requests on each connection.
    #[arg(long, default_value_t = 1, value_parser = value_parser!(u32).range(1..=10_000))]
    pipeline: u32,
    /// The number of operations that are due per second. By default, each client sends its next request when it receives a response.
    #[arg(long, value_parser = rate)]
    rate: Option<f64>,
    /// The time for which requests are measured, after the warm-up.
    #[arg(long, short, value_name = "TIME", default_value = "10s", value_parser = parse_duration)]
    duration: Duration,
    /// The duration of the warm-up, which is not measured. With --compare, each burst has a warm-up.
    #[arg(long, value_name = "TIME", default_value = "1s", value_parser = parse_duration)]
    warmup: Duration,
    /// End the measurement after this number of operations.
    #[arg(long, value_name = "NUMBER", value_parser = value_parser!(u64).range(1..))]
    operations: Option<u64>,
    /// The maximum time that a node may take for a request.
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = parse_duration)]
    timeout: Duration,
    /// The number of threads of the load generator.
    #[arg(long, default_value_t = 1, value_parser = value_parser!(u16).range(1..=256))]
    threads: u16,
}

struct Outcome {
    text: String,
    figure: Figure,
    failed_share: f64,
}

pub fn run(args: &Args) -> CommandResult {
    let Outcome { text, figure, failed_share } = measure(args)?;
    print_line(&text);
    if let Some(file) = &args.svg {
        crate::common::files::write(file, &figure.to_string())?;
    }
    let percent = failed_share * 100.0;
    let allowed = args.allow_failed;
    if percent > allowed {
        let why = format!("{percent:.3} % of the operations failed, and --allow-failed is {allowed}");
        return Ok(report_failure(&why));
    }
    Ok(ExitCode::SUCCESS)
}

fn measure(args: &Args) -> Result<Outcome, String> {
    let plan = plan(args)?;
    args.svg.as_deref().map_or(Ok(()), check_writable)?;
    warn_if_slow();
    let bar = ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr());
    let last_tenth = Cell::new(0);
    let watch = |event| show_event(&bar, &last_tenth, event);
    let results = match (&args.target, &args.compare[..]) {
        (_, [a, b]) => {
            cartwheel_load::compare([a, b], &plan, args.rounds, &watch).map(|(comparison, figure)| Outcome {
                text: if args.json { to_json(&comparison) } else { comparison.to_string() },
                figure,
                failed_share: comparison.a.failed_share().max(comparison.b.failed_share()),
            })
        }
        (Some(target), _) => cartwheel_load::run(target, &plan, &watch).map(|(report, figure)| Outcome {
            text: if args.json { to_json(&report) } else { report.to_string() },
            figure,
            failed_share: report.failed_share(),
        }),
        (None, _) => return Err("a target is missing".to_owned()),
    };
    bar.finish_and_clear();
    results.map_err(|error| error.to_string())
}

fn plan(args: &Args) -> Result<Plan, String> {
    let Args { requests, pace, .. } = args;
    if pace.duration.is_zero() || pace.timeout.is_zero() {
        return Err("--duration and --timeout must be greater than zero".to_owned());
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

/// Without a terminal for the progress bar, this prints a line after each tenth of the run.
fn show_event(bar: &ProgressBar, last_tenth: &Cell<u32>, event: Event) {
    match event {
        Event::Note(note) => bar.suspend(|| print_progress(&note)),
        Event::Progress { text, share } if bar.is_hidden() => {
            let tenth = (share * 10.0) as u32;
            if last_tenth.replace(tenth) != tenth {
                print_progress(&text);
            }
        }
        Event::Progress { text, .. } => bar.set_message(text),
    }
}

/// Checks the path for a file before the run, so that a wrong path does not cost the user the results.
fn check_writable(file: &Path) -> Result<(), String> {
    if files::directory(file).is_dir() && !file.is_dir() {
        return Ok(());
    }
    Err(format!("{}: cannot write a file at this path", file.display()))
}

fn url_safe_name(text: &str) -> Result<String, String> {
    let is_safe = |it: char| it.is_ascii_alphanumeric() || "-_.".contains(it);
    if text.is_empty() || text.starts_with('.') || !text.chars().all(is_safe) {
        return Err("use only letters, digits and - _ . and do not start with a dot".to_owned());
    }
    Ok(text.to_owned())
}

fn rate(text: &str) -> Result<f64, String> {
    let rate = text.parse().ok().filter(|rate| (1e-3..=1e9).contains(rate));
    rate.ok_or_else(|| "expected 0.001 to 1000000000 operations per second".to_owned())
}

fn percent(text: &str) -> Result<f64, String> {
    let percent = text.parse().ok().filter(|percent| (0.0..=100.0).contains(percent));
    percent.ok_or_else(|| "expected a number from 0 to 100".to_owned())
}
