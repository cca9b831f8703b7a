//! The report on a cluster's ring and members.

use std::collections::BTreeMap;

use cartwheel_core::Node;
use cartwheel_core::id::NodeId;
use cartwheel_core::membership::Cluster;
use cartwheel_core::ring::Partition;
use serde::{Deserialize, Serialize};

use super::{ChangeReport, Liveness, MemberState, Names, RingPhase, changes};
use crate::admin::capacity::Holding;
use crate::health::verdict::describe_loss;
use cartwheel_driver::peers::addresses::Addresses;
use cartwheel_driver::peers::endpoint::Endpoint;

/// What one node knows about its cluster: the response to `GET /cartwheel/cluster`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterReport {
    pub cluster: String,
    /// A hexadecimal number that distinguishes clusters with the same name. Assigned shortly after the
    /// cluster is bootstrapped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<String>,
    pub node: String,
    pub serves: bool,
    pub ring: RingReport,
    /// All current and former members and all joining nodes, sorted by name.
    pub members: Vec<MemberReport>,
    pub staged: Vec<ChangeReport>,
    /// The progress of partition transfers in the current ring change.
    pub transfers: TransferReport,
    /// The partitions of which no home has a complete copy, until an operator accepts that. `None` if the node
    /// is not serving.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost_partitions: Option<Vec<u32>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RingReport {
    /// The number of ring changes since the cluster was bootstrapped.
    pub epoch: u64,
    /// A hash of the ring's content, in hexadecimal.
    pub fingerprint: String,
    pub phase: RingPhase,
    pub n: u8,
    /// The value of N once the committed changes complete, if it differs from `n`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_n: Option<u8>,
    /// The lowest `n_val` of any bucket or bucket type that overrides it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lowest_n_val: Option<u8>,
    /// A bucket or bucket type that has it, in words.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lowest_n_val_of: Option<String>,
    /// The owner of each partition, in order.
    pub owners: Vec<String>,
    /// The owners after the current ring change.
    pub next_owners: Option<Vec<String>>,
    /// The homes that clients read from, for each partition, owner first.
    pub homes: Vec<Vec<String>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberReport {
    /// The member's name, or its ID in hexadecimal if this node does not know the name.
    pub name: String,
    /// The member's ID in hexadecimal.
    pub node_id: String,
    pub peer: Option<String>,
    pub http: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub https: Option<String>,
    pub status: MemberState,
    /// The member's share of the ring, relative to the other members' weights.
    pub weight: u16,
    /// The failure domain: members of one zone can fail together.
    pub zone: String,
    /// The member's state as seen by the reporting node.
    pub seen: Liveness,
    pub owns: usize,
    /// The number of partitions that the member will own after the current ring change.
    pub owns_next: usize,
    /// Whether the member is known to have saved the current ring.
    pub knows_ring: bool,
    /// Whether the member has lost data and has not yet reported that its recovery is complete.
    pub recovering: bool,
    /// The progress of transfers to this member in the current ring change.
    pub transfers: TransferReport,
    /// How many partitions the member holds during the current ring change.
    pub holding: Holding,
}

/// How many partitions new homes have to fetch, and how many they have fetched.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransferReport {
    pub all: usize,
    pub done: usize,
}

impl MemberReport {
    /// Returns whether other machines cannot reach the member at its client `address`. A loopback address is
    /// usable only in a single-machine cluster, where the peer address is a loopback address too.
    pub fn is_local_only(&self, address: &str) -> bool {
        is_loopback(address) && !self.peer.as_deref().is_some_and(is_loopback)
    }
}

fn is_loopback(address: &str) -> bool {
    let ip = address
        .parse::<Endpoint>()
        .ok()
        .and_then(|endpoint| endpoint.ip());
    address.starts_with("localhost:") || ip.is_some_and(|ip| ip.is_loopback())
}

impl ClusterReport {
    /// Returns the names of the nodes that have asked to join, and that no staged change adds.
    pub fn waiting_to_join(&self) -> impl Iterator<Item = &str> {
        let joining = self
            .members
            .iter()
            .filter(|member| member.status == MemberState::Joining && member.seen != Liveness::Down);
        joining
            .map(|member| member.name.as_str())
            .filter(|name| !self.is_staged(name))
    }

    fn is_staged(&self, name: &str) -> bool {
        self.staged
            .iter()
            .any(|change| change.node == name || change.with.as_deref() == Some(name))
    }

    /// Returns the message of the `data_lost` check, if partitions are lost.
    pub fn loss(&self) -> Option<String> {
        describe_loss(self.lost_partitions.as_ref()?.len(), self.ring.owners.len())
    }

