//! An update on a stale disk is kept, and the deleted content that it was applied to is not.

use bytes::Bytes;
use cartwheel_core::datatype::{FieldOp, FieldValue, MapOp, MergedValue, Op, SetOp, State};
use cartwheel_core::{ClientOp, Event, Quorum, WriteOptions};

use crate::LONG;
use crate::lab::{DiskCopy, TestCluster, key};
use crate::replaced_copies::{bread, cluster_that_reaps, delete, put_bread, restart};

#[derive(Clone, Copy, Debug)]
enum Subject {
    Counter,
    Set,
    Map,
    GSet,
    Hll,
}

struct Story {
    cluster: TestCluster,
    subject: Subject,
    items: u128,
}

impl Story {
    /// Each value starts with one item from each node.
    fn each() -> impl Iterator<Item = Self> {
        use Subject::{Counter, GSet, Hll, Map, Set};
        [Counter, Set, Map, GSet, Hll].into_iter().map(|subject| {
            let mut story = Self {
                cluster: cluster_that_reaps(3),
                subject,
                items: 0,
            };
            (1..=3).for_each(|node| story.add(node, Quorum::Default));
            story
        })
    }

    fn add(&mut self, node: u64, w: Quorum) {
        self.items += 1;
        let adds = vec![Bytes::from(format!("item {}", self.items))];
        let op = match self.subject {
            Subject::Counter => Op::Counter(1),
            Subject::Set => Op::Set(SetOp {
                adds,
                ..SetOp::default()
            }),
            Subject::Map => Op::Map(MapOp {
                updates: vec![("n".into(), FieldOp::Counter(1))],
                ..MapOp::default()
            }),
            Subject::GSet => Op::GSet(adds),
            Subject::Hll => Op::Hll { precision: 14, adds },
        };
        let update = ClientOp::Update {
            op,
            context: None,
            options: WriteOptions {
                w,
                ..WriteOptions::default()
            },
        };
        let call = self.cluster.ask(node, 1000 + self.items, update);
        self.cluster.advance(LONG);
        assert!(self.cluster.reply(call).unwrap().is_ok());
    }

    fn restore_while_cut_off(&mut self, copies: Vec<DiskCopy>, cut: u64) {
        self.cluster.cut.insert(cut);
        restart(&mut self.cluster, 3, copies);
    }

    fn assert_items_after_healing(&mut self, expected: usize) {
        let cluster = &mut self.cluster;
        cluster.cut.clear();
        cluster.advance(4 * LONG);
        assert_eq!(cluster.count_events(|event| *event == Event::OldDataKept), 0);

        let read = cluster.get(3, Quorum::All);
        cluster.advance(LONG);
        let answer = cluster.reply(read).unwrap().as_ref().unwrap();
        let items = match MergedValue::of_any(&answer.siblings).unwrap().state() {
            State::Counter(counter) => counter.value() as usize,
            State::Set(set) => set.elements().count(),
            State::GSet(set) => set.elements().count(),
            State::Hll(hll) => hll.registers().iter().filter(|rank| **rank > 0).count(),
            State::Map(map) => match map.0.values().next().map(|entry| &entry.value) {
                Some(FieldValue::Counter(counter)) => counter.value() as usize,
                other => panic!("{other:?}"),
            },
        };
        assert_eq!(items, expected, "{:?}", self.subject);
    }
}

#[test]
#[ignore = "second tier: slow"]
fn one_snapshot_revives_nothing_however_often_its_node_restarts() {
    for restarts in 0..2 {
        for mut story in Story::each() {
            let copy = story.cluster.copy_disk(1);
            delete(&mut story.cluster, &key());
            story.restore_while_cut_off(vec![copy], 1);
            story.add(1, Quorum::One);
            for _ in 0..restarts {
                restart(&mut story.cluster, 3, Vec::new());
                story.add(1, Quorum::One);
            }
            story.assert_items_after_healing(1 + restarts);
        }
    }
}

#[test]
#[ignore = "second tier: slow"]
fn two_snapshots_of_different_ages_revive_nothing() {
    for [older, newer] in [[1, 2], [2, 1]] {
        for mut story in Story::each() {
            let mut copies = vec![story.cluster.copy_disk(older)];
            story.add(3, Quorum::Default);
            copies.push(story.cluster.copy_disk(newer));
            delete(&mut story.cluster, &key());

            story.restore_while_cut_off(copies, 3);
            story.add(1, Quorum::Default);
            story.add(2, Quorum::Default);
            story.assert_items_after_healing(2);
        }
    }
}

#[test]
#[ignore = "second tier: slow"]
fn a_new_disk_revives_nothing_that_it_has_fetched_from_a_snapshot() {
    for [stale, new] in [[1, 2], [2, 1]] {
        for mut story in Story::each() {
            let copy = story.cluster.copy_disk(stale);
            delete(&mut story.cluster, &key());
            story.cluster.cut.insert(new);
            story.restore_while_cut_off(vec![copy], 3);
            story.cluster.cut.remove(&new);
            story.cluster.lose_disk(new);
            story.cluster.read_clocks(new);
            story.cluster.advance(3 * LONG);

            story.add(new, Quorum::Default);
            story.assert_items_after_healing(1);
        }
    }
}

#[test]
#[ignore = "second tier: slow"]
fn a_value_that_was_created_again_keeps_its_new_content() {
    for mut story in Story::each() {
        let copy = story.cluster.copy_disk(1);
        delete(&mut story.cluster, &key());
        story.add(1, Quorum::Default);
        story.restore_while_cut_off(vec![copy], 1);
        story.add(1, Quorum::One);
        story.assert_items_after_healing(2);
    }
}

#[test]
#[ignore = "second tier: slow"]
fn a_value_that_was_never_deleted_keeps_everything() {
    for mut story in Story::each() {
        let copies = vec![story.cluster.copy_disk(1), story.cluster.copy_disk(2)];
        story.add(3, Quorum::Default);
        put_bread(&mut story.cluster, 1);
        delete(&mut story.cluster, &bread());

        story.restore_while_cut_off(copies, 3);
        story.add(1, Quorum::Default);
        story.add(2, Quorum::Default);
        story.assert_items_after_healing(6);
    }
}
