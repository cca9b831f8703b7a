//! Descriptions of the work that must finish before the cluster can converge.

use std::collections::BTreeSet;
use std::iter;

use cartwheel_core::Status;
use cartwheel_core::id::NodeId;
use cartwheel_core::membership::MemberStatus;
use cartwheel_core::message::{MembershipMessage, Message, ReplicaMessage};
use cartwheel_core::time::WallTime;

use self::WorkKind::{Expiry, Other, Storage};
use crate::oracles::membership::ring_converge::must_postpone_leave;
use crate::scenario::file::ScenarioFile;
use crate::util::index::NodeIndex;
use crate::util::words::{counted, seconds};
use crate::world::event_queue::{Event, EventQueue};
use crate::world::nodes::Nodes;
use crate::world::nodes::process::Process;

pub struct Work {
    pub kind: WorkKind,
    pub description: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum WorkKind {
    /// A node's requests to its store.
    Storage,
    /// Values that will expire, or retained tombstones.
    Expiry,
    Other,
}

impl Work {
    pub fn other(description: impl Into<String>) -> Self {
        Self {
            kind: WorkKind::Other,
            description: description.into(),
        }
    }
}

/// Describes the pending work lazily, because most callers only ask whether there is any.
pub fn work_in_cluster(
    scenario: &ScenarioFile,
    queue: &EventQueue,
    nodes: &Nodes,
) -> impl Iterator<Item = Work> {
    let of_nodes = nodes
        .existing_processes()
        .flat_map(|(process, node)| work_of(scenario, queue, nodes, process, node));
    // This check comes last, because it is the slowest.
    let disagree = iter::once_with(|| {
        (!nodes.cluster_states_agree()).then(|| "nodes disagree on the cluster's state".to_owned())
    })
    .flatten();
    of_nodes.chain(changes_in_flight(queue, nodes).chain(disagree).map(Work::other))
}

/// Describes the in-flight messages that can still change data or membership. Their senders may have long
/// forgotten them.
fn changes_in_flight(queue: &EventQueue, nodes: &Nodes) -> impl Iterator<Item = String> {
    let scheduled = queue.iter().filter_map(|(due_ns, event)| {
        let (what, to) = match event {
            Event::Request { node, .. } => ("a client's request", *node),
            Event::Deliver {
                from, to, message, ..
            } => (change_in(nodes, *from, *to, message)?, *to),
            _ => return None,
        };
        let is_received = !nodes[to].is_gone();
        is_received.then(|| format!("{what} is in flight to {to} until {}", seconds(due_ns)))
    });

    let queued = nodes.links.iter().flat_map(|links| links.messages());
    let on_links = queued.filter_map(|((from, to), message)| {
        let what = change_in(nodes, from, to, message)?;
        let is_received = !nodes[to].is_gone();
        is_received.then(|| format!("{what} is on the link from {from} to {to}"))
    });
    scheduled.chain(on_links)
}

/// Describes `message`, if it can change data or membership.
fn change_in(nodes: &Nodes, from: NodeIndex, to: NodeIndex, message: &Message) -> Option<&'static str> {
    match message {
        Message::Forward(_) => Some("a forwarded put"),
        Message::Replica(ReplicaMessage::Write { .. }) => Some("the state of a key"),
        Message::Reap(_) => Some("a message about tombstones"),
        // A node ignores the state of a former member, which may keep sending it forever.
        Message::Membership(MembershipMessage::State { .. }) => {
            let is_ignored = nodes[to]
                .status()
                .is_some_and(|status| status.cluster().is_gone(from.id()));
            (!is_ignored).then_some("the state of the cluster")
        }
        _ => None,
    }
}

/// Counts the running members that this member's failure detector still considers failed.
fn misjudged_members(nodes: &Nodes, status: &Status<'_>) -> usize {
    let is_live =
        |node: &NodeId| status.cluster().is_active(*node) && !nodes[NodeIndex::from_id(*node)].is_gone();
    let failed: BTreeSet<NodeId> = status
        .suspected()
        .into_iter()
        .chain(status.down())
        .filter(is_live)
        .collect();
    if is_live(&status.node()) { failed.len() } else { 0 }
}

