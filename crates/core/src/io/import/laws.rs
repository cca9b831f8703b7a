//! Property tests of imports on random histories of three replicas, for each kind of value and bucket.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;

use bytes::Bytes;

use super::*;
use crate::model::datatype::{
    Edit, FieldOp, FieldValue, FlagOp, MapOp, MergedValue, Mutation, Op, SetOp, State,
};
use crate::model::encodings::attempt::Attempts;
use crate::model::id::{NodeId, RequestId, StoreId};
use crate::model::limits::Limits;
use crate::model::version::{Actor, Dot, Expiry, VersionVector};

type Steps = Vec<(u8, u8)>;

struct History {
    kind: u8,
    policy: Policy,
    replicas: [Siblings; 3],
    now: u64,
    stores: Vec<StoreId>,
    has_reaped: bool,
}

impl History {
    fn new(kind: u8) -> Self {
        let policies = [Policy::LastWriteWins, Policy::OneValue];
        let policy = policies.get(usize::from(kind % 6)).copied().unwrap_or_default();
        Self {
            kind: kind % 6,
            policy,
            replicas: Default::default(),
            now: 0,
            stores: Vec::new(),
            has_reaped: false,
        }
    }

    /// In each step, a replica merges another one and then writes. Finally all replicas converge, and their
    /// export is returned.
    fn play(&mut self, steps: Steps) -> Siblings {
        for (writer, other) in steps.into_iter().take(8).chain([(0, 0)]) {
            let writer = usize::from(writer % 3);
            let other = usize::from(other % 3);
            let seen = self.replicas[writer].merge(&self.replicas[other], self.policy);
            self.replicas[writer] = self.write(&seen, writer as u64);
        }
        let all = self.replicas.iter().fold(Siblings::default(), |all, replica| {
            all.merge(replica, self.policy)
        });
        self.replicas.fill(all.clone());
        all.visible(self.policy)
    }

    fn write(&mut self, seen: &Siblings, node: u64) -> Siblings {
        let version = self.tombstone(seen, node);
        let name = Bytes::from(format!("{}", self.now));
        let add = SetOp {
            adds: vec![name.clone()],
            removes: Vec::new(),
        };
        let map = |ops: Vec<FieldOp>| MapOp {
            updates: ops.into_iter().map(|op| (Bytes::new(), op)).collect(),
            removes: Vec::new(),
        };
        let op = match self.kind {
            0..3 => {
                return seen.with(
                    Version {
                        value: Value::Data(name),
                        ..version
                    },
                    self.policy,
                );
            }
            3 => Op::Counter(1),
            4 => Op::Set(add),
            _ => {
                let inner = map(vec![FieldOp::Counter(1), FieldOp::Flag(FlagOp::Enable)]);
                Op::Map(map(vec![
                    FieldOp::Register(name),
                    FieldOp::Set(add),
                    FieldOp::Map(inner),
                ]))
            }
        };
        let merged = MergedValue::of(seen, op.kind());
        let mutation = &Mutation { op, context: None };
        let edit = Edit {
            mutation,
            dot: version.dot,
            request: version.request,
            attempt: 0,
            second: 0,
            retries: Attempts::default(),
            limits: &Limits::DEFAULT,
            counts: crate::model::datatype::CountRemoval::Exact,
        };
        let value = merged.updated(edit).unwrap();
        seen.with(
            Version {
                value: Value::DataType(Arc::new(value)),
                ..version
            },
            self.policy,
        )
    }

    fn tombstone(&mut self, seen: &Siblings, node: u64) -> Version {
        self.now += 10;
        let actor = Actor {
            node: NodeId(node + 1),
            store: StoreId(1),
            boot: 1,
            sequence: 0,
        };
        Version {
            dot: Dot {
                actor,
                counter: seen.counter(actor) + 1,
            },
            past: seen
                .context()
                .0
                .entries()
                .iter()
                .copied()
                .collect::<VersionVector>(),
            request: RequestId(self.now.into()),
            written_at: WallTime(self.now),
            value: Value::Tombstone,
            expiry: Expiry::NEVER,
            removed: Default::default(),
        }
    }

