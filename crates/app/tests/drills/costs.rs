//! The budgets of the drills, and the tables of `costs.md` beside this file.

use std::fmt::Write;

use cartwheel_sim::ScenarioFile;
use serde_json::Value;

use crate::plan::{EVENTS, LAYOUTS, Layout};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/drills/costs.md");

const CARTS: &str = "[workload.cart]\nclients = 1200\ncarts = 2000\nrate = 80\ndelete = 0.1";
const COUNTER: &str = "[workload.data_types]\nclients = 1200\nkeys = 2\nrate = 80\nof = 'counter'";

/// The time for a few hops within a site, and for the disks.
const LOCAL_MS: f64 = 20.0;

const CATCH_UP_S: f64 = 8.0;

#[derive(Clone, Copy, Debug)]
struct Cost {
    get_ms: f64,
    put_ms: f64,
    /// The traffic of gets and puts, for each put.
    bytes: f64,
    catch_up_s: f64,
}

/// A run whose figures start five seconds after the event, and cover eight seconds.
#[derive(Clone, Copy)]
struct Case<'a> {
    layout: &'a Layout,
    workload: &'a str,
    event: &'a str,
    node: u64,
}

impl Case<'_> {
    fn fault(&self, nodes: u64) -> String {
        let Some((_, _, fault)) = EVENTS.iter().find(|(name, ..)| *name == self.event) else {
            return String::new();
        };
        // These two would otherwise look like a kill, so the node returns before the figures start.
        let lasts = if matches!(self.event, "restart" | "restore") {
            "lasts = '2s'"
        } else {
            "lasts = '13s'"
        };
        let words = [
            ("LASTS", lasts),
            ("NODE", &self.node.to_string()),
            ("PAIR", &format!("[1, {}]", self.node)),
            ("SPARE", &(nodes + 1).to_string()),
            ("STALL", "everything"),
            ("FACTOR", if self.layout.distance_ms == 0 { "200" } else { "10" }),
            ("KIB", "2"),
            ("JUMP", "10000"),
            ("AT", "at = '2s'"),
            ("back = '4s'", "back = '1s'"),
            ("lasts = '2s', every = '8s'", "lasts = '1s', every = '2s'"),
        ];
        words
            .iter()
            .fold(format!("[[fault]]\n{fault}"), |text, (word, value)| {
                text.replace(word, value)
            })
    }

    fn scenario(&self) -> String {
        let Layout {
            sites,
            distance_ms,
            name,
        } = self.layout;
        let usual: u64 = sites.iter().sum();
        let nodes = usual + u64::from(self.event == "leave" && usual == 3);
        // The clients of the distant node would hide what the others wait for. So would those of the spare,
        // which joins the site of the affected node.
        let mut avoided = vec![self.node, nodes + 1];
        if *name == "far" {
            avoided.push(3);
        }
        let mut zones = String::new();
        let mut numbers = 1..;
        for (site, count) in sites.iter().enumerate().filter(|_| sites.len() > 1) {
            let mut members: Vec<u64> = numbers.by_ref().take(*count as usize).collect();
            if members.contains(&self.node) {
                members.extend(usual + 1..=nodes + 1);
            }
            writeln!(zones, "[[zone]]\nname = 'site{site}'\nnodes = {members:?}").unwrap();
            zones += "latency_to.clients.fixed.value = '1us'\n";
        }
        if sites.len() > 1 {
            // Clients in a node's zone would be cut off with it.
            writeln!(
                zones,
                "[[zone]]\nname = 'clients'\nclients = {:?}",
                Vec::from_iter(1..=1200)
            )
            .unwrap();
            writeln!(zones, "[network]\nbetween_zones.fixed.value = '{distance_ms}ms'").unwrap();
        }
        let warmup_s = 7 + match self.event {
            "restart" | "restore" => 2,
            "rolling-restart" => 2 * nodes - 1,
            _ => 0,
        };
        let duration_s = warmup_s + 8;
        format!(
            "name = 'costs'\nabout = 'What an event costs.'\nduration = '{duration_s}s'\nsettle = '10m'
             cluster = {{ defaults = 'real', nodes = {nodes}, spares = 1 }}
             [workload]\nwarmup = '{warmup_s}s'\navoided_nodes = {avoided:?}\n{}\n{zones}{}",
            self.workload,
            self.fault(nodes),
        )
    }

    fn cost(&self) -> Cost {
        let report = run(&self.scenario());
        let number = |path: &str| report.pointer(path).and_then(Value::as_f64).unwrap();
        Cost {
            get_ms: report["gets"]["latency"]["p99_us"].as_f64().unwrap_or(0.0) / 1e3,
            put_ms: number("/puts/latency/p99_us") / 1e3,
            bytes: (number("/bytes/gets") + number("/bytes/puts")) / number("/puts/attempted"),
            catch_up_s: number("/converge_us") / 1e6,
        }
    }

    /// Returns the limits for this case, given the cost without an event.
    fn budget(&self, calm: Cost) -> Cost {
        let is_far = self.layout.name == "far";
        let round_trip_ms = 2.0 * self.layout.distance_ms as f64;
        let round_trips = if self.workload == COUNTER { 2.0 } else { 1.0 };
        if self.event == "calm" {
            let quorum_ms = if is_far { 0.0 } else { round_trip_ms };
            return Cost {
                get_ms: quorum_ms + LOCAL_MS,
                put_ms: round_trips * quorum_ms + LOCAL_MS,
                catch_up_s: CATCH_UP_S,
                ..calm
            };
        }
        let moves_quorum = is_far && (self.node != 3 || matches!(self.event, "join" | "leave"));
        let farther_ms = if moves_quorum { round_trip_ms } else { 0.0 };
        Cost {
            get_ms: 2.0 * (calm.get_ms + farther_ms) + 10.0,
            put_ms: 2.0 * (calm.put_ms + round_trips * farther_ms) + 10.0,
            bytes: 2.0 * calm.bytes,
            catch_up_s: match self.event {
                // The simulator sends what is already in the socket at the narrow rate, even after the fault.
                "narrow-link" => 70.0,
                // Writes that were in flight when their coordinator stopped wait for a round of anti-entropy.
                "rolling-restart" => 150.0,
                _ => CATCH_UP_S,
            },
        }
    }
}

