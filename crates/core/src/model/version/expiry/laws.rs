//! Property tests of expiry, on random histories in which three replicas write, merge and expire
//! independently.

use alloc::sync::Arc;
use alloc::vec::Vec;
use alloc::{format, vec};

use bytes::Bytes;

use super::*;
use crate::model::datatype::{MergedValue, Mutation, Op, SetOp, State};
use crate::model::id::{NodeId, RequestId, StoreId};
use crate::model::record::{Record, Update, Write, WriteContent};
use crate::model::version::{Actor, Context, Policy, Pruning};

/// Each step takes one microsecond.
const STEPS_MAX: usize = 30;
const DATA_TYPE_TTL_US: u64 = 6;

type Steps = Vec<(u8, u8, u8)>;

#[derive(Default)]
struct History {
    records: [Record; 3],
    /// The step and the expiry of each write.
    writes: Vec<(u64, Expiry)>,
    now: WallTime,
}

impl History {
    /// `write` returns the content and the expiry of the write of a step, given a random number.
    fn play(steps: Steps, policy: Policy, write: impl Fn(u64, u8) -> (WriteContent, Expiry)) -> Self {
        let mut history = Self::default();
        for (step, (choice, at, random)) in (1..).zip(steps.into_iter().take(STEPS_MAX)) {
            let at = usize::from(at % 3);
            let now = WallTime(step);
            let other = history.records[usize::from(random % 3)].siblings.clone();
            let update = match choice % 5 {
                0 => Update::Expire { now, policy },
                1 | 2 => Update::Merge {
                    siblings: other,
                    hint_home: None,
                    policy,
                    writer: None,
                },
                kind => {
                    let (value, expiry) = write(step, random);
                    history.writes.push((step, expiry));
                    let context = if kind == 3 {
                        other.context()
                    } else {
                        Context::EMPTY
                    };
                    let write = Write {
                        request: RequestId(step.into()),
                        context,
                        value,
                        written_at: now,
                        expiry,
                        was_forwarded: false,
                        expiry_cutoff: None,
                        read_counts: None,
                        is_exact: false,
                        condition: None,
                        keeps_expiry: false,
                    };
                    coordinate(write, at as u64, policy)
                }
            };
            history.records[at] = update.apply(Some(&history.records[at])).unwrap().0.unwrap();
            history.now = now;
        }
        history
    }

    fn of_plain_values(steps: Steps, policy: Policy) -> Self {
        Self::play(steps, policy, |step, random| {
            let expiry = if random % 4 == 0 {
                Expiry::NEVER
            } else {
                Expiry(WallTime(step + u64::from(random % 11)))
            };
            (Value::Data(name(step)).into(), expiry)
        })
    }

    fn of_changes(steps: Steps, op: impl Fn(u64) -> Op) -> Self {
        Self::play(steps, Policy::KeepSiblings, |step, _| {
            let change = WriteContent::Changed(Arc::new(Mutation {
                op: op(step),
                context: None,
            }));
            (change, Expiry(WallTime(step + DATA_TYPE_TTL_US)))
        })
    }

    fn read(&self, now: WallTime) -> Siblings {
        let merge = |all: Siblings, record: &Record| all.merge(&record.siblings, Policy::KeepSiblings);
        self.records.iter().fold(Siblings::default(), merge).expired(now)
    }

    fn sum(&self) -> i128 {
        match MergedValue::of_any(&self.read(self.now))
            .as_ref()
            .map(|value| value.state())
        {
            Some(State::Counter(counter)) => counter.value(),
            _ => 0,
        }
    }

    fn unexpired(&self) -> impl Iterator<Item = u64> {
        self.writes
            .iter()
            .filter(|(_, expiry)| !expiry.is_due(self.now))
            .map(|(step, _)| *step)
    }
}

fn coordinate(write: Write, node: u64, policy: Policy) -> Update {
    let new_actor = Actor {
        node: NodeId(node + 1),
        store: StoreId(node),
        boot: 1,
        sequence: write.written_at.0,
    };
    let write = Arc::new(write);
    let continuous_since = 1;
    let past_entries_max = u32::MAX;
    Update::Coordinate {
        write,
        earlier_dot: None,
        new_actor,
        continuous_since,
        past_entries_max,
        pruning: Pruning::Always,
        hint_home: None,
        policy,
        flaw: None,
        bytes_max: None,
        kept_ids: None,
        writer: None,
    }
}

