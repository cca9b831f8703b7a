use std::sync::Arc;
use std::time::Duration;

use cartwheel_core::id::{NodeId, StoreId};
use cartwheel_core::membership::Contact;
use cartwheel_core::read_policy::ReadPolicy;
use cartwheel_core::replica::HintTotal;
use cartwheel_core::version::Policy;
use cartwheel_core::{Boot, Config, RepairMechanisms};

use super::common::{decode_quorum, encode_quorum};
use super::{
    Result, codes, copy, encode_nodes, from_code, narrow, optional, out_of_range, required, to_code, to_nanos,
};
use crate::error::DecodeError;
use crate::proto;

// The policy used by a planted bug is omitted, because no real node uses it.
codes!(POLICIES: Policy => proto::Policy { KeepSiblings, LastWriteWins, OneValue });

// There are too many settings to destructure, so the compiler does not flag a new one.
impl From<&Config> for proto::Config {
    fn from(config: &Config) -> Self {
        let shares = config.shares.iter().map(|(node, share)| proto::NodeShare {
            node: node.0,
            share: Some(share.into()),
        });

        Self {
            node: config.node.0,
            name: config.contact.name.clone(),
            address: config.contact.address.clone(),
            founders: encode_nodes(&config.founders),
            ring: Some((&config.ring).into()),
            shares: shares.collect(),
            n: config.n.into(),
            r: encode_quorum(config.r),
            w: encode_quorum(config.w),
            policy: to_code(POLICIES, config.policy),
            request_timeout: to_nanos(config.request_timeout),
            replica_timeout: to_nanos(config.replica_timeout),
            forward_timeout: to_nanos(config.forward_timeout),
            swim_interval: to_nanos(config.swim_interval),
            probe_interval: to_nanos(config.probe_interval),
            hint_interval: to_nanos(config.hint_interval),
            anti_entropy_interval: to_nanos(config.anti_entropy_interval),
            gossip_interval: to_nanos(config.gossip_interval),
            start_wait: to_nanos(config.start_wait),
            founding_wait: to_nanos(config.founding_wait),
            is_new_cluster: config.is_new_cluster,
            handoff_interval: to_nanos(config.handoff_interval),
            background_window: to_nanos(config.background_window),
            reap_after: config.reap_after.map(to_nanos),
            expiry_interval: config.expiry_interval.map(to_nanos),
            background_latency_target: config.background_latency_target.map(to_nanos),
            suspect_after: config.suspect_after,
            hint_batch_max: config.hint_batch_max,
            hint_bytes_max: config.hint_bytes_max,
            handoff_batch_max: config.handoff_batch_max,
            background_rate_min: config.background_rate_min,
            background_rate_max: config.background_rate_max,
            background_pause_factor: config.background_pause_factor,
            past_entries_max: config.past_entries_max,
            requests_max: config.requests_max,
            storage_inflight_max: config.storage_inflight_max,
            request_memory_max: config.request_memory_max,
            siblings_bytes_max: config.siblings_bytes_max,
            data_type_bytes_max: config.data_type_bytes_max,
            digest_reply_bytes_min: config.digest_reply_bytes_min,
            fallbacks_fill_reads: config.fallbacks_fill_reads,
            storage_wait_max: config.storage_wait_max.map(to_nanos),
            tombstone_retention: config.tombstone_retention.map(to_nanos),
            compares_clocks: config.compares_clocks,
            keeps_inventory: config.keeps_inventory,
            leave_wait: to_nanos(config.leave_wait),
            repairs_off: encode_repairs(config.repair),
            hedge_after: encode_read_policy(config.read_policy),
        }
    }
}

