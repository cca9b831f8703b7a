//! The JSON format of data type operations and values in Riak's HTTP API.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use cartwheel_core::datatype::{
    DataType, Field, FieldKind, FieldOp, FieldValue, FlagOp, Kind, Map, MapOp, Op, SetOp, State,
};
use cartwheel_core::version::{Actor, Context, Dot};
use serde_json::Value;

use super::operation_json::OperationJson;
use super::{binary, field_name, kind_name};
use crate::estimate::estimate;
use crate::json_text::{InvalidBytes, NotUtf8};

/// The maximum number of `context` fields in one operation.
const CONTEXTS_MAX: usize = 64;

/// An invalid operation. The messages are Riak's.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OpError {
    #[error("Couldn't decode JSON: {{case_clause,{}}}\n", binary(.0))]
    Json(Bytes),
    #[error("Invalid operation on datatype '{kind}': {op}\n")]
    Operation { kind: &'static str, op: String },
    #[error("Invalid map field name '{0}'\n")]
    Field(String),
    #[error("Invalid context: {0}\n")]
    Context(String),
}

/// Decodes the operation in `body` for a value of `kind`, and the context of the client's last read.
/// `precision` is for HyperLogLogs.
pub fn decode(kind: Kind, precision: u8, body: &Bytes) -> Result<(Op, Option<Context>), OpError> {
    let mut request: OperationJson = serde_json::from_slice(body).map_err(|_| OpError::Json(body.clone()))?;
    let context = join_contexts(&request.remove_fields("context"))?;

    let op = match kind {
        Kind::Counter => Op::Counter(counter(&request)?),
        Kind::Set => Op::Set(set("set", &request)?),
        Kind::Map => Op::Map(map(&request)?),
        Kind::GSet => Op::GSet(adds("gset", &request)?),
        Kind::Hll => Op::Hll {
            precision,
            adds: adds("hll", &request)?,
        },
    };
    Ok((op, context))
}

/// Returns a context that covers all of `fields`, which may come from different sides of a partition.
fn join_contexts(fields: &[OperationJson]) -> Result<Option<Context>, OpError> {
    let count = fields.len();
    if count > CONTEXTS_MAX {
        return Err(OpError::Context(format!(
            "{count} contexts, the limit is {CONTEXTS_MAX}"
        )));
    }

    let mut joined: Option<Context> = None;
    for field in fields {
        match (&mut joined, decode_context(field)?) {
            (Some(joined), Some(context)) => {
                joined.0.join(&context.0);
                // Peers apply the limits of a single context to the result.
                cartwheel_wire::decode_context(&cartwheel_wire::encode_context(joined))
                    .map_err(|error| OpError::Context(error.to_string()))?;
            }
            (None, context) => joined = context,
            (Some(_), None) => {}
        }
    }
    Ok(joined)
}

fn decode_context(context: &OperationJson) -> Result<Option<Context>, OpError> {
    let text = match context.plain() {
        Some(Value::Null) => return Ok(None),
        Some(Value::String(text)) => text,
        _ => return Err(OpError::Context(context.to_string())),
    };

    let bytes = BASE64_STANDARD
        .decode(text)
        .map_err(|error| OpError::Context(error.to_string()))?;
    cartwheel_wire::decode_context(&bytes)
        .map(Some)
        .map_err(|error| OpError::Context(error.to_string()))
}

fn invalid_op<T>(kind: &'static str, op: &OperationJson) -> Result<T, OpError> {
    Err(OpError::Operation {
        kind,
        op: op.to_string(),
    })
}

fn counter(op: &OperationJson) -> Result<i64, OpError> {
    let number = |by: &OperationJson| by.plain().and_then(Value::as_i64);
    let amount = match (op.fields(), op.plain().and_then(Value::as_str)) {
        (Some([(word, by)]), _) if word == "increment" => number(by),
        (Some([(word, by)]), _) if word == "decrement" => number(by).and_then(i64::checked_neg),
        (_, Some("increment")) => Some(1),
        (_, Some("decrement")) => Some(-1),
        _ => number(op),
    };
    match amount {
        Some(amount) => Ok(amount),
        None => invalid_op("counter", op),
    }
}

fn set(kind: &'static str, op: &OperationJson) -> Result<SetOp, OpError> {
    let Some(fields) = op.fields() else {
        return invalid_op(kind, op);
    };

    let mut set_op = SetOp::default();
    for (verb, what) in fields {
        let (into, elements) = match verb.as_str() {
            "add" => (&mut set_op.adds, string(what)),
            "remove" => (&mut set_op.removes, string(what)),
            "add_all" => (&mut set_op.adds, strings(what)),
            "remove_all" => (&mut set_op.removes, strings(what)),
            "update" => {
                let SetOp { adds, removes } = set(kind, what)?;
                set_op.removes.extend(removes);
                (&mut set_op.adds, Some(adds))
            }
            _ => return invalid_op(kind, op),
        };
        let Some(elements) = elements else {
            return invalid_op(kind, op);
        };
        into.extend(elements);
    }
    Ok(set_op)
}

