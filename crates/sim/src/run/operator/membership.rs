//! Simulated operators who change the cluster's membership.
//!
//! Any node may crash or lose its disk during a change, and other operators may change the same plan. So an
//! operator stages its change, commits it, and then waits until all serving nodes have it. For example, if
//! the node that committed a join loses its disk before it has told any other, the join is staged again.

use cartwheel_core::id::{CallId, NodeId};
use cartwheel_core::membership::{Change, Cluster, MemberStatus, Plan, PlanError};
use cartwheel_core::{AdminOp, AdminReply, AdminRequest};

use super::{Command, Console, Operator, RETRY_NS};
use crate::run::faults::fault_log::Strike;
use crate::scenario::counter::Counter;
use crate::scenario::faults::FaultKind;
use crate::scenario::file::ScenarioFile;
use crate::util::index::NodeIndex;
use crate::world::event_queue::{Event, EventQueue, Origin};
use crate::world::nodes::Nodes;
use crate::world::nodes::process::Process;

const TOO_FEW_MEMBERS: &str = "fewer than N members would have remained";

#[derive(Debug)]
pub(super) struct MembershipTask {
    node: NodeIndex,
    change: Change,
    step: Step,
    call: Option<CallId>,
    /// The number of the next attempt. Scheduled events for earlier attempts are ignored.
    attempt: u32,
    origin: Origin,
    /// The counter to increment, taken once the cluster has made the change.
    counter: Option<Counter>,
    /// Whether this task has staged the change. If not, another task made it.
    was_staged: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Stage,
    Commit,
    /// The change is committed. The operator waits until all nodes have it, because a single node could lose
    /// its disk.
    Verify,
    /// The change conflicts with the node's status. The operator checks whether it is already made or
    /// impossible.
    CheckConflict,
    /// The staged changes cannot be committed together. The operator clears them, and stages the change
    /// again.
    Clear,
    /// The change is impossible. The operator clears the staged changes, and ends the task.
    Abandon,
    Done,
}

impl Operator {
    pub fn add_membership_task(
        &mut self,
        queue: &mut EventQueue,
        node: NodeIndex,
        change: Change,
        origin: Origin,
        counter: Counter,
    ) {
        // Two operators with different shares for one node would undo each other's changes forever.
        if let Change::Reshare(_) = change {
            for task in &mut self.tasks {
                if task.node == node && matches!(task.change, Change::Reshare(_)) {
                    task.step = Step::Done;
                }
            }
        }

        self.tasks.push(MembershipTask {
            node,
            change,
            step: Step::Stage,
            call: None,
            attempt: 0,
            origin,
            counter: Some(counter),
            was_staged: false,
        });
        self.schedule_attempt(queue, self.tasks.len() - 1, 0);
    }

    /// Returns whether `node` is waiting to become a member, but no remaining task could make it one.
    pub fn never_joins(&self, nodes: &Nodes, node: NodeIndex) -> bool {
        let status = nodes[node]
            .status()
            .map(|status| status.cluster().status(node.id()));
        status == Some(Some(MemberStatus::Joining)) && self.tasks.iter().all(MembershipTask::is_done)
    }

    /// Rejects a change that can never succeed, before it destroys a node or makes an operator wait forever.
    pub fn check_possible(
        &self,
        scenario: &ScenarioFile,
        nodes: &Nodes,
        node: NodeIndex,
        change: &Change,
    ) -> Strike {
        let is_new = |node| is_unused_spare(scenario, nodes, node);
        match change {
            Change::Join(_) if !is_new(node) => Err("the node is not an unused spare node"),
            Change::Join(_) => Ok(()),
            _ if is_new(node) && (change.is_forced() || !is_to_join(scenario, node)) => {
                Err("the node was not a member")
            }
            Change::Replace { with, .. } if !is_new(NodeIndex::from_id(*with)) => {
                Err("`with` is not an unused spare node")
            }
            Change::Remove if !self.can_do_without(scenario, nodes, &[node.id()]) => Err(TOO_FEW_MEMBERS),
            _ => Ok(()),
        }
    }

    /// Returns whether the cluster ends up with at least N members if `leaving` also leave.
    fn can_do_without(&self, scenario: &ScenarioFile, nodes: &Nodes, leaving: &[NodeId]) -> bool {
        let staying = nodes.indexes().filter(|&node| {
            let is_ever_member = !is_unused_spare(scenario, nodes, node) || is_to_join(scenario, node);
            is_ever_member && !leaving.contains(&node.id()) && !self.departs(node)
        });
        staying.count() >= nodes.rings.n.into()
    }

