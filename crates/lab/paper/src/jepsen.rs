//! The four runs of "Call me maybe: Riak" (Kingsbury, 2013). Five clients add 2,000 numbers to a set under
//! one key, each by read-modify-write.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use cartwheel_plot::{Figure, Panel, Scale, Series, Style};
use cartwheel_sim::internal::{Fault, Scenario};
use cartwheel_sim::scenario::{RequestSpec, Span, VisitAction};
use serde_json::json;

use crate::scripts::{request, run, scenario, visit};
use crate::{Comparison, Lab, Row, Section, Source};

const NODES: u32 = 5;
const ADDS: u32 = 2_000;
const PUBLISHED_CLIENTS: u32 = 5;
const CLIENTS_MAX: u32 = 100;
/// Each number is the mean of this many runs.
const SEEDS: usize = 8;
/// The approximate duration of an add. With a lock, adds are spaced twice this far apart.
const ADD_MS: u64 = 10;
const HEALED_MS: u64 = 60_000;

struct Run {
    name: &'static str,
    settings: &'static str,
    is_partitioned: bool,
    has_lock: bool,
    is_primary: bool,
    /// The published counts: acknowledged adds, acknowledged but lost adds, and unacknowledged survivors.
    published: [u32; 3],
    /// The range of loss rates that counts as reproducing the result.
    accepted: RangeInclusive<f64>,
    /// Applies only if one side's adds failed or, with a lock, if only one side's adds were lost.
    why_fewer_are_lost: &'static str,
}

const LWW: &str = "last_write_wins = true";
const HEALTHY: Run = Run {
    name: "healthy",
    settings: LWW,
    is_partitioned: false,
    has_lock: false,
    is_primary: false,
    published: [2_000, 1_434, 0],
    accepted: 0.69..=0.80,
    why_fewer_are_lost: "",
};
const PARTITIONED: Run = Run {
    is_partitioned: true,
    accepted: 0.70..=1.0,
    ..HEALTHY
};
const RUNS: [Run; 4] = [
    HEALTHY,
    Run {
        name: "partition, lock",
        has_lock: true,
        published: [1_985, 1_815, 6],
        why_fewer_are_lost: "Both sides add, and the later value wins. So one side's adds are lost, two \
            or three fifths of all. Riak lost more than the partition explains",
        ..PARTITIONED
    },
    Run {
        name: "partition, PR, PW",
        is_primary: true,
        published: [1_971, 1_807, 6],
        why_fewer_are_lost: "Riak acknowledged the adds of both sides. Here only the side with a \
            majority of the primary replicas can add, and its adds are lost only to races",
        ..PARTITIONED
    },
    Run {
        name: "siblings",
        settings: "r = 1\nw = 1",
        published: [1_948, 0, 52],
        accepted: 0.0..=0.0,
        ..PARTITIONED
    },
];

/// Runs the comparison. `clients` defaults to the published number.
pub fn compare(clients: Option<u32>, lab: Lab<'_>) -> Result<Comparison, String> {
    let clients = clients.unwrap_or(PUBLISHED_CLIENTS);
    if !(1..=CLIENTS_MAX).contains(&clients) {
        return Err(format!("--clients: {clients}; allowed: 1 to {CLIENTS_MAX}"));
    }
    let counts = lab.in_parallel("jepsen-riak", RUNS.len() * SEEDS, |part| {
        count(&RUNS[part / SEEDS].scenario(clients), lab.draws(&[part]).bits())
    });
    let mut losses = Vec::new();
    let mut others = Vec::new();
    for (number, (run, counts)) in (1..).zip(RUNS.iter().zip(counts.chunks(SEEDS))) {
        let [acked, lost, found] = [0, 1, 2]
            .map(|column| counts.iter().map(|count| count[column] as f64).sum::<f64>() / SEEDS as f64);
        let published = (clients == PUBLISHED_CLIENTS).then(|| run.published.map(f64::from));
        let row = |what: &str, ours, decimals| {
            Row::new(
                format!("{}: {what}", run.name),
                json!({ "run": number, "quantity": what }),
                ours,
                decimals,
            )
        };
        let mut loss = row("lost", lost / acked, 3).published(published.map(|[acked, lost, _]| lost / acked));
        if run.settings == LWW && !run.has_lock {
            // During the partition, only the clients on one side can read.
            let racing = if run.is_partitioned {
                (0..clients).filter(|client| client % NODES >= 2).count() as u32
            } else {
                clients
            };
            loss = loss.checked_by(Source::ClosedForm, lost_in_race(racing));
        }
        if published.is_some() {
            let is_one_side_refused = acked < 0.7 * f64::from(ADDS);
            let is_explained = if run.has_lock {
                (0.35..=0.6).contains(&(lost / acked))
            } else {
                is_one_side_refused
            };
            loss = loss
                .between(run.accepted.clone())
                .explained(is_explained, run.why_fewer_are_lost);
        }
        losses.push(loss);
        others.push(row("acknowledged", acked, 0).published(published.map(|counts| counts[0])));
        others.push(
            row("survived without acknowledgement", found, 1).published(published.map(|counts| counts[2])),
        );
    }
    Ok(Comparison {
        name: "jepsen-riak",
        source: "Kingsbury, \"Call me maybe: Riak\", 2013".into(),
        figure: figure(&losses),
        sections: vec![
            Section {
                key: "rows",
                heading: "fraction of acknowledged adds lost",
                rows: losses,
            },
            Section {
                key: "counts",
                heading: "adds, of 2,000",
                rows: others,
            },
        ],
        notes: vec![
            "The first three runs use last-write-wins, and the fourth merges siblings, with R = W = 1.",
            "The partition cuts n1 and n2 off after 4 % of the adds. Each number is the mean of eight seeds.",
            "No latencies were published. Here client latency is 20 times that between nodes; if they \
             are equal, the first run loses 0.64.",
            "The numbers of adds depend on timeouts and on Riak's failure detector, so they have no \
             tolerance.",
        ],
        ..Comparison::default()
    })
}

