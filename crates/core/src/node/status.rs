//! The read-only view of a node.

use alloc::vec::Vec;

use super::Node;
use crate::env::background::BackgroundStatus;
use crate::env::peer_requests::Purpose;
use crate::env::swim::IgnoredSwimMessages;
use crate::io::config::HintTotal;
use crate::io::import;
use crate::model::bucket::{Bucket, EffectiveProps};
use crate::model::id::{CallId, NodeId, OpId};
use crate::model::key::Key;
use crate::model::membership::{BootId, Cluster, ClusterDigest, MemberStatus, NotReadyReason};
use crate::model::ring::RingVersion;
use crate::model::time::{Instant, Now};

/// A read-only view of a node, for monitoring and tests. It borrows the node and copies nothing.
#[derive(Clone, Copy, Debug)]
pub struct Status<'a> {
    node: &'a Node,
}

impl<'a> Status<'a> {
    pub(super) fn new(node: &'a Node) -> Self {
        Self { node }
    }

    /// Returns this node's ID, as set in [`Config::node`](crate::Config::node).
    pub fn node(&self) -> NodeId {
        self.node.env.config.node
    }

    /// Returns how often the wall clock has jumped, or the machine has been suspended, since the node
    /// started. After each increase, the node needs new [readings](crate::ClockReading) from all peers.
    pub fn clock_jumps(&self) -> u64 {
        self.node.env.clocks.jumps
    }

    /// Returns whether new client requests would wait for [clock readings](crate::ClockReading).
    pub fn awaits_clocks(&self, now: Now) -> bool {
        self.node.env.awaits_clocks(now)
    }

    /// Returns whether the request `call` is queued until the node is ready, or has its clock readings.
    pub fn is_waiting(&self, call: CallId) -> bool {
        self.node
            .machines
            .waiting_clients
            .iter()
            .any(|waiting| waiting.request.call == call)
    }