    fn delete(&mut self, seen: &Siblings) -> Siblings {
        seen.with(self.tombstone(seen, 100 + self.now), self.policy)
    }

    /// Returns the outcome and the homes' resulting state. The fence rises between any two imports.
    fn import(
        &mut self,
        file: &Siblings,
        held: &Siblings,
        homes: Homes,
        deletes: Deletes,
    ) -> (Outcome, Siblings) {
        self.now += 10;
        let policy = self.policy;
        let now = WallTime(self.now);
        let target = Target {
            limits: KeyLimits::default(),
            policy,
            now,
            fence: self.now,
            has_suspected_home: false,
            confirmed_by: ConfirmedBy::All,
            was_reaped_lately: self.has_reaped,
            stores: self.stores.clone(),
        };
        let (outcome, state) = target.decide(
            file,
            (&Answer::new(held, policy, None, Vec::new()), homes),
            deletes,
        );
        (outcome, held.merge(&state.unwrap_or_default(), policy))
    }

    fn import_without_a_home(&mut self, file: &Siblings) -> Siblings {
        self.import(file, &Siblings::default(), Homes::Majority, Deletes::Keep)
            .1
    }

    fn content(&self, state: &Siblings) -> String {
        match MergedValue::of_any(state).map(|value| value.state().clone()) {
            Some(State::Counter(counter)) => content_of(&FieldValue::Counter(counter)),
            Some(State::Set(set)) => content_of(&FieldValue::Set(set)),
            Some(State::Map(map)) => content_of(&FieldValue::Map(map)),
            _ => {
                let shown = state.visible(self.policy);
                let values = shown
                    .versions()
                    .iter()
                    .map(|version| &version.value)
                    .filter(|value| **value != Value::Tombstone);
                format!("{:?}", Vec::from_iter(values))
            }
        }
    }
}

fn content_of(value: &FieldValue) -> String {
    match value {
        // Not `value()`, whose deduplication of recent requests would hide a doubled count.
        FieldValue::Counter(counter) => {
            format!(
                "{}",
                counter.0.values().map(|count| count.increments).sum::<u128>()
            )
        }
        FieldValue::Register(register) => format!("{:?}", register.value()),
        FieldValue::Flag(flag) => format!("{}", flag.is_on()),
        FieldValue::Set(set) => format!("{:?}", Vec::from_iter(set.elements())),
        FieldValue::Map(map) => {
            format!(
                "{:?}",
                Vec::from_iter(map.0.values().map(|entry| content_of(&entry.value)))
            )
        }
    }
}