fn run(text: &str) -> Value {
    let seed = std::env::var("CARTWHEEL_COST_SEED").map_or(0, |seed| seed.parse().unwrap());
    let scenario = ScenarioFile::parse("costs", text).unwrap_or_else(|error| panic!("{error}"));
    let report = serde_json::to_value(scenario.run(seed)).unwrap();
    assert_eq!(report["verdict"], "green", "{text}");
    report
}

/// Returns the table of one workload, and the cases that exceed their budgets.
fn measure(title: &str, workload: &str) -> (String, Vec<String>) {
    let columns = Vec::from_iter(LAYOUTS.iter().map(|layout| (layout, 2)).chain([(&LAYOUTS[3], 3)]));
    let mut table =
        format!("| {title} | 3 nodes | 5 nodes | 3 sites | 2 + 1, a near node | 2 + 1, the far node |\n");
    table += "|---|---|---|---|---|---|\n";
    let mut problems = Vec::new();
    let mut calm = Vec::new();
    // A cut that heals unevenly is over within five seconds.
    let events = EVENTS
        .iter()
        .map(|(name, ..)| *name)
        .filter(|name| *name != "uneven-heal");
    for event in ["calm"].into_iter().chain(events) {
        write!(table, "| {} |", event.replace('-', " ")).unwrap();
        for (index, &(layout, node)) in columns.iter().enumerate() {
            let case = Case {
                layout,
                workload,
                event,
                node,
            };
            let cost = case.cost();
            calm.extend((event == "calm").then_some(cost));
            let max = case.budget(calm[index]);
            let Cost {
                get_ms,
                put_ms,
                bytes,
                catch_up_s,
            } = cost;
            write!(table, " {put_ms:.0} / {:.1} / {catch_up_s:.1} |", bytes / 1e3).unwrap();
            if get_ms > max.get_ms || put_ms > max.put_ms || bytes > max.bytes || catch_up_s > max.catch_up_s
            {
                let path = format!(
                    "{}/{title}-{}-{event}-{node}.toml",
                    env!("CARGO_TARGET_TMPDIR"),
                    layout.name
                );
                std::fs::write(&path, case.scenario()).unwrap();
                problems.push(format!("{path}: {cost:.0?} exceeds {max:.0?}"));
            }
        }
        table.push('\n');
    }
    (table, problems)
}

