//! Checks that reject changes that the core considers risky.

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::{Cluster, Plan, RemovalRisks, RollCall};
use cartwheel_driver::State;

use crate::admin::cluster::Names;
use crate::admin::error::{AdminError, AdminErrorKind};
use crate::admin::standings::Standings;

/// Rejects a plan that a node's configuration does not allow. Unless forced, also rejects one
/// that may lose data or split the cluster, or that must wait for an unreachable node.
pub(super) fn check_commit(
    state: &State,
    plan: &Plan,
    standings: &Standings,
    is_forced: bool,
) -> Result<(), AdminError> {
    let cluster = state.node.status().cluster();
    let participants = cluster.participants(plan);
    if participants.iter().any(|node| !cluster.is_active(*node)) {
        check_founders(cluster, &participants, standings)?;
    }
    if is_forced {
        return Ok(());
    }

    let abandoned = cluster.abandoned_partitions(plan);
    check_removal(cluster, &plan.dead(), abandoned, &standings.roll)?;

    let awaited = cluster.awaited_by_commit(plan, &unreachable(state));
    if awaited.is_empty() {
        return Ok(());
    }
    let stopped = Names(cluster).all(&awaited).join(", ");
    let message = format!(
        "the change cannot finish without {stopped}, which this node cannot reach; \
        start it or repair the network, or `clear` the plan; if it is dead, stage `remove` or `replace --dead`, which loses any \
        writes that only it has; with --force, the change waits for it"
    );
    Err(AdminError::new(AdminErrorKind::Stopped, message))
}

/// Rejects a cancellation that must wait for an unreachable node. Unless forced, also rejects one that may
/// lose data or split the cluster.
pub(super) fn check_cancel(
    state: &State,
    dead: &[NodeId],
    roll: &RollCall,
    is_forced: bool,
) -> Result<(), AdminError> {
    let cluster = state.node.status().cluster();
    if !is_forced {
        check_removal(cluster, dead, 0, roll)?;
    }

    let awaited = cluster.awaited_by_cancel(dead, &unreachable(state));
    if awaited.is_empty() {
        return Ok(());
    }
    let stopped = Names(cluster).all(&awaited).join(", ");
    let message = format!(
        "{stopped} would have to hand over its copies, but this node cannot reach it; \
         start it, or name it with --dead, which loses any writes that only it has"
    );
    Err(AdminError::new(AdminErrorKind::Stopped, message))
}

pub(super) fn unreachable(state: &State) -> Vec<NodeId> {
    state
        .node
        .status()
        .unreachable(|node| state.peers.has_failed(node))
}

/// Checks that declaring the nodes `dead` has no risk beyond their own last writes. The error names all risks,
/// because `--force` accepts them all.
fn check_removal(
    cluster: &Cluster,
    dead: &[NodeId],
    abandoned: usize,
    roll: &RollCall,
) -> Result<(), AdminError> {
    let RemovalRisks {
        alive,
        lacks_majority,
    } = cluster.risks_of_removal(dead, roll);

    let mut risks = Vec::new();
    if !alive.is_empty() {
        let names = Names(cluster).all(&alive).join(", ");
        let risk = format!(
            "members that are still running would be declared dead: {names}. To keep their data, use `leave`, \
             or `replace` or `cancel` without --dead"
        );
        risks.push((AdminErrorKind::Alive, risk));
    }
    if lacks_majority {
        let members = cluster.active().count();
        let answered = cluster
            .active()
            .filter(|node| roll.answered.contains(node))
            .count();
        let risk = format!(
            "only {answered} of {members} members answer, so the others may be running beyond a network split, \
             and the cluster would stay in two parts. Repair the network, or ask a node on the larger side"
        );
        risks.push((AdminErrorKind::NoMajority, risk));
    }
    if abandoned > 0 {
        let risk = format!(
            "the only copies of {abandoned} partitions, or of their keys in a bucket whose n_val is or was lower, would be \
             given up. Keep or restart one of the homes of each"
        );
        risks.push((AdminErrorKind::LastCopy, risk));
    }

    let Some((kind, _)) = risks.first() else {
        return Ok(());
    };
    let list = Vec::from_iter(risks.iter().map(|(_, risk)| risk.as_str())).join("; also, ");
    let message = format!("nothing was changed: {list}. This cannot be undone, so it needs --force");
    Err(AdminError::new(kind.clone(), message))
}

/// Checks that none of the future `members` could found a cluster without the others.
fn check_founders(cluster: &Cluster, members: &[NodeId], standings: &Standings) -> Result<(), AdminError> {
    let names = Names(cluster).all(members);
    for (node, name) in members.iter().zip(&names) {
        if let Some(founders) = standings.founders.get(node)
            && let Err(error) = founders.check(name, &names)
        {
            let message = format!("{error}, and commit again; {name} needs no restart");
            return Err(AdminError::new(AdminErrorKind::TooFewFounders, message));
        }
    }
    Ok(())
}