cartwheel_laws::laws! {
    fn an_import_outlives_each_tombstone_of_an_absent_home(
        kind: u8,
        steps: Steps,
        later: Steps,
        undoes: bool,
    ) -> bool {
        let mut history = History::new(kind);
        let file = history.play(steps);
        let mut state = history.play(later);
        let deletes = if undoes { Deletes::Undo } else { Deletes::Keep };
        (0..3).all(|_| {
            let absent = history.delete(&state);
            let (outcome, present) = history.import(&file, &Siblings::default(), Homes::Majority, deletes);
            state = present.merge(&absent, history.policy);
            outcome == Outcome::Imported && history.content(&state) == history.content(&file)
        })
    }

    fn a_local_export_outlives_a_tombstone_that_all_homes_have_missed(kind: u8, steps: Steps) -> bool {
        let mut history = History { stores: vec![StoreId(1)], ..History::new(kind) };
        let file = history.play(steps);
        let missed = history.delete(&file);
        let (_, state) = history.import(&file, &Siblings::default(), Homes::All, Deletes::Keep);
        history.content(&state.merge(&missed, history.policy)) == history.content(&file)
    }

    fn a_foreign_export_outlives_the_tombstone_of_its_earlier_import(kind: u8, steps: Steps) -> bool {
        let mut history = History { has_reaped: true, ..History::new(kind) };
        let file = history.play(steps);
        let in_flight = history.delete(&file);
        let (_, state) = history.import(&file, &Siblings::default(), Homes::All, Deletes::Keep);
        history.content(&state.merge(&in_flight, history.policy)) == history.content(&file)
    }

    fn a_repeated_import_changes_nothing(kind: u8, steps: Steps, first: bool, second: bool) -> bool {
        let mut history = History::new(kind);
        let file = history.play(steps);
        let [first, second] = [first, second].map(|is_all| if is_all { Homes::All } else { Homes::Majority });
        let (_, state) = history.import(&file, &Siblings::default(), first, Deletes::Undo);
        let changed = history.write(&state, 7);
        (first == Homes::Majority || state == file)
            && history.import(&file, &state, second, Deletes::Undo) == (Outcome::Unchanged, state)
            && history.import(&file, &changed, second, Deletes::Undo) == (Outcome::Outdated, changed)
    }

    fn the_newer_of_two_exports_wins_in_any_order(kind: u8, steps: Steps, later: Steps) -> bool {
        let mut history = History::new(kind);
        let [old, new] = [steps, later].map(|steps| history.play(steps));
        [(&old, &new), (&new, &old)].into_iter().all(|(first, second)| {
            let state = history.import_without_a_home(first);
            let (_, state) = history.import(second, &state, Homes::All, Deletes::Keep);
            history.content(&state) == history.content(&new)
        })
    }

    fn the_same_export_on_an_absent_home_doubles_nothing(kind: u8, steps: Steps) -> bool {
        let mut history = History::new(kind);
        let file = history.play(steps);
        let state = history.import_without_a_home(&file).merge(&file, history.policy);
        history.content(&state) == history.content(&file)
    }

    fn a_later_counter_from_a_stale_disk_doubles_nothing(steps: Steps, later: Steps, is_renamed: bool) -> bool {
        let mut history = History::new(3);
        let file = history.play(steps);
        let later = history.play(later);
        let stale = if is_renamed { history.import_without_a_home(&later) } else { later.clone() };
        let state = history.import_without_a_home(&file).merge(&stale, history.policy);
        history.content(&state) == history.content(&later)
    }

    fn a_known_delete_stays_unless_it_is_undone(kind: u8, steps: Steps, is_renamed: bool) -> bool {
        let mut history = History::new(kind);
        let file = history.play(steps);
        let state = if is_renamed { history.import_without_a_home(&file) } else { file.clone() };
        let deleted = history.delete(&state);
        let (outcome, back) = history.import(&file, &deleted, Homes::Majority, Deletes::Undo);
        history.import(&file, &deleted, Homes::Majority, Deletes::Keep) == (Outcome::Deleted, deleted)
            && outcome == Outcome::Undeleted
            && history.content(&back) == history.content(&file)
            && history.import(&file, &back, Homes::Majority, Deletes::Undo).1 == back
    }

    fn an_undeleted_data_type_outlives_a_change_on_its_tombstone(kind: u8, steps: Steps) -> bool {
        let mut history = History::new(3 + kind % 2);
        let file = history.play(steps);
        let deleted = history.delete(&file);
        let (_, back) = history.import(&file, &deleted, Homes::Majority, Deletes::Undo);
        let now = history.now;
        let concurrent = history.write(&deleted, 7).merge(&back, history.policy);
        history.now = now;
        let in_order = history.write(&back, 7);
        history.content(&concurrent) == history.content(&in_order)
    }

    fn an_expired_key_is_not_written(kind: u8, steps: Steps) -> bool {
        let mut history = History::new(kind);
        let mut versions = history.play(steps).versions().to_vec();
        versions.iter_mut().for_each(|version| version.expiry = Expiry(WallTime(history.now)));
        let file = Siblings::from_versions(versions);
        let nothing = Siblings::default();
        history.import(&file, &nothing, Homes::All, Deletes::Undo) == (Outcome::Expired, nothing)
    }
}

