//! Human-readable descriptions of data type values and operations.

use cartwheel_core::datatype::{DataType, FieldOp, FieldValue, FlagOp, Map, MapOp, Op, SetOp, State};
use cartwheel_core::version::Context;

use super::describe::text_of;
use crate::util::words::join;

/// Describes an operation and its context, such as `+3` or `{+"a" -"b"}, having seen {...}`.
pub fn operation(op: &Op, context: Option<&Context>) -> String {
    let change = change(op);
    let Some(context) = context else { return change };
    let seen = join(context.0.entries(), " ");
    format!("{change}, having seen {{{seen}}}")
}

pub(super) fn change(op: &Op) -> String {
    match op {
        Op::Counter(amount) => format!("{amount:+}"),
        Op::Set(op) => set_op(op),
        Op::Map(op) => map_op(op),
        Op::Hll { adds, .. } | Op::GSet(adds) => set_op(&SetOp {
            adds: adds.clone(),
            removes: Vec::new(),
        }),
    }
}

fn set_op(SetOp { adds, removes }: &SetOp) -> String {
    let adds = adds.iter().map(|element| format!("+{}", text(element)));
    let removes = removes.iter().map(|element| format!("-{}", text(element)));
    join_in_braces(adds.chain(removes))
}

fn map_op(MapOp { removes, updates }: &MapOp) -> String {
    let removes = removes
        .iter()
        .map(|field| format!("-{} {:?}", text(&field.name), field.kind));
    let updates = updates.iter().map(|(name, op)| {
        let change = match op {
            FieldOp::Counter(amount) => format!("{amount:+}"),
            FieldOp::Register(value) => format!(":= {}", text(value)),
            FieldOp::Map(op) => map_op(op),
            FieldOp::Flag(FlagOp::Enable) => "on".into(),
            FieldOp::Flag(FlagOp::Disable) => "off".into(),
            FieldOp::Set(op) => set_op(op),
        };
        format!("{} {change}", text(name))
    });
    join_in_braces(removes.chain(updates))
}

/// Describes the value of a data type, such as `7` or `{"a" "b"}`.
pub fn value(value: &DataType) -> String {
    match value.state() {
        State::Counter(counter) => counter.value().to_string(),
        State::Set(set) => join_in_braces(set.elements().map(|element| text(element))),
        State::Map(map) => map_value(map),
        State::Hll(hll) => {
            let used = hll.registers().iter().filter(|rank| **rank > 0).count();
            format!("{used} registers in use")
        }
        State::GSet(set) => join_in_braces(set.elements().map(|element| text(element))),
    }
}

fn map_value(Map(fields): &Map) -> String {
    join_in_braces(fields.iter().map(|(field, entry)| {
        let value = match &entry.value {
            FieldValue::Counter(counter) => counter.value().to_string(),
            FieldValue::Register(register) => register.value().map_or_else(String::new, |value| text(value)),
            FieldValue::Map(map) => map_value(map),
            FieldValue::Flag(flag) if flag.is_on() => "on".into(),
            FieldValue::Flag(_) => "off".into(),
            FieldValue::Set(set) => join_in_braces(set.elements().map(|element| text(element))),
        };
        format!("{} {value}", text(&field.name))
    }))
}

fn join_in_braces(words: impl Iterator<Item = String>) -> String {
    format!("{{{}}}", join(words, " "))
}

pub(super) fn text(bytes: &[u8]) -> String {
    // Workloads pad their elements with zeros.
    let unpadded = bytes
        .iter()
        .rposition(|byte| *byte != 0)
        .map_or(bytes, |last| &bytes[..=last]);
    text_of(unpadded).unwrap_or_else(|| format!("{} bytes", bytes.len()))
}
