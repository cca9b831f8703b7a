use cartwheel_core::version::Context;
use cartwheel_core::{ClientError, Quorum, QuorumKind, ReadOptions, WriteOptions};

use crate::lab::TestCluster;
use crate::{LONG, SHORT};

#[test]
fn a_put_with_pw_needs_homes_and_reports_how_many_answered() {
    let mut cluster = TestCluster::new(5);
    cluster.broken.extend([2, 3]);
    let put = cluster.put_with(
        1,
        "milk",
        WriteOptions {
            pw: Some(Quorum::Majority),
            ..WriteOptions::default()
        },
    );
    let unmet = ClientError::QuorumUnmet {
        quorum: QuorumKind::Pw,
        needed: 2,
        got: 1,
    };
    cluster.advance(LONG);
    assert_eq!(
        cluster.reply(put),
        Some(&Err(unmet)),
        "n4 and n5 are fallbacks, not homes"
    );
}

#[test]
fn a_put_asks_suspected_homes_immediately_if_pw_needs_them() {
    let mut cluster = TestCluster::new(5);
    cluster.cut.extend([2, 3]);
    for _ in 0..3 {
        cluster.put(1, "eggs", Context::EMPTY);
    }
    cluster.advance(SHORT);
    cluster.cut.clear();
    let put = cluster.put_with(
        1,
        "milk",
        WriteOptions {
            pw: Some(Quorum::Majority),
            ..WriteOptions::default()
        },
    );
    assert!(
        cluster.reply(put).is_some_and(Result::is_ok),
        "{:?}",
        cluster.reply(put)
    );
}

#[test]
fn a_get_with_pr_needs_homes() {
    let mut cluster = TestCluster::new(5);
    cluster.broken.extend([2, 3]);
    cluster.put(1, "milk", Context::EMPTY);
    let options = ReadOptions {
        pr: Some(Quorum::Majority),
        ..ReadOptions::default()
    };
    let plain = cluster.get(1, Quorum::Default);
    let primary = cluster.get_with(1, options);
    cluster.advance(LONG);
    assert!(cluster.reply(plain).unwrap().is_ok(), "a fallback holds a copy");
    let unmet = ClientError::QuorumUnmet {
        quorum: QuorumKind::Pr,
        needed: 2,
        got: 1,
    };
    assert_eq!(cluster.reply(primary), Some(&Err(unmet)));
}

#[test]
fn a_strict_put_uses_only_homes() {
    let mut cluster = TestCluster::new(5);
    cluster.broken.extend([2, 3]);
    let put = cluster.put_with(
        1,
        "milk",
        WriteOptions {
            sloppy: false,
            ..WriteOptions::default()
        },
    );
    let unmet = ClientError::QuorumUnmet {
        quorum: QuorumKind::W,
        needed: 2,
        got: 1,
    };
    cluster.advance(LONG);
    assert_eq!(cluster.reply(put), Some(&Err(unmet)));
    assert_eq!((cluster.disk(4).0.len(), cluster.disk(5).0.len()), (0, 0));
    assert_eq!(
        cluster.disk(1).1,
        [2, 3],
        "homes that miss the write still get hints"
    );
}

#[test]
fn dw_and_node_confirms_apply_in_addition_to_w() {
    let mut cluster = TestCluster::new(5);
    cluster.unsynced = [(2, vec![]), (3, vec![])].into();
    let one = WriteOptions {
        w: Quorum::One,
        ..WriteOptions::default()
    };
    let plain = cluster.put_with(1, "a", one.clone());
    let durable = cluster.put_with(
        1,
        "b",
        WriteOptions {
            dw: Some(Quorum::Count(2)),
            ..one.clone()
        },
    );
    let confirmed = cluster.put_with(
        1,
        "c",
        WriteOptions {
            node_confirms: Some(2),
            ..one
        },
    );
    assert!(cluster.reply(plain).is_some());
    assert_eq!((cluster.reply(durable), cluster.reply(confirmed)), (None, None));
    cluster.sync(2);
    assert!(cluster.reply(durable).is_some() && cluster.reply(confirmed).is_some());
}

