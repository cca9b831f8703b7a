//! The changes that clients make to data types. They depend only on the request IDs, so they survive
//! shrinking.

use bytes::Bytes;
use cartwheel_check::KeyKind;
use cartwheel_core::Answer;
use cartwheel_core::datatype::{
    DataType, Field, FieldKind, FieldOp, FieldValue, MapOp, MergedValue, Op, Register, SetOp, State,
};
use cartwheel_core::id::RequestId;
use cartwheel_core::version::{Context, Dot, Siblings, Value};

use crate::scenario::{Probability, TypeSpec};
use crate::util::index::KeyIndex;

/// The number of common elements. It is small, so that clients add and remove the same ones.
const ELEMENTS: u64 = 8;
/// The number of rare elements, which one add in four uses. Most are added only once, so a client knows which
/// add it is removing.
const RARE_ELEMENTS: u64 = 256;
/// The range of increments, large enough that different small sets of increments have different sums.
const AMOUNTS: u64 = 1_000_000_007;

/// A change that a client requested, and its outcome.
#[derive(Clone, Debug)]
pub struct Change {
    /// The index of its key.
    pub key: KeyIndex,
    /// The ID, which is the same for all attempts.
    pub request: RequestId,
    pub op: Op,
    /// The context that the client sent, if the change needs one.
    pub context: Option<Context>,
    /// `false` if the change was rejected or its outcome is unknown.
    pub is_acked: bool,
}

/// The effect of a change, with the path of the value that it changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    Count(Path, i64),
    Add(Path, Bytes),
    /// The removal of an element from a set, or of all elements if none is given. It affects only what the
    /// client had seen.
    Remove(Path, Option<Bytes>),
    Assign(Path, Bytes),
}

/// The field names that lead to a value.
pub type Path = Vec<&'static str>;

/// The names of the fields in maps.
const COUNTER: &str = "count";
const SET: &str = "set";
const REGISTER: &str = "name";
const MAP: &str = "map";

/// Returns the parts of a value that clients change.
pub(super) fn fields(of: TypeSpec) -> Vec<(Path, KeyKind)> {
    match of {
        TypeSpec::Counter => vec![(Path::new(), KeyKind::Counter)],
        TypeSpec::Set => vec![(Path::new(), KeyKind::Set)],
        TypeSpec::Map => vec![
            (vec![COUNTER], KeyKind::Counter),
            (vec![SET], KeyKind::Set),
            (vec![REGISTER], KeyKind::Register),
            (vec![MAP, SET], KeyKind::Set),
        ],
    }
}

/// Returns the change that `request` makes without reading first.
pub(super) fn blind_change(of: TypeSpec, request: RequestId, decrements: Probability) -> Op {
    let drawn = random_bits(request);
    let size = (1 + drawn % AMOUNTS) as i64;
    let is_decrement = f64::from((drawn >> 48) as u16) < decrements.value() * 65_536.0;
    let amount = if is_decrement { -size } else { size };
    let adds = SetOp {
        adds: vec![element(drawn)],
        removes: Vec::new(),
    };

    match of {
        TypeSpec::Counter => Op::Counter(amount),
        TypeSpec::Set => Op::Set(adds),
        // `drawn % ELEMENTS` picks the element, so divide it out to pick the field independently.
        TypeSpec::Map => match drawn / ELEMENTS % 4 {
            // The protocol lets an operation list a field more than once.
            0 if amount % 2 == 0 => Op::Map(MapOp {
                removes: Vec::new(),
                updates: vec![(name(COUNTER), FieldOp::Counter(amount / 2)); 2],
            }),
            0 => update(COUNTER, FieldOp::Counter(amount)),
            1 => update(SET, FieldOp::Set(adds)),
            2 => update(REGISTER, FieldOp::Register(Bytes::from(drawn.to_string()))),
            _ => {
                let within = MapOp {
                    removes: Vec::new(),
                    updates: vec![(name(SET), FieldOp::Set(adds))],
                };
                update(MAP, FieldOp::Map(within))
            }
        },
    }
}

