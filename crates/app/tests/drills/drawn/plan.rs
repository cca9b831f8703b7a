//! What a seed draws: a cluster, its past, its clients, and one event or a pair.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;
use std::time::Duration;

use cartwheel_sim::ScenarioFile;
use cartwheel_sim::streams::Draws;

use super::excuses::{Excuses, Lack};
use crate::plan::{EVENTS, LAYOUTS, Layout, pick, zones};

/// When the properties change. Restarts and events come later.
pub const PROPS_CHANGE_MS: u64 = 8_000;
/// How long the traffic continues after the last fault.
pub const TAIL_MS: u64 = 20_000;
const CLIENTS: u32 = 60;

/// The `n_val` of the buckets before a plan raises it.
pub const FIRST_N_VAL: u8 = 2;

const MORE_LAYOUTS: [Layout; 2] = [
    Layout {
        name: "two-sites",
        sites: &[3, 3],
        distance_ms: 20,
    },
    Layout {
        name: "spread",
        sites: &[1, 1, 1],
        distance_ms: 20,
    },
];
const PAIRS: [&str; 6] = [
    "overlap",
    "back-to-back",
    "during-join",
    "during-recovery",
    "cut-site",
    "blackout",
];
const STOPS: [&str; 3] = ["restart", "kill", "power-cut"];
const OUTAGES: [&str; 5] = ["restart", "kill", "power-cut", "pause", "cut-node"];

fn restart_ms(turn: u64) -> u64 {
    PROPS_CHANGE_MS + 4_000 + 10_000 * turn
}

#[derive(Clone)]
pub struct Plan {
    pub seed: u64,
    pub layout: Layout,
    pub nodes: u64,
    pub n: u64,
    pub event: &'static str,
    /// From the start of the event's first fault to the end of its last.
    pub event_ms: Range<u64>,
    /// The node that the event hits first.
    pub node: u64,
    pub node_has_clients: bool,
    pub changes_ttl: bool,
    pub raises_n_val: bool,
    past_restarts: u64,
    /// The number of times that a node stops, in the past or in the event.
    pub stops: u64,
    pub sharers: u64,
    /// The number of counters that each update of the shared map increments.
    pub fields: u64,
    /// Whether a new disk takes many seconds to refill, as one with more data would.
    refills_slowly: bool,
    pub excuses: Excuses,
    faults: Vec<(String, Range<u64>)>,
}

impl Plan {
    pub fn draw(seed: u64) -> Self {
        let draws = &mut Draws::from(seed);
        let event = match draws.below(5) {
            0 | 1 => pick(draws, &PAIRS),
            2 => pick(draws, &OUTAGES),
            _ => pick(draws, &EVENTS).0,
        };
        let (layout, n) = draw_cluster(draws, event);
        let nodes = layout.sites.iter().sum();
        let past_restarts = pick(draws, &[0, 0, 1, 3]);
        let at_ms = restart_ms(past_restarts) + draws.between(3_000, 5_000);

        let mut plan = Self {
            seed,
            layout,
            nodes,
            n,
            event,
            event_ms: at_ms..at_ms,
            node: draws.between(1, nodes),
            node_has_clients: draws.below(4) > 0,
            changes_ttl: draws.below(4) == 0,
            raises_n_val: draws.below(5) == 0 && n > 2,
            past_restarts,
            stops: 0,
            sharers: pick(draws, &[4, 16, 48]),
            fields: pick(draws, &[1, 1, 1, 1, 5, 30]),
            refills_slowly: event == "during-recovery" && draws.below(2) == 0,
            excuses: Excuses::default(),
            faults: Vec::new(),
        };

        for turn in 0..past_restarts {
            let node = draws.between(1, nodes);
            plan.inject(draws, "restart", node, restart_ms(turn)..restart_ms(turn) + 500);
        }
        plan.draw_event(draws);
        plan
    }

    /// Returns whether two of the past restarts fall into `call`. Each can silence the node of one attempt, and a
    /// client waits for its last node until the deadline.
    pub fn restarts_twice_during(&self, call: &Range<Duration>) -> bool {
        let restarts = (0..self.past_restarts).map(|turn| Duration::from_millis(restart_ms(turn)));
        restarts.filter(|at| call.contains(at)).count() >= 2
    }

    /// Returns the exemptions that the simulator's own checks may use.
    pub fn exemptions(&self) -> Vec<&'static str> {
        let mut exemptions = self.excuses.exemptions().to_vec();

