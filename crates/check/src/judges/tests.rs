use super::*;
use crate::history::Outcome::{Acked, Refused, Unknown};
use crate::history::WriteId;
use crate::judgement::Guarantee::{AllShown, Kept, Once, StaysDeleted, Writable};
use crate::observations::{Attempt, Delays, Failure, Outage, Part, Read, Reading};

const SECOND: u64 = 1_000_000_000;

/// Write `id` is sent to node 1 at second `id`, and takes half a second.
fn write(id: u64, change: Change, seen: &[u64], outcomes: &[Outcome]) -> Write {
    let began_ns = id * SECOND;
    let ended_ns = id * SECOND + SECOND / 2;
    let attempt = |outcome: &Outcome| Attempt {
        node: 1,
        began_ns,
        ended_ns,
        outcome: *outcome,
        failure: None,
    };
    let seen = seen.iter().copied().map(WriteId).collect();
    let attempts = outcomes.iter().map(attempt).collect();
    Write {
        id: WriteId(id),
        client: 1,
        change,
        seen,
        attempts,
        ..Write::default()
    }
}

fn put(id: u64, seen: &[u64]) -> Write {
    write(id, Change::Put, seen, &[Acked])
}

fn read(value: Reading) -> Read {
    Read {
        node: 2,
        ended_ns: 99 * SECOND,
        value,
    }
}

fn versions(ids: &[u64]) -> Reading {
    Reading::Versions(ids.iter().map(|id| (WriteId(*id), 0)).collect())
}

fn run(kind: KeyKind, writes: &[Write], last: Reading) -> Observations {
    let key = KeyHistory {
        writes: writes.to_vec(),
        final_reads: vec![read(last)],
        ..KeyHistory::new("b/k", kind)
    };
    Observations {
        keys: vec![key],
        ..Observations::default()
    }
}

/// Returns the broken guarantees, and the exemptions that were used.
fn result(observations: &Observations) -> (Vec<Guarantee>, Vec<Exemption>) {
    let judgement = judge_guarantees(observations);
    (
        judgement.broken().map(|(guarantee, _)| guarantee).collect(),
        judgement.exemptions.into_keys().collect(),
    )
}

fn broken(kind: KeyKind, writes: &[Write], last: Reading) -> Vec<Guarantee> {
    result(&run(kind, writes, last)).0
}

#[test]
fn a_write_is_kept_by_itself_or_by_one_whose_client_had_seen_it() {
    let writes = [put(1, &[]), write(2, Change::Put, &[1], &[Unknown]), put(3, &[2])];
    let judgement = judge_guarantees(&run(KeyKind::Siblings, &writes, versions(&[3])));
    assert_eq!(judgement.guarantees[&Kept], CheckResult::Held { cases: 2 });
    assert!(matches!(
        judgement.guarantees[&AllShown],
        CheckResult::NotChecked { .. }
    ));
    let lost = judge_guarantees(&run(KeyKind::Siblings, &writes[..1], versions(&[])));
    assert_eq!(
        lost.guarantees[&Kept].examples(),
        [
            "w1 (c1 writes b/k, acknowledged at 1.500 s) is gone: at the end n2 shows [], and no write \
             that had seen it"
        ]
    );
}

#[test]
fn concurrent_versions_must_all_be_shown() {
    let writes = [put(1, &[]), put(2, &[1]), put(3, &[1])];
    let judgement = judge_guarantees(&run(KeyKind::Siblings, &writes, versions(&[2, 3])));
    assert_eq!(judgement.guarantees[&AllShown], CheckResult::Held { cases: 2 });
    assert_eq!(
        broken(KeyKind::Siblings, &writes, versions(&[3])),
        [Kept, AllShown]
    );
}

#[test]
fn a_delete_permanently_removes_only_what_its_client_had_seen() {
    let writes = [put(1, &[]), put(2, &[]), write(3, Change::Delete, &[1], &[Acked])];
    assert_eq!(broken(KeyKind::Siblings, &writes, versions(&[2])), []);
    assert_eq!(broken(KeyKind::Siblings, &writes, versions(&[])), [Kept]);
    assert_eq!(
        broken(KeyKind::Siblings, &writes, versions(&[1, 2])),
        [StaysDeleted]
    );
}