/// Pads each element and assigned value with zeros to at least `size` bytes.
pub(crate) fn padded(op: Op, size: Option<u32>) -> Op {
    let Some(size) = size else { return op };
    op.with_values(&|value| {
        let mut value = value.to_vec();
        value.resize(value.len().max(size as usize), 0);
        value.into()
    })
}

/// Returns an increment of the same counter as `op`.
pub(super) fn with_amount(op: &Op, amount: i64) -> Op {
    if let Op::Counter(_) = op {
        Op::Counter(amount)
    } else {
        update(COUNTER, FieldOp::Counter(amount))
    }
}

/// Returns the change that `request` makes after reading: it removes part of the value, if there is any, or
/// replaces the value of a register.
pub(super) fn removal(of: TypeSpec, request: RequestId, read: &Answer) -> Option<(Op, Context)> {
    let value = MergedValue::of_any(&read.siblings)?;
    let drawn = random_bits(request);

    let op = match (of, value.state()) {
        (TypeSpec::Set, State::Set(set)) => {
            let element = nth(set.elements(), drawn)?;
            Op::Set(SetOp {
                adds: Vec::new(),
                removes: vec![element],
            })
        }
        (TypeSpec::Map, State::Map(_)) if drawn.is_multiple_of(3) => {
            update(REGISTER, FieldOp::Register(Bytes::from(drawn.to_string())))
        }
        (TypeSpec::Map, State::Map(_)) if drawn.is_multiple_of(2) => {
            let FieldValue::Set(set) = field_at(&value, &[SET], FieldKind::Set)? else {
                return None;
            };
            // In this arm, `drawn` is even and no multiple of 3, so using it directly would never pick some
            // elements. Dividing by 2 * 3 removes that bias.
            let removes = vec![nth(set.elements(), drawn / 6)?];
            update(
                SET,
                FieldOp::Set(SetOp {
                    adds: Vec::new(),
                    removes,
                }),
            )
        }
        (TypeSpec::Map, State::Map(_)) => {
            let field = Field {
                name: name(MAP),
                kind: FieldKind::Map,
            };
            Op::Map(MapOp {
                removes: vec![field],
                updates: Vec::new(),
            })
        }
        _ => return None,
    };
    Some((op, read.context()))
}

/// Returns the effect of `op`. Each change generated in this file has exactly one.
pub fn effect(op: &Op) -> Option<Effect> {
    match op {
        Op::Counter(amount) => Some(Effect::Count(Path::new(), *amount)),
        Op::Set(op) => set_effect(Path::new(), op),
        Op::Map(op) => map_effect(Path::new(), op),
        Op::Hll { .. } | Op::GSet(_) => None,
    }
}

fn map_effect(path: Path, op: &MapOp) -> Option<Effect> {
    if let Some(field) = op.removes.first() {
        // The only field that clients remove is the nested map, which contains just a set.
        let path = [path, vec![field_name(&field.name)?, SET]].concat();
        return Some(Effect::Remove(path, None));
    }

    // Further updates repeat the first.
    let times = op.updates.len() as i64;
    let (name, op) = op.updates.first()?;
    let path = [path, vec![field_name(name)?]].concat();
    match op {
        FieldOp::Counter(amount) => Some(Effect::Count(path, amount.saturating_mul(times))),
        FieldOp::Register(value) => Some(Effect::Assign(path, value.clone())),
        FieldOp::Map(op) => map_effect(path, op),
        FieldOp::Set(op) => set_effect(path, op),
        FieldOp::Flag(_) => None,
    }
}

fn set_effect(path: Path, op: &SetOp) -> Option<Effect> {
    if let Some(element) = op.adds.first() {
        return Some(Effect::Add(path, element.clone()));
    }
    let element = op.removes.first()?;
    Some(Effect::Remove(path, Some(element.clone())))
}

