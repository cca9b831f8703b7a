//! Keeps the faults of a run: those that have struck, those that last, and those that wait for an event.

pub(super) mod copy_processes;
mod disks;
pub(super) mod fault_log;
mod healing;
mod injection;
mod stops;
mod triggers;

use std::ops::RangeInclusive;

use self::copy_processes::CopyProcesses;
use self::fault_log::{FaultLog, Origin, Strike};
use self::healing::Healing;
use self::triggers::AimedFault;
use super::agenda::{Agenda, Event};
use super::nemesis::Nemesis;
use super::network::LinkFault;
use super::nodes::Nodes;
use super::nodes::process::Process;
use super::observers::states::Beginning;
use super::streams::Streams;
use crate::internal::{Fault, Scenario};
use crate::node_index::NodeIndex;
use crate::scenario::Span;

const NO_SUCH_NODE: Strike = Err("the node had not been started yet, or was destroyed");

const NODE_IS_DOWN: Strike = Err("the node was down");

#[derive(Debug)]
pub(crate) enum FaultEnd {
    Restart { node: NodeIndex, start: u32 },
    Links { links: Vec<(NodeIndex, NodeIndex)>, fault: LinkFault },
    LyingSync { node: NodeIndex },
    DiskFull { node: NodeIndex },
}

/// An operator has put old copies back on all nodes. That undoes the writes between the two times.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Rollback {
    /// The time at which the oldest of the copies was made.
    copied_ns: u64,
    at_ns: u64,
}

pub(crate) struct Faults {
    nemesis: Option<Nemesis>,
    /// The nemesis has injected these.
    drawn: Vec<Fault>,
    aimed: Vec<AimedFault>,
    healing: Healing,
    rollbacks: Vec<Rollback>,
    /// The current or last rolling restart ends at this time.
    rolling_restart_until_ns: u64,
    pub log: FaultLog,
    pub copy_processes: CopyProcesses,
}

impl Faults {
    pub fn new(scenario: &Scenario, streams: Streams) -> Self {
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

    pub fn schedule_first_events(&mut self, scenario: &Scenario, agenda: &mut Agenda) {
        for (index, fault) in scenario.fault.iter().enumerate() {
            agenda.schedule_at(fault.at().ns(), Event::Fault { index });
        }
        if let Some(nemesis) = &mut self.nemesis
            && scenario.nemesis.is_some_and(|spec| spec.has_weights())
        {
            agenda.schedule_at(nemesis.pause(), Event::NemesisFault);
        }
        if scenario.may_restore_disks() {
            agenda.schedule_at(0, Event::CopyDisks);
        }
    }

    /// Returns the listed and the drawn faults, in the order of their times.
    pub fn spelled_out(&self, scenario: &Scenario) -> Vec<Fault> {
        let mut faults = [&scenario.fault[..], &self.drawn].concat();
        faults.sort_by_key(Fault::at);
        faults
    }

    pub fn undone_periods(&self) -> Vec<RangeInclusive<u64>> {
        self.rollbacks.iter().map(|rollback| rollback.copied_ns..=rollback.at_ns).collect()
    }

    /// Asks the nemesis for a fault, and schedules its next turn.
    fn draw(&mut self, agenda: &mut Agenda, nodes: &Nodes) -> Option<(Origin, Fault)> {
        if !agenda.is_fault_phase() {
            return None;
        }
        let (up, down) = self.up_and_down(agenda.now(), nodes);
        let nemesis = self.nemesis.as_mut()?;
        let (kind, fault) = nemesis.draw(&up, down);
        let pause = nemesis.pause();
        agenda.schedule(pause, Event::NemesisFault);
        let origin = self.log.drawn(kind);
        let fault = fault.inspect_err(|reason| self.log.note(origin, Err(reason))).ok()?;
        self.drawn.push(fault.clone().struck_at(Span::from_ns(agenda.now())));
        Some((origin, fault))
    }

    /// Lets the nemesis decide whether a fault coincides with a state that has begun on `node`.
    pub fn on_beginning(
        &mut self,
        agenda: &mut Agenda,
        beginning: Beginning,
        node: NodeIndex,
        peer: Option<NodeIndex>,
    ) {
        if agenda.is_fault_phase()
            && let Some(nemesis) = &mut self.nemesis
            && let Some(delay_ns) = nemesis.delay_of_coinciding(beginning)
        {
            agenda.schedule(delay_ns, Event::CoincidingFault { node, peer });
        }
    }

    fn draw_coinciding(
        &mut self,
        agenda: &Agenda,
        nodes: &Nodes,
        node: NodeIndex,
        peer: Option<NodeIndex>,
    ) -> Option<(Origin, Fault)> {
        let (up, down) = self.up_and_down(agenda.now(), nodes);
        let nemesis = self.nemesis.as_mut().filter(|_| agenda.is_fault_phase())?;
        let (kind, fault) = nemesis.draw_coinciding(node.number(), peer.map(NodeIndex::number), &up, down)?;
        self.drawn.push(fault.clone().struck_at(Span::from_ns(agenda.now())));
        Some((self.log.drawn(kind), fault))
    }

    /// Returns the numbers of the nodes that run steadily, and how many others count as down for the budget.
    fn up_and_down(&self, now: u64, nodes: &Nodes) -> (Vec<u32>, usize) {
        // Nodes that have left the cluster can still run. The nemesis ignores them.
        let is_steady = |process: &Process| {
            process.up_since(now).is_some() && process.crash_loop_until_ns <= now && !process.is_gone()
        };
        let up: Vec<u32> = nodes
            .indexed()
            .filter(|(process, _)| is_steady(process))
            .map(|(_, node)| node.number())
            .collect();
        // A rolling restart can stop another node at any time, so it counts as one more node that is down.
        let restarting = usize::from(self.rolling_restart_until_ns > now);
        let down = nodes.iter().filter(|process| process.exists).count() - up.len() + restarting;
        (up, down)
    }
}
