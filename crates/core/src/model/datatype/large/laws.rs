//! Property tests that run each history twice: on small values, and on values whose elements are padded to
//! make them large.

use alloc::vec;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::model::canonical::digest;
use crate::model::datatype::deferred::{Removal, RemovalTarget};
use crate::model::datatype::form::Form;
use crate::model::datatype::{DataType, Field, FieldKind, FieldOp, FlagOp, Kind, MapOp, Mutation, Op, SetOp};
use crate::model::id::{NodeId, RequestId, StoreId};
use crate::model::version::{Actor, Context, Dot, VersionVector};

const COPIES: usize = 3;
const PADDED_BYTES: usize = 1_500;

fn pad(element: &Bytes) -> Bytes {
    let mut padded = element.to_vec();
    padded.resize(PADDED_BYTES, 0);
    padded.into()
}

fn next_dot(value: &DataType, copy: usize) -> Dot {
    let actor = Actor {
        node: NodeId(copy as u64),
        store: StoreId(1),
        boot: 1,
        sequence: 1,
    };
    Dot {
        actor,
        counter: value.clock().counter(actor) + 1,
    }
}

fn set_op(n: u8) -> SetOp {
    let elements = |count: u8| {
        (0..count)
            .map(|index| Bytes::from(vec![(n / 4 + index * 7) % 40]))
            .collect()
    };
    match n % 4 {
        0 => SetOp {
            adds: Vec::new(),
            removes: elements(1),
        },
        1 => SetOp {
            adds: elements(1),
            removes: elements(9),
        },
        _ => SetOp {
            adds: elements(n % 13),
            removes: Vec::new(),
        },
    }
}

fn map_op(n: u8, m: u8) -> MapOp {
    let name = Bytes::from(vec![n / 128]);
    let op = match n % 10 {
        0 => FieldOp::Counter(i64::from(m)),
        1 => FieldOp::Register(vec![m].into()),
        2 => FieldOp::Flag(if m.is_multiple_of(2) {
            FlagOp::Enable
        } else {
            FlagOp::Disable
        }),
        3..=5 => FieldOp::Set(set_op(m)),
        6 | 7 if m > 0 => FieldOp::Map(map_op(m, 0)),
        6 | 7 => FieldOp::Set(set_op(n / 2)),
        _ => {
            let kind = [FieldKind::Set, FieldKind::Map, FieldKind::Register][usize::from(m % 3)];
            return MapOp {
                removes: vec![Field { name, kind }],
                updates: Vec::new(),
            };
        }
    };
    MapOp {
        removes: Vec::new(),
        updates: vec![(name, op)],
    }
}

/// The copy that acts, its action, and three arguments.
type Step = (u8, u8, u8, u8, u8);

/// Returns the acting copy after each step, and whether the step was accepted.
fn run(kind: Kind, steps: &[Step], convert: &dyn Fn(&Bytes) -> Bytes) -> Vec<(DataType, bool)> {
    let mut copies = vec![DataType::new(kind); COPIES];
    let mut history: Vec<(DataType, bool)> = Vec::new();
    for (number, &(copy, action, n, m, read)) in steps.iter().enumerate() {
        let copy = usize::from(copy) % COPIES;
        let seen = history
            .iter()
            .rev()
            .nth(usize::from(read % 8))
            .map(|(value, _)| value.clock().clone());
        let dot = next_dot(&copies[copy], copy);
        let mut value = copies[copy].clone();
        let mut is_accepted = true;
        match action % 16 {
            0..=3 => value = value.merge(&copies[usize::from(n) % COPIES]),
            4 if n < 64 => value.delete(&seen.unwrap_or(VersionVector::EMPTY)),
            _ => {
                let op = match kind {
                    Kind::Set => Op::Set(set_op(n)),
                    Kind::Map => Op::Map(map_op(n, m)),
                    _ => Op::GSet(set_op(n).adds),
                };
                let context = seen.filter(|_| action >= 64).map(Context);
                let mutation = Mutation {
                    op: op.with_values(convert),
                    context,
                };
                is_accepted = value.apply(&mutation, dot, RequestId(number as u128)).is_ok();
            }
        }
        if is_accepted {
            copies[copy] = value;
        }
        history.push((copies[copy].clone(), is_accepted));
    }
    history
}

fn kind(number: u8) -> Kind {
    [Kind::Set, Kind::Map, Kind::Map, Kind::GSet][usize::from(number % 4)]
}

