//! Compares a tree with a map, through random flushes, partial merges and restarts.

use std::collections::BTreeMap;
use std::fs;
use std::ops::Bound;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{add, new_tree};
use crate::database::lsm::{Caches, EngineError, Entry, Merge, Slice, Table, Tree, table};

const KEYS: u64 = 200;
const TABLE_BYTES: u64 = 300;
const TOP_LEVEL_BYTES: u64 = 4 << 10;

struct Random {
    seed: u64,
    draws: u64,
}

impl Random {
    fn below(&mut self, limit: u64) -> u64 {
        self.draws += 1;
        xxh3_64_with_seed(&self.draws.to_le_bytes(), self.seed) % limit
    }
}

fn key(number: u64) -> Slice {
    number.to_be_bytes().into()
}

/// Returns the space that the smallest step of any merge can need.
fn two_tables(tree: &Tree) -> u64 {
    2 * tree.runs().tables().map(table::disk_bytes).max().unwrap_or(0)
}

fn step(tree: &Tree, merge: Merge, free_bytes: u64) -> Option<Merge> {
    tree.merge_step(merge, TABLE_BYTES, free_bytes)
        .expect("merged")?
        .rest
}

fn compact_on_a_full_disk(tree: &Tree) {
    loop {
        let Some(merge) = tree.runs().merge_of_flushes(u64::MAX, TOP_LEVEL_BYTES) else {
            break;
        };
        step(tree, merge, two_tables(tree));
    }
    for mut merge in Merge::of_all_levels() {
        while let Some(rest) = step(tree, merge, two_tables(tree)) {
            merge = rest;
        }
    }
}

fn assert_holds(tree: &Tree, expected: &BTreeMap<Slice, (u64, Slice)>, random: &mut Random) {
    let seed = random.seed;
    let tables = tree.snapshot();
    for key in (0..KEYS).map(key) {
        let found = tables
            .latest(&key)
            .expect("readable")
            .and_then(|entry| Some((entry.sequence, entry.value?)));
        assert_eq!(found.as_ref(), expected.get(&key), "seed {seed}");
    }
    let first = random.below(KEYS);
    let mut bound = |number| match random.below(3) {
        0 => Bound::Included(key(number)),
        1 => Bound::Excluded(key(number)),
        _ => Bound::Unbounded,
    };
    let range = (bound(first), bound(first + KEYS / 4));
    let to_vec = |bound: &Bound<Slice>| bound.as_ref().map(|key| key.to_vec());
    let entries = tables
        .range((to_vec(&range.0), to_vec(&range.1)))
        .map(|entry| entry.expect("readable"));
    let values = entries.filter_map(|entry| entry.value);
    assert!(
        values.eq(expected.range(range).map(|(_, (_, value))| value.clone())),
        "seed {seed}"
    );
    assert_eq!(
        fs::read_dir(tree.table_folder()).expect("listed").count(),
        tree.tables().len(),
        "seed {seed}"
    );
}

#[test]
fn no_step_of_a_merge_changes_what_a_tree_holds() {
    for seed in 0..8 {
        let mut random = Random { seed, draws: 0 };
        let (dir, mut tree) = new_tree();
        let mut expected = BTreeMap::new();
        for batch in 1..=40_u64 {
            let first = random.below(KEYS) * random.below(2);
            let end = KEYS.min(first + 1 + random.below(2 * KEYS));
            let removals = random.below(5);
            let entries = (first..end).step_by(1 << random.below(6)).map(|number| {
                let value = (random.below(4) >= removals).then(|| key(batch * KEYS + number));
                match value.clone() {
                    Some(value) => expected.insert(key(number), (batch, value)),
                    None => expected.remove(&key(number)),
                };
                Ok(Entry::new(key(number), batch, value))
            });
            tree.add(TABLE_BYTES, entries).expect("flushed");
            let mut rest = None;
            for _ in 0..random.below(20) {
                let Some(merge) = rest.or_else(|| tree.runs().due_merge(3, TOP_LEVEL_BYTES)) else {
                    break;
                };
                let free_bytes = two_tables(&tree) << random.below(4);
                let merged = tree.merge_step(merge, TABLE_BYTES << random.below(3), free_bytes);
                rest = merged.expect("merged").expect("a step").rest;
                assert_holds(&tree, &expected, &mut random);
            }
            if random.below(4) == 0 {
                tree = Caches::default().open(dir.path()).expect("opened");
            }
        }
        compact_on_a_full_disk(&tree);
        assert_holds(&tree, &expected, &mut random);
        assert_eq!(
            tree.tables().iter().flat_map(Table::scan).count(),
            expected.len(),
            "seed {seed}"
        );
    }
}

