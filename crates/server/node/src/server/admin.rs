//! Operators' changes: their validation and conversion for the core, and the responses to them.

use cartwheel_core::membership::{Cluster, PlanError};
use cartwheel_core::{AdminOp, AdminReply, AdminRequest, Input};
use tokio::sync::oneshot;

use super::Server;
use crate::admin::cluster::{
    AdminAnswer, CancelRequest, ChangeReport, CommitRequest, Names, fingerprint, lost_partitions, refusal,
};
use crate::admin::error::{AdminError, AdminErrorKind};
use crate::admin::standings::Standings;

/// The maximum number of pending admin calls. A commit waits for the disk, but operators rarely run more than
/// one at a time.
const CALLS_MAX: usize = 256;

pub(crate) type AdminSender = oneshot::Sender<Result<AdminAnswer, AdminError>>;

#[derive(Debug)]
pub(crate) enum OperatorOp {
    /// An operation that is passed to the core unchanged.
    Core(AdminOp),
    Stage(ChangeReport),
    Commit(CommitRequest, Standings),
    Cancel(CancelRequest, Standings),
    /// Accepts the loss of exactly these partitions.
    AcceptLoss(Vec<u32>),
}

impl From<AdminOp> for OperatorOp {
    fn from(op: AdminOp) -> Self {
        Self::Core(op)
    }
}

/// An operator's request that awaits the core's reply.
pub(crate) struct AdminCall {
    answer: AdminSender,
    /// The change that the request stages, for the wording of an error.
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

    /// Validates `op`, and converts it for the core. Also returns the change that it stages, if any.
    fn to_admin_op(&self, op: OperatorOp) -> Result<(AdminOp, Option<ChangeReport>), AdminError> {
        if self.admin_calls.len() >= CALLS_MAX {
            let message = format!("{CALLS_MAX} admin requests are in progress; try again later");
            return Err(AdminError::new(AdminErrorKind::Overloaded, message));
        }

        let status = self.node.status();
        let cluster = status.cluster();
        Ok(match op {
            OperatorOp::Stage(report) => {
                let (node, change) = report.to_change(cluster)?;
                (AdminOp::Stage { node, change }, Some(report))
            }
            OperatorOp::Core(op) => (op, None),
            // A node that is not serving cannot do these. Ask the core for the plan instead, which changes
            // nothing, so that the operator gets the core's reason for refusing.
            OperatorOp::Commit(..) | OperatorOp::Cancel(..) | OperatorOp::AcceptLoss(_)
                if !status.serves() =>
            {
                (AdminOp::Plan, None)
            }
            OperatorOp::Commit(request, standings) => (self.commit_op(request, &standings)?, None),
            OperatorOp::AcceptLoss(partitions) => (accept_loss(cluster, &partitions)?, None),
            OperatorOp::Cancel(request, standings) => (self.cancel_op(&request, &standings)?, None),
        })
    }

    fn commit_op(&self, request: CommitRequest, standings: &Standings) -> Result<AdminOp, AdminError> {
        let cluster = self.node.status().cluster();
        let plan = cluster.plan().map_err(|error| refusal(cluster, &error, None))?;
        if request.plan.is_some_and(|shown| fingerprint(&plan) != shown) {
            return Err(refusal(cluster, &PlanError::Changed, None));
        }

        self.check_commit(&plan, standings, request.force)?;
        Ok(AdminOp::Commit { shown: Some(plan) })
    }

    fn cancel_op(&self, request: &CancelRequest, standings: &Standings) -> Result<AdminOp, AdminError> {
        let cluster = self.node.status().cluster();
        let mut dead = Vec::new();
        for name in &request.dead {
            let node = cluster.member_id(name);
            if !cluster.members.contains_key(&node) {
                let message = format!("{name} is not a node of this cluster");
                return Err(AdminError::new(AdminErrorKind::UnknownNode, message));
            }
            dead.push(node);
        }

        // Try it on a copy first, so that an impossible cancellation is not reported as a risky one.
        if let Err(error) = cluster.clone().cancel(&dead) {
            return Err(refusal(cluster, &error, None));
        }
        self.check_cancel(&dead, &standings.roll, request.force)?;
        Ok(AdminOp::Cancel { dead })
    }

    pub(super) fn on_admin_reply(
        &mut self,
        AdminReply {
            call,
            result,
            unreached,
        }: AdminReply,
    ) {
        let Some(AdminCall { answer, staged }) = self.admin_calls.remove(&call) else {
            return;
        };

        let status = self.node.status();
        let cluster = status.cluster();
        let refused = |error: PlanError| refusal(cluster, &error, staged.as_ref());
        let has_staged_changes = !cluster.staged.value.is_empty() || cluster.staged_n().is_some();
        let response = match result {
            // Tell the operator if something keeps the staged changes from being committed.
            Ok(None) if has_staged_changes => {
                let problem = cluster.plan().err().map(refused);
                Ok(AdminAnswer::of(cluster, None, problem))
            }
            Ok(plan) => Ok(AdminAnswer::of(cluster, plan.as_ref(), None)),
            Err(error) => Err(refused(error)),
        };
        let unreached = Names(cluster).all(&unreached);
        drop(answer.send(response.map(|answer| AdminAnswer { unreached, ..answer })));
    }
}

fn accept_loss(cluster: &Cluster, partitions: &[u32]) -> Result<AdminOp, AdminError> {
    if lost_partitions(cluster) != partitions {
        let message = "the lost partitions have changed; review them with `cartwheel cluster status`";
        return Err(AdminError::new(AdminErrorKind::Changed, message));
    }

    let Some(changes) = cluster.acceptance_of_loss() else {
        let message = "some lost partitions have no living home yet; try again after the membership change";
        return Err(AdminError::new(AdminErrorKind::Moving, message));
    };
    Ok(AdminOp::SetMetadata { changes, base: None })
}
