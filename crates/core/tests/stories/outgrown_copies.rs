//! Disk snapshots from when the cluster had fewer members and a lower N.

use std::time::Duration;

use cartwheel_core::datatype::Op;
use cartwheel_core::id::NodeId;
use cartwheel_core::membership::{Change, Share};
use cartwheel_core::message::Message;
use cartwheel_core::version::{Context, Value};
use cartwheel_core::{AdminOp, Answer, ClientOp, Key, Quorum, ReadOptions, WriteOptions};

use crate::LONG;
use crate::lab::TestCluster;

/// A tombstone without retention is reaped within this time.
const REAPING: Duration = Duration::from_secs(50);

/// A cluster grows to four nodes and N = 3. Some founding members then come back on snapshots from before
/// that, and are cut off for a while.
#[derive(Clone, Copy, Debug)]
struct Story {
    founders: u64,
    n: u8,
    /// The founding members that come back. The last one receives the writes.
    returning: &'static [u64],
    leaving: Option<u64>,
    lists_all_members: bool,
    retention: Option<Duration>,
    /// The time from the writes to each restart, and to the return of the peers.
    pause: Duration,
    restarts: u32,
}

const LONE: Story = Story {
    founders: 1,
    n: 1,
    returning: &[1],
    leaving: None,
    lists_all_members: false,
    retention: None,
    pause: Duration::from_secs(1),
    restarts: 0,
};

fn key(name: &str) -> Key {
    Key::typed(Key::DEFAULT_TYPE, b"carts", name.as_bytes())
}

fn ask(cluster: &mut TestCluster, node: u64, name: &str, op: ClientOp) -> Answer {
    let call = cluster.ask_key(node, key(name), op);
    while cluster.reply(call).is_none() {
        cluster.advance(Duration::from_millis(100));
    }
    cluster
        .reply(call)
        .unwrap()
        .clone()
        .unwrap_or_else(|error| panic!("{name} at n{node}: {error}"))
}

fn with_w(w: Quorum) -> WriteOptions {
    WriteOptions {
        w,
        ..WriteOptions::default()
    }
}

fn put(w: Quorum) -> ClientOp {
    ClientOp::Put {
        context: Context::EMPTY,
        value: Value::Data("milk".into()),
        options: with_w(w),
    }
}

fn delete(written: &Answer, w: Quorum) -> ClientOp {
    ClientOp::Put {
        context: written.context(),
        value: Value::Tombstone,
        options: with_w(w),
    }
}

impl Story {
    fn grow(self, cluster: &mut TestCluster) {
        for node in self.founders + 1..=4 {
            cluster.start_new_node(node);
            cluster.advance(Duration::from_secs(1));
            cluster.administer(
                1,
                AdminOp::Stage {
                    node: NodeId(node),
                    change: Change::Join(Share::default()),
                },
            );
        }
        cluster.administer(1, AdminOp::StageN { n: 3 });
        cluster.administer(1, AdminOp::Commit { shown: None });
        cluster.advance(3 * LONG);
        if let Some(node) = self.leaving {
            cluster.administer(
                3,
                AdminOp::Stage {
                    node: NodeId(node),
                    change: Change::Leave,
                },
            );
            cluster.administer(3, AdminOp::Commit { shown: None });
            cluster.advance(3 * LONG);
            assert!(cluster.status(3).cluster().is_gone(NodeId(node)));
        }
    }

    /// Returns the keys that exist in the end.
    fn play(self) -> Vec<&'static str> {
        let writer = *self.returning.last().unwrap();
        let w = if self.returning.len() > 1 {
            Quorum::All
        } else {
            Quorum::One
        };
        let mut cluster = TestCluster::with_n(self.founders, self.n);
        cluster.tombstone_retention = self.retention;
        cluster.restart_all(Vec::new());
        cluster.advance(LONG);
        let [_, deleted_by_cluster, deleted_on_copy] =
            ["old", "deleted by the cluster", "deleted on the copy"]
                .map(|name| ask(&mut cluster, writer, name, put(Quorum::All)));
        let copies = self
            .returning
            .iter()
            .map(|node| cluster.copy_disk(*node))
            .collect();
        cluster.restart(writer);
        cluster.advance(LONG);
        self.grow(&mut cluster);
        ask(
            &mut cluster,
            3,
            "deleted by the cluster",
            delete(&deleted_by_cluster, Quorum::All),
        );
        cluster.advance(REAPING);

        if self.lists_all_members {
            cluster.list_members(4);
        }
        cluster
            .cut
            .extend((1..=4).filter(|node| !self.returning.contains(node)));
        cluster.restart_all(copies);
        cluster.advance(LONG);
        // The writer has reason to wait only if it knows of a node that is cut off.
        let knows_others = self.lists_all_members || self.founders > self.returning.len() as u64;
        if knows_others && self.retention.is_none() {
            cluster.force_start(writer);
        }
        ask(&mut cluster, writer, "new", put(w));
        ask(
            &mut cluster,
            writer,
            "counter",
            ClientOp::Update {
                op: Op::Counter(1),
                context: None,
                options: with_w(w),
            },
        );
        ask(
            &mut cluster,
            writer,
            "deleted on the copy",
            delete(&deleted_on_copy, w),
        );
        cluster.advance(self.pause);
        for _ in 0..self.restarts {
            cluster.restart_with_silent_peers(writer);
            cluster.advance(self.pause);
        }
        cluster.cut.clear();
        cluster.advance(REAPING);

