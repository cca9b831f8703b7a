//! Conversions for data type operations, and for the reasons they can be rejected.

use bytes::Bytes;
use cartwheel_core::datatype::{DEPTH_MAX, FieldOp, FlagOp, MapOp, Mutation, Op, Refusal, SetOp};

use crate::convert::{Result, choice, decode_all, encode_all, narrow, optional};
use crate::error::DecodeError;
use crate::proto::refusal::Kind;
use crate::proto::{self, field_update, mutation};

impl From<&Mutation> for proto::Mutation {
    fn from(Mutation { op, context }: &Mutation) -> Self {
        let op = match op {
            Op::Counter(amount) => mutation::Op::Counter(*amount),
            Op::Set(op) => mutation::Op::Set(op.into()),
            Op::Map(op) => mutation::Op::Map(op.into()),
            Op::Hll { precision, adds } => mutation::Op::Hll(proto::HllOp {
                adds: adds.clone(),
                precision: u32::from(*precision),
            }),
            Op::GSet(adds) => mutation::Op::Gset(proto::SetOp {
                adds: adds.clone(),
                removes: Vec::new(),
            }),
        };

        Self {
            op: Some(op),
            context: context.as_ref().map(Into::into),
        }
    }
}

impl TryFrom<proto::Mutation> for Mutation {
    type Error = DecodeError;
    fn try_from(proto::Mutation { op, context }: proto::Mutation) -> Result<Self> {
        let op = match choice("mutation.op", op)? {
            mutation::Op::Counter(amount) => Op::Counter(amount),
            mutation::Op::Set(op) => Op::Set(op.into()),
            mutation::Op::Map(op) => {
                check_depth(&op, 1)?;
                Op::Map(op.try_into()?)
            }
            mutation::Op::Hll(proto::HllOp { adds, precision }) => Op::Hll {
                precision: narrow("hll.precision", precision)?,
                adds,
            },
            mutation::Op::Gset(proto::SetOp { adds, removes: _ }) => Op::GSet(adds),
        };

        Ok(Self {
            op,
            context: optional(context)?,
        })
    }
}

/// One more than the core allows, so that an operation that is slightly too deep can be decoded, and the core
/// rejects it with a specific error.
const OP_DEPTH_MAX: usize = DEPTH_MAX + 1;

fn check_depth(op: &proto::MapOp, depth: usize) -> Result<()> {
    if depth > OP_DEPTH_MAX {
        return Err(DecodeError::TooMany {
            what: "maps within maps",
            max: DEPTH_MAX,
        });
    }

    for update in &op.updates {
        if let Some(field_update::Op::Map(inner)) = &update.op {
            check_depth(inner, depth + 1)?;
        }
    }
    Ok(())
}

impl From<&SetOp> for proto::SetOp {
    fn from(SetOp { adds, removes }: &SetOp) -> Self {
        Self {
            adds: adds.clone(),
            removes: removes.clone(),
        }
    }
}

impl From<proto::SetOp> for SetOp {
    fn from(proto::SetOp { adds, removes }: proto::SetOp) -> Self {
        Self { adds, removes }
    }
}

impl From<&MapOp> for proto::MapOp {
    fn from(MapOp { removes, updates }: &MapOp) -> Self {
        Self {
            removes: encode_all(removes),
            updates: encode_all(updates),
        }
    }
}

impl TryFrom<proto::MapOp> for MapOp {
    type Error = DecodeError;
    fn try_from(proto::MapOp { removes, updates }: proto::MapOp) -> Result<Self> {
        Ok(Self {
            removes: decode_all(removes)?,
            updates: decode_all(updates)?,
        })
    }
}

impl From<&(Bytes, FieldOp)> for proto::FieldUpdate {
    fn from((name, op): &(Bytes, FieldOp)) -> Self {
        let op = match op {
            FieldOp::Counter(amount) => field_update::Op::Counter(*amount),
            FieldOp::Register(value) => field_update::Op::Register(value.clone()),
            FieldOp::Map(op) => field_update::Op::Map(op.into()),
            FieldOp::Set(op) => field_update::Op::Set(op.into()),
            FieldOp::Flag(FlagOp::Enable) => field_update::Op::Flag(true),
            FieldOp::Flag(FlagOp::Disable) => field_update::Op::Flag(false),
        };
        Self {
            name: name.clone(),
            op: Some(op),
        }
    }
}

impl TryFrom<proto::FieldUpdate> for (Bytes, FieldOp) {
    type Error = DecodeError;
    fn try_from(proto::FieldUpdate { name, op }: proto::FieldUpdate) -> Result<Self> {
        let op = match choice("field_update.op", op)? {
            field_update::Op::Counter(amount) => FieldOp::Counter(amount),
            field_update::Op::Register(value) => FieldOp::Register(value),
            field_update::Op::Map(op) => FieldOp::Map(op.try_into()?),
            field_update::Op::Set(op) => FieldOp::Set(op.into()),
            field_update::Op::Flag(true) => FieldOp::Flag(FlagOp::Enable),
            field_update::Op::Flag(false) => FieldOp::Flag(FlagOp::Disable),
        };
        Ok((name, op))
    }
}

impl From<&Refusal> for proto::Refusal {
    fn from(refusal: &Refusal) -> Self {
        let kind = match refusal {
            Refusal::NoElement(element) => Kind::NoElement(element.clone()),
            Refusal::NoField(field) => Kind::NoField(field.into()),
            Refusal::Changed => Kind::Changed(()),
            Refusal::Unseen => Kind::Unseen(()),
            Refusal::TooDeep { max } => Kind::TooDeep(*max as u64),
            Refusal::TooManyDeferred { max } => Kind::TooManyDeferred(*max as u64),
            Refusal::TooLarge { bytes, max } => Kind::TooLarge(proto::Size {
                bytes: *bytes,
                max: *max,
            }),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::Refusal> for Refusal {
    type Error = DecodeError;
    fn try_from(proto::Refusal { kind }: proto::Refusal) -> Result<Self> {
        Ok(match choice("refusal.kind", kind)? {
            Kind::NoElement(element) => Self::NoElement(element),
            Kind::NoField(field) => Self::NoField(field.try_into()?),
            Kind::Changed(()) => Self::Changed,
            Kind::Unseen(()) => Self::Unseen,
            Kind::TooDeep(max) => Self::TooDeep {
                max: narrow("refusal.max", max)?,
            },
            Kind::TooManyDeferred(max) => Self::TooManyDeferred {
                max: narrow("refusal.max", max)?,
            },
            Kind::TooLarge(proto::Size { bytes, max }) => Self::TooLarge { bytes, max },
        })
    }
}
