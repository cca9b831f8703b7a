//! Property tests on random histories, in which clients retry their writes on replicas that may not have seen
//! the earlier attempts.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec;

use super::*;
use crate::model::id::{NodeId, StoreId};
use crate::model::record::{Record, Update, Write};
use crate::model::time::WallTime;
use crate::model::version::{Actor, Expiry, Policy, Pruning};

fn coordinate(record: &mut Record, node: u64, request: usize, context: Context, policy: Policy) {
    let value = Value::Data(vec![request as u8].into()).into();
    let written_at = WallTime(node);
    let write = Arc::new(Write {
        request: RequestId(request as u128),
        context,
        value,
        written_at,
        expiry: Expiry::NEVER,
        was_forwarded: false,
        expiry_cutoff: None,
        read_counts: None,
        is_exact: false,
        condition: None,
        keeps_expiry: false,
    });
    let new_actor = Actor {
        node: NodeId(node),
        store: StoreId(node),
        boot: 1,
        sequence: 1,
    };
    let update = Update::Coordinate {
        write,
        earlier_dot: None,
        new_actor,
        continuous_since: 1,
        past_entries_max: 256,
        pruning: Pruning::Always,
        hint_home: None,
        policy,
        flaw: None,
        bytes_max: None,
        kept_ids: None,
        writer: None,
    };
    *record = update
        .apply(Some(record))
        .expect("nothing limits the write")
        .0
        .expect("a write leaves a record");
}

fn requests_in(state: &Siblings) -> Vec<usize> {
    state
        .versions()
        .iter()
        .filter(|version| !version.is_withdrawn())
        .map(|version| version.request.0 as usize)
        .collect()
}

/// Returns the final states of three replicas and, for each request, the requests that its client had seen,
/// including itself.
fn play(steps: Vec<(u8, u8, u8)>) -> ([Siblings; 3], Vec<BTreeSet<usize>>) {
    let mut records: [Record; 3] = Default::default();
    let mut requests = Vec::<(Context, u32)>::new();
    let mut known = Vec::<BTreeSet<usize>>::new();
    for (action, at, choice) in steps {
        let at = usize::from(at % 3);
        let read = records[usize::from(choice % 3)].siblings.clone();
        let request = match action % 3 {
            0 => {
                records[at].siblings = records[at].siblings.merge(&read, Policy::KeepSiblings);
                continue;
            }
            1 if !requests.is_empty() => requests.len().saturating_sub(1 + usize::from(choice % 4)),
            _ => {
                let seen = requests_in(&read)
                    .into_iter()
                    .flat_map(|seen| known[seen].clone());
                known.push(seen.chain([requests.len()]).collect());
                requests.push((read.context(), 0));
                requests.len() - 1
            }
        };
        let (context, earlier) = &mut requests[request];
        let context = context.clone().with_attempt(RequestId(request as u128), *earlier);
        coordinate(
            &mut records[at],
            at as u64 + 1,
            request,
            context,
            Policy::KeepSiblings,
        );
        *earlier += 1;
    }
    (records.map(|record| record.siblings), known)
}

fn merged(states: [&Siblings; 3]) -> Siblings {
    states.into_iter().fold(Siblings::default(), |all, state| {
        all.merge(state, Policy::KeepSiblings)
    })
}

cartwheel_laws::laws! {
    fn the_order_of_merges_does_not_matter(steps: Vec<(u8, u8, u8)>) -> bool {
        let ([a, b, c], _) = play(steps);
        [[&b, &c, &a], [&c, &a, &b], [&c, &b, &a]]
            .into_iter()
            .all(|order| merged(order).is_same_set(&merged([&a, &b, &c])))
    }

    fn no_write_is_lost_and_none_is_left_twice(steps: Vec<(u8, u8, u8)>) -> bool {
        let ([a, b, c], known) = play(steps);
        let left = requests_in(&merged([&a, &b, &c]));
        let kept: BTreeSet<&usize> = left.iter().flat_map(|request| &known[*request]).collect();
        kept.len() == known.len() && left.iter().collect::<BTreeSet<_>>().len() == left.len()
    }
}

