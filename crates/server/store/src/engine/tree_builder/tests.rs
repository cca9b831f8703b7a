use std::thread;

use cartwheel_core::anti_entropy::{TreeHash, TreeNode};
use cartwheel_wire::encode_key;

use super::*;
use crate::engine::tests::{commit, key, record};
use crate::error::EngineError;
use crate::testing::{memory_directory, new_store, open};

const PARTITIONS: u32 = 4;

/// A key's number, the record to store under it (`None` to remove it), and the number of builder steps to run
/// first.
type Commit = (u8, Option<u8>, u8);

fn commit_all(engine: &Engine, commits: &[Commit], mut before_each: impl FnMut(usize)) {
    for (name, now, steps) in commits {
        before_each((steps % 6).into());
        commit(
            engine,
            &key((name % 16).into()),
            now.map(|now| record(now.into())).as_ref(),
        );
    }
}

/// Returns the hashes of the upper two levels of all trees.
fn hashes(engine: &Engine) -> Vec<Vec<TreeHash>> {
    let nodes: Vec<TreeNode> = [TreeNode::ROOT]
        .into_iter()
        .chain(TreeNode::ROOT.children())
        .collect();
    (0..PARTITIONS)
        .map(|partition| engine.tree_hashes(Partition(partition), &nodes).expect("built"))
        .collect()
}

cartwheel_laws::laws! {
    /// The result must not depend on commits between steps, or on trees being discarded along the way.
    fn trees_built_in_the_background_equal_trees_built_at_once(
        earlier: Vec<Commit>,
        later: Vec<Commit>,
        discarded: Vec<u8>,
    ) -> bool {
        let (_dir, opened) = new_store(memory_directory());
        let engine = &opened.engine;
        commit_all(engine, &earlier, |_| ());
        engine.create_trees(PARTITIONS);
        let trees = engine.trees.get().expect("the trees were just created");
        let mut builder = TreeBuilder::default();
        let mut discarded = discarded.into_iter();
        commit_all(engine, &later, |steps| {
            builder.step(engine, steps).expect("readable");
            if steps == 0
                && let Some(partition) = discarded.next()
            {
                trees.discard(Partition(u32::from(partition) % PARTITIONS));
            }
        });
        while builder.step(engine, 1).expect("readable") {}
        let built_in_background = hashes(engine);
        (0..PARTITIONS).for_each(|partition| trees.discard(Partition(partition)));
        assert_eq!(engine.trees_missing(), PARTITIONS as usize);
        assert!(
            engine.tree_hashes(Partition(0), &[TreeNode::ROOT]).is_err(),
            "an incomplete tree returns no hash"
        );
        assert!(!TreeBuilder::default().step(engine, usize::MAX).expect("readable"));
        built_in_background == hashes(engine)
    }

    fn the_same_partitions_are_occupied_before_and_after_their_trees_are_built(
        commits: Vec<Commit>,
        steps: u8,
    ) -> bool {
        let (_dir, opened) = new_store(memory_directory());
        let engine = &opened.engine;
        let commits = &commits[..commits.len().min(8)];
        engine.create_trees(PARTITIONS);
        let mut builder = TreeBuilder::default();
        builder.step(engine, (steps % 12).into()).expect("readable");
        commit_all(engine, commits, |_| ());
        let stored: Vec<_> = (0..16).map(key).filter(|key| engine.read(key) != Ok(None)).collect();
        let has_records =
            |partition: &Partition| stored.iter().any(|key| key.token().partition(PARTITIONS) == *partition);
        let expected = Ok((0..PARTITIONS).map(Partition).filter(has_records).collect());
        let before = engine.occupied();
        while builder.step(engine, 1).expect("readable") {}
        before == expected && engine.occupied() == expected
    }
}

/// The commit becomes visible after the snapshot is taken and before the builder continues.
#[test]
fn a_commit_right_after_the_snapshot_is_in_the_tree() {
    let (_dir, opened) = new_store(memory_directory());
    let engine = &opened.engine;
    engine.create_trees(PARTITIONS);
    let trees = engine.trees.get().expect("just created");
    let partition = key(1).token().partition(PARTITIONS);
    thread::scope(|scope| {
        let take_snapshot = || {
            let snapshot = engine.db.snapshot();
            let commits = commits_in(&snapshot)?;
            scope.spawn(|| commit(engine, &key(1), Some(&record(1))));
            while engine.commits() == commits {
                thread::yield_now();
            }
            // If the commit did not have to wait for the new tree, it would have finished by now.
            thread::sleep(Duration::from_millis(50));
            Ok::<_, EngineError>((snapshot, commits))
        };
        trees.begin(partition, take_snapshot).expect("readable");
    });
    trees.complete(partition);
    let hashes = || engine.tree_hashes(partition, &[TreeNode::ROOT]).expect("built");
    let root = hashes();
    trees.discard(partition);
    assert!(!TreeBuilder::default().step(engine, usize::MAX).expect("readable"));
    assert_eq!(root, hashes());
}

#[test]
fn existing_records_are_found_during_and_after_filling_the_token_filter() {
    let (dir, opened) = new_store(memory_directory());
    (0..10).for_each(|n| commit(&opened.engine, &key(n), Some(&record(n))));
    opened.engine.db.flush();
    (10..20).for_each(|n| commit(&opened.engine, &key(n), Some(&record(n))));
    drop(opened);
    let engine = open(dir.path()).engine;
    engine.create_trees(PARTITIONS);
    let is_found = |n| {
        matches!(
            engine.db.get(Keyspace::Records, &encode_key(&key(n))),
            Ok(Some(_))
        )
    };
    let mut builder = TreeBuilder::default();
    while builder.step(&engine, 1).expect("readable") {
        assert!((0..20).all(is_found));
    }
    assert!(engine.db.token_filter.excludes(&encode_key(&key(20))));
    commit(&engine, &key(20), Some(&record(20)));
    assert!((0..=20).all(is_found));
}
