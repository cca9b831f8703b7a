//! Example-based tests. Property tests are in `laws.rs`.

use alloc::vec::Vec;
use alloc::{format, vec};

use bytes::Bytes;

use super::counter::KEPT_REQUESTS_MAX;
use super::deferred::Arrivals;
use super::{
    Counter, DEFERRED_MAX, DEPTH_MAX, DataType, Edit, Field, FieldKind, FieldOp, FieldValue, FlagOp, Kind,
    Map, MapOp, Mutation, Op, REQUESTS_MAX, Refusal, SetOp, State,
};
use crate::model::encodings::attempt::Attempts;
use crate::model::id::{NodeId, RequestId, StoreId};
use crate::model::limits::Limits;
use crate::model::version::{Actor, Context, Dot, VersionVector};

fn dot(node: u64, counter: u64) -> Dot {
    Dot {
        actor: Actor {
            node: NodeId(node),
            store: StoreId(1),
            boot: 1,
            sequence: 1,
        },
        counter,
    }
}

fn apply(value: &mut DataType, op: Op, dot: Dot) -> Result<(), Refusal> {
    let request = RequestId(u128::from(dot.actor.node.0) << 64 | u128::from(dot.counter));
    value.apply(&Mutation { op, context: None }, dot, request)
}

fn context_of(value: &DataType) -> Context {
    Context(value.clock().clone())
}

fn adds(element: &'static str) -> SetOp {
    SetOp {
        adds: vec![Bytes::from_static(element.as_bytes())],
        removes: vec![],
    }
}

fn removes(element: &'static str) -> SetOp {
    SetOp {
        adds: vec![],
        removes: vec![Bytes::from_static(element.as_bytes())],
    }
}

fn elements(value: &DataType) -> Vec<Bytes> {
    let State::Set(set) = value.state() else {
        panic!("a set")
    };
    set.elements().cloned().collect()
}

fn name(text: &'static str) -> Bytes {
    Bytes::from_static(text.as_bytes())
}

fn update(text: &'static str, op: FieldOp) -> Op {
    Op::Map(MapOp {
        removes: vec![],
        updates: vec![(name(text), op)],
    })
}

fn remove(text: &'static str, kind: FieldKind) -> Op {
    Op::Map(MapOp {
        removes: vec![Field {
            name: name(text),
            kind,
        }],
        updates: vec![],
    })
}

fn fields(value: &DataType) -> &Map {
    let State::Map(map) = value.state() else {
        panic!("a map")
    };
    map
}

#[test]
fn a_remove_waits_for_an_element_that_its_client_knew() {
    let mut here = DataType::new(Kind::Set);
    let mut there = DataType::new(Kind::Set);
    apply(&mut there, Op::Set(adds("milk")), dot(1, 1)).unwrap();
    let op = Op::Set(removes("milk"));
    here.apply(
        &Mutation {
            op,
            context: Some(context_of(&there)),
        },
        dot(2, 1),
        RequestId(9),
    )
    .unwrap();
    assert_eq!(here.deferred().len(), 1);
    let both = here.merge(&there);
    assert_eq!(elements(&both), Vec::<Bytes>::new());
    assert!(both.deferred().is_empty());
}

fn remove_with_missing_dot(value: &mut DataType, element: u64, missing: Dot) -> Result<(), Refusal> {
    let op = Op::Set(SetOp {
        adds: vec![],
        removes: vec![Bytes::from(format!("{element}"))],
    });
    let context = Some(Context([missing].into_iter().collect()));
    let counter = value.clock().counter(dot(1, 1).actor) + 1;
    value.apply(
        &Mutation { op, context },
        dot(1, counter),
        RequestId(counter.into()),
    )
}

