//! An example of each rule of the specification, with the closest reading that it rejects.

use cartwheel_spec::{Action, Change, History, Id, Reading, Write};

const NOW: u64 = 100;

fn write(history: &mut History, action: Action, after: &[Id], adapt: impl FnOnce(&mut Write)) -> Id {
    let number = history.writes().len() as u64;
    let mut write = Write::new(number.into(), action, number).after(after.iter().copied().collect());
    adapt(&mut write);
    history.push(write)
}

fn change(history: &mut History, change: Change, after: &[Id], expires: Option<u64>) -> Id {
    write(history, Action::Change(Vec::new(), change), after, |write| {
        write.expires = expires;
    })
}

fn allows(history: &History, elements: &[&str], sum: i128) -> bool {
    let mut reading = Reading::default();
    let content = reading.parts.entry(Vec::new()).or_default();
    content.elements.extend(elements.iter().map(ToString::to_string));
    content.sum = sum;
    history.check(&reading, &(NOW..=NOW)).is_empty()
}

fn allows_values(history: &History, names: &[u128]) -> bool {
    history
        .check(&Reading::of_values(names.iter().copied()), &(NOW..=NOW))
        .is_empty()
}

#[test]
fn an_add_wins_over_a_remove_that_has_not_seen_it() {
    let history = &mut History::default();
    let first = change(history, Change::Add("milk".into()), &[], None);
    change(history, Change::Remove("milk".into()), &[first], None);
    assert!(allows(history, &[], 0) && !allows(history, &["milk"], 0));
    change(history, Change::Add("milk".into()), &[first], None);
    assert!(allows(history, &["milk"], 0) && !allows(history, &[], 0));
}

#[test]
fn a_deleted_count_does_not_return_with_a_change_that_has_missed_the_delete() {
    let history = &mut History::default();
    let first = change(history, Change::Count(1), &[], None);
    let delete = write(history, Action::Delete, &[first], |_| {});
    change(history, Change::Count(10), &[first, delete], None);
    assert!(allows(history, &[], 10) && !allows(history, &[], 11));
    change(history, Change::Count(100), &[first], None);
    assert!(allows(history, &[], 110) && !allows(history, &[], 111));
}

#[test]
fn a_count_may_outlive_a_delete_only_if_it_had_expired_for_that_delete() {
    for (is_renewed_for_delete, may_return) in [(false, true), (true, false)] {
        let history = &mut History::default();
        let first = change(history, Change::Count(1), &[], Some(5));
        let renewal = change(history, Change::Count(10), &[first], None);
        change(history, Change::Count(100), &[first, renewal], None);
        let seen = [first, renewal];
        let seen = &seen[..1 + usize::from(is_renewed_for_delete)];
        write(history, Action::Delete, seen, |write| write.times = 50..=50);

        let unseen = if is_renewed_for_delete { 100 } else { 110 };
        assert_eq!(allows(history, &[], unseen + 1), may_return);
    }
}

#[test]
fn a_deleted_grow_only_element_returns_only_if_it_is_added_again() {
    let history = &mut History::default();
    let first = change(history, Change::Grow("milk".into()), &[], None);
    write(history, Action::Delete, &[first], |_| {});
    change(history, Change::Grow("tea".into()), &[first], None);
    assert!(allows(history, &["tea"], 0) && !allows(history, &["milk", "tea"], 0));
    change(history, Change::Grow("milk".into()), &[first], None);
    assert!(allows(history, &["milk", "tea"], 0) && !allows(history, &["tea"], 0));
}

#[test]
fn a_renewal_undoes_only_a_remove_that_has_expired_or_has_followed_an_expiry() {
    let remove = Action::Change(Vec::new(), Change::Remove("milk".into()));
    // The renewal is at time 1, and the remove at time 2.
    for (action, add_expires, remove_expires, may_return) in [
        (remove.clone(), 3, Some(NOW), true),
        (remove.clone(), 2, None, true),
        (remove, 3, Some(NOW + 1), false),
        (Action::Put, 2, Some(NOW), false),
    ] {
        let history = &mut History::default();
        let first = change(history, Change::Add("milk".into()), &[], Some(add_expires));
        change(history, Change::Add("tea".into()), &[first], None);
        write(history, action, &[first], |write| write.expires = remove_expires);
        assert!(allows(history, &["tea"], 0));
        assert_eq!(allows(history, &["milk", "tea"], 0), may_return);
    }
}

#[test]
fn a_register_shows_the_later_of_concurrent_assignments() {
    let history = &mut History::default();
    for value in ["second", "third"] {
        change(history, Change::Assign(value.into()), &[], None);
    }
    assert!(allows(history, &["third"], 0));
    assert!(!allows(history, &["second"], 0) && !allows(history, &[], 0));
}

