//! Finds out why a node still refuses the request of an operator.

use cartwheel_core::AdminOp;
use cartwheel_core::membership::PlanError;

use super::custody::destroys;
use super::trail::{Event, Trail, strikes};
use super::{Cause, members, obstacles};
use crate::explanation::trace::Lane;
use crate::explanation::trace::recording::StepKind;
use crate::internal::Fault;

/// Adds nothing unless the last request of an operator after `faults_end` was refused.
pub fn refusal(trail: &Trail, faults_end: &Event, cause: &mut Cause) -> Option<()> {
    let reply = trail.after(faults_end).rfind(|it| it.what == StepKind::Operator)?;
    let error = reply.refusal()?;
    let command = trail.before(reply).filter(|it| it.lane == reply.lane).find_map(Event::command)?;
    let mut faults =
        trail.events.iter().filter(|it| it.fault().is_some_and(|fault| asks_for(fault, command)));
    let only = faults.next().filter(|_| faults.next().is_none());
    let action = match command {
        AdminOp::Stage { node, .. } => format!("stage a change of {node}"),
        AdminOp::Commit { .. } => "commit the staged changes".into(),
        AdminOp::StageN { n } => format!("raise N to {n}"),
        AdminOp::Cancel { .. } => "cancel the change".into(),
        AdminOp::Clear | AdminOp::Plan => "change the plan".into(),
        _ => "change properties".into(),
    };
    let purpose = cause.blame_with(" for", only);
    cause.note("operator");
    cause.tell(
        reply,
        format!(
            "At {}, {} still refused to {action}, as an operator kept asking{purpose}: {error}",
            reply.at(),
            reply.lane
        ),
    );
    let PlanError::UnknownNode(unknown) = error else { return Some(()) };
    let unknown = Lane::of(*unknown);
    let last = trail.before(faults_end).next()?;
    if let Some(end) = trail
        .fault(.., |fault| destroys(fault) && strikes(fault, unknown))
        .filter(|_| trail.down_at(reply, unknown).is_some())
    {
        let name = cause.blame(end);
        cause.tell(end, format!("{unknown} had ceased to exist through {name}"));
    } else if let Some(obstacle) = obstacles::between_nodes(trail, (reply.lane, unknown), last) {
        let predicate = obstacle.predicate(cause);
        cause.tell(obstacle.event, format!("Before the faults ended, {unknown} {predicate}"));
    } else if !trail.events.iter().any(|it| it.lane == unknown && it.what == StepKind::Up) {
        cause.say(format!("No join or replacement had started {unknown}"));
    }
    Some(())
}

/// Returns whether an operator who has the task of `fault` may send `command`.
fn asks_for(fault: &Fault, command: &AdminOp) -> bool {
    match command {
        AdminOp::Stage { node, .. } => {
            members::changes_members(fault)
                && fault.nodes().first().is_some_and(|first| u64::from(*first) == node.0)
        }
        AdminOp::StageN { .. } => matches!(fault, Fault::RaiseN { .. }),
        AdminOp::Cancel { .. } => matches!(fault, Fault::Cancel { .. }),
        AdminOp::Clear | AdminOp::Plan | AdminOp::Commit { .. } => members::changes_members(fault),
        AdminOp::SetProps { .. } | AdminOp::ResetProps { .. } => members::sets_props(fault),
        _ => matches!(fault, Fault::SetType { .. }),
    }
}
