//! Generates the default scenario for a seed: bursts of visits around a few outages, most of them longer than a
//! client's timeout. Each seed has a [`Shape`], and in most of them single visits have faults of their own.
//!
//! Visits cost CPU time, whereas waiting is cheap. So the scenario lists its visits explicitly, and clusters
//! them at the start and end of each outage. No fault destroys data, so the store must keep all its
//! guarantees.

mod shape;
mod visit_faults;

use cartwheel_sim::ScenarioFile;
use cartwheel_sim::scenario::{AppVisit, Fault, FaultKind, Span, Stall};
use cartwheel_sim::streams::Draws;
use toml::{Table, Value, toml};

use self::shape::{Shape, favourites};
use self::visit_faults::VisitFaults;
pub use self::visit_faults::{Size, Sizes};

/// The name under which a test can select these scenarios, as it would a built-in one.
pub const NAME: &str = "hostile";

const MS: u64 = 1_000;
const SECOND: u64 = 1_000 * MS;
/// The fault-free time reserved for the setup, unless it is known to need more.
const CALM_US_MIN: u64 = 5 * SECOND;
/// Outage lengths, chosen around the default timeouts: 5 s for a node and 30 s for a client.
const OUTAGES_US: [u64; 8] = [
    300 * MS,
    3 * SECOND,
    12 * SECOND,
    25 * SECOND,
    35 * SECOND,
    35 * SECOND,
    45 * SECOND,
    130 * SECOND,
];
/// The length of an outage that no request outlasts.
const FINAL_OUTAGE_US: u64 = 35 * SECOND;
/// The mean time between the visits with which a long run begins.
const GROWTH_GAP_US: u64 = 60 * MS;
const VISITS_PER_RUN_MAX: u32 = 100_000;
/// The number of generated scenarios against which a user's settings are validated.
const CHECKED_SEEDS: u64 = 64;

/// What a test contributes to its scenarios.
#[derive(Clone, Copy)]
pub struct Test<'a> {
    /// The names of its visits, of which there must be at least one.
    pub names: &'a [String],
    /// The approximate duration of its setup.
    pub setup_ns: u64,
    /// `None` until they have been measured.
    pub sizes: Option<&'a Sizes>,
    /// If set, every run is long, and begins with this many visits.
    pub visits_per_run: Option<u32>,
    /// Changes to the generated scenarios.
    pub settings: &'a Table,
}

/// A scenario under construction. All times are in microseconds.
struct Generator<'a> {
    draws: Draws,
    names: &'a [String],
    nodes: u32,
    clients: u32,
    /// The maximum number of visits per client in one burst.
    burst_max: u64,
    faults: Vec<Fault>,
    /// The time and the client of each visit, and the index of its name if that is already chosen.
    visits: Vec<(u64, u32, Option<usize>)>,
}

/// Returns the settings in a scenario file that only changes the default scenarios: one that has their name,
/// and no `duration`.
pub fn settings_in(text: &str) -> Option<Table> {
    let table: Table = text.trim_start_matches('\u{feff}').parse().ok()?;
    (table.get("name")?.as_str() == Some(NAME) && !table.contains_key("duration")).then_some(table)
}

/// Checks that the test's settings fit the clusters that the seeds generate.
pub fn check(test: Test<'_>) -> Result<(), String> {
    if let Some(count) = test.visits_per_run
        && !(1..=VISITS_PER_RUN_MAX).contains(&count)
    {
        return Err(format!(
            "{count} visits per run; expected 1 to {VISITS_PER_RUN_MAX}"
        ));
    }

    let settings = test.settings;
    if let Some(key) = ["fault", "app_visit", "seed"]
        .iter()
        .find(|key| settings.contains_key(**key))
    {
        return Err(format!(
            "{NAME}: each seed generates `{key}`; to choose it, write a scenario with another name"
        ));
    }

    if !settings.is_empty() {
        for seed in 0..CHECKED_SEEDS {
            scenario(
                seed,
                Test {
                    visits_per_run: None,
                    ..test
                },
            )?;
        }
    }
    Ok(())
}

