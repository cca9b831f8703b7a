use cartwheel_core::internal::Input;
use cartwheel_core::membership::{Cluster, PlanError};
use cartwheel_core::{AdminOp, AdminReply, AdminRequest};
use tokio::sync::oneshot;

use super::Server;
use crate::admin::cluster::{
    AdminAnswer, AdminError, CancelRequest, ChangeReport, CommitRequest, fingerprint, lost_partitions,
    refusal,
};
use crate::security::{self, SecurityRequest};

/// The maximum number of pending admin calls. A commit waits for the disk, but operators rarely run more than
/// one at a time.
const CALLS_MAX: usize = 256;

pub(crate) type AdminSender = oneshot::Sender<Result<AdminAnswer, AdminError>>;

#[derive(Debug)]
pub(crate) enum OperatorOp {
    /// An operation that is passed to the core unchanged.
    Core(AdminOp),
    Stage(ChangeReport),
    Commit(CommitRequest),
    Cancel(CancelRequest),
    /// Accepts the loss of exactly these partitions.
    AcceptLoss(Vec<u32>),
    Security(SecurityRequest),
}

impl From<AdminOp> for OperatorOp {
    fn from(op: AdminOp) -> Self {
        Self::Core(op)
    }
}

pub(crate) struct AdminCall {
    answer: AdminSender,
    staged: Option<ChangeReport>,
}

impl Server {
    pub(super) fn on_operator_request(&mut self, op: OperatorOp, answer: AdminSender) {
        match self.to_admin_op(op) {
            Ok((op, staged)) => {
                let call = self.next_call();
                self.admin_calls.insert(call, AdminCall { answer, staged });
                self.input(Input::Admin(AdminRequest { call, op }));
            }
            Err(refused) => drop(answer.send(Err(refused))),
        }
    }

    fn to_admin_op(&self, op: OperatorOp) -> Result<(AdminOp, Option<ChangeReport>), AdminError> {
        if self.admin_calls.len() >= CALLS_MAX {
            let message = format!("{CALLS_MAX} admin requests are in progress; try again later");
            return Err(AdminError::new("overloaded", message));
        }
        let status = self.node.status();
        let cluster = status.cluster();
        Ok(match op {
            OperatorOp::Stage(report) => {
                let (node, change) = report.to_change(cluster)?;
                (AdminOp::Stage { node, change }, Some(report))
            }
            OperatorOp::Core(op) => (op, None),
            OperatorOp::Security(request) => {
                let changes = security::changes(&cluster.metadata, request)
                    .map_err(|error| AdminError::new("invalid", error.to_string()))?;
                (AdminOp::SetMetadata { changes }, None)
            }
            // Let the core report why a node that is not serving cannot do these.
            OperatorOp::Commit(_) | OperatorOp::Cancel(_) | OperatorOp::AcceptLoss(_) if !status.serves() => {
                (AdminOp::Plan, None)
            }
            OperatorOp::Commit(CommitRequest { plan: shown, force }) => {
                let refused = |error: PlanError| refusal(cluster, &error, None);
                let plan = cluster.plan().map_err(refused)?;
                if shown.is_some_and(|shown| fingerprint(&plan) != shown) {
                    return Err(refused(PlanError::Changed));
                }
                self.check_commit(&plan, force)?;
                (AdminOp::Commit { shown: Some(plan) }, None)
            }
            OperatorOp::AcceptLoss(partitions) => (accept_loss(cluster, &partitions)?, None),
            OperatorOp::Cancel(CancelRequest { dead }) => {
                let ids: Vec<_> = dead.iter().map(|name| cluster.member_id(name)).collect();
                if let Some((name, _)) = dead
                    .iter()
                    .zip(&ids)
                    .find(|(_, node)| !cluster.members.contains_key(node))
                {
                    return Err(AdminError::new(
                        "unknown_node",
                        format!("{name} is not a node of this cluster"),
                    ));
                }
                cluster
                    .clone()
                    .cancel(&ids)
                    .map_err(|error| refusal(cluster, &error, None))?;
                self.check_cancel(&ids)?;
                (AdminOp::Cancel { dead: ids }, None)
            }
        })
    }

    pub(super) fn on_admin_reply(&mut self, AdminReply { call, result }: AdminReply) {
        let Some(AdminCall { answer, staged }) = self.admin_calls.remove(&call) else {
            return;
        };
        let status = self.node.status();
        let cluster = status.cluster();
        let refused = |error: PlanError| refusal(cluster, &error, staged.as_ref());
        let response = result.map_err(refused).map(|plan| {
            let is_possible =
                plan.is_some() || (cluster.staged.value.is_empty() && cluster.staged_n().is_none());
            let problem = if is_possible { None } else { cluster.plan().err() };
            AdminAnswer::of(cluster, plan.as_ref(), problem.map(refused))
        });
        drop(answer.send(response));
    }
}

fn accept_loss(cluster: &Cluster, partitions: &[u32]) -> Result<AdminOp, AdminError> {
    if lost_partitions(cluster) != partitions {
        let message = "the lost partitions have changed; review them with `cartwheel cluster status`";
        return Err(AdminError::new("changed", message));
    }

    let Some(changes) = cluster.acceptance_of_loss() else {
        let message = "some lost partitions have no living home yet; try again after the membership change";
        return Err(AdminError::new("moving", message));
    };
    Ok(AdminOp::SetMetadata { changes })
}