#[test]
fn the_number_of_deferred_removes_is_limited_but_other_operations_are_not_refused() {
    let max = DEFERRED_MAX as u64;
    let mut here = DataType::new(Kind::Set);
    (0..max).for_each(|n| remove_with_missing_dot(&mut here, n, dot(9, 1)).unwrap());
    let refused = remove_with_missing_dot(&mut here.clone(), max, dot(9, 1));
    assert_eq!(refused, Err(Refusal::TooManyDeferred { max: DEFERRED_MAX }));
    // A remove that is already deferred is accepted again. A merge of two copies can exceed the limit.
    remove_with_missing_dot(&mut here, 1, dot(9, 1)).unwrap();
    let mut there = DataType::new(Kind::Set);
    remove_with_missing_dot(&mut there, max, dot(9, 1)).unwrap();
    let mut both = here.merge(&there);
    assert_eq!(both.deferred().len(), DEFERRED_MAX + 1);
    apply(&mut both, Op::Set(adds("milk")), dot(2, 1)).unwrap();
    assert_eq!(elements(&both), ["milk"]);
}

#[test]
fn a_remove_waits_only_for_the_missing_dots_of_its_context() {
    let mut set = DataType::new(Kind::Set);
    apply(&mut set, Op::Set(adds("milk")), dot(1, 1)).unwrap();
    let edit_beside = |set: &mut DataType, staying: &[Dot], mutation: &Mutation, dot| {
        let none = &VersionVector::EMPTY;
        let edit = Edit {
            mutation,
            dot,
            request: RequestId(2),
            attempt: 0,
            second: 0,
            retries: Attempts::default(),
            limits: &Limits::DEFAULT,
            counts: crate::model::datatype::CountRemoval::Exact,
        };
        set.edit(
            &edit,
            &Arrivals {
                deleted: none,
                staying,
                replaced: none,
            },
        )
        .unwrap();
    };
    // Actor 8's dot belongs to a plain sibling of the set, and actor 7's has not arrived.
    let context = Some(Context([dot(1, 1), dot(8, 1), dot(7, 1)].into_iter().collect()));
    edit_beside(
        &mut set,
        &[dot(8, 1)],
        &Mutation {
            op: Op::Set(removes("milk")),
            context,
        },
        dot(1, 2),
    );
    assert_eq!(set.deferred().0.keys().collect::<Vec<_>>(), [&vec![dot(7, 1)]]);
    // The missing dot turns out to belong to a plain value as well. The remove then waits for nothing.
    edit_beside(
        &mut set,
        &[dot(7, 1)],
        &Mutation {
            op: Op::Set(adds("bread")),
            context: None,
        },
        dot(1, 3),
    );
    assert!(set.deferred().is_empty());
    assert_eq!(elements(&set), ["bread"]);
}

#[test]
fn removing_a_missing_element_without_a_context_is_refused() {
    let mut set = DataType::new(Kind::Set);
    assert_eq!(
        apply(&mut set, Op::Set(removes("milk")), dot(1, 1)),
        Err(Refusal::NoElement(name("milk")))
    );
    let mut map = DataType::new(Kind::Map);
    let field = Field {
        name: name("n"),
        kind: FieldKind::Counter,
    };
    let refused = apply(&mut map, remove("n", FieldKind::Counter), dot(1, 1));
    assert_eq!(refused, Err(Refusal::NoField(field)));
    // With a context, this is no error: the element may have been removed earlier.
    let context = Some(Context::EMPTY);
    let op = Op::Set(removes("milk"));
    assert_eq!(
        set.apply(&Mutation { op, context }, dot(1, 1), RequestId(1)),
        Ok(())
    );
}

#[test]
fn a_concurrent_change_to_a_removed_field_survives() {
    let mut here = DataType::new(Kind::Map);
    apply(&mut here, update("cart", FieldOp::Set(adds("milk"))), dot(1, 1)).unwrap();
    let mut there = here.clone();
    apply(&mut there, update("cart", FieldOp::Set(adds("bread"))), dot(2, 1)).unwrap();
    apply(&mut here, remove("cart", FieldKind::Set), dot(1, 2)).unwrap();
    assert!(fields(&here).0.is_empty());
    let both = here.merge(&there);
    let entry = &fields(&both).0[&Field {
        name: name("cart"),
        kind: FieldKind::Set,
    }];
    let FieldValue::Set(cart) = &entry.value else {
        panic!("a set")
    };
    assert_eq!(cart.elements().collect::<Vec<_>>(), ["bread"]);
}

