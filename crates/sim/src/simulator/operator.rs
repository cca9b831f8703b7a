//! Simulates operators, who start new nodes and change the cluster's members. They repeat each step until it succeeds.

mod plans;

use cartwheel_core::id::{CallId, NodeId};
use cartwheel_core::membership::{Change, Cluster, Departure, MemberStatus, Plan, PlanError};
use cartwheel_core::{AdminOp, AdminReply, AdminRequest, Input};

use self::plans::PlanTask;
use super::fault_log::{Origin, Strike};
use super::settings::{SettingState, SettingTask};
use super::{Event, Process, Simulator};
use crate::scenario::{Counter, Fault, share};

pub(super) const RETRY_NS: u64 = 200_000_000;

const TOO_FEW_MEMBERS: &str = "fewer than N members would have remained";

#[derive(Debug, Default)]
pub(crate) struct Operator {
    tasks: Vec<MembershipTask>,
    plans: Vec<PlanTask>,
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
    origin: Origin,
    /// The counter is taken when the cluster has made the change.
    counter: Option<Counter>,
    /// A change that was never staged is the work of another task.
    was_staged: bool,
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
            && self.plans.iter().all(|task| task.is_done)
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
    /// Gives an operator the task of `fault`. A node that is down when it is replaced is declared dead for good. The fault
    /// strikes only when the cluster has taken the change, so the result is always the reason why it has not.
    pub(super) fn request_membership_change(&mut self, origin: Origin, fault: &Fault) -> Strike {
        let node = fault.nodes()[0] - 1;
        let (counter, change) = match *fault {
            Fault::Join { .. } => {
                (Counter::Joins, Change::Join(self.scenario.shares().swap_remove(node as usize)))
            }
            Fault::Leave { .. } => (Counter::Leaves, Change::Leave),
            Fault::Reshare { weight, zone, .. } => (Counter::Reshares, Change::Reshare(share(weight, zone))),
            Fault::Replace { with, .. } => {
                let is_down = self.processes[node as usize].node.is_none();
                let departure = if is_down { Departure::Dead } else { Departure::Alive };
                (Counter::Replacements, Change::Replace { with: NodeId(with.into()), departure })
            }
            _ => (Counter::Removals, Change::Remove),
        };
        self.check_possible(node, &change)?;
        match change {
            Change::Join(_) => self.start_new_node(node),
            Change::Replace { with, .. } => self.start_new_node(with.0 as u32 - 1),
            // Two operators with different shares for one node would undo each other's change for ever.
            Change::Reshare(_) => {
                let is_earlier = |task: &&mut MembershipTask| {
                    task.node == node && matches!(task.change, Change::Reshare(_))
                };
                self.operator.tasks.iter_mut().filter(is_earlier).for_each(|task| task.step = Step::Done);
            }
            Change::Leave | Change::Remove => {}
        }
        if change.is_forced() {
            self.destroy(node);
        }
        let (task, counter) = (self.operator.tasks.len(), Some(counter));
        self.operator.tasks.push(MembershipTask {
            node,
            change,
            step: Step::Stage,
            call: None,
            attempt: 0,
            origin,
            counter,
            was_staged: false,
        });
        self.schedule_attempt(task, 0);
        Err("the cluster never took the change")
    }

    /// Refuses a change that no later attempt can make, before it destroys a node or an operator waits for ever.
    fn check_possible(&self, node: u32, change: &Change) -> Strike {
        let (founders, tasks) = (self.scenario.cluster.nodes, &self.operator.tasks);
        let is_new = |node: u32| node >= founders && self.processes[node as usize].starts == 0;
        let joins_later = |node: u32| {
            self.scenario.all_faults().any(|fault| match *fault {
                Fault::Join { node: new, .. } | Fault::Replace { with: new, .. } => new == node + 1,
                _ => false,
            })
        };
        let departs = |node: u32| {
            let is_departure =
                |task: &&MembershipTask| !matches!(task.change, Change::Join(_) | Change::Reshare(_));
            tasks.iter().filter(is_departure).any(|task| task.node == node && !task.has_failed())
        };
        let stays =
            |other: &u32| *other != node && (!is_new(*other) || joins_later(*other)) && !departs(*other);
        let staying = (0..self.processes.len() as u32).filter(stays).count();
        match change {
            Change::Join(_) if !is_new(node) => Err("the node is no unused spare node"),
            Change::Join(_) => Ok(()),
            _ if is_new(node) && (change.is_forced() || !joins_later(node)) => Err("the node was no member"),
            Change::Replace { with, .. } if !is_new(with.0 as u32 - 1) => {
                Err("`with` is no unused spare node")
            }
            Change::Remove if staying < self.rings.n.into() => Err(TOO_FEW_MEMBERS),
            _ => Ok(()),
        }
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

    /// Sends the request for the current step to the first serving node, except one that joins or departs by the task.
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
        let MembershipTask { node: subject, ref change, .. } = self.operator.tasks[task];
        let at = self
            .serving_nodes()
            .into_iter()
            .find(|node| *node != subject || matches!(change, Change::Reshare(_)));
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
        let entry = &mut self.operator.tasks[task];
        let origin = entry.origin;
        if let Some(counter) = entry.counter.take_if(|_| entry.was_staged && !none) {
            self.count(counter);
            self.fault_log.note(origin, Ok(()));
        } else if entry.step == Step::Done {
            self.fault_log.note(origin, Err("the status of the node did not allow the change"));
        }
    }

    pub(super) fn on_admin_reply(&mut self, reply: &AdminReply) {
        let Some(index) = self.operator.tasks.iter().position(|task| task.call == Some(reply.call)) else {
            if !self.on_plan_reply(reply) {
                self.on_setting_reply(reply);
            }
            return;
        };
        let task = &mut self.operator.tasks[index];
        task.on_reply(&reply.result);
        if task.step == Step::Abandon {
            self.fault_log.note(task.origin, Err(TOO_FEW_MEMBERS));
        }
        // After an error, the next attempt is already scheduled.
        if reply.result.is_ok() {
            self.schedule_attempt(index, 0);
        }
    }
}

impl MembershipTask {
    fn has_failed(&self) -> bool {
        matches!(self.step, Step::Abandon | Step::Done) && self.counter.is_some() && !self.change.is_forced()
    }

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
        self.was_staged |= self.step == Step::Stage && result.is_ok();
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
            Change::Join(_) => at_least(node, MemberStatus::Member),
            Change::Reshare(share) => {
                cluster.members.get(&node).is_some_and(|member| member.share.value == *share)
            }
            Change::Leave => at_least(node, MemberStatus::Leaving),
            Change::Remove => at_least(node, MemberStatus::Left),
            Change::Replace { with, .. } => {
                at_least(node, MemberStatus::Leaving) && at_least(*with, MemberStatus::Member)
            }
        }
    }
}
