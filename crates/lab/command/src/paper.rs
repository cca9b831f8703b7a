//! `cartwheel paper` compares published results with the simulator's.

use std::fmt::Write;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::Error;
use cartwheel_cli::build::warn_if_slow;
use cartwheel_cli::files;
use cartwheel_cli::output::{CommandResult, print_line, print_progress, progress_bar, success_if, to_json};
use cartwheel_cli::table::Table;
use cartwheel_paper::pbs::{Latencies, Model};
use cartwheel_paper::{Comparison, Lab, Row, fig8, jepsen, pbs, siblings};
use cartwheel_sim::scenario::PublishedLatencies;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use parking_lot::Mutex;

use crate::arguments;

/// How often progress is printed when there is no terminal.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

#[derive(clap::Args)]
#[command(
    after_help = "Exit status: 0 if each number is within its tolerance or the deviation is explained, 1 if \
         not, 2 on bad input."
)]
pub struct Args {
    #[command(subcommand)]
    paper: Paper,
    /// Print the results as JSON.
    #[arg(long, global = true)]
    json: bool,
    /// Plot the results to this SVG file. With `all`, a directory that gets one file per paper.
    #[arg(long, global = true, value_name = "FILE.svg")]
    plot: Option<PathBuf>,
    /// Random seed.
    #[arg(long, global = true, default_value_t = 1)]
    seed: u64,
    /// Number of threads; does not affect the results. Defaults to the number of cores.
    #[arg(long, global = true, value_parser = clap::value_parser!(u16).range(1..))]
    threads: Option<u16>,
}

#[derive(clap::Subcommand)]
enum Paper {
    /// Run all four experiments with their published parameters (takes several minutes).
    All,
    /// Figure 8 of the Dynamo paper: how evenly three partitioning strategies spread the load.
    Fig8 {
        /// Number of nodes.
        #[arg(long, value_name = "S", default_value_t = fig8::Parameters::PAPER.nodes)]
        nodes: u32,
        /// Number of replicas per key.
        #[arg(short, default_value_t = fig8::Parameters::PAPER.n)]
        n: u8,
        /// Number of tokens per node. Defaults to the ten values in the figure.
        #[arg(long, value_name = "T")]
        tokens: Option<u32>,
        /// Number of partitions in strategy 2; strategy 3 uses S times T.
        #[arg(long, value_name = "Q", default_value_t = fig8::Parameters::PAPER.partitions)]
        partitions: u32,
    },
    /// "Probabilistically Bounded Staleness": latencies, and the time until a write becomes visible.
    ///
    /// Without parameters, reproduces the paper's tables, which takes several minutes.
    Pbs(PbsArgs),
    /// Dotted version vectors: 101 writes leave 101 siblings without dots, and 2 with them.
    Siblings {
        /// Number of writes. Defaults to 101.
        #[arg(long)]
        writes: Option<u32>,
    },
    /// Jepsen's four runs on Riak: how many acknowledged writes last-write-wins loses.
    JepsenRiak {
        /// Number of clients. Defaults to 5.
        #[arg(long)]
        clients: Option<u32>,
    },
}

#[derive(clap::Args)]
struct PbsArgs {
    /// Number of replicas. Defaults to 3.
    #[arg(short)]
    n: Option<u8>,
    /// Number of replicas that a read waits for. Defaults to 1.
    #[arg(short)]
    r: Option<u8>,
    /// Number of replicas that a write waits for. Defaults to 1.
    #[arg(short)]
    w: Option<u8>,
    /// Published latency distribution to use. Defaults to lnkd-disk.
    #[arg(long, value_name = "SET", value_parser = latency_sets(), conflicts_with = "w_exp")]
    latencies: Option<PublishedLatencies>,
    /// Use exponential write latencies with this rate per millisecond; 0.1 gives a mean of 10 ms.
    #[arg(long, value_name = "RATE", requires = "ars_exp")]
    w_exp: Option<f64>,
    /// Use exponential ack, read and response latencies with this rate per millisecond.
    #[arg(long, value_name = "RATE", requires = "w_exp")]
    ars_exp: Option<f64>,
    /// Times after the acknowledgement, in milliseconds, at which to report the probability of a consistent
    /// read. Defaults to 0,1,10.
    #[arg(long, value_name = "MS", value_delimiter = ',')]
    at: Vec<f64>,
    /// Number of writes per setting; the tolerances for the paper's tables assume the default.
    #[arg(long, default_value_t = pbs::TRIALS)]
    trials: usize,
}

fn latency_sets() -> impl TypedValueParser<Value = PublishedLatencies> {
    PossibleValuesParser::new(["lnkd-ssd", "lnkd-disk", "ymmr", "wan"])
        .try_map(|name| name.parse::<PublishedLatencies>())
}

