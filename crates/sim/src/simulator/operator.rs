//! Simulates operators, who start new nodes and change the cluster's members. They repeat each step until it succeeds.

use cartwheel_core::id::{CallId, NodeId};
use cartwheel_core::membership::{Change, Cluster, Departure, MemberStatus, Plan, PlanError, Share};
use cartwheel_core::{AdminOp, AdminReply, AdminRequest, Input};

use super::settings::{SettingState, SettingTask};
use super::{Event, Process, Simulator};
use crate::scenario::{Counter, Fault};

pub(super) const RETRY_NS: u64 = 200_000_000;

#[derive(Debug, Default)]
pub(crate) struct Operator {
    tasks: Vec<MembershipTask>,
    pub settings: Vec<SettingTask>,
}

#[derive(Debug)]
struct MembershipTask {
    node: u32,
    change: Change,
    step: Step,
    call: Option<CallId>,
    /// The number of the next attempt. Scheduled events for earlier attempts are ignored.
    attempt: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Stage,
    Commit,
    /// The change is committed. The operator waits until all nodes know it, because a single one could lose its disk.
    Verify,
    /// The change does not fit the status of the node. The operator checks whether it is done or impossible.
    CheckConflict,
    /// The staged changes cannot be committed together. The operator clears them, and stages the change again.
    Clear,
    /// The change is impossible. The operator clears the staged changes, and ends the task.
    Abandon,
    Done,
}

impl Operator {
    pub fn is_idle(&self) -> bool {
        self.tasks.iter().all(|task| task.step == Step::Done)
            && self.settings.iter().all(|task| task.state == SettingState::Done)
    }

    /// Checks whether `node` waits to become a member, but no operator has a task left that could make it one.
    pub fn never_joins(&self, processes: &[Process], node: u32) -> bool {
        let id = NodeId(u64::from(node) + 1);
        let status = processes[node as usize].status().map(|status| status.cluster().status(id));
        status == Some(Some(MemberStatus::Joining)) && self.tasks.iter().all(|task| task.step == Step::Done)
    }
}

impl Simulator<'_> {
    /// Gives an operator the task of `fault`. A node that is down when it is replaced is declared dead for good.
    pub(super) fn request_membership_change(&mut self, fault: &Fault) {
        let (counter, node, change) = match fault {
            Fault::Join { node, .. } => {
                self.start_new_node(node - 1);
                (Counter::Joins, node, Change::Join(Share::default()))
            }
            Fault::Leave { node, .. } => (Counter::Leaves, node, Change::Leave),
            Fault::Replace { node, with, .. } => {
                self.start_new_node(with - 1);
                let is_down = self.processes[*node as usize - 1].node.is_none();
                if is_down {
                    self.destroy(node - 1);
                }
                let departure = if is_down { Departure::Dead } else { Departure::Alive };
                (Counter::Replacements, node, Change::Replace { with: NodeId(u64::from(*with)), departure })
            }
            Fault::Remove { node, .. } => {
                self.destroy(node - 1);
                (Counter::Removals, node, Change::Remove)
            }
            _ => return,
        };
        self.count(counter);
        let (task, node) = (self.operator.tasks.len(), node - 1);
        self.operator.tasks.push(MembershipTask { node, change, step: Step::Stage, call: None, attempt: 0 });
        self.schedule_attempt(task, 0);
    }

    fn start_new_node(&mut self, node: u32) {
        let process = &mut self.processes[node as usize];
        if !process.exists && process.starts == 0 {
            process.exists = true;
            self.start(node);
        }
    }

    fn schedule_attempt(&mut self, task: usize, after_ns: u64) {
        self.operator.tasks[task].attempt += 1;
        let attempt = self.operator.tasks[task].attempt;
        self.schedule(after_ns, Event::MembershipTask { task, attempt });
    }

    /// Sends the request for the current step to the first serving node, except the one that the task changes.
    pub(super) fn attempt_membership_task(&mut self, task: usize, attempt: u32) {
        if attempt != self.operator.tasks[task].attempt {
            return;
        }
        if matches!(self.operator.tasks[task].step, Step::Verify | Step::CheckConflict) {
            self.check_change(task);
        }
        if self.operator.tasks[task].step == Step::Done {
            return;
        }
        self.schedule_attempt(task, RETRY_NS);
        let subject = self.operator.tasks[task].node;
        let at = self.serving_nodes().into_iter().find(|node| *node != subject);
        let (Some(at), Some(op)) = (at, self.operator.tasks[task].op()) else { return };
        let call = self.next_call();
        self.operator.tasks[task].call = Some(call);
        self.handle(at, Input::Admin(AdminRequest { call, op }));
    }

    /// Ends a task if all nodes know the change. The function starts it again if none does, because the change was
    /// lost.
    fn check_change(&mut self, task: usize) {
        let entry = &self.operator.tasks[task];
        let serving = self.processes.iter().filter_map(Process::status).filter(|status| status.serves());
        let is_known: Vec<bool> = serving.map(|status| entry.is_done_in(status.cluster())).collect();
        let (all, none, step) = (!is_known.contains(&false), !is_known.contains(&true), entry.step);
        self.operator.tasks[task].step = match (all, none) {
            _ if is_known.is_empty() => step,
            (true, _) => Step::Done,
            // The change has become impossible.
            (_, true) if step == Step::CheckConflict => Step::Done,
            (_, true) => Step::Stage,
            _ => Step::Verify,
        };
    }

    pub(super) fn on_admin_reply(&mut self, reply: &AdminReply) {
        let Some(index) = self.operator.tasks.iter().position(|task| task.call == Some(reply.call)) else {
            return self.on_setting_reply(reply);
        };
        self.operator.tasks[index].on_reply(&reply.result);
        // After an error, the next attempt is already scheduled.
        if reply.result.is_ok() {
            self.schedule_attempt(index, 0);
        }
    }
}

