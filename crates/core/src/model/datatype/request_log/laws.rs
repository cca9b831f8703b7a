//! Compares logs with plain lists of their entries.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;

use xxhash_rust::xxh3::xxh3_64;

use super::{CounterPaths, LoggedRequest, RequestEffect, RequestLog};
use crate::model::datatype::{Field, FieldKind};
use crate::model::id::{NodeId, StoreId};
use crate::model::version::{Actor, Dot, VersionVector};

type List = BTreeMap<Dot, Arc<LoggedRequest>>;

fn dot(number: u16) -> Dot {
    let actor = Actor {
        node: NodeId(u64::from(number % 3) + 1),
        store: StoreId(1),
        boot: 1,
        sequence: 7,
    };
    let counter = u64::from(number / 3) + 1;
    Dot { actor, counter }
}

/// Neighbours often increment the same counter, and two actors can have the same request.
fn entry(number: u16, revision: u64) -> Arc<LoggedRequest> {
    let mut effect = RequestEffect {
        revision,
        ..RequestEffect::default()
    };
    if !number.is_multiple_of(5) {
        let name = vec![(number / 16) as u8].into();
        let kind = FieldKind::Counter;
        effect.counters = Arc::new(CounterPaths::new(vec![vec![Field { name, kind }]]));
        effect.amounts = vec![Some(1)];
    }
    Arc::new(LoggedRequest {
        dot: dot(number),
        request: xxh3_64(&(number % 1_000).to_le_bytes()),
        second: 1,
        effect: Arc::new(effect),
    })
}

/// Returns a long list, in which each of `edits` has revised or removed an entry.
fn list(edits: &[(u16, bool)]) -> List {
    let mut list: List = (0..200).map(|number| (dot(number), entry(number, 0))).collect();
    for &(number, is_revised) in edits.iter().take(12) {
        let number = number % 250;
        if is_revised {
            list.insert(dot(number), entry(number, 1));
        } else {
            list.remove(&dot(number));
        }
    }
    list
}

fn log(list: &List) -> RequestLog {
    RequestLog::new(list.values().cloned().collect())
}

/// Returns the checksum and the size as release 0.1.5 computes them.
fn totals(list: &List) -> (u64, u64) {
    let mut checksum = 0_u64;
    let mut bytes = 0;
    let mut counters = None;
    for LoggedRequest {
        dot, request, effect, ..
    } in list.values().map(Arc::as_ref)
    {
        for word in [
            *request,
            dot.actor.node.0 ^ dot.actor.sequence,
            dot.counter,
            effect.revision,
            0,
        ] {
            checksum = (checksum ^ word)
                .wrapping_mul(0x9e37_79b9_7f4a_7c15)
                .rotate_left(29);
        }
        bytes += 14 + 2 * effect.amounts.len() as u64;
        if !effect.amounts.is_empty() && counters.replace(&effect.counters) != Some(&effect.counters) {
            bytes += effect.counters.bytes;
        }
    }
    (checksum, bytes)
}

fn is(actual: &RequestLog, list: &List) -> bool {
    actual.entries().eq(list.values())
        && *actual == log(list)
        && (actual.checksum(), actual.bytes()) == totals(list)
        && list
            .iter()
            .all(|(dot, entry)| actual.entry(*dot) == Some(&**entry))
}

cartwheel_laws::laws! {
    fn edits_give_the_log_of_the_edited_list(before: Vec<(u16, bool)>, after: Vec<(u16, bool)>) -> bool {
        let [before, after] = [list(&before), list(&after)];
        let removed = before.keys().filter(|dot| !after.contains_key(dot)).copied().collect();
        let changed = after.values().filter(|entry| before.get(&entry.dot) != Some(entry)).cloned();
        is(&log(&before).without(&removed).with_entries(changed), &after)
    }

    fn a_delta_has_only_the_new_entries(before: Vec<(u16, bool)>, after: Vec<(u16, bool)>) -> bool {
        let [before, after] = [list(&before), list(&after)];
        let (new, runs) = log(&after).difference_from(&log(&before));
        new.entries().eq(after.values().filter(|entry| before.get(&entry.dot) != Some(entry)))
            && log(&before).with_difference(&new, &runs).is_some_and(|log| is(&log, &after))
    }

    fn a_merge_keeps_what_neither_has_forgotten(one: Vec<(u16, bool)>, other: Vec<(u16, bool)>) -> bool {
        let lists = [list(&one), list(&other)];
        let [clock, other_clock]: [VersionVector; 2] = lists.each_ref().map(|list| list.keys().copied().collect());
        let mut expected = List::new();
        for (own, theirs, seen) in [(&lists[0], &lists[1], &other_clock), (&lists[1], &lists[0], &clock)] {
            for (dot, entry) in own {
                if theirs.get(dot).map_or(!seen.contains(*dot), |copy| copy.edition() <= entry.edition()) {
                    expected.insert(*dot, Arc::clone(entry));
                }
            }
        }
        is(&log(&lists[0]).merge(&clock, &log(&lists[1]), &other_clock), &expected)
    }
}

#[test]
fn only_the_requests_that_were_counted_twice_are_repeated() {
    let log = RequestLog::new((0..1_004).map(|number| entry(number, 0)).collect());
    let expected: BTreeSet<u64> = (1..4).map(|number| entry(number, 0).request).collect();
    assert_eq!(log.repeated_increments(), expected);
}

#[test]
fn an_update_shares_all_but_two_chunks_with_the_log_before_it() {
    let before = RequestLog::new((0..768).map(|number| entry(number, 0)).collect());
    let after = before.with_entries([entry(768, 0)]).without(&[dot(0)].into());
    let (new, runs) = after.difference_from(&before);
    let received = before.with_difference(&new, &runs).unwrap();

    for log in [after, received] {
        let is_new = |chunk: &&Arc<_>| !before.chunks().iter().any(|old| Arc::ptr_eq(old, chunk));
        assert!(log.chunks().len() > 20);
        assert!(log.chunks().iter().filter(is_new).count() <= 2);
    }
    assert_eq!(before.with_difference(&new, &[[700, 69]]), None);
}