        Self::existing_keys(&mut cluster)
    }

    fn existing_keys(cluster: &mut TestCluster) -> Vec<&'static str> {
        let get = || {
            ClientOp::Get(ReadOptions {
                r: Quorum::All,
                ..ReadOptions::default()
            })
        };
        let names = [
            "old",
            "new",
            "counter",
            "deleted by the cluster",
            "deleted on the copy",
        ];
        names
            .into_iter()
            .filter(|name| ask(cluster, 3, name, get()).siblings.is_found())
            .collect()
    }

    fn check(self) {
        for restarts in [0, 2] {
            let story = Self { restarts, ..self };
            assert_eq!(story.play(), ["old", "new", "counter"], "{story:?}");
        }
    }
}

#[test]
#[ignore = "second tier: slow"]
fn writes_on_a_copy_from_when_the_node_was_alone_survive_and_bring_nothing_back() {
    LONE.check();
    Story {
        lists_all_members: true,
        ..LONE
    }
    .check();
}

#[test]
fn a_lone_copy_keeps_its_tombstones_while_it_has_not_heard_of_listed_members() {
    Story {
        lists_all_members: true,
        pause: REAPING,
        ..LONE
    }
    .check();
}

#[test]
fn a_lone_copy_that_is_younger_than_the_tombstones_is_merged() {
    Story {
        retention: Some(Duration::from_secs(86_400)),
        pause: REAPING,
        ..LONE
    }
    .check();
}

/// The delete is undone, because the copy had no reason to keep its tombstone.
#[test]
fn a_lone_copy_does_not_pass_as_young_by_its_own_reapings() {
    let found = Story {
        pause: REAPING,
        restarts: 1,
        ..LONE
    }
    .play();
    assert_eq!(found, ["old", "new", "counter", "deleted on the copy"]);
}

#[test]
fn a_lone_founder_that_has_left_passes_on_its_writes() {
    Story {
        leaving: Some(1),
        lists_all_members: true,
        ..LONE
    }
    .check();
}

#[test]
#[ignore = "second tier: slow"]
fn writes_on_a_copy_from_when_there_were_two_nodes_survive() {
    for n in [1, 2] {
        Story {
            founders: 2,
            n,
            ..LONE
        }
        .check();
    }
}

#[test]
#[ignore = "second tier: slow"]
fn writes_survive_that_a_stale_copy_and_a_former_member_have_acknowledged_together() {
    for returning in [&[1, 2], &[2, 1]] {
        Story {
            founders: 2,
            n: 2,
            returning,
            leaving: Some(2),
            ..LONE
        }
        .check();
    }
}

#[test]
fn a_put_that_began_on_a_lone_copy_succeeds_with_the_quorum_of_the_higher_n() {
    let mut cluster = TestCluster::with_n(1, 1);
    cluster.advance(LONG);
    let copy = cluster.copy_disk(1);
    LONE.grow(&mut cluster);
    cluster.cut.extend(2..=4);
    cluster.restart_all(vec![copy]);
    cluster.advance(LONG);

    cluster.unsynced.insert(1, Vec::new());
    cluster.timeout = Some(2 * LONG);
    let call = cluster.ask_key(1, key("new"), put(Quorum::Default));
    cluster.cut.clear();
    cluster.advance(LONG);
    assert_eq!(cluster.status(1).cluster().homes_per_get(), 3);
    cluster.sync(1);
    assert_eq!(
        cluster
            .reply(call)
            .unwrap()
            .as_ref()
            .map(|answer| answer.by.len()),
        Ok(2)
    );
}

#[test]
fn founders_that_confirm_each_other_show_no_deleted_key_to_a_later_member() {
    let story = Story {
        founders: 2,
        n: 2,
        ..LONE
    };
    let mut cluster = TestCluster::with_n(story.founders, story.n);
    cluster.advance(LONG);
    let written = ask(&mut cluster, 1, "deleted by the cluster", put(Quorum::All));
    let copies = vec![cluster.copy_disk(1), cluster.copy_disk(2)];
    story.grow(&mut cluster);
    ask(
        &mut cluster,
        3,
        "deleted by the cluster",
        delete(&written, Quorum::All),
    );
    cluster.advance(REAPING);

    // The read overtakes the gossip that would reveal the stale disks.
    cluster.is_delayed =
        |from, to, message| (from <= 2) != (to <= 2) && matches!(message, Message::Membership(_));
    cluster.cut.extend(1..=4);
    for copy in copies {
        cluster.roll_back(copy);
    }
    cluster.cut.retain(|node| *node > 2);
    cluster.advance(LONG);
    cluster.cut.clear();
    cluster.advance(LONG);
    assert!(cluster.status(1).serves() && cluster.status(2).serves());
    let options = ReadOptions {
        r: Quorum::All,
        ..ReadOptions::default()
    };
    cluster.ask_key(3, key("deleted by the cluster"), ClientOp::Get(options));
    cluster.advance(LONG);
    assert_eq!([3, 4].map(|node| cluster.records(node)), [0, 0]);
}
