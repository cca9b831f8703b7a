//! Compares the speed of the simulator with the bare event loop, madsim and turmoil: `just bench`.
//! `docs/design/simulator-speed.md` explains the results.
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

    fn rate(&self, quantity: impl Fn(Run) -> f64) -> f64 {
        median(
            self.samples
                .iter()
                .map(|(run, took)| quantity(*run) / took.cpu.as_secs_f64())
                .collect(),
        )
    }

    fn messages_rate(&self) -> f64 {
        self.rate(|run| run.messages as f64)
    }

    fn events_rate(&self) -> Option<f64> {
        self.samples[0].0.events?;
        Some(self.rate(|run| run.events.unwrap_or(0) as f64))
    }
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

struct LongRun {
    size: ClusterSize,
    madsim: u64,
    turmoil: u64,
    cartwheel_seconds: u64,
}

fn long_runs(share: f64) -> Vec<Benchmark> {
    let part = |of: u64| ((of as f64 * share) as u64).max(1);
    let mut benchmarks = Vec::new();
    for LongRun {
        size,
        madsim,
        turmoil,
        cartwheel_seconds,
    } in LONG_RUNS
    {
        let bare = part(BARE_OPERATIONS);
        let madsim = part(madsim);
        let turmoil = part(turmoil);
        let world = cartwheel::World::steady(size, part(cartwheel_seconds), 1);
        benchmarks.push(Benchmark::new("bare loop", size, 1, move |seed| {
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

fn fresh_worlds(share: f64) -> Vec<Benchmark> {
    let part = |of: u32| ((f64::from(of) * share) as u32).max(1);
    let ours = cartwheel::World::of_requests(SMALL, FRESH_OPERATIONS, 1);
    vec![
        Benchmark::new("bare loop", SMALL, part(200), |seed| {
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
    let simulated_seconds = |run: Run| run.simulated_ns as f64 / 1e9;
    let simulated_rate = |(run, took): &(Run, ElapsedTime)| simulated_seconds(*run) / took.wall.as_secs_f64();
    let speed = |benchmark: &Benchmark| {
        let size = benchmark.size;
        let is_bare = |other: &&Benchmark| other.world == "bare loop" && other.size == size;
        let bare = benchmarks
            .iter()
            .find(is_bare)
            .expect("the bare loop runs with each size");
        let messages = benchmark.messages_rate();
        let events = benchmark.events_rate();
        Speed {
            world: benchmark.world,
            nodes: size.nodes,
            clients: size.clients,
            messages_per_cpu_second: messages,
            events_per_cpu_second: events,
            simulated_seconds_per_wall_second: median(benchmark.samples.iter().map(simulated_rate).collect()),
            simulated_seconds_per_cpu_second: benchmark.rate(simulated_seconds),
            bare_by_messages: bare.messages_rate() / messages,
            bare_by_events: events.and_then(|events| Some(bare.events_rate()? / events)),
        }
    };
    benchmarks.iter().map(speed).collect()
}

fn main() {
    let arguments = Arguments::parse();
    let (share, rounds) = if arguments.quick {
        (0.02, 1)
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
        println!(
            "{}",
            serde_json::to_string_pretty(&results).expect("the results serialize to JSON")
        );
    } else {
        print!("{results}");
    }
}
