//! Runs the second phase: without faults, the cluster must converge until no work is pending and replicas agree.

use std::collections::BTreeSet;
use std::iter;
use std::time::Duration;

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::{ClusterDigest, MemberStatus};
use cartwheel_core::message::{MembershipMessage, Message, ReplicaMessage};
use cartwheel_core::ring::Ring;
use cartwheel_core::time::WallTime;
use cartwheel_core::{Key, Status};

use super::{Event, Process, Simulator};
use crate::views::words::seconds;

pub(super) const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Nodes read their disks at fixed intervals, for example to find old tombstones. If a check meets nothing but such reads, the
/// next one comes later by this time. Otherwise, all checks could meet them.
const CHECK_SHIFT: Duration = Duration::from_micros(1_700);

const STORAGE_REQUESTS: &str = "storage requests";

/// The number of keys to read after each check, in scenarios where only read repair can make the homes converge.
pub(super) const KEYS_PER_CHECK: u64 = 10;

impl Simulator<'_> {
    /// Checks whether the cluster has converged, and does the next step towards the end of the run.
    pub(super) fn check_convergence(&mut self) {
        let cluster = &self.scenario.cluster;
        let needs_reads = cluster.read_repair && !cluster.anti_entropy;
        let mut interval = CHECK_INTERVAL;
        if self.meter.converged_ns.is_none() && self.clients.is_quiet() && self.all_keys_agree() {
            self.meter.converged_ns = Some(self.now);
        }
        if self.rest.has_begun() {
            self.continue_rest();
        } else if self.pending_work().next().is_none() {
            self.report_drained();
            if self.homes_agree() && self.finish_application() && self.finish_listings() {
                self.begin_rest();
            } else if needs_reads {
                self.read_keys(KEYS_PER_CHECK);
            }
        } else if self.pending_work().all(|work| work.ends_with(STORAGE_REQUESTS)) {
            interval += CHECK_SHIFT;
        }
        if !self.converged {
            self.schedule(interval.as_nanos() as u64, Event::CheckConvergence);
        }
    }

    pub(super) fn homes_agree(&self) -> bool {
        !self.scenario.cluster.converges() || self.all_keys_agree()
    }

    fn all_keys_agree(&self) -> bool {
        let ring = self.latest_ring();
        self.clients.keys().iter().all(|key| self.homes_agree_on(&ring, key))
    }

    pub(super) fn homes_agree_on(&self, ring: &Ring, key: &Key) -> bool {
        let mut states = self.home_states(ring, key).map(|(_, state)| state);
        states.next().is_none_or(|first| states.all(|state| first.is_same_set(state)))
    }

    /// Describes everything that must end before the cluster can have converged, in a few words each.
    pub(super) fn pending_work(&self) -> impl Iterator<Item = String> {
        let users = [
            ("clients wait", self.clients.is_quiet() && !self.is_application_busy()),
            ("operators wait", self.operator.is_idle()),
        ];
        let waiting = users.into_iter().filter(|(_, is_idle)| !is_idle).map(|(what, _)| what.to_owned());
        let existing = self.processes.iter().zip(1..).filter(|(process, _)| process.exists);
        let nodes = existing.flat_map(|(process, node)| self.work_of(process, node));
        // This check comes last, because it is the slowest.
        let disagree = iter::once_with(|| self.cluster_states_agree())
            .filter(|agree| !agree)
            .map(|_| "nodes disagree on the cluster's state".to_owned());
        waiting.chain(nodes).chain(self.changes_under_way()).chain(disagree)
    }

    /// Describes the messages that can still change data or members. Their senders may have forgotten them long ago.
    fn changes_under_way(&self) -> impl Iterator<Item = String> {
        self.queue.iter().filter_map(|(due_ns, event)| {
            let (what, to) = match event {
                Event::Request { node, .. } => ("a client's request", node),
                Event::Deliver { to, message, .. } => match message {
                    Message::Forward(_) => ("a forwarded put", to),
                    Message::Replica(ReplicaMessage::Write { .. }) => ("the state of a key", to),
                    Message::Reap(_) => ("a message about tombstones", to),
                    Message::Membership(MembershipMessage::State { .. }) => ("the state of the cluster", to),
                    _ => return None,
                },
                _ => return None,
            };
            let is_received = !self.processes[*to as usize].is_gone();
            is_received.then(|| format!("{what} is on its way to n{} until {}", to + 1, seconds(due_ns)))
        })
    }

    /// Counts the running members that the failure detector of a member still takes for failed.
    fn misjudged_members(&self, status: &Status<'_>) -> usize {
        let is_live = |node: &NodeId| {
            status.cluster().is_active(*node) && !self.processes[node.0 as usize - 1].is_gone()
        };
        let failed: BTreeSet<NodeId> =
            status.suspected().into_iter().chain(status.down()).filter(is_live).collect();
        if is_live(&status.node()) { failed.len() } else { 0 }
    }

    fn work_of(&self, process: &Process, node: u32) -> impl Iterator<Item = String> + use<> {
        let counts = process.status().map(|status| {
            let cluster = &self.scenario.cluster;
            // Nodes remove a tombstone once all homes have it. A node that has left can have some on an old copy of its disk.
            let reaps = !cluster.reap_after.is_zero() && cluster.anti_entropy && !process.is_gone();
            let will_expire = || {
                let has_sweeper = self.scenario.expiry.is_some() && !process.is_gone();
                has_sweeper && !process.disk.scan_expired(WallTime(u64::MAX), 1).records.is_empty()
            };
            [
                ("hints", process.disk.hints()),
                // This total must be zero, too: a node cannot leave the cluster while it counts hints.
                ("hints by its own count", status.hints().iter().map(|(_, total)| total.keys as usize).sum()),
                ("requests", status.requests_running()),
                (STORAGE_REQUESTS, status.storage_in_flight()),
                ("exchanges to fetch missing data", status.fetches()),
                ("partitions to hand over", status.handoff_open()),
                ("records to mend", status.rebuilding()),
                ("tombstones", if reaps { process.disk.tombstones.len() } else { 0 }),
                ("or more values that will expire", usize::from(will_expire())),
                ("pending membership updates", usize::from(!status.membership_idle())),
                (
                    "unfinished departures",
                    usize::from(status.cluster().status(status.node()) == Some(MemberStatus::Leaving)),
                ),
                ("live members that it suspects or considers down", self.misjudged_members(&status)),
            ]
        });
        let down = counts.is_none().then(|| format!("n{node} is down"));
        let work = counts.into_iter().flatten().filter(|(_, count)| *count > 0);
        down.into_iter().chain(work.map(move |(what, count)| format!("n{node} has {count} {what}")))
    }

    pub(super) fn cluster_states_agree(&self) -> bool {
        // Nodes that have left the cluster get no updates of its state any more.
        let members = self.processes.iter().filter_map(Process::status).filter(|status| {
            let own = status.cluster().status(status.node());
            own.is_some_and(|own| !own.is_gone())
        });
        let digests: BTreeSet<ClusterDigest> = members.map(|status| status.cluster_digest()).collect();
        digests.len() <= 1
    }
}