/// Decodes an operation on a grow-only set or a HyperLogLog.
fn adds(kind: &'static str, op: &OperationJson) -> Result<Vec<Bytes>, OpError> {
    let SetOp { adds, removes } = set(kind, op)?;

    // Even an empty `remove_all` is invalid.
    let fields = op.fields().unwrap_or_default();
    let has_remove_all = fields.iter().any(|(verb, _)| verb == "remove_all");
    if !removes.is_empty() || has_remove_all {
        return invalid_op(kind, op);
    }
    Ok(adds)
}

fn map(op: &OperationJson) -> Result<MapOp, OpError> {
    let Some(fields) = op.fields() else {
        return invalid_op("map", op);
    };

    let mut map_op = MapOp::default();
    for (verb, what) in fields {
        match (verb.as_str(), what.fields()) {
            ("remove", _) => {
                let names = string(what).or_else(|| strings(what));
                let Some(names) = names else {
                    return invalid_op("map", op);
                };
                for name in &names {
                    map_op.removes.push(field(name)?);
                }
            }
            ("update", Some(updates)) => {
                for (name, change) in updates {
                    let Field { name, kind } = field(&Bytes::from(name.clone()))?;
                    map_op.updates.push((name, field_op(kind, change)?));
                }
            }
            _ => return invalid_op("map", op),
        }
    }
    Ok(map_op)
}

fn field_op(kind: FieldKind, op: &OperationJson) -> Result<FieldOp, OpError> {
    Ok(match kind {
        FieldKind::Counter => FieldOp::Counter(counter(op)?),
        FieldKind::Set => FieldOp::Set(set("set", op)?),
        FieldKind::Map => FieldOp::Map(map(op)?),
        FieldKind::Flag => match op.plain().and_then(Value::as_str) {
            Some("enable") => FieldOp::Flag(FlagOp::Enable),
            Some("disable") => FieldOp::Flag(FlagOp::Disable),
            _ => return invalid_op("flag", op),
        },
        FieldKind::Register => {
            let value = match op.fields() {
                Some([(word, value)]) if word == "assign" => value,
                _ => op,
            };
            let Some(text) = value.plain().and_then(Value::as_str) else {
                return invalid_op("register", op);
            };
            FieldOp::Register(Bytes::from(text.to_owned()))
        }
    })
}

/// Decodes the name of a map field: `n_counter` is the counter `n`.
fn field(text: &Bytes) -> Result<Field, OpError> {
    let invalid_name = || OpError::Field(String::from_utf8_lossy(text).into_owned());
    let separator = text
        .iter()
        .rposition(|byte| *byte == b'_')
        .ok_or_else(invalid_name)?;

    let kinds = [
        FieldKind::Counter,
        FieldKind::Set,
        FieldKind::Register,
        FieldKind::Flag,
        FieldKind::Map,
    ];
    let kind = kinds
        .into_iter()
        .find(|kind| field_name(*kind).as_bytes() == &text[separator + 1..]);
    Ok(Field {
        name: text.slice(..separator),
        kind: kind.ok_or_else(invalid_name)?,
    })
}

fn string(what: &OperationJson) -> Option<Vec<Bytes>> {
    what.plain()?
        .as_str()
        .map(|text| vec![Bytes::from(text.to_owned())])
}

fn strings(what: &OperationJson) -> Option<Vec<Bytes>> {
    Some(plain_set(what.plain()?)?.adds)
}

