//! The read-only view of a node.

use alloc::vec::Vec;

use super::Node;
use crate::background::BackgroundStatus;
use crate::bucket::{Bucket, EffectiveProps};
use crate::id::NodeId;
use crate::import;
use crate::key::Key;
use crate::membership::{BootId, Cluster, ClusterDigest, IgnoredSwimMessages, NotReadyReason};
use crate::replica::HintTotal;
use crate::ring::RingVersion;
use crate::time::{Instant, Now};

/// A read-only view of a node, for monitoring and tests. It borrows the node and copies nothing.
#[derive(Clone, Copy, Debug)]
pub struct Status<'a> {
    node: &'a Node,
}

impl<'a> Status<'a> {
    pub(super) fn new(node: &'a Node) -> Self {
        Self { node }
    }

    /// Returns the id that [`Config::node`](crate::Config::node) gave this node.
    pub fn node(&self) -> NodeId {
        self.node.env.config.node
    }

    /// Returns how often the wall clock has jumped since the start, or the machine has slept. When the number rises, the
    /// node needs new [readings](crate::ClockReading) of all peers.
    pub fn clock_jumps(&self) -> u64 {
        self.node.env.clocks.jumps
    }

    /// Returns whether new client requests would wait for [readings](crate::ClockReading).
    pub fn awaits_clocks(&self, now: Now) -> bool {
        self.node.env.awaits_clocks(now)
    }

    /// Returns whether the request of `call` has not begun, because it waits for the node's start or for readings.
    pub fn is_waiting(&self, call: crate::id::CallId) -> bool {
        self.node.machines.waiting_clients.iter().any(|waiting| waiting.request.call == call)
    }