#[test]
fn an_empty_set_stays_in_the_map_and_a_removed_counter_restarts_at_zero() {
    let mut map = DataType::new(Kind::Map);
    apply(&mut map, update("cart", FieldOp::Set(adds("milk"))), dot(1, 1)).unwrap();
    apply(&mut map, update("cart", FieldOp::Set(removes("milk"))), dot(1, 2)).unwrap();
    assert_eq!(fields(&map).0.len(), 1);
    apply(&mut map, update("n", FieldOp::Counter(5)), dot(1, 3)).unwrap();
    let old = map.clone();
    apply(&mut map, remove("n", FieldKind::Counter), dot(1, 4)).unwrap();
    apply(&mut map, update("n", FieldOp::Counter(2)), dot(1, 5)).unwrap();
    let value = map.merge(&old);
    let FieldValue::Counter(counter) = &fields(&value).0.values().last().unwrap().value else {
        panic!("a counter")
    };
    assert_eq!(counter.value(), 2);
}

#[test]
fn an_operation_can_increment_a_counter_twice_and_its_retries_do_not_count() {
    let twice = |by: [i64; 2]| MapOp {
        removes: vec![],
        updates: by.map(|by| (name("n"), FieldOp::Counter(by))).to_vec(),
    };
    let nested = |by| (name("m"), FieldOp::Map(twice(by)));
    let mut op = twice([1, 2]);
    op.updates.extend([nested([5, -7]), nested([10, 20])]);
    let mutation = Mutation {
        op: Op::Map(op),
        context: None,
    };
    let value_of = |map: &Map| {
        let mut counters = map.0.values().filter_map(|entry| match &entry.value {
            FieldValue::Counter(counter) => Some(counter.value()),
            _ => None,
        });
        counters.next_back().unwrap()
    };
    let values = |value: &DataType| match &fields(value).0.values().next().unwrap().value {
        FieldValue::Map(inner) => (value_of(fields(value)), value_of(inner)),
        other => panic!("a map, not {other:?}"),
    };
    let mut here = DataType::new(Kind::Map);
    here.apply(&mutation, dot(2, 1), RequestId(1)).unwrap();
    assert_eq!(values(&here), (3, 28));
    // The client retries at the same coordinator, and at another one that has already seen the request.
    here.apply(&mutation, dot(2, 2), RequestId(1)).unwrap();
    here.apply(&mutation, dot(3, 1), RequestId(1)).unwrap();
    assert_eq!(values(&here), (3, 28));
    // The client retries at a coordinator that has not seen the request. On its next change, the higher actor
    // subtracts its own count of it.
    let mut there = DataType::new(Kind::Map);
    there.apply(&mutation, dot(1, 1), RequestId(1)).unwrap();
    let mut both = here.merge(&there);
    assert_eq!(values(&both), (3, 28));
    let more = Mutation {
        op: Op::Map(twice([100, 100])),
        context: None,
    };
    both.apply(&more, dot(2, 3), RequestId(2)).unwrap();
    assert_eq!(values(&both), (203, 28));
}

#[test]
fn an_enable_wins_against_a_concurrent_disable() {
    let mut here = DataType::new(Kind::Map);
    apply(&mut here, update("f", FieldOp::Flag(FlagOp::Enable)), dot(1, 1)).unwrap();
    let mut there = here.clone();
    apply(&mut here, update("f", FieldOp::Flag(FlagOp::Disable)), dot(1, 2)).unwrap();
    let is_on = |value: &DataType| {
        let FieldValue::Flag(flag) = &fields(value).0.values().next().unwrap().value else {
            panic!("a flag")
        };
        flag.is_on()
    };
    assert!(!is_on(&here));
    assert!(!is_on(&here.merge(&there)));
    apply(&mut there, update("f", FieldOp::Flag(FlagOp::Enable)), dot(2, 1)).unwrap();
    assert!(is_on(&here.merge(&there)));
}

