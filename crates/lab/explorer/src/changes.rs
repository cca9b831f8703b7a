//! "What if" changes to a scenario.

use cartwheel_core::Quorum;
use cartwheel_sim::ScenarioFile;
use cartwheel_sim::scenario::{Fault, QuorumSpec, RequestSpec, Span, VisitAction, VisitSpec};
use cartwheel_sim::streams::Streams;
use cartwheel_sim::trace::fault_name;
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
    fn at(self, original: &ScenarioFile) -> Span {
        let latest_ns = original.duration.ns().saturating_add(EXTENSION_NS_MAX);
        Span::from_ns(self.at_us.saturating_mul(1_000).min(latest_ns))
    }

    /// Adds the request to `scenario`, and returns its description.
    fn add(
        self,
        does: VisitAction,
        original: &ScenarioFile,
        scenario: &mut ScenarioFile,
    ) -> Result<String, Error> {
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

/// Returns whether a reader can add requests. A scenario that lists no visits has a random workload, which
/// the first listed visit would replace.
fn takes_requests(scenario: &ScenarioFile) -> bool {
    !scenario.visit.is_empty()
}

/// Returns the quorums of `scenario`, and the nodes and keys to which a reader can send requests.
pub fn controls(scenario: &ScenarioFile) -> Value {
    let cluster = &scenario.cluster;
    let count = |quorum: QuorumSpec| quorum.0.resolve(Quorum::Majority, cluster.n).ok();
    let clients = takes_requests(scenario).then(|| Clients::for_scenario(scenario, Streams::new(0)));
    let keys = Vec::from_iter(clients.iter().flat_map(Clients::keys).map(ToString::to_string));

    let quorums = json!({ "n": cluster.n, "r": count(cluster.r), "w": count(cluster.w) });
    json!({ "nodes": cluster.nodes, "keys": keys, "quorums": quorums })
}

/// A scenario with changes.
pub struct Changed {
    pub scenario: ScenarioFile,
    /// One line for each change.
    pub descriptions: Vec<String>,
}

/// Applies `changes` to a copy of `original`, and checks that the result is a valid scenario.
pub fn apply(original: &ScenarioFile, changes: &[Change]) -> Result<Changed, Error> {
    let mut editor = Editor {
        original,
        scenario: original.clone(),
        faults: original.fault.iter().cloned().map(Some).collect(),
    };
    editor.scenario.duration = duration_with(original, changes);

    let mut descriptions = Vec::new();
    for change in changes {
        let (fault, description) = editor.apply(*change)?;
        editor.faults.push(fault);
        descriptions.push(description);
    }

    let mut scenario = editor.scenario;
    scenario.fault = editor.faults.into_iter().flatten().collect();
    scenario.museum = None;
    ScenarioFile::parse("what-if.toml", &scenario.to_file()).map_err(Error::InvalidChange)?;
    Ok(Changed {
        scenario,
        descriptions,
    })
}

struct Editor<'a> {
    original: &'a ScenarioFile,
    scenario: ScenarioFile,
    /// The faults so far. A removed one leaves `None`, so that the others keep their indices.
    faults: Vec<Option<Fault>>,
}

impl Editor<'_> {
    /// Applies a change. Returns the fault to add for it, if any, and its description.
    fn apply(&mut self, change: Change) -> Result<(Option<Fault>, String), Error> {
        match change {
            Change::Remove { fault } => {
                let fault = self.take_fault(fault)?;
                let description = format!("without “{}” at {}", fault_name(&fault), seconds(fault.at()));
                Ok((None, description))
            }
            Change::Move { fault, at_us } => {
                let fault = self.take_fault(fault)?;
                let at = self.start_time(at_us)?;
                let name = fault_name(&fault);
                let description = format!("“{name}” at {} instead of {}", seconds(at), seconds(fault.at()));
                Ok((Some(fault.struck_at(at)), description))
            }
            Change::Crash {
                node,
                at_us,
                lasts_ms,
            } => self.new_fault(at_us, lasts_ms, |at, lasts| Fault::Crash { at, lasts, node }),
            Change::Pause {
                node,
                at_us,
                lasts_ms,
            } => self.new_fault(at_us, lasts_ms, |at, lasts| Fault::Pause { at, lasts, node }),
            Change::Cut {
                node,
                at_us,
                lasts_ms,
            } => self.new_fault(at_us, lasts_ms, |at, lasts| Fault::Partition {
                at,
                lasts,
                side: vec![node],
            }),
            Change::CutLink {
                nodes,
                at_us,
                lasts_ms,
            } => self.new_fault(at_us, lasts_ms, |at, lasts| Fault::PartialPartition {
                at,
                lasts,
                pairs: vec![nodes],
            }),
            Change::Get(request) => {
                let description = request.add(VisitAction::Read, self.original, &mut self.scenario)?;
                Ok((None, description))
            }
            Change::Put(request) => {
                let description = request.add(VisitAction::Add, self.original, &mut self.scenario)?;
                Ok((None, description))
            }
            Change::Quorums { n, r, w } => Ok((None, set_quorums(&mut self.scenario, n, r, w))),
        }
    }

    fn take_fault(&mut self, index: usize) -> Result<Fault, Error> {
        let slot = self.faults.get_mut(index).ok_or(Error::NoSuchFault)?;
        slot.take().ok_or(Error::NoSuchFault)
    }

    /// Converts the start of a fault, which must lie within the scenario's duration.
    fn start_time(&self, at_us: u64) -> Result<Span, Error> {
        let at = Span::from_ns(at_us.saturating_mul(1_000));
        let end = self.scenario.duration;
        if at >= end {
            return Err(Error::TooLate { at: seconds(at), end });
        }
        Ok(at)
    }

    fn new_fault(
        &self,
        at_us: u64,
        lasts_ms: u32,
        build: impl FnOnce(Span, Span) -> Fault,
    ) -> Result<(Option<Fault>, String), Error> {
        let at = self.start_time(at_us)?;
        let lasts = Span::from_ms(lasts_ms.into());
        let fault = build(at, lasts);

        let duration = self.scenario.duration;
        let end = if lasts.ns() > duration.ns() - at.ns() {
            format!("until all faults end at {}", seconds(duration))
        } else {
            format!("for {lasts}")
        };
        let description = format!("{} at {} {end}", fault_name(&fault), seconds(at));
        Ok((Some(fault), description))
    }
}

/// Returns a duration that includes the reader's requests, which often come after the run has played.
fn duration_with(original: &ScenarioFile, changes: &[Change]) -> Span {
    let requests = changes.iter().filter_map(|change| match change {
        Change::Get(request) | Change::Put(request) => Some(request.at(original)),
        _ => None,
    });
    requests
        .map(|at| Span::from_ns(at.ns().saturating_add(AFTER_REQUEST_NS)))
        .fold(original.duration, Span::max)
}

/// Sets N, R and W, and returns their description.
fn set_quorums(scenario: &mut ScenarioFile, n: u8, r: u8, w: u8) -> String {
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