/// Encodes the context after an update. The update's dot tells a client which contexts it no longer needs.
pub(crate) fn encode_receipt(context: &[u8], Dot { actor, counter }: Dot) -> String {
    let Actor {
        node,
        store,
        boot,
        sequence,
    } = actor;
    let actor = format!("{:x}-{:x}-{boot:x}-{sequence:x}", node.0, store.0);
    let context = BASE64_STANDARD.encode(context);
    format!(r#"{{"context":"{context}","actor":"{actor}","counter":{counter}}}"#)
}

/// Encodes a value, for example as `{"type":"set","value":["a"],"context":"..."}`. Only sets and maps need a
/// context.
pub fn encode(value: &DataType, context: Option<&[u8]>, invalid: InvalidBytes) -> Result<String, NotUtf8> {
    let kind = value.kind();
    let context_json = match (kind, context) {
        (Kind::Set | Kind::Map, Some(context)) => {
            format!(",\"context\":\"{}\"", BASE64_STANDARD.encode(context))
        }
        _ => String::new(),
    };

    let name = kind_name(kind);
    let value_json = encode_value(value, invalid)?;
    Ok(format!(
        "{{\"type\":\"{name}\",\"value\":{value_json}{context_json}}}"
    ))
}

/// Encodes only the value, for example as `["a"]`, without losing any bytes.
pub fn encode_plain(value: &DataType) -> String {
    encode_value(value, InvalidBytes::Escaped).expect("every byte has an escape")
}

fn encode_value(value: &DataType, invalid: InvalidBytes) -> Result<String, NotUtf8> {
    let elements = || invalid.list(value.elements().map(|(element, _)| element));
    // `to_state` would copy a large set.
    if matches!(value.kind(), Kind::Set | Kind::GSet) {
        return elements();
    }

    match &*value.to_state() {
        State::Counter(counter) => Ok(counter.value().to_string()),
        State::Map(map) => encode_map(map, invalid),
        State::Hll(hll) => Ok(estimate(hll).to_string()),
        State::Set(_) | State::GSet(_) => elements(),
    }
}

/// Returns the operation that creates a value from [`encode_plain`], or `None` if it is not of this `kind`.
/// The estimate of a HyperLogLog says nothing about its elements, so that one is empty.
pub fn decode_plain(kind: Kind, json: &[u8]) -> Option<Op> {
    let value: Value = serde_json::from_slice(json).ok()?;
    Some(match kind {
        Kind::Counter => Op::Counter(value.as_i64()?),
        Kind::Set => Op::Set(plain_set(&value)?),
        Kind::GSet => Op::GSet(plain_set(&value)?.adds),
        Kind::Map => Op::Map(plain_map(&value)?),
        Kind::Hll => Op::Hll {
            precision: cartwheel_core::datatype::PRECISION_MIN,
            adds: Vec::new(),
        },
    })
}

fn plain_set(value: &Value) -> Option<SetOp> {
    let adds = value
        .as_array()?
        .iter()
        .map(|element| Some(Bytes::from(element.as_str()?.to_owned())));
    Some(SetOp {
        adds: adds.collect::<Option<_>>()?,
        removes: Vec::new(),
    })
}

fn plain_map(value: &Value) -> Option<MapOp> {
    let mut op = MapOp::default();
    for (name, value) in value.as_object()? {
        let Field { name, kind } = field(&Bytes::from(name.clone())).ok()?;
        let update = match kind {
            FieldKind::Counter => FieldOp::Counter(value.as_i64()?),
            FieldKind::Register => FieldOp::Register(value.as_str()?.to_owned().into()),
            FieldKind::Map => FieldOp::Map(plain_map(value)?),
            FieldKind::Flag => FieldOp::Flag(if value.as_bool()? {
                FlagOp::Enable
            } else {
                FlagOp::Disable
            }),
            FieldKind::Set => FieldOp::Set(plain_set(value)?),
        };
        op.updates.push((name, update));
    }
    Some(op)
}

pub fn not_found(kind: Kind) -> String {
    format!("{{\"type\":\"{}\",\"error\":\"notfound\"}}", kind_name(kind))
}

fn encode_map(Map(fields): &Map, invalid: InvalidBytes) -> Result<String, NotUtf8> {
    let fields: Result<Vec<String>, _> = fields
        .iter()
        .map(|(field, entry)| encode_field(field, &entry.value, invalid))
        .collect();
    Ok(format!("{{{}}}", fields?.join(",")))
}

/// Encodes one field of a map, for example as `"n_counter":3`.
fn encode_field(field: &Field, value: &FieldValue, invalid: InvalidBytes) -> Result<String, NotUtf8> {
    let name = [&field.name[..], b"_", field_name(field.kind).as_bytes()].concat();
    let value = match value {
        FieldValue::Counter(counter) => counter.value().to_string(),
        FieldValue::Register(register) => {
            invalid.string(register.value().map_or(&b""[..], |value| &value[..]))?
        }
        FieldValue::Map(map) => encode_map(map, invalid)?,
        FieldValue::Flag(flag) => flag.is_on().to_string(),
        FieldValue::Set(set) => invalid.list(set.elements())?,
    };
    Ok(format!("{}:{value}", invalid.string(&name)?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use cartwheel_core::datatype::Mutation;
    use cartwheel_core::id::{NodeId, RequestId, StoreId};

    fn op(kind: Kind, body: &'static str) -> Result<Op, OpError> {
        decode(kind, 14, &Bytes::from_static(body.as_bytes())).map(|(op, _)| op)
    }

    fn error_text(kind: Kind, body: &'static str) -> String {
        op(kind, body).expect_err("the request is invalid").to_string()
    }

    #[test]
    fn the_number_of_contexts_is_limited() {
        for (count, is_valid) in [(CONTEXTS_MAX, true), (CONTEXTS_MAX + 1, false)] {
            let body = format!(r#"{{"remove":"a"{}}}"#, r#","context":null"#.repeat(count));
            assert_eq!(decode(Kind::Set, 14, &body.into()).is_ok(), is_valid);
        }
    }

    #[test]
    fn counters_accept_numbers_and_words() {
        for (body, amount) in [
            ("5", 5),
            ("-2", -2),
            ("\"increment\"", 1),
            ("\"decrement\"", -1),
            ("{\"increment\":3}", 3),
            ("{\"decrement\":1}", -1),
        ] {
            assert_eq!(op(Kind::Counter, body), Ok(Op::Counter(amount)), "{body}");
        }
        for body in [
            "1.5",
            "{}",
            "[]",
            "{\"increment\":true}",
            "{\"decrement\":1,\"increment\":1}",
        ] {
            assert!(op(Kind::Counter, body).is_err(), "{body}");
        }
    }

    #[test]
    fn invalid_operations_are_refused_with_riaks_texts() {
        let counter = "Invalid operation on datatype 'counter': {\"add\":\"x\"}\n";
        assert_eq!(error_text(Kind::Counter, "{\"add\":\"x\"}"), counter);
        let gset = "Invalid operation on datatype 'gset': {\"remove\":\"a\"}\n";
        assert_eq!(error_text(Kind::GSet, "{\"remove\":\"a\"}"), gset);
        assert_eq!(
            error_text(Kind::Map, "{\"update\":{\"bad\":1}}"),
            "Invalid map field name 'bad'\n"
        );
        assert_eq!(
            error_text(Kind::Set, "junk"),
            "Couldn't decode JSON: {case_clause,<<\"junk\">>}\n"
        );
    }

    #[test]
    fn all_fields_with_the_same_name_count() {
        let add = |element: &'static str| Bytes::from_static(element.as_bytes());
        let set = SetOp {
            adds: vec![add("a"), add("b")],
            removes: Vec::new(),
        };
        assert_eq!(op(Kind::Set, "{\"add\":\"a\",\"add\":\"b\"}"), Ok(Op::Set(set)));
        let field = |name| Field {
            name: Bytes::from_static(name),
            kind: FieldKind::Counter,
        };
        let map = MapOp {
            removes: vec![field(b"x"), field(b"y")],
            updates: [1, 2]
                .map(|amount| (Bytes::from_static(b"n"), FieldOp::Counter(amount)))
                .to_vec(),
        };
        let body = r#"{"remove":"x_counter","remove":["y_counter"],"update":{"n_counter":1,"n_counter":2}}"#;
        assert_eq!(op(Kind::Map, body), Ok(Op::Map(map)));
    }

    #[test]
    fn a_changed_map_is_encoded() {
        let body = r#"{"update":{"n_counter":2,"r_register":{"assign":"hi"},"f_flag":"enable","s_set":{"add_all":["x"]},"m_map":{"update":{"e_flag":"enable"}}}}"#;
        let op = op(Kind::Map, body).expect("the request is valid");
        let actor = Actor {
            node: NodeId(1),
            store: StoreId(1),
            boot: 1,
            sequence: 1,
        };
        let mut value = DataType::new(Kind::Map);
        let dot = Dot { actor, counter: 1 };
        value
            .apply(&Mutation { op, context: None }, dot, RequestId(1))
            .expect("nothing is removed");
        assert_eq!(
            encode(&value, None, InvalidBytes::Refused).expect("text"),
            r#"{"type":"map","value":{"f_flag":true,"m_map":{"e_flag":true},"n_counter":2,"r_register":"hi","s_set":["x"]}}"#
        );
        let context = Context(value.clock().clone());
        let encoded = encode(
            &value,
            Some(&cartwheel_wire::encode_context(&context)),
            InvalidBytes::Refused,
        )
        .expect("text");
        let text: Value = serde_json::from_str(&encoded).expect("JSON");
        let body = format!("{{\"remove\":[\"n_counter\"],\"context\":{}}}", text["context"]);
        let (_, decoded) = decode(Kind::Map, 14, &Bytes::from(body)).expect("the request is valid");
        assert_eq!(decoded, Some(context));
    }
}
