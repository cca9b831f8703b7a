//! Drills: the shipped settings and client, steady traffic, and one ordinary event.
//!
//! The swarm uses unusual settings and many faults, so it needs many exemptions. A drill needs almost none.
//! `docs/contribute/testing.md` has the commands.
//!
//! - **Layouts:** three nodes; five; six in three sites, 70 ms apart; three, of which one is 150 ms away. Clients
//!   are near every node, so a request can overtake the replication of the one before it.
//! - **Events:** one failure of a node, link, disk or clock, a membership change, or a rolling restart. The seed
//!   picks the node, the duration and the moment.
//! - **Traffic:** values, all data types, deletes, conditions, expiry, index queries and listings. The buckets
//!   keep siblings, because one that keeps a single value trusts clocks. Administrators change users and properties,
//!   and each change must succeed at the first or second node that serves.
//!
//! Each key has one client, which sends one request at a time. So every call must succeed, and every answer must
//! match an in-memory map. A query must reflect the writes that were acknowledged five seconds before it. If an
//! attempt of a conditional put gets no response, and the retry finds the condition false, that counts as the
//! expected rejection. Only the keys of `races.rs` are shared.
//!
//! The simulator's checkers run too. They may use only the exemption `coordinator_failed`, for an attempt that
//! the client then retries successfully.

mod costs;
mod drawn;
mod fork;
mod plan;
mod races;

use std::cell::{Cell, RefCell};
use std::io::Write;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use cartwheel_allocator as _;
use cartwheel_app::App;
use cartwheel_app::tools::run_once;
use cartwheel_client::Props;
use cartwheel_sim::trace::{Format, Recording, TraceWriter};
use cartwheel_sim::{Report, ScenarioFile};
use cartwheel_testkit::traffic::{DATA_TYPES, Worker};
use tokio::time::Instant;

use self::plan::{EVENTS, LAYOUTS, Layout};
use self::races::Races;

#[derive(Default)]
struct Workers {
    idle: RefCell<Vec<Worker>>,
    count: Cell<u32>,
    races: Races,
}

fn application(is_verified: Arc<AtomicBool>) -> App<Workers> {
    let app = App::new(Workers::default)
        .visit("step", async |v, workers| {
            if v.random(8) == 0 {
                workers.races.enter(v).await;
            }
            let idle = workers.idle.borrow_mut().pop();
            let mut worker = idle.unwrap_or_else(|| {
                let number = workers.count.replace(workers.count.get() + 1);
                Worker::new(format!("b{number}"), v.random(u64::MAX), Instant::now() - v.now())
            });
            for _ in 0..=v.random(3) {
                worker
                    .step(v.client())
                    .await
                    .unwrap_or_else(|problem| panic!("{problem}"));
            }
            workers.idle.borrow_mut().insert(0, worker);
            Ok(())
        })
        .finally(async move |v, workers| {
            assert!(workers.races.has_any_been_decided(), "no race has had a winner");
            let mut workers = workers.idle.take();
            let checks = workers.iter_mut().map(|worker| worker.verify(v.client()));
            futures_util::future::try_join_all(checks)
                .await
                .unwrap_or_else(|problem| panic!("{problem}"));
            is_verified.store(!workers.is_empty(), Ordering::Relaxed);
            Ok(())
        });
    with_data_types(app)
}

fn with_data_types<S: 'static>(mut app: App<S>) -> App<S> {
    for name in DATA_TYPES {
        let hll_precision = (name == "hll").then_some(10);
        app = app.bucket_type(
            name,
            &Props {
                datatype: Some(name.into()),
                hll_precision,
                ..Props::default()
            },
        );
    }
    app
}

struct Drill {
    name: String,
    scenario: String,
    counter: &'static str,
    seed: u64,
    /// Mixed with the name, or all drills of one seed would have the same node, moment and traffic.
    own_seed: u64,
}