        // Until a reply arrives, a node cannot know that its partition has ended, and refuses writes at once.
        // The call must still succeed, on another node.
        if self
            .faults
            .iter()
            .any(|(fault, _)| fault.starts_with("partition "))
        {
            exemptions.push("detection_time");
        }
        exemptions
    }

    /// Returns whether the printed plan has all the words of `filter`, such as `event=kill n=3`.
    pub fn matches(&self, filter: &str) -> bool {
        let printed = self.to_string();
        let words: Vec<&str> = printed.split_whitespace().collect();
        filter.split_whitespace().all(|word| words.contains(&word))
    }

    pub fn scenario(&self) -> ScenarioFile {
        let Self { nodes, n, layout, .. } = self;
        let duration_ms = self.event_ms.end + TAIL_MS;
        let faults: Vec<_> = self
            .faults
            .iter()
            .map(|(fault, _)| format!("{{ {fault} }}"))
            .collect();
        let rates: Vec<_> = (1..duration_ms / 1_000)
            .filter(|second| self.rate(*second) != self.rate(second - 1))
            .map(|second| format!("{{ at = '{second}s', rate = {} }}", self.rate(second)))
            .collect();

        let throttle = if self.refills_slowly {
            ", background_rate_min = 20, background_rate_max = 20"
        } else {
            ""
        };

        let text = format!(
            "duration = '{duration_ms}ms'\nsettle = '10m'
             cluster = {{ defaults = 'real', nodes = {nodes}, n = {n}, spares = 1{throttle} }}
             workload.cart = {{ clients = {CLIENTS}, carts = 1, rate = {} }}
             workload.rate_changes = [{}]\nfault = [{}]\n{}",
            self.rate(0),
            rates.join(", "),
            faults.join(", "),
            zones(layout.sites, layout.distance_ms, CLIENTS),
        );
        ScenarioFile::parse_for_application("drawn", &text).unwrap_or_else(|error| panic!("{error}\n{text}"))
    }

    /// Returns when the last fault begins.
    pub fn last_fault_ms(&self) -> u64 {
        self.faults.iter().map(|(_, ms)| ms.start).max().unwrap()
    }

    /// Returns whether the event has just ended, so that a node may be reachable but behind.
    pub fn is_catching_up(&self, now: Duration) -> bool {
        let end = Duration::from_millis(self.event_ms.end);
        (end..end + Duration::from_secs(2)).contains(&now)
    }

    /// Returns the visits in this second. Races need many at both ends of a fault, and its middle must stay cheap.
    fn rate(&self, second: u64) -> u64 {
        let now_ms = second * 1_000;
        let is_near = |edge_ms: u64, after_ms: u64| (edge_ms - 2_000..edge_ms + after_ms).contains(&now_ms);
        let mut periods = self
            .faults
            .iter()
            .map(|(_, ms)| ms)
            .filter(|ms| ms.start >= self.event_ms.start);

        if periods.clone().any(|ms| is_near(ms.start, 1_000))
            || self.is_catching_up(Duration::from_secs(second + 1))
        {
            60
        } else if now_ms < self.event_ms.start
            || periods.any(|ms| is_near(ms.start, TAIL_MS) || is_near(ms.end, TAIL_MS))
        {
            12
        } else {
            1
        }
    }

    fn draw_event(&mut self, draws: &mut Draws) {
        let at_ms = self.event_ms.start;
        let lasts_ms = match self.event {
            "rolling-restart" => 8_000 * self.nodes,
            "join" | "leave" | "replace" => 20_000,
            // Clients retry throughout, and the simulator limits a visit to ten minutes.
            "blackout" => draw_duration_ms(draws).min(60_000),
            _ => draw_duration_ms(draws),
        };
        let period = at_ms..at_ms + lasts_ms;

        match self.event {
            "blackout" => {
                self.stops += self.nodes;
                self.excuse_outage(self.nodes, &period);
                self.schedule("power_cut = { AT, LASTS }", period);
            }
            "cut-site" => self.cut_site(period),
            "uneven-heal" => {
                let node = self.node;
                self.excuse_outage(1, &(at_ms..period.end + 600));
                for peer in (1..=self.nodes).filter(|peer| *peer != node) {
                    let cut = format!("partial_partition = {{ AT, LASTS, pairs = [[{node}, {peer}]] }}");
                    self.schedule(&cut, at_ms..period.end + draws.below(600));
                }
            }
            event if PAIRS.contains(&event) => self.draw_pair(draws, at_ms..period.end.max(at_ms + 10_000)),
            event => self.inject(draws, event, self.node, period),
        }
    }

    fn draw_pair(&mut self, draws: &mut Draws, mut first: Range<u64>) {
        let (event, second_at_ms) = match self.event {
            "overlap" => (
                pick(draws, &STOPS),
                first.end - draws.between(1, (first.end - first.start) / 2),
            ),
            "back-to-back" => (
                pick(draws, &STOPS),
                first.end + pick(draws, &[0, 100, 1_000, 8_000]),
            ),
            "during-recovery" => ("new-disk", first.end + draws.below(1_000)),
            _ => {
                first.end = first.start + draws.below(3_000);
                ("join", first.end)
            }
        };
        let second = second_at_ms..second_at_ms.max(first.end) + draw_duration_ms(draws);

        if event != "join" {
            self.excuse_outage(2, &(second.start..first.end));
        }
        // A recovering node takes writes, but may need the other one to regain its data.
        if event == "new-disk" {
            let refill_ms = if self.refills_slowly { TAIL_MS } else { 0 };
            self.excuse_homes(2, &second);
            self.excuse_homes(1, &(first.end..second.end + refill_ms));
        }

        self.inject(draws, event, self.node, first);
        let outage = pick(draws, &OUTAGES);
        let other = self.draw_peer(draws);
        self.inject(draws, outage, other, second);
    }

    fn cut_site(&mut self, period: Range<u64>) {
        let size = self.layout.sites[0];
        let first = (self.node - 1) / size * size + 1;
        let side: Vec<_> = (first..first + size).collect();

        // A site with W nodes continues to serve, with as few homes as it has.
        if size > self.n / 2 {
            self.excuse_homes(self.n - self.n / self.layout.sites.len() as u64, &period);
        } else {
            self.excuse_first_homes(&period);
        }
        self.schedule(&format!("partition = {{ AT, LASTS, side = {side:?} }}"), period);
    }

    /// Schedules one of [`EVENTS`], and draws its severity.
    fn inject(&mut self, draws: &mut Draws, event: &str, node: u64, period: Range<u64>) {
        let (_, _, fault) = EVENTS.iter().find(|(name, ..)| *name == event).unwrap();
        let factor_max = if self.layout.distance_ms == 0 { 600 } else { 10 };
        let jump_ms = pick(draws, &[-1_000_i64, 1_000]) << draws.below(18);
        let fault = fault
            .replace("NODE", &node.to_string())
            .replace("PAIR", &format!("[{node}, {}]", self.draw_peer(draws)))
            .replace("SPARE", &(self.nodes + 1).to_string())
            .replace("STALL", pick(draws, &["everything", "writes", "syncs"]))
            .replace("FACTOR", &draws.between(2, factor_max).to_string())
            .replace("KIB", &(2_u64 << draws.below(7)).to_string())
            .replace("JUMP", &jump_ms.to_string());

        self.stops += match event {
            "rolling-restart" => self.nodes,
            "new-disk" | "restore" => 1,
            _ => STOPS.contains(&event).into(),
        };
        if !matches!(event, "join" | "leave" | "replace" | "wrong-clock") {
            self.excuse_outage(1, &period);
        }
        self.schedule(&fault, period);
    }

    fn schedule(&mut self, fault: &str, period: Range<u64>) {
        let fault = fault
            .replace("LASTS", &format!("lasts = '{}ms'", period.end - period.start))
            .replace("AT", &format!("at = '{}ms'", period.start));
        self.event_ms.end = self.event_ms.end.max(period.end);
        self.faults.push((fault, period));
    }

    fn excuse_outage(&mut self, nodes_out: u64, period: &Range<u64>) {
        self.excuse_homes(nodes_out, period);
        if self.nodes - nodes_out <= self.n / 2 {
            self.excuses.add(Lack::Quorum, period);
        }
    }

    fn excuse_homes(&mut self, homes_out: u64, period: &Range<u64>) {
        // Anti-entropy takes minutes to give older keys their additional homes.
        let lacks_former_homes = self.raises_n_val && homes_out >= FIRST_N_VAL.into();
        if 2 * homes_out >= self.n || lacks_former_homes {
            self.excuses.add(Lack::Majority, period);
        }
        if homes_out >= self.n {
            self.excuses.add(Lack::Home, period);
        }
        self.excuse_first_homes(period);
    }

    fn excuse_first_homes(&mut self, period: &Range<u64>) {
        if self.raises_n_val {
            self.excuses.add(Lack::FirstHome, period);
        }
    }

    fn draw_peer(&self, draws: &mut Draws) -> u64 {
        (self.node + draws.below(self.nodes - 1)) % self.nodes + 1
    }

    fn dimensions(&self) -> [(&'static str, String); 10] {
        [
            ("event", self.event.into()),
            ("layout", self.layout.name.into()),
            ("n", self.n.to_string()),
            ("node_has_clients", self.node_has_clients.to_string()),
            ("past_restarts", self.past_restarts.to_string()),
            ("changes_ttl", self.changes_ttl.to_string()),
            ("raises_n_val", self.raises_n_val.to_string()),
            ("sharers", self.sharers.to_string()),
            ("fields", self.fields.to_string()),
            ("refills_slowly", self.refills_slowly.to_string()),
        ]
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{}",
            self.dimensions()
                .map(|(name, value)| format!("{name}={value}"))
                .join(" ")
        )?;
        for (fault, _) in &self.faults {
            writeln!(f, "  {fault}")?;
        }
        write!(f, "  {:?}", self.excuses)
    }
}