#[test]
fn all_copies_show_the_same_one_of_concurrent_assignments_until_the_next_one() {
    let [mut here, mut there] = [DataType::new(Kind::Map), DataType::new(Kind::Map)];
    apply(&mut here, update("r", FieldOp::Register(name("one"))), dot(1, 1)).unwrap();
    apply(&mut there, update("r", FieldOp::Register(name("two"))), dot(2, 1)).unwrap();
    let value = |value: &DataType| {
        let FieldValue::Register(register) = &fields(value).0.values().next().unwrap().value else {
            panic!("a register")
        };
        register.value().cloned().unwrap()
    };
    let mut both = here.merge(&there);
    assert_eq!(value(&both), "two");
    assert_eq!(value(&there.merge(&here)), "two");
    apply(
        &mut both,
        update("r", FieldOp::Register(name("three"))),
        dot(1, 2),
    )
    .unwrap();
    assert_eq!(value(&both.merge(&there).merge(&here)), "three");
}

#[test]
fn the_depth_of_nested_maps_is_limited() {
    let mut op = FieldOp::Counter(1);
    for _ in 1..DEPTH_MAX {
        op = FieldOp::Map(MapOp {
            removes: vec![],
            updates: vec![(name("m"), op)],
        });
    }
    let mut map = DataType::new(Kind::Map);
    assert_eq!(apply(&mut map, update("m", op.clone()), dot(1, 1)), Ok(()));
    assert_eq!(fields(&map).depth(), DEPTH_MAX);
    let deeper = FieldOp::Map(MapOp {
        removes: vec![],
        updates: vec![(name("m"), op)],
    });
    let refused = apply(&mut map, update("m", deeper), dot(1, 2));
    assert_eq!(refused, Err(Refusal::TooDeep { max: DEPTH_MAX }));
}

fn count_request(counter: &mut Counter, node: u64, count: u64, request: u128) {
    count_within(&Limits::DEFAULT, counter, dot(node, count), request);
}

fn count_within(limits: &Limits, counter: &mut Counter, dot: Dot, request: u128) {
    let mutation = &Mutation {
        op: Op::Counter(1),
        context: None,
    };
    counter.increment(
        &Edit {
            mutation,
            dot,
            request: RequestId(request),
            attempt: 0,
            second: 0,
            retries: Attempts::default(),
            limits,
            counts: crate::model::datatype::CountRemoval::Exact,
        },
        1,
    );
}

#[test]
fn a_counter_does_not_remember_an_anonymous_request() {
    let mut counter = Counter::default();
    count_within(
        &Limits::DEFAULT,
        &mut counter,
        dot(1, 1),
        RequestId::anonymous(7).0,
    );
    assert_eq!(
        (counter.value(), counter.0[&dot(1, 1).actor].recent.len()),
        (1, 0)
    );
}

#[test]
#[ignore = "second tier: slow"]
fn a_counter_keeps_its_oldest_and_latest_requests_until_it_may_forget() {
    let keeping = Limits {
        kept_ids: Some(crate::model::limits::KeptIds::UpTo(
            super::counter::KEPT_REQUESTS_MAX,
        )),
        ..Limits::DEFAULT
    };
    let last = 2 * KEPT_REQUESTS_MAX as u64;
    let mut counter = Counter::default();
    (1..=last).for_each(|number| count_within(&keeping, &mut counter, dot(1, number), number.into()));
    let names = |counter: &Counter| counter.0.values().map(|count| count.recent.len()).sum::<usize>();
    assert_eq!(names(&counter), KEPT_REQUESTS_MAX);
    for retry in [1, last + 1 - REQUESTS_MAX as u64] {
        count_within(&keeping, &mut counter, dot(2, 1), retry.into());
    }
    assert_eq!(counter.value(), last.into());
    count_request(&mut counter, 1, last + 1, 0);
    assert_eq!(names(&counter), REQUESTS_MAX);
}