    pub(crate) fn of(
        cluster_name: &str,
        reporter: &Node,
        configured_name: impl Fn(NodeId) -> String,
    ) -> Self {
        let status = reporter.status();
        let cluster = &with_names(status.cluster(), configured_name);
        let me = status.node();
        let down = status.down();
        let suspected = status.suspected();
        let unheard = status.unheard();
        let transfers = transfers(cluster);
        let holdings = Holding::of_all(cluster, &cluster.ring);

        let mut members = Vec::new();
        for (node, member) in cluster.members.iter() {
            let seen = if *node == me {
                Liveness::Reporter
            } else if !member.status.is_active() {
                Liveness::Inactive
            } else if down.contains(node) {
                Liveness::Down
            } else if suspected.contains(node) {
                Liveness::Suspected
            } else if unheard.contains(node) {
                Liveness::Unheard
            } else {
                Liveness::Alive
            };
            let holding = holdings.get(node).copied().unwrap_or_default();
            members.push(member_report(cluster, *node, seen, &transfers, holding));
        }
        members.sort_by(|a, b| a.name.cmp(&b.name));

        let (all, done) = cluster.transfers();
        Self {
            cluster: cluster_name.to_owned(),
            identity: cluster.id().map(|id| id.to_string()),
            node: Names(cluster).of(me),
            serves: status.serves(),
            ring: RingReport::of(cluster),
            members,
            staged: changes(cluster, &cluster.staged.value),
            transfers: TransferReport { all, done },
            lost_partitions: status.serves().then(|| lost_partitions(cluster)),
        }
    }
}

/// Adds the names of the founding members that have never been in contact, which only the configuration has.
fn with_names(cluster: &Cluster, configured_name: impl Fn(NodeId) -> String) -> Cluster {
    let mut named = cluster.clone();
    for (node, member) in cluster.members.iter() {
        if member.contact.value.name.is_empty() {
            named
                .members
                .update(*node, |member| member.contact.value.name = configured_name(*node));
        }
    }
    named
}

impl RingReport {
    fn of(cluster: &Cluster) -> Self {
        let names = Names(cluster);
        let (lowest_n_val, lowest_n_val_of) = lowest_n_val(cluster).unzip();
        let ring = &cluster.ring;
        let homes = (0..ring.partitions()).map(|partition| {
            let list = ring.partition_preference_list(Partition(partition), cluster.homes_per_key());
            names.all(list.homes())
        });

        Self {
            epoch: ring.epoch().0,
            fingerprint: format!("{:016x}", ring.version().fingerprint),
            phase: ring.phase().into(),
            n: cluster.homes_per_get(),
            next_n: Some(cluster.wanted_n()).filter(|n| *n != cluster.homes_per_get()),
            lowest_n_val,
            lowest_n_val_of,
            owners: names.all(ring.owners()),
            next_owners: ring.next_owners().map(|owners| names.all(owners)),
            homes: homes.collect(),
        }
    }
}

pub(crate) fn lost_partitions(cluster: &Cluster) -> Vec<u32> {
    cluster
        .lost_partitions()
        .into_iter()
        .map(|partition| partition.0)
        .collect()
}

/// Returns the progress of each node that has partitions to fetch in the current ring change.
fn transfers(cluster: &Cluster) -> BTreeMap<NodeId, TransferReport> {
    let mut transfers: BTreeMap<NodeId, TransferReport> = BTreeMap::new();
    for (partition, nodes) in cluster.fetches(&cluster.ring) {
        for node in nodes {
            let progress = cluster.members.get(&node).map(|member| &member.progress);
            let done = progress.is_some_and(|progress| {
                progress.seen == cluster.ring.version() && progress.received.contains(&partition)
            });
            let report = transfers.entry(node).or_default();
            report.all += 1;
            report.done += usize::from(done);
        }
    }
    transfers
}

fn lowest_n_val(cluster: &Cluster) -> Option<(u8, String)> {
    let of_types = cluster.types.iter().filter_map(|(name, bucket_type)| {
        Some((
            bucket_type.props.value.n_val?,
            format!("bucket type {}", name.escape_ascii()),
        ))
    });
    let of_buckets = cluster
        .props
        .iter()
        .filter_map(|(bucket, props)| Some((props.value.n_val?, format!("bucket {bucket}"))));
    of_types.chain(of_buckets).min_by_key(|(n_val, _)| *n_val)
}

fn member_report(
    cluster: &Cluster,
    node: NodeId,
    seen: Liveness,
    transfers: &BTreeMap<NodeId, TransferReport>,
    holding: Holding,
) -> MemberReport {
    let member = &cluster.members[&node];
    let addresses = Addresses::parse(&member.contact.value.address);
    let owned = |owners: &[NodeId]| owners.iter().filter(|owner| **owner == node).count();

    MemberReport {
        name: Names(cluster).of(node),
        node_id: format!("{:016x}", node.0),
        peer: addresses.as_ref().map(|addresses| addresses.peer.to_string()),
        http: addresses
            .as_ref()
            .and_then(|addresses| addresses.http.clone())
            .map(String::from),
        https: addresses.and_then(|addresses| addresses.https).map(String::from),
        status: cluster.status(node).unwrap_or(member.status).into(),
        weight: member.share.value.weight,
        zone: member.share.value.zone.clone(),
        seen,
        owns: owned(cluster.ring.owners()),
        owns_next: owned(cluster.ring.next_owners().unwrap_or(cluster.ring.owners())),
        knows_ring: member.progress.seen == cluster.ring.version(),
        recovering: member.lost.value && member.status.is_active(),
        transfers: transfers.get(&node).copied().unwrap_or_default(),
        holding,
    }
}
