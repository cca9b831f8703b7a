//! The four runs of "Call me maybe: Riak" (Kingsbury, 2013). Five clients add 2,000 numbers to a set under
//! one key, each by read-modify-write.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use cartwheel_plot::{Figure, Panel, Scale, Series, Style};
use cartwheel_sim::ScenarioFile;
use cartwheel_sim::scenario::{Fault, FaultKind, RequestSpec, Span, VisitAction};
use serde_json::json;

use crate::scripts::{request, run, scenario, visit};
use crate::{Comparison, Lab, Row, Section, Source, check_limit};

const NODES: u32 = 5;
const ADDS: u32 = 2_000;
const PUBLISHED_CLIENTS: u32 = 5;
const CLIENTS_MAX: u32 = 100;
/// Each number is the mean of this many runs.
const SEEDS: usize = 8;
/// The approximate duration of an add. With a lock, adds are spaced twice this far apart.
const ADD_MS: u64 = 10;
const FIRST_ADD_MS: u64 = 100;
const HEALED_MS: u64 = 60_000;

/// The numbers of adds by their outcome, in one run or as the mean of several.
#[derive(Clone, Copy)]
struct Counts {
    acked: f64,
    /// Adds that were acknowledged, but did not survive.
    lost: f64,
    /// Adds that survived without an acknowledgement.
    found: f64,
}

impl Counts {
    fn mean(runs: &[Self]) -> Self {
        let mean = |of: fn(&Self) -> f64| runs.iter().map(of).sum::<f64>() / runs.len() as f64;
        Self {
            acked: mean(|run| run.acked),
            lost: mean(|run| run.lost),
            found: mean(|run| run.found),
        }
    }

    fn loss_rate(self) -> f64 {
        self.lost / self.acked
    }
}

struct Run {
    name: &'static str,
    settings: &'static str,
    is_partitioned: bool,
    has_lock: bool,
    is_primary: bool,
    published: Counts,
    /// The range of loss rates that counts as reproducing the result.
    accepted: RangeInclusive<f64>,
    /// The explanation to show if our loss rate is outside `accepted`, and [`Run::explains`] confirms it.
    why_fewer_are_lost: &'static str,
}

const LWW: &str = "last_write_wins = true";
const HEALTHY: Run = Run {
    name: "healthy",
    settings: LWW,
    is_partitioned: false,
    has_lock: false,
    is_primary: false,
    published: Counts {
        acked: 2_000.0,
        lost: 1_434.0,
        found: 0.0,
    },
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
        published: Counts {
            acked: 1_985.0,
            lost: 1_815.0,
            found: 6.0,
        },
        why_fewer_are_lost: "Both sides add, and the later value wins. So one side's adds are lost, two \
            or three fifths of all. Riak lost more than the partition explains",
        ..PARTITIONED
    },
    Run {
        name: "partition, PR, PW",
        is_primary: true,
        published: Counts {
            acked: 1_971.0,
            lost: 1_807.0,
            found: 6.0,
        },
        why_fewer_are_lost: "Riak acknowledged the adds of both sides. Here only the side with a \
            majority of the primary replicas can add, and its adds are lost only to races",
        ..PARTITIONED
    },
    Run {
        name: "siblings",
        settings: "r = 1\nw = 1",
        published: Counts {
            acked: 1_948.0,
            lost: 0.0,
            found: 52.0,
        },
        accepted: 0.0..=0.0,
        ..PARTITIONED
    },
];

