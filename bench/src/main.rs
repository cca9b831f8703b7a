//! Compares the speed of the simulator with the bare event loop, madsim and turmoil: `just bench`.
//! `docs/measurements.md` has the results.
//!
//! The simulators' rounds are interleaved, so that noise from other programs affects all of them alike. Only
//! ratios within one run are meaningful.

#[cfg(not(madsim))]
compile_error!(
    "madsim requires `--cfg madsim`: build inside bench/, and without RUSTFLAGS in the environment"
);

mod bare;
mod cartwheel;
mod madsim;
mod measure;
mod results;
mod table;
mod turmoil;
mod workload;

use std::time::Duration;

use clap::Parser;

use self::measure::{ElapsedTime, Run, measure, median};
use self::results::{FreshWorldSpeed, Results, Speed};
use self::workload::ClusterSize;

/// The name of the baseline.
const BARE_LOOP: &str = "bare loop";
/// The fraction of the usual work that `--quick` does.
const QUICK_SHARE: f64 = 0.02;
const FRESH_OPERATIONS: u64 = 1_000;
const SMALL: ClusterSize = ClusterSize {
    nodes: 5,
    clients: 10,
};
/// A small cluster with many clients. turmoil advances in ticks, so busier ticks make each message cheaper.
const SMALL_CROWDED: ClusterSize = ClusterSize {
    nodes: 5,
    clients: 100,
};
const LARGE: ClusterSize = ClusterSize {
    nodes: 100,
    clients: 200,
};

/// Compare the speed of the simulator with that of the bare event loop, madsim and turmoil.
#[derive(Debug, Parser)]
struct Arguments {
    /// Print the results as JSON.
    #[arg(long)]
    json: bool,
    /// Run only one short round. This shows that the benchmark works, but says nothing about speed.
    #[arg(long)]
    quick: bool,
    /// The number of rounds. The result is the median of all rounds.
    #[arg(long, default_value_t = 5)]
    rounds: usize,
}

struct Benchmark {
    /// The name of the simulator.
    world: &'static str,
    size: ClusterSize,
    /// The number of simulations in each sample.
    worlds: u32,
    run: Box<dyn Fn(u64) -> Run + Send + Sync>,
    samples: Vec<(Run, ElapsedTime)>,
}

impl Benchmark {
    fn new(
        world: &'static str,
        size: ClusterSize,
        worlds: u32,
        run: impl Fn(u64) -> Run + Send + Sync + 'static,
    ) -> Self {
        Self {
            world,
            size,
            worlds,
            run: Box::new(run),
            samples: Vec::new(),
        }
    }

    fn measure(&mut self, round: u64) {
        let runs: Vec<(Run, ElapsedTime)> = (0..self.worlds).map(|_| measure(|| (self.run)(round))).collect();
        let took = ElapsedTime {
            cpu: runs.iter().map(|(_, took)| took.cpu).sum::<Duration>() / self.worlds,
            wall: runs.iter().map(|(_, took)| took.wall).sum::<Duration>() / self.worlds,
        };
        self.samples.push((runs[0].0, took));
    }

    /// Returns the median over all samples of `quantity` per CPU second.
    fn rate(&self, quantity: impl Fn(Run) -> f64) -> f64 {
        let rates = self
            .samples
            .iter()
            .map(|(run, took)| quantity(*run) / took.cpu.as_secs_f64());
        median(rates.collect())
    }

    fn messages_rate(&self) -> f64 {
        self.rate(|run| run.messages as f64)
    }

    /// Returns `None` if the simulator does not count events.
    fn events_rate(&self) -> Option<f64> {
        let (first, _) = self.samples[0];
        let counts_events = first.events.is_some();
        counts_events.then(|| self.rate(|run| run.events.unwrap_or(0) as f64))
    }

    /// Summarizes the samples, and compares them with those of the `bare` loop.
    fn speed(&self, bare: &Self) -> Speed {
        let messages = self.messages_rate();
        let events = self.events_rate();
        let wall_rates = self
            .samples
            .iter()
            .map(|(run, took)| simulated_seconds(*run) / took.wall.as_secs_f64());

        Speed {
            world: self.world,
            nodes: self.size.nodes,
            clients: self.size.clients,
            messages_per_cpu_second: messages,
            events_per_cpu_second: events,
            simulated_seconds_per_wall_second: median(wall_rates.collect()),
            simulated_seconds_per_cpu_second: self.rate(simulated_seconds),
            bare_by_messages: bare.messages_rate() / messages,
            bare_by_events: bare.events_rate().zip(events).map(|(bare, own)| bare / own),
        }
    }
}

