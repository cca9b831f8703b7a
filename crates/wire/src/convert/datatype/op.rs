//! Converts operations on data types, and the reasons for refusing them.

use bytes::Bytes;
use cartwheel_core::datatype::{DEPTH_MAX, FieldOp, FlagOp, MapOp, Mutation, Op, Refusal, SetOp};

use crate::convert::unknown;
use crate::error::DecodeError;
use crate::schema::datatype::{self as schema, RefusalKind};

same_fields! { Mutation = schema::Mutation [op: "mutation.op", context] }

convert! {
    required_choice Op = schema::Op {
        [amount] {Op::Counter(amount)} = {schema::Op::Counter(amount)}
        [op] {Op::Set(op)} = {schema::Op::Set(op)}
        [] {Op::Map(op)} = {schema::Op::Map(op)}
            encode { let op = schema::MapOp::from(op); }
            decode {
                check_depth(&op, 1)?;
                let op = MapOp::try_from(op)?;
            }
        [precision: "hll.precision", adds] {Op::Hll { precision, adds }}
            = {schema::Op::Hll(schema::HllOp { adds, precision })}
        [adds] {Op::GSet(adds)} = {schema::Op::GSet(schema::SetOp { adds, removes })}
            encode { let removes = Vec::new(); }
            decode { _ = removes; }
    }
}

/// This is one more than the core allows. An operation that is slightly too deep can therefore be decoded, and the core refuses
/// it with a specific error.
const OP_DEPTH_MAX: usize = DEPTH_MAX + 1;

fn check_depth(op: &schema::MapOp, depth: usize) -> Result<(), DecodeError> {
    if depth > OP_DEPTH_MAX {
        return Err(DecodeError::TooMany { what: "maps within maps", max: DEPTH_MAX });
    }
    op.updates.iter().try_for_each(|update| match &update.op {
        Some(schema::FieldOp::Map(op)) => check_depth(op, depth + 1),
        _ => Ok(()),
    })
}

same_fields! { SetOp = schema::SetOp [adds, removes] }

same_fields! { MapOp = schema::MapOp [removes, updates] }

convert! {
    required (Bytes, FieldOp) = schema::FieldUpdate {
        [name, op: "field_update.op"] {(name, op)} = {schema::FieldUpdate { name, op }}
    }
}

convert! {
    required_choice FieldOp = schema::FieldOp {
        [amount] {FieldOp::Counter(amount)} = {schema::FieldOp::Counter(amount)}
        [value] {FieldOp::Register(value)} = {schema::FieldOp::Register(value)}
        [op] {FieldOp::Map(op)} = {schema::FieldOp::Map(op)}
        [] {FieldOp::Flag(FlagOp::Enable)} = {schema::FieldOp::Flag(true)}
        [] {FieldOp::Flag(FlagOp::Disable)} = {schema::FieldOp::Flag(false)}
        [op] {FieldOp::Set(op)} = {schema::FieldOp::Set(op)}
    }
}

convert! {
    required Refusal = schema::Refusal {
        [element] {Refusal::NoElement(element)}
            = {schema::Refusal { kind: Some(RefusalKind::NoElement(element)) }}
        [field] {Refusal::NoField(field)} = {schema::Refusal { kind: Some(RefusalKind::NoField(field)) }}
        [max: "refusal.max"] {Refusal::TooDeep { max }}
            = {schema::Refusal { kind: Some(RefusalKind::TooDeep(max)) }}
        [max: "refusal.max"] {Refusal::TooManyDeferred { max }}
            = {schema::Refusal { kind: Some(RefusalKind::TooManyDeferred(max)) }}
        [bytes, max] {Refusal::TooLarge { bytes, max }}
            = {schema::Refusal { kind: Some(RefusalKind::TooLarge(schema::Size { bytes, max })) }}
        unknown { schema::Refusal { kind: None } => unknown("refusal.kind") }
    }
}
