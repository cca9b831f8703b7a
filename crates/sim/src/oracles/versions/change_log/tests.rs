use bytes::Bytes;
use cartwheel_core::datatype::{Field, FieldKind, FieldOp, FlagOp, MapOp, SetOp};
use cartwheel_core::id::{NodeId, StoreId};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Actor, Context, Value};

use super::*;

/// A store that acknowledges every write, but may apply a different one.
#[derive(Default)]
struct Forger {
    log: ChangeLog,
    state: Siblings,
    writes: u64,
    now: WallTime,
    expiry: Expiry,
    /// The ID that clients send. The store ignores it.
    request: Option<RequestId>,
}

impl Forger {
    fn tombstone(&mut self) -> Version {
        self.writes += 1;
        let actor = Actor {
            node: NodeId(1),
            store: StoreId(1),
            boot: 1,
            sequence: 1,
        };
        Version {
            dot: Dot {
                actor,
                counter: self.writes,
            },
            past: self.state.context().0,
            request: RequestId(self.writes.into()),
            written_at: self.now,
            value: Value::Tombstone,
            expiry: self.expiry,
            removed: Default::default(),
        }
    }

    fn change(&mut self, asked: &Op, done: &Op) {
        let mut version = self.tombstone();
        let mutation = |op: &Op| Mutation {
            op: op.clone(),
            context: None,
        };
        let mut value = MergedValue::of_any(&self.state)
            .map_or_else(|| DataType::new(done.kind()), |merged| (*merged).clone());
        value
            .apply(&mutation(done), version.dot, version.request)
            .unwrap();
        version.value = Value::DataType(value.into());
        version.request = self.request.unwrap_or(version.request);
        self.record(WriteContent::Changed(mutation(asked).into()), &version);
        self.log.on_acknowledged(version.dot);
        self.state = Siblings::from_versions(vec![version]);
    }

    fn after(op: &Op) -> Self {
        let mut forger = Self::default();
        forger.change(op, op);
        forger
    }

    fn record(&mut self, value: WriteContent, version: &Version) {
        let &Version {
            request,
            written_at,
            expiry,
            ..
        } = version;
        let write = Write {
            request,
            context: Context::EMPTY,
            value,
            written_at,
            expiry,
            was_forwarded: false,
            expiry_cutoff: None,
            read_counts: None,
            is_exact: false,
            condition: None,
            keeps_expiry: false,
        };
        self.log.on_version(0, &write, &self.state, version);
    }

    fn problems(&self) -> String {
        self.problems_of(&self.state)
    }

    fn problems_of(&self, state: &Siblings) -> String {
        let history = self.log.history(&History::default(), state, &[]);
        self.log.check(&Key::new(b"b", b"k"), &history, state).join("; ")
    }
}

fn nested(op: MapOp) -> Op {
    Op::Map(MapOp {
        removes: Vec::new(),
        updates: vec![("outer".into(), FieldOp::Map(op))],
    })
}

fn field(op: FieldOp) -> Op {
    nested(MapOp {
        removes: Vec::new(),
        updates: vec![("f".into(), op)],
    })
}

fn adding(element: &'static str) -> [Op; 7] {
    let adds = vec![Bytes::from(element)];
    let set = SetOp {
        adds: adds.clone(),
        removes: Vec::new(),
    };
    [
        Op::Counter(element.len() as i64),
        Op::Set(set.clone()),
        Op::GSet(adds.clone()),
        Op::Hll { precision: 10, adds },
        field(FieldOp::Counter(-(element.len() as i64))),
        field(FieldOp::Set(set)),
        field(FieldOp::Register(element.into())),
    ]
}

#[test]
fn a_change_that_is_not_applied_as_requested_is_reported() {
    let remove = nested(MapOp {
        removes: vec![Field {
            name: "f".into(),
            kind: FieldKind::Flag,
        }],
        updates: Vec::new(),
    });
    let [on, off] = [FlagOp::Enable, FlagOp::Disable].map(|op| field(FieldOp::Flag(op)));
    let flags = [(on.clone(), off.clone()), (off.clone(), on), (off, remove)];
    for (first, second) in adding("a").into_iter().zip(adding("bb")).chain(flags) {
        for done in [&second, &first] {
            let mut forger = Forger::after(&first);
            forger.change(&second, done);
            assert_eq!(
                forger.problems().is_empty(),
                *done == second,
                "{second:?}: {}",
                forger.problems()
            );
        }
    }
}

#[test]
fn a_value_disappears_only_with_its_delete() {
    for op in adding("a") {
        let mut forger = Forger::after(&op);
        assert!(!forger.problems_of(&Siblings::default()).is_empty(), "{op:?}");
        let delete = forger.tombstone();
        forger.record(WriteContent::Value(Value::Tombstone), &delete);
        assert_eq!(forger.problems(), "");
        forger.log.on_acknowledged(delete.dot);
        assert_ne!(forger.problems(), "", "{op:?}");
        forger.state = Siblings::default();
        assert_eq!(forger.problems(), "");
    }
}

#[test]
fn a_change_must_not_revive_an_expired_value() {
    for (first, second) in adding("a").iter().zip(&adding("bb")).take(6) {
        let mut forger = Forger {
            expiry: Expiry(WallTime(5)),
            ..Forger::default()
        };
        forger.change(first, first);
        assert!(forger.problems_of(&forger.state.expired(WallTime(5))).is_empty());
        forger.now = WallTime(5);
        forger.change(second, second);
        assert_ne!(forger.problems(), "", "{first:?}");
    }
}

#[test]
fn a_retry_that_the_counter_must_remember_counts_once() {
    let mut forger = Forger::after(&Op::Counter(1));
    forger.change(&Op::Counter(1), &Op::Counter(1));
    forger.log.writes[1].execution.request = RequestId(1);
    assert!(
        forger
            .problems()
            .starts_with("at the end b/k shows 2, which is not 1 "),
        "{}",
        forger.problems()
    );
}

#[test]
fn different_updates_with_one_id_count_at_most_once_and_excuse_no_other() {
    for (last, is_right) in [(100, true), (0, true), (200, false), (99, false)] {
        let mut forger = Forger::after(&Op::Counter(1));
        forger.request = Some(RequestId(7));
        forger.change(&Op::Counter(10), &Op::Counter(10));
        forger.change(&Op::Counter(100), &Op::Counter(last));
        assert_eq!(
            forger.problems().is_empty(),
            is_right,
            "{last}: {}",
            forger.problems()
        );
    }
}

#[test]
fn a_stale_disk_may_bring_back_a_value_only_if_its_delete_was_reaped_and_had_seen_it() {
    for (is_held, was_seen) in [(true, true), (false, true), (false, false)] {
        let mut forger = Forger::after(&Op::Counter(1));
        let mut kept = forger.state.versions()[0].clone();
        if !was_seen {
            kept.dot.actor.node = NodeId(2);
        }
        let tombstone = forger.tombstone();
        forger.record(Value::Tombstone.into(), &tombstone);
        forger.log.on_acknowledged(tombstone.dot);

        forger.log.on_old_version_kept(&kept, |_| is_held);
        assert_ne!(forger.problems(), "");
        forger.log.excuse_undone_deletes();
        assert_eq!(forger.problems().is_empty(), !is_held && was_seen);
    }

    let mut forger = Forger::after(&Op::Counter(1));
    let kept = forger.state.versions()[0].clone();
    forger.log.on_old_version_kept(&kept, |_| false);
    forger.log.excuse_undone_deletes();
    assert_ne!(
        forger.problems_of(&Siblings::default()),
        "",
        "the increment is lost"
    );
}
