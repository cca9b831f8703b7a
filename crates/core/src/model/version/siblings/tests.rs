use super::*;
use crate::model::id::{NodeId, StoreId};
use crate::model::version::Expiry;

const A: Actor = Actor {
    node: NodeId(1),
    store: StoreId(1),
    boot: 1,
    sequence: 1,
};
const B: Actor = Actor {
    node: NodeId(2),
    store: StoreId(1),
    boot: 1,
    sequence: 1,
};

/// Creates the version with the dot `counter` of `actor`, written by a client that had read the dots in
/// `seen`.
fn write(actor: Actor, counter: u64, written_at: u64, seen: &[Dot]) -> Version {
    let mut past = VersionVector::EMPTY;
    seen.iter().for_each(|dot| past.insert(*dot));
    Version {
        dot: Dot { actor, counter },
        past,
        request: RequestId(u128::from(counter) << 64 | u128::from(actor.node.0)),
        written_at: WallTime(written_at),
        value: Value::Data(Bytes::from_static(b"milk")),
        expiry: Expiry::NEVER,
        removed: Default::default(),
    }
}

fn state<'a>(versions: impl IntoIterator<Item = &'a Version>) -> Siblings {
    Siblings::from_versions(versions.into_iter().cloned().collect())
}

fn dots(state: &Siblings) -> Vec<(u64, u64)> {
    state
        .versions()
        .iter()
        .map(|version| (version.dot.actor.node.0, version.dot.counter))
        .collect()
}

#[test]
fn a_merge_that_drops_the_tombstone_of_an_attempt_keeps_what_that_had_replaced() {
    let replaced = write(A, 1, 0, &[]);
    let attempt = write(A, 2, 1, &[replaced.dot]);
    let mut successor = write(B, 1, 2, &[]);
    successor.past = Context::EMPTY.with_attempt(attempt.request, 1).0;
    let with_tombstone = state([&attempt]).merge(&state([&successor]), Policy::OneValue);
    assert_eq!(dots(&with_tombstone), [(1, 2), (2, 1)]);

    // On another replica, the successor has taken over the history of a version that it replaced.
    successor.past.insert(replaced.dot);
    let without = state([&successor]);
    assert_eq!(with_tombstone.merge(&without, Policy::OneValue), without);
    assert_eq!(without.merge(&with_tombstone, Policy::OneValue), without);
}

const LAST_WRITE_WINS: [Policy; 2] = [Policy::LastWriteWins, Policy::LastWriteWinsFirstOfEquals];

#[test]
fn received_versions_are_sorted_and_superseded_ones_are_dropped() {
    let first = write(A, 1, 0, &[]);
    let second = write(A, 2, 0, &[first.dot]);
    let other = write(B, 1, 0, &[]);
    let received = state([&other, &second, &first, &second]);
    assert_eq!(dots(&received), [(1, 2), (2, 1)]);
    assert_eq!(received, state([&second, &other]));
    assert_eq!(received.by_request(other.request), Some(&other));
    assert_eq!(received.by_request(first.request), None);
}

#[test]
fn the_policy_selects_the_versions_for_the_client_but_the_context_covers_all() {
    let early = write(B, 1, 5, &[]);
    let late = write(A, 1, 9, &[]);
    let both = state([&early, &late]);
    let three = state([&early, &late, &write(B, 2, 7, &[])]);
    assert_eq!(dots(&both.visible(Policy::KeepSiblings)), [(1, 1), (2, 1)]);
    for policy in [
        Policy::OneValue,
        Policy::LastWriteWins,
        Policy::LastWriteWinsFirstOfEquals,
    ] {
        assert_eq!(dots(&both.visible(policy)), [(1, 1)], "{policy:?}");
        assert_eq!(dots(&three.visible(policy)), [(1, 1)], "{policy:?}");
        assert_eq!(dots(&state([&early]).visible(policy)), [(2, 1)], "{policy:?}");
        assert!(Siblings::default().visible(policy).is_empty());
    }
    let Context(seen) = both.context();
    assert!(seen.contains(early.dot) && seen.contains(late.dot));
}

#[test]
fn a_delete_is_a_version_without_a_value() {
    let put = write(A, 1, 0, &[]);
    let delete = Version {
        value: Value::Tombstone,
        ..write(B, 1, 0, &[])
    };
    assert_eq!(state([&put, &write(B, 2, 0, &[])]).value_bytes(), 8);
    let both = state([&put, &delete]);
    assert!(both.is_found() && both.value_bytes() == 4);
    let deleted = state([&delete]);
    assert!(!deleted.is_empty() && !deleted.is_found() && deleted.value_bytes() == 0);
    assert!(Siblings::default().is_empty() && !Siblings::default().is_found());
}

#[test]
fn the_highest_count_of_an_actor_is_found_in_dots_and_in_histories() {
    let first = write(A, 3, 0, &[]);
    let other = write(B, 2, 0, &[]);
    let after = write(B, 3, 0, &[first.dot, other.dot]);
    assert_eq!(state([&first, &other]).counter(A), 3);
    assert_eq!((state([&after]).counter(A), state([&after]).counter(B)), (3, 3));
    assert_eq!(state([&first]).counter(B), 0);
}

#[test]
fn a_digest_depends_on_the_dots_and_nothing_else() {
    let version = write(A, 1, 0, &[]);
    let digest = |actor, counter| state([&write(actor, counter, 0, &[])]).digest();
    assert_eq!(
        state([&Version {
            value: Value::Tombstone,
            ..version
        }])
        .digest(),
        digest(A, 1)
    );
    let others = [
        (B, 1),
        (A, 2),
        (Actor { boot: 2, ..A }, 1),
        (Actor { sequence: 2, ..A }, 1),
        (
            Actor {
                store: StoreId(2),
                ..A
            },
            1,
        ),
    ];
    others
        .iter()
        .for_each(|(actor, counter)| assert_ne!(digest(*actor, *counter), digest(A, 1)));
}

