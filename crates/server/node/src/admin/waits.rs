//! What a ring change is waiting for, as `cartwheel cluster transfers` and the status page say it.

use crate::admin::cluster::{ClusterReport, Liveness, MemberReport, MemberState, RingPhase};
use crate::admin::report::Report;

/// The remedies for a change that waits for disk space.
pub const MORE_SPACE: &str =
    "to get more space: enlarge these disks, `join` another node and `commit`, or `cancel` the change";

/// One thing that has yet to happen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wait {
    pub text: String,
    /// Whether it needs an operator.
    pub is_stuck: bool,
}

/// Returns what the cluster is waiting for at an active `member`, which has no `report` if it does not answer.
pub fn at_member(cluster: &ClusterReport, member: &MemberReport, report: Option<&Report>) -> Option<Wait> {
    let name = &member.name;
    let ring = &cluster.ring;
    let handoff_open = report.map_or(0, |report| report.handoff_open);
    let is_leaving = member.status == MemberState::Leaving;
    let stuck = |text| Some(Wait { text, is_stuck: true });

    if let Some(text) = absence(cluster, member, report) {
        return stuck(text);
    }

    let text = if !member.knows_ring {
        format!("{name} has not confirmed epoch {}", ring.epoch)
    } else if member.transfers.done < member.transfers.all {
        format!(
            "{name} has fetched {} of {} partitions",
            member.transfers.done, member.transfers.all
        )
    } else if handoff_open == 1 {
        format!("{name} has 1 partition to scan")
    } else if handoff_open > 1 {
        format!("{name} has {handoff_open} partitions to scan")
    } else if is_leaving && is_indispensable(cluster, name) {
        return stuck(format!(
            "{name} cannot leave, because fewer than n = {} members would remain: `join` another node",
            ring.n
        ));
    } else if is_leaving {
        format!("{name} has not left yet")
    } else if !report.is_none_or(is_idle) {
        format!("{name} is still working")
    } else {
        return None;
    };
    Some(Wait {
        text,
        is_stuck: false,
    })
}

/// Says that a node's disk is full, if it is.
pub fn full_disk(report: &Report) -> Option<String> {
    let disk = report.disk?;
    (disk.free_bytes < disk.needed_bytes)
        .then(|| format!("the disk of {} is full, so it refuses writes", report.about.node))
}

pub fn is_idle(report: &Report) -> bool {
    report.fetches == 0 && report.handoff_open == 0 && (report.membership_idle || !report.serves)
}

fn absence(cluster: &ClusterReport, member: &MemberReport, report: Option<&Report>) -> Option<String> {
    let name = &member.name;

    // A cancellation waits for the added nodes to hand over their copies.
    let alternative = if cluster.ring.phase == RingPhase::Copying && is_home(cluster, name) {
        ", or `cancel` the change"
    } else {
        ""
    };

    // A member without a report may still be running, in which case the other members see it as alive.
    if report.is_none() && !member.seen.is_alive() {
        let remedy = remedy_for_dead(cluster, name);
        Some(format!("{name} does not answer: start it{alternative}; {remedy}"))
    } else if member.seen == Liveness::Down {
        Some(format!(
            "{name} is running but unreachable from other members: check the network between \
             them{alternative}"
        ))
    } else {
        None
    }
}

/// Names the commands that end the wait for a member that will not return.
pub(crate) fn remedy_for_dead(cluster: &ClusterReport, name: &str) -> String {
    let others = staying(cluster).filter(|member| member.name != name);
    let commands = if others.count() >= usize::from(cluster.ring.n) {
        "`remove` it and `commit`".to_owned()
    } else {
        format!("start another node, `replace {name} NEW --dead` and `commit`")
    };
    format!("if it is dead, {commands}, which loses any writes that only it has")
}

/// Returns whether the ring keeps `name` for lack of other members, as after two concurrent leaves.
fn is_indispensable(cluster: &ClusterReport, name: &str) -> bool {
    cluster.ring.phase == RingPhase::Settled
        && is_home(cluster, name)
        && staying(cluster).count() < usize::from(cluster.ring.n)
}

fn is_home(cluster: &ClusterReport, name: &str) -> bool {
    cluster.ring.homes.iter().flatten().any(|home| home == name)
}

fn staying(cluster: &ClusterReport) -> impl Iterator<Item = &MemberReport> {
    cluster
        .members
        .iter()
        .filter(|member| member.status == MemberState::Member)
}
