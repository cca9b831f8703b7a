//! Simulates operators who raise N, or cancel a change.

use cartwheel_core::id::{CallId, NodeId};
use cartwheel_core::membership::PlanError;
use cartwheel_core::{AdminOp, AdminReply, AdminRequest, Input};

use super::RETRY_NS;
use crate::scenario::{Counter, Fault};
use crate::simulator::fault_log::{Origin, Strike};
use crate::simulator::{Event, Process, Simulator};

/// Copying can be over within a fraction of a second.
const CANCEL_RETRY_NS: u64 = 20_000_000;

#[derive(Debug)]
pub(super) struct PlanTask {
    /// The operator repeats this request. A higher N is then committed.
    op: AdminOp,
    is_staged: bool,
    call: Option<CallId>,
    attempts: usize,
    origin: Origin,
    pub is_done: bool,
}

impl Simulator<'_> {
    pub(in crate::simulator) fn request_plan_change(&mut self, origin: Origin, fault: &Fault) -> Strike {
        let (op, reason) = match fault {
            Fault::RaiseN { n, .. } => (AdminOp::StageN { n: *n }, "the cluster never took the higher N"),
            _ => {
                let dead = fault.nodes().into_iter().map(|node| NodeId(node.into())).collect();
                (AdminOp::Cancel { dead }, "no change could be cancelled")
            }
        };
        self.schedule(0, Event::PlanTask { task: self.operator.plans.len() });
        self.operator.plans.push(PlanTask {
            op,
            is_staged: false,
            call: None,
            attempts: 0,
            origin,
            is_done: false,
        });
        Err(reason)
    }

    /// Each attempt goes to another node. The operator gives up when all faults end.
    pub(in crate::simulator) fn attempt_plan_task(&mut self, index: usize) {
        let (serving, is_late) = (self.serving_nodes(), !self.is_fault_phase());
        let mut wanted = self
            .processes
            .iter()
            .filter_map(Process::status)
            .filter(|it| it.serves())
            .map(|it| it.cluster().wanted_n());
        let task = &mut self.operator.plans[index];
        let is_raised = matches!(task.op, AdminOp::StageN { n } if wanted.any(|wanted| wanted >= n));
        if task.is_done || is_raised || is_late {
            let (origin, is_staged) = (task.origin, std::mem::take(&mut task.is_staged));
            task.is_done = true;
            if is_raised {
                self.count(Counter::NRaises);
                self.fault_log.note(origin, Ok(()));
            } else if let Some(node) = serving.first().filter(|_| is_staged) {
                let call = self.next_call();
                self.handle(*node, Input::Admin(AdminRequest { call, op: AdminOp::Clear }));
            }
            return;
        }
        let pause = if let AdminOp::Cancel { .. } = task.op { CANCEL_RETRY_NS } else { RETRY_NS / 2 };
        task.attempts += usize::from(!task.is_staged);
        let op = if task.is_staged { AdminOp::Commit { shown: None } } else { task.op.clone() };
        let node = task.attempts.checked_rem(serving.len()).map(|turn| serving[turn]);
        self.schedule(pause, Event::PlanTask { task: index });
        let (Some(node), call) = (node, self.next_call()) else { return };
        self.operator.plans[index].call = Some(call);
        self.handle(node, Input::Admin(AdminRequest { call, op }));
    }

    /// Returns whether the reply belongs to such a task.
    pub(super) fn on_plan_reply(&mut self, reply: &AdminReply) -> bool {
        let Some(task) = self.operator.plans.iter_mut().find(|task| task.call == Some(reply.call)) else {
            return false;
        };
        match (&task.op, &reply.result) {
            (AdminOp::Cancel { dead }, Ok(_) | Err(PlanError::NotKept)) => {
                let (dead, origin) = (dead.clone(), task.origin);
                task.is_done = true;
                dead.iter().for_each(|node| self.destroy(node.0 as u32 - 1));
                self.count(Counter::Cancellations);
                self.fault_log.note(origin, Ok(()));
            }
            (AdminOp::Cancel { .. }, Err(_))
            | (_, Err(PlanError::Moving | PlanError::TooFewMembers { .. })) => {}
            (_, result) => task.is_staged = result.is_ok() && !task.is_staged,
        }
        true
    }
}
