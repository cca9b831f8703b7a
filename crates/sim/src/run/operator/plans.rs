//! Simulated operators who raise N or cancel a change.

use cartwheel_core::id::{CallId, NodeId};
use cartwheel_core::membership::PlanError;
use cartwheel_core::{AdminOp, AdminReply, AdminRequest};

use super::{Command, Console, Operator, RETRY_NS};
use crate::report::Feature;
use crate::run::faults::fault_log::Strike;
use crate::scenario::counter::Counter;
use crate::scenario::faults::Fault;
use crate::util::node_index::NodeIndex;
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
    /// Returns whether the task raises N, and a serving node already wants at least that N.
    fn has_raised_n(&self, nodes: &Nodes) -> bool {
        let AdminOp::StageN { n } = self.op else {
            return false;
        };
        nodes
            .iter()
            .filter_map(Process::status)
            .any(|status| status.serves() && status.cluster().wanted_n() >= n)
    }
}

impl Operator {
    /// Adds the task that `fault` describes. Always returns the reason to report if it never succeeds.
    pub fn request_plan_change(&mut self, queue: &mut EventQueue, origin: Origin, fault: &Fault) -> Strike {
        let (op, reason) = match fault {
            Fault::RaiseN { n, .. } => (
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
        let is_late = !console.queue.is_fault_phase();
        let task = &mut self.plans[index];
        let is_raised = task.has_raised_n(console.nodes);
        if task.is_done || is_raised || is_late {
            let origin = task.origin;
            let is_staged = std::mem::take(&mut task.is_staged);
            task.is_done = true;
            if is_raised {
                console.meter.count(Counter::NRaises);
                console.fault_log.note(origin, Ok(()));
            } else if is_staged && let Some(&node) = serving.first() {
                // If N stayed staged, another operator's commit would include it.
                let call = console.calls.next_id();
                let op = AdminOp::Clear;
                return Some((node, AdminRequest { call, op }));
            }
            return None;
        }

        let pause = if let AdminOp::Cancel { .. } = task.op {
            CANCEL_RETRY_NS
        } else {
            RETRY_NS / 2
        };
        console.queue.schedule(pause, Event::PlanTask { task: index });

        // A commit does not move on to the next node, which may not know of the staged N yet.
        let op = if task.is_staged {
            AdminOp::Commit { shown: None }
        } else {
            task.attempts += 1;
            task.op.clone()
        };
        let call = console.calls.next_id();
        let node = serving[task.attempts.checked_rem(serving.len())?];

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
