use std::time::Duration;

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::Contact;
use cartwheel_core::read_policy::ReadPolicy;
use cartwheel_core::replica::HintTotal;
use cartwheel_core::version::Policy;
use cartwheel_core::{Boot, Config, RepairMechanisms};

use crate::codec::{Fields, Form, Layout, MESSAGES, NO_LIMIT, NUMBERS, Result, Via, Writer, out_of_range};

// The policy of a planted bug is omitted, because no real node uses it.
codes!(Policy, "policy", { 1 Self::KeepSiblings, 2 Self::LastWriteWins, 3 Self::OneValue });

macro_rules! settings {
    ($($tag:literal $name:ident $(as $form:ident)?),+) => {
        fn put_settings(out: &mut Writer, config: &Config) {
            let Config { $($name,)+ .. } = config;
            put_fields!(out, $($tag $name $(as $form)?),+);
        }

        fn read_settings(fields: &Fields, config: &mut Config) -> Result<()> {
            $(config.$name = form!($($form)?).read(fields, $tag)?;)+
            Ok(())
        }
    };
}

settings! {
    7 n, 8 r, 9 w, 10 policy, 11 request_timeout, 12 replica_timeout, 13 forward_timeout, 14 suspect_after, 15 swim_interval,
    16 probe_interval, 17 hint_interval, 18 hint_batch_max, 19 hint_bytes_max, 20 anti_entropy_interval, 21 gossip_interval,
    22 start_wait, 23 handoff_interval, 24 handoff_batch_max, 25 reap_after, 26 background_latency_target, 27 background_window,
    28 background_rate_min, 29 background_rate_max, 30 past_entries_max, 31 requests_max, 32 storage_inflight_max,
    33 request_memory_max, 34 siblings_bytes_max, 35 repair as REPAIRS_OFF, 36 digest_reply_bytes_min, 37 background_pause_factor,
    40 data_type_bytes_max, 41 read_policy as HEDGE_AFTER, 45 expiry_interval, 46 fallbacks_fill_reads, 47 storage_wait_max,
    49 compares_clocks, 50 tombstone_retention, 51 founding_wait, 52 keeps_inventory, 53 leave_wait, 54 is_new_cluster
}

impl Layout for Config {
    fn put_fields(&self, out: &mut Writer) {
        let Self {
            node,
            contact: Contact { name, address },
            founders,
            ring,
            shares,
            ..
        } = self;
        put_fields!(out, 1 node, 2 name, 3 address, 4 founders as NUMBERS, 5 ring);
        for (node, share) in shares {
            put_fields!(out, 6 { 1 node, 2 share });
        }
        put_settings(out, self);
    }

    fn read_fields(fields: &Fields) -> Result<Self> {
        read_fields!(fields, 1 node, 2 name, 3 address, 4 founders as NUMBERS, 5 ring);
        let mut config = Self {
            contact: Contact { name, address },
            founders,
            shares: fields.repeated(6, NO_LIMIT, |share| Ok((share.get(1)?, share.get(2)?)))?,
            ..Self::new(node, ring)
        };
        read_settings(fields, &mut config)?;
        Ok(config)
    }
}

/// The delay of a hedged policy, which is 0 if it adapts to the observed latencies.
const HEDGE_AFTER: Via<ReadPolicy, Option<Duration>> = Via(
    |policy| match policy {
        ReadPolicy::Hedged { after } => Some(after.unwrap_or_default()),
        _ => None,
    },
    |after| match after {
        Some(after) => ReadPolicy::Hedged {
            after: Some(after).filter(|after| !after.is_zero()),
        },
        None => ReadPolicy::AllAtOnce,
    },
);

const REPAIRS_OFF: Via<RepairMechanisms, u32> = Via(
    |on| u32::from(!on.anti_entropy) | u32::from(!on.read_repair) << 1 | u32::from(!on.hints) << 2,
    |off| RepairMechanisms {
        anti_entropy: off & 1 == 0,
        read_repair: off & 2 == 0,
        hints: off & 4 == 0,
    },
);

message!((NodeId, HintTotal): 1 home, 2 keys, 3 bytes => (home, HintTotal { keys, bytes }));
message!(Boot { 1 store, 2 number, 3 continuous_since, 4 hint_totals as MESSAGES, 5 cluster, 6 seed });

impl crate::codec::Field for [u8; 32] {
    fn put(&self, tag: u32, out: &mut Writer) {
        out.slice(tag, self);
    }

    fn read(fields: &Fields, tag: u32) -> Result<Self> {
        let seed = fields.slice(tag)?;
        seed.try_into()
            .map_err(|_| out_of_range("bytes of a seed", seed.len()))
    }
}
