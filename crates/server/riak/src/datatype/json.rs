//! The JSON format of data type operations and values in Riak's HTTP API.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use cartwheel_core::datatype::{
    DataType, Field, FieldKind, FieldOp, FieldValue, FieldView, FlagOp, Kind, MapOp, Op, SetOp, State,
};
use cartwheel_core::version::{Actor, Context, Dot};
use serde_json::Value;

use super::operation_json::OperationJson;
use super::paths::{self, PathsTooLong};
use super::{binary, field_name, kind_name};
use crate::estimate::estimate;
use crate::json_text::{InvalidBytes, NotUtf8};

/// The maximum number of `context` fields in one operation.
const CONTEXTS_MAX: usize = 64;

/// An invalid operation. The messages are Riak's, where it has one.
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
    #[error("{0}\n")]
    Paths(#[from] PathsTooLong),
}

/// Decodes the operation in `body` for a value of `kind`, and the context of the client's last read.
/// `precision` is for HyperLogLogs.
pub fn decode(kind: Kind, precision: u8, body: &Bytes) -> Result<(Op, Option<Context>), OpError> {
    let mut request: OperationJson = serde_json::from_slice(body).map_err(|_| OpError::Json(body.clone()))?;
    let context = join_contexts(&request.remove_fields("context"))?;

    let op = match kind {
        Kind::Counter => Op::Counter(counter(&request)?),
        Kind::Set => Op::Set(set("set", &request)?),
        Kind::Map => {
            let op = map(&request)?;
            paths::check(&op)?;
            Op::Map(op)
        }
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
            "add_all" => (&mut set_op.adds, what.strings()),
            "remove_all" => (&mut set_op.removes, what.strings()),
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
                let names = string(what).or_else(|| what.strings());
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
pub(super) fn field(text: &Bytes) -> Result<Field, OpError> {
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

    let mut text = format!("{{\"type\":\"{}\",\"value\":", kind_name(kind));
    push_value(&mut text, value, invalid)?;
    Ok(text + &context_json + "}")
}

pub(super) fn push_value(text: &mut String, value: &DataType, invalid: InvalidBytes) -> Result<(), NotUtf8> {
    // Sets and maps avoid `to_state`, which would copy a large one.
    match value.kind() {
        Kind::Set | Kind::GSet => invalid.push_list(text, value.elements().map(|(element, _)| element))?,
        Kind::Map => push_map(text, value.fields(), invalid)?,
        Kind::Counter | Kind::Hll => match &*value.to_state() {
            State::Counter(counter) => text.push_str(&counter.value().to_string()),
            State::Hll(hll) => text.push_str(&estimate(hll).to_string()),
            State::Set(_) | State::GSet(_) | State::Map(_) => {}
        },
    }
    Ok(())
}

pub fn not_found(kind: Kind) -> String {
    format!("{{\"type\":\"{}\",\"error\":\"notfound\"}}", kind_name(kind))
}

fn push_map<'a>(
    text: &mut String,
    fields: impl Iterator<Item = FieldView<'a>>,
    invalid: InvalidBytes,
) -> Result<(), NotUtf8> {
    text.push('{');
    for (index, view) in fields.enumerate() {
        if index > 0 {
            text.push(',');
        }
        push_field(text, view, invalid)?;
    }
    text.push('}');
    Ok(())
}

/// Encodes one field of a map, for example as `"n_counter":3`.
fn push_field(text: &mut String, view: FieldView<'_>, invalid: InvalidBytes) -> Result<(), NotUtf8> {
    let Field { name, kind } = view.field;
    invalid.push_string(text, &[&name[..], b"_", field_name(*kind).as_bytes()].concat())?;
    text.push(':');

    match &view.entry.value {
        FieldValue::Counter(counter) => text.push_str(&counter.value().to_string()),
        FieldValue::Register(register) => {
            invalid.push_string(text, register.value().map_or(&b""[..], |value| &value[..]))?;
        }
        FieldValue::Map(_) => push_map(text, view.fields(), invalid)?,
        FieldValue::Flag(flag) => text.push_str(if flag.is_on() { "true" } else { "false" }),
        FieldValue::Set(_) => invalid.push_list(text, view.elements().map(|(element, _)| element))?,
    }
    Ok(())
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
    fn a_long_name_above_many_elements_is_refused() {
        let update = |name_bytes, elements| {
            let (name, elements) = ("n".repeat(name_bytes), r#""e","#.repeat(elements));
            let body = format!(r#"{{"update":{{"{name}_set":{{"add_all":[{elements}"e"]}}}}}}"#);
            decode(Kind::Map, 14, &body.into())
        };
        assert!(update(100_000, 1_000).is_ok());
        assert!(matches!(update(100_000, 2_000), Err(OpError::Paths(_))));
    }

    #[test]
    fn invalid_json_is_quoted_only_in_part() {
        let error = decode(Kind::Set, 14, &vec![0; 1 << 20].into()).expect_err("not JSON");
        assert!(error.to_string().len() < 3_000);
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