#[test]
fn a_delete_of_unknown_outcome_is_applied_fully_or_not_at_all() {
    let writes = [
        put(1, &[]),
        put(2, &[]),
        write(3, Change::Delete, &[1, 2], &[Unknown]),
    ];
    assert_eq!(broken(KeyKind::Siblings, &writes, versions(&[])), []);
    assert_eq!(broken(KeyKind::Siblings, &writes, versions(&[1, 2])), []);
    assert_eq!(
        broken(KeyKind::Siblings, &writes, versions(&[1])),
        [Kept, AllShown]
    );
}

#[test]
fn a_read_may_be_stale_but_may_not_show_a_version_beside_its_replacement() {
    let mut observations = run(
        KeyKind::Siblings,
        &[put(1, &[]), put(2, &[1]), put(3, &[2])],
        versions(&[3]),
    );
    observations.keys[0].reads = vec![read(versions(&[1]))];
    assert_eq!(result(&observations), (vec![], vec![]));
    observations.keys[0].reads = vec![read(versions(&[1, 3]))];
    assert_eq!(result(&observations), (vec![StaysDeleted], vec![]));
    observations.forgotten.insert(WriteId(1));
    assert_eq!(result(&observations), (vec![], vec![Exemption::PrunedPast]));
}

#[test]
fn only_a_write_that_its_client_retried_may_come_back_as_a_second_version() {
    let judge = |outcomes: &[Outcome], tag| {
        let writes = [
            write(1, Change::Put, &[], outcomes),
            write(2, Change::Delete, &[1], &[Acked]),
        ];
        let mut observations = run(
            KeyKind::Siblings,
            &writes,
            Reading::Versions(vec![(WriteId(1), tag)]),
        );
        observations.keys[0].reads = vec![read(versions(&[1]))];
        result(&observations)
    };
    assert_eq!(
        judge(&[Unknown, Acked], 7),
        (vec![], vec![Exemption::RepeatedByClient])
    );
    assert_eq!(
        judge(&[Unknown, Acked], 0),
        (vec![StaysDeleted], vec![]),
        "the first version is back"
    );
    assert_eq!(judge(&[Refused, Acked], 7), (vec![Once, StaysDeleted], vec![]));
}

#[test]
fn a_simulator_must_name_the_retries_that_may_return() {
    let writes = [
        write(1, Change::Put, &[], &[Unknown, Acked]),
        write(2, Change::Delete, &[1], &[Acked]),
    ];
    let mut observations = run(
        KeyKind::Siblings,
        &writes,
        Reading::Versions(vec![(WriteId(1), 7)]),
    );
    observations.keys[0].reads = vec![read(versions(&[1]))];
    observations.internals = Some(crate::Internals::default());
    assert_eq!(result(&observations), (vec![StaysDeleted], vec![]));

    observations
        .internals
        .get_or_insert_default()
        .repeated
        .insert(WriteId(1));
    assert_eq!(result(&observations), (vec![], vec![Exemption::RepeatedByClient]));
}

#[test]
fn an_earlier_attempt_needs_an_exemption_unless_its_read_is_merely_stale() {
    let exemptions = |shown: &[(u64, u64)]| {
        let writes = [write(1, Change::Put, &[], &[Unknown, Acked]), put(2, &[1])];
        let mut observations = run(KeyKind::Siblings, &writes, versions(&[2]));
        let shown = shown.iter().map(|&(id, tag)| (WriteId(id), tag)).collect();
        observations.keys[0].reads = vec![read(versions(&[1])), read(Reading::Versions(shown))];
        result(&observations).1
    };
    assert_eq!(exemptions(&[(1, 7)]), []);
    assert_eq!(exemptions(&[(1, 7), (1, 0)]), [Exemption::RepeatedByClient]);
    assert_eq!(exemptions(&[(1, 7), (2, 0)]), [Exemption::RepeatedByClient]);
}

#[test]
fn nobody_may_get_a_refused_or_an_invented_write() {
    assert_eq!(
        broken(
            KeyKind::Siblings,
            &[write(1, Change::Put, &[], &[Refused])],
            versions(&[1])
        ),
        [Once]
    );
    assert_eq!(
        broken(KeyKind::Siblings, &[put(1, &[])], versions(&[1, 5])),
        [Once]
    );
}

