//! Tests of what this module adds to the library.

mod merges;

use std::fs;
use std::ops::Bound;
use std::path::{Path, PathBuf};

use tempfile::TempDir;

use super::*;
use crate::testing::memory_directory;

const KEYS_PER_TABLE: usize = 200;

pub fn new_tree() -> (TempDir, Tree) {
    let dir = memory_directory();
    let tree = Caches::default().create(dir.path()).expect("a tree");
    (dir, tree)
}

/// Adds one table in which all `keys` have the same batch and value. A value of 4 KiB fills a block.
pub fn add<K: Into<Slice>>(tree: &Tree, keys: impl IntoIterator<Item = K>, batch: u64, value: Option<&[u8]>) {
    let entries = keys
        .into_iter()
        .map(|key| Ok(Entry::new(key.into(), batch, value.map(Slice::from))));
    tree.add(u64::MAX, entries).expect("written");
}

/// Merges all flushes into the top level, in one step.
pub fn merge_flushes(tree: &Tree) -> Result<(), EngineError> {
    let merge = tree.runs().merge_of_flushes(u64::MAX, u64::MAX).expect("a flush");
    tree.merge_step(merge, u64::MAX, u64::MAX).map(drop)
}

pub fn patch(file: &Path, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = fs::read(file).expect("readable");
    change(&mut bytes);
    fs::write(file, bytes).expect("written");
}

#[test]
fn bounds_may_be_longer_than_a_key() {
    let (_dir, tree) = new_tree();
    add(&tree, [vec![1], vec![2; KEY_BYTES_MAX], vec![3]], 1, Some(b""));
    let tables = tree.snapshot();
    let long = || Bound::Included(vec![2; KEY_BYTES_MAX + 1]);
    let first_bytes = |range| {
        tables
            .range(range)
            .map(|entry| entry.expect("readable").key[0])
            .collect::<Vec<_>>()
    };
    assert_eq!(first_bytes((long(), Bound::Unbounded)), [3]);
    assert_eq!(first_bytes((Bound::Unbounded, long())), [1, 2]);
    assert_eq!(first_bytes((long(), long())), [0; 0]);
    assert_eq!(tables.get(&vec![2; KEY_BYTES_MAX + 1]).expect("readable"), None);
}

#[test]
fn files_of_other_programs_are_not_damage() {
    let (dir, tree) = new_tree();
    add(&tree, [[1]], 1, Some(b""));
    let folder = dir.path().join("tables");
    for name in [".nfs000001", "0.swp", "00"] {
        fs::write(folder.join(name), "x").expect("written");
    }
    fs::create_dir(folder.join("7")).expect("created");
    let tree = Caches::default().open(dir.path()).expect("opened");
    assert!(tree.snapshot().get(&[1]).expect("readable").is_some());
    assert_eq!(
        fs::read_dir(folder).expect("listed").count(),
        5,
        "nothing is deleted"
    );
}

#[test]
fn the_tables_of_a_failed_change_stay_exactly_while_the_list_on_disk_may_name_them() {
    // A directory in place of a file makes the change fail at that file.
    for (blocked, files_left) in [("v1", 0), ("current.tmp", 0), ("current", 1)] {
        let (dir, tree) = new_tree();
        let blocked = dir.path().join(blocked);
        drop(fs::remove_file(&blocked));
        fs::create_dir(&blocked).expect("created");
        for _ in 0..3 {
            assert!(
                tree.add(u64::MAX, std::iter::once(Ok(Entry::new([1].into(), 1, None))))
                    .is_err()
            );
            assert_eq!(
                (tree.tables().len(), files(&tree.table_folder()).len()),
                (0, files_left)
            );
        }
        fs::remove_dir(blocked).expect("removed");
        add(&tree, [[2]], 2, None);
        assert_eq!(files(dir.path()).len(), 3, "a table, a list and `current`");
        assert_eq!(
            Caches::default()
                .open(dir.path())
                .expect("opened")
                .last_sequence(),
            Some(2)
        );
    }
}

fn files(path: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let Ok(entries) = fs::read_dir(path) else {
        return vec![(path.into(), fs::read(path).expect("a file"))];
    };
    let mut all = Vec::from_iter(entries.flat_map(|entry| files(&entry.expect("listed").path())));
    all.sort();
    all
}