fn name(step: u64) -> Bytes {
    format!("{step}").into()
}

cartwheel_laws::laws! {
    fn only_expired_values_change_and_they_keep_their_dots_and_histories(steps: Steps, now: u8) -> bool {
        let now = WallTime(u64::from(now % 40));
        let state = History::of_plain_values(steps, Policy::KeepSiblings).read(WallTime(0));
        let expected = state.versions().iter().cloned().map(|version| {
            if version.expiry.0 <= now { Version { value: Value::Tombstone, ..version } } else { version }
        });
        expected.eq(state.expired(now).versions().iter().cloned())
            && !state.expired(now).next_expiry().is_due(now)
    }

    /// So a write that the expired one had not seen survives, and one that it had replaced does not return.
    fn it_does_not_matter_whether_a_replica_expires_before_or_after_a_merge(
        steps: Steps,
        now: u8,
        policy: u8,
    ) -> bool {
        let policy = [Policy::KeepSiblings, Policy::OneValue, Policy::LastWriteWins][usize::from(policy % 3)];
        let [a, b, _] = History::of_plain_values(steps, policy).records.map(|record| record.siblings);
        let now = WallTime(u64::from(now % 40));
        let after = a.merge(&b, policy).expired(now);
        let befores = [a.expired(now).merge(&b, policy), b.merge(&a.expired(now), policy)];
        befores.iter().all(|before| before.expired(now).is_same_set(&after))
    }

    fn an_expired_value_does_not_return_and_repairs_notice_a_copy_that_still_has_it(
        steps: Steps,
        now: u8,
    ) -> bool {
        let state = History::of_plain_values(steps, Policy::KeepSiblings).read(WallTime(0));
        let expired = state.expired(WallTime(u64::from(now % 40)));
        let merged =
            [state.merge(&expired, Policy::KeepSiblings), expired.merge(&state, Policy::KeepSiblings)];
        merged == [expired.clone(), expired.clone()]
            && (state.digest() == expired.digest()) == (state == expired)
            && state.is_same_set(&expired) == (state == expired)
    }

    fn a_copy_from_an_older_release_gets_its_expiry_back(steps: Steps) -> bool {
        let state = History::of_plain_values(steps, Policy::KeepSiblings).read(WallTime(0));
        let old = state.map(|version| Version { expiry: Expiry::NEVER, ..version.clone() });
        old.merge(&state, Policy::KeepSiblings) == state && (old.digest() == state.digest()) == (old == state)
    }

    fn a_set_keeps_each_element_for_its_ttl_and_expires_with_its_last_change(steps: Steps) -> bool {
        let history =
            History::of_changes(steps, |step| Op::Set(SetOp { adds: vec![name(step)], removes: vec![] }));
        let value = MergedValue::of_any(&history.read(history.now));
        let has = |step| {
            value.iter().any(|value| matches!(value.state(), State::Set(set) if set.elements().any(|element| *element == name(step))))
        };
        history.unexpired().all(has) && !history.read(WallTime(history.now.0 + DATA_TYPE_TTL_US)).is_found()
    }

    /// The first replica extends the counter's expiry before each step, while the others may find their
    /// copies expired.
    fn a_counter_that_is_renewed_in_time_loses_nothing(steps: Steps) -> bool {
        let steps = steps.into_iter().flat_map(|step| [(4, 0, 0), step]).collect();
        let history = History::of_changes(steps, |step| Op::Counter(1 << (2 * step)));
        let renewals = history.writes.iter().map(|(step, _)| *step).filter(|step| step % 2 == 1);
        renewals.map(|step| 1 << (2 * step)).all(|bit| history.sum() & bit != 0)
    }

    fn a_write_without_a_context_replaces_no_live_value(steps: Steps) -> bool {
        let blind = steps
            .into_iter()
            .map(|(choice, at, random)| (if choice % 5 == 3 { 4 } else { choice }, at, random));
        let history = History::of_plain_values(blind.collect(), Policy::KeepSiblings);
        let state = history.read(history.now);
        history
            .unexpired()
            .all(|step| state.versions().iter().any(|version| version.value == Value::Data(name(step))))
    }

    /// Each increment has its own two bits, so the sum shows how often it was counted.
    fn a_counter_counts_each_increment_for_its_time_and_none_twice(steps: Steps) -> bool {
        let history = History::of_changes(steps, |step| Op::Counter(1 << (2 * step)));
        let sum = history.sum();
        let all: i128 = history.writes.iter().map(|(step, _)| 1 << (2 * step)).sum();
        history.unexpired().all(|step| sum & 1 << (2 * step) != 0) && sum & !all == 0
    }
}