/// Returns a layout and an N in which `event` can happen.
fn draw_cluster(draws: &mut Draws, event: &str) -> (Layout, u64) {
    loop {
        let layout = pick(draws, &[&LAYOUTS[..], &MORE_LAYOUTS].concat());
        let n = pick(draws, &[2, 3, 3, 3, 3, 5]);
        let has_enough_nodes = layout.sites.iter().sum::<u64>() >= n + u64::from(event == "leave");
        if has_enough_nodes && (event != "cut-site" || matches!(layout.name, "sites" | "two-sites")) {
            return (layout, n);
        }
    }
}

fn draw_duration_ms(draws: &mut Draws) -> u64 {
    let longest_ms = pick(
        draws,
        &[
            500, 5_000, 15_000, 15_000, 30_000, 30_000, 60_000, 180_000, 600_000,
        ],
    );
    draws.between(longest_ms / 4, longest_ms)
}

#[test]
fn plans_are_valid_scenarios_and_cover_every_dimension() {
    let plans: Vec<_> = (0..2_000).map(Plan::draw).collect();
    for plan in &plans[..200] {
        plan.scenario();
    }

    let counts: [usize; 10] = std::array::from_fn(|index| {
        let values: BTreeSet<_> = plans
            .iter()
            .map(|plan| plan.dimensions()[index].clone())
            .collect();
        values.len()
    });
    assert_eq!(counts, [EVENTS.len() + PAIRS.len(), 6, 3, 2, 3, 2, 2, 3, 3, 2]);
    for lasts_ms in [0..1_000, 540_000..600_000] {
        assert!(
            plans
                .iter()
                .any(|plan| lasts_ms.contains(&(plan.event_ms.end - plan.event_ms.start)))
        );
    }
}