    /// Returns whether a cancel or a task has taken `node` out of the cluster, or will do so.
    fn departs(&self, node: NodeIndex) -> bool {
        if self.dismissed.contains(&node.id()) {
            return true;
        }
        self.tasks.iter().any(|task| {
            let is_departure = !matches!(task.change, Change::Join(_) | Change::Reshare(_));
            is_departure && task.node == node && !task.has_failed()
        })
    }

    /// Returns whether a dead member can be removed only if `newcomers` stay.
    pub(super) fn removal_needs(&self, console: &Console<'_>, newcomers: &[NodeId]) -> bool {
        let is_pending = |task: &MembershipTask| {
            task.change.is_forced() && !task.is_done() && !newcomers.contains(&task.node.id())
        };
        self.tasks.iter().any(is_pending) && !self.can_do_without(console.scenario, console.nodes, newcomers)
    }

    fn schedule_attempt(&mut self, queue: &mut EventQueue, task: usize, after_ns: u64) {
        self.tasks[task].attempt += 1;
        let attempt = self.tasks[task].attempt;
        queue.schedule(after_ns, Event::MembershipTask { task, attempt });
    }

    /// Returns the request for the task's current step, and schedules the next attempt.
    pub fn attempt_membership_task(
        &mut self,
        console: &mut Console<'_>,
        task: usize,
        attempt: u32,
    ) -> Option<Command> {
        if attempt != self.tasks[task].attempt {
            return None;
        }

        if matches!(self.tasks[task].step, Step::Verify | Step::CheckConflict) {
            self.check_change(console, task);
        }
        let entry = &mut self.tasks[task];
        if !entry.is_done() && entry.named_nodes().any(|node| is_lost_unheard(console, node)) {
            entry.step = Step::Done;
            console.fault_log.note(
                entry.origin,
                Err("the node was gone before the cluster had heard of it"),
            );
        }
        if entry.is_done() {
            return None;
        }

        self.schedule_attempt(console.queue, task, RETRY_NS);
        let entry = &mut self.tasks[task];
        let target = entry.node_to_ask(console.nodes)?;

        // A node that crashed instead of answering the commit may have lost the staged change too.
        let staged = console.nodes[target]
            .status()
            .and_then(|status| status.cluster().staged.value.get(&entry.node.id()));
        let is_staged = staged == Some(&entry.change);
        if entry.step == Step::Commit && entry.call.is_some() && !is_staged {
            entry.step = Step::Stage;
        }

        let op = entry.op()?;
        let call = console.calls.next_id();
        entry.call = Some(call);
        Some((target, AdminRequest { call, op }))
    }

    /// Ends a task if all nodes have the change, and restarts it if none does, because the change was lost.
    fn check_change(&mut self, console: &mut Console<'_>, task: usize) {
        let entry = &mut self.tasks[task];
        let serving = console
            .nodes
            .iter()
            .filter_map(Process::status)
            .filter(|status| status.serves());
        let is_known: Vec<bool> = serving.map(|status| entry.is_done_in(status.cluster())).collect();
        let is_known_to_all = !is_known.contains(&false);
        let is_known_to_any = is_known.contains(&true);

        entry.step = if is_known.is_empty() {
            entry.step
        } else if is_known_to_all {
            Step::Done
        } else if is_known_to_any {
            Step::Verify
        } else if entry.was_staged && entry.change == Change::Remove {
            // A crash has undone the commit, but the node is still dead.
            Step::Stage
        } else if entry.step == Step::CheckConflict {
            // The change has become impossible.
            Step::Done
        } else {
            Step::Stage
        };

        let origin = entry.origin;
        if entry.was_staged
            && is_known_to_any
            && let Some(counter) = entry.counter.take()
        {
            console.meter.count(counter);
            console.fault_log.note(origin, Ok(()));
        } else if entry.step == Step::Done {
            console
                .fault_log
                .note(origin, Err("the status of the node did not allow the change"));
        }
    }

    /// Restarts the removals of dead nodes that the cluster has forgotten. A task ends when all serving nodes
    /// have its change, but those can be few, and lose their disks before they have told the others.
    pub fn repeat_lost_removals(&mut self, console: &mut Console<'_>) {
        for index in 0..self.tasks.len() {
            let task = &mut self.tasks[index];
            let was_made = task.is_done() && task.has_made_change();
            let still_lists_it = |process: &Process| {
                process.status().is_some_and(|status| {
                    status.cluster().status(task.node.id()) == Some(MemberStatus::Member)
                })
            };
            let mut remaining = console.nodes.remaining();
            if was_made && task.change.is_forced() && remaining.all(still_lists_it) {
                task.step = Step::Stage;
                self.schedule_attempt(console.queue, index, 0);
            }
        }
    }