#[test]
fn a_bucket_with_one_value_drops_writes_only_in_its_period_and_by_its_clocks() {
    let writes = [put(1, &[]), put(2, &[])];
    let mut observations = run(KeyKind::OneValue(0..=u64::MAX), &writes, versions(&[1]));
    assert_eq!(result(&observations), (vec![], vec![Exemption::OneValueBucket]));
    observations.has_exact_clocks = true;
    assert_eq!(result(&observations).0, [Kept], "the older write has won");
    assert_eq!(
        result(&run(KeyKind::OneValue(0..=u64::MAX), &writes, versions(&[2]))),
        (vec![], vec![])
    );
    assert_eq!(
        broken(KeyKind::OneValue(0..=u64::MAX), &writes, versions(&[])),
        [Kept]
    );
    assert_eq!(
        broken(KeyKind::OneValue(0..=SECOND / 2), &writes, versions(&[2])),
        [Kept, AllShown]
    );
}

#[test]
fn a_delete_that_has_lost_to_an_earlier_value_overwrites_nothing() {
    for outcome in [Acked, Unknown] {
        let writes = [
            put(1, &[]),
            put(2, &[]),
            write(3, Change::Delete, &[], &[outcome]),
        ];
        let judge = |shown: &[u64], has_exact_clocks| {
            let observations = run(KeyKind::OneValue(0..=u64::MAX), &writes, versions(shown));
            result(&Observations {
                has_exact_clocks,
                ..observations
            })
        };
        assert_eq!(judge(&[], true), (vec![], vec![]));
        assert_eq!(judge(&[1], true), (vec![Kept], vec![]));
        assert_eq!(judge(&[1], false), (vec![], vec![Exemption::OneValueBucket]));
    }
}

#[test]
fn an_assignment_never_loses_to_one_that_its_client_had_read() {
    assert_eq!(
        broken(KeyKind::Register, &[put(1, &[]), put(2, &[])], versions(&[1])),
        []
    );
    assert_eq!(
        broken(KeyKind::Register, &[put(1, &[]), put(2, &[1])], versions(&[1])),
        [StaysDeleted]
    );
}

#[test]
fn a_fault_excuses_only_the_writes_that_it_has_undone() {
    let mut observations = run(KeyKind::Siblings, &[put(1, &[]), put(3, &[1])], versions(&[1]));
    observations.rollbacks = std::iter::once(2 * SECOND..=4 * SECOND).collect();
    assert_eq!(result(&observations), (vec![], vec![Exemption::RolledBack]));

    let mut in_backups = observations.clone();
    in_backups.internals = Some(crate::Internals::default());
    assert_eq!(result(&in_backups).0, [Kept, StaysDeleted]);

    observations.rollbacks = std::iter::once(4 * SECOND..=5 * SECOND).collect();
    assert_eq!(result(&observations).0, [Kept, StaysDeleted]);
    observations.destroyed.insert(WriteId(3));
    assert_eq!(
        result(&observations),
        (vec![], vec![Exemption::LastCopyDestroyed])
    );
}

#[test]
fn a_counter_has_each_increment_at_most_once() {
    let increment = |id, amount, outcome| write(id, Change::Increment(amount), &[], &[outcome]);
    let writes = [
        increment(1, 1, Acked),
        increment(2, 10, Acked),
        increment(3, 100, Unknown),
        increment(4, 1_000, Refused),
    ];
    let judge = |sum| broken(KeyKind::Counter, &writes, Reading::Sum(sum));
    assert_eq!([judge(11), judge(111)], [[], []]);
    assert_eq!([judge(12), judge(211), judge(1_011)], [[Once]; 3]);
    assert_eq!(judge(10), [Kept, AllShown]);
}

#[test]
fn a_set_keeps_unseen_adds_and_no_removed_ones() {
    let add = |id| write(id, Change::Add("milk".into()), &[], &[Acked]);
    let remove = write(
        2,
        Change::Remove {
            elements: vec!["milk".into()],
            read_ns: 2 * SECOND,
        },
        &[],
        &[Acked],
    );
    let milk = Reading::Elements(["milk".to_owned()].into());
    let empty = Reading::Elements([].into());
    assert_eq!(broken(KeyKind::Set, &[add(1), remove.clone()], empty.clone()), []);
    assert_eq!(
        broken(KeyKind::Set, &[add(1), remove.clone()], milk.clone()),
        [StaysDeleted]
    );
    assert_eq!(broken(KeyKind::Set, &[add(1), remove.clone(), add(3)], milk), []);
    assert_eq!(
        broken(KeyKind::Set, &[add(1), remove, add(3)], empty),
        [Kept, AllShown]
    );
}