cartwheel_laws::laws! {
    fn a_large_value_behaves_like_a_small_one(number: u8, steps: Vec<Step>) -> bool {
        let small = run(kind(number), &steps, &Bytes::clone);
        let large = run(kind(number), &steps, &pad);
        small.iter().zip(&large).all(|((small, is_accepted), large)| {
            assert!(!small.is_large());
            let padded = small.with_values(&pad);
            large.0.state() == padded.state() && *large == (padded, *is_accepted)
        })
    }

    fn a_large_value_has_the_sizes_of_its_state(number: u8, steps: Vec<Step>) -> bool {
        run(kind(number), &steps, &pad).iter().all(|(value, _)| {
            let small = DataType { state: Form::Small(value.state().clone()), ..value.clone() };
            (value.size_bytes(), value.value_bytes()) == (small.size_bytes(), small.value_bytes())
        })
    }

    fn a_difference_gives_its_value_from_its_base_alone(number: u8, steps: Vec<Step>) -> bool {
        run(kind(number), &steps, &pad).windows(3).all(|values| {
            let [(other, _), (base, _), (value, _)] = values else { return false };
            value.difference_from(base).is_none_or(|difference| {
                // Digests leave out the dots of a grow-only set.
                base.with_difference(&difference).as_ref() == Some(value)
                    && (digest(other) == digest(base) || other.with_difference(&difference).is_none())
            })
        })
    }
}

fn change(value: &DataType, copy: usize, op: Op) -> DataType {
    let mut value = value.clone();
    let dot = next_dot(&value, copy);
    value
        .apply(
            &Mutation { op, context: None },
            dot,
            RequestId(dot.counter.into()),
        )
        .expect("accepted");
    value
}

fn elements(numbers: impl Iterator<Item = u32>) -> Vec<Bytes> {
    numbers
        .map(|number| Bytes::copy_from_slice(&number.to_be_bytes()))
        .collect()
}

fn adding(numbers: impl Iterator<Item = u32>) -> Op {
    Op::Set(SetOp {
        adds: elements(numbers),
        removes: Vec::new(),
    })
}

#[test]
#[ignore = "second tier: slow"]
fn equal_sets_have_equal_trees_whatever_their_history() {
    const ELEMENTS: u32 = 150_000;
    let mut value = change(&DataType::new(Kind::Set), 0, adding(0..ELEMENTS));
    for round in 0..6 {
        let gone = (0..ELEMENTS).filter(|number| number % 7 == round);
        value = change(
            &value,
            0,
            Op::Set(SetOp {
                adds: Vec::new(),
                removes: elements(gone),
            }),
        );
        value = change(
            &value,
            0,
            adding((0..500).map(|number| ELEMENTS + number * 7 + round)),
        );
        assert!(value == value.with_values(&Bytes::clone), "round {round}");
    }
}

#[test]
fn a_difference_has_only_what_has_changed() {
    let base = change(&DataType::new(Kind::Set), 0, adding(0..20_000));
    let left = change(&base, 1, adding(20_000..20_002));
    let right = change(
        &base,
        2,
        Op::Set(SetOp {
            adds: Vec::new(),
            removes: elements(5..6),
        }),
    );
    let unshared_base = base.with_values(&Bytes::clone);
    let mut difference = left
        .merge(&right)
        .difference_from(&unshared_base)
        .expect("both are large");
    assert_eq!(
        (difference.changed.value_bytes(), difference.removed.len()),
        (8, 1)
    );
    difference.removed.clear();
    assert!(
        base.with_difference(&difference).is_none(),
        "a corrupt delta must be rejected"
    );
}

#[test]
fn a_difference_must_not_remove_a_field_and_leave_its_content() {
    let set = SetOp {
        adds: elements(0..2_000),
        removes: Vec::new(),
    };
    let op = MapOp {
        removes: Vec::new(),
        updates: vec![("set".into(), FieldOp::Set(set))],
    };
    let Form::Large(large) = change(&DataType::new(Kind::Map), 0, Op::Map(op)).state else {
        panic!("the map is small");
    };

    let field = Removal {
        path: vec![Field {
            name: "set".into(),
            kind: FieldKind::Set,
        }],
        removed: RemovalTarget::Field,
    };
    let (unchanged, _) = large.changes_since(&large).expect("no changes");
    assert!(large.with_changes(&unchanged, &[]).is_some());
    assert!(large.with_changes(&unchanged, &[field]).is_none());
}

/// These digests are stored in journals and exchanged with peers running other releases.
#[test]
fn the_digests_do_not_change() {
    let steps: Vec<Step> = (0..200)
        .map(|n: u8| (n, n.wrapping_mul(7) | 5, n, n.wrapping_mul(11), n))
        .collect();
    let digests = [Kind::Set, Kind::Map, Kind::GSet].map(|kind| {
        let large: Vec<_> = run(kind, &steps, &pad)
            .into_iter()
            .filter(|(value, _)| value.is_large())
            .collect();
        assert!(large.len() > 50, "{kind:?}");
        digest(&large) as u64
    });
    assert_eq!(
        digests,
        [5980904065388219449, 2093905739198738675, 3751365212033774100]
    );
}
