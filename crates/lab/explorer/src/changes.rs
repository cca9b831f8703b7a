//! "What if" changes to a scenario.

mod settings;

use cartwheel_core::Quorum;
use cartwheel_sim::ScenarioFile;
use cartwheel_sim::scenario::{Fault, FaultKind, QuorumSpec, RequestSpec, Span, VisitAction, VisitSpec};
use cartwheel_sim::streams::Streams;
use cartwheel_sim::workload::Clients;
use serde::Deserialize;
use serde_json::{Value, json};

use self::settings::NewSettings;
use crate::Error;

/// How long a run continues after the start of a reader's request or fault, at least.
const TAIL_NS: u64 = 2_000_000_000;
/// How long after the original run's end a reader's request or fault can start.
const EXTENSION_NS_MAX: u64 = 600_000_000_000;

/// One change. `fault` is an index into the original run's faults. Nodes are numbered from 1.
///
/// A change of a fault or a setting replaces earlier changes of the same one.
#[derive(Clone, Deserialize)]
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
    /// Replaces some of N, R and W for the whole run. A lower N also lowers the quorums that exceed it.
    Quorums {
        n: Option<u8>,
        r: Option<u8>,
        w: Option<u8>,
    },
    /// Replaces a setting for the whole run. An empty value stands for the default.
    Set {
        setting: String,
        value: String,
    },
}

impl Change {
    /// Returns the time of the fault or request that the change adds.
    fn start(&self) -> Option<Span> {
        match *self {
            Self::Move { at_us, .. }
            | Self::Crash { at_us, .. }
            | Self::Pause { at_us, .. }
            | Self::Cut { at_us, .. }
            | Self::CutLink { at_us, .. }
            | Self::Get(Request { at_us, .. })
            | Self::Put(Request { at_us, .. }) => Some(time(at_us)),
            Self::Remove { .. } | Self::Quorums { .. } | Self::Set { .. } => None,
        }
    }

    fn fault(&self) -> Option<usize> {
        match *self {
            Self::Remove { fault } | Self::Move { fault, .. } => Some(fault),
            _ => None,
        }
    }
}

/// A request of the reader, who is one more client. `key` is an index into the workload's keys.
#[derive(Clone, Copy, Deserialize)]
pub struct Request {
    node: u32,
    key: u32,
    at_us: u64,
}

impl Request {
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

        let Self { node, key, at_us } = self;
        let at = time(at_us);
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

/// Returns the settings and quorums of `scenario`, and the nodes and keys to which a reader can send requests.
pub fn controls(scenario: &ScenarioFile) -> Value {
    let cluster = &scenario.cluster;
    let count = |quorum: QuorumSpec| quorum.0.resolve(Quorum::Majority, cluster.n).ok();
    let clients = takes_requests(scenario).then(|| Clients::for_scenario(scenario, Streams::new(0)));
    let keys = Vec::from_iter(clients.iter().flat_map(Clients::keys).map(ToString::to_string));

    let quorums = json!({ "n": cluster.n, "r": count(cluster.r), "w": count(cluster.w) });
    json!({
        "nodes": cluster.nodes,
        "spares": cluster.spares,
        "keys": keys,
        "quorums": quorums,
        "settings": settings::list(scenario),
    })
}

/// A scenario with changes.
pub struct Changed {
    pub scenario: ScenarioFile,
    /// One line for each change.
    pub descriptions: Vec<String>,
}

/// Applies `changes` to a copy of `original`, and checks that the result is a valid scenario.
pub fn apply(original: &ScenarioFile, changes: &[Change]) -> Result<Changed, Error> {
    let is_replaced = |index: usize| {
        let fault = changes[index].fault();
        fault.is_some() && changes[index + 1..].iter().any(|later| later.fault() == fault)
    };
    let changes = Vec::from_iter(
        (0..changes.len())
            .filter(|index| !is_replaced(*index))
            .map(|index| &changes[index]),
    );

    let mut editor = Editor {
        original,
        scenario: original.clone(),
        faults: original.fault.iter().cloned().map(Some).collect(),
        settings: NewSettings::default(),
        descriptions: Vec::new(),
    };
    editor.scenario.duration = duration_with(original, &changes)?;
    for change in changes {
        editor.apply(change)?;
    }

    let mut scenario = editor.scenario;
    scenario.fault = editor.faults.into_iter().flatten().collect();
    scenario.museum = None;
    let mut changed = editor.settings.apply(scenario)?;
    changed.descriptions.extend(editor.descriptions);
    Ok(changed)
}

struct Editor<'a> {
    original: &'a ScenarioFile,
    scenario: ScenarioFile,
    /// The faults so far. A removed one leaves `None`, so that the others keep their indices.
    faults: Vec<Option<Fault>>,
    /// Applied last, because a setting such as `nodes` may be valid only without some fault.
    settings: NewSettings,
    descriptions: Vec<String>,
}