#[test]
fn one_event_excuses_nothing_if_keys_have_three_homes_or_more() {
    let lacks = [Lack::Majority, Lack::Home, Lack::Quorum];
    for plan in (0..400)
        .map(Plan::draw)
        .filter(|plan| plan.n > 2 && !PAIRS.contains(&plan.event))
    {
        assert!(
            !plan.excuses.cover(&lacks, Duration::ZERO..Duration::MAX),
            "{plan}"
        );
    }
}

#[test]
fn only_a_node_that_was_cut_off_may_refuse_an_attempt_after_the_fault() {
    let allows_refusal = |event| {
        let plan = (0..400).map(Plan::draw).find(|plan| plan.event == event);
        plan.unwrap().exemptions().contains(&"detection_time")
    };
    assert!(allows_refusal("cut-node"));
    assert!(!allows_refusal("kill"));
    assert!(!allows_refusal("rolling-restart"));
}

#[test]
fn a_raised_n_val_excuses_a_failed_query_in_any_outage_but_a_stale_read_only_without_all_former_homes() {
    for (raises_n_val, homes_out, is_excused) in [(true, 2, true), (true, 1, false), (false, 2, false)] {
        let mut plan = Plan {
            n: 5,
            raises_n_val,
            excuses: Excuses::default(),
            ..Plan::draw(0)
        };
        plan.excuse_homes(homes_out, &(0..1_000));
        let call = Duration::ZERO..Duration::from_millis(1);
        assert_eq!(plan.excuses.cover(&[Lack::Majority], call.clone()), is_excused);
        assert_eq!(plan.excuses.cover(&[Lack::FirstHome], call), raises_n_val);
    }
}

#[test]
fn one_restart_excuses_no_failed_query() {
    let plan = Plan::draw(40_647);
    let from = |start| Duration::from_secs(start)..Duration::from_secs(start + 30);
    assert!(plan.restarts_twice_during(&from(11)));
    assert!(!plan.restarts_twice_during(&from(23)));
}