fn simulated_seconds(run: Run) -> f64 {
    run.simulated_ns as f64 / 1e9
}

/// Sized so that each run takes at most about two seconds.
const LONG_RUNS: [LongRun; 3] = [
    LongRun {
        size: SMALL,
        madsim: 50_000,
        turmoil: 50_000,
        cartwheel_seconds: 40,
    },
    LongRun {
        size: SMALL_CROWDED,
        madsim: 50_000,
        turmoil: 100_000,
        cartwheel_seconds: 5,
    },
    LongRun {
        size: LARGE,
        madsim: 50_000,
        turmoil: 4_000,
        cartwheel_seconds: 3,
    },
];
const BARE_OPERATIONS: u64 = 1_000_000;

/// The work for one cluster size: operations for madsim and turmoil, and simulated seconds for Cartwheel.
struct LongRun {
    size: ClusterSize,
    madsim: u64,
    turmoil: u64,
    cartwheel_seconds: u64,
}

/// Returns the benchmarks of one long simulation each, with their work scaled by `share`.
fn long_runs(share: f64) -> Vec<Benchmark> {
    let part = |of: u64| ((of as f64 * share) as u64).max(1);
    let mut benchmarks = Vec::new();
    for run in LONG_RUNS {
        let size = run.size;
        let bare = part(BARE_OPERATIONS);
        let madsim = part(run.madsim);
        let turmoil = part(run.turmoil);
        let world = cartwheel::World::steady(size, part(run.cartwheel_seconds), 1);

        benchmarks.push(Benchmark::new(BARE_LOOP, size, 1, move |seed| {
            bare::run(size, bare, seed)
        }));
        benchmarks.push(Benchmark::new("cartwheel", size, 1, move |_| world.run()));
        benchmarks.push(Benchmark::new("madsim", size, 1, move |seed| {
            madsim::run(size, madsim, seed)
        }));
        benchmarks.push(Benchmark::new("turmoil", size, 1, move |seed| {
            turmoil::run(size, turmoil, seed)
        }));
    }
    benchmarks
}

/// Returns the benchmarks of many short simulations each, with their number scaled by `share`.
fn fresh_worlds(share: f64) -> Vec<Benchmark> {
    let part = |of: u32| ((f64::from(of) * share) as u32).max(1);
    let ours = cartwheel::World::of_requests(SMALL, FRESH_OPERATIONS, 1);
    vec![
        Benchmark::new(BARE_LOOP, SMALL, part(200), |seed| {
            bare::run(SMALL, FRESH_OPERATIONS, seed)
        }),
        Benchmark::new("cartwheel", SMALL, part(10), move |_| ours.run()),
        Benchmark::new("madsim", SMALL, part(20), |seed| {
            madsim::run(SMALL, FRESH_OPERATIONS, seed)
        }),
        Benchmark::new("turmoil", SMALL, part(20), |seed| {
            turmoil::run(SMALL, FRESH_OPERATIONS, seed)
        }),
    ]
}

fn speeds(benchmarks: &[Benchmark]) -> Vec<Speed> {
    let mut speeds = Vec::new();
    for benchmark in benchmarks {
        let bare = benchmarks
            .iter()
            .find(|other| other.world == BARE_LOOP && other.size == benchmark.size)
            .expect("the bare loop runs with each size");
        speeds.push(benchmark.speed(bare));
    }
    speeds
}

fn main() {
    let arguments = Arguments::parse();
    let (share, rounds) = if arguments.quick {
        (QUICK_SHARE, 1)
    } else {
        (1.0, arguments.rounds.max(1))
    };

    let mut long = long_runs(share);
    let mut fresh = fresh_worlds(share);
    for round in 0..rounds as u64 {
        for benchmark in long.iter_mut().chain(&mut fresh) {
            benchmark.measure(round);
        }
    }

    let fresh = fresh
        .iter()
        .map(|benchmark| FreshWorldSpeed {
            world: benchmark.world,
            worlds_per_cpu_second: benchmark.rate(|_| 1.0),
        })
        .collect();
    let results = Results {
        rounds,
        speed: speeds(&long),
        fresh,
    };

    if arguments.json {
        let json = serde_json::to_string_pretty(&results).expect("the results serialize to JSON");
        println!("{json}");
    } else {
        print!("{results}");
    }
}