impl Drill {
    fn new(layout: &Layout, (event, counter, fault): (&str, &'static str, &str), seed: u64) -> Self {
        let name = format!("{}/{event}", layout.name);
        let own_seed = name
            .bytes()
            .fold(seed, |hash, byte| hash.wrapping_mul(31).wrapping_add(byte.into()));
        Self {
            scenario: plan::scenario(layout, event, fault, own_seed),
            name,
            counter,
            seed,
            own_seed,
        }
    }

    fn run(&self) -> Result<(), String> {
        let scenario = ScenarioFile::parse_for_application(&self.name, &self.scenario).unwrap();
        let is_verified = Arc::default();
        let report = simulate(&application(Arc::clone(&is_verified)), scenario, self.own_seed)?;
        let json = serde_json::to_value(&report).unwrap();
        if json["counters"][self.counter].as_u64() < Some(1) {
            return Err("the event did not happen".into());
        }
        if json["counters"]["settings_changed"].as_u64() < Some(1) {
            return Err("no user or property was changed".into());
        }
        if json["counters"]["settings_failed"].as_u64() > Some(0) {
            return Err("a change of users or properties failed at two nodes".into());
        }
        if !is_verified.load(Ordering::Relaxed) {
            return Err("the keys were not read in the end".into());
        }
        check_exemptions(&report, &[])
    }
}

fn simulate<S: 'static>(app: &App<S>, scenario: ScenarioFile, seed: u64) -> Result<Report, String> {
    let mut trace = std::env::var_os("CARTWHEEL_TRACE").map(|path| {
        let mut file = std::io::BufWriter::new(std::fs::File::create(path).unwrap());
        let mut writer = TraceWriter::new(Format::JsonLines);
        move |part: Recording| writer.write(&part, &mut file).unwrap()
    });
    let on_recording = trace.as_mut().map(|trace| trace as _);
    let scenario = fork::apply(scenario);
    run_once(app, &scenario, seed, on_recording).inspect(|report| fork::note(&scenario, report))
}

fn check_exemptions(report: &Report, planned: &[&str]) -> Result<(), String> {
    // This one is about single attempts: nothing can save one whose coordinator stops. Its call has succeeded.
    let mut exemptions = report
        .judgement
        .exemptions
        .keys()
        .map(|exemption| exemption.name());
    match exemptions.find(|name| *name != "coordinator_failed" && !planned.contains(name)) {
        Some(name) => Err(format!("the run needs the exemption {name}")),
        None => Ok(()),
    }
}

fn on_every_core(work: impl Fn() + Copy + Send) {
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(work);
        }
    });
}

/// Prints a line immediately. The test harness would hold back the output of `eprintln!` until the end.
fn print(line: &str) {
    writeln!(std::io::stderr().lock(), "{line}").unwrap();
}

fn parse_seeds(seeds: &str) -> Range<u64> {
    let (first, end) = seeds
        .split_once("..")
        .expect("the seeds are a range, such as 0..20");
    let range = first.parse().unwrap()..end.parse().unwrap();
    assert!(!Range::is_empty(&range), "{seeds} has no seed");
    range
}

fn run_all(drills: Vec<Drill>) {
    let count = drills.len();
    assert!(count > 0, "no drill has such a name");
    let queue = Mutex::new(drills.into_iter().zip(1..));
    let failed = Mutex::new(0);
    let work = || {
        for (drill, number) in std::iter::from_fn(|| queue.lock().unwrap().next()) {
            if let Err(problem) = drill.run() {
                let Drill {
                    name, scenario, seed, ..
                } = drill;
                let fault = scenario.lines().last().unwrap();
                print(&format!(
                    "FAILED just drills {seed}..{}{}\n{fault}\n{problem}\n",
                    seed + 1,
                    fork::arguments(&name)
                ));
                *failed.lock().unwrap() += 1;
            }
            if number % 100 == 0 {
                print(&format!("{number} of {count} drills"));
            }
        }
    };
    fork::with_settings(|| {
        on_every_core(work);
        let failed = *failed.lock().unwrap();
        assert!(failed == 0, "{failed} of {count} drills failed");
    });
}

#[test]
#[ignore = "second tier: slow"]
fn one_ordinary_event_gives_no_wrong_answer() {
    let Ok(seeds) = std::env::var("CARTWHEEL_DRILL_SEEDS") else {
        // A sample: each event in two of the layouts.
        let pairs = (0..2).flat_map(|shift| EVENTS.iter().zip(LAYOUTS.iter().cycle().skip(shift)));
        return run_all(
            pairs
                .map(|(event, layout)| Drill::new(layout, *event, 0))
                .collect(),
        );
    };
    let filter = std::env::var("CARTWHEEL_DRILLS").unwrap_or_default();
    let mut drills = Vec::new();
    for seed in parse_seeds(&seeds) {
        for layout in &LAYOUTS {
            drills.extend(EVENTS.map(|event| Drill::new(layout, event, seed)));
        }
    }
    drills.retain(|drill| drill.name.contains(&filter));
    run_all(drills);
}
