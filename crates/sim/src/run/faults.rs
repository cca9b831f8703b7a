//! The faults of a run: those already injected, those still active, and those waiting for a trigger.

pub(super) mod copy_processes;
mod disks;
pub(crate) mod fault_log;
mod healing;
mod injection;
mod stops;
pub(crate) mod target;
mod triggers;

use std::ops::RangeInclusive;

use self::copy_processes::CopyProcesses;
use self::fault_log::{FaultLog, Strike};
use self::healing::Healing;
use self::triggers::AimedFault;
use crate::scenario::Span;
use crate::scenario::faults::Fault;
use crate::scenario::file::ScenarioFile;
use crate::streams::Streams;
use crate::util::index::NodeIndex;
use crate::world::event_queue::{Event, EventQueue, Origin};
use crate::world::nemesis::Nemesis;
use crate::world::nemesis::coinciding::{Beginning, Hazard};

const NO_SUCH_NODE: Strike = Err("the node had not been started yet, or was destroyed");

const NODE_IS_DOWN: &str = "the node was down";

/// An operator's restore of stale copies on all nodes, which undoes the writes between the two times.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Rollback {
    /// When the oldest of the copies was made.
    copied_ns: u64,
    at_ns: u64,
}

/// The nemesis's view of the cluster.
pub(crate) struct Census {
    /// The numbers of the nodes that are running steadily.
    up: Vec<u32>,
    /// The number of nodes that count as down against the budget.
    down: usize,
}

pub(crate) struct Faults {
    nemesis: Option<Nemesis>,
    /// The faults that the nemesis has injected.
    drawn: Vec<Fault>,
    /// The `after` faults that are waiting for their triggers.
    aimed: Vec<AimedFault>,
    healing: Healing,
    rollbacks: Vec<Rollback>,
    /// The end time of the current or last rolling restart.
    rolling_restart_until_ns: u64,
    pub log: FaultLog,
    pub copy_processes: CopyProcesses,
}

impl Faults {
    pub fn new(scenario: &ScenarioFile, streams: Streams) -> Self {
        let nemesis =
            |spec| Nemesis::new(spec, &scenario.cluster, scenario.workload.keys, streams).against(scenario);
        Self {
            nemesis: scenario.nemesis.map(nemesis),
            drawn: Vec::new(),
            aimed: Vec::new(),
            healing: Healing::new(scenario),
            rollbacks: Vec::new(),
            rolling_restart_until_ns: 0,
            log: FaultLog::new(scenario),
            copy_processes: CopyProcesses::default(),
        }
    }

    pub fn schedule_first_events(&mut self, scenario: &ScenarioFile, queue: &mut EventQueue) {
        for (index, fault) in scenario.fault.iter().enumerate() {
            queue.schedule_at(fault.at.ns(), Event::Fault { index });
        }
        if let Some(at_ns) = self.first_draw_ns(scenario) {
            queue.schedule_at(at_ns, Event::NemesisFault);
        }
        if scenario.may_restore_disks() {
            queue.schedule_at(0, Event::CopyDisks);
        }
    }

    /// Returns the listed and the generated faults, sorted by time.
    pub fn spelled_out(&self, scenario: &ScenarioFile) -> Vec<Fault> {
        let mut faults = [&scenario.fault[..], &self.drawn].concat();
        faults.sort_by_key(|fault| fault.at);
        faults
    }

    /// Returns the periods whose writes an operator has undone by restoring all nodes.
    pub fn undone_periods(&self) -> Vec<RangeInclusive<u64>> {
        // Preloaded keys are acknowledged at time zero, and even a copy from then has them.
        self.rollbacks
            .iter()
            .map(|rollback| rollback.copied_ns.max(1)..=rollback.at_ns)
            .collect()
    }

    /// Returns the time of the first random fault, if the scenario has any.
    pub fn first_draw_ns(&mut self, scenario: &ScenarioFile) -> Option<u64> {
        let nemesis = self.nemesis.as_mut()?;
        if !scenario.nemesis?.has_weights() {
            return None;
        }
        Some(nemesis.pause())
    }

    /// Asks the nemesis for a fault. Returns the delay until its next turn, and the fault.
    pub fn draw(&mut self, now_ns: u64, census: &Census) -> (u64, Option<(Origin, Fault)>) {
        let nemesis = self
            .nemesis
            .as_mut()
            .expect("only a scenario with a nemesis generates faults");
        nemesis.advance_to(now_ns);
        let (kind, fault) = nemesis.draw(&census.up, census.down);
        let pause_ns = nemesis.pause();

        let origin = self.log.drawn(kind);
        match fault {
            Ok(fault) => {
                self.drawn.push(fault.clone().struck_at(Span::from_ns(now_ns)));
                (pause_ns, Some((origin, fault)))
            }
            Err(reason) => {
                self.log.note(origin, Err(reason));
                (pause_ns, None)
            }
        }
    }

    /// Lets the nemesis decide whether to inject a fault that coincides with a state that `node` has just
    /// entered.
    pub fn on_beginning(
        &mut self,
        queue: &mut EventQueue,
        beginning: Beginning,
        node: NodeIndex,
        peer: Option<NodeIndex>,
    ) {
        if queue.is_fault_phase()
            && let Some(nemesis) = &mut self.nemesis
            && let Some(delay_ns) = nemesis.delay_of_coinciding(beginning)
        {
            queue.schedule(
                delay_ns,
                Event::CoincidingFault {
                    node,
                    peer,
                    hazard: beginning.hazard,
                },
            );
        }
    }

    fn draw_coinciding(
        &mut self,
        queue: &EventQueue,
        census: &Census,
        node: NodeIndex,
        peer: Option<NodeIndex>,
        hazard: Option<Hazard>,
    ) -> Option<(Origin, Fault)> {
        if !queue.is_fault_phase() {
            return None;
        }
        let nemesis = self.nemesis.as_mut()?;
        let (kind, fault) = nemesis.draw_coinciding(
            node.number(),
            peer.map(NodeIndex::number),
            hazard,
            &census.up,
            census.down,
        )?;

        self.drawn
            .push(fault.clone().struck_at(Span::from_ns(queue.now())));
        Some((self.log.drawn(kind), fault))
    }

    /// Takes a census. `existing` yields each existing node, and whether it is running steadily.
    pub fn census(&self, now_ns: u64, existing: impl Iterator<Item = (NodeIndex, bool)>) -> Census {
        // A rolling restart can stop another node at any time, so it counts as one more node that is down.
        let mut census = Census {
            up: Vec::new(),
            down: usize::from(self.rolling_restart_until_ns > now_ns),
        };
        for (node, is_steady) in existing {
            if is_steady {
                census.up.push(node.number());
            } else {
                census.down += 1;
            }
        }
        census
    }
}
