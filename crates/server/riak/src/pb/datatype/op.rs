//! Converts the operation in a data type update to the core's form.

use cartwheel_core::datatype::{Field, FieldKind, FieldOp, MapOp, Op, PRECISION_DEFAULT, SetOp};

use crate::datatype::paths;
use crate::pb::code;
use crate::pb::message::{self as pb, CounterOp, DtOp, FlagOp, MapField, MapFieldType, MapUpdate};
use crate::pb::refusal::Refusal;

/// Decodes an operation. If the message contains several operations, the first one wins.
pub(super) fn decode(message: DtOp) -> Result<Op, Refusal> {
    match message {
        DtOp {
            counter_op: Some(op), ..
        } => Ok(Op::Counter(amount(&op))),
        DtOp { set_op: Some(op), .. } => Ok(Op::Set(set(op))),
        DtOp { map_op: Some(op), .. } => {
            let op = map(op)?;
            paths::check(&op).map_err(|error| Refusal::Invalid(error.to_string()))?;
            Ok(Op::Map(op))
        }
        // The bucket's precision replaces this default later.
        DtOp { hll_op: Some(op), .. } => Ok(Op::Hll {
            precision: PRECISION_DEFAULT,
            adds: op.adds,
        }),
        DtOp {
            gset_op: Some(op), ..
        } => Ok(Op::GSet(op.adds)),
        _ => Err(contradiction("no operation")),
    }
}

fn amount(op: &CounterOp) -> i64 {
    op.increment.unwrap_or(1)
}

fn set(op: pb::SetOp) -> SetOp {
    SetOp {
        adds: op.adds,
        removes: op.removes,
    }
}

fn map(op: pb::MapOp) -> Result<MapOp, Refusal> {
    let update = |update: MapUpdate| Ok((update.field.name.clone(), field_op(update)?));
    Ok(MapOp {
        removes: op.removes.into_iter().map(field).collect::<Result<_, _>>()?,
        updates: op
            .updates
            .into_iter()
            .map(update)
            .collect::<Result<_, Refusal>>()?,
    })
}

fn field(field: MapField) -> Result<Field, Refusal> {
    let kind = match kind_of(&field)? {
        MapFieldType::Counter => FieldKind::Counter,
        MapFieldType::Set => FieldKind::Set,
        MapFieldType::Register => FieldKind::Register,
        MapFieldType::Flag => FieldKind::Flag,
        MapFieldType::Map => FieldKind::Map,
    };
    Ok(Field {
        name: field.name,
        kind,
    })
}

fn kind_of(field: &MapField) -> Result<MapFieldType, Refusal> {
    MapFieldType::try_from(field.field_type).map_err(|_| contradiction("a field of unknown type"))
}

fn field_op(update: MapUpdate) -> Result<FieldOp, Refusal> {
    let missing = || contradiction("a field with an operation of another type");
    Ok(match kind_of(&update.field)? {
        MapFieldType::Counter => FieldOp::Counter(amount(&update.counter_op.ok_or_else(missing)?)),
        MapFieldType::Set => FieldOp::Set(set(update.set_op.ok_or_else(missing)?)),
        MapFieldType::Register => FieldOp::Register(update.register_op.ok_or_else(missing)?),
        MapFieldType::Map => FieldOp::Map(map(update.map_op.ok_or_else(missing)?)?),
        MapFieldType::Flag => FieldOp::Flag(match update.flag_op.and_then(|op| FlagOp::try_from(op).ok()) {
            Some(FlagOp::Enable) => cartwheel_core::datatype::FlagOp::Enable,
            Some(FlagOp::Disable) => cartwheel_core::datatype::FlagOp::Disable,
            None => return Err(missing()),
        }),
    })
}

/// Riak closes the connection after a message whose parts contradict each other.
fn contradiction(why: &str) -> Refusal {
    Refusal::Undecodable {
        code: code::DT_UPDATE_REQ,
        why: why.to_owned(),
    }
}