pub fn run(args: &Args) -> CommandResult {
    // With `all`, the plots share a directory, so one of them stands in for the rest in this early check.
    if let Some(path) = args.plot_file("fig8") {
        files::check_plot(&path)?;
    }
    warn_if_slow();

    let bar = progress_bar(None, "{bar:30} {msg}, {elapsed}");
    let last_line = Mutex::new(Instant::now());
    let progress = |step: &str, done: usize, parts: usize| {
        bar.set_length(parts as u64);
        bar.set_position(done as u64);
        bar.set_message(step.to_owned());
        let mut last_line = last_line.lock();
        if bar.is_hidden() && last_line.elapsed() >= PROGRESS_INTERVAL {
            *last_line = Instant::now();
            print_progress(&format!("{step}: {} %", 100 * done / parts));
        }
    };
    let comparisons = args.paper.compare(Lab {
        seed: args.seed,
        threads: arguments::threads(args.threads),
        progress: &progress,
    });
    bar.finish_and_clear();
    let comparisons = comparisons.map_err(Error::msg)?;

    match &comparisons[..] {
        [comparison] if args.json => print_line(&to_json(comparison)),
        _ if args.json => print_line(&to_json(&serde_json::json!({ "papers": comparisons }))),
        _ => print_line(&comparisons.iter().map(text).collect::<Vec<_>>().join("\n\n")),
    }
    for comparison in &comparisons {
        if let Some(path) = args.plot_file(comparison.name) {
            files::write_plot(&path, &comparison.figure)?;
        }
    }
    Ok(success_if(comparisons.iter().all(Comparison::is_explained)))
}

impl Args {
    fn plot_file(&self, name: &str) -> Option<PathBuf> {
        let path = self.plot.as_ref()?;
        match self.paper {
            Paper::All => Some(path.join(format!("{name}.svg"))),
            _ => Some(path.clone()),
        }
    }
}

impl Paper {
    fn compare(&self, lab: Lab<'_>) -> Result<Vec<Comparison>, String> {
        Ok(match self {
            Self::All => vec![
                fig8::compare(fig8::Parameters::PAPER, lab)?,
                pbs::compare_all(pbs::TRIALS, lab)?,
                siblings::compare(None, lab)?,
                jepsen::compare(None, lab)?,
            ],
            &Self::Fig8 {
                nodes,
                n,
                tokens,
                partitions,
            } => {
                let parameters = fig8::Parameters {
                    nodes,
                    n,
                    tokens,
                    partitions,
                };
                vec![fig8::compare(parameters, lab)?]
            }
            Self::Pbs(args) => vec![args.compare(lab)?],
            Self::Siblings { writes } => vec![siblings::compare(*writes, lab)?],
            Self::JepsenRiak { clients } => vec![jepsen::compare(*clients, lab)?],
        })
    }
}

impl PbsArgs {
    fn compare(&self, lab: Lab<'_>) -> Result<Comparison, String> {
        let latencies = match (self.w_exp, self.ars_exp) {
            (Some(write), Some(others)) => Some(Latencies::Exponential { write, others }),
            _ => self.latencies.map(Latencies::Published),
        };
        let has_quorums = self.n.is_some() || self.r.is_some() || self.w.is_some();
        if !has_quorums && latencies.is_none() && self.at.is_empty() {
            return pbs::compare_all(self.trials, lab);
        }

        let latencies = latencies.unwrap_or(Latencies::Published(PublishedLatencies::LnkdDisk));
        let model = Model {
            n: self.n.unwrap_or(3),
            r: self.r.unwrap_or(1),
            w: self.w.unwrap_or(1),
            latencies,
        };
        let times_ms: &[f64] = if self.at.is_empty() {
            &[0.0, 1.0, 10.0]
        } else {
            &self.at
        };
        pbs::compare(model, times_ms, self.trials, lab)
    }
}

fn text(comparison: &Comparison) -> String {
    let mut text = format!("{}: {}\n", comparison.name, comparison.source);
    for section in &comparison.sections {
        let mut table = Table::new([
            section.heading,
            "published",
            "ours",
            "made by",
            "check",
            "made by",
            "difference",
            "tolerance",
            "",
        ]);
        for row in &section.rows {
            table.push(cells(row));
        }
        _ = writeln!(text, "\n{table}");
    }

    text.push('\n');
    for row in comparison.rows().filter(|row| row.is_within == Some(false)) {
        let why = row.why.unwrap_or("the reason is not known");
        _ = writeln!(text, "outside       {}: {why}", row.what);
    }
    for note in &comparison.notes {
        _ = writeln!(text, "note          {note}");
    }

    format!("{text}result        {}", tolerance_verdict(comparison))
}

fn tolerance_verdict(comparison: &Comparison) -> String {
    let judged = Vec::from_iter(comparison.rows().filter(|row| row.is_within.is_some()));
    if judged.is_empty() {
        return "nothing was published for these parameters".to_owned();
    }
    let by_check = if judged.iter().any(|row| row.published.is_none()) {
        "; where none is published, the check is used"
    } else {
        ""
    };
    let total = judged.len();
    let within = judged.iter().filter(|row| row.is_within == Some(true)).count();
    format!("{within} of {total} numbers are within their tolerance{by_check}")
}

fn cells(row: &Row) -> Vec<String> {
    let decimals = row.decimals;
    let number = |number: Option<f64>| {
        number
            .map(|number| format!("{number:.decimals$}"))
            .unwrap_or_default()
    };
    let tolerance = match row.tolerance {
        Some([low, high]) if -low == high => format!("±{high:.decimals$}"),
        Some([low, high]) => format!("{low:+.decimals$} to {high:+.decimals$}"),
        None => String::new(),
    };
    let verdict = match row.is_within {
        Some(true) => "within",
        Some(false) => "OUTSIDE",
        None => "",
    };

    vec![
        row.what.clone(),
        number(row.published),
        number(Some(row.ours)),
        row.source.name().to_owned(),
        number(row.check),
        row.check_source.map_or("", |source| source.name()).to_owned(),
        row.difference
            .map(|difference| format!("{difference:+.decimals$}"))
            .unwrap_or_default(),
        tolerance,
        verdict.to_owned(),
    ]
}
