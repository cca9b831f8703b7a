use std::time::Duration;

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::{Contact, Share};
use cartwheel_core::read_policy::ReadPolicy;
use cartwheel_core::replica::HintTotal;
use cartwheel_core::version::Policy;
use cartwheel_core::{Boot, Config, RepairMechanisms};

use super::Wire;
use crate::error::DecodeError;
use crate::schema::startup as schema;

// The policy of a planted bug is not included, because no real node uses it.
codes!("policy", Policy: KeepSiblings, LastWriteWins, OneValue);

convert! {
    required Config = schema::Config {
        [
            node, name, address, founders, ring: "config.ring", n: "config.n", r: "config.r", w: "config.w",
            policy, request_timeout, replica_timeout, forward_timeout, suspect_after, swim_interval, probe_interval,
            hint_interval, hint_batch_max, hint_bytes_max, anti_entropy_interval, gossip_interval, start_wait,
            handoff_interval, handoff_batch_max, reap_after, expiry_interval, background_latency_target, background_window,
            background_rate_min, background_rate_max, past_entries_max, requests_max, storage_inflight_max,
            request_memory_max, siblings_bytes_max, data_type_bytes_max, digest_reply_bytes_min, background_pause_factor, healing
        ] {Config {
            node, contact: Contact { name, address }, founders, ring, shares, n, r, w, policy,
            request_timeout, replica_timeout, forward_timeout, suspect_after, swim_interval, probe_interval,
            hint_interval, hint_batch_max, hint_bytes_max, anti_entropy_interval, gossip_interval, start_wait,
            handoff_interval, handoff_batch_max, reap_after, expiry_interval, background_latency_target, background_window,
            background_rate_min, background_rate_max, past_entries_max, requests_max, storage_inflight_max,
            request_memory_max, siblings_bytes_max, data_type_bytes_max, digest_reply_bytes_min, background_pause_factor, healing, flaw, read_policy,
        }} = {schema::Config {
            node, name, address, founders, ring, shares, n, r, w, policy,
            request_timeout, replica_timeout, forward_timeout, suspect_after, swim_interval, probe_interval,
            hint_interval, hint_batch_max, hint_bytes_max, anti_entropy_interval, gossip_interval, start_wait,
            handoff_interval, handoff_batch_max, reap_after, expiry_interval, background_latency_target, background_window,
            background_rate_min, background_rate_max, past_entries_max, requests_max, storage_inflight_max,
            request_memory_max, siblings_bytes_max, data_type_bytes_max, digest_reply_bytes_min, background_pause_factor, not_healing: healing, hedge_after,
        }}
        encode {
            _ = flaw;
            let hedge_after = match read_policy {
                ReadPolicy::Hedged { after } => Some(after.map_or(0, |after| after.as_nanos() as u64)),
                _ => None,
            };
            let share = |(node, share): (&NodeId, &Share)| {
                schema::NodeShare { node: node.0, share: share.to_wire() }
            };
            let shares = shares.iter().map(share).collect();
        }
        decode {
            let flaw = None;
            let hedged = |ns: u64| ReadPolicy::Hedged { after: (ns > 0).then(|| Duration::from_nanos(ns)) };
            let read_policy = hedge_after.map_or(ReadPolicy::AllAtOnce, hedged);
            let share = |schema::NodeShare { node, share }| {
                Ok((NodeId(node), Wire::from_wire(share, "share.share")?))
            };
            let shares = shares.into_iter().map(share).collect::<Result<_, DecodeError>>()?;
        }
    }
}

const NO_ANTI_ENTROPY: u32 = 1;
const NO_READ_REPAIR: u32 = 2;
const NO_HINTS: u32 = 4;

impl Wire<u32> for RepairMechanisms {
    fn to_wire(&self) -> u32 {
        let Self { anti_entropy, read_repair, hints } = *self;
        let bits = [(anti_entropy, NO_ANTI_ENTROPY), (read_repair, NO_READ_REPAIR), (hints, NO_HINTS)];
        bits.into_iter().filter(|(is_on, _)| !is_on).map(|(_, bit)| bit).sum()
    }
    fn from_wire(off: u32, _: &'static str) -> Result<Self, DecodeError> {
        Ok(Self {
            anti_entropy: off & NO_ANTI_ENTROPY == 0,
            read_repair: off & NO_READ_REPAIR == 0,
            hints: off & NO_HINTS == 0,
        })
    }
}

convert! {
    required Boot = schema::Boot {
        [store, number, continuous_since, owed, cluster]
            {Boot { store, number, continuous_since, owed, cluster, seed }}
            = {schema::Boot { store, number, continuous_since, owed, cluster, seed }}
            encode { let seed = seed.to_vec().into(); }
            decode {
                let got = seed.len() as u64;
                let wrong_length = |_| DecodeError::OutOfRange { field: "bytes of a seed", got };
                let seed = seed.as_ref().try_into().map_err(wrong_length)?;
            }
    }
}

convert! {
    required (NodeId, HintTotal) = schema::HintTotal {
        [home, keys, bytes] {(home, HintTotal { keys, bytes })} = {schema::HintTotal { home, keys, bytes }}
    }
}
