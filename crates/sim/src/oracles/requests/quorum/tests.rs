use std::ops::RangeInclusive;

use cartwheel_core::time::WallTime;

use super::*;
use crate::oracles::evidence::losses::Losses;
use crate::oracles::requests::quorum::needs::QuorumNeeds;
use crate::oracles::test_history::{dot, key, siblings, version};

const HOMES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

fn needs(total: usize, homes: usize, sloppy: bool) -> QuorumNeeds {
    QuorumNeeds {
        n: 3,
        total,
        homes,
        sloppy,
    }
}

#[test]
fn a_quorum_is_never_larger_than_the_number_of_homes() {
    let needs_for = |n| needs::quorum_needs(n, Quorum::Default, Quorum::Count(2), Quorum::All, true);
    assert_eq!((needs_for(3).total, needs_for(3).homes), (2, 3));
    assert_eq!((needs_for(1).total, needs_for(1).homes), (1, 1));
}

fn problem(needs: QuorumNeeds, by: &[u64]) -> Option<String> {
    let by: Vec<NodeId> = by.iter().copied().map(NodeId).collect();
    find_quorum_problem(needs, &HOMES, &by)
}

#[test]
fn each_node_counts_once_and_fallbacks_do_not_count_as_homes() {
    assert_eq!(problem(needs(2, 0, true), &[1, 4]), None);
    assert_eq!(
        problem(needs(2, 0, true), &[1, 1]).unwrap(),
        "n1 is counted twice"
    );
    assert_eq!(
        problem(needs(2, 0, true), &[1]).unwrap(),
        "the request needs 2 nodes"
    );
    assert_eq!(
        problem(needs(2, 2, true), &[1, 4]).unwrap(),
        "the request needs 2 homes, not 1"
    );
    assert_eq!(
        problem(needs(2, 0, false), &[1, 4]).unwrap(),
        "one of them is not a home of the key"
    );
}

const NOW: RangeInclusive<WallTime> = WallTime(10)..=WallTime(20);

fn get(notfound_ok: bool, answers: &[(u64, &Siblings)]) -> PendingGet {
    let answers = answers
        .iter()
        .map(|(node, held)| (NodeId(*node), (*held).clone()))
        .collect();
    let needs = needs(2, 0, true);
    let digests = Vec::new();
    PendingGet {
        at_ns: 0,
        timeout_ns: 1_000,
        ring: Default::default(),
        fewest_homes: None,
        key: key(),
        needs,
        notfound_ok,
        answers,
        digests,
        recovering: Vec::new(),
        failed: Vec::new(),
        hinted: Vec::new(),
        basic_quorum: false,
        condition: None,
        value: None,
        retried: None,
    }
}

fn read(get: &PendingGet, siblings: &Siblings, by: &[u64]) -> Option<String> {
    let by = by.iter().copied().map(NodeId).collect();
    find_get_problem(
        &Losses::default(),
        &Truth::default(),
        get,
        &HOMES,
        &Answer {
            siblings: siblings.clone(),
            seen: None,
            dot: None,
            by,
        },
        false,
    )
}

#[test]
fn a_get_must_contain_what_the_listed_nodes_returned() {
    let old = siblings(&[version(dot(1, 1), &[], 1)]);
    let none = Siblings::default();
    let new = siblings(&[version(dot(1, 2), &[dot(1, 1)], 2)]);
    let both = get(true, &[(1, &old), (2, &new)]);
    assert_eq!(read(&both, &new, &[1, 2]), None);
    let hidden = "n2 has sent no reply that the response contains";
    assert_eq!(read(&both, &old, &[1, 2]).unwrap(), hidden);
    let mut one = get(true, &[(1, &new)]);
    one.digests.push((NodeId(2), old.digest()));
    assert_eq!(
        read(&one, &new, &[1, 2]).unwrap(),
        hidden,
        "no node has sent the state with this digest"
    );
    one.digests.push((NodeId(2), new.digest()));
    assert_eq!(read(&one, &new, &[1, 2]), None);
    let invented = get(true, &[(1, &none), (2, &none)]);
    assert_eq!(
        read(&invented, &old, &[1, 2]).unwrap(),
        "no node has sent it n1.1.1:1"
    );
}

#[test]
fn a_recovering_home_counts_only_beside_an_intact_one_and_not_towards_pr() {
    let none = Siblings::default();
    let mut get = get(true, &[(1, &none)]);
    get.recovering = vec![NodeId(2), NodeId(3)];
    assert_eq!(read(&get, &none, &[1, 2]), None);
    assert!(read(&get, &none, &[2, 3]).is_some());

    get.needs = needs(2, 2, true);
    assert!(read(&get, &none, &[1, 2]).is_some());
}