#[test]
fn a_counter_remembers_a_limited_number_of_requests_and_those_that_must_be_subtracted() {
    let mut counter = Counter::default();
    count_request(&mut counter, 1, 1, 1);
    let mut elsewhere = Counter::default();
    count_request(&mut elsewhere, 2, 1, 1);
    counter.0.append(&mut elsewhere.0);
    let first = counter.0[&dot(1, 1).actor].recent[0].request;
    let remembers_first = |counter: &Counter| {
        counter.0[&dot(1, 1).actor]
            .recent
            .iter()
            .any(|recent| recent.request == first)
    };
    assert_eq!(counter.value(), 1);
    for n in 2..=REQUESTS_MAX as u64 + 10 {
        count_request(&mut counter, 1, n, n.into());
    }
    let own = |counter: &Counter| counter.0[&dot(1, 1).actor].recent.len();
    assert_eq!(own(&counter), REQUESTS_MAX + 1);
    assert!(remembers_first(&counter));
    assert_eq!(counter.value(), i128::from(REQUESTS_MAX as u64) + 10);
    // The other actor subtracts the request at its next change. After that, the first actor may forget it.
    count_request(&mut counter, 2, 2, 1_000);
    count_request(&mut counter, 1, 1_000, 1_001);
    assert!(!remembers_first(&counter));
    assert_eq!(counter.value(), i128::from(REQUESTS_MAX as u64) + 12);
}

/// A restarted node may count as a new actor. The old one never changes its count again.
#[test]
fn a_node_remembers_a_limited_number_of_requests_across_restarts() {
    let max = REQUESTS_MAX as u64;
    let count = |value: &mut DataType, node, boot, counter, request: u64| {
        let actor = Actor {
            boot,
            ..dot(node, 1).actor
        };
        let mutation = Mutation {
            op: Op::Counter(1),
            context: None,
        };
        value
            .apply(&mutation, Dot { actor, counter }, RequestId(request.into()))
            .unwrap();
    };
    let counts = |value: &DataType| {
        let State::Counter(counter) = value.state() else {
            panic!("a counter")
        };
        let remembered = counter.0.values().map(|count| count.recent.len()).sum::<usize>();
        (counter.value(), remembered)
    };
    let mut here = DataType::new(Kind::Counter);
    for boot in 1..=5 {
        // The client retries the last request of the previous run.
        count(&mut here, 1, boot, 1, (boot - 1) * max);
        (1..=max).for_each(|n| count(&mut here, 1, boot, n + 1, (boot - 1) * max + n));
    }
    // Request 0 belongs to no earlier run, so it counts.
    assert_eq!(counts(&here), (5 * REQUESTS_MAX as i128 + 1, REQUESTS_MAX));
    // Another node modifies a copy that remembers requests of the previous run, while this node forgets them.
    (1..=max / 2).for_each(|n| count(&mut here, 1, 6, n, 5 * max + n));
    let mut there = here.clone();
    count(&mut there, 2, 1, 1, 10 * max);
    (max / 2 + 1..=max).for_each(|n| count(&mut here, 1, 6, n, 5 * max + n));
    let both = here.merge(&there);
    assert_eq!(both, there.merge(&here));
    assert_eq!(counts(&both), (6 * REQUESTS_MAX as i128 + 2, REQUESTS_MAX + 1));
}

#[test]
fn an_assignment_wins_over_a_value_that_its_client_had_read_but_its_coordinator_had_not() {
    let mut here = DataType::new(Kind::Map);
    let mut there = DataType::new(Kind::Map);
    apply(&mut there, update("r", FieldOp::Register(name("old"))), dot(2, 1)).unwrap();
    let assign = Mutation {
        op: update("r", FieldOp::Register(name("new"))),
        context: Some(context_of(&there)),
    };
    here.apply(&assign, dot(1, 1), RequestId(9)).unwrap();
    for both in [here.merge(&there), there.merge(&here)] {
        let FieldValue::Register(register) = &fields(&both).0.values().next().unwrap().value else {
            panic!("a register")
        };
        assert!(register.0.values().eq([&name("new")]));
        assert!(both.deferred().is_empty());
    }
}
