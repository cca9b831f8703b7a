//! Operators' requests: the message `AdminRequest` of input.proto. The core validates them.

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::{MetadataDigest, MetadataValue, Plan};
use cartwheel_core::ring::{Phase, Ring, RingEpoch};
use cartwheel_core::{AdminOp, AdminRequest};

use super::cluster::{VALUE, put_staged, read_staged};
use super::props::Name;
use crate::codec::{
    Fields, Fixed64, Inline, Layout, NO_LIMIT, NUMBERS, Result, Writer, out_of_range, to_halves,
};

message!(AdminRequest { 1 call, 2 op as Inline });

choice!(AdminOp, {
    2 { 1 node, 2 change as Inline } => Self::Stage { node, change },
    3 {} => Self::Clear,
    4 {} => Self::Plan,
    5 { 1 shown } => Self::Commit { shown },
    6 { 1 bucket as Name, 5 props as Inline } => Self::SetProps { bucket, props },
    7 bucket => Self::ResetProps { bucket },
    8 { 2 name, 5 props as Inline } => Self::CreateType { name, props },
    9 name => Self::ActivateType { name },
    10 { 2 name, 5 props as Inline } => Self::SetTypeProps { name, props },
    20 n => Self::StageN { n },
    22 {} => Self::ForceStart,
} put |out| {
    Self::SetMetadata { changes, base } => out.nested(11, |out| {
        for (name, value) in changes {
            put_fields!(out, 1 { 1 name, 4 value as VALUE });
        }
        if let Some(MetadataDigest(base)) = base {
            let [high, low] = to_halves(*base);
            out.number(2, Fixed64(high));
            out.field(3, &Fixed64(low));
        }
    }),
    Self::Cancel { dead } => out.nested(21, |out| dead.iter().for_each(|node| put_fields!(out, 1 { 1 node }))),
} read |fields| {
    11 => {
        let fields = fields.message_or_empty(11)?;
        Ok(Self::SetMetadata {
            changes: fields.repeated(1, NO_LIMIT, read_metadata_change)?,
            base: fields.get::<Option<_>>(2)?.map(MetadataDigest),
        })
    },
    21 => Ok(Self::Cancel { dead: fields.message_or_empty(21)?.repeated(1, NO_LIMIT, |dead| dead.get(1))? }),
});

fn read_metadata_change(fields: &Fields) -> Result<(Vec<u8>, Option<MetadataValue>)> {
    read_fields!(fields, 1 name, 4 value as VALUE);
    Ok((name, value))
}

impl Layout for Plan {
    fn put_fields(&self, out: &mut Writer) {
        let Self {
            changes,
            before,
            after,
            ring,
        } = self;
        for staged in changes {
            out.nested(1, |out| put_staged(out, staged));
        }
        put_fields!(out, 2 before as NUMBERS, 3 after as NUMBERS, 4 ring);
    }

    fn read_fields(fields: &Fields) -> Result<Self> {
        let before: Vec<NodeId> = fields.numbers(2)?;
        let after = fields.numbers(3)?;
        let ring = match fields.get(4)? {
            Some(ring) => ring,
            // Releases whose rings contained only owners did not record the ring.
            None => Ring::from_parts(
                RingEpoch(0),
                before.clone(),
                Some((Phase::Copying, after.clone())),
            )
            .map_err(|_| out_of_range("plan.before", before.len()))?,
        };
        Ok(Self {
            changes: fields.repeated(1, NO_LIMIT, read_staged)?,
            before,
            after,
            ring,
        })
    }
}