/// Returns the expected loss rate when `clients` race. A write takes effect half an add after its read, so
/// the final value descends from one in `clients / 2 + 1` writes.
fn lost_in_race(clients: u32) -> f64 {
    if clients < 2 {
        0.0
    } else {
        1.0 - 1.0 / (f64::from(clients) / 2.0 + 1.0)
    }
}

impl Run {
    fn scenario(&self, clients: u32) -> Scenario {
        let tables = format!(
            "[cluster]\nnodes = {NODES}\npartitions = 32\nrequest_timeout = '5s'\n{}\n\
             [network]\nlatency = {{ uniform = {{ min = '0s', max = '200us' }} }}\n\
             client = {{ uniform = {{ min = '0s', max = '4ms' }} }}\n\
             [disk]\nsync = {{ fixed = {{ value = '50us' }} }}\n\
             [workload.counters]\nclients = {clients}\nkeys = 1\nrate = 1\nretries = 0",
            self.settings
        );
        let mut scenario = scenario("jepsen-riak", Span::from_ms(2 * HEALED_MS), &tables);
        let gap_ms = if self.has_lock { 2 * ADD_MS } else { 0 };
        for add in 0..ADDS {
            let request = RequestSpec {
                primary: self.is_primary,
                ..request(add % clients % NODES + 1)
            };
            scenario.visit.push(visit(
                100 + u64::from(add) * gap_ms,
                add % clients + 1,
                VisitAction::Add,
                request,
            ));
        }
        let last = RequestSpec {
            primary: true,
            ..request(1)
        };
        scenario
            .visit
            .push(visit(2 * HEALED_MS - 1_000, 1, VisitAction::Read, last));
        if self.is_partitioned {
            let at_ms = 100 + u64::from(ADDS) * gap_ms.max(ADD_MS.div_ceil(clients.into())) / 25;
            let at = Span::from_ms(at_ms);
            let lasts = Span::from_ms(HEALED_MS);
            scenario.fault.push(Fault::Partition {
                at,
                lasts,
                side: vec![1, 2],
            });
        }
        scenario
    }
}

/// Counts acknowledged adds, acknowledged but lost adds, and unacknowledged survivors. An add survives if the
/// last read returns it or a write that descends from it.
fn count(scenario: &Scenario, seed: u64) -> [usize; 3] {
    let mut last_reads = BTreeMap::new();
    let mut parents = BTreeMap::new();
    let mut acked = BTreeSet::new();
    let mut last = Vec::new();
    run(scenario, seed, |row| match row.write {
        None => {
            last.clone_from(&row.returned);
            last_reads.insert(row.client, row.returned.clone());
        }
        Some(write) => {
            parents.insert(write, last_reads.remove(&row.client).unwrap_or_default());
            acked.extend((row.outcome == "ok").then_some(write));
        }
    });
    let mut survivors = BTreeSet::new();
    while let Some(write) = last.pop() {
        survivors.insert(write);
        last.extend(parents.remove(&write).unwrap_or_default());
    }
    [
        acked.len(),
        acked.difference(&survivors).count(),
        survivors.difference(&acked).count(),
    ]
}

fn figure(losses: &[Row]) -> Figure {
    let numbered = || (0..).map(f64::from).zip(losses);
    let series = vec![
        Series::new(
            "Cartwheel",
            0,
            Style::Dots,
            numbered().map(|(x, row)| (x, 100.0 * row.ours)),
        ),
        Series::new(
            "Riak 1.3",
            1,
            Style::Dots,
            numbered().filter_map(|(x, row)| Some((x, 100.0 * row.published?))),
        ),
    ];
    let x = Scale::Names(RUNS.iter().map(|run| run.name.to_owned()).collect());
    let title = "lost adds (% of acknowledged adds)".into();
    let x_label = "run".into();
    let panel = Panel {
        title,
        x_label,
        x,
        series,
        ..Panel::default()
    };
    Figure {
        title: "Jepsen's four runs on Riak".into(),
        panels: vec![panel],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "second tier: slow"]
    fn last_write_wins_loses_most_adds_and_siblings_lose_none() {
        let [acked, lost, _] = count(&RUNS[0].scenario(5), 1);
        assert!(
            acked == 2_000 && HEALTHY.accepted.contains(&(lost as f64 / 2_000.0)),
            "{lost} of {acked}"
        );
        let [acked, lost, _] = count(&RUNS[3].scenario(5), 1);
        assert!(acked > 1_000 && lost == 0, "{lost} of {acked}");
    }
}
