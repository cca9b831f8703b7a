use std::collections::BTreeMap;
use std::time::Duration;

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::Contact;
use cartwheel_core::read_policy::ReadPolicy;
use cartwheel_core::replica::HintTotal;
use cartwheel_core::version::Policy;
use cartwheel_core::{Boot, Config, RepairMechanisms};

use crate::codec::{
    Field, Fields, Layout, MESSAGES, NO_LIMIT, NUMBERS, Number, Result, Writer, out_of_range,
};

const REPAIRS_OFF: u32 = 35;
const HEDGE_AFTER: u32 = 41;

const _: () = {
    // The fields up to 10 are spelled out below.
    let mut taken: u128 = 0x7ff | 1 << REPAIRS_OFF | 1 << HEDGE_AFTER;
    let mut settings = Config::SETTINGS;
    while let [setting, rest @ ..] = settings {
        assert!(taken >> setting.tag & 1 == 0, "two settings have the same tag");
        taken |= 1 << setting.tag;
        settings = rest;
    }
};

// The policy of a planted bug is omitted, because no real node uses it.
codes!(Policy, "policy", { 1 Self::KeepSiblings, 2 Self::LastWriteWins, 3 Self::OneValue });

impl Layout for Config {
    fn put_fields(&self, out: &mut Writer) {
        let Self {
            node,
            contact: Contact { name, address },
            founders,
            ring,
            shares,
            n,
            r,
            w,
            policy,
            ..
        } = self;
        put_fields!(out, 1 node, 2 name, 3 address, 4 founders as NUMBERS, 5 ring);
        for (node, share) in shares {
            put_fields!(out, 6 { 1 node, 2 share });
        }
        put_fields!(out, 7 n, 8 r, 9 w, 10 policy);

        let mut numbers = BTreeMap::from([
            (
                REPAIRS_OFF,
                Some(encode_repairs(self.repair)).filter(|off| *off != 0),
            ),
            (HEDGE_AFTER, encode_read_policy(self.read_policy)),
        ]);
        for setting in Self::SETTINGS {
            let number = (setting.get)(self);
            numbers.insert(
                setting.tag,
                number.filter(|number| *number != 0 || setting.is_optional),
            );
        }
        for (tag, number) in &numbers {
            out.field(*tag, number);
        }
    }

    fn read_fields(fields: &Fields) -> Result<Self> {
        read_fields!(fields, 1 node, 2 name, 3 address, 4 founders as NUMBERS, 5 ring, 7 n, 8 r, 9 w, 10 policy);
        let mut config = Self {
            n,
            r,
            w,
            policy,
            repair: decode_repairs(fields.get(REPAIRS_OFF)?),
            read_policy: decode_read_policy(fields.get(HEDGE_AFTER)?),
            contact: Contact { name, address },
            founders,
            shares: fields.repeated(6, NO_LIMIT, |share| Ok((share.get(1)?, share.get(2)?)))?,
            ..Self::new(node, ring)
        };
        for setting in Self::SETTINGS {
            // A number that cannot be 0 is missing only if the recording is older than the setting.
            let number = fields.get::<Option<u64>>(setting.tag)?;
            if number.is_some() || setting.is_optional || setting.range().contains(&0) {
                (setting.set)(&mut config, number);
            }
        }
        Ok(config)
    }
}

/// Returns the delay of a hedged policy, which is 0 if it adapts to the observed latencies.
fn encode_read_policy(policy: ReadPolicy) -> Option<u64> {
    match policy {
        ReadPolicy::Hedged { after } => Some(after.unwrap_or_default().to_raw()),
        _ => None,
    }
}

fn decode_read_policy(hedge_after: Option<Duration>) -> ReadPolicy {
    match hedge_after {
        Some(after) => ReadPolicy::Hedged {
            after: Some(after).filter(|after| !after.is_zero()),
        },
        None => ReadPolicy::AllAtOnce,
    }
}

fn encode_repairs(on: RepairMechanisms) -> u64 {
    u64::from(!on.anti_entropy) | u64::from(!on.read_repair) << 1 | u64::from(!on.hints) << 2
}

fn decode_repairs(off: u64) -> RepairMechanisms {
    RepairMechanisms {
        anti_entropy: off & 1 == 0,
        read_repair: off & 2 == 0,
        hints: off & 4 == 0,
    }
}

message!((NodeId, HintTotal): 1 home, 2 keys, 3 bytes => (home, HintTotal { keys, bytes }));
message!(Boot { 1 store, 2 number, 3 continuous_since, 4 hint_totals as MESSAGES, 5 cluster, 6 seed });

impl Field for [u8; 32] {
    fn put(&self, tag: u32, out: &mut Writer) {
        out.slice(tag, self);
    }

    fn read(fields: &Fields, tag: u32) -> Result<Self> {
        let seed = fields.slice(tag)?;
        seed.try_into()
            .map_err(|_| out_of_range("bytes of a seed", seed.len()))
    }
}