#[test]
fn a_data_type_lives_on_only_if_it_is_changed_in_time() {
    for (first_expires, sum) in [(1, 10), (2, 11)] {
        let history = &mut History::default();
        let first = change(history, Change::Count(1), &[], Some(first_expires));
        change(history, Change::Count(10), &[first], None);
        assert!(allows(history, &[], sum) && !allows(history, &[], 21 - sum));
    }
}

#[test]
fn a_data_type_outlives_its_last_change_only_if_that_may_not_have_taken_effect() {
    for is_certain in [false, true] {
        let history = &mut History::default();
        let first = change(history, Change::Count(1), &[], None);
        write(
            history,
            Action::Change(Vec::new(), Change::Count(10)),
            &[first],
            |write| {
                write.expires = Some(NOW / 2);
                write.is_certain = is_certain;
            },
        );
        assert_eq!(allows(history, &[], 1), !is_certain);
        assert!(allows(history, &[], 0) && !allows(history, &[], 11));
    }
}

#[test]
fn a_bucket_with_one_value_shows_the_latest() {
    let history = &mut History::default();
    write(history, Action::Put, &[], |_| {});
    write(history, Action::Put, &[], |_| {});
    assert!(allows_values(history, &[0, 1]) && !allows_values(history, &[1]));
    history.has_one_value = true;
    assert!(allows_values(history, &[1]) && !allows_values(history, &[0]));
}

#[test]
fn only_a_numbered_retry_supersedes_its_first_attempt() {
    for attempt in [0, 1] {
        let history = &mut History::default();
        history.receipts_remembered = 0;
        write(history, Action::Put, &[], |_| {});
        let retry = write(history, Action::Put, &[], |write| {
            write.name = 0;
            write.attempt = attempt;
        });
        write(history, Action::Delete, &[retry], |_| {});
        assert_eq!(allows_values(history, &[0]), attempt == 0);
    }
}

#[test]
fn a_deleted_put_returns_with_its_retry_only_if_later_writes_may_have_displaced_its_receipt() {
    for (others, may_return) in [(1, false), (2, true)] {
        let history = &mut History::default();
        history.receipts_remembered = 2;
        let mut seen = vec![write(history, Action::Put, &[], |_| {})];
        for _ in 0..others {
            seen.push(write(history, Action::Put, &seen, |_| {}));
        }
        write(history, Action::Delete, &seen, |_| {});
        write(history, Action::Put, &[], |write| {
            write.name = 0;
            write.attempt = 1;
        });
        assert!(allows_values(history, &[]));
        assert_eq!(allows_values(history, &[0]), may_return);
    }
}

#[test]
fn a_numbered_retry_restores_an_element_only_if_it_has_missed_a_remove_that_is_no_delete() {
    let remove = Action::Change(Vec::new(), Change::Remove("milk".into()));
    for (removal, is_known, attempt, may_return) in [
        (&remove, true, 1, false),
        (&remove, true, 0, true),
        (&remove, false, 1, true),
        (&Action::Delete, false, 1, false),
    ] {
        let history = &mut History::default();
        let first = change(history, Change::Add("milk".into()), &[], None);
        let removal = write(history, removal.clone(), &[first], |_| {});
        let action = history.writes()[first].action.clone();
        let base = if is_known {
            vec![first, removal]
        } else {
            Vec::new()
        };
        write(history, action, &base, |write| {
            write.name = 0;
            write.attempt = attempt;
        });
        assert!(allows(history, &[], 0));
        assert_eq!(allows(history, &["milk"], 0), may_return);
    }
}

#[test]
fn an_increment_counts_twice_only_if_its_name_may_be_forgotten() {
    for (attempt, others, may_count_twice) in [(0, 1, false), (0, 2, true), (1, 2, false)] {
        let history = &mut History::default();
        history.names_remembered = 2;
        change(history, Change::Count(1), &[], None);
        let retry = write(
            history,
            Action::Change(Vec::new(), Change::Count(1)),
            &[],
            |write| {
                write.name = 0;
                write.attempt = attempt;
            },
        );
        for _ in 0..others {
            change(history, Change::Count(0), &[retry], None);
        }
        assert!(allows(history, &[], 1) && !allows(history, &[], 0));
        assert_eq!(allows(history, &[], 2), may_count_twice);
    }
}

#[test]
fn a_node_that_has_both_attempts_may_forget_them_only_while_it_lacks_a_change_that_revives_the_first() {
    enum Revival {
        None,
        Known,
        Missed,
    }

    for (revival, retries, may_count_twice) in [
        (Revival::Missed, 2, true),
        (Revival::Missed, 1, false),
        (Revival::Known, 2, false),
        (Revival::None, 2, false),
    ] {
        let history = &mut History::default();
        history.names_remembered = 2;
        history.retries_remembered = 2;
        let count = |amount| Action::Change(Vec::new(), Change::Count(amount));
        let first = write(history, count(1), &[], |_| {});
        let retry = write(history, count(1), &[], |write| {
            write.name = 0;
            write.attempt = 1;
        });

        let mut known = vec![first, retry];
        match revival {
            Revival::None => {}
            Revival::Known => known.push(write(history, count(0), &[first], |_| {})),
            Revival::Missed => _ = write(history, count(0), &[first], |_| {}),
        }
        for number in 0..2 {
            let attempt = u32::from(number < retries);
            known.push(write(history, count(0), &known, |write| write.attempt = attempt));
        }

        assert!(allows(history, &[], 1));
        assert_eq!(allows(history, &[], 2), may_count_twice);
    }
}