#[test]
#[ignore = "second tier: slow"]
fn every_event_stays_within_its_budget_and_the_manual_has_the_figures() {
    let counter = std::thread::spawn(|| measure("counters", COUNTER));
    let (of_carts, mut problems) = measure("carts", CARTS);
    let (of_counter, more) = counter.join().unwrap();
    problems.extend(more);
    let tables = format!("{of_carts}\n{of_counter}");
    assert!(problems.is_empty(), "{tables}\n{}", problems.join("\n"));

    let page = std::fs::read_to_string(PAGE).unwrap();
    let start = page.find("| carts |").unwrap();
    let end = start + page[start..].find("\n## ").unwrap();
    if std::env::var_os("CARTWHEEL_UPDATE").is_some() {
        std::fs::write(PAGE, [&page[..start], &tables, &page[end..]].concat()).unwrap();
    } else if std::env::var_os("CARTWHEEL_COST_SEED").is_none() {
        assert!(
            page[start..end] == tables,
            "the figures have changed; run `just costs`:\n{tables}"
        );
    }
}

#[test]
#[ignore = "second tier: slow"]
fn an_increment_costs_at_most_twice_the_bytes_of_a_small_put() {
    let bytes = |workload: &str, event| {
        Case {
            layout: &LAYOUTS[1],
            workload,
            event,
            node: 2,
        }
        .cost()
        .bytes
    };
    let put = bytes(
        "value_bytes = 100\n[workload.registers]\nclients = 1200\nkeys = 100000\nrate = 80\nread = 0",
        "calm",
    );
    for event in ["calm", "kill", "cut-node"] {
        let increment = bytes(&format!("request_ids = false\n{COUNTER}\nretries = 0"), event);
        assert!(increment <= 2.0 * put, "{event}: {increment} bytes against {put}");
    }
}

#[test]
#[ignore = "second tier: slow"]
fn the_throttle_lets_hints_and_transfers_run_at_half_speed_or_more() {
    for layout in &LAYOUTS {
        for event in ["kill", "new-disk"] {
            let workload = "[workload.cart]\nclients = 1200\ncarts = 100000\nrate = 300";
            let text = Case {
                layout,
                workload,
                event,
                node: 3,
            }
            .scenario()
            .replace("'13s'", "'5s'");
            let [throttled, free] = ["50ms", "off"].map(|target| {
                let report = run(&text.replace(
                    "spares",
                    &format!("background_latency_target = '{target}', spares"),
                ));
                let steps = report["timeline"].as_array().unwrap().iter();
                let records = Vec::from_iter(steps.map(|step| step["background_records"].as_u64().unwrap()));
                assert!(records.iter().sum::<u64>() > 500);
                records.windows(2).map(|pair| pair[0] + pair[1]).max().unwrap()
            });
            assert!(
                2 * throttled >= free,
                "{}/{event}: {throttled} against {free}",
                layout.name
            );
        }
    }
}

#[test]
#[ignore = "second tier: slow"]
fn reaping_keeps_up_although_its_queue_holds_only_a_few_seconds_of_deletes() {
    for layout in [&LAYOUTS[0], &LAYOUTS[3]] {
        let workload = "[workload.cart]\nclients = 1200\ncarts = 100000\nrate = 100\ndelete = 1.0";
        let text = Case {
            layout,
            workload,
            event: "calm",
            node: 3,
        }
        .scenario()
        .replace("'15s'", "'60s'");
        let report = run(&text.replace(
            "spares",
            "tombstone_retention = '1s', reap_candidates_max = 256, spares",
        ));
        assert!(
            report["counters"]["tombstones_reaped"].as_u64() > Some(15_000),
            "{}",
            report["counters"]
        );
        // Six rounds of 256 tombstones at a time would take eight minutes.
        assert!(
            report["simulated_ns"].as_f64().unwrap() < 200e9,
            "{}",
            report["simulated_ns"]
        );
    }
}

#[test]
#[ignore = "second tier: slow"]
fn a_replacement_copies_the_data_while_another_member_is_down() {
    let report = run(
        "name = 'replacement'\nabout = 'Two of three members fail.'\nduration = '30s'\nsettle = '10m'
         cluster = { defaults = 'real', nodes = 3, spares = 1, w = 3 }
         fault = [
             { kill = { at = '3s', lasts = '27s', node = 2 } },
             { kill = { at = '3s', lasts = '27s', node = 3 } },
             { replace = { at = '5s', node = 3, with = 4 } },
         ]
         workload.rate_changes = [{ at = '2s', rate = 0 }]
         workload.cart = { clients = 10, carts = 100000, rate = 100 }",
    );
    let early = report["timeline"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|step| step["from_ms"].as_u64() < Some(29_000));
    let copied: u64 = early
        .map(|step| step["background_records"].as_u64().unwrap())
        .sum();
    assert!(copied >= 150, "{copied}");
}
