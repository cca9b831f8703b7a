//! Tests of what the store assumes about `lsm-tree`. If one fails after an upgrade, the code that relies on
//! it must change too.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, thread};

use lsm_tree::coding::Decode;
use lsm_tree::compaction::MoveDown;
use lsm_tree::merge::Merger;
use lsm_tree::mvcc_stream::MvccStream;
use lsm_tree::table::filter::standard_bloom::Builder as BloomFilter;
use lsm_tree::table::{Scanner, Writer, block};
use lsm_tree::{AbstractTree, AnyTree, Cache, Checksum, CompressionType, Config, Error, Table};
use xxhash_rust::xxh3::xxh3_128;

use super::merge::{MERGED_TABLES_MAX, PARTS};
use super::tests::{FULL, add, new_tree, patch};
use super::*;

const BLOCK: Option<&[u8]> = Some(&[7; 4_096]);

fn defaults(path: &Path) -> Config {
    Config::new(path, Default::default(), Default::default())
}

fn tables(tree: &impl AbstractTree) -> Vec<Table> {
    tree.current_version().iter_tables().cloned().collect()
}

fn open_alone(file: &Path) -> lsm_tree::Result<Table> {
    let cache = Arc::new(Cache::with_capacity_bytes(0));
    Table::recover(file.to_owned(), Checksum::from_raw(0), 0, 0, cache, None, false, false)
}

fn move_down(tree: &Tree, level: u8) {
    tree.inner.compact(Arc::new(MoveDown(0, level)), DROP_OLD_VERSIONS).expect("moved");
}

/// Returns the first byte of each key, its batch, and whether it has a value.
fn summary(entries: impl Iterator<Item = lsm_tree::Result<InternalValue>>) -> Vec<(u8, u64, bool)> {
    let entries = entries.map(|entry| from_internal(entry.expect("readable")));
    entries.map(|(key, batch, value)| (key[0], batch, value.is_some())).collect()
}

#[test]
fn current_has_the_number_and_the_checksum_of_the_list_which_each_change_writes() {
    let (dir, tree) = new_tree();
    tree.inner.register_tables(&[], None, None, &[], DROP_OLD_VERSIONS).expect("written");
    let checksum = xxh3_128(&fs::read(dir.path().join("v1")).expect("a list"));
    let expected = [&1_u64.to_le_bytes()[..], &checksum.to_le_bytes(), &[0]].concat();
    assert_eq!(fs::read(dir.path().join("current")).expect("readable"), expected);
    assert_eq!(tree.inner.current_version().id(), 1);
}

#[test]
fn the_list_has_the_number_the_checksum_and_the_offset_of_each_table() {
    let (dir, tree) = new_tree();
    add(&tree, [[1]], 1, BLOCK);
    move_down(&tree, 6);
    [[1], [2]].into_iter().for_each(|key| add(&tree, [key], 2, BLOCK));
    // Only an ingested table has an offset.
    let any = AnyTree::Standard(tree.inner);
    let mut ingestion = any.ingestion().expect("begun");
    ingestion.write([1], "").and_then(|()| ingestion.finish()).expect("ingested");
    let listed = list::read(dir.path()).expect("readable");
    assert!(listed.len() == 4 && listed[0].sequence_offset > 0);
    for (listed, table) in listed.iter().zip(tables(&any)) {
        assert_eq!((listed.number, listed.sequence_offset), (table.id(), table.global_seqno()));
        let file = fs::read(table::path(dir.path(), listed.number)).expect("a table");
        assert_eq!(listed.checksum.into_u128(), xxh3_128(&file));
    }
}

#[test]
fn no_checksum_of_a_list_or_of_a_whole_table_is_checked() {
    let (dir, tree) = new_tree();
    add(&tree, [[1]], 1, BLOCK);
    let wrong = Checksum::from_raw(7);
    list::replace_checksum(dir.path(), tables(&tree.inner)[0].checksum(), wrong).expect("patched");
    patch(&dir.path().join("current"), |bytes| bytes[8] ^= 1);
    assert_eq!(tables(&defaults(dir.path()).open().expect("opened"))[0].checksum(), wrong);
}