pub fn scenario(seed: u64, test: Test<'_>) -> Result<ScenarioFile, String> {
    let Test {
        names,
        setup_ns,
        sizes,
        visits_per_run,
        settings,
    } = test;
    let mut draws = Draws::from(!seed);
    let nodes = pick(&mut draws, &[3, 4, 5, 5]).max(count_in(settings, &["cluster", "n"]).unwrap_or(0));
    let nodes = count_in(settings, &["cluster", "nodes"]).unwrap_or(nodes);
    let clients = count_in(settings, &["workload", "clients"])
        .or(count_in(settings, &["workload", "cart", "clients"]))
        .unwrap_or(draws.between(2, 4) as u32);
    let burst_max = pick(&mut draws, &[2, 3, 3, 4, 4, 12]);
    let mut generator = Generator {
        draws,
        names,
        nodes,
        clients,
        burst_max,
        faults: Vec::new(),
        visits: Vec::new(),
    };

    // Leave the setup twice its measured duration before the first visits and faults.
    let twice_setup_us = setup_ns / (1_000 / 2);
    let start = twice_setup_us.next_multiple_of(SECOND).max(CALM_US_MIN);
    let shape = Shape::of(seed, visits_per_run);
    let mut duration = generator.schedule(shape, start);

    let mut visits = generator.named_visits();
    let mut faults = VisitFaults {
        draws: Draws::from(seed),
        sizes,
    };
    faults.draw(shape, &mut visits);
    if shape.ends_with_faulty_visits() {
        duration = faults.append_last_visits(names, duration, &mut visits);
    }

    let table = with_settings(generator.sections(duration), settings);
    ScenarioFile::parse_for_application(NAME, &table.to_string())
        .and_then(|scenario| scenario.with_schedule(generator.faults, visits))
        .map_err(|error| error.without_line().to_string())
}

fn with_settings(mut table: Table, settings: &Table) -> Table {
    merge(&mut table, settings);
    // The table already has this number, as `workload.cart.clients`.
    if let Some(workload) = table["workload"].as_table_mut() {
        workload.remove("clients");
    }
    table
}

fn count_in(settings: &Table, path: &[&str]) -> Option<u32> {
    let mut value = settings.get(path[0])?;
    for key in &path[1..] {
        value = value.get(key)?;
    }
    // The parser rejects numbers that are out of range.
    Some(value.as_integer()?.clamp(1, 1_000) as u32)
}

fn merge(table: &mut Table, changes: &Table) {
    for (key, change) in changes {
        match (table.get_mut(key), change) {
            (Some(Value::Table(inner)), Value::Table(changes)) => merge(inner, changes),
            _ => _ = table.insert(key.clone(), change.clone()),
        }
    }
}

/// Returns whether a setup that took `setup_ns` in one run might exceed the minimum fault-free time in
/// another. `setup_ns` is `None` if the setup failed.
pub fn is_long(setup_ns: Option<u64>) -> bool {
    setup_ns.is_none_or(|setup_ns| setup_ns / 1_000 > CALM_US_MIN / 4)
}

fn pick<T: Copy>(draws: &mut Draws, choices: &[T]) -> T {
    choices[draws.index(choices.len())]
}