/// `is_same_set` is a faster way to compare digests.
#[test]
fn states_are_the_same_set_exactly_if_their_digests_are_equal() {
    let first = write(A, 1, 0, &[]);
    let other = write(B, 1, 0, &[]);
    let delete = Version {
        value: Value::Tombstone,
        ..first.clone()
    };
    let states = [&[][..], &[&first], &[&other], &[&first, &other], &[&delete]]
        .map(|versions| state(versions.iter().copied()));
    for (i, one) in states.iter().enumerate() {
        for (j, another) in states.iter().enumerate() {
            assert_eq!(
                one.is_same_set(another),
                one.digest() == another.digest(),
                "{i} and {j}"
            );
        }
        let copy = Siblings::from_versions(one.versions().to_vec());
        assert!(one.is_same_set(&copy), "{i}");
    }
}

#[test]
fn a_write_replaces_the_versions_in_its_history_and_becomes_a_sibling_of_the_others() {
    let seen = write(A, 1, 0, &[]);
    let unseen = write(B, 1, 0, &[]);
    let before = state([&seen, &unseen]);
    let after = before.with(write(A, 2, 0, &[seen.dot]), Policy::KeepSiblings);
    assert_eq!(dots(&after), [(1, 2), (2, 1)]);
}

/// States can be large, so a merge copies them only if something changes.
#[test]
fn a_merge_does_not_copy_a_state_that_it_does_not_change() {
    let first = write(A, 1, 0, &[]);
    let other = write(B, 1, 0, &[]);
    let both = state([&first, &other]);
    for known in [both.clone(), state([&first]), Siblings::default()] {
        assert!(Arc::ptr_eq(&both.merge(&known, Policy::KeepSiblings).0, &both.0));
    }
    assert!(Arc::ptr_eq(
        &Siblings::default().merge(&both, Policy::KeepSiblings).0,
        &both.0
    ));
    assert!(Arc::ptr_eq(&both.visible(Policy::KeepSiblings).0, &both.0));
    let one = state([&first]);
    assert!(Arc::ptr_eq(&one.visible(Policy::OneValue).0, &one.0));
    let after = state([&write(A, 2, 0, &[first.dot])]);
    assert!(
        Arc::ptr_eq(&one.merge(&after, Policy::KeepSiblings).0, &after.0),
        "it replaces all"
    );
}

#[test]
fn the_later_time_wins_in_any_order_and_the_higher_dot_breaks_ties() {
    let early = write(B, 1, 5, &[]);
    let late = write(A, 1, 9, &[]);
    for policy in LAST_WRITE_WINS {
        for (mine, theirs) in [(&early, &late), (&late, &early)] {
            let merged = state([mine]).merge(&state([theirs]), policy);
            assert_eq!(dots(&merged), [(1, 1)], "{policy:?}");
        }
    }
    let low = write(A, 1, 5, &[]);
    let high = write(B, 1, 5, &[]);
    let merged =
        |mine: &Version, theirs: &Version, policy| dots(&state([mine]).merge(&state([theirs]), policy));
    assert_eq!(merged(&low, &high, Policy::LastWriteWins), [(2, 1)]);
    assert_eq!(merged(&high, &low, Policy::LastWriteWins), [(2, 1)]);
    assert_eq!(merged(&low, &high, Policy::LastWriteWinsFirstOfEquals), [(1, 1)]);
    assert_eq!(merged(&high, &low, Policy::LastWriteWinsFirstOfEquals), [(2, 1)]);
}

/// The policy of a bucket can change from keeping siblings to last-write-wins.
#[test]
fn existing_siblings_are_reduced_to_the_latest_at_the_next_merge() {
    let both = state([&write(A, 1, 5, &[]), &write(B, 1, 7, &[])]);
    for policy in LAST_WRITE_WINS {
        assert_eq!(
            dots(&both.merge(&state([&write(A, 2, 6, &[])]), policy)),
            [(2, 1)]
        );
        assert_eq!(
            both.merge(&Siblings::default(), policy),
            both,
            "nothing was merged"
        );
        assert_eq!(both.merge(&both.clone(), policy), both, "nothing was merged");
    }
}

#[test]
fn pruning_a_state_changes_only_its_histories() {
    let seen: Vec<Dot> = (0..4)
        .map(|sequence| Dot {
            actor: Actor { sequence, ..A },
            counter: 1,
        })
        .collect();
    let cut = state([&write(B, 1, 0, &seen), &write(B, 2, 0, &[])]).pruned(2);
    assert_eq!(dots(&cut), [(2, 1), (2, 2)]);
    let kept = seen.iter().filter(|dot| cut.versions()[0].past.contains(**dot));
    assert_eq!(kept.count(), 2);
}

#[test]
fn what_a_tombstone_has_hidden_does_not_return_when_the_tombstone_is_replaced() {
    let hidden = write(A, 1, 5, &[]);
    let delete = Version {
        value: Value::Tombstone,
        ..write(B, 1, 9, &[])
    };
    let deleted = state([&hidden, &delete]).without_values_behind_tombstone(Policy::OneValue);
    let replaced = deleted.merge(&state([&write(B, 2, 11, &[delete.dot])]), Policy::OneValue);
    assert_eq!(
        dots(&replaced.merge(&state([&hidden]), Policy::OneValue)),
        [(2, 2)]
    );
}