/// Returns whether `held` contains `dot` or a version that has seen it. A data type's clock is never pruned.
pub fn has_seen(held: &Siblings, dot: Dot) -> bool {
    held.versions().iter().any(|version| {
        let has_merged = || matches!(&version.value, Value::DataType(value) if value.clock().contains(dot));
        version.dot == dot || version.past.contains(dot) || has_merged()
    })
}

/// Returns the value of the counter at `path`, or 0 if there is none.
pub fn counter_value(value: &DataType, path: &Path) -> i128 {
    match (value.state(), field_at(value, path, FieldKind::Counter)) {
        (State::Counter(counter), _) if path.is_empty() => counter.value(),
        (_, Some(FieldValue::Counter(counter))) => counter.value(),
        _ => 0,
    }
}

pub fn elements<'a>(value: &'a DataType, path: &Path) -> impl Iterator<Item = &'a Bytes> + use<'a> {
    let set = match (value.state(), field_at(value, path, FieldKind::Set)) {
        (State::Set(set), _) if path.is_empty() => Some(set),
        (_, Some(FieldValue::Set(set))) => Some(set),
        _ => None,
    };
    set.into_iter().flat_map(|set| set.elements())
}

/// Returns the register value that clients see.
pub fn register_value(value: &DataType, path: &Path) -> Option<Bytes> {
    register(value, path)?.value().cloned()
}

/// Returns the values of all concurrent assignments.
pub fn register_values<'a>(value: &'a DataType, path: &Path) -> impl Iterator<Item = &'a Bytes> + use<'a> {
    register(value, path)
        .into_iter()
        .flat_map(|register| register.0.values())
}

fn register<'a>(value: &'a DataType, path: &Path) -> Option<&'a Register> {
    let FieldValue::Register(register) = field_at(value, path, FieldKind::Register)? else {
        return None;
    };
    Some(register)
}

/// Returns the possibly nested map field at `path`.
fn field_at<'a>(value: &'a DataType, path: &[&'static str], kind: FieldKind) -> Option<&'a FieldValue> {
    let (last, outer) = path.split_last()?;
    let map = match (value.state(), field_at(value, outer, FieldKind::Map)) {
        (State::Map(map), _) if outer.is_empty() => map,
        (_, Some(FieldValue::Map(map))) => map,
        _ => return None,
    };
    let field = Field {
        name: name(last),
        kind,
    };
    map.0.get(&field).map(|entry| &entry.value)
}

fn nth<'a>(elements: impl Iterator<Item = &'a Bytes>, drawn: u64) -> Option<Bytes> {
    let elements: Vec<&Bytes> = elements.collect();
    let index = drawn.checked_rem(elements.len() as u64)?;
    Some(elements[index as usize].clone())
}

fn update(text: &'static str, op: FieldOp) -> Op {
    Op::Map(MapOp {
        removes: Vec::new(),
        updates: vec![(name(text), op)],
    })
}

fn name(text: &'static str) -> Bytes {
    Bytes::from_static(text.as_bytes())
}

fn field_name(name: &Bytes) -> Option<&'static str> {
    [COUNTER, SET, REGISTER, MAP]
        .into_iter()
        .find(|known| known.as_bytes() == &**name)
}

fn element(drawn: u64) -> Bytes {
    // The top two bits are both 0 one time in four.
    let is_rare = drawn >> 62 == 0;
    let number = if is_rare {
        ELEMENTS + (drawn >> 32) % RARE_ELEMENTS
    } else {
        drawn % ELEMENTS
    };
    Bytes::from(format!("e{number}"))
}

/// Returns pseudo-random bits that depend only on `request`.
fn random_bits(request: RequestId) -> u64 {
    xxhash_rust::xxh3::xxh3_64(&request.0.to_le_bytes())
}
