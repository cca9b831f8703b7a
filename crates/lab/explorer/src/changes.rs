//! "What if" changes to a scenario.

use cartwheel_core::Quorum;
use cartwheel_sim::internal::{Fault, Scenario, fault_name};
use cartwheel_sim::scenario::{QuorumSpec, RequestSpec, Span, VisitAction, VisitSpec};
use cartwheel_sim::streams::Streams;
use cartwheel_sim::workload::Clients;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::Error;

/// How long a run continues after a reader's request, at least.
const AFTER_REQUEST_NS: u64 = 1_000_000_000;
/// How long after the original run's end a reader's request can be due.
const EXTENSION_NS_MAX: u64 = 600_000_000_000;

/// One change. `fault` is an index into the original run's faults. Nodes are numbered from 1.
#[derive(Clone, Copy, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Change {
    Remove {
        fault: usize,
    },
    Move {
        fault: usize,
        at_us: u64,
    },
    Crash {
        node: u32,
        at_us: u64,
        lasts_ms: u32,
    },
    Pause {
        node: u32,
        at_us: u64,
        lasts_ms: u32,
    },
    /// Cuts a node off from all others.
    Cut {
        node: u32,
        at_us: u64,
        lasts_ms: u32,
    },
    CutLink {
        nodes: [u32; 2],
        at_us: u64,
        lasts_ms: u32,
    },
    Get(Request),
    /// Reads the key, and writes it with the context of that read.
    Put(Request),
    /// Replaces N, R and W for the whole run.
    Quorums {
        n: u8,
        r: u8,
        w: u8,
    },
}

/// A request of the reader, who is one more client. `key` is an index into the workload's keys.
#[derive(Clone, Copy, Deserialize)]
pub struct Request {
    node: u32,
    key: u32,
    at_us: u64,
}

impl Request {
    fn at(self, original: &Scenario) -> Span {
        let latest_ns = original.duration.ns().saturating_add(EXTENSION_NS_MAX);
        Span::from_ns(self.at_us.saturating_mul(1_000).min(latest_ns))
    }

    /// Adds the request to `scenario`, and returns its description.
    fn add(self, does: VisitAction, original: &Scenario, scenario: &mut Scenario) -> Result<String, Error> {
        if !takes_requests(original) {
            return Err(Error::NoSuchRequest);
        }
        let Self { node, key, .. } = self;
        let at = self.at(original);
        let client = original.workload.clients + 1;
        let read = Some(RequestSpec {
            node,
            strict: false,
            primary: false,
            crash: None,
        });
        scenario.workload.clients = client;
        scenario.visit.push(VisitSpec {
            at,
            client,
            cart: key,
            does,
            item: 0,
            reads: 1,
            read,
            write: None,
        });
        let name = if does == VisitAction::Read { "get" } else { "put" };
        Ok(format!("c{client} sends a {name} to n{node} at {}", seconds(at)))
    }
}

/// Returns whether a visit can be added. It would replace a random workload.
fn takes_requests(scenario: &Scenario) -> bool {
    !scenario.visit.is_empty()
}

/// Returns the quorums of `scenario`, and the nodes and keys to which a reader can send requests.
pub fn controls(scenario: &Scenario) -> Value {
    let cluster = &scenario.cluster;
    let count = |quorum: QuorumSpec| quorum.0.resolve(Quorum::Majority, cluster.n).ok();
    let clients = takes_requests(scenario).then(|| Clients::for_scenario(scenario, Streams::new(0)));
    let keys = Vec::from_iter(clients.iter().flat_map(Clients::keys).map(ToString::to_string));
    let quorums = json!({ "n": cluster.n, "r": count(cluster.r), "w": count(cluster.w) });
    json!({ "nodes": cluster.nodes, "keys": keys, "quorums": quorums })
}

/// A scenario with changes.
pub struct Changed {
    pub scenario: Scenario,
    /// One line for each change.
    pub descriptions: Vec<String>,
}