    /// Returns this node's view of the cluster: members, ring, staged changes and properties.
    pub fn cluster(&self) -> &'a Cluster {
        &self.node.env.cluster
    }

    /// Returns a hash of the cluster state. Nodes with the same digest agree on the members, the ring and the
    /// properties.
    pub fn cluster_digest(&self) -> ClusterDigest {
        self.node.env.cluster_digest
    }

    /// Returns the properties that apply in `bucket`, unless a request overrides them.
    pub fn effective_props(&self, bucket: &Bucket) -> EffectiveProps {
        self.cluster()
            .effective_props_of(bucket, &self.node.env.config.effective_props())
    }

    /// Returns the properties that apply to `key`: its bucket's, or else its type's, or else the node's
    /// settings.
    pub fn effective_props_of_key(&self, key: &Key) -> EffectiveProps {
        self.cluster()
            .effective_props(key, &self.node.env.config.effective_props())
    }

    /// Returns the effective properties of the buckets of type `name` that override none.
    pub fn effective_props_of_type(&self, name: &[u8]) -> EffectiveProps {
        self.cluster()
            .effective_props_of_type(name, &self.node.env.config.effective_props())
    }

    /// Returns what an import needs to know about the cluster to write `key`.
    ///
    /// Call this before the import reads the key, so that any write that the read misses is later than `now`.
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
            confirmed_by: self.node.startup.disk_confirmed_by(&self.node.env),
            limits: import::KeyLimits {
                siblings_bytes_max: self.node.env.config.siblings_bytes_max,
                data_type_bytes_max: self.node.env.config.data_type_bytes_max,
            },
            has_suspected_home: self.homes_among(key, &[self.suspected(), self.down()].concat()) > 0,
        }
    }

    /// Counts the homes of `key` among `nodes`, such as those of [`Answer::by`](crate::Answer::by). A home
    /// that is recovering from a lost disk does not count.
    pub fn homes_among(&self, key: &Key, nodes: &[NodeId]) -> u8 {
        let n = self
            .effective_props_of_key(key)
            .n
            .min(self.cluster().homes_per_get());
        let list = self.cluster().ring.preference_list(key.token(), n);
        list.homes()
            .iter()
            .map(|home| u8::from(nodes.contains(home) && !self.cluster().is_lost(*home)))
            .sum()
    }

    /// Returns why this node has just sent the read or write `op` to a replica.
    pub fn purpose_of(&self, op: OpId) -> Purpose {
        self.node.env.peer_requests.purpose(op)
    }

    /// Returns whether this node accepts client requests: it has [finished starting](Self::held_back), and is
    /// an active member.
    pub fn serves(&self) -> bool {
        self.node
            .machines
            .gossip
            .serves(&self.node.env, &self.node.startup)
    }

    /// Returns `false` while a node on a new disk has only assumptions about its cluster.
    pub fn knows_cluster(&self) -> bool {
        !self.node.startup.is_checking_new_disk(&self.node.env)
    }

    /// Returns why this node is not ready to serve at `now`, or `None` if it is. A node can be ready without
    /// being an active member.
    pub fn held_back(&self, now: Instant) -> Option<NotReadyReason> {
        self.node.startup.not_ready_reason(&self.node.env, now)
    }

    /// Returns the boot ID that the driver must send when it connects to a peer. It changes with each start
    /// of the node.
    pub fn boot_id(&self) -> BootId {
        BootId {
            store: self.node.env.boot.store,
            nonce: self.node.env.boot.nonce(),
        }
    }

    /// Returns the oldest ring version that this node or one of its unanswered requests uses.
    pub fn oldest_ring(&self) -> RingVersion {
        let current = self.cluster().ring.version();
        self.node
            .machines
            .oldest_ring()
            .map_or(current, |oldest| oldest.min(current))
    }

    /// Returns the number of client requests that this node coordinates or forwards.
    pub fn requests_running(&self) -> usize {
        self.node.machines.requests_running()
    }

    /// Returns whether this node coordinates a put of `key`. A put continues after its response, until each
    /// home has the write or a hint for it exists.
    pub fn has_put(&self, key: &Key) -> bool {
        self.node.machines.puts.is_running(key)
    }

    /// Returns the number of listings that this node coordinates. Its scans for other coordinators do not
    /// count. A listing queries all partitions for keys, buckets or index entries.
    pub fn listings_running(&self) -> usize {
        self.node.machines.listings.running()
    }

    /// Returns the number of storage requests that have not completed yet.
    pub fn storage_in_flight(&self) -> usize {
        self.node.env.pending_storage.in_flight()
    }

    /// Returns the time since which the store has neither applied nor synced an update, or `None` if no
    /// update is pending.
    pub fn storage_busy_since(&self) -> Option<Instant> {
        self.node.env.pending_storage.busy_since()
    }

    /// Returns the peers that this node suspects, because they did not reply to its requests.
    pub fn suspected(&self) -> Vec<NodeId> {
        self.node.env.liveness.suspected().collect()
    }

    /// Returns the peers that this node has not heard from since it started.
    pub fn unheard(&self) -> Vec<NodeId> {
        self.node.env.liveness.unheard().collect()
    }

    /// Returns the members that the SWIM failure detector has declared down.
    pub fn down(&self) -> Vec<NodeId> {
        self.node.machines.failure_detector.down()
    }

    /// Returns how many failure detector messages were malformed or about unknown nodes, since this node
    /// started.
    pub fn swim_ignored(&self) -> IgnoredSwimMessages {
        self.node.machines.failure_detector.ignored()
    }

    /// Returns the number of hints for each home, and the size of their values.
    pub fn hints(&self) -> Vec<(NodeId, HintTotal)> {
        self.node.env.hint_totals.totals()
    }

    /// Returns the current limit on background work, or `None` if background work is never throttled.
    pub fn background(&self) -> Option<BackgroundStatus> {
        self.node.env.background.status()
    }

    /// Returns whether no anti-entropy exchange is running on this node, and it has nothing left to fetch
    /// from other homes.
    pub fn anti_entropy_idle(&self) -> bool {
        self.node.machines.exchanges.is_idle()
    }

    /// Returns the number of exchanges that this node still has to run to fetch missing data.
    pub fn fetches(&self) -> usize {
        self.node.machines.exchanges.schedule.fetches()
    }

    /// Returns the number of exchanges that this node still has to lead before the keys that were written under
    /// an earlier `n_val` are known to be on all their homes.
    pub fn n_val_exchanges(&self) -> usize {
        if self.cluster().open_n_val_changes().next().is_none() {
            return 0;
        }
        self.node.machines.exchanges.schedule.new_copies.exchanges_left()
    }

    /// Returns the number of keys that differed in the exchanges that this node has initiated since it
    /// started.
    pub fn keys_repaired(&self) -> u64 {
        self.node.machines.exchanges.keys_repaired
    }

    /// Returns the number of records that this node has fetched and stored since it started, as a new home or
    /// after losing data.
    pub fn records_fetched(&self) -> u64 {
        self.node.machines.exchanges.records_fetched
    }

    /// Returns the number of partitions that may contain records to hand off to other nodes.
    pub fn handoff_open(&self) -> usize {
        self.node.machines.handoff.open()
    }

    /// Returns the number of records that this node has handed off to their homes and deleted since it
    /// started.
    pub fn records_given(&self) -> u64 {
        self.node.machines.handoff.records_given
    }

    /// Returns the number of tombstones that this node has permanently deleted as a home since it started.
    pub fn reaped(&self) -> u64 {
        self.node.machines.reaper.reaped
    }

    /// Returns the number of damaged records that this node is rebuilding from the states of the other homes.
    pub fn rebuilding(&self) -> usize {
        self.node.machines.rebuilder.running()
    }

    /// Returns the number of partitions of which this node is a home, but which it has not recovered since it
    /// lost its disk.
    pub fn recovering(&self) -> usize {
        self.node.env.recovering.len()
    }

    /// Returns whether no hint is waiting for delivery or being delivered, as far as this node knows.
    pub fn hints_idle(&self) -> bool {
        self.node.machines.hints.is_idle()
    }

    /// Returns whether no membership or ring change is in progress, as far as this node knows.
    pub fn membership_idle(&self) -> bool {
        self.node
            .machines
            .gossip
            .is_idle(&self.node.env.cluster, self.node())
    }
}

impl Status<'_> {
    /// Returns the nodes that do not answer requests, and those to which the driver's connection
    /// `has_failed`. A joining node need not answer.
    pub fn unreachable(&self, has_failed: impl Fn(NodeId) -> bool) -> Vec<NodeId> {
        let cluster = self.cluster();
        let silent = [self.down(), self.suspected()].concat();
        let is_silent = |node| silent.contains(&node) && cluster.status(node) != Some(MemberStatus::Joining);
        cluster
            .remaining_nodes()
            .filter(|node| is_silent(*node) || has_failed(*node))
            .collect()
    }
}
