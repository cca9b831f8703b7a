//! The bare JSON value of a data type, as in the rows of a plain file.

use std::collections::BTreeMap;

use bytes::Bytes;
use cartwheel_core::datatype::{
    DataType, Field, FieldKind, FieldOp, FlagOp, Kind, MapOp, Op, PART_BYTES, PRECISION_MIN, SetOp,
};

use super::json::{field, push_value};
use super::kind_name;
use super::operation_json::OperationJson;
use super::paths::{self, PathsTooLong};
use crate::JsonSize;
use crate::json_text::InvalidBytes;

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PlainError {
    #[error("expected a {} as `cartwheel get` prints it", kind_name(*.0))]
    Invalid(Kind),
    #[error("the value would take at least {bytes} bytes")]
    TooLarge { bytes: u64 },
    #[error(transparent)]
    Paths(#[from] PathsTooLong),
}

/// Encodes a value, for example as `["a"]`, without losing any bytes.
pub fn encode(value: &DataType) -> String {
    let mut text = String::new();
    push_value(&mut text, value, InvalidBytes::Escaped).expect("every byte has an escape");
    text
}

/// Returns the operation that creates a value from [`encode`], unless its size would exceed `bytes_max`. The
/// estimate of a HyperLogLog says nothing about its elements, so that one is empty.
pub fn decode(kind: Kind, json: &[u8], bytes_max: u64) -> Result<Op, PlainError> {
    let check_size = |bytes| {
        if bytes > bytes_max {
            return Err(PlainError::TooLarge { bytes });
        }
        Ok(())
    };

    // Each item of the JSON is an element or a field, so this bounds the memory of the steps below.
    check_size(JsonSize::of(json).items * PART_BYTES)?;
    let op = operation(kind, json).ok_or(PlainError::Invalid(kind))?;
    if let Op::Map(op) = &op {
        paths::check(op)?;
    }
    check_size(op.written_bytes())?;
    Ok(op)
}

fn operation(kind: Kind, json: &[u8]) -> Option<Op> {
    let value: OperationJson = serde_json::from_slice(json).ok()?;
    Some(match kind {
        Kind::Counter => Op::Counter(value.plain()?.as_i64()?),
        Kind::Set => Op::Set(set(&value)?),
        Kind::GSet => Op::GSet(value.strings()?),
        Kind::Map => Op::Map(map(&value)?),
        Kind::Hll => Op::Hll {
            precision: PRECISION_MIN,
            adds: Vec::new(),
        },
    })
}

fn set(value: &OperationJson) -> Option<SetOp> {
    Some(SetOp {
        adds: value.strings()?,
        removes: Vec::new(),
    })
}

fn map(value: &OperationJson) -> Option<MapOp> {
    // Of two fields with one name, the last wins.
    let fields: BTreeMap<_, _> = value
        .fields()?
        .iter()
        .map(|(name, value)| (name, value))
        .collect();

    let mut updates = Vec::with_capacity(fields.len());
    for (name, value) in fields {
        let Field { name, kind } = field(&Bytes::from(name.clone())).ok()?;
        let update = match kind {
            FieldKind::Counter => FieldOp::Counter(value.plain()?.as_i64()?),
            FieldKind::Register => FieldOp::Register(value.plain()?.as_str()?.to_owned().into()),
            FieldKind::Map => FieldOp::Map(map(value)?),
            FieldKind::Flag if value.plain()?.as_bool()? => FieldOp::Flag(FlagOp::Enable),
            FieldKind::Flag => FieldOp::Flag(FlagOp::Disable),
            FieldKind::Set => FieldOp::Set(set(value)?),
        };
        updates.push((name, update));
    }
    Some(MapOp {
        removes: Vec::new(),
        updates,
    })
}

#[cfg(test)]
mod tests {
    use cartwheel_core::datatype::Mutation;
    use cartwheel_core::id::{NodeId, RequestId, StoreId};
    use cartwheel_core::version::{Actor, Dot};

    use super::*;

    #[test]
    fn a_value_beyond_the_limit_is_refused() {
        let too_large = |bytes| Err(PlainError::TooLarge { bytes });
        assert!(decode(Kind::Set, br#"["a","b"]"#, 50).is_ok());
        assert_eq!(decode(Kind::Set, br#"["a","b"]"#, 49), too_large(50));
        assert_eq!(decode(Kind::GSet, br#"["a","b",[0,0]]"#, 49), too_large(120));
        assert_eq!(
            decode(Kind::Map, br#"{"a_map":{"b_set":[]}}"#, 800),
            too_large(850)
        );
    }

    #[test]
    fn small_and_large_maps_are_encoded_as_they_were_decoded() {
        let actor = Actor {
            node: NodeId(1),
            store: StoreId(1),
            boot: 1,
            sequence: 1,
        };
        for (padding, is_large) in [(0, false), (20_000, true)] {
            let inner = r#"{"a_map":{},"b_set":["x","y"],"c_map":{"d_counter":2},"e_set":[],"f_flag":true}"#;
            let text = "\\\"".repeat(padding);
            let json = format!(r#"{{"m_map":{inner},"r_register":"{text}","s_set":["z"],"t_map":{inner}}}"#);

            let op = decode(Kind::Map, json.as_bytes(), u64::MAX).expect("a map");
            let mut value = DataType::new(Kind::Map);
            let mutation = Mutation { op, context: None };
            value
                .apply(&mutation, Dot { actor, counter: 1 }, RequestId(1))
                .expect("nothing is removed");
            assert_eq!(value.is_large(), is_large);
            assert_eq!(encode(&value), json);
        }
    }
}
