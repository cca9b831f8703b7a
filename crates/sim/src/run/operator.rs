//! Simulated operators, who change the membership, N and properties. They retry each step until it succeeds.

mod administrators;
mod forced_starts;
mod membership;
mod plans;
pub(crate) mod settings;
mod stops;

use std::collections::BTreeSet;

use cartwheel_core::bucket::Props;
use cartwheel_core::bucket::{NumberProp, Numbers};
use cartwheel_core::id::NodeId;
use cartwheel_core::membership::{Change, Departure};
use cartwheel_core::{AdminOp, AdminReply, AdminRequest, Input};

use self::administrators::Administrators;
use self::membership::MembershipTask;
use self::plans::PlanTask;
use self::settings::{SettingState, SettingTask, bucket_of, setting_of};
use super::Simulator;
use super::clients::calls::Calls;
use super::faults::fault_log::{FaultLog, Strike};
use super::observers::meter::Meter;
use crate::report::Feature;
use crate::scenario::counter::Counter;
use crate::scenario::faults::{Fault, FaultKind};
use crate::scenario::file::ScenarioFile;
use crate::scenario::share;
use crate::util::index::NodeIndex;
use crate::world::event_queue::{EventQueue, Origin};
use crate::world::nodes::Nodes;

const RETRY_NS: u64 = 200_000_000;

#[derive(Debug, Default)]
pub(crate) struct Operator {
    tasks: Vec<MembershipTask>,
    plans: Vec<PlanTask>,
    settings: Vec<SettingTask>,
    administrators: Option<Administrators>,
    /// The joining nodes of cancelled changes, which do not remain members.
    dismissed: BTreeSet<NodeId>,
    /// Whether operators hold back restarts, commits and cancels that the cluster reports as risky.
    is_careful: bool,
    /// Whether a new node takes the name of one that is gone.
    reuses_names: bool,
}

/// An operator's view of the cluster. It can inspect the nodes, but changes them only through a [`Command`].
pub(crate) struct Console<'a> {
    scenario: &'a ScenarioFile,
    nodes: &'a Nodes,
    queue: &'a mut EventQueue,
    calls: &'a mut Calls,
    fault_log: &'a mut FaultLog,
    meter: &'a mut Meter,
}

pub(crate) type Command = (NodeIndex, AdminRequest);

impl Operator {
    pub fn new(scenario: &ScenarioFile) -> Self {
        Self {
            is_careful: scenario.cluster.careful_operators == Some(true),
            reuses_names: scenario.cluster.reuses_names == Some(true),
            ..Self::default()
        }
    }

    pub fn has_waiting_administrator(&self, nodes: &Nodes) -> bool {
        self.administrators
            .as_ref()
            .is_some_and(|administrators| administrators.is_waiting(nodes))
    }

    pub fn is_idle(&self) -> bool {
        self.tasks.iter().all(MembershipTask::is_done)
            && self.plans.iter().all(|task| task.is_done)
            && self.settings.iter().all(|task| task.state == SettingState::Done)
    }
}