#[test]
fn with_notfound_ok_off_an_empty_home_does_not_outvote_one_that_holds_the_key() {
    let mut cluster = TestCluster::new(5);
    cluster.put(1, "milk", Context::EMPTY);
    cluster.wipe(1);
    cluster.cut.extend([2]);
    cluster.unsynced.insert(3, vec![]);
    let one = ReadOptions {
        r: Quorum::One,
        ..ReadOptions::default()
    };
    let hasty = cluster.get_with(1, one);
    assert_eq!(
        cluster.values(hasty),
        Vec::<String>::new(),
        "the first home to reply lacks the key"
    );
    let patient = cluster.get_with(
        1,
        ReadOptions {
            notfound_ok: Some(false),
            ..one
        },
    );
    assert_eq!(cluster.values(patient), ["milk"]);
}

#[test]
fn with_notfound_ok_off_a_missing_key_is_not_found_although_a_home_is_down() {
    let mut cluster = TestCluster::new(5);
    cluster.cut.insert(3);
    let options = ReadOptions {
        notfound_ok: Some(false),
        ..ReadOptions::default()
    };
    let read = cluster.get_with(1, options);
    cluster.advance(SHORT);
    assert!(!cluster.reply(read).unwrap().as_ref().unwrap().siblings.is_found());
    // Two homes could have acknowledged a write.
    cluster.cut.insert(2);
    let read = cluster.get_with(1, options);
    cluster.advance(LONG);
    assert!(cluster.reply(read).unwrap().is_err());
}

#[test]
fn a_get_does_not_wait_for_suspected_nodes_if_its_quorum_cannot_be_met() {
    let mut cluster = TestCluster::new(3);
    cluster.put(1, "milk", Context::EMPTY);
    cluster.cut.extend([2, 3]);
    let early = cluster.get(1, Quorum::Default);
    cluster.advance(SHORT);
    assert_eq!(cluster.reply(early), None, "the homes may only be slow");
    cluster.advance(LONG);
    let late = cluster.get(1, Quorum::Default);
    cluster.advance(SHORT);
    let unmet = ClientError::QuorumUnmet {
        quorum: QuorumKind::R,
        needed: 2,
        got: 1,
    };
    assert_eq!(cluster.reply(late), Some(&Err(unmet)));
}

#[test]
fn a_put_that_only_misses_homes_reports_that() {
    let mut cluster = TestCluster::new(3);
    cluster.cut.insert(3);
    let options = WriteOptions {
        pw: Some(Quorum::All),
        ..WriteOptions::default()
    };
    let put = cluster.put_with(1, "milk", options);
    cluster.advance(LONG);
    let unmet = ClientError::QuorumUnmet {
        quorum: QuorumKind::Pw,
        needed: 3,
        got: 2,
    };
    assert_eq!(cluster.reply(put), Some(&Err(unmet)));
}

#[test]
fn basic_quorum_returns_not_found_as_soon_as_most_homes_have_no_value() {
    let mut cluster = TestCluster::new(5);
    cluster.cut.insert(3);
    let options = ReadOptions {
        notfound_ok: Some(false),
        ..ReadOptions::default()
    };
    let patient = cluster.get_with(1, options);
    let basic = cluster.get_with(
        1,
        ReadOptions {
            basic_quorum: Some(true),
            ..options
        },
    );
    assert_eq!(cluster.reply(patient), None);
    assert!(
        !cluster
            .reply(basic)
            .unwrap()
            .as_ref()
            .unwrap()
            .siblings
            .is_found()
    );
}

#[test]
fn a_put_that_needs_homes_waits_for_a_slow_one_although_its_fallback_has_replied() {
    let mut cluster = TestCluster::new(5);
    cluster.unsynced = [(3, vec![])].into();
    let put = cluster.put_with(
        1,
        "milk",
        WriteOptions {
            pw: Some(Quorum::All),
            ..WriteOptions::default()
        },
    );
    cluster.advance(2 * SHORT);
    assert_eq!((cluster.reply(put), cluster.disk(4).1), (None, vec![3]));
    cluster.sync(3);
    assert_eq!(cluster.values(put), ["milk"]);
}