    pub fn on_membership_reply(&mut self, console: &mut Console<'_>, reply: &AdminReply) {
        let Some(index) = self.tasks.iter().position(|task| task.call == Some(reply.call)) else {
            return;
        };

        let task = &mut self.tasks[index];
        task.on_reply(&reply.result);
        if task.step == Step::Abandon {
            console.fault_log.note(task.origin, Err(TOO_FEW_MEMBERS));
        }

        // After an error, the next attempt is already scheduled.
        if reply.result.is_ok() {
            self.schedule_attempt(console.queue, index, 0);
        }
    }
}

fn is_unused_spare(scenario: &ScenarioFile, nodes: &Nodes, node: NodeIndex) -> bool {
    node.index() >= scenario.cluster.nodes && nodes[node].starts == 0
}

fn is_to_join(scenario: &ScenarioFile, node: NodeIndex) -> bool {
    scenario.all_faults().any(|fault| match fault.kind {
        FaultKind::Join => fault.target() == node.number(),
        FaultKind::Replace { with } => with == node.number(),
        _ => false,
    })
}

/// Returns whether `node` will never run again, and no other node has heard of it. During the fault phase,
/// its announcement may still be in flight.
fn is_lost_unheard(console: &Console<'_>, node: NodeIndex) -> bool {
    let is_unaware = |other: &Process| {
        other
            .status()
            .is_some_and(|status| status.cluster().status(node.id()).is_none())
    };
    !console.queue.is_fault_phase()
        && !console.nodes[node].exists
        && console.nodes.remaining().all(is_unaware)
}

impl MembershipTask {
    /// Returns the first serving node that is not joining or leaving through this task. The last member can
    /// be asked about its own join or leave.
    fn node_to_ask(&self, nodes: &Nodes) -> Option<NodeIndex> {
        let subject = self.node;
        let is_last = nodes[subject]
            .status()
            .is_some_and(|status| status.cluster().active().eq([subject.id()]));
        let may_ask_subject = match self.change {
            Change::Reshare(_) => true,
            Change::Join(_) | Change::Leave => is_last,
            _ => false,
        };
        nodes
            .serving()
            .into_iter()
            .find(|node| *node != subject || may_ask_subject)
    }

    fn named_nodes(&self) -> impl Iterator<Item = NodeIndex> + use<> {
        let successor = match self.change {
            Change::Replace { with, .. } => Some(NodeIndex::from_id(with)),
            _ => None,
        };
        [self.node].into_iter().chain(successor)
    }

    pub fn is_done(&self) -> bool {
        self.step == Step::Done
    }

    fn has_made_change(&self) -> bool {
        self.counter.is_none()
    }

    /// A forced change never counts as failed, because its node has already been destroyed.
    fn has_failed(&self) -> bool {
        matches!(self.step, Step::Abandon | Step::Done) && !self.has_made_change() && !self.change.is_forced()
    }

    fn op(&self) -> Option<AdminOp> {
        match self.step {
            Step::Stage => Some(AdminOp::Stage {
                node: self.node.id(),
                change: self.change.clone(),
            }),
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
            (Step::Commit, Err(PlanError::TooFewMembers { .. }))
                if matches!(self.change, Change::Leave | Change::Reshare(_)) =>
            {
                Step::Abandon
            }
            (Step::Commit, Err(PlanError::Status { .. } | PlanError::TooFewMembers { .. })) => Step::Clear,
            // Another operator has committed or cleared the staged changes.
            (Step::Commit, Err(PlanError::NothingToDo)) => Step::Stage,
            // A staged forced change would be committed even during an ownership change. So this one is no
            // longer staged: the node that committed it was lost before it could tell the others.
            (Step::Commit, Err(PlanError::Moving)) if self.change.is_forced() => Step::Stage,
            (step, _) => step,
        };
    }

    fn is_done_in(&self, cluster: &Cluster) -> bool {
        // A cancelled leave counts as done too, and still shows in the member's entry.
        let at_least = |node: NodeId, status: MemberStatus| {
            cluster
                .members
                .get(&node)
                .is_some_and(|member| member.status >= status)
        };

        let node = self.node.id();
        match &self.change {
            Change::Join(_) => at_least(node, MemberStatus::Member),
            Change::Reshare(share) => cluster
                .members
                .get(&node)
                .is_some_and(|member| member.share.value == *share),
            Change::Leave => at_least(node, MemberStatus::Leaving),
            Change::Remove => at_least(node, MemberStatus::Left),
            Change::Replace { with, .. } => {
                at_least(node, MemberStatus::Leaving) && at_least(*with, MemberStatus::Member)
            }
        }
    }
}