#[test]
fn a_late_first_attempt_does_not_undo_a_later_write_under_any_policy() {
    for policy in [Policy::KeepSiblings, Policy::OneValue, Policy::LastWriteWins] {
        let mut current = Record::default();
        let mut away = Record::default();
        coordinate(
            &mut current,
            1,
            7,
            Context::EMPTY.with_attempt(RequestId(7), 1),
            policy,
        );
        let context = current.siblings.context();
        coordinate(&mut current, 1, 8, context, policy);
        // Node 9 has the latest clock.
        coordinate(&mut away, 9, 7, Context::EMPTY, policy);
        assert_eq!(
            requests_in(&away.siblings.merge(&current.siblings, policy)),
            [8],
            "{policy:?}"
        );
        assert_eq!(
            requests_in(&current.siblings.merge(&away.siblings, policy)),
            [8],
            "{policy:?}"
        );
        coordinate(&mut current, 9, 7, Context::EMPTY, policy);
        assert_eq!(requests_in(&current.siblings), [8], "{policy:?}");
    }
}

/// Returns the state after a write to an empty replica, whose clock shows `time`.
fn written_alone(time: u64, request: usize, context: Context) -> Siblings {
    let mut record = Record::default();
    coordinate(&mut record, time, request, context, Policy::LastWriteWins);
    record.siblings
}

/// Returns the requests that can win once all `states` are merged. Each can be merged on several replicas.
fn possible_winners(states: &[Siblings]) -> BTreeSet<usize> {
    let mut reached: Vec<(Siblings, u32)> = states.iter().cloned().zip((0..).map(|bit| 1 << bit)).collect();
    for _ in 0..3 {
        let known = reached.clone();
        for (ours, our_bits) in &known {
            for (theirs, their_bits) in &known {
                let merged = (ours.merge(theirs, Policy::LastWriteWins), our_bits | their_bits);
                if !reached.contains(&merged) {
                    reached.push(merged);
                }
            }
        }
    }

    reached.retain(|(_, bits)| bits.count_ones() as usize == states.len());
    assert!(reached.iter().all(|(state, _)| state.is_found()));
    reached.iter().flat_map(|(state, _)| requests_in(state)).collect()
}

/// Runs `check` with every order of four timestamps in which the last write is later than the one at index
/// `overwritten`, as its coordinator ensures.
fn with_any_clocks(overwritten: usize, check: impl Fn([u64; 4])) {
    for number in 0..4 * 4 * 4 * 4 {
        let times = [1, 4, 16, 64].map(|place| 10 + 10 * (number / place % 4));
        if BTreeSet::from(times).len() == 4 && times[3] > times[overwritten] {
            check(times);
        }
    }
}

#[test]
fn a_retry_does_not_bring_back_a_value_that_another_client_has_overwritten() {
    with_any_clocks(2, |times| {
        let first_attempt = written_alone(times[0], 1, Context::EMPTY);
        let retry = written_alone(times[1], 1, Context::EMPTY.with_attempt(RequestId(1), 1));
        let old = written_alone(times[2], 2, Context::EMPTY);
        let new = written_alone(times[3], 3, old.context());
        let winners = possible_winners(&[first_attempt, retry, old, new]);
        assert!(!winners.is_empty() && !winners.contains(&2), "{times:?}");
    });
}

#[test]
fn a_concurrent_write_does_not_bring_back_a_retried_value_that_was_overwritten() {
    with_any_clocks(1, |times| {
        let first_attempt = written_alone(times[0], 1, Context::EMPTY);
        let retry = written_alone(times[1], 1, Context::EMPTY.with_attempt(RequestId(1), 1));
        let concurrent = written_alone(times[2], 2, Context::EMPTY);
        let new = written_alone(times[3], 3, retry.context());
        let winners = possible_winners(&[first_attempt, retry, concurrent, new]);
        assert!(!winners.is_empty() && !winners.contains(&1), "{times:?}");
    });
}

#[test]
fn a_past_keeps_the_newest_attempt_entries() {
    let mut record = Record::default();
    for request in 0..300 {
        let context = record
            .siblings
            .context()
            .with_attempt(RequestId(request as u128), 1);
        coordinate(&mut record, 1, request, context, Policy::KeepSiblings);
    }
    let past = &record.siblings.versions()[0].past;
    assert!(
        (0..300)
            .filter(|request| past.attempt_of(RequestId(*request)) == 1)
            .eq(173..300)
    );
}