#[test]
fn a_change_of_an_expired_counter_begins_at_zero() {
    let mut steps = vec![(4, 0, 0), (4, 0, 0)];
    steps.extend([(1, 1, 1); DATA_TYPE_TTL_US as usize]);
    steps.push((4, 0, 0));
    let history = History::of_changes(steps, |_| Op::Counter(1));
    let value = MergedValue::of_any(&history.read(history.now)).unwrap();
    assert!(
        matches!(value.state(), State::Counter(counter) if counter.value() == 1),
        "{value:?}"
    );
}

#[test]
fn expired_values_do_not_pile_up_beside_one_that_stays() {
    let mut steps = vec![(4, 0, 0)];
    steps.extend([[(4, 0, 1), (0, 0, 0)]; 14].concat());
    assert_eq!(
        History::of_plain_values(steps, Policy::KeepSiblings).records[0]
            .siblings
            .versions()
            .len(),
        2
    );
}

#[test]
fn a_remove_waits_for_expired_changes_only_if_its_client_has_read_them() {
    let add = |step| {
        Op::Set(SetOp {
            adds: vec![name(step)],
            removes: vec![],
        })
    };
    let mut steps = vec![(4, 0, 0)];
    let before_expiry = History::of_changes(steps.clone(), add)
        .read(WallTime(0))
        .context();
    steps.extend([(1, 1, 1); DATA_TYPE_TTL_US as usize]);
    steps.push((4, 0, 0));
    let history = History::of_changes(steps, add);
    let remove = |record: &Record, count, context: Option<&Context>| {
        let op = Op::Set(SetOp {
            adds: vec![],
            removes: (1_000..).take(count).map(name).collect(),
        });
        let write = Write {
            request: RequestId(count as u128),
            context: Context::EMPTY,
            value: WriteContent::Changed(Arc::new(Mutation {
                op,
                context: context.cloned(),
            })),
            written_at: history.now,
            expiry: Expiry::NEVER,
            was_forwarded: false,
            expiry_cutoff: None,
            read_counts: None,
            is_exact: false,
            condition: None,
            keeps_expiry: false,
        };
        coordinate(write, 0, Policy::KeepSiblings)
            .apply(Some(record))
            .unwrap()
            .0
            .unwrap()
    };
    let waiting = |record: &Record| MergedValue::of_any(&record.siblings).unwrap().deferred().len();
    let record = &history.records[0];
    assert_eq!(waiting(&remove(record, 500, Some(&record.siblings.context()))), 0);
    for (count, left) in [(500, 500), (1_000, 1_000)] {
        let next = remove(&remove(record, count, Some(&before_expiry)), 0, None);
        assert_eq!(waiting(&next), left);
    }
}

#[test]
fn a_delete_outlasts_the_expiry_of_later_changes() {
    // The second replica gets the first increment, misses the delete and two short-lived increments, and
    // makes its own.
    let steps = vec![
        (4, 0, 0),
        (1, 1, 0),
        (3, 0, 0),
        (4, 0, 0),
        (4, 0, 0),
        (0, 0, 0),
        (4, 1, 0),
    ];
    let history = History::play(steps, Policy::KeepSiblings, |step, _| {
        let change = WriteContent::Changed(Arc::new(Mutation {
            op: Op::Counter(1 << step),
            context: None,
        }));
        match step {
            3 => (Value::Tombstone.into(), Expiry::NEVER),
            4 | 5 => (change, Expiry(WallTime(6))),
            _ => (change, Expiry::NEVER),
        }
    });
    assert_eq!(
        (history.sum(), history.records[0].siblings.versions().len()),
        (1 << 7, 2)
    );
}
