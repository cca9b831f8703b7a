use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use alloc::{format, vec};

use crate::model::datatype::{
    DataType, Field, FieldKind, FieldOp, FieldValue, MapOp, MergedValue, Mutation, Op, REQUESTS_MAX, SetOp,
    State,
};
use crate::model::id::{NodeId, RequestId, StoreId};
use crate::model::limits::KeptIds;
use crate::model::record::{Record, Update, Write, WriteContent};
use crate::model::time::WallTime;
use crate::model::version::{Actor, Context, Expiry, Policy, Pruning, Siblings, Value, Version};

struct Replica {
    node: u64,
    record: Record,
    second: u64,
    kept: KeptIds,
}

fn replicas<const N: usize>() -> [Replica; N] {
    core::array::from_fn(|index| Replica {
        node: index as u64 + 1,
        record: Record::default(),
        second: 1,
        kept: KeptIds::Logged(None),
    })
}

impl Replica {
    fn apply(&mut self, request: u128, attempt: u32, op: Op) {
        let context = Context::EMPTY.with_attempt(RequestId(request), attempt);
        self.write(
            request,
            context,
            WriteContent::Changed(Arc::new(Mutation { op, context: None })),
        );
    }

    fn write(&mut self, request: u128, context: Context, value: WriteContent) {
        let write = Write {
            request: RequestId(request),
            context,
            value,
            written_at: WallTime(self.second * 1_000_000),
            expiry: Expiry::NEVER,
            was_forwarded: false,
            expiry_cutoff: None,
            read_counts: None,
            is_exact: false,
            condition: None,
            keeps_expiry: false,
        };
        let update = Update::Coordinate {
            write: Arc::new(write),
            earlier_dot: None,
            new_actor: Actor {
                node: NodeId(self.node),
                store: StoreId(1),
                boot: 1,
                sequence: 0,
            },
            continuous_since: 1,
            past_entries_max: u32::MAX,
            pruning: Pruning::Always,
            hint_home: None,
            policy: Policy::KeepSiblings,
            flaw: None,
            bytes_max: None,
            kept_ids: Some(self.kept),
            writer: None,
        };
        self.record = update.apply(Some(&self.record)).unwrap().0.unwrap();
    }

    fn receive(&mut self, other: &Self) {
        self.record.siblings = self
            .record
            .siblings
            .merge(&other.record.siblings, Policy::KeepSiblings);
    }

    fn value(&self) -> Arc<DataType> {
        MergedValue::of_any(&self.record.siblings).unwrap()
    }

    fn elements(&self) -> Vec<String> {
        let value = self.value();
        value
            .elements()
            .map(|(element, _)| String::from_utf8_lossy(element).into())
            .collect()
    }

    fn counts(&self) -> Vec<i128> {
        // As in a response, the merged value is merged once more.
        let merged = Version {
            value: Value::DataType(self.value()),
            ..self.record.siblings.versions()[0].clone()
        };
        let value = MergedValue::of_any(&Siblings::from_versions(vec![merged])).unwrap();
        let State::Map(map) = value.state().clone() else {
            panic!("not a map")
        };
        let count = |value| match value {
            FieldValue::Counter(counter) => counter.value(),
            _ => panic!("not a counter"),
        };
        map.0.into_values().map(|entry| count(entry.value)).collect()
    }
}

fn add(element: &'static str) -> Op {
    Op::Set(SetOp {
        adds: vec![element.into()],
        removes: Vec::new(),
    })
}

fn remove(element: &'static str) -> Op {
    Op::Set(SetOp {
        adds: Vec::new(),
        removes: vec![element.into()],
    })
}

fn remove_counter(name: &'static str) -> Op {
    let field = Field {
        name: name.into(),
        kind: FieldKind::Counter,
    };
    Op::Map(MapOp {
        removes: vec![field],
        updates: Vec::new(),
    })
}

fn increment(fields: core::ops::Range<u32>, amount: i64) -> Op {
    let updates = fields.map(|field| (format!("f{field}").into(), FieldOp::Counter(amount)));
    Op::Map(MapOp {
        removes: Vec::new(),
        updates: updates.collect(),
    })
}