impl Generator<'_> {
    /// Adds the visits and outages from `start` on, and returns the duration of the run.
    fn schedule(&mut self, shape: Shape, start: u64) -> u64 {
        if shape == Shape::Short {
            self.burst_max = self.burst_max.min(4);
        }

        self.burst(start);
        let end = match shape {
            Shape::OnlyOutages | Shape::Recovers => {
                let outages_max = if shape == Shape::Recovers { 2 } else { 3 };
                let outages = self.draws.between(1, outages_max);
                self.outages_with_bursts(start, outages)
            }
            Shape::EndsInOutage => {
                let outages = self.draws.between(0, 2);
                let end = self.outages_with_bursts(start, outages);
                return self.final_outage(end);
            }
            Shape::Short => {
                self.burst(start + SECOND);
                start
            }
            Shape::Long { visits, turn } => {
                let end = self.growth(start, visits, turn);
                self.outages_with_bursts(end, 1)
            }
        };
        end + 3 * SECOND
    }

    /// Adds `count` visits that seldom overlap, most of them of the same kind. Returns the time of the last.
    fn growth(&mut self, start: u64, count: u32, turn: u64) -> u64 {
        let favourites = favourites(self.names.len(), turn);
        let mut at = start;
        for _ in 0..count {
            at += self.draws.below(2 * GROWTH_GAP_US);
            let client = self.draws.between(1, self.clients.into()) as u32;
            let name = (self.draws.below(10) > 0).then(|| pick(&mut self.draws, &favourites));
            self.visits.push((at, client, name));
        }
        at
    }

    /// Adds an outage that begins during the last visit of each client. Returns when it ends.
    ///
    /// A second visit of a client would wait for the first, and so could outlast the outage.
    fn final_outage(&mut self, start: u64) -> u64 {
        let begin = start + 3 * SECOND;
        self.outage(Span::from_us(begin), Span::from_us(FINAL_OUTAGE_US));
        // In half of these runs the visits race, and nobody merges their siblings before the check.
        let race_lead = pick(&mut self.draws, &[false, true]).then(|| self.draws.below(30 * MS));
        for client in 1..=self.clients {
            let lead = match race_lead {
                Some(lead) => lead + self.draws.below(MS),
                None => self.draws.below(15 * MS),
            };
            self.visits.push((begin - lead, client, None));
        }
        begin + FINAL_OUTAGE_US
    }

    /// Returns when the last outage ends.
    fn outages_with_bursts(&mut self, start: u64, count: u64) -> u64 {
        let mut end = start;
        for _ in 0..count {
            let begin = end + self.draws.between(200 * MS, 3 * SECOND);
            let lasts = pick(&mut self.draws, &OUTAGES_US);
            end = begin + lasts;
            self.outage(Span::from_us(begin), Span::from_us(lasts));

            let just_before = begin - self.draws.below(15 * MS);
            let during = self.draws.between(begin, end);
            for at in [just_before, during, end] {
                self.burst(at);
            }
        }
        end
    }

    /// Adds a few visits of each client in quick succession.
    fn burst(&mut self, begin: u64) {
        let pause_max = pick(&mut self.draws, &[MS, 10 * MS, 10 * MS, 100 * MS]);
        for client in 1..=self.clients {
            let mut at = begin;
            for _ in 0..self.draws.between(1, self.burst_max) {
                at += self.draws.below(pause_max);
                self.visits.push((at, client, None));
            }
        }
    }

    /// Adds the faults of one outage of a random kind.
    fn outage(&mut self, at: Span, lasts: Span) {
        let all: Vec<u32> = (1..=self.nodes).collect();
        let first = self.draws.below(self.nodes.into()) as u32;
        let side: Vec<u32> = (0..self.nodes / 2)
            .map(|step| (first + step) % self.nodes + 1)
            .collect();
        let others: Vec<u32> = all.iter().copied().filter(|node| !side.contains(node)).collect();
        let each = |nodes: Vec<u32>, fault: &dyn Fn(u32) -> Fault| nodes.into_iter().map(fault).collect();

        let faults = match self.draws.below(13) {
            // Both sides stay available, which causes siblings and stale reads.
            0..=3 => vec![Fault::lasting(at, lasts, FaultKind::Partition { side })],
            4 => vec![Fault::lasting(
                at,
                lasts,
                FaultKind::OneWay {
                    from: others,
                    to: side,
                },
            )],
            // Reads succeed, and writes take effect despite timing out.
            5 | 6 => each(all, &|node| {
                Fault::new(at, lasts, node, FaultKind::DiskStall { what: Stall::Syncs })
            }),
            7 => vec![Fault::lasting(
                at,
                lasts,
                FaultKind::DropAcks {
                    from: all.clone(),
                    to: all,
                },
            )],
            8 => vec![Fault::lasting(at, lasts, FaultKind::PowerCut)],
            9 => each(all, &|node| Fault::new(at, lasts, node, FaultKind::Pause)),
            10 => each(all, &|node| Fault::new(at, lasts, node, FaultKind::DiskFull)),
            // Connections break in the middle of requests.
            11 if lasts <= Span::from_us(12 * SECOND) => each(all, &|node| {
                Fault::new(
                    at,
                    lasts,
                    node,
                    FaultKind::CrashLoop {
                        every: Span::from_ms(150),
                    },
                )
            }),
            _ => each(others, &|node| Fault::new(at, lasts, node, FaultKind::Kill)),
        };
        self.faults.extend(faults);
    }

    /// Returns the visits in the order of their times, and draws which function each one calls.
    fn named_visits(&mut self) -> Vec<AppVisit> {
        self.visits.sort_unstable();
        let mut visits = Vec::new();
        for (&(at, client, name), id) in self.visits.iter().zip(1..) {
            let name = name.unwrap_or_else(|| self.draws.index(self.names.len()));
            visits.push(AppVisit {
                at: Span::from_us(at),
                client,
                name: self.names[name].clone(),
                id,
                seed: self.draws.bits() as u32,
                ..AppVisit::default()
            });
        }
        visits
    }

    /// Returns the sections that a user's settings can change. They are a table, as those settings are, because
    /// the defaults of a scenario depend on which keys are stated.
    fn sections(&mut self, duration: u64) -> Table {
        let Self { nodes, clients, .. } = *self;
        let duration = Span::from_us(duration).to_string();

        let mut clock = match self.draws.index(5) {
            0 => Table::new(),
            1 => toml! { client_offset_max = "50ms" },
            2 => toml! { client_offset_max = "2s" },
            3 => toml! { client_offset_max = "2s" client_jump_every = "200ms" },
            _ => toml! { client_offset_max = "1m" client_jump_every = "10s" },
        };
        clock.extend(toml! { offset_max = "100ms" });

        let mut table = toml! {
            name = NAME
            about = "Outages, wrong clocks and bursts of visits, drawn from the seed."
            duration = duration
            settle = "10m"

            [workload.cart]
            clients = clients
            carts = 1
            think = { exponential = { mean = "50ms" } }

            [cluster]
            nodes = nodes
            partitions = 8
            anti_entropy_interval = "2s"
            gossip_interval = "2s"
            hint_interval = "1s"
        };
        table.insert("clock".into(), clock.into());

        // With a zone, a partition also cuts off clients and drops their responses.
        if pick(&mut self.draws, &[false, false, true]) {
            table.extend(toml! { zone = [{ name = "site" }] });
        }
        table
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn test<'a>(names: &'a [String], settings: &'a Table) -> Test<'a> {
        Test {
            names,
            setup_ns: 0,
            sizes: None,
            visits_per_run: None,
            settings,
        }
    }

    fn default_scenarios(names: &[String]) -> Vec<ScenarioFile> {
        Vec::from_iter((0..100).map(|seed| scenario(seed, test(names, &Table::new())).unwrap()))
    }

    #[test]
    fn each_seed_has_a_valid_scenario_whatever_the_names_of_the_visits() {
        let names = ["add".to_owned(), "it's \"odd\"\n\x7f\u{1f600}".to_owned()];
        for drawn in default_scenarios(&names) {
            assert!(
                drawn
                    .app_visit
                    .iter()
                    .all(|visit| names.contains(&visit.name) && visit.at < drawn.duration)
            );
        }
    }

    #[test]
    fn the_default_seeds_repeat_each_visit_hundreds_of_times_in_one_run_within_their_budget() {
        let names = Vec::from_iter((0..5).map(|number| format!("visit{number}")));
        let scenarios = default_scenarios(&names);
        for name in &names {
            let count =
                |drawn: &ScenarioFile| drawn.app_visit.iter().filter(|visit| visit.name == *name).count();
            assert!(scenarios.iter().any(|drawn| count(drawn) > 350), "{name}");
        }

        let visits: usize = scenarios.iter().map(|drawn| drawn.app_visit.len()).sum();
        assert!(visits < 7_000, "{visits}");
    }

    #[test]
    fn many_runs_begin_no_visit_after_their_last_outage_has_begun() {
        let ends_in_outage = |drawn: &&ScenarioFile| {
            let last = drawn.app_visit.last().unwrap().at;
            drawn.fault.iter().any(|fault| fault.at >= last)
        };
        assert!(
            default_scenarios(&["add".into()])
                .iter()
                .filter(ends_in_outage)
                .count()
                >= 20
        );
    }

    #[test]
    fn settings_that_do_not_fit_the_visits_are_refused() {
        let names = ["add".to_owned()];
        let settings = toml! { workload = { clients = 6, cart = { clients = 1 } } };
        let error = check(test(&names, &settings)).unwrap_err();
        assert!(error.starts_with("hostile: app_visit["), "{error}");
    }
}
