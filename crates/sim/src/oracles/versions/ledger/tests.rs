use cartwheel_core::datatype::{DataType, Kind, Mutation, Op};
use cartwheel_core::id::RequestId;
use cartwheel_core::replica::Write;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Context, Pruning};

use super::*;
use crate::oracles::test_history::{TestHistory, dot, key, siblings, version};
use crate::run::{Observers, Simulator};
use crate::scenario::file::ScenarioFile;
use crate::world::disk::Disk;

#[test]
fn a_deleted_entry_may_be_written_again_only_by_a_retried_request() {
    let stays_deleted = |is_repeated| {
        let entry = entries::entry(3);
        let claims = Claims {
            absent: entry,
            ..Claims::default()
        };
        let account = Account {
            claims,
            written: entry,
            ..Account::default()
        };
        let mut oracle = LedgerOracle([(key(), account)].into());
        if is_repeated {
            oracle.on_unknown_outcome(&key());
        }
        let value = Value::Data(vec![3_u8].into());
        let after = siblings(&[Version {
            value: value.clone(),
            ..version(dot(1, 1), &[], 1)
        }]);
        let write = Write {
            request: RequestId(1),
            context: Context::EMPTY,
            value: value.into(),
            written_at: WallTime(1),
            expiry: Expiry::NEVER,
            was_forwarded: false,
            expiry_cutoff: None,
            read_counts: None,
            is_exact: false,
            condition: None,
            keeps_expiry: false,
        };
        let update = Update::Coordinate {
            write: write.into(),
            earlier_dot: None,
            new_actor: dot(1, 1).actor,
            continuous_since: 1,
            past_entries_max: 10,
            pruning: Pruning::Always,
            hint_home: None,
            policy: Policy::KeepSiblings,
            flaw: None,
            bytes_max: None,
            kept_ids: None,
            writer: None,
        };
        let history = TestHistory::new(3);
        oracle.on_update(
            &history.snapshot(0),
            &key(),
            &update,
            (&siblings(&[]), &after),
            &mut Findings::default(),
        );
        oracle.0[&key()].claims.absent == entry
    };
    assert!(stays_deleted(false));
    assert!(!stays_deleted(true));
}

#[test]
fn only_a_tombstone_that_the_last_write_has_not_seen_may_replace_it() {
    let must_stay = |value: Value, counter| {
        let mut account = Account {
            claims: Claims {
                latest: 1,
                ..Claims::default()
            },
            ..Account::default()
        };
        account.seen.insert(dot(1, 1));
        account.on_merge(&siblings(&[Version {
            value,
            ..version(dot(1, counter), &[], 1)
        }]));
        account.claims.latest == 1
    };
    assert!(!must_stay(Value::Tombstone, 2));
    assert!(must_stay(Value::Tombstone, 1));
    assert!(must_stay(Value::Data("old".into()), 2));
}

#[test]
fn only_a_late_update_with_a_ttl_may_make_permanent_entries_expire() {
    let first = entries::entry(1);
    let second = entries::entry(2);
    let must_stay = |expiring, repeated, covered| {
        let claims = Claims {
            present: second,
            ..Claims::default()
        };
        let mut account = Account {
            claims,
            expiring,
            repeated,
            ..Account::default()
        };
        let mut findings = Findings::default();
        account.on_expiring_update(covered, &mut findings);
        let is_claimed = account.claims.present == second;
        assert_eq!(findings.exemptions.is_empty(), is_claimed);
        is_claimed
    };
    assert!(!must_stay(first, first, first | second));
    assert!(must_stay(first, first, first), "the update did not see the entry");
    assert!(
        must_stay(first, 0, first | second),
        "the update was acknowledged in time"
    );
    assert!(must_stay(0, first, first | second), "the client asked for no TTL");
}

#[test]
fn a_removed_element_may_return_only_beside_an_expired_version() {
    let renewed = entries::foreign_export(Some(Kind::Set), 0, WallTime(1));
    let stays_removed = |expiry, removed| {
        let tombstone = Version {
            value: Value::Tombstone,
            expiry,
            ..version(dot(2, 1), &[], 2)
        };
        let stored = renewed.merge(&siblings(&[tombstone]), Policy::KeepSiblings);

        let mut account = Account::default();
        account.claims.absent = entries::entry(0);
        account.removed = removed;
        account.forget_expired_removes(&stored, &mut Findings::default());
        account.claims.absent != 0
    };
    let due = Expiry::after(WallTime(5), 1);
    assert!(stays_removed(Expiry::NEVER, entries::entry(0)));
    assert!(stays_removed(due, 0), "the entry was deleted with its key");
    assert!(!stays_removed(due, entries::entry(0)));
}

#[test]
fn pruning_excuses_only_the_entries_of_the_pruned_actor() {
    let mut account = Account::default();
    let entry_of = |node: u8| Version {
        value: Value::Data(vec![node].into()),
        ..version(dot(node.into(), 1), &[], node.into())
    };
    account.note_writers(&siblings(&[entry_of(1), entry_of(2)]));
    account.claims.absent = entries::entry(1) | entries::entry(2);
    let mut oracle = LedgerOracle([(key(), account)].into());
    oracle.on_pruned(&key(), &[dot(1, 1)]);

    let violations = |number| {
        let mut findings = Findings::default();
        oracle.0[&key()].check_absent(&key(), entries::entry(number), &mut findings);
        findings.violations(Invariant::NoResurrect).count
    };
    assert_eq!([violations(1), violations(2)], [0, 1]);
}

