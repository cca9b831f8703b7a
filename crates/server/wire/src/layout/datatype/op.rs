//! The operations on data types, and the reasons for which they can be refused.

use bytes::Bytes;
use cartwheel_core::datatype::{DEPTH_MAX, FieldOp, FlagOp, MapOp, Mutation, Op, Refusal, SetOp};

use crate::codec::{Fields, Inline, MESSAGES, NO_LIMIT, Result, Slices, Via};
use crate::error::DecodeError;

const FLAG: Via<FlagOp, bool> = Via(
    |op| *op == FlagOp::Enable,
    |is_on| if is_on { FlagOp::Enable } else { FlagOp::Disable },
);

message!(Mutation { 1 context, 2 op as Inline });

choice!(Op, {
    2 amount => Self::Counter(amount),
    3 op => Self::Set(op),
    5 { 1 adds as Slices, 2 precision } => Self::Hll { precision, adds },
    6 { 1 adds as Slices } => Self::GSet(adds),
} put |out| {
    Self::Map(op) => out.field(4, op),
} read |fields| {
    4 => check_depth(&fields.message_or_empty(4)?, 1).and_then(|()| fields.get(4)).map(Self::Map),
});

/// Bounds the recursion of the decoder. It allows one level more than the core, which refuses that with a specific error.
fn check_depth(map_op: &Fields, depth: usize) -> Result<()> {
    if depth > DEPTH_MAX + 1 {
        return Err(DecodeError::TooMany {
            what: "maps within maps",
            max: DEPTH_MAX,
        });
    }
    map_op.repeated(2, NO_LIMIT, |update| {
        if !update.has(4) {
            return Ok(());
        }
        check_depth(&update.message_or_empty(4)?, depth + 1)
    })
}

message!(SetOp { 1 adds as Slices, 2 removes as Slices });
message!(MapOp { 1 removes as MESSAGES, 2 updates as MESSAGES });
message!((Bytes, FieldOp): 1 name, 2 op as Inline => (name, op));

choice!(FieldOp, {
    2 amount => Self::Counter(amount),
    3 value => Self::Register(value),
    4 op => Self::Map(op),
    5 op as FLAG => Self::Flag(op),
    6 op => Self::Set(op),
});

choice!(Refusal, {
    1 element => Self::NoElement(element),
    2 field => Self::NoField(field),
    3 max => Self::TooDeep { max },
    4 max => Self::TooManyDeferred { max },
    5 { 1 bytes, 2 max } => Self::TooLarge { bytes, max },
    6 {} => Self::Changed,
    7 {} => Self::Unseen,
});