/// Runs the comparison. `clients` defaults to the published number.
pub fn compare(clients: Option<u32>, lab: Lab<'_>) -> Result<Comparison, String> {
    let clients = clients.unwrap_or(PUBLISHED_CLIENTS);
    check_limit("--clients", clients, CLIENTS_MAX)?;
    let counts = lab.in_parallel("jepsen-riak", RUNS.len() * SEEDS, |part| {
        count(&RUNS[part / SEEDS].scenario(clients), lab.draws(&[part]).bits())
    });

    let mut losses = Vec::new();
    let mut others = Vec::new();
    for (number, (run, counts)) in (1..).zip(RUNS.iter().zip(counts.chunks(SEEDS))) {
        let ours = Counts::mean(counts);
        let published = (clients == PUBLISHED_CLIENTS).then_some(run.published);
        let row = |what: &str, decimals, of: fn(Counts) -> f64| {
            let fields = json!({ "run": number, "quantity": what });
            Row::new(format!("{}: {what}", run.name), fields, of(ours), decimals).published(published.map(of))
        };

        losses.push(run.judge_loss(row("lost", 3, Counts::loss_rate), ours, clients));
        others.push(row("acknowledged", 0, |counts| counts.acked));
        others.push(row("survived without acknowledgement", 1, |counts| counts.found));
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
    fn judge_loss(&self, mut loss: Row, ours: Counts, clients: u32) -> Row {
        if self.settings == LWW && !self.has_lock {
            loss = loss.checked_by(Source::ClosedForm, lost_in_race(self.racing_clients(clients)));
        }
        if clients == PUBLISHED_CLIENTS {
            loss = loss
                .between(self.accepted.clone())
                .explained(self.explains(ours), self.why_fewer_are_lost);
        }
        loss
    }

    /// Returns how many clients race. During the partition, only those on one side can read.
    fn racing_clients(&self, clients: u32) -> u32 {
        if self.is_partitioned {
            // The clients take turns over the nodes, and the partition cuts the first two nodes off.
            (0..clients).filter(|client| client % NODES >= 2).count() as u32
        } else {
            clients
        }
    }

    /// Returns whether `why_fewer_are_lost` applies to these results.
    fn explains(&self, counts: Counts) -> bool {
        // Each side has two or three of the five clients, and so about 40 % or 60 % of the adds.
        let is_one_side_lost = (0.35..=0.6).contains(&counts.loss_rate());
        let is_one_side_refused = counts.acked < 0.7 * f64::from(ADDS);
        if self.has_lock {
            is_one_side_lost
        } else {
            is_one_side_refused
        }
    }

    fn scenario(&self, clients: u32) -> ScenarioFile {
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
            let at_ms = FIRST_ADD_MS + u64::from(add) * gap_ms;
            let client = add % clients + 1;
            scenario
                .visit
                .push(visit(at_ms, client, VisitAction::Add, request));
        }

        let last = RequestSpec {
            primary: true,
            ..request(1)
        };
        scenario
            .visit
            .push(visit(2 * HEALED_MS - 1_000, 1, VisitAction::Read, last));

        if self.is_partitioned {
            scenario.fault.push(partition(clients, gap_ms));
        }
        scenario
    }
}

/// Cuts two nodes off after about 4 % of the adds.
fn partition(clients: u32, gap_ms: u64) -> Fault {
    let ms_per_add = gap_ms.max(ADD_MS.div_ceil(clients.into()));
    let all_adds_ms = u64::from(ADDS) * ms_per_add;
    Fault::lasting(
        Span::from_ms(FIRST_ADD_MS + all_adds_ms / 25),
        Span::from_ms(HEALED_MS),
        FaultKind::Partition { side: vec![1, 2] },
    )
}

/// Runs the scenario and counts its adds. An add survives if the last read returns it or a write that
/// descends from it.
fn count(scenario: &ScenarioFile, seed: u64) -> Counts {
    let mut last_reads = BTreeMap::new();
    let mut parents = BTreeMap::new();
    let mut acked = BTreeSet::new();
    let mut final_read = Vec::new();
    run(scenario, seed, |row| match row.write {
        None => {
            final_read.clone_from(&row.returned);
            last_reads.insert(row.client, row.returned.clone());
        }
        Some(write) => {
            parents.insert(write, last_reads.remove(&row.client).unwrap_or_default());
            if row.outcome == "ok" {
                acked.insert(write);
            }
        }
    });

    let mut survivors = BTreeSet::new();
    let mut to_visit = final_read;
    while let Some(write) = to_visit.pop() {
        survivors.insert(write);
        to_visit.extend(parents.remove(&write).unwrap_or_default());
    }

    Counts {
        acked: acked.len() as f64,
        lost: acked.difference(&survivors).count() as f64,
        found: survivors.difference(&acked).count() as f64,
    }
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
        let Counts { acked, lost, .. } = count(&RUNS[0].scenario(5), 1);
        assert!(
            acked == 2_000.0 && HEALTHY.accepted.contains(&(lost / 2_000.0)),
            "{lost} of {acked}"
        );
        let Counts { acked, lost, .. } = count(&RUNS[3].scenario(5), 1);
        assert!(acked > 1_000.0 && lost == 0.0, "{lost} of {acked}");
    }
}