#[test]
fn opening_deletes_unlisted_files_and_treats_a_tree_without_current_as_new() {
    let (dir, tree) = new_tree();
    add(&tree, [[1]], 1, BLOCK);
    let unlisted = ["tables/77", "v77"].map(|name| dir.path().join(name));
    unlisted.iter().for_each(|file| fs::write(file, "").expect("written"));
    assert_eq!(defaults(dir.path()).open().expect("opened").table_count(), 1);
    assert!(!unlisted.iter().any(|file| file.exists()));
    fs::remove_file(dir.path().join("current")).expect("removed");
    assert_eq!(defaults(dir.path()).open().expect("opened").table_count(), 0);
}

#[test]
fn unknown_files_among_the_tables_are_rejected_except_macos_metadata() {
    let (dir, _) = new_tree();
    let open_with = |name| {
        fs::write(dir.path().join(table::FOLDER).join(name), "").expect("written");
        defaults(dir.path()).open()
    };
    assert!(open_with("._notes").is_ok() && open_with(".DS_Store").is_ok());
    assert!(matches!(open_with("notes"), Err(Error::Unrecoverable)));
}

#[test]
fn a_second_attempt_at_a_change_overwrites_the_list_of_the_first() {
    let (dir, tree) = new_tree();
    let current = dir.path().join("current");
    fs::remove_file(&current).and_then(|()| fs::create_dir(&current)).expect("replaced");
    let attempt = || tree.inner.register_tables(&[], None, None, &[], DROP_OLD_VERSIONS);
    assert!(attempt().is_err() && dir.path().join("v0").exists());
    patch(&dir.path().join("v1"), Vec::clear);
    fs::remove_dir(&current).expect("removed");
    assert!(attempt().is_ok() && list::read(dir.path()).is_ok());
    assert_eq!(list::current(dir.path()).expect("readable").1, 1);
}

#[test]
fn the_history_lock_blocks_changes_to_the_list() {
    let (dir, tree) = new_tree();
    thread::scope(|scope| {
        let _history = tree.inner.get_version_history_lock();
        scope.spawn(|| tree.inner.register_tables(&[], None, None, &[], DROP_OLD_VERSIONS));
        thread::sleep(Duration::from_millis(50));
        assert!(!dir.path().join("v1").exists());
    });
    assert!(dir.path().join("v1").exists());
}

#[test]
fn an_unfinished_table_has_its_file_under_a_number_from_the_counter() {
    let (dir, tree) = new_tree();
    let number = tree.inner.table_id_counter.next() + 1;
    assert_eq!(tree.inner.next_table_id(), number);
    let entries = std::iter::once_with(|| {
        assert!(table::path(dir.path(), number).exists());
        Ok(to_internal(("key".into(), 1, None)))
    });
    let (written, _) = tree.inner.flush_to_tables(entries).expect("written").expect("tables");
    assert_eq!((written[0].id(), tree.inner.table_count()), (number, 0));
}

#[test]
fn a_replaced_table_is_deleted_when_its_last_reader_is_gone() {
    let (dir, tree) = new_tree();
    add(&tree, [[1]], 1, BLOCK);
    let version = tree.inner.current_version();
    tree.inner.major_compact(u64::MAX, DROP_OLD_VERSIONS).expect("merged");
    assert!(table::path(dir.path(), 0).exists());
    drop(version);
    assert!(!table::path(dir.path(), 0).exists());
}

#[test]
fn runs_come_newest_first_and_tables_return_the_last_change_before_a_batch() {
    let (_dir, tree) = new_tree();
    add(&tree, [[1]], 1, BLOCK);
    move_down(&tree, 6);
    add(&tree, [[1]], 2, BLOCK);
    add(&tree, [[1]], 3, None);
    let version = tree.inner.current_version();
    let before = |batch| {
        let tables =
            version.iter_levels().flat_map(|level| level.iter()).filter_map(|run| run.get_for_key(&[1]));
        summary(tables.filter_map(|table| table.get(&[1], batch, BloomFilter::get_hash(&[1])).transpose()))
    };
    assert_eq!(before(SeqNo::MAX), [(1, 3, false), (1, 2, true), (1, 1, true)]);
    assert_eq!(before(2), [(1, 1, true)]);
}