#[test]
fn a_response_may_lack_a_state_only_if_its_node_has_also_said_that_it_is_recovering() {
    let none = Siblings::default();
    let held = siblings(&[version(dot(2, 1), &[], 1)]);
    let mut get = get(true, &[(1, &none), (2, &held)]);
    assert!(read(&get, &none, &[1, 2]).is_some());

    get.recovering = vec![NodeId(2), NodeId(3)];
    assert_eq!(read(&get, &none, &[1, 2]), None);
    assert!(read(&get, &none, &[2, 3]).is_some());
}

#[test]
fn a_single_value_may_be_earlier_only_than_superseded_replies() {
    let shown = version(dot(1, 1), &[], 1);
    let mut later = version(dot(2, 1), &[], 2);
    later.written_at.0 += 1;
    let problem = |past_of_hidden: &[_]| {
        let both = siblings(&[shown.clone(), version(dot(3, 1), past_of_hidden, 3)]);
        let get = get(true, &[(1, &both), (2, &siblings(std::slice::from_ref(&later)))]);
        let siblings = siblings(std::slice::from_ref(&shown));
        let answer = Answer {
            siblings,
            seen: None,
            dot: None,
            by: HOMES[..2].to_vec(),
        };
        find_get_problem(&Losses::default(), &Truth::default(), &get, &HOMES, &answer, true)
    };
    assert_eq!(problem(&[later.dot]), None);
    assert_eq!(
        problem(&[]).unwrap(),
        "n2 has sent no reply that the response contains"
    );
}

#[test]
fn the_response_to_a_put_must_contain_the_write() {
    let state = siblings(&[version(dot(1, 2), &[dot(1, 1)], 2)]);
    let problem = |dot| find_missing_write(&Truth::default(), RequestId(1), dot, &state);
    assert_eq!((problem(dot(1, 2)), problem(dot(1, 1))), (None, None));
    assert_eq!(
        problem(dot(2, 1)).unwrap(),
        "the response has neither this write nor a later one"
    );
}

#[test]
fn the_response_to_a_put_may_contain_the_successor_of_another_attempt_but_not_of_another_request() {
    use cartwheel_core::version::{Context, Version};

    let state = siblings(&[Version {
        past: Context::EMPTY.with_attempt(RequestId(1), 1).0,
        ..version(dot(1, 1), &[], 3)
    }]);
    let problem = |request| find_missing_write(&Truth::default(), RequestId(request), dot(2, 1), &state);
    assert!(problem(1).is_none());
    assert!(problem(2).is_some());
}

#[test]
fn an_empty_reply_of_a_fallback_counts_only_with_a_home_or_a_copy() {
    let some = siblings(&[version(dot(1, 1), &[], 1)]);
    let none = Siblings::default();
    let stand_in = get(true, &[(1, &some), (4, &none)]);
    assert_eq!(read(&stand_in, &some, &[1, 4]), None);
    assert!(read(&get(true, &[(4, &none), (5, &none)]), &none, &[4, 5]).is_some());
    let home = get(true, &[(1, &some), (2, &none)]);
    assert_eq!(read(&home, &some, &[1, 2]), None);
    let strict = get(false, &[(1, &some), (2, &none)]);
    assert!(read(&strict, &some, &[1, 2]).is_some(), "notfound_ok is off");
    assert_eq!(
        read(&get(false, &[(1, &none)]), &none, &[]),
        None,
        "no home has the key"
    );
}

#[test]
fn not_found_needs_all_available_homes_or_a_basic_quorum() {
    let none = Siblings::default();
    let is_early =
        |get: &PendingGet, w, silent: &[NodeId]| get.find_early_not_found(NodeId(1), w, silent).is_some();

    let mut two = get(false, &[(1, &none), (2, &none)]);
    assert!(is_early(&two, 2, &[]));
    assert!(!is_early(&two, 2, &[NodeId(3)]));
    assert!(is_early(&two, 1, &[NodeId(3)]));

    two.basic_quorum = true;
    assert!(!is_early(&two, 2, &[]));
    two.answers.pop();
    assert!(is_early(&two, 2, &[]));
}