#[test]
fn removes_that_list_their_adds_decide_an_element_that_was_added_twice() {
    let broken = |seen: &[u64], removes_list_adds, shown: &[&str]| {
        let add = |id| write(id, Change::Add("milk".into()), &[], &[Acked]);
        let remove = Change::Remove {
            elements: vec!["milk".into()],
            read_ns: 3 * SECOND,
        };
        let writes = [add(1), add(2), write(3, remove, seen, &[Acked])];
        let shown = Reading::Elements(shown.iter().map(ToString::to_string).collect());
        let mut observations = run(KeyKind::Set, &writes, shown);
        observations.keys[0].removes_list_adds = removes_list_adds;
        result(&observations).0
    };

    assert_eq!(broken(&[1], true, &[]), [Kept, AllShown]);
    assert_eq!(broken(&[1], true, &["milk"]), []);
    assert_eq!(broken(&[1, 2], true, &[]), []);
    assert_eq!(broken(&[1, 2], true, &["milk"]), [StaysDeleted]);
    assert_eq!(broken(&[], false, &[]), []);
    assert_eq!(broken(&[], false, &["milk"]), []);
}

#[test]
fn listings_must_agree_with_gets() {
    let keys = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
    let judge = |listed| {
        let final_listings = vec![Listing {
            node: 1,
            listed: keys(listed),
            found: keys(&["b/k"]),
            deleted: 1,
        }];
        result(&Observations {
            final_listings,
            ..run(KeyKind::Siblings, &[put(1, &[])], versions(&[1]))
        })
        .0
    };
    assert_eq!(
        [judge(&["b/k"]), judge(&[]), judge(&["b/k", "b/old"])],
        [vec![], vec![Kept], vec![StaysDeleted]]
    );
}

/// Checks a write at node 1 of 4 that fails at 50.5 s. Its homes are the other three nodes, and W is 2.
/// Outages are total, with times in tenths of a second.
fn check_failure(timeout_ns: u64, outages: &[(Part, u64, u64)]) -> (u64, Vec<Guarantee>, Vec<Exemption>) {
    let mut failed = write(50, Change::Put, &[], &[Unknown]);
    let members = vec![1, 2, 3, 4];
    let homes = vec![vec![2, 3, 4]];
    failed.attempts[0].failure = Some(Box::new(Failure {
        timeout_ns,
        w: 2,
        members,
        homes,
        ..Failure::default()
    }));
    let outage = |&(part, from, until): &(Part, u64, u64)| Outage {
        part,
        period: from * SECOND / 10..=until * SECOND / 10,
        is_total: true,
    };
    let observations = Observations {
        outages: outages.iter().map(outage).collect(),
        delays: Delays {
            write_ns: SECOND / 10,
            try_ns: SECOND / 4,
            detection_ns: 10 * SECOND,
            recovery_ns: SECOND,
        },
        ..run(KeyKind::Siblings, &[failed], versions(&[]))
    };
    let (broken, exemptions) = result(&observations);
    (
        judge_guarantees(&observations).guarantees[&Writable].cases(),
        broken,
        exemptions,
    )
}

#[test]
fn a_write_must_succeed_if_w_nodes_can_be_reached() {
    let down = |node| (Part::Node(node), 10, 990);
    assert_eq!(check_failure(SECOND / 2, &[]), (1, vec![Writable], vec![]));
    assert_eq!(
        check_failure(SECOND / 2, &[down(2), down(3)]),
        (1, vec![Writable], vec![])
    );
    assert_eq!(
        check_failure(SECOND / 2, &[down(2), down(3), (Part::Link(4, 1), 10, 990)]),
        (0, vec![], vec![])
    );
}

#[test]
fn a_failed_write_is_exempt_only_close_to_a_change() {
    let exempt = |exemption| (1, vec![], vec![exemption]);
    assert_eq!(
        check_failure(SECOND, &[(Part::Node(2), 502, 990)]),
        exempt(Exemption::CoordinatorFailed)
    );
    let lately = [(Part::Node(2), 490, 990), (Part::Node(3), 490, 990)];
    assert_eq!(
        check_failure(SECOND / 2, &lately),
        exempt(Exemption::ShortTimeout)
    );
    assert_eq!(check_failure(SECOND, &lately).1, [Writable]);
    assert_eq!(
        check_failure(SECOND, &[(Part::Node(2), 10, 495)]),
        exempt(Exemption::DetectionTime)
    );
    assert_eq!(check_failure(SECOND, &[(Part::Node(2), 10, 480)]).1, [Writable]);
}