#[test]
fn after_a_loss_only_a_stored_tombstone_keeps_an_entry_deleted() {
    let value = Value::Data(vec![3_u8].into());
    let old = siblings(&[Version {
        value,
        ..version(dot(1, 1), &[], 1)
    }]);
    let deleted = siblings(&[Version {
        value: Value::Tombstone,
        ..version(dot(1, 2), &[dot(1, 1)], 2)
    }]);
    assert_eq!(
        entries_that_may_remain(&old, [&deleted].into_iter()),
        entries::entry(3)
    );
    assert_eq!(entries_that_may_remain(&deleted, [&old].into_iter()), 0);
}

#[test]
fn entries_that_vanish_without_a_fault_are_found() {
    let text = "name = 'ledger'\nabout = ''\nduration = '2s'\nsettle = '60s'\ncluster.nodes = 3
            [workload]\nledger_every = '100ms'\nregisters = { keys = 1, clients = 1, rate = 1 }";
    let scenario = ScenarioFile::parse("ledger", text).unwrap();
    for is_wiped in [false, true] {
        let mut simulator = Simulator::new(&scenario, 1, Observers::default());
        simulator.run();
        simulator
            .nodes
            .iter_mut()
            .filter(|_| is_wiped)
            .for_each(|process| process.disk = process.new_disk());
        let mut findings = Findings::default();
        simulator.inform(|oracle, snapshot| oracle.checks.ledger.finish(snapshot, usize::MAX, &mut findings));
        assert_eq!(findings.examples(Invariant::DurableAck).is_empty(), !is_wiped);
    }
}

#[test]
fn a_fault_excuses_a_replaced_entry_only_if_it_was_imported() {
    let entry = entries::entry(3);
    let value = Value::Data(vec![3_u8].into());
    let old = siblings(&[Version {
        value,
        ..version(dot(1, 1), &[], 1)
    }]);
    let deleted = siblings(&[Version {
        value: Value::Tombstone,
        ..version(dot(1, 2), &[dot(1, 1)], 2)
    }]);
    assert_eq!(entries_that_must_remain(&[&old, &deleted], entry), 0);
    assert_eq!(entries_that_must_remain(&[&old, &deleted], 0), entry);
    assert_eq!(entries_that_must_remain(&[&old], entry), entry);
}

#[test]
fn the_copy_on_a_members_outdated_disk_must_remain() {
    crate::oracles::test_history::with_running_cluster(|snapshot| {
        let key = snapshot
            .disks()
            .flat_map(Disk::keys)
            .next()
            .expect("a key was written");
        let all = snapshot.statuses().map(|status| status.node()).collect();
        let usable = snapshot.usable_copies(key, &all);
        assert!(!usable.is_empty());
        assert_eq!(usable, Vec::from_iter(snapshot.readable_copies(key)));
    });
}

#[test]
fn an_entry_may_count_twice_only_if_it_was_both_undeleted_and_revived() {
    let account = Account {
        imported: 0b1111,
        undeleted: 0b1101,
        revived: 0b1110,
        ..Account::default()
    };
    assert_eq!(account.revived_beside_undelete(), 0b1100);
}

#[test]
fn a_retry_may_count_twice_only_if_it_was_applied_apart_and_its_id_was_displaced() {
    let all = 0b1111;
    let account = Account {
        applied: all,
        repeated: 0b1110,
        applied_apart: 0b1101,
        ..Account::default()
    };
    assert_eq!(account.forgotten_retries(1), 0b0100);
    assert_eq!(account.forgotten_retries(2), 0);
}

#[test]
fn a_delete_replaces_an_entry_that_its_read_counted_twice_but_no_other() {
    let shown = entries::entry(1);
    let other = entries::entry(2);
    let mutation = Mutation {
        op: Op::Counter(2 * shown as i64),
        context: None,
    };
    let mut counter = DataType::new(Kind::Counter);
    counter.apply(&mutation, dot(1, 1), RequestId(1)).unwrap();
    let read = Answer {
        siblings: siblings(&[Version {
            value: Value::DataType(counter.into()),
            ..version(dot(1, 1), &[], 1)
        }]),
        seen: None,
        dot: None,
        by: Vec::new(),
    };

    let mut account = Account::default();
    account.claims.present = entries::entry(0) | shown | other;
    account.replace_shown(&read, &read.context().0, true);
    assert_eq!(account.claims.present, entries::entry(0) | other);
}

#[test]
fn only_a_delete_that_was_never_reaped_may_outlast_an_import_that_missed_it() {
    let tombstone = siblings(&[version(dot(1, 2), &[dot(1, 1)], 2)]);
    let nothing = Siblings::default();
    let must_keep = |was_reaped, read, copy| {
        let account = Account {
            was_reaped,
            ..Account::default()
        };
        account.must_keep_import(read, true, &[copy])
    };

    assert!(!must_keep(false, &nothing, &tombstone));
    assert!(must_keep(true, &nothing, &tombstone));
    assert!(must_keep(false, &tombstone, &tombstone));
    assert!(must_keep(false, &nothing, &nothing));
}
