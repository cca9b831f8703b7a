//! Finds the operation that gives a data type another value.

use cartwheel_core::datatype::{Counter, FieldOp, FieldValue, FlagOp, Map, MapOp, Op, Set, SetOp, State};

/// Why no operation leads to a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unreachable {
    #[error("a grow-only set cannot lose elements")]
    GSet,
    #[error("a HyperLogLog cannot be set to a value")]
    Hll,
    #[error("a counter would change by more than 64 bits")]
    Counter,
    #[error("the key or its bucket has another kind of value")]
    Kind,
}

/// Returns the operation after which clients see `from` as they see `to`. It touches only what differs.
pub fn between(from: &State, to: &State) -> Result<Op, Unreachable> {
    match (from, to) {
        (State::Counter(from), State::Counter(to)) => Ok(Op::Counter(counter(from, to)?)),
        (State::Set(from), State::Set(to)) => Ok(Op::Set(set(from, to))),
        (State::Map(from), State::Map(to)) => Ok(Op::Map(map(from, to)?)),
        (State::GSet(from), State::GSet(to)) => gset(from.as_set(), to.as_set()),
        (State::Hll(from), State::Hll(to)) if from.registers() == to.registers() => Ok(Op::Hll {
            precision: to.precision(),
            adds: Vec::new(),
        }),
        (State::Hll(_), State::Hll(_)) => Err(Unreachable::Hll),
        _ => Err(Unreachable::Kind),
    }
}

/// Returns whether an operation from [`between`] leaves an existing value as it is.
pub fn is_empty(op: &Op) -> bool {
    match op {
        Op::Counter(amount) => *amount == 0,
        Op::Set(op) => *op == SetOp::default(),
        Op::Map(op) => *op == MapOp::default(),
        Op::GSet(adds) | Op::Hll { adds, .. } => adds.is_empty(),
    }
}

fn counter(from: &Counter, to: &Counter) -> Result<i64, Unreachable> {
    i64::try_from(to.value().saturating_sub(from.value())).map_err(|_| Unreachable::Counter)
}

fn set(from: &Set, to: &Set) -> SetOp {
    let only_in = |one: &Set, other: &Set| {
        one.elements()
            .filter(|element| !other.0.contains_key(*element))
            .cloned()
            .collect()
    };
    SetOp {
        adds: only_in(to, from),
        removes: only_in(from, to),
    }
}

fn gset(from: &Set, to: &Set) -> Result<Op, Unreachable> {
    let SetOp { adds, removes } = set(from, to);
    if removes.is_empty() {
        Ok(Op::GSet(adds))
    } else {
        Err(Unreachable::GSet)
    }
}

fn map(from: &Map, to: &Map) -> Result<MapOp, Unreachable> {
    let removes = from
        .0
        .keys()
        .filter(|field| !to.0.contains_key(field))
        .cloned()
        .collect();

    let mut updates = Vec::new();
    for (name, entry) in &to.0 {
        let update = field(from.0.get(name).map(|entry| &entry.value), &entry.value)?;
        if let Some(update) = update {
            updates.push((name.name.clone(), update));
        }
    }
    Ok(MapOp { removes, updates })
}

/// Returns the operation on one field of a map, or `None` if the field exists and has the right value.
fn field(from: Option<&FieldValue>, to: &FieldValue) -> Result<Option<FieldOp>, Unreachable> {
    Ok(match (from, to) {
        (Some(FieldValue::Counter(from)), FieldValue::Counter(to)) => {
            let amount = counter(from, to)?;
            (amount != 0).then_some(FieldOp::Counter(amount))
        }
        (Some(FieldValue::Set(from)), FieldValue::Set(to)) => {
            let op = set(from, to);
            (op != SetOp::default()).then_some(FieldOp::Set(op))
        }
        (Some(FieldValue::Map(from)), FieldValue::Map(to)) => {
            let op = map(from, to)?;
            (op != MapOp::default()).then_some(FieldOp::Map(op))
        }
        (Some(FieldValue::Register(from)), FieldValue::Register(to))
            if from.value().cloned().unwrap_or_default() == to.value().cloned().unwrap_or_default() =>
        {
            None
        }
        (Some(FieldValue::Flag(from)), FieldValue::Flag(to)) if from.is_on() == to.is_on() => None,

        // A missing field gets an operation even if its value is empty, because that creates it.
        (_, FieldValue::Counter(to)) => Some(FieldOp::Counter(counter(&Counter::default(), to)?)),
        (_, FieldValue::Set(to)) => Some(FieldOp::Set(set(&Set::default(), to))),
        (_, FieldValue::Map(to)) => Some(FieldOp::Map(map(&Map::default(), to)?)),
        (_, FieldValue::Register(to)) => Some(FieldOp::Register(to.value().cloned().unwrap_or_default())),
        (_, FieldValue::Flag(to)) => Some(FieldOp::Flag(if to.is_on() {
            FlagOp::Enable
        } else {
            FlagOp::Disable
        })),
    })
}