impl TryFrom<proto::Config> for Config {
    type Error = DecodeError;
    fn try_from(config: proto::Config) -> Result<Self> {
        let share = |proto::NodeShare { node, share }| Ok((NodeId(node), required("share.share", share)?));
        let defaults = Self::new(NodeId(config.node), required("config.ring", config.ring)?);
        Ok(Self {
            contact: Contact {
                name: config.name,
                address: config.address,
            },
            founders: config.founders.into_iter().map(NodeId).collect(),
            n: narrow("config.n", config.n)?,
            r: decode_quorum("config.r", config.r)?,
            w: decode_quorum("config.w", config.w)?,
            policy: from_code("policy", POLICIES, config.policy)?,
            shares: config.shares.into_iter().map(share).collect::<Result<_>>()?,
            request_timeout: Duration::from_nanos(config.request_timeout),
            replica_timeout: Duration::from_nanos(config.replica_timeout),
            forward_timeout: Duration::from_nanos(config.forward_timeout),
            swim_interval: Duration::from_nanos(config.swim_interval),
            probe_interval: Duration::from_nanos(config.probe_interval),
            hint_interval: Duration::from_nanos(config.hint_interval),
            anti_entropy_interval: Duration::from_nanos(config.anti_entropy_interval),
            gossip_interval: Duration::from_nanos(config.gossip_interval),
            start_wait: Duration::from_nanos(config.start_wait),
            handoff_interval: Duration::from_nanos(config.handoff_interval),
            background_window: Duration::from_nanos(config.background_window),
            reap_after: config.reap_after.map(Duration::from_nanos),
            expiry_interval: config.expiry_interval.map(Duration::from_nanos),
            background_latency_target: config.background_latency_target.map(Duration::from_nanos),
            suspect_after: config.suspect_after,
            hint_batch_max: config.hint_batch_max,
            hint_bytes_max: config.hint_bytes_max,
            handoff_batch_max: config.handoff_batch_max,
            background_rate_min: config.background_rate_min,
            background_rate_max: config.background_rate_max,
            background_pause_factor: config.background_pause_factor,
            past_entries_max: config.past_entries_max,
            requests_max: config.requests_max,
            storage_inflight_max: config.storage_inflight_max,
            request_memory_max: config.request_memory_max,
            siblings_bytes_max: config.siblings_bytes_max,
            data_type_bytes_max: config.data_type_bytes_max,
            digest_reply_bytes_min: config.digest_reply_bytes_min,
            repair: decode_repairs(config.repairs_off),
            read_policy: decode_read_policy(config.hedge_after),
            fallbacks_fill_reads: config.fallbacks_fill_reads,
            founding_wait: Duration::from_nanos(config.founding_wait),
            is_new_cluster: config.is_new_cluster,
            storage_wait_max: config.storage_wait_max.map(Duration::from_nanos),
            tombstone_retention: config.tombstone_retention.map(Duration::from_nanos),
            compares_clocks: config.compares_clocks,
            keeps_inventory: config.keeps_inventory,
            leave_wait: Duration::from_nanos(config.leave_wait),
            // Only the simulator changes the other settings.
            ..defaults
        })
    }
}

/// Returns the delay of a hedged policy, which is 0 if it adapts to the observed latencies.
fn encode_read_policy(policy: ReadPolicy) -> Option<u64> {
    match policy {
        ReadPolicy::Hedged { after: None } => Some(0),
        ReadPolicy::Hedged { after: Some(after) } => Some(after.as_nanos() as u64),
        _ => None,
    }
}

fn decode_read_policy(hedge_after: Option<u64>) -> ReadPolicy {
    match hedge_after {
        None => ReadPolicy::AllAtOnce,
        Some(0) => ReadPolicy::Hedged { after: None },
        Some(nanos) => ReadPolicy::Hedged {
            after: Some(Duration::from_nanos(nanos)),
        },
    }
}

// The bits of `repairs_off`.
const NO_ANTI_ENTROPY: u32 = 1;
const NO_READ_REPAIR: u32 = 2;
const NO_HINTS: u32 = 4;

fn encode_repairs(repairs: RepairMechanisms) -> u32 {
    let RepairMechanisms {
        anti_entropy,
        read_repair,
        hints,
    } = repairs;

    let bits = [
        (anti_entropy, NO_ANTI_ENTROPY),
        (read_repair, NO_READ_REPAIR),
        (hints, NO_HINTS),
    ];
    bits.into_iter()
        .filter(|(is_on, _)| !is_on)
        .map(|(_, bit)| bit)
        .sum()
}

fn decode_repairs(off: u32) -> RepairMechanisms {
    RepairMechanisms {
        anti_entropy: off & NO_ANTI_ENTROPY == 0,
        read_repair: off & NO_READ_REPAIR == 0,
        hints: off & NO_HINTS == 0,
    }
}

impl From<&Boot> for proto::Boot {
    fn from(boot: &Boot) -> Self {
        let Boot {
            store,
            number,
            continuous_since,
            hint_totals: hints,
            cluster,
            seed,
        } = boot;

        let total = |&(NodeId(home), HintTotal { keys, bytes })| proto::HintTotal { home, keys, bytes };
        Self {
            store: store.0,
            number: *number,
            continuous_since: *continuous_since,
            hints: hints.iter().map(total).collect(),
            cluster: cluster.as_deref().map(Into::into),
            seed: copy(seed),
        }
    }
}

impl TryFrom<proto::Boot> for Boot {
    type Error = DecodeError;
    fn try_from(boot: proto::Boot) -> Result<Self> {
        let proto::Boot {
            store,
            number,
            continuous_since,
            hints,
            cluster,
            seed,
        } = boot;

        let total = |proto::HintTotal { home, keys, bytes }| (NodeId(home), HintTotal { keys, bytes });
        Ok(Self {
            store: StoreId(store),
            number,
            continuous_since,
            hint_totals: hints.into_iter().map(total).collect(),
            cluster: optional(cluster)?.map(Arc::new),
            seed: seed
                .as_ref()
                .try_into()
                .map_err(|_| out_of_range("bytes of a seed", seed.len()))?,
        })
    }
}
