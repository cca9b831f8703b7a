//! Simulated operators who raise N or cancel a change.

use cartwheel_core::id::{CallId, NodeId};
use cartwheel_core::membership::PlanError;
use cartwheel_core::{AdminOp, AdminReply, AdminRequest};

use super::{Command, Console, Operator, RETRY_NS};
use crate::report::Feature;
use crate::run::faults::fault_log::Strike;
use crate::scenario::counter::Counter;
use crate::scenario::faults::{Fault, FaultKind};
use crate::util::index::NodeIndex;
use crate::world::event_queue::{Event, EventQueue, Origin};
use crate::world::nodes::Nodes;
use crate::world::nodes::process::Process;

/// Short, because the copying phase can be over in a fraction of a second.
const CANCEL_RETRY_NS: u64 = 20_000_000;

#[derive(Debug)]
pub(crate) struct PlanTask {
    /// The request that the operator retries. For a higher N, a commit follows.
    op: AdminOp,
    is_staged: bool,
    call: Option<CallId>,
    attempts: usize,
    origin: Origin,
    pub is_done: bool,
}

impl PlanTask {
    fn has_raised_n(&self, nodes: &Nodes) -> bool {
        let AdminOp::StageN { n } = self.op else {
            return false;
        };
        nodes
            .iter()
            .filter_map(Process::status)
            .any(|status| status.serves() && status.cluster().wanted_n() >= n)
    }

    /// Ends a task that has not raised N. Returns the command that clears a staged N, which another
    /// operator's commit would otherwise include.
    fn give_up(&mut self, console: &mut Console<'_>, serving: &[NodeIndex]) -> Option<Command> {
        let was_staged = self.is_staged;
        self.end();
        if !was_staged {
            return None;
        }

        let node = *serving.first()?;
        let call = console.calls.next_id();
        let op = AdminOp::Clear;
        Some((node, AdminRequest { call, op }))
    }

    fn end(&mut self) {
        self.is_staged = false;
        self.is_done = true;
    }

    fn retry_ns(&self) -> u64 {
        match self.op {
            AdminOp::Cancel { .. } => CANCEL_RETRY_NS,
            _ => RETRY_NS / 2,
        }
    }
}

impl Operator {
    /// Adds the task that `fault` describes. Always returns the reason to report if it never succeeds.
    pub fn request_plan_change(&mut self, queue: &mut EventQueue, origin: Origin, fault: &Fault) -> Strike {
        let (op, reason) = match &fault.kind {
            FaultKind::RaiseN { n } => (
                AdminOp::StageN { n: *n },
                "the cluster never accepted the higher N",
            ),
            _ => {
                let dead = fault
                    .nodes()
                    .into_iter()
                    .map(|node| NodeIndex::from_number(node).id())
                    .collect();
                (AdminOp::Cancel { dead }, "no change could be cancelled")
            }
        };

        let task = self.plans.len();
        queue.schedule(0, Event::PlanTask { task });
        self.plans.push(PlanTask {
            op,
            is_staged: false,
            call: None,
            attempts: 0,
            origin,
            is_done: false,
        });
        Err(reason)
    }

    /// Makes the next attempt, each at a different node. The operator gives up when all faults end.
    pub fn attempt_plan_task(&mut self, console: &mut Console<'_>, index: usize) -> Option<Command> {
        let serving = console.nodes.serving();
        let task = &mut self.plans[index];
        if task.has_raised_n(console.nodes) {
            task.end();
            console.meter.count(Counter::NRaises);
            console.fault_log.note(task.origin, Ok(()));
            return None;
        }
        if task.is_done || !console.queue.is_fault_phase() {
            return task.give_up(console, &serving);
        }
        console
            .queue
            .schedule(task.retry_ns(), Event::PlanTask { task: index });

        // A commit does not move on to the next node, which may not know of the staged N yet.
        let op = if task.is_staged {
            AdminOp::Commit { shown: None }
        } else {
            task.attempts += 1;
            task.op.clone()
        };
        let call = console.calls.next_id();
        if serving.is_empty() {
            return None;
        }
        let node = serving[task.attempts % serving.len()];

        // A cancel must not dismiss the nodes without which a dead member cannot be removed.
        if let AdminOp::Cancel { dead } = &op {
            let newcomers = dismissed_by_cancel(&console.nodes[node], dead);
            if !newcomers.is_empty() && self.removal_needs(console, &newcomers) {
                return None;
            }
            self.dismissed.extend(newcomers);
        }

        self.plans[index].call = Some(call);
        Some((node, AdminRequest { call, op }))
    }

    /// Handles a reply, and returns the nodes that the operator has declared dead.
    pub fn on_plan_reply(&mut self, console: &mut Console<'_>, reply: &AdminReply) -> Vec<NodeId> {
        let Some(task) = self.plans.iter_mut().find(|task| task.call == Some(reply.call)) else {
            return Vec::new();
        };

        match (&task.op, &reply.result) {
            (AdminOp::Cancel { dead }, Ok(_) | Err(PlanError::NotKept)) => {
                let dead = dead.clone();
                let origin = task.origin;
                task.is_done = true;
                console.meter.count(Counter::Cancellations);
                console.meter.features.note(Feature::Cancel);
                console.fault_log.note(origin, Ok(()));
                return dead;
            }
            // The next attempt repeats the same request.
            (AdminOp::Cancel { .. }, Err(_))
            | (_, Err(PlanError::Moving | PlanError::TooFewMembers { .. })) => {}
            // A commit follows a successful staging. After anything else, the task stages N again.
            (_, result) => task.is_staged = result.is_ok() && !task.is_staged,
        }
        Vec::new()
    }
}

/// Returns the members that would be dismissed if `process` received a cancel now.
fn dismissed_by_cancel(process: &Process, dead: &[NodeId]) -> Vec<NodeId> {
    let Some(status) = process.status() else {
        return Vec::new();
    };
    let cluster = status.cluster();
    if cluster.clone().cancel(dead).is_err() {
        return Vec::new();
    }
    cluster.newcomers()
}