#[test]
fn a_removed_element_stays_removed_although_others_built_on_its_first_attempt() {
    for padding in [0, 2_000] {
        let [mut a, mut b] = replicas();
        let adds = (0..padding).map(|number| format!("a{number}").into()).collect();
        a.apply(
            9,
            0,
            Op::Set(SetOp {
                adds,
                removes: Vec::new(),
            }),
        );
        a.apply(1, 0, add("milk"));
        a.apply(2, 0, add("tea"));
        b.apply(1, 1, add("milk"));
        b.second += 86_400;
        b.apply(3, 0, remove("milk"));

        b.receive(&a);
        assert_eq!(b.value().is_large(), padding > 0);
        assert_eq!(b.elements()[padding..], ["tea"]);
    }
}

#[test]
fn a_removed_element_stays_removed_although_its_retry_was_concurrent() {
    for padding in [0, 2_000] {
        let [mut a, mut b, mut c] = replicas();
        let adds = (0..padding).map(|number| format!("a{number}").into()).collect();
        let removes = Vec::new();
        a.apply(9, 0, Op::Set(SetOp { adds, removes }));
        let adds = vec!["milk".into(), "rice".into()];
        let removes = Vec::new();
        let both = Op::Set(SetOp { adds, removes });
        a.apply(1, 0, both.clone());
        b.apply(1, 1, both);
        b.apply(2, 0, add("tea"));

        // This node withdraws the first attempt before it learns of the remove.
        c.receive(&a);
        c.receive(&b);
        c.apply(3, 0, add("tea"));
        a.apply(4, 0, remove("milk"));

        for other in [&mut b, &mut c] {
            other.receive(&a);
            assert_eq!(other.elements()[padding..], ["rice", "tea"]);
        }
    }
}

#[test]
fn a_concurrent_retry_outlives_a_remove_if_it_is_unnumbered_or_stands_for_another_add() {
    for (attempt, overwrites) in [(0, false), (1, true)] {
        let [mut a, mut b] = replicas();
        a.apply(1, 0, add("milk"));
        a.apply(2, 0, remove("milk"));
        if overwrites {
            b.apply(3, 0, add("milk"));
        }
        b.apply(1, attempt, add("milk"));

        b.receive(&a);
        assert_eq!(b.elements(), ["milk"]);
    }
}

#[test]
fn a_removed_increment_stays_removed_although_its_retry_was_concurrent() {
    for (has_other, expected) in [(false, &[][..]), (true, &[10])] {
        let [mut a, mut b] = replicas();
        a.apply(1, 0, increment(0..1, 5));
        a.apply(2, 0, remove_counter("f0"));
        if has_other {
            b.apply(3, 0, increment(0..1, 10));
        }
        b.apply(1, 1, increment(0..1, 5));

        b.receive(&a);
        assert_eq!(b.counts(), expected);

        // The actor subtracts the amount for good, and only once.
        let before: i128 = expected.iter().sum();
        for added in 1..=2 * REQUESTS_MAX as i128 {
            b.apply(100 + added as u128, 0, increment(0..1, 1));
            assert_eq!(b.counts(), [before + added]);
        }
    }
}

#[test]
fn an_attempt_outlives_a_remove_only_in_the_elements_where_it_stands_for_another_add() {
    for deletes in [false, true] {
        let [mut a, mut b] = replicas();
        let adds = vec!["milk".into(), "tea".into()];
        let removes = Vec::new();
        let both = Op::Set(SetOp { adds, removes });
        a.apply(1, 0, both.clone());
        b.apply(2, 0, add("tea"));
        b.apply(1, 1, both);
        if deletes {
            a.write(3, a.record.siblings.context(), Value::Tombstone.into());
        } else {
            a.apply(3, 0, remove("milk"));
            a.apply(4, 0, remove("tea"));
        }

        b.receive(&a);
        assert_eq!(b.elements(), ["tea"]);
    }
}

#[test]
fn a_register_keeps_a_value_if_two_requests_overwrite_attempts_of_each_other() {
    let assign = |value: &'static str| {
        let updates = vec![("name".into(), FieldOp::Register(value.into()))];
        let removes = Vec::new();
        Op::Map(MapOp { removes, updates })
    };
    let [mut a, mut b] = replicas();
    a.apply(1, 0, assign("Ann"));
    b.apply(2, 0, assign("Bob"));
    a.apply(2, 1, assign("Bob"));
    b.apply(1, 1, assign("Ann"));

    b.receive(&a);
    let State::Map(map) = b.value().state().clone() else {
        panic!("not a map")
    };
    let has_value =
        |value: &FieldValue| matches!(value, FieldValue::Register(name) if name.value().is_some());
    assert!(map.0.values().any(|entry| has_value(&entry.value)));
}

