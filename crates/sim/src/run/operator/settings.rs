//! Simulated operators who change bucket properties and types, each at the node that the scenario specifies.

use cartwheel_core::bucket::{Bucket, Props, TypeError};
use cartwheel_core::id::CallId;
use cartwheel_core::membership::{Cluster, PlanError};
use cartwheel_core::{AdminOp, AdminReply, AdminRequest};

use super::{Command, Console, Operator, RETRY_NS};
use crate::report::Feature;
use crate::scenario::counter::Counter;
use crate::scenario::faults::{Fault, FaultKind};
use crate::scenario::file::ScenarioFile;
use crate::scenario::{QuorumSpec, TypeStep};
use crate::util::index::NodeIndex;
use crate::world::event_queue::{Event, Origin};
use crate::world::nodes::Nodes;
use crate::world::nodes::process::Process;

#[derive(Debug)]
pub(crate) struct SettingTask {
    node: NodeIndex,
    op: AdminOp,
    /// `None` if the setting does not come from a fault.
    origin: Option<Origin>,
    pub state: SettingState,
    asked_ns: u64,
}

impl SettingTask {
    fn counter(&self) -> Counter {
        match self.op {
            AdminOp::SetProps { .. } | AdminOp::ResetProps { .. } => Counter::PropsSet,
            _ => Counter::TypesSet,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SettingState {
    /// No request is in flight.
    Open,
    /// The request went to the node during its start with this number.
    Requested(CallId, u32),
    Done,
}

impl Operator {
    pub fn add_setting_task(
        &mut self,
        console: &mut Console<'_>,
        node: NodeIndex,
        op: AdminOp,
        origin: Option<Origin>,
    ) -> Option<Command> {
        self.settings.push(SettingTask {
            node,
            op,
            origin,
            state: SettingState::Open,
            asked_ns: 0,
        });
        self.attempt_setting_task(console, self.settings.len() - 1)
    }

    /// Returns the next request of a task. The task ends if its node has left, or will never become a member.
    pub fn attempt_setting_task(&mut self, console: &mut Console<'_>, index: usize) -> Option<Command> {
        let never_joins = self.never_joins(console.nodes, self.settings[index].node);
        let task = &mut self.settings[index];
        let process = &console.nodes[task.node];
        if process.is_gone() || never_joins {
            task.state = SettingState::Done;
        }
        if task.state == SettingState::Done {
            return None;
        }

        let node = task.node;
        let op = task.op.clone();
        let is_up = process.up_since(console.queue.now()).is_some();
        console
            .queue
            .schedule(RETRY_NS, Event::SettingTask { task: index });
        let is_in_flight =
            matches!(task.state, SettingState::Requested(_, start) if process.runs_since(start));
        if !is_up || is_in_flight {
            return None;
        }

        let call = console.calls.next_id();
        self.settings[index].state = SettingState::Requested(call, process.starts);
        self.settings[index].asked_ns = console.queue.now();
        Some((node, AdminRequest { call, op }))
    }

    /// Returns whether a bucket type may yet reach all nodes: an operator is still creating one, or a
    /// remaining node has one or is down.
    fn may_get_type(&self, nodes: &Nodes) -> bool {
        self.has_open_task(|op| matches!(op, AdminOp::CreateType { .. }))
            || may_have_state(nodes, |cluster| !cluster.types.is_empty())
    }

    /// Like [`Self::may_get_type`], for an active type.
    fn may_get_active_type(&self, nodes: &Nodes) -> bool {
        self.has_open_task(|op| matches!(op, AdminOp::ActivateType { .. }))
            || may_have_state(nodes, |cluster| {
                cluster.types.keys().any(|name| cluster.has_type(name))
            })
    }

    fn has_open_task(&self, is_wanted: impl Fn(&AdminOp) -> bool) -> bool {
        let mut open = self
            .settings
            .iter()
            .filter(|task| task.state != SettingState::Done);
        open.any(|task| is_wanted(&task.op))
    }

    pub fn on_setting_reply(&mut self, console: &mut Console<'_>, reply: &AdminReply) {
        let may_get_type = self.may_get_type(console.nodes);
        let may_get_active_type = self.may_get_active_type(console.nodes);
        let task = self
            .settings
            .iter_mut()
            .find(|task| matches!(task.state, SettingState::Requested(call, _) if call == reply.call));
        let Some(task) = task else { return };

        let strike = match &reply.result {
            Ok(_) => Ok(()),
            Err(PlanError::Type(TypeError::AlreadyActive)) => Err("another operator had activated the type"),
            // No retry could succeed.
            Err(PlanError::Type(TypeError::Undefined))
                if !may_get_type && !console.queue.is_fault_phase() =>
            {
                Err("nobody had created the type")
            }
            Err(PlanError::Type(TypeError::NotActive))
                if !may_get_active_type && !console.queue.is_fault_phase() =>
            {
                Err("nobody had activated the type")
            }
            Err(PlanError::Props(_) | PlanError::Type(TypeError::Props(_))) => {
                Err("the properties were invalid, perhaps only together with earlier ones")
            }
            // The next attempt is already scheduled.
            Err(_) => {
                task.state = SettingState::Open;
                return;
            }
        };

        task.state = SettingState::Done;
        if let Some(origin) = task.origin {
            console.fault_log.note(origin, strike);
        }
        if strike.is_ok() {
            console.meter.count(task.counter());
            console.meter.features.note(Feature::PropsChange);
            console.meter.on_change(task.asked_ns, task.node, console.nodes);
            console.meter.measure_spread(console.queue.now(), console.nodes);
        }
    }
}

/// Returns whether a remaining node is down, or has a cluster state that satisfies `is_wanted`.
fn may_have_state(nodes: &Nodes, is_wanted: impl Fn(&Cluster) -> bool) -> bool {
    let mut statuses = nodes.remaining().map(Process::status);
    statuses.any(|status| status.is_none_or(|status| is_wanted(status.cluster())))
}

/// Returns the node that `fault` specifies, and the request to send to it.
pub fn setting_of(scenario: &ScenarioFile, fault: &Fault) -> Option<(NodeIndex, AdminOp)> {
    let op = match fault.kind {
        FaultKind::SetProps {
            bucket,
            of_type,
            n_val,
            node_confirms,
            allow_mult,
            last_write_wins,
        } => {
            let props = Props {
                n_val,
                node_confirms,
                allow_mult,
                last_write_wins,
                ..Props::default()
            };
            set_props_op(scenario, (!of_type).then_some(bucket), props)
        }
        FaultKind::SetQuorums {
            bucket,
            of_type,
            r,
            w,
            pr,
            pw,
            dw,
            notfound_ok,
            basic_quorum,
        } => {
            let [r, w, pr, pw, dw] = [r, w, pr, pw, dw].map(|quorum| quorum.map(|QuorumSpec(quorum)| quorum));
            let props = Props {
                r,
                w,
                pr,
                pw,
                dw,
                notfound_ok,
                basic_quorum,
                ..Props::default()
            };
            set_props_op(scenario, (!of_type).then_some(bucket), props)
        }
        FaultKind::ResetProps { bucket } => {
            let bucket = bucket_of(scenario, bucket);
            AdminOp::ResetProps { bucket }
        }
        FaultKind::SetType {
            ref name,
            step,
            node_confirms,
            write_once,
        } => type_op(
            name,
            step,
            Props {
                node_confirms,
                write_once,
                ..Props::default()
            },
        ),
        _ => return None,
    };
    Some((NodeIndex::from_number(fault.target()), op))
}

pub fn bucket_of(scenario: &ScenarioFile, number: u32) -> Bucket {
    let name = scenario.workload.kind.bucket(number).into_bytes();
    Bucket {
        bucket_type: scenario.workload.bucket_type().to_vec(),
        name,
    }
}

/// Sets the properties of a bucket, or for `None`, of the type of all buckets.
fn set_props_op(scenario: &ScenarioFile, bucket: Option<u32>, props: Props) -> AdminOp {
    let Some(bucket) = bucket else {
        let name = scenario.workload.bucket_type().to_vec();
        return AdminOp::SetTypeProps { name, props };
    };
    let bucket = bucket_of(scenario, bucket);
    AdminOp::SetProps { bucket, props }
}

fn type_op(name: &str, step: TypeStep, props: Props) -> AdminOp {
    let name = name.as_bytes().to_vec();
    match step {
        TypeStep::Create => AdminOp::CreateType { name, props },
        TypeStep::Activate => AdminOp::ActivateType { name },
        TypeStep::Update => AdminOp::SetTypeProps { name, props },
    }
}