#[test]
fn opening_read_only_changes_nothing() {
    for damaged in ["v77", "tables/0", "current"] {
        let (dir, tree) = new_tree();
        add(&tree, ["a", "b"], 1, Some(b""));
        for name in ["tables/77", "tables/notes", "v77"] {
            fs::write(dir.path().join(name), "new").expect("written");
        }
        patch(&dir.path().join(damaged), |bytes| bytes[0] ^= 1);
        let before = files(dir.path());
        let checked = CheckedTree::open(dir.path()).map(|tree| tree.values(Vec::new()).count());
        assert_eq!(checked.ok(), (damaged == "v77").then_some(2));
        let readable = DamagedTree::open(dir.path()).values(Vec::new()).count();
        assert_eq!(readable, if damaged == "tables/0" { 0 } else { 2 });
        assert_eq!(files(dir.path()), before);
    }
}

/// Writes two tables with interleaved keys and damages one. Returns the number of readable keys and the
/// number of gaps.
fn read_after(damage: impl Fn(&mut [u8])) -> (usize, u64) {
    let (dir, tree) = new_tree();
    for table in 0..2 {
        let keys = (0..KEYS_PER_TABLE).map(|n| ((2 * n + table) as u128 * (1 << 100)).to_be_bytes());
        add(&tree, keys, 1, Some(&[7; 4_096]));
    }
    patch(&table::path(dir.path(), 1), |bytes| damage(bytes));
    let damaged = DamagedTree::open(dir.path());
    let read: Result<Vec<_>, _> = damaged.values(Vec::new()).collect();
    (read.expect("no error").len(), damaged.gaps())
}

#[test]
fn damaged_blocks_lose_only_their_own_keys() {
    let damage = |bytes: &mut [u8]| {
        [10_000, 200_000, 700_000]
            .into_iter()
            .for_each(|at| bytes[at] ^= 1);
    };
    assert_eq!(read_after(damage), (2 * KEYS_PER_TABLE - 3, 3));
}

#[test]
fn a_damaged_index_loses_no_key() {
    let last_value = |bytes: &[u8]| {
        bytes
            .windows(64)
            .rposition(|window| window == [7; 64])
            .expect("a value")
    };
    assert_eq!(
        read_after(|bytes| bytes[last_value(bytes) + 300] ^= 1),
        (2 * KEYS_PER_TABLE, 0)
    );
}

#[test]
fn a_table_that_cannot_be_opened_is_a_gap() {
    assert_eq!(read_after(|bytes| bytes.fill(0)), (KEYS_PER_TABLE, 1));
}

#[test]
fn a_truncated_table_keeps_its_first_blocks() {
    assert_eq!(
        read_after(|bytes| bytes[45_000..].fill(0)),
        (KEYS_PER_TABLE + 10, 1)
    );
}

fn bytes_of_files(tree: &Tree) -> u64 {
    tree.tables()
        .iter()
        .map(|table| fs::metadata(table.path()).expect("a table").len())
        .sum()
}

#[test]
fn the_size_of_a_tree_and_of_its_next_merge_covers_the_files_for_keys_of_any_length() {
    for key_bytes in [8, 500, 3_000, 8_000, KEY_BYTES_MAX] {
        let (_dir, tree) = new_tree();
        let keys = (0..40).map(|first| [vec![first], vec![7; key_bytes - 1]].concat());
        add(&tree, keys.clone(), 1, Some(b"v"));
        let estimate = 40 * (key_bytes + index_bytes(key_bytes, 1)) as u64 + 4_096;
        assert!(bytes_of_files(&tree) <= estimate, "keys of {key_bytes} bytes");
        add(&tree, keys, 2, Some(b"w"));
        let expected = tree.runs().merge_bytes(1 << 20);
        merge_flushes(&tree).expect("merged");
        let files = bytes_of_files(&tree);
        assert!(files <= expected, "keys of {key_bytes} bytes");
        assert!(
            (files..files + 8_192).contains(&tree.bytes()),
            "keys of {key_bytes} bytes"
        );
        assert_eq!(tree.runs().merge_bytes(1 << 20), tree.bytes());
    }
}

#[test]
fn a_merge_does_not_undo_the_compression_of_older_tables() {
    let (_dir, tree) = new_tree();
    (0..2).for_each(|batch| add(&tree, (0..100).map(|key| [key]), batch, Some(&[0; 100_000])));
    merge_flushes(&tree).expect("merged");
    (2..6).for_each(|batch| add(&tree, [[0], [99]], batch, Some(b"v")));
    let expected = tree.runs().merge_bytes(1 << 20);
    merge_flushes(&tree).expect("merged");
    assert!(
        bytes_of_files(&tree) <= expected,
        "{} of {expected} bytes",
        bytes_of_files(&tree)
    );
}