#[test]
fn a_missed_attempt_does_not_hide_behind_another_add_of_its_element() {
    let [mut a, mut b, mut c] = replicas();
    a.apply(1, 0, add("milk"));
    a.apply(2, 0, remove("milk"));
    c.apply(3, 0, add("milk"));
    a.receive(&c);
    a.apply(4, 0, add("tea"));
    b.apply(1, 1, add("milk"));
    b.receive(&a);
    b.apply(5, 0, add("tea"));
    assert_eq!(b.elements(), ["milk", "tea"]);

    c.apply(6, 0, remove("milk"));
    b.receive(&c);
    assert_eq!(b.elements(), ["tea"]);
}

#[test]
fn a_delete_that_saw_the_retry_removes_the_first_attempt() {
    let [mut a, mut b] = replicas();
    a.apply(1, 0, add("milk"));
    a.apply(2, 0, add("tea"));
    b.apply(1, 1, add("milk"));
    b.write(3, b.record.siblings.context(), Value::Tombstone.into());

    b.receive(&a);
    assert_eq!(b.elements(), ["tea"]);
}

#[test]
fn an_attempt_stays_as_long_as_it_stands_for_an_add_that_no_retry_has_replaced() {
    for (retried, expected) in [(&[2][..], &["milk", "tea"][..]), (&[2, 1], &["tea"])] {
        let [mut a, mut b] = replicas();
        a.apply(1, 0, add("milk"));
        a.apply(2, 0, add("milk"));
        a.apply(3, 0, add("tea"));
        for &request in retried {
            b.apply(request, 1, add("milk"));
        }
        b.apply(4, 0, remove("milk"));

        b.receive(&a);
        assert_eq!(b.elements(), expected);
    }
}

#[test]
fn a_retry_stays_as_long_as_it_stands_for_an_add_that_its_first_attempt_overwrote() {
    for (has_seen_add, expected) in [(false, &["milk", "tea"][..]), (true, &["tea"])] {
        let [mut a, mut b] = replicas();
        a.apply(1, 0, add("milk"));
        if has_seen_add {
            b.receive(&a);
        }
        a.apply(2, 0, add("milk"));
        a.apply(2, 2, add("milk"));
        a.apply(3, 0, add("tea"));
        b.apply(2, 3, add("milk"));
        b.apply(4, 0, remove("milk"));

        b.receive(&a);
        assert_eq!(b.elements(), expected);
    }
}

#[test]
fn an_attempt_does_not_stand_for_an_add_that_was_deleted() {
    let [mut a, mut b] = replicas();
    a.apply(1, 0, add("milk"));
    b.receive(&a);
    b.write(2, b.record.siblings.context(), Value::Tombstone.into());
    a.apply(3, 0, add("milk"));
    a.apply(4, 0, add("tea"));
    b.apply(3, 1, add("milk"));
    b.apply(5, 0, remove("milk"));

    b.receive(&a);
    assert_eq!(b.elements(), ["tea"]);
}

#[test]
fn two_retries_are_not_withdrawn_in_favour_of_each_other() {
    let [mut a, mut b, mut c] = replicas();
    a.apply(1, 0, add("milk"));
    b.receive(&a);
    a.apply(2, 0, add("milk"));
    b.apply(3, 0, add("milk"));
    a.apply(3, 1, add("milk"));
    b.apply(2, 1, add("milk"));
    a.receive(&b);
    a.apply(4, 0, add("tea"));

    c.apply(2, 2, add("milk"));
    c.apply(3, 2, add("milk"));
    c.apply(5, 0, remove("milk"));

    c.receive(&a);
    assert_eq!(c.elements(), ["milk", "tea"]);
}

#[test]
fn a_removed_counter_keeps_only_the_increments_that_the_remove_has_not_seen() {
    for (has_seen_earlier, expected) in [(true, &[1][..]), (false, &[10, 1])] {
        let [mut a, mut b] = replicas();
        a.apply(1, 0, increment(0..1, 10));
        if has_seen_earlier {
            b.receive(&a);
        }
        a.apply(2, 0, increment(0..1, 5));
        a.apply(3, 0, increment(1..2, 1));
        a.apply(5, 0, increment(0..1, 2));
        b.apply(5, 1, increment(0..1, 2));
        b.apply(2, 1, increment(0..1, 5));
        b.apply(4, 0, remove_counter("f0"));

        b.receive(&a);
        assert_eq!(b.counts(), expected);
    }
}