pub fn apply(original: &Scenario, changes: &[Change]) -> Result<Changed, Error> {
    let duration = duration_with(original, changes);
    let mut scenario = original.clone();
    scenario.duration = duration;
    let mut faults: Vec<Option<Fault>> = original.fault.iter().cloned().map(Some).collect();
    let time = |us: u64| {
        let at = Span::from_ns(us.saturating_mul(1_000));
        if at < duration {
            Ok(at)
        } else {
            Err(Error::TooLate {
                at: seconds(at),
                end: duration,
            })
        }
    };
    let span = |ms: u32| Span::from_ns(u64::from(ms) * 1_000_000);
    let added = |fault: Fault, lasts_ms| {
        let end = if span(lasts_ms).ns() > duration.ns() - fault.at().ns() {
            format!("until all faults end at {}", seconds(duration))
        } else {
            format!("for {}", span(lasts_ms))
        };
        let description = format!("{} at {} {end}", fault_name(&fault), seconds(fault.at()));
        (Some(fault), description)
    };
    let mut descriptions = Vec::new();
    for change in changes {
        let mut take = |index: usize| {
            faults
                .get_mut(index)
                .and_then(Option::take)
                .ok_or(Error::NoSuchFault)
        };
        let (new, description) = match *change {
            Change::Remove { fault } => {
                let fault = take(fault)?;
                (
                    None,
                    format!("without “{}” at {}", fault_name(&fault), seconds(fault.at())),
                )
            }
            Change::Move { fault, at_us } => {
                let fault = take(fault)?;
                let at = time(at_us)?;
                let description = format!(
                    "“{}” at {} instead of {}",
                    fault_name(&fault),
                    seconds(at),
                    seconds(fault.at())
                );
                (Some(fault.struck_at(at)), description)
            }
            Change::Crash {
                node,
                at_us,
                lasts_ms,
            } => added(
                Fault::Crash {
                    at: time(at_us)?,
                    lasts: span(lasts_ms),
                    node,
                },
                lasts_ms,
            ),
            Change::Pause {
                node,
                at_us,
                lasts_ms,
            } => added(
                Fault::Pause {
                    at: time(at_us)?,
                    lasts: span(lasts_ms),
                    node,
                },
                lasts_ms,
            ),
            Change::Cut {
                node,
                at_us,
                lasts_ms,
            } => added(
                Fault::Partition {
                    at: time(at_us)?,
                    lasts: span(lasts_ms),
                    side: vec![node],
                },
                lasts_ms,
            ),
            Change::CutLink {
                nodes,
                at_us,
                lasts_ms,
            } => added(
                Fault::PartialPartition {
                    at: time(at_us)?,
                    lasts: span(lasts_ms),
                    pairs: vec![nodes],
                },
                lasts_ms,
            ),
            Change::Get(request) => (None, request.add(VisitAction::Read, original, &mut scenario)?),
            Change::Put(request) => (None, request.add(VisitAction::Add, original, &mut scenario)?),
            Change::Quorums { n, r, w } => (None, set_quorums(&mut scenario, n, r, w)),
        };
        faults.push(new);
        descriptions.push(description);
    }
    scenario.fault = faults.into_iter().flatten().collect();
    scenario.museum = None;
    Scenario::parse("what-if.toml", &scenario.to_file()).map_err(Error::InvalidChange)?;
    Ok(Changed {
        scenario,
        descriptions,
    })
}

/// Returns a duration that includes the reader's requests, which often come after the run has played.
fn duration_with(original: &Scenario, changes: &[Change]) -> Span {
    let requests = changes.iter().filter_map(|change| match change {
        Change::Get(request) | Change::Put(request) => Some(request.at(original)),
        _ => None,
    });
    requests
        .map(|at| Span::from_ns(at.ns().saturating_add(AFTER_REQUEST_NS)))
        .fold(original.duration, Span::max)
}

/// Sets N, R and W, and returns their description.
fn set_quorums(scenario: &mut Scenario, n: u8, r: u8, w: u8) -> String {
    let cluster = &mut scenario.cluster;
    if cluster.n != n {
        // Listed homes fit only one N.
        cluster.homes.clear();
    }
    cluster.n = n;
    cluster.r = QuorumSpec(Quorum::Count(r));
    cluster.w = QuorumSpec(Quorum::Count(w));
    format!("N = {n}, R = {r}, W = {w}")
}

fn seconds(time: Span) -> String {
    format!("{:.3} s", (time.ns() / 1_000_000) as f64 / 1e3)
}