#[test]
fn a_few_deletes_that_span_hundreds_of_tables_need_the_space_of_two() {
    let (_dir, tree) = new_tree();
    let value = Slice::from([7; TABLE_BYTES as usize]);
    tree.load(
        TABLE_BYTES..=TABLE_BYTES,
        (1..=300).map(|number| Ok(Entry::new(key(number), 1, Some(value.clone())))),
    )
    .expect("loaded");
    assert_eq!(tree.tables().len(), 300);
    add(&tree, (0..=310).step_by(10).map(key), 2, None);

    let merge = tree.runs().merge_of_flushes(2, u64::MAX).expect("a flush");
    assert!(matches!(
        tree.merge_step(merge, TABLE_BYTES, two_tables(&tree) - 1),
        Err(EngineError::NoRoom)
    ));
    compact_on_a_full_disk(&tree);
    assert_eq!(tree.tables().iter().flat_map(Table::scan).count(), 270);
}

#[test]
fn a_merge_that_finds_damage_changes_nothing() {
    // The damage is before the cut, after it, and in the target.
    for (damaged_table, offset) in [(4, 100), (4, 13_000), (0, 100)] {
        let (dir, tree) = new_tree();
        for number in 0..4 {
            add(&tree, [key(number)], 1, Some(&[7; 4_096]));
        }
        super::merge_flushes(&tree).expect("moved");
        add(&tree, (0..4).map(key), 2, Some(&[8; 4_096]));
        super::patch(&table::path(dir.path(), damaged_table), |bytes| {
            bytes[offset] ^= 1;
        });
        let before = super::files(dir.path());

        let merge = tree.runs().merge_of_flushes(2, u64::MAX).expect("a flush");
        assert!(
            tree.merge_step(merge, TABLE_BYTES, two_tables(&tree))
                .is_err_and(|error| error.is_damage())
        );
        assert_eq!(super::files(dir.path()), before);
    }
}

#[test]
fn the_upper_levels_stay_a_small_share_of_the_bottom_one() {
    const TABLE_BYTES: u64 = 64 << 10;
    let mut random = Random { seed: 1, draws: 0 };
    let (_dir, tree) = new_tree();
    for batch in 0..90 {
        let entries = (batch % 30..1_500).step_by(30).map(|number| {
            let value = Vec::from_iter((0..250).flat_map(|_| random.below(u64::MAX).to_be_bytes()));
            Ok(Entry::new(key(number), batch + 1, Some(value.into())))
        });
        tree.add(TABLE_BYTES, entries).expect("flushed");
        while let Some(merge) = tree.runs().due_merge(2, 200 << 10) {
            tree.merge_step(merge, TABLE_BYTES, u64::MAX).expect("merged");
        }
    }
    assert!(tree.bytes() < 3_000_000 * 13 / 10, "{}", tree.bytes());
}

#[test]
fn blocks_end_before_large_values_and_grow_with_their_keys() {
    let blocks = |key_bytes: usize, value_bytes: &[usize]| {
        let (_dir, tree) = new_tree();
        let entries = value_bytes.iter().zip(0..).map(|(bytes, number)| {
            Ok(Entry::new(
                vec![number; key_bytes].into(),
                1,
                Some(vec![0; *bytes].into()),
            ))
        });
        tree.add(u64::MAX, entries).expect("flushed");
        tree.tables()[0].0.metadata.data_block_count
    };
    assert_eq!(blocks(10, &[100, 100, 100_000, 100, 100]), 3);
    assert_eq!(blocks(30_000, &[100; 16]), 2);
}