#[test]
fn an_increment_counts_once_whether_its_ids_are_in_the_log_or_in_the_counts() {
    let logged = KeptIds::Logged(None);
    for formats in [
        [logged, logged],
        [KeptIds::UpTo(REQUESTS_MAX), logged],
        [logged, KeptIds::UpTo(REQUESTS_MAX)],
    ] {
        let [mut a, mut b] = replicas();
        [a.kept, b.kept] = formats;
        a.apply(1, 0, increment(0..2, 1_000));
        b.apply(1, 0, increment(0..2, 1_000));
        [a.kept, b.kept] = [logged; 2];

        // The request must stay corrected after both nodes have forgotten it.
        for turn in 1..=REQUESTS_MAX as u128 + 2 {
            a.receive(&b);
            a.apply(2 * turn, 0, increment(0..2, 1));
            b.receive(&a);
            b.apply(2 * turn + 1, 0, increment(0..2, -1));
            assert_eq!(b.counts(), [1_000; 2], "{formats:?}");
        }
        assert!(!b.value().state.has_ids_in_counts());
        assert_eq!(b.value().log.len(), 2 * REQUESTS_MAX);
    }
}

#[test]
fn a_set_forgets_its_requests_after_seconds_unless_a_member_is_out_of_contact() {
    for (limit, expected) in [(None, 1), (Some(4_096), 2 * REQUESTS_MAX)] {
        let [mut a, _] = replicas();
        a.kept = KeptIds::Logged(limit);
        for request in 1..600 {
            a.second += 10;
            a.apply(request, 0, add("milk"));
        }
        assert_eq!(a.value().log.len(), expected);
        assert_eq!(a.value().log.contains(RequestId(1)), limit.is_some());
    }
}

#[test]
fn an_attempt_that_overwrote_many_adds_is_withdrawn_only_if_its_retry_saw_them() {
    let set_op = |adds, removes| Op::Set(SetOp { adds, removes });
    let elements: Vec<bytes::Bytes> = (0..200).map(|number| format!("e{number}").into()).collect();

    // The 64 latest adds are withdrawn too, so only the earlier ones decide.
    for (seen_adds, expected) in [(136, 1), (135, 201)] {
        let [mut a, mut b] = replicas();
        a.kept = KeptIds::Logged(Some(4_096));
        b.kept = a.kept;
        for (request, element) in (1..).zip(&elements) {
            let op = set_op(vec![element.clone()], Vec::new());
            a.apply(request, 0, op.clone());
            if request <= seen_adds {
                b.receive(&a);
            } else if request > 136 {
                b.apply(request, 1, op);
            }
        }
        a.apply(300, 0, set_op(elements.clone(), Vec::new()));
        a.apply(301, 0, add("tea"));
        b.apply(300, 1, set_op(elements.clone(), Vec::new()));
        b.apply(302, 0, set_op(Vec::new(), elements.clone()));

        b.receive(&a);
        assert_eq!(b.elements().len(), expected);
    }
}

#[test]
fn a_removed_counter_stays_removed_although_its_attempts_changed_other_counters() {
    let [mut a, mut b] = replicas();
    a.apply(1, 0, increment(0..2, 10));
    b.receive(&a);
    for (request, fields) in [(2, 0..1), (3, 1..2), (4, 0..2)] {
        a.apply(request, 0, increment(fields.clone(), 1));
        b.apply(request, 1, increment(fields, 1));
    }
    a.apply(5, 0, increment(1..2, 100));
    b.apply(6, 0, remove_counter("f0"));

    b.receive(&a);
    assert_eq!(b.counts(), [112]);
}

#[test]
fn a_removed_counter_stays_removed_after_several_retries_at_one_node() {
    let [mut a, mut b] = replicas();
    a.apply(1, 0, increment(0..1, 5));
    for attempt in 1..=3 {
        b.apply(1, attempt, increment(0..1, 5));
    }
    b.apply(2, 0, remove_counter("f0"));

    b.receive(&a);
    assert_eq!(b.counts(), []);
}

#[test]
fn retries_leave_no_trace_in_the_clock() {
    for op in [
        add("milk"),
        Op::Counter(1),
        Op::GSet(vec!["milk".into()]),
        increment(0..2, 1),
    ] {
        let [mut a, mut b] = replicas();
        for request in 1..=20 {
            a.apply(request, 0, op.clone());
            b.apply(request, 1, op.clone());
            a.receive(&b);
            b.receive(&a);
        }
        assert_eq!(a.value().clock().actor_entries().len(), 2, "{op:?}");
    }
}
