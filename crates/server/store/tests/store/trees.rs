//! The Merkle trees must always match the stored records.

use cartwheel_core::anti_entropy::{Leaf, MerkleTree, TreeHash, TreeNode};
use cartwheel_core::replica::LastHintAction;
use cartwheel_core::ring::Partition;
use cartwheel_core::storage::{StorageCompletion, StorageError, StorageOp};
use cartwheel_core::version::{Digest, Siblings};
use cartwheel_core::{Key, Update};
use tempfile::TempDir;

use crate::support::{HOME, PARTITIONS, TestStore, key, new_store, put, put_with_hint, start};

impl TestStore {
    /// Returns the root of a tree, retrying until the tree is complete.
    fn root(&self, partition: Partition) -> TreeHash {
        loop {
            match self.execute(StorageOp::TreeHashes {
                partition,
                nodes: vec![TreeNode::ROOT],
            }) {
                StorageCompletion::TreeHashes {
                    result: Ok(hashes), ..
                } => return hashes[0],
                StorageCompletion::TreeHashes {
                    result: Err(StorageError::Failed),
                    ..
                } => {}
                other => panic!("unexpected {other:?}"),
            }
        }
    }

    pub fn roots(&self) -> Vec<TreeHash> {
        (0..PARTITIONS)
            .map(|partition| self.root(Partition(partition)))
            .collect()
    }

    fn leaf(&self, partition: Partition, leaf: Leaf) -> Vec<(Key, Digest)> {
        self.leaves(partition, vec![leaf])
    }

    fn leaves(&self, partition: Partition, leaves: Vec<Leaf>) -> Vec<(Key, Digest)> {
        self.submit(StorageOp::LeafKeys { partition, leaves });
        match self.receive().as_slice() {
            [StorageCompletion::LeafKeys { result: Ok(keys), .. }] => keys.clone(),
            other => panic!("unexpected {other:?}"),
        }
    }

    /// Returns the roots of trees that are built from the results of reads.
    fn expected(&self, keys: &[Key]) -> Vec<TreeHash> {
        let mut trees = vec![MerkleTree::default(); PARTITIONS as usize];
        for key in keys {
            let held = self.read(key).expect("readable");
            let tree = &mut trees[key.token().partition(PARTITIONS).index()];
            tree.replace(key, &Siblings::default(), &held, PARTITIONS);
        }
        trees.iter().map(|tree| tree.hash(TreeNode::ROOT)).collect()
    }
}

fn keys() -> Vec<Key> {
    (0..50).map(|n| key(&n.to_string())).collect()
}

fn start_with_records(dir: &TempDir) -> TestStore {
    let store = start(dir.path());
    for (n, key) in (0..).zip(keys()) {
        store.write(&key, put(2 * n, "milk"));
        store.write(&key, put(2 * n + 1, "bread"));
    }
    store
}

#[test]
fn several_leaves_have_the_keys_of_each_one_in_any_order_and_with_gaps() {
    let dir = TempDir::new().expect("a directory");
    let store = start_with_records(&dir);
    let mut found = 0;
    for partition in (0..PARTITIONS).map(Partition) {
        let mut tokens: Vec<_> = keys().iter().map(Key::token).collect();
        tokens.retain(|token| token.partition(PARTITIONS) == partition);
        tokens.sort();
        let all: Vec<Leaf> = tokens
            .into_iter()
            .map(|token| Leaf::of(token, PARTITIONS))
            .collect();
        found += store.leaves(partition, all.clone()).len();
        for leaves in [
            all.iter().copied().step_by(2).collect::<Vec<_>>(),
            all.iter().copied().rev().collect(),
            all.iter()
                .flat_map(|&leaf| [Leaf(leaf.0.saturating_sub(1)), leaf, leaf])
                .collect(),
        ] {
            let one_by_one: Vec<_> = leaves
                .iter()
                .flat_map(|&leaf| store.leaf(partition, leaf))
                .collect();
            assert_eq!(store.leaves(partition, leaves), one_by_one);
        }
    }
    assert_eq!(found, keys().len());
}

#[test]
fn trees_match_the_records_even_after_a_crash() {
    let dir = TempDir::new().expect("a directory");
    let store = start_with_records(&dir);
    let roots = store.roots();
    assert_eq!(roots, store.expected(&keys()));
    assert!(roots.iter().any(|root| *root != TreeHash::default()));
    drop(store);
    let store = start(dir.path());
    assert_eq!(store.roots(), roots, "rebuilt from the records");
}

#[test]
fn a_dropped_record_is_removed_from_its_tree() {
    let (_dir, store) = new_store();
    let empty = store.roots();
    let change = store.write(&key("alice"), put_with_hint(1, "milk", Some(HOME)));
    assert_ne!(store.roots(), empty);
    let delivered = change.siblings.digest();
    let deletion = Update::DeleteHint {
        home: HOME,
        delivered,
        settled: LastHintAction::DropRecord,
    };
    store.write(&key("alice"), deletion);
    assert_eq!(store.roots(), empty);
}

#[test]
fn the_first_and_the_last_leaf_of_the_ring_are_scanned() {
    let dir = TempDir::new().expect("a directory");
    let ends = [key("266333"), key("114156")];
    let places = ends.each_ref().map(|key| {
        (
            key.token().partition(PARTITIONS),
            Leaf::of(key.token(), PARTITIONS),
        )
    });
    assert_eq!(
        places,
        [
            (Partition(0), Leaf(0)),
            (Partition(PARTITIONS - 1), Leaf(u16::MAX))
        ]
    );
    let store = start(dir.path());
    ends.iter()
        .zip(1..)
        .for_each(|(key, n)| drop(store.write(key, put(n, "milk"))));
    drop(store);
    let store = start(dir.path());
    assert_eq!(store.roots(), store.expected(&ends));
    for (key, (partition, leaf)) in ends.iter().zip(places) {
        assert_eq!(store.leaf(partition, leaf)[0].0, *key);
    }
}

#[test]
fn a_partition_that_the_ring_does_not_have_has_no_tree() {
    let dir = TempDir::new().expect("a directory");
    let store = start_with_records(&dir);
    let partition = Partition(PARTITIONS);
    store.submit(StorageOp::TreeHashes {
        partition,
        nodes: vec![TreeNode::ROOT],
    });
    assert!(matches!(
        store.receive()[0],
        StorageCompletion::TreeHashes { result: Err(_), .. }
    ));
    store.submit(StorageOp::LeafKeys {
        partition,
        leaves: vec![Leaf(0)],
    });
    assert!(matches!(
        store.receive()[0],
        StorageCompletion::LeafKeys { result: Err(_), .. }
    ));
}

#[test]
fn a_leaf_lists_its_keys_and_no_others() {
    let dir = TempDir::new().expect("a directory");
    let store = start_with_records(&dir);
    for key in keys() {
        let partition = key.token().partition(PARTITIONS);
        let leaf = Leaf::of(key.token(), PARTITIONS);
        let mut same: Vec<(Key, Digest)> = keys()
            .into_iter()
            .filter(|other| {
                other.token().partition(PARTITIONS) == partition
                    && Leaf::of(other.token(), PARTITIONS) == leaf
            })
            .map(|other| {
                let digest = store.read(&other).expect("readable").digest();
                (other, digest)
            })
            .collect();
        same.sort();
        assert_eq!(store.leaf(partition, leaf), same);
    }
}