#[test]
fn the_outcome_of_a_condition_needs_a_quorum_of_replies_that_gives_it() {
    use cartwheel_core::Condition;
    use cartwheel_core::boundary::UnmetCondition::{Found, Modified, NotFound};
    use cartwheel_core::version::{Value, Version};

    let none = Siblings::default();
    let with_value = |tombstone| {
        siblings(&[Version {
            value: Value::Data("milk".into()),
            ..tombstone
        }])
    };
    let old = with_value(version(dot(1, 1), &[], 1));
    let new = with_value(version(dot(1, 2), &[dot(1, 1)], 2));
    let allowed = |condition: &Condition, states: &[&Siblings]| {
        let get = get(true, &Vec::from_iter((1..).zip(states.iter().copied())));
        let mut outcomes = vec![None, Some(Found), Some(NotFound), Some(Modified)];
        outcomes.retain(|unmet| conditions::is_justified(&get, condition, &NOW, *unmet));
        outcomes
    };

    assert_eq!(allowed(&Condition::NoneMatch, &[&none]), []);
    assert_eq!(allowed(&Condition::NoneMatch, &[&none, &none]), [None]);
    assert_eq!(allowed(&Condition::NoneMatch, &[&none, &old]), [Some(Found)]);

    let unchanged = Condition::NotModified(old.context());
    assert_eq!(allowed(&unchanged, &[&none, &none]), [Some(NotFound)]);
    assert_eq!(allowed(&unchanged, &[&old, &none]), [None]);
    assert_eq!(allowed(&unchanged, &[&old, &new]), [Some(Modified)]);
    assert_eq!(allowed(&unchanged, &[&old, &old, &new]), [None, Some(Modified)]);
}

#[test]
fn a_reply_counts_for_a_condition_although_the_latest_version_has_pruned_it() {
    use cartwheel_core::Condition;
    use cartwheel_core::boundary::UnmetCondition::Modified;
    use cartwheel_core::version::{Value, Version};

    let state = |node, past: &[Dot]| {
        siblings(&[Version {
            value: Value::Data("milk".into()),
            ..version(dot(node, 1), past, node.into())
        }])
    };
    let first = state(1, &[]);
    let second = state(2, &[dot(1, 1)]);
    let third = state(3, &[dot(2, 1)]);
    let is_justified = |quorum, unmet| {
        let get = PendingGet {
            needs: needs(quorum, 0, true),
            ..get(true, &[(1, &first), (2, &second), (3, &third)])
        };
        conditions::is_justified(&get, &Condition::NotModified(second.context()), &NOW, unmet)
    };

    assert!(is_justified(3, Some(Modified)));
    assert!(!is_justified(3, None));
    assert!(!is_justified(4, Some(Modified)));
}

#[test]
fn a_retry_may_not_be_rejected_because_of_its_own_earlier_attempt() {
    use cartwheel_core::Condition;
    use cartwheel_core::boundary::UnmetCondition::Found;
    use cartwheel_core::version::{Value, Version};

    let stored = siblings(&[Version {
        value: Value::Data("milk".into()),
        ..version(dot(1, 1), &[], 1)
    }]);
    let may_reject = |request, value: &'static str| {
        let get = PendingGet {
            retried: Some(RequestId(request)),
            value: Some(Value::Data(value.into())),
            ..get(true, &[(1, &stored), (2, &stored)])
        };
        conditions::is_justified(&get, &Condition::NoneMatch, &NOW, Some(Found))
    };

    assert!(!may_reject(1, "milk"));
    assert!(may_reject(2, "milk"));
    assert!(may_reject(1, "tea"));
}

#[test]
fn a_home_abstains_only_if_it_has_lost_data_and_has_said_so() {
    let get = PendingGet {
        recovering: vec![NodeId(1), NodeId(2)],
        ..get(true, &[])
    };
    let mut losses = Losses::default();
    losses.on_disk_lost(1, NodeId(1));
    losses.on_disk_lost(1, NodeId(3));

    assert_eq!(
        [1, 2, 3].map(|node| get.has_abstained(NodeId(node), &losses)),
        [true, false, false]
    );
}

#[test]
fn a_condition_may_ignore_a_value_only_if_that_may_have_expired() {
    use cartwheel_core::Condition;
    use cartwheel_core::boundary::UnmetCondition::Found;
    use cartwheel_core::version::{Expiry, Value, Version};

    let allowed = |expires| {
        let stored = siblings(&[Version {
            value: Value::Data("milk".into()),
            expiry: Expiry(WallTime(expires)),
            ..version(dot(1, 1), &[], 1)
        }]);
        let get = get(true, &[(1, &stored), (2, &stored)]);
        [None, Some(Found)].map(|unmet| conditions::is_justified(&get, &Condition::NoneMatch, &NOW, unmet))
    };

    assert_eq!(
        [10, 20, 21].map(allowed),
        [[true, false], [true, true], [false, true]]
    );
}

#[test]
fn a_fallback_replaces_only_homes_that_are_down_or_have_refused() {
    let state = Siblings::default();
    let homes = [1, 2, 3].map(NodeId);
    let mut early = get(true, &[(1, &state), (4, &state)]);
    let is_up = |home| home == NodeId(3);

    assert_eq!(early.awaited_home(&homes, 2, is_up), Some(NodeId(3)));
    assert_eq!(early.awaited_home(&homes, 2, |_| false), None);
    early.failed.push(NodeId(3));
    assert_eq!(early.awaited_home(&homes, 2, is_up), None);

    let of_homes = get(true, &[(1, &state), (2, &state)]);
    assert_eq!(of_homes.awaited_home(&homes, 2, is_up), None);
}