#[test]
fn a_removed_attempt_counts_beside_its_retry_only_if_it_comes_back_after_the_retry_is_forgotten() {
    for (is_removed, others, may_count_twice) in [(true, 3, true), (true, 0, false), (false, 3, false)] {
        let history = &mut History::default();
        history.names_remembered = 3;
        let count = |amount| Action::Change(Vec::new(), Change::Count(amount));
        let first = write(history, count(1), &[], |_| {});
        let retry = write(history, count(1), &[], |write| write.name = 0);

        let mut known = vec![first, retry];
        if is_removed {
            known.push(write(history, Action::Delete, &[first], |_| {}));
        }
        for _ in 0..others {
            known.push(write(history, count(0), &known, |_| {}));
        }
        write(history, count(0), &[first], |_| {});

        assert!(allows(history, &[], 1));
        assert_eq!(allows(history, &[], 2), may_count_twice);
    }
}

#[test]
fn a_removed_retry_takes_its_first_attempt_along_unless_another_change_has_built_on_that() {
    for (attempt, is_built_on, may_return) in [(1, false, false), (0, false, true), (1, true, true)] {
        let history = &mut History::default();
        let first = change(history, Change::Add("milk".into()), &[], None);
        let action = history.writes()[first].action.clone();
        let retry = write(history, action, &[], |write| {
            write.name = 0;
            write.attempt = attempt;
        });
        change(history, Change::Remove("milk".into()), &[retry], None);
        change(
            history,
            Change::Add("tea".into()),
            &[if is_built_on { first } else { retry }],
            None,
        );
        assert_eq!(allows(history, &["milk", "tea"], 0), may_return);
    }
}

#[test]
fn a_retried_assignment_must_stay_although_its_first_attempt_may_be_withdrawn() {
    let history = &mut History::default();
    for attempt in [0, 1] {
        let action = Action::Change(Vec::new(), Change::Assign("milk".into()));
        write(history, action, &[], |write| {
            write.name = 0;
            write.attempt = attempt;
        });
    }
    assert!(allows(history, &["milk"], 0));
    assert!(!allows(history, &[], 0));
}

#[test]
fn only_a_change_that_certainly_took_effect_must_renew_a_value() {
    for is_certain in [true, false] {
        let history = &mut History::default();
        let first = change(history, Change::Count(1), &[], Some(2));
        let renewal = Action::Change(Vec::new(), Change::Count(0));
        write(history, renewal, &[first], |write| write.is_certain = is_certain);
        assert!(allows(history, &[], 1));
        assert_eq!(allows(history, &[], 0), !is_certain);
    }
}

#[test]
fn each_change_of_a_write_has_its_own_fate() {
    let history = &mut History::default();
    let adds = ["milk", "tea"].map(|element| (Vec::new(), Change::Add(element.into())));
    let both = write(history, Action::Changes(adds.into()), &[], |_| {});
    change(history, Change::Remove("milk".into()), &[both], None);
    assert!(allows(history, &["tea"], 0));
    assert!(!allows(history, &["milk", "tea"], 0) && !allows(history, &[], 0));
}

#[test]
fn an_assignment_may_lose_to_an_older_one_only_if_a_retry_can_take_its_place() {
    let history = &mut History::default();
    let mut assign = |name, text: &str, at, attempt| {
        let mut write = Write::new(name, Action::Change(Vec::new(), Change::Assign(text.into())), at);
        write.attempt = attempt;
        history.push(write);
        allows(history, &["old"], 0)
    };
    assert!(assign(1, "old", 50, 0));
    assert!(!assign(2, "new", 90, 0));
    // A coordinator with a slow clock gives the retry an earlier time.
    assert!(assign(2, "new", 10, 1));
    assert!(!assign(2, "new", 95, 2));
}

#[test]
fn requests_that_missed_an_increment_displace_it_only_once_a_change_has_them_all() {
    for (others, meets, may_count_again) in [(2, true, true), (1, true, false), (2, false, false)] {
        let history = &mut History::default();
        history.names_remembered = 3;
        let first = change(history, Change::Count(1), &[], None);
        let mut base = Vec::new();
        for _ in 0..others {
            base.push(change(history, Change::Count(10), &base, None));
        }
        base.extend(meets.then_some(first));
        change(history, Change::Count(100), &base, None);
        let retry = write(
            history,
            Action::Change(Vec::new(), Change::Count(1)),
            &[],
            |write| write.name = 0,
        );
        assert_eq!(
            history.may_count_again(retry),
            may_count_again,
            "{others} {meets}"
        );
    }
}