/// Returns the wall time that `process` will use shortly before the convergence deadline. A node that had
/// reason to doubt the time may assign a later expiry.
fn wall_time_near_deadline(
    scenario: &ScenarioFile,
    queue: &EventQueue,
    nodes: &Nodes,
    process: &Process,
) -> WallTime {
    let settle_ns = scenario.settle.ns();
    let end_ns = scenario
        .duration
        .ns()
        .saturating_add(settle_ns - settle_ns / 8)
        .max(queue.now());
    if !process.config.compares_clocks {
        return process.clock.read(end_ns).wall;
    }

    // A node that compares clocks uses a time that a majority of them have reached.
    let mut times: Vec<WallTime> = nodes
        .remaining()
        .map(|other| other.clock.read(end_ns).wall)
        .collect();
    times.sort_unstable();
    times[(times.len() - 1) / 2]
}

fn reaps(scenario: &ScenarioFile, process: &Process) -> bool {
    // Nodes reap a tombstone once all homes have it. A node that has left can still have some on a stale
    // copy of its disk.
    let cluster = &scenario.cluster;
    !cluster.reap_after.is_zero() && cluster.anti_entropy && !process.is_gone()
}

/// Returns whether `node` has values that expire, or tombstones whose retention ends, before the deadline.
fn awaits_expiry(
    scenario: &ScenarioFile,
    queue: &EventQueue,
    nodes: &Nodes,
    node: NodeIndex,
    status: &Status<'_>,
) -> bool {
    let process = &nodes[node];
    if process.config.expiry_interval.is_none() || process.is_gone() {
        return false;
    }

    // A tombstone may be retained several times over, so the run waits for it only if the retention is a
    // small part of `settle`.
    let retention = process.config.tombstone_retention;
    let is_brief = retention.is_some_and(|retention| retention <= scenario.settle.duration() / 8);
    let awaits_retained = reaps(scenario, process) && is_brief;

    let end = wall_time_near_deadline(scenario, queue, nodes, process);
    let retention_us = retention.unwrap_or_default().as_micros() as u64;
    let stamped_by = WallTime(end.0.saturating_sub(retention_us));
    let due = process.disk.scan_expired(end, stamped_by, u32::MAX);
    due.records.iter().any(|(key, state)| {
        state.is_found() || (awaits_retained && status.cluster().ring.is_home(node.id(), key.token(), 1))
    })
}

fn work_of(
    scenario: &ScenarioFile,
    queue: &EventQueue,
    nodes: &Nodes,
    process: &Process,
    node: NodeIndex,
) -> Vec<Work> {
    let Some(status) = process.status() else {
        return vec![Work::other(format!("{node} is down"))];
    };

    let tombstones = if reaps(scenario, process) {
        process.disk.tombstones.len()
    } else {
        0
    };
    let misjudged = misjudged_members(nodes, &status);
    let hints_counted = status.hints().iter().map(|(_, total)| total.keys as usize).sum();

    let mut work = Vec::new();
    let mut add = |kind, count, noun, suffix| {
        if count > 0 {
            let things = counted(count, noun);
            let description = format!("{node} has {things}{suffix}");
            work.push(Work { kind, description });
        }
    };
    add(Other, process.disk.hints(), "hint", "");
    // This total must also be zero: a node cannot leave the cluster while it counts any hints.
    add(Other, hints_counted, "hint", " by its own count");
    add(Other, status.requests_running(), "request", "");
    add(Storage, status.storage_in_flight(), "request", " for its store");
    add(Other, status.fetches(), "exchange", " to fetch missing data");
    add(Other, status.handoff_open(), "partition", " to hand off");
    add(Other, status.rebuilding(), "record", " to rebuild");
    add(Other, tombstones, "tombstone", "");
    add(
        Other,
        misjudged,
        "live member",
        " that it suspects or considers down",
    );

    if awaits_expiry(scenario, queue, nodes, node, &status) {
        work.push(Work {
            kind: Expiry,
            description: format!("{node} has values that will expire, or retained tombstones"),
        });
    }
    if !status.membership_idle() {
        work.push(Work::other(format!("{node} has pending membership updates")));
    }
    let is_leaving = status.cluster().status(status.node()) == Some(MemberStatus::Leaving);
    if is_leaving && !must_postpone_leave(status.cluster(), status.node()) {
        work.push(Work::other(format!("{node} has not left yet")));
    }
    work
}