#[test]
fn the_ranges_of_a_tree_hide_removals_but_those_of_its_tables_do_not() {
    let (_dir, tree) = new_tree();
    add(&tree, [[1], [2], [3]], 1, BLOCK);
    add(&tree, [[1], [2]], 2, None);
    assert_eq!(tree.inner.iter(SeqNo::MAX, None).count(), 1);
    let tables = tables(&tree.inner);
    let merged = || Merger::new(tables.iter().rev().map(|table| table.range(Slice::from([2])..)).collect());
    assert_eq!(summary(merged()), [(2, 2, false), (2, 1, true), (3, 1, true)]);
    assert_eq!(summary(MvccStream::new(merged())), [(2, 2, false), (3, 1, true)]);
    assert_eq!((tables[0].metadata.item_count, tables[0].tombstone_count()), (2, 2), "removals are items");
}

#[test]
fn a_run_finds_the_first_and_the_last_table_of_a_range() {
    let (_dir, tree) = new_tree();
    (0..4).for_each(|table| add(&tree, [[2 * table], [2 * table + 1]], 1, None));
    let version = tree.inner.current_version();
    let run = version.l0().first_run().expect("a run");
    assert_eq!(run.range_overlap_indexes(&([3]..[6])), Some((1, 2)));
}

#[test]
fn a_bound_that_is_longer_than_a_key_causes_a_panic() {
    let (_dir, tree) = new_tree();
    let scan = |bytes| {
        catch_unwind(AssertUnwindSafe(|| tree.inner.range(vec![1; bytes].., SeqNo::MAX, None).count()))
    };
    assert!(scan(KEY_BYTES_MAX).is_ok() && scan(KEY_BYTES_MAX + 1).is_err());
}

#[test]
fn the_cache_refuses_large_blocks_and_only_our_settings_divide_indexes_and_filters() {
    let (dir, tree) = new_tree();
    add(&tree, [[1]], 1, Some(&[7; 1 << 16]));
    let cache = Arc::new(Cache::with_capacity_bytes(70_000));
    let plain = defaults(dir.path()).use_cache(cache.clone()).open().expect("opened");
    assert!(plain.get([1], SeqNo::MAX).expect("readable").is_some() && cache.size() < 1 << 16);
    plain.insert([1], "", 2);
    plain.flush_active_memtable(0).expect("flushed");
    let divided = |table: &Table| (table.regions.index.is_some(), table.regions.filter_tli.is_some());
    assert_eq!(Vec::from_iter(tables(&plain).iter().map(divided)), [(false, false), (true, true)]);
}

#[test]
fn a_damaged_block_hides_no_other_and_truncation_is_an_io_error() {
    let (dir, tree) = new_tree();
    add(&tree, [[1], [2]], 1, BLOCK);
    let file = table::path(dir.path(), 0);
    patch(&file, |bytes| bytes[100] ^= 1);
    let table = open_alone(&file).expect("opened");
    assert!(matches!(table.iter().next(), Some(Err(Error::ChecksumMismatch { .. }))));
    assert_eq!(summary(table.range(Slice::from([2])..)), [(2, 1, true)]);
    patch(&file, Vec::clear);
    assert!(matches!(table.iter().next(), Some(Err(Error::Io(error))) if EngineError::is_io_damage(&error)));
}

#[test]
fn a_written_table_has_its_number_and_opens_with_a_damaged_index_that_a_scan_does_not_need() {
    let (dir, _) = new_tree();
    let file = dir.path().join("repaired");
    let mut writer = Writer::new(file.clone(), 77, 0).expect("created");
    assert!(Writer::new(file.clone(), 77, 0).is_err(), "the file exists");
    writer.write(to_internal(([1].into(), 5, None))).expect("written");
    let (_, checksum) = writer.finish().expect("finished").expect("a table");
    assert_eq!(checksum.into_u128(), xxh3_128(&fs::read(&file).expect("readable")));
    let index = *open_alone(&file).expect("opened").regions.tli.offset();
    patch(&file, |bytes| bytes[usize::try_from(index).expect("small")] ^= 1);
    let table = open_alone(&file).expect("opened");
    assert!(table.id() == 77 && matches!(table.iter().next(), Some(Err(_))));
    assert_eq!(summary(table.scan().expect("opened")), [(1, 5, false)]);
}