impl MembershipTask {
    fn op(&self) -> Option<AdminOp> {
        match self.step {
            Step::Stage => {
                Some(AdminOp::Stage { node: NodeId(u64::from(self.node) + 1), change: self.change.clone() })
            }
            Step::Commit => Some(AdminOp::Commit { shown: None }),
            Step::Clear | Step::Abandon => Some(AdminOp::Clear),
            Step::Verify | Step::CheckConflict | Step::Done => None,
        }
    }

    fn on_reply(&mut self, result: &Result<Option<Plan>, PlanError>) {
        self.call = None;
        self.step = match (self.step, result) {
            (Step::Stage, Ok(_)) => Step::Commit,
            (Step::Commit, Ok(_)) => Step::Verify,
            (Step::Clear, Ok(_)) => Step::Stage,
            (Step::Abandon, Ok(_)) => Step::Done,
            (Step::Stage, Err(PlanError::Status { .. })) => Step::CheckConflict,
            (Step::Commit, Err(PlanError::TooFewMembers { .. })) if self.change == Change::Leave => {
                Step::Abandon
            }
            (Step::Commit, Err(PlanError::Status { .. } | PlanError::TooFewMembers { .. })) => Step::Clear,
            // Another operator has committed or cleared the staged changes.
            (Step::Commit, Err(PlanError::NothingToDo)) => Step::Stage,
            // A forced change never waits for an ownership change. So it is not staged any more: the node that committed
            // it was lost before it could tell the others.
            (Step::Commit, Err(PlanError::Moving)) if self.change.is_forced() => Step::Stage,
            (step, _) => step,
        };
    }

    fn is_done_in(&self, cluster: &Cluster) -> bool {
        let at_least = |node: NodeId, status: MemberStatus| cluster.status(node) >= Some(status);
        let node = NodeId(u64::from(self.node) + 1);
        match &self.change {
            Change::Join(_) | Change::Reshare(_) => at_least(node, MemberStatus::Member),
            Change::Leave => at_least(node, MemberStatus::Leaving),
            Change::Remove => at_least(node, MemberStatus::Left),
            Change::Replace { with, .. } => {
                at_least(node, MemberStatus::Leaving) && at_least(*with, MemberStatus::Member)
            }
        }
    }
}
