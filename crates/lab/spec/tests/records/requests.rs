//! Builds each data type update in two forms: for the specification, and for the real records.

use cartwheel_core::datatype::{Field, FieldKind, FieldOp, FlagOp, Kind, MapOp, Op, SetOp};
use cartwheel_spec::{Action, Change};

/// At this precision, each of the [`ELEMENTS`] maps to a different HyperLogLog register.
pub const PRECISION: u8 = 8;
pub const ELEMENTS: [&str; 4] = ["milk", "tea", "rice", "eggs"];
pub const FLAG_IS_ON: &str = "on";

/// Pairs of choices for [`change`] that concern the same element or field.
pub const CONFLICTS: [(Kind, [u8; 2]); 7] = [
    // Increments, alone and with the removal of their field.
    (Kind::Counter, [0, 0]),
    (Kind::Map, [0, 0]),
    (Kind::Map, [0, 120]),
    // An assignment, and the removal of its field.
    (Kind::Map, [8, 128]),
    // A flag that is enabled and disabled.
    (Kind::Map, [20, 24]),
    // An element that is added and removed.
    (Kind::Map, [28, 36]),
    (Kind::Set, [0, 4]),
];

/// A choice that builds on a version without touching the elements, flag or register of [`CONFLICTS`].
pub const BYSTANDER: u8 = 1;

/// A `choice` of 0 always adds something. `unique` must differ for each request.
pub fn change(kind: Kind, choice: u8, unique: u64) -> (Action, Op) {
    let element = ELEMENTS[usize::from(choice) % ELEMENTS.len()];
    let choice = usize::from(choice) / ELEMENTS.len();
    // Scrambled, so that different subsets of a few amounts have different sums.
    let amount = (unique
        .wrapping_mul(0x9e37_79b9_7f4a_7c15)
        .rotate_left(29)
        .wrapping_mul(unique)
        >> 24) as i64;
    let set = |removes: bool| {
        if removes {
            (
                Change::Remove(element.into()),
                SetOp {
                    adds: Vec::new(),
                    removes: vec![element.into()],
                },
            )
        } else {
            (
                Change::Add(element.into()),
                SetOp {
                    adds: vec![element.into()],
                    removes: Vec::new(),
                },
            )
        }
    };
    let whole = |change, op| (Action::Change(Vec::new(), change), op);
    match kind {
        Kind::Counter => whole(Change::Count(amount), Op::Counter(amount)),
        Kind::GSet => whole(Change::Grow(element.into()), Op::GSet(vec![element.into()])),
        Kind::Hll => whole(
            Change::Grow(element.into()),
            Op::Hll {
                precision: PRECISION,
                adds: vec![element.into()],
            },
        ),
        Kind::Set => {
            let (change, op) = set(choice % 3 == 1);
            whole(change, Op::Set(op))
        }
        Kind::Map => {
            let text = unique.to_string();
            let (name, change, op) = match choice % 10 {
                0 | 1 => ("count", Change::Count(amount), FieldOp::Counter(amount)),
                2..=4 => (
                    "name",
                    Change::Assign(text.clone()),
                    FieldOp::Register(text.into()),
                ),
                5 => (
                    "flag",
                    Change::Add(FLAG_IS_ON.into()),
                    FieldOp::Flag(FlagOp::Enable),
                ),
                6 => (
                    "flag",
                    Change::Remove(FLAG_IS_ON.into()),
                    FieldOp::Flag(FlagOp::Disable),
                ),
                other => {
                    let (change, op) = set(other == 9);
                    ("set", change, FieldOp::Set(op))
                }
            };
            map_change(name, change, op, choice / 10)
        }
    }
}

/// `variant` can move the change into an inner map, or turn it into the removal of its field or of that map.
fn map_change(name: &'static str, change: Change, op: FieldOp, variant: usize) -> (Action, Op) {
    const INNER: &str = "inner";
    let update = |name: &'static str, op| MapOp {
        removes: Vec::new(),
        updates: match op {
            // The protocol lets an operation list a field more than once.
            FieldOp::Counter(amount) if amount % 2 == 0 => {
                vec![(name.into(), FieldOp::Counter(amount / 2)); 2]
            }
            op => vec![(name.into(), op)],
        },
    };
    let remove = |name: &'static str, kind| MapOp {
        removes: vec![Field {
            name: name.into(),
            kind,
        }],
        updates: Vec::new(),
    };
    let (path, change, op) = match variant {
        3 => (vec![name], Change::RemoveField, remove(name, op.kind())),
        4 | 5 => (
            vec![INNER, name],
            change,
            update(INNER, FieldOp::Map(update(name, op))),
        ),
        6 => (vec![INNER], Change::RemoveField, remove(INNER, FieldKind::Map)),
        _ => (vec![name], change, update(name, op)),
    };
    (
        Action::Change(path.into_iter().map(String::from).collect(), change),
        Op::Map(op),
    )
}