#[test]
fn a_counter_in_a_map_is_not_doubled_by_a_stale_disk() {
    let mut history = History::new(5);
    let file = history.write(&Siblings::default(), 0);
    let stale = history.write(&file, 0);
    let state = history.import_without_a_home(&file).merge(&stale, history.policy);
    assert!(
        history.content(&state).contains(r#"[\"2\", \"true\"]"#),
        "{}",
        history.content(&state)
    );
}

#[test]
fn an_imported_count_is_read_again_when_the_delete_of_its_later_copy_arrives() {
    let mut history = History::new(3);
    let file = history.write(&Siblings::default(), 0);
    let stale = history.write(&file, 0);
    let deleted = history.delete(&stale);
    let state = history.import_without_a_home(&file).merge(&stale, history.policy);
    let changed = history.write(&state, 1);
    assert_eq!(history.content(&changed), "3");
    assert_eq!(history.content(&changed.merge(&deleted, history.policy)), "2");
}

#[test]
fn an_imported_count_is_added_to_one_that_started_from_zero() {
    let mut history = History::new(3);
    let file = history.write(&Siblings::default(), 0);
    let deleted = history.delete(&file);
    // As in a record, the change leaves the tombstone as its sibling.
    let change = Version {
        past: VersionVector::EMPTY,
        ..history.write(&deleted, 0).versions()[0].clone()
    };
    let restarted = deleted.with(change, history.policy);
    let state = history
        .import_without_a_home(&file)
        .merge(&restarted, history.policy);
    assert_eq!(history.content(&state), "2");
}

#[test]
fn an_import_does_not_revive_a_counter_whose_expiry_no_home_has_stored() {
    let mut history = History::new(3);
    let exported = history.write(&Siblings::default(), 0);
    let changed = history.write(&exported, 0);
    let with_expiry = |version: &Version| Version {
        expiry: Expiry(WallTime(25)),
        ..version.clone()
    };
    let stored = Siblings::from_versions(changed.versions().iter().map(with_expiry).collect());
    let read = Answer::new(&stored.expired(WallTime(30)), history.policy, None, Vec::new());
    let target = Target {
        limits: KeyLimits::default(),
        policy: history.policy,
        now: WallTime(30),
        fence: 1,
        has_suspected_home: false,
        confirmed_by: ConfirmedBy::All,
        was_reaped_lately: false,
        stores: Vec::new(),
    };
    let (outcome, state) = target.decide(&exported, (&read, Homes::All), Deletes::Undo);
    assert_eq!(outcome, Outcome::Undeleted);
    assert_eq!(
        history.content(&stored.merge(&state.unwrap(), history.policy)),
        "1"
    );
}

#[test]
fn an_import_survives_the_deletes_that_a_majority_of_stale_disks_has_forgotten() {
    let mut history = History::new(0);
    let exported = history.write(&Siblings::default(), 0);
    let nothing = Answer::new(&Siblings::default(), history.policy, None, Vec::new());
    let import = |fence, confirmed_by| {
        let target = Target {
            limits: KeyLimits::default(),
            policy: history.policy,
            now: WallTime(30),
            fence,
            has_suspected_home: true,
            was_reaped_lately: false,
            stores: Vec::new(),
            confirmed_by,
        };
        let (_, state) = target.decide(&exported, (&nothing, Homes::Majority), Deletes::Keep);
        state.unwrap()
    };

    for stale_fence in 0..3 {
        let dot = import(stale_fence, ConfirmedBy::Majority).versions()[0].dot;
        for fence in 0..5 {
            let deleted = import(fence, ConfirmedBy::All).context();
            assert!(!deleted.0.contains(dot), "{stale_fence}, {fence}");
        }
    }
}

#[test]
fn two_imports_under_different_fences_show_one_value() {
    let mut history = History::new(2);
    let exported = history.write(&Siblings::default(), 0);
    let [first, second] = [3, 4].map(|fence| {
        let target = Target {
            policy: history.policy,
            now: WallTime(30),
            fence,
            has_suspected_home: true,
            was_reaped_lately: false,
            stores: Vec::new(),
            confirmed_by: ConfirmedBy::All,
            limits: KeyLimits::default(),
        };
        target.recreate(&exported)
    });

    let merged = first.merge(&second, history.policy);
    let shown = Answer::new(&merged, history.policy, None, Vec::new()).shown_to_client(RequestId(0));
    assert_eq!(merged.versions().len(), 2);
    assert_eq!(shown.siblings.versions().len(), 1);
    assert_eq!(shown.context(), merged.context());
}