impl Simulator<'_> {
    /// Runs one step of the operator, and passes the resulting command to its node.
    pub fn operate(&mut self, step: impl FnOnce(&mut Operator, &mut Console<'_>) -> Option<Command>) {
        let (operator, mut console) = self.console();
        let Some((node, request)) = step(operator, &mut console) else {
            return;
        };
        if operator.is_careful && needs_unreachable_node(console.nodes, node, &request.op) {
            return;
        }

        let is_reshare = matches!(request.op, AdminOp::Commit { .. })
            && self.nodes[node].status().is_some_and(|status| {
                let mut staged = status.cluster().staged.value.values();
                staged.any(|change| matches!(change, Change::Reshare(_)))
            });
        self.handle(node, Input::Admin(request));
        if is_reshare {
            self.meter.on_change(self.queue.now(), node, &self.nodes);
        }
    }

    /// Offers a reply to all tasks. At most one is waiting for it.
    pub fn on_admin_reply(&mut self, reply: &AdminReply) {
        let (operator, mut console) = self.console();
        operator.on_membership_reply(&mut console, reply);
        operator.on_setting_reply(&mut console, reply);
        if let Some(administrators) = &mut operator.administrators {
            administrators.on_reply(&mut console, reply);
        }
        for dead in operator.on_plan_reply(&mut console, reply) {
            self.destroy(NodeIndex::from_id(dead));
        }
    }

    /// Assigns an operator the task described by `fault`. A node that is down when it is replaced is declared
    /// permanently dead.
    ///
    /// The fault takes effect only once the cluster has accepted the change, so this always returns the
    /// reason to report if it never does.
    pub fn request_membership_change(&mut self, origin: Origin, fault: &Fault) -> Strike {
        let node = NodeIndex::from_number(fault.nodes()[0]);
        let (counter, change) = match fault.kind {
            FaultKind::Join => (
                Counter::Joins,
                Change::Join(self.scenario.shares().swap_remove(node.position())),
            ),
            FaultKind::Leave => (Counter::Leaves, Change::Leave),
            FaultKind::Reshare { weight, zone } => (Counter::Reshares, Change::Reshare(share(weight, zone))),
            FaultKind::Replace { with } => {
                let is_down = self.nodes[node].node.is_none();
                let departure = if is_down {
                    Departure::Dead
                } else {
                    Departure::Alive
                };
                let with = NodeIndex::from_number(with).id();
                (Counter::Replacements, Change::Replace { with, departure })
            }
            _ => (Counter::Removals, Change::Remove),
        };
        self.operator
            .check_possible(self.scenario, &self.nodes, node, &change)?;

        match change {
            Change::Join(_) => self.start_new_node(node),
            Change::Replace { with, .. } => self.start_new_node(NodeIndex::from_id(with)),
            Change::Reshare(_) | Change::Leave | Change::Remove => {}
        }
        if change.is_forced() {
            self.destroy(node);
        }

        self.operator
            .add_membership_task(&mut self.queue, node, change, origin, counter);
        Err("the cluster never accepted the change")
    }

    fn start_new_node(&mut self, node: NodeIndex) {
        let process = &mut self.nodes[node];
        if !process.exists && process.starts == 0 {
            process.exists = true;
            if self.operator.reuses_names {
                self.reuse_name(node);
            }
            self.start(node);
        }
    }

    /// Gives `heir` the machine of a node that all serving members know to be gone.
    fn reuse_name(&mut self, heir: NodeIndex) {
        let nodes = &self.nodes;
        let serving = self.nodes.serving();
        let is_free = |node: &NodeIndex| is_name_free(nodes, &serving, *node);
        let Some(gone) = nodes.indexes().find(is_free) else {
            return;
        };

        if nodes[gone].exists {
            self.destroy(gone);
        }
        self.nodes.names.pass_on(gone, heir);
        self.meter.features.note_until(Feature::RejoinedName, u64::MAX);
    }

    pub fn request_setting(&mut self, origin: Origin, fault: &Fault) {
        let Some((node, op)) = setting_of(self.scenario, fault) else {
            return;
        };
        self.faults
            .log
            .note(origin, Err("the node never accepted the change"));
        self.add_setting_task(node, op, Some(origin));
    }

    pub fn start_administrators(&mut self) {
        let (operator, mut console) = self.console();
        operator.administrators = Administrators::start(&mut console);
    }

    pub fn on_administrator_timer(&mut self, index: usize, timer: u32) {
        self.operate(|operator, console| operator.administrators.as_mut()?.on_timer(console, index, timer));
    }

    pub fn request_bucket_ttls(&mut self) {
        let ttl = self
            .scenario
            .expiry
            .as_ref()
            .map_or(0, |expiry| expiry.bucket_ttl);
        if ttl == 0 {
            return;
        }

        for number in 0..self.scenario.workload.buckets {
            let props = Props {
                numbers: Numbers::default().with(NumberProp::Ttl, ttl),
                ..Props::default()
            };
            let bucket = bucket_of(self.scenario, number);
            self.add_setting_task(NodeIndex::FIRST, AdminOp::SetProps { bucket, props }, None);
        }
    }

    fn add_setting_task(&mut self, node: NodeIndex, op: AdminOp, origin: Option<Origin>) {
        self.operate(|operator, console| operator.add_setting_task(console, node, op, origin));
    }

    fn console(&mut self) -> (&mut Operator, Console<'_>) {
        let console = Console {
            scenario: self.scenario,
            nodes: &self.nodes,
            queue: &mut self.queue,
            calls: &mut self.calls,
            fault_log: &mut self.faults.log,
            meter: &mut self.meter,
        };
        (&mut self.operator, console)
    }
}

/// Returns whether `node` is gone, all `serving` members know that, and no other node has taken its name.
fn is_name_free(nodes: &Nodes, serving: &[NodeIndex], node: NodeIndex) -> bool {
    let is_known = serving
        .iter()
        .filter_map(|member| nodes[*member].status())
        .all(|status| status.cluster().is_gone(node.id()));
    is_known && !serving.is_empty() && nodes[node].is_gone() && nodes.names.heir(node).is_none()
}

/// Returns whether `op` would have to wait for an unreachable node. Operators ignore risks to last copies,
/// because a node is destroyed before it is removed.
fn needs_unreachable_node(nodes: &Nodes, asked: NodeIndex, op: &AdminOp) -> bool {
    let Some(status) = nodes[asked].status() else {
        return false;
    };
    let unreachable = status.unreachable(|node| nodes[NodeIndex::from_id(node)].node.is_none());
    let cluster = status.cluster();

    match op {
        AdminOp::Commit { .. } => cluster
            .plan()
            .is_ok_and(|plan| !cluster.awaited_by_commit(&plan, &unreachable).is_empty()),
        AdminOp::Cancel { dead } => !cluster.awaited_by_cancel(dead, &unreachable).is_empty(),
        _ => false,
    }
}
