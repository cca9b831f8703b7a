//! The rule for a node that keeps refusing an operator's request.

use cartwheel_core::AdminOp;
use cartwheel_core::membership::PlanError;

use super::custody::destroys;
use super::trail::{Event, Trail, hits};
use super::{Cause, members, obstacles};
use crate::scenario::faults::{Fault, FaultKind};
use crate::trace::Lane;
use crate::trace::recording::StepKind;

/// Explains the refusal of the last operator request after `faults_end`. Adds nothing if that request was not
/// refused. Like all rules, returns `None` if it does not apply or cannot finish its explanation.
pub fn refusal(trail: &Trail, faults_end: &Event, cause: &mut Cause) -> Option<()> {
    let reply = trail
        .after(faults_end)
        .rfind(|event| event.what == StepKind::Operator)?;
    let error = reply.refusal()?;
    let command = trail
        .before(reply)
        .filter(|event| event.lane == reply.lane)
        .find_map(Event::command)?;

    let action = describe_command(command);
    let purpose = cause.blame_with(" for", only_fault_behind(trail, command));
    cause.note("operator");
    cause.tell(
        reply,
        format!(
            "At {}, {} still refused to {action}, which an operator kept requesting{purpose}: {error}",
            reply.at(),
            reply.lane
        ),
    );

    match error {
        PlanError::UnknownNode(unknown) => why_unknown(trail, Lane::of(*unknown), reply, faults_end, cause),
        _ => Some(()),
    }
}

fn describe_command(command: &AdminOp) -> String {
    match command {
        AdminOp::Stage { node, .. } => format!("stage a change of {node}"),
        AdminOp::Commit { .. } => "commit the staged changes".into(),
        AdminOp::StageN { n } => format!("raise N to {n}"),
        AdminOp::Cancel { .. } => "cancel the change".into(),
        AdminOp::Clear | AdminOp::Plan => "change the plan".into(),
        _ => "change properties".into(),
    }
}

/// Returns the fault that made the operator send `command`, or `None` unless exactly one can have done so.
fn only_fault_behind<'a>(trail: &'a Trail, command: &AdminOp) -> Option<&'a Event> {
    let mut faults = trail
        .events
        .iter()
        .filter(|event| event.fault().is_some_and(|fault| asks_for(fault, command)));
    match (faults.next(), faults.next()) {
        (Some(fault), None) => Some(fault),
        _ => None,
    }
}

/// Explains why the node that sent `reply` does not know the node `unknown`: that node was destroyed, could
/// not be reached while the faults lasted, or was never started.
fn why_unknown(
    trail: &Trail,
    unknown: Lane,
    reply: &Event,
    faults_end: &Event,
    cause: &mut Cause,
) -> Option<()> {
    let before_faults_end = trail.before(faults_end).next()?;
    let has_started = trail
        .events
        .iter()
        .any(|event| event.lane == unknown && event.what == StepKind::Up);

    if let Some(destruction) = trail.fault(.., |fault| destroys(fault) && hits(fault, unknown))
        && trail.down_at(reply, unknown).is_some()
    {
        let name = cause.blame(destruction);
        cause.tell(
            destruction,
            format!("{unknown} had ceased to exist due to {name}"),
        );
    } else if let Some(obstacle) = obstacles::between_nodes(trail, (reply.lane, unknown), before_faults_end) {
        let predicate = obstacle.predicate(cause);
        cause.tell(
            obstacle.event,
            format!("Before the faults ended, {unknown} {predicate}"),
        );
    } else if !has_started {
        cause.say(format!("No join or replacement had started {unknown}"));
    }
    Some(())
}

/// Returns whether an operator who is carrying out `fault` might send `command`.
fn asks_for(fault: &Fault, command: &AdminOp) -> bool {
    match command {
        AdminOp::Stage { node, .. } => {
            members::changes_members(fault)
                && fault
                    .nodes()
                    .first()
                    .is_some_and(|first| u64::from(*first) == node.0)
        }
        AdminOp::StageN { .. } => matches!(fault.kind, FaultKind::RaiseN { .. }),
        AdminOp::Cancel { .. } => matches!(fault.kind, FaultKind::Cancel { .. }),
        AdminOp::Clear | AdminOp::Plan | AdminOp::Commit { .. } => members::changes_members(fault),
        AdminOp::SetProps { .. } | AdminOp::ResetProps { .. } => members::sets_props(fault),
        _ => matches!(fault.kind, FaultKind::SetType { .. }),
    }
}
