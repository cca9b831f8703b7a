//! Chooses the homes from which an export reads each partition.

use std::collections::BTreeMap;
use std::time::Duration;

use cartwheel_core::Quorum;
use cartwheel_core::bucket::EffectiveProps;
use cartwheel_core::id::NodeId;
use cartwheel_core::membership::Cluster;
use cartwheel_core::ring::Partition;
use cartwheel_core::time::WallTime;
use tokio::time::timeout;

use crate::common::backup_folder::Redundancy;
use crate::common::client::Client;
use crate::common::source::Source;
use crate::common::survey::join_in_order;
use crate::data::from_backup::default_props;

/// Short, so that a hung member does not hold up the export.
const HEADER_WAIT: Duration = Duration::from_secs(10);

pub struct Plan {
    pub sources: BTreeMap<NodeId, Source>,
    /// The merged states of the sources.
    pub cluster: Cluster,
    pub defaults: EffectiveProps,
    /// The earliest of the sources' clocks.
    pub now: WallTime,
    /// The homes to read, for each partition.
    pub homes: Vec<Vec<NodeId>>,
}

impl Plan {
    /// Plans with those `members` that can be read. Returns `None` if they may lack an acknowledged write, or
    /// if records are moving between homes. Only the nodes can then tell where a key is.
    pub async fn new(members: &BTreeMap<NodeId, Client>) -> Option<Self> {
        let responses = join_in_order(
            members
                .values()
                .cloned()
                .map(|client| timeout(HEADER_WAIT, Source::connect(client))),
        )
        .await;
        let mut sources = BTreeMap::new();
        for (node, response) in members.keys().zip(responses) {
            if let Ok(Ok(source)) = response {
                sources.insert(*node, source);
            }
        }

        let first = sources.values().next()?;
        let mut cluster = first.cluster.clone();
        for source in sources.values() {
            if source.cluster.ring.version() != first.cluster.ring.version()
                || source.riak_defaults != first.riak_defaults
            {
                return None;
            }
            cluster.merge(&source.cluster);
        }
        if cluster.ring.phase().is_some() {
            return None;
        }

        let defaults = default_props(&cluster, first.riak_defaults);
        let now_ms = sources.values().map(|source| source.now_ms).min()?;
        let homes = choose_homes(&cluster, &defaults, &sources)?;
        Some(Self {
            sources,
            cluster,
            defaults,
            now: WallTime(now_ms * 1_000),
            homes,
        })
    }

    /// Returns whether what was read by this plan is complete, given the plan for the same members afterwards.
    /// A home drops a record only after it has saved a ring or an `n_val` that would change the plan.
    pub fn is_confirmed_by(&self, later: &Self) -> bool {
        self.cluster.ring.version() == later.cluster.ring.version() && self.homes == later.homes
    }
}

fn choose_homes(
    cluster: &Cluster,
    defaults: &EffectiveProps,
    sources: &BTreeMap<NodeId, Source>,
) -> Option<Vec<Vec<NodeId>>> {
    let w = sources.values().filter_map(|source| source.w).min();
    let redundancy = Redundancy::of(cluster, w.map_or(Quorum::Majority, Quorum::Count));
    let needs_all = cluster.has_had_fewer_homes(defaults);

    let mut chosen = Vec::new();
    for partition in (0..cluster.ring.partitions()).map(Partition) {
        let all = cluster.ring.read_homes(partition, cluster.homes_per_key());
        let mut homes = Vec::from_iter(all.iter().copied().filter(|home| sources.contains_key(home)));

        let needed = if needs_all { all.len() } else { all.len() / 2 + 1 };
        if homes.len() < needed {
            return None;
        }
        // A majority only has every write that a majority has acknowledged.
        if redundancy.low_quorums.is_empty() {
            homes.truncate(needed);
        }
        chosen.push(homes);
    }
    Some(chosen)
}
