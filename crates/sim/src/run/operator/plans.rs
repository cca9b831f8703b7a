//! Simulated operators who raise N or cancel a change.

use cartwheel_core::id::{CallId, NodeId};
use cartwheel_core::membership::{Cluster, PlanError};
use cartwheel_core::{AdminOp, AdminReply, AdminRequest};

use super::{Command, Console, Operator, RETRY_NS};
use crate::report::Feature;
use crate::run::faults::fault_log::Strike;
use crate::scenario::counter::Counter;
use crate::scenario::faults::Fault;
use crate::util::node_index::NodeIndex;
use crate::world::event_queue::{Event, EventQueue, Origin};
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

impl Operator {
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
        queue.schedule(
            0,
            Event::PlanTask {
                task: self.plans.len(),
            },
        );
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
        let mut wanted = console
            .nodes
            .iter()
            .filter_map(Process::status)
            .filter(|status| status.serves())
            .map(|status| status.cluster().wanted_n());
        let task = &mut self.plans[index];
        let is_raised = matches!(task.op, AdminOp::StageN { n } if wanted.any(|wanted| wanted >= n));
        if task.is_done || is_raised || is_late {
            let origin = task.origin;
            let is_staged = std::mem::take(&mut task.is_staged);
            task.is_done = true;
            if is_raised {
                console.meter.count(Counter::NRaises);
                console.fault_log.note(origin, Ok(()));
            } else if let Some(node) = serving.first().filter(|_| is_staged) {
                let call = console.calls.next_id();
                return Some((
                    *node,
                    AdminRequest {
                        call,
                        op: AdminOp::Clear,
                    },
                ));
            }
            return None;
        }
        let pause = if let AdminOp::Cancel { .. } = task.op {
            CANCEL_RETRY_NS
        } else {
            RETRY_NS / 2
        };
        task.attempts += usize::from(!task.is_staged);
        let op = if task.is_staged {
            AdminOp::Commit { shown: None }
        } else {
            task.op.clone()
        };
        let node = task.attempts.checked_rem(serving.len()).map(|turn| serving[turn]);
        console.queue.schedule(pause, Event::PlanTask { task: index });
        let call = console.calls.next_id();
        let node = node?;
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
            (AdminOp::Cancel { .. }, Err(_))
            | (_, Err(PlanError::Moving | PlanError::TooFewMembers { .. })) => {}
            (_, result) => task.is_staged = result.is_ok() && !task.is_staged,
        }
        Vec::new()
    }
}

/// Returns the members that would be dismissed if `process` received a cancel now.
fn dismissed_by_cancel(process: &Process, dead: &[NodeId]) -> Vec<NodeId> {
    let cluster = process.status().map(|status| status.cluster());
    let is_accepted = |cluster: &&Cluster| Cluster::clone(cluster).cancel(dead).is_ok();
    cluster
        .filter(is_accepted)
        .map(Cluster::newcomers)
        .unwrap_or_default()
}
