//! Draws the default scenario of a seed: a few outages, most of them longer than a client waits, with bursts of visits around them.
//!
//! Visits cost CPU time, and waiting costs little. So the scenario lists its visits, and puts them where an outage begins and ends. No
//! fault destroys data, so the store must keep all its guarantees.

use cartwheel_sim::internal::Scenario;
use cartwheel_sim::streams::Draws;

/// A test can name these scenarios like a built-in one.
pub const NAME: &str = "hostile";

const MS: u64 = 1_000;
const SECOND: u64 = 1_000 * MS;
/// The setup has this time without faults, unless it is known to need more.
const CALM_US_MIN: u64 = 5 * SECOND;
/// By default, a node waits for 5 s, and a client for 30 s.
const OUTAGES_US: [u64; 8] =
    [300 * MS, 3 * SECOND, 12 * SECOND, 25 * SECOND, 35 * SECOND, 35 * SECOND, 45 * SECOND, 130 * SECOND];

/// All times are in microseconds.
struct Drawing<'a> {
    draws: Draws,
    names: &'a [String],
    nodes: u64,
    clients: u64,
    /// The most visits of one client in one burst.
    burst_max: u64,
    faults: Vec<String>,
    /// The time and the client of each visit.
    visits: Vec<(u64, u64)>,
}

/// `names` are the visits of the application, of which there must be one at least. Its setup takes about `setup_ns`.
pub fn scenario(seed: u64, names: &[String], setup_ns: u64) -> Scenario {
    let mut draws = Draws::from(!seed);
    let nodes = pick(&mut draws, &[3, 4, 5, 5]);
    let clients = draws.between(2, 4);
    let burst_max = pick(&mut draws, &[2, 3, 3, 4, 4, 12]);
    let mut drawing =
        Drawing { draws, names, nodes, clients, burst_max, faults: Vec::new(), visits: Vec::new() };
    let mut now = (setup_ns / 500).next_multiple_of(SECOND).max(CALM_US_MIN);
    drawing.burst(now);
    for _ in 0..drawing.draws.between(1, 3) {
        let begin = now + drawing.draws.between(200 * MS, 3 * SECOND);
        let lasts = pick(&mut drawing.draws, &OUTAGES_US);
        now = begin + lasts;
        drawing.outage(begin, lasts);
        let just_before = begin - drawing.draws.below(15 * MS);
        let during = drawing.draws.between(begin, now);
        for at in [just_before, during, now] {
            drawing.burst(at);
        }
    }
    let text = drawing.text(now + 3 * SECOND);
    Scenario::parse_for_application(NAME, &text).expect("a drawn scenario is valid")
}

/// Returns whether a setup that has taken `setup_ns` in one run may need more than the least calm time in another. `None`: it has failed.
pub fn is_long(setup_ns: Option<u64>) -> bool {
    setup_ns.is_none_or(|setup_ns| setup_ns / 1_000 > CALM_US_MIN / 4)
}

fn pick<T: Copy>(draws: &mut Draws, choices: &[T]) -> T {
    choices[draws.index(choices.len())]
}

impl Drawing<'_> {
    fn burst(&mut self, begin: u64) {
        let pause_max = pick(&mut self.draws, &[MS, 10 * MS, 10 * MS, 100 * MS]);
        for client in 1..=self.clients {
            let mut at = begin;
            for _ in 0..self.draws.between(1, self.burst_max) {
                at += self.draws.below(pause_max);
                self.visits.push((at, client));
            }
        }
    }

    fn outage(&mut self, at: u64, lasts: u64) {
        let all: Vec<u64> = (1..=self.nodes).collect();
        let first = self.draws.below(self.nodes);
        let side: Vec<u64> = (0..self.nodes / 2).map(|step| (first + step) % self.nodes + 1).collect();
        let others: Vec<u64> = all.iter().copied().filter(|node| !side.contains(node)).collect();
        let each =
            |nodes: &[u64], keys: &str| nodes.iter().map(|node| format!(", node = {node}{keys}")).collect();
        let (kind, faults): (&str, Vec<String>) = match self.draws.below(13) {
            // Both sides go on, with siblings and stale reads.
            0..=3 => ("partition", vec![format!(", side = {side:?}")]),
            4 => ("one_way", vec![format!(", from = {others:?}, to = {side:?}")]),
            // Reads work, and writes take effect although they time out.
            5 | 6 => ("disk_stall", each(&all, ", what = 'syncs'")),
            7 => ("drop_acks", vec![format!(", from = {all:?}, to = {all:?}")]),
            8 => ("power_cut", vec![String::new()]),
            9 => ("pause", each(&all, "")),
            10 => ("disk_full", each(&all, "")),
            // Connections break in the middle of requests.
            11 if lasts <= 12 * SECOND => ("crash_loop", each(&all, ", every = '150ms'")),
            _ => ("kill", each(&others, "")),
        };
        for keys in faults {
            self.faults.push(format!("{{ {kind} = {{ at = '{at}us', lasts = '{lasts}us'{keys} }} }}"));
        }
    }

    fn text(mut self, duration: u64) -> String {
        let Self { nodes, clients, .. } = self;
        self.visits.sort_unstable();
        let visits = self.visits.iter().zip(1..).map(|((at, client), id)| {
            let name = serde_json::Value::from(self.names[self.draws.index(self.names.len())].as_str());
            let name = name.to_string().replace('\x7f', "\\u007f");
            let seed = self.draws.bits() as u32;
            format!("{{ at = '{at}us', client = {client}, name = {name}, id = {id}, seed = {seed} }}")
        });
        let visits = visits.collect::<Vec<_>>().join(", ");
        let faults = self.faults.join(", ");
        let client_clocks = pick(
            &mut self.draws,
            &[
                "",
                "client_offset_max = '50ms'",
                "client_offset_max = '2s'",
                "client_offset_max = '2s'\nclient_jump_every = '200ms'",
                "client_offset_max = '1m'\nclient_jump_every = '10s'",
            ],
        );
        // In a zone, a partition also cuts clients off, and loses their responses.
        let zone = pick(&mut self.draws, &["", "", "zone = [{ name = 'site' }]"]);
        format!(
            "name = '{NAME}'
            about = 'Outages, wrong clocks and bursts of visits, drawn from the seed.'
            duration = '{duration}us'
            settle = '10m'
            fault = [{faults}]
            app_visit = [{visits}]
            {zone}
            workload.cart = {{ clients = {clients}, carts = 1, think.exponential.mean = '50ms' }}

            [cluster]
            nodes = {nodes}
            partitions = 8
            anti_entropy_interval = '2s'
            gossip_interval = '2s'
            hint_interval = '1s'

            [clock]
            offset_max = '100ms'
            {client_clocks}"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_seed_has_a_valid_scenario_whatever_the_names_of_the_visits() {
        let names = ["add".to_owned(), "it's \"odd\"\n\x7f\u{1f600}".to_owned()];
        for seed in 0..100 {
            let drawn = scenario(seed, &names, 0);
            assert!(
                drawn.app_visit.iter().all(|visit| names.contains(&visit.name) && visit.at < drawn.duration)
            );
            assert!(!drawn.fault.is_empty());
        }
    }
}
