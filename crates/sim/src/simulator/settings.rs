//! Simulates operators who change bucket properties and types, each at the node that the scenario names.

use cartwheel_core::bucket::{Bucket, Props, TypeError};
use cartwheel_core::id::CallId;
use cartwheel_core::membership::PlanError;
use cartwheel_core::{AdminOp, AdminReply, AdminRequest, Input, Key};

use super::fault_log::Origin;
use super::operator::RETRY_NS;
use super::{Event, Simulator};
use crate::scenario::{Counter, Fault, QuorumSpec, TypeStep};

#[derive(Debug)]
pub(super) struct SettingTask {
    node: u32,
    op: AdminOp,
    /// `None`: the setting is not a fault.
    origin: Option<Origin>,
    pub state: SettingState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SettingState {
    /// The operator has not sent a request yet.
    Open,
    Requested(CallId),
    Done,
}

impl Simulator<'_> {
    pub(super) fn request_setting(&mut self, origin: Origin, fault: &Fault) {
        let (node, op) = match *fault {
            Fault::SetBucketProps { node, bucket, node_confirms, allow_mult, last_write_wins, .. }
            | Fault::SetProps { node, bucket, node_confirms, allow_mult, last_write_wins, .. } => {
                let n_val = if let Fault::SetBucketProps { n_val, .. } = *fault { n_val } else { None };
                let props = Props { n_val, node_confirms, allow_mult, last_write_wins, ..Props::default() };
                (node, AdminOp::SetProps { bucket: self.bucket(bucket), props })
            }
            Fault::SetQuorums { node, bucket, r, w, pr, pw, dw, notfound_ok, basic_quorum, .. } => {
                let [r, w, pr, pw, dw] =
                    [r, w, pr, pw, dw].map(|quorum| quorum.map(|QuorumSpec(quorum)| quorum));
                let props = Props { r, w, pr, pw, dw, notfound_ok, basic_quorum, ..Props::default() };
                (node, AdminOp::SetProps { bucket: self.bucket(bucket), props })
            }
            Fault::ResetProps { node, bucket, .. } => {
                (node, AdminOp::ResetProps { bucket: self.bucket(bucket) })
            }
            Fault::SetType { node, ref name, step, node_confirms, .. } => {
                (node, type_op(name, step, node_confirms))
            }
            _ => return,
        };
        self.fault_log.note(origin, Err("the node never took the change"));
        self.add_setting_task(node - 1, op, Some(origin));
    }

    pub(super) fn request_bucket_ttls(&mut self) {
        let Some(ttl) = self.scenario.expiry.as_ref().map(|it| it.bucket_ttl).filter(|ttl| *ttl > 0) else {
            return;
        };
        for number in 0..self.scenario.workload.buckets {
            let props = Props { ttl: Some(ttl), ..Props::default() };
            self.add_setting_task(0, AdminOp::SetProps { bucket: self.bucket(number), props }, None);
        }
    }

    fn add_setting_task(&mut self, node: u32, op: AdminOp, origin: Option<Origin>) {
        let task = self.operator.settings.len();
        self.operator.settings.push(SettingTask { node, op, origin, state: SettingState::Open });
        self.attempt_setting_task(task);
    }

    pub(super) fn bucket(&self, number: u32) -> Bucket {
        let name = self.scenario.workload.kind.bucket(number).into_bytes();
        Bucket { bucket_type: Key::DEFAULT_TYPE.to_vec(), name }
    }

    /// Sends the request of a task to its node. The task ends if its node has left, or will never become a member.
    pub(super) fn attempt_setting_task(&mut self, index: usize) {
        let never_joins = self.operator.never_joins(&self.processes, self.operator.settings[index].node);
        let task = &mut self.operator.settings[index];
        let process = &self.processes[task.node as usize];
        if process.is_gone() || never_joins {
            task.state = SettingState::Done;
        }
        if task.state == SettingState::Done {
            return;
        }
        let (node, op, is_up) = (task.node, task.op.clone(), process.up_since(self.now).is_some());
        self.schedule(RETRY_NS, Event::SettingTask { task: index });
        if is_up {
            let call = self.next_call();
            self.operator.settings[index].state = SettingState::Requested(call);
            self.handle(node, Input::Admin(AdminRequest { call, op }));
        }
    }

    pub(super) fn on_setting_reply(&mut self, reply: &AdminReply) {
        let requested = SettingState::Requested(reply.call);
        let task = self.operator.settings.iter_mut().find(|task| task.state == requested);
        let Some(task) = task else { return };
        let counter = match task.op {
            AdminOp::SetProps { .. } | AdminOp::ResetProps { .. } => Counter::PropsSet,
            _ => Counter::TypesSet,
        };
        let strike = match &reply.result {
            Ok(_) => Ok(()),
            Err(PlanError::Type(TypeError::AlreadyActive)) => Err("another operator had activated the type"),
            // No attempt would succeed.
            Err(PlanError::Props(_)) => {
                Err("the properties were invalid, perhaps only together with earlier ones")
            }
            // The next attempt is already scheduled.
            Err(_) => return,
        };
        task.state = SettingState::Done;
        task.origin.into_iter().for_each(|origin| self.fault_log.note(origin, strike));
        if strike.is_ok() {
            self.count(counter);
            self.meter.spreading_since_ns.get_or_insert(self.now);
        }
    }
}

fn type_op(name: &str, step: TypeStep, node_confirms: Option<u8>) -> AdminOp {
    let (name, props) = (name.as_bytes().to_vec(), Props { node_confirms, ..Props::default() });
    match step {
        TypeStep::Create => AdminOp::CreateType { name, props },
        TypeStep::Activate => AdminOp::ActivateType { name },
        TypeStep::Update => AdminOp::SetTypeProps { name, props },
    }
}