#[test]
fn a_table_begins_with_a_block_whose_header_shows_the_compression_and_is_scanned_without_its_end() {
    let (_dir, tree) = new_tree();
    add(&tree, [[1]], 1, BLOCK);
    for compression in [CompressionType::None, CompressionType::Lz4] {
        let file = Arc::clone(&tables(&tree.inner)[0].path);
        let intact = fs::read(&*file).expect("readable");
        let header = block::Header::decode_from(&mut &intact[..]).expect("a header");
        assert_eq!(header.data_length == header.uncompressed_length, compression == CompressionType::None);
        tree.merge(FULL).expect("merged");
        fs::write(&*file, &intact[..intact.len() - 100]).expect("written");
        assert!(open_alone(&file).is_err());
        let scanner = Scanner::new(&file, usize::MAX, compression, 0).expect("opened");
        assert_eq!(summary(scanner.take_while(Result::is_ok)), [(1, 1, true)]);
    }
}

#[test]
fn merges_keep_the_numbers_of_batches_and_drop_removals_only_in_the_last_level() {
    let (_dir, tree) = new_tree();
    add(&tree, [[1], [2]], 1, BLOCK);
    move_down(&tree, 5);
    add(&tree, [[1]], 2, None);
    move_down(&tree, 3);
    tree.merge(Merge::Join { upper: 3, lower: 5 }).expect("merged");
    assert_eq!([3, 5].map(|level| tree.inner.level_table_count(level)), [Some(0), Some(1)]);
    assert_eq!(summary(tables(&tree.inner)[0].iter()), [(1, 2, false), (2, 1, true)]);
    tree.merge(FULL).expect("merged");
    assert_eq!(summary(tables(&tree.inner)[0].iter()), [(2, 1, true)]);
}

#[test]
fn a_table_that_overlaps_too_many_others_is_never_merged() {
    for (count, left) in [(MERGED_TABLES_MAX, 0), (MERGED_TABLES_MAX + 1, 1)] {
        let (_dir, tree) = new_tree();
        (0..count).for_each(|key| add(&tree, [key.to_be_bytes()], 1, Some(b"")));
        move_down(&tree, 6);
        let table_bytes = tree.level_bytes()[6] / count;
        add(&tree, (0..count).map(u64::to_be_bytes), 2, None);
        move_down(&tree, 5);
        tree.merge(Merge::Downward { table_bytes }).expect("merged");
        assert_eq!(tree.inner.level_table_count(5), Some(left));
    }
}

#[test]
fn only_a_drain_merges_the_last_table_above_the_last_level() {
    let (_dir, tree) = new_tree();
    add(&tree, [[1], [2]], 1, BLOCK);
    move_down(&tree, 6);
    add(&tree, [[1]], 2, None);
    move_down(&tree, 5);
    let table_bytes = 1 << 20;
    assert!(tree.merge(Merge::Downward { table_bytes }).expect("no error").is_none());
    tree.merge(Merge::Drain { table_bytes }).expect("merged");
    assert_eq!(tree.upper_bytes(), 0);
    assert!(tree.merge(Merge::Drain { table_bytes }).expect("no error").is_none());
    assert_eq!(summary(tables(&tree.inner)[0].iter()), [(2, 1, true)]);
}

#[test]
fn a_level_is_divided_only_together_with_dummy_deletes() {
    let (_dir, tree) = new_tree();
    add(&tree, [[0, 0], [255, 0]], 1, BLOCK);
    move_down(&tree, 6);
    add(&tree, (0..=255).map(|first| [first, 0]), 2, BLOCK);
    move_down(&tree, 4);
    // The parts are compressed, so their size must be derived from compressed tables.
    tree.merge(Merge::Join { upper: 4, lower: 5 }).expect("merged");
    let bytes = tree.level_bytes()[5];
    assert!(tree.merge(Merge::Division { bytes }).expect("no error").is_none());
    tree.merge(tree.prepare_division(bytes).expect("written")).expect("merged");
    let [new, divided, last] = [0, 5, 6].map(|level| tree.inner.level_table_count(level).expect("a level"));
    assert!(new == 0 && divided > usize::from(PARTS / 2) && last == 1, "{new}, {divided} and {last} tables");
    assert_eq!(tree.inner.len(SeqNo::MAX, None).expect("readable"), 256);
}