impl Editor<'_> {
    fn apply(&mut self, change: &Change) -> Result<(), Error> {
        match *change {
            Change::Remove { fault } => {
                let fault = self.take_fault(fault)?;
                let description = format!("without “{}” at {}", fault.clause(), seconds(fault.at));
                self.descriptions.push(description);
            }
            Change::Move { fault, at_us } => {
                let fault = self.take_fault(fault)?;
                let at = time(at_us);
                let name = fault.clause();
                let description = format!("“{name}” at {} instead of {}", seconds(at), seconds(fault.at));
                self.descriptions.push(description);
                self.faults.push(Some(fault.struck_at(at)));
            }
            Change::Crash {
                node,
                at_us,
                lasts_ms,
            } => self.add_fault(at_us, lasts_ms, |at, lasts| {
                Fault::new(at, lasts, node, FaultKind::Crash)
            }),
            Change::Pause {
                node,
                at_us,
                lasts_ms,
            } => self.add_fault(at_us, lasts_ms, |at, lasts| {
                Fault::new(at, lasts, node, FaultKind::Pause)
            }),
            Change::Cut {
                node,
                at_us,
                lasts_ms,
            } => self.add_fault(at_us, lasts_ms, |at, lasts| {
                Fault::lasting(at, lasts, FaultKind::Partition { side: vec![node] })
            }),
            Change::CutLink {
                nodes,
                at_us,
                lasts_ms,
            } => self.add_fault(at_us, lasts_ms, |at, lasts| {
                Fault::lasting(at, lasts, FaultKind::PartialPartition { pairs: vec![nodes] })
            }),
            Change::Get(request) => self.add_request(request, VisitAction::Read)?,
            Change::Put(request) => self.add_request(request, VisitAction::Add)?,
            Change::Quorums { n, r, w } => self.settings.set_quorums(self.original, n, r, w),
            Change::Set {
                ref setting,
                ref value,
            } => self.settings.set(setting, value),
        }
        Ok(())
    }

    fn take_fault(&mut self, index: usize) -> Result<Fault, Error> {
        let slot = self.faults[..self.original.fault.len()].get_mut(index);
        slot.and_then(Option::take).ok_or(Error::NoSuchFault)
    }

    fn add_request(&mut self, request: Request, does: VisitAction) -> Result<(), Error> {
        let description = request.add(does, self.original, &mut self.scenario)?;
        self.descriptions.push(description);
        Ok(())
    }

    fn add_fault(&mut self, at_us: u64, lasts_ms: u32, build: impl FnOnce(Span, Span) -> Fault) {
        let at = time(at_us);
        let lasts = Span::from_ms(lasts_ms.into());
        let fault = build(at, lasts);

        let duration = self.scenario.duration;
        let end = if lasts.ns() > duration.ns() - at.ns() {
            format!("until all faults end at {}", seconds(duration))
        } else {
            format!("for {lasts}")
        };
        self.descriptions
            .push(format!("{} at {} {end}", fault.clause(), seconds(at)));
        self.faults.push(Some(fault));
    }
}

/// Returns a duration that includes the reader's requests and faults, which often come after the run has played.
fn duration_with(original: &ScenarioFile, changes: &[&Change]) -> Result<Span, Error> {
    let Some(last) = changes.iter().filter_map(|change| change.start()).max() else {
        return Ok(original.duration);
    };

    let latest = Span::from_ns(original.duration.ns().saturating_add(EXTENSION_NS_MAX));
    if last > latest {
        return Err(Error::TooLate {
            at: seconds(last),
            latest,
        });
    }
    Ok(original
        .duration
        .max(Span::from_ns(last.ns().saturating_add(TAIL_NS))))
}

fn time(us: u64) -> Span {
    Span::from_ns(us.saturating_mul(1_000))
}

fn seconds(time: Span) -> String {
    format!("{:.3} s", (time.ns() / 1_000_000) as f64 / 1e3)
}

#[cfg(test)]
mod tests;
