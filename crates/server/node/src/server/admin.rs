//! Operators' changes: their validation and conversion for the core, and the responses to them.

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::{Cluster, NotReadyReason, PlanError};
use cartwheel_core::{AdminOp, AdminReply};
use cartwheel_driver::State;
use tokio::sync::oneshot;

use super::Server;
use super::plans::{check_cancel, check_commit};
use crate::admin::cluster::{
    AdminAnswer, CancelRequest, ChangeReport, CommitRequest, ForcedStart, Names, fingerprint,
    lost_partitions, refusal,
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

pub(crate) fn submit(server: &mut Server, op: OperatorOp, answer: AdminSender) {
    if server.admin_calls_running() >= CALLS_MAX {
        let message = format!("{CALLS_MAX} admin requests are in progress; try again later");
        drop(answer.send(Err(AdminError::new(AdminErrorKind::Overloaded, message))));
        return;
    }

    match to_admin_op(&server.state, op) {
        Ok((op, staged)) => server.administer(op, move |state, reply| {
            drop(answer.send(response(state, reply, staged.as_ref())));
        }),
        Err(refused) => drop(answer.send(Err(refused))),
    }
}

/// Validates `op`, and converts it for the core. Also returns the change that it stages, if any.
fn to_admin_op(state: &State, op: OperatorOp) -> Result<(AdminOp, Option<ChangeReport>), AdminError> {
    let status = state.node.status();
    let cluster = status.cluster();
    Ok(match op {
        OperatorOp::Stage(report) => {
            let (node, change) = report.to_change(cluster)?;
            (AdminOp::Stage { node, change }, Some(report))
        }
        OperatorOp::Core(op) => (op, None),
        // A node that is not serving cannot do these. Ask the core for the plan instead, which changes
        // nothing, so that the operator gets the core's reason for refusing.
        OperatorOp::Commit(..) | OperatorOp::Cancel(..) | OperatorOp::AcceptLoss(_) if !status.serves() => {
            (AdminOp::Plan, None)
        }
        OperatorOp::Commit(request, standings) => (commit_op(state, request, &standings)?, None),
        OperatorOp::AcceptLoss(partitions) => (accept_loss(cluster, &partitions)?, None),
        OperatorOp::Cancel(request, standings) => (cancel_op(state, &request, &standings)?, None),
    })
}

fn commit_op(state: &State, request: CommitRequest, standings: &Standings) -> Result<AdminOp, AdminError> {
    let cluster = state.node.status().cluster();
    let plan = cluster.plan().map_err(|error| refusal(cluster, &error, None))?;
    if request.plan.is_some_and(|shown| fingerprint(&plan) != shown) {
        return Err(refusal(cluster, &PlanError::Changed, None));
    }

    check_commit(state, &plan, standings, request.force)?;
    Ok(AdminOp::Commit { shown: Some(plan) })
}

fn cancel_op(state: &State, request: &CancelRequest, standings: &Standings) -> Result<AdminOp, AdminError> {
    let cluster = state.node.status().cluster();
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
    check_cancel(state, &dead, &standings.roll, request.force)?;
    Ok(AdminOp::Cancel { dead })
}

/// `staged` is the change that the request has staged, for the wording of an error.
fn response(
    state: &State,
    reply: AdminReply,
    staged: Option<&ChangeReport>,
) -> Result<AdminAnswer, AdminError> {
    let status = state.node.status();
    let cluster = status.cluster();
    let refused = |error: PlanError| refusal(cluster, &error, staged);
    let has_staged_changes = !cluster.staged.value.is_empty() || cluster.staged_n().is_some();
    let response = match reply.result {
        // Tell the operator if something keeps the staged changes from being committed.
        Ok(None) if has_staged_changes => {
            let problem = cluster.plan().err().map(refused);
            Ok(AdminAnswer::of(cluster, None, problem))
        }
        Ok(plan) => Ok(AdminAnswer::of(cluster, plan.as_ref(), None)),
        Err(error) => Err(refused(error)),
    };
    let unreached = Names(cluster).all(&reply.unreached);
    response.map(|answer| AdminAnswer { unreached, ..answer })
}

/// Returns what a forced start would do, or why this node needs none.
pub(crate) fn forced_start(state: &State) -> Result<ForcedStart, AdminError> {
    let refusal = |why: &str| {
        Err(AdminError::new(
            AdminErrorKind::NothingToDo,
            format!("nothing was forced: {why}"),
        ))
    };
    let names = |nodes: Vec<NodeId>| nodes.into_iter().map(|node| state.peers.name(node)).collect();
    let (without, is_stale) = match state.node.status().held_back(state.now.monotonic) {
        None => return refusal("this node is not waiting; name the one that is with --node"),
        Some(reason) if !reason.can_be_forced() => {
            return refusal(
                "this node waits for something else; `cartwheel cluster status` shows what each waits for",
            );
        }
        Some(NotReadyReason::Unconfirmed { awaited }) => (names(awaited), false),
        Some(NotReadyReason::OldCopy { awaited }) => (names(awaited), true),
        Some(_) => (Vec::new(), true),
    };
    Ok(ForcedStart {
        node: state.peers.name(state.node.status().node()),
        without,
        is_stale,
    })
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