#[test]
fn nothing_holds_without_a_case_or_without_final_reads() {
    let unchecked = |observations: &Observations| {
        judge_guarantees(observations)
            .guarantees
            .values()
            .filter(|result| matches!(result, CheckResult::NotChecked { .. }))
            .count()
    };
    assert_eq!(unchecked(&Observations::default()), 5);
    let mut observations = run(
        KeyKind::Siblings,
        &[put(1, &[]), put(2, &[1]), put(3, &[1])],
        versions(&[2, 3]),
    );
    assert_eq!(unchecked(&observations), 0);
    observations.keys[0].final_reads.clear();
    assert_eq!(unchecked(&observations), 4);
}

/// Judges `writes` against disks that hold `held`.
fn stored(writes: &[Write], held: &[u64], change: impl FnOnce(&mut Observations)) -> crate::Verdict {
    let mut observations = run(KeyKind::Siblings, writes, versions(&[]));
    observations.keys[0].final_reads.clear();
    observations.keys[0].stored = Some(held.iter().map(|id| (WriteId(*id), 0)).collect());
    change(&mut observations);
    judge_guarantees(&observations).stored
}

fn lost(verdict: &crate::Verdict) -> Vec<u64> {
    verdict.lost.iter().map(|lost| lost.write.0).collect()
}

#[test]
fn the_disks_must_hold_each_write_or_one_that_has_seen_it() {
    let writes = [put(1, &[]), put(2, &[1]), put(3, &[1])];
    assert!(stored(&writes, &[2, 3], |_| {}).is_green());
    assert_eq!(lost(&stored(&writes, &[2], |_| {})), [3]);

    let destroyed = stored(&writes, &[2], |run| _ = run.destroyed.insert(WriteId(3)));
    assert_eq!(lost(&destroyed), [3], "an exemption does not make it less lost");
    let undone = stored(&writes, &[2], |run| run.rollbacks.push(3 * SECOND..=4 * SECOND));
    assert_eq!((lost(&undone), undone.writes.acked), (vec![], 2));
}

#[test]
fn a_tombstone_may_be_gone_only_with_what_it_has_deleted() {
    let writes = [put(1, &[]), write(2, Change::Delete, &[1], &[Acked])];
    assert!(stored(&writes, &[], |_| {}).is_green());

    let returned = stored(&writes, &[1], |_| {});
    assert_eq!((lost(&returned), returned.resurrected.len()), (vec![2], 1));
    let pruned = stored(&writes, &[1], |run| _ = run.forgotten.insert(WriteId(1)));
    assert!(pruned.is_green() && pruned.explained == 1);
}

#[test]
fn a_delete_that_no_node_has_applied_explains_no_loss() {
    let writes = [put(1, &[]), write(2, Change::Delete, &[1], &[Unknown])];
    assert!(stored(&writes, &[], |_| {}).is_green());

    let unapplied = stored(&writes, &[], |run| {
        _ = run.internals.get_or_insert_default().unapplied.insert(WriteId(2));
    });
    assert_eq!(lost(&unapplied), [1]);
}

#[test]
fn the_disks_hold_no_refused_write_and_no_sibling_that_another_has_seen() {
    let writes = [
        put(1, &[]),
        write(2, Change::Put, &[1], &[Unknown]),
        write(3, Change::Put, &[], &[Refused]),
    ];
    let verdict = stored(&writes, &[1, 2, 3], |_| {});
    let checks = Vec::from_iter(
        verdict
            .wrong_versions()
            .map(|found| (&found.check[..], found.write)),
    );
    assert_eq!(
        checks,
        [
            ("SiblingBound", Some(WriteId(1))),
            ("RefusedNotDone", Some(WriteId(3)))
        ]
    );
}

#[test]
fn no_write_is_lost_if_nothing_was_read() {
    let verdict = stored(&[put(1, &[])], &[], |run| run.keys[0].stored = None);
    assert_eq!((verdict.writes.acked, lost(&verdict)), (1, vec![]));
}