    /// Returns the cluster's state as this node knows it: members, ring, staged changes and properties.
    pub fn cluster(&self) -> &'a Cluster {
        &self.node.env.cluster
    }

    /// Returns a hash of the cluster's state. Nodes with the same digest know the same members, ring and properties.
    pub fn cluster_digest(&self) -> ClusterDigest {
        self.node.env.cluster_digest
    }

    /// Returns the properties that apply in `bucket` where a request does not set its own.
    pub fn effective_props(&self, bucket: &Bucket) -> EffectiveProps {
        self.cluster().effective_props_of(bucket, &self.node.env.config.effective_props())
    }

    /// Returns the properties that apply to `key`: its bucket's, or else its type's, or else the node's settings.
    pub fn effective_props_of_key(&self, key: &Key) -> EffectiveProps {
        self.cluster().effective_props(key, &self.node.env.config.effective_props())
    }

    /// Returns the effective properties of the buckets of a type that set none themselves.
    pub fn effective_props_of_type(&self, name: &[u8]) -> EffectiveProps {
        self.cluster().effective_props_of_type(name, &self.node.env.config.effective_props())
    }

    /// Call this before the get of an import, so that a write which the get misses is later than `now`.
    pub fn import_target(&self, key: &Key, now: Now) -> import::Target {
        import::Target {
            policy: self.effective_props_of_key(key).policy,
            now: self.node.env.cluster_time(now).for_reads,
            fence: self.cluster().fence,
            stores: self
                .cluster()
                .members
                .iter()
                .flat_map(|(_, member)| member.boots.keys().copied())
                .collect(),
            was_reaped_lately: self.node.env.write_barrier.may_have_reaped(
                key,
                4 * self.node.env.config.request_timeout,
                now.monotonic,
            ),
            has_suspected_home: self.homes_among(key, &[self.suspected(), self.down()].concat()) > 0,
        }
    }

    /// Counts the homes of `key` among `nodes`, such as those of [`Answer::by`](crate::Answer::by).
    pub fn homes_among(&self, key: &Key, nodes: &[NodeId]) -> u8 {
        let n = self.effective_props_of_key(key).n.min(self.cluster().homes_per_get());
        let list = self.cluster().ring.preference_list(key.token(), n);
        list.homes().iter().map(|home| u8::from(nodes.contains(home))).sum()
    }

    /// Returns why this node has just sent a read or a write with the number `op` to a replica.
    pub fn purpose_of(&self, op: crate::id::OpId) -> crate::Purpose {
        self.node.env.peer_requests.purpose(op)
    }

    /// Returns whether this node accepts client requests. For that, it must take part and be an active member.
    pub fn serves(&self) -> bool {
        self.node.machines.gossip.serves(&self.node.env, &self.node.startup)
    }

    /// Returns the reason why this node does not take part in the cluster at the time `now`, or `None` if it does. A
    /// node can take part without being an active member.
    pub fn held_back(&self, now: Instant) -> Option<NotReadyReason> {
        self.node.startup.not_ready_reason(&self.node.env, now)
    }

    /// Returns what the driver must send when it connects to a peer. Each start of the node changes it.
    pub fn boot_id(&self) -> BootId {
        BootId { store: self.node.env.boot.store, life: self.node.env.boot.life() }
    }

    /// Returns the oldest ring version that this node or one of its unanswered requests uses.
    pub fn oldest_ring(&self) -> RingVersion {
        let current = self.cluster().ring.version();
        self.node.machines.oldest_ring().map_or(current, |oldest| oldest.min(current))
    }

    /// Returns the number of client requests that this node coordinates or forwards.
    pub fn requests_running(&self) -> usize {
        self.node.machines.requests_running()
    }

    /// Counts the listings that this node coordinates. Its scans for other coordinators do not count.
    pub fn listings_running(&self) -> usize {
        self.node.machines.listings.running()
    }

    /// Returns the number of storage requests that this node has sent to the store and still waits for.
    pub fn storage_in_flight(&self) -> usize {
        self.node.env.pending_storage.in_flight()
    }

    /// Returns the time since which updates wait for the store, and it has neither applied nor synced one. Returns
    /// `None` if no update waits.
    pub fn storage_busy_since(&self) -> Option<Instant> {
        self.node.env.pending_storage.busy_since()
    }

    /// Returns the peers that this node suspects, because they did not reply to its requests.
    pub fn suspected(&self) -> Vec<NodeId> {
        self.node.env.liveness.suspected().collect()
    }

    /// Returns the peers from which no message has arrived since this node started.
    pub fn unheard(&self) -> Vec<NodeId> {
        self.node.env.liveness.unheard().collect()
    }

    /// Returns the members that are down, as all members agree.
    pub fn down(&self) -> Vec<NodeId> {
        self.node.machines.failure_detector.down()
    }

    /// Counts the failure detection messages since the start that were malformed or concerned unknown nodes.
    pub fn swim_ignored(&self) -> IgnoredSwimMessages {
        self.node.machines.failure_detector.ignored()
    }

    /// Returns the number of hints for each home, and the bytes of their values.
    pub fn hints(&self) -> Vec<(NodeId, HintTotal)> {
        self.node.env.hint_totals.totals()
    }

    /// Returns the present limit on background work, or `None` if background work is never throttled.
    pub fn background(&self) -> Option<BackgroundStatus> {
        self.node.env.background.status()
    }

    /// Returns whether this node runs no exchange, and has nothing left to fetch from other homes.
    pub fn anti_entropy_idle(&self) -> bool {
        self.node.machines.exchanges.is_idle()
    }

    /// Returns the number of exchanges that this node still has to lead in order to fetch missing data.
    pub fn fetches(&self) -> usize {
        self.node.machines.exchanges.schedule.fetches()
    }

    /// Returns the number of keys that differed in exchanges led by this node, since its start.
    pub fn keys_repaired(&self) -> u64 {
        self.node.machines.exchanges.keys_repaired
    }

    /// Returns the number of records that this node has fetched and stored since its start, as a new home or after a loss.
    pub fn records_fetched(&self) -> u64 {
        self.node.machines.exchanges.records_fetched
    }

    /// Returns the number of partitions that may contain records of other nodes.
    pub fn handoff_open(&self) -> usize {
        self.node.machines.handoff.open()
    }

    /// Returns the number of records that this node has handed over to their homes and deleted, since its start.
    pub fn records_given(&self) -> u64 {
        self.node.machines.handoff.records_given
    }

    /// Returns the number of tombstones that this node has reaped as a home, since its start.
    pub fn reaped(&self) -> u64 {
        self.node.machines.reaper.reaped
    }

    /// Returns the number of damaged records that this node is rebuilding from the states of the other homes.
    pub fn rebuilding(&self) -> usize {
        self.node.machines.rebuilder.running()
    }

    /// Returns the number of partitions that this node is a home of, but has not recovered yet after it lost its disk.
    pub fn recovering(&self) -> usize {
        self.node.env.recovering.len()
    }

    /// Returns whether no hint is waiting for delivery or being delivered, as far as this node knows.
    pub fn hints_idle(&self) -> bool {
        self.node.machines.hints.is_idle()
    }

    /// Returns whether no change of members or ring is in progress, as far as this node knows.
    pub fn membership_idle(&self) -> bool {
        self.node.machines.gossip.is_idle(&self.node.env.cluster, self.node())
    }
}
