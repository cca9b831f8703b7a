//! Sloppy reads: gets for which too few homes are reachable.

use std::time::Duration;

use cartwheel_core::datatype::{Op, SetOp};
use cartwheel_core::message::{Message, ReplicaMessage};
use cartwheel_core::version::Context;
use cartwheel_core::{ClientError, ClientOp, Condition, Quorum, ReadOptions, WriteOptions};

use crate::LONG;
use crate::lab::TestCluster;

const SECOND: Duration = Duration::from_secs(1);

/// Returns a cluster in which only the homes n1, n2 and n3 have the key, and the nodes `cut` are cut off.
fn cluster_without(cut: &[u64]) -> TestCluster {
    let mut cluster = TestCluster::new(5);
    cluster.put(1, "milk", Context::EMPTY);
    cluster.cut.extend(cut);
    cluster
}

#[test]
fn a_fallback_completes_the_quorum_of_the_last_home_without_delay_once_the_others_are_known_to_be_down() {
    let mut cluster = cluster_without(&[2, 3]);
    let first = cluster.get(5, Quorum::Default);
    // The homes are known to be down before half of the timeout is gone.
    cluster.advance(2 * SECOND);
    assert_eq!(cluster.values(first), ["milk"]);
    cluster.advance(LONG);
    let later = cluster.get_with(
        5,
        ReadOptions {
            pr: Some(Quorum::One),
            ..ReadOptions::default()
        },
    );
    assert_eq!(cluster.values(later), ["milk"]);
}

#[test]
fn empty_fallbacks_prove_nothing_alone_or_with_a_home_that_has_lost_its_disk() {
    let mut without_disk = cluster_without(&[2, 3]);
    without_disk.lose_disk(1);
    for mut cluster in [cluster_without(&[1, 2, 3]), without_disk] {
        cluster.advance(LONG);
        let get = cluster.get(5, Quorum::Default);
        cluster.advance(LONG);
        assert!(cluster.reply(get).unwrap().is_err());
    }
}

#[test]
fn stricter_requests_do_not_use_sloppy_reads() {
    let mut cluster = TestCluster::new(5);
    cluster.cut.extend([2, 3]);
    let calls = [
        cluster.get(1, Quorum::Default),
        cluster.get_with(
            1,
            ReadOptions {
                pr: Some(Quorum::Count(2)),
                ..ReadOptions::default()
            },
        ),
        cluster.get_with(
            1,
            ReadOptions {
                sloppy: false,
                ..ReadOptions::default()
            },
        ),
        cluster.get_with(
            1,
            ReadOptions {
                notfound_ok: Some(false),
                ..ReadOptions::default()
            },
        ),
        cluster.put_with(
            1,
            "milk",
            WriteOptions {
                condition: Some(Condition::NoneMatch),
                ..WriteOptions::default()
            },
        ),
    ];
    cluster.advance(LONG);
    assert_eq!(
        calls.map(|call| cluster.reply(call).unwrap().is_ok()),
        [true, false, false, false, false]
    );
}

#[test]
fn a_get_waits_for_homes_that_are_slow_but_answer_pings() {
    let mut cluster = cluster_without(&[]);
    cluster.wipe(1);
    cluster.is_delayed = |from, _, message| match message {
        Message::Replica(ReplicaMessage::ReadReply { .. }) => from <= 3,
        message => matches!(message, Message::AntiEntropy(_)),
    };
    let get = cluster.get(1, Quorum::Default);
    cluster.advance(2 * SECOND);
    cluster.end_delays();
    assert_eq!(cluster.values(get), ["milk"]);
}

#[test]
fn a_get_waits_for_distant_homes_although_they_are_suspected_between_their_messages() {
    let mut cluster = TestCluster::new(3);
    cluster.put(1, "milk", Context::EMPTY);
    cluster.is_delayed = |_, _, _| true;
    let get = cluster.get(1, Quorum::Default);
    cluster.advance(2 * SECOND);
    assert_eq!(cluster.status(1).suspected().len(), 2);
    cluster.end_delays();
    assert_eq!(cluster.values(get), ["milk"]);
}

#[test]
fn gets_repair_a_home_whose_replies_are_always_late() {
    let mut cluster = cluster_without(&[]);
    cluster.wipe(3);
    for _ in 0..2 {
        cluster.is_delayed = |from, _, message| from == 3 || matches!(message, Message::AntiEntropy(_));
        cluster.get(1, Quorum::Default);
        cluster.advance(crate::SHORT);
        cluster
            .delayed
            .retain(|(.., message)| !matches!(message, Message::AntiEntropy(_)));
        cluster.end_delays();
    }
    assert_eq!(cluster.disk(3).0, ["milk"]);
}

#[test]
fn a_remove_reports_a_missing_element_only_if_enough_homes_agree() {
    for cut in [&[2, 3][..], &[1, 2, 3]] {
        let mut cluster = TestCluster::new(5);
        cluster.cut.extend(cut);
        let op = Op::Set(SetOp {
            removes: vec!["milk".into()],
            ..SetOp::default()
        });
        let remove = cluster.ask(
            4,
            1,
            ClientOp::Update {
                op,
                context: None,
                options: WriteOptions::default(),
            },
        );
        cluster.advance(LONG);
        let reply = cluster.reply(remove);
        assert!(
            matches!(
                reply,
                Some(Err(ClientError::QuorumUnmet { .. } | ClientError::Timeout { .. }))
            ),
            "{reply:?}"
        );
    }
}

#[test]
fn a_recovering_home_completes_the_quorum_of_an_intact_one_but_not_pr() {
    let mut cluster = TestCluster::new(3);
    cluster.advance(LONG);
    cluster.cut.insert(2);
    cluster.lose_disk(3);
    cluster.advance(LONG);
    assert!(cluster.recovering(3) > 0);

    for node in [1, 3] {
        let sloppy = cluster.get(node, Quorum::Default);
        let strict = cluster.get_with(
            node,
            ReadOptions {
                pr: Some(Quorum::Count(2)),
                ..ReadOptions::default()
            },
        );
        cluster.advance(LONG);

        let answer = cluster.reply(sloppy).unwrap().as_ref().unwrap();
        assert_eq!(
            cluster.status(node).homes_among(&crate::lab::key(), &answer.by),
            1
        );
        assert!(cluster.reply(strict).unwrap().is_err());
    }
}
