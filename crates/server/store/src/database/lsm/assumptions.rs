//! Tests of what the store assumes about `lsm-tree`. If one fails after an upgrade, the code that relies on
//! it must change too.

use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Arc;

use lsm_tree::coding::Decode;
use lsm_tree::compaction::MoveDown;
use lsm_tree::merge::Merger;
use lsm_tree::mvcc_stream::MvccStream;
use lsm_tree::table::filter::standard_bloom::Builder as BloomFilter;
use lsm_tree::table::{Scanner, Writer, block};
use lsm_tree::{AbstractTree, AnyTree, Cache, Checksum, CompressionType, Config, Error, SeqNo, Table};
use xxhash_rust::xxh3::xxh3_128;

use super::tests::{add, merge_flushes, new_tree, patch};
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
    Table::recover(
        file.to_owned(),
        Checksum::from_raw(0),
        0,
        0,
        cache,
        None,
        false,
        false,
    )
}

/// Opens the files of `tree` with the library, as earlier releases do.
fn in_library(tree: &Tree) -> AnyTree {
    defaults(&tree.path).open().expect("opened")
}

/// Returns the first byte of each key, its batch, and whether it has a value.
fn summary(entries: impl Iterator<Item = lsm_tree::Result<InternalValue>>) -> Vec<(u8, u64, bool)> {
    let entries = entries.map(|entry| from_internal(entry.expect("readable")));
    entries
        .map(|entry| (entry.key[0], entry.sequence, entry.value.is_some()))
        .collect()
}

#[test]
fn the_store_writes_the_same_list_as_the_library() {
    let (dir, tree) = new_tree();
    let library = in_library(&tree);
    for (batch, level) in [(1, 6), (2, 3), (3, 0), (4, 0)] {
        library.insert([1], "", batch);
        library.flush_active_memtable(0).expect("flushed");
        if level > 0 {
            library.compact(Arc::new(MoveDown(0, level)), 0).expect("moved");
        }
    }
    let current_list = || {
        let (current, number) = list::current(dir.path()).expect("readable");
        let list = fs::read(dir.path().join(format!("v{number}"))).expect("a list");
        (number, list, fs::read(current).expect("readable").split_off(8))
    };
    let (number, list, checksum) = current_list();
    let tree = Caches::default().open(dir.path()).expect("opened");
    tree.rewrite_list().expect("written");
    assert_eq!(current_list(), (number + 1, list, checksum));
    assert_eq!(
        Vec::from_iter(tree.runs().tables().map(Table::get_highest_seqno)),
        [4, 3, 2, 1]
    );
}

#[test]
fn a_level_with_several_runs_keeps_their_order() {
    let (dir, tree) = new_tree();
    let library = in_library(&tree);
    for (batch, level) in [(1, 6), (2, 6), (3, 5), (4, 1), (5, 1)] {
        library.insert([1], "", batch);
        library.flush_active_memtable(0).expect("flushed");
        library.compact(Arc::new(MoveDown(0, level)), 0).expect("moved");
    }
    let tree = Caches::default().open(dir.path()).expect("opened");
    assert_eq!(
        Vec::from_iter(tree.runs().tables().map(Table::get_highest_seqno)),
        [5, 4, 3, 2, 1]
    );
}

#[test]
fn the_list_has_the_number_the_checksum_and_the_offset_of_each_table() {
    let (dir, tree) = new_tree();
    add(&tree, [[1]], 1, BLOCK);
    merge_flushes(&tree).expect("moved");
    [[1], [2]].into_iter().for_each(|key| add(&tree, [key], 2, BLOCK));
    // Only an ingested table has an offset.
    let any = in_library(&tree);
    any.register_tables(&[], None, None, &[], 0)
        .expect("a sequence number is used");
    let mut ingestion = any.ingestion().expect("begun");
    ingestion
        .write([1], "")
        .and_then(|()| ingestion.finish())
        .expect("ingested");
    Caches::default()
        .open(dir.path())
        .and_then(|tree| tree.rewrite_list())
        .expect("written");
    let listed = list::read(dir.path()).expect("readable");
    assert!(listed.len() == 4 && listed[0].sequence_offset > 0);
    for (listed, table) in listed.iter().zip(tables(&any)) {
        assert_eq!(
            (listed.number, listed.sequence_offset),
            (table.id(), table.global_seqno())
        );
        let file = fs::read(table::path(dir.path(), listed.number)).expect("a table");
        assert_eq!(listed.checksum.into_u128(), xxh3_128(&file));
    }
}

#[test]
fn no_checksum_of_a_list_or_of_a_whole_table_is_checked() {
    let (dir, tree) = new_tree();
    add(&tree, [[1]], 1, BLOCK);
    let wrong = Checksum::from_raw(7);
    list::replace_checksum(dir.path(), tables(&in_library(&tree))[0].checksum(), wrong).expect("patched");
    patch(&dir.path().join("current"), |bytes| bytes[8] ^= 1);
    assert_eq!(
        tables(&defaults(dir.path()).open().expect("opened"))[0].checksum(),
        wrong
    );
}

#[test]
fn opening_deletes_unlisted_files_and_treats_a_tree_without_current_as_new() {
    let (dir, tree) = new_tree();
    add(&tree, [[1]], 1, BLOCK);
    let unlisted = ["tables/77", "v77"].map(|name| dir.path().join(name));
    unlisted
        .iter()
        .for_each(|file| fs::write(file, "").expect("written"));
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
fn a_replaced_table_is_deleted_when_its_last_reader_is_gone() {
    let (dir, tree) = new_tree();
    add(&tree, [[1]], 1, BLOCK);
    add(&tree, [[1]], 2, BLOCK);
    let version = tree.snapshot();
    merge_flushes(&tree).expect("merged");
    assert!(table::path(dir.path(), 0).exists());
    drop(version);
    assert!(!table::path(dir.path(), 0).exists());
}

#[test]
fn runs_come_newest_first_and_tables_return_the_last_change_before_a_batch() {
    let (_dir, tree) = new_tree();
    add(&tree, [[1]], 1, BLOCK);
    merge_flushes(&tree).expect("moved");
    add(&tree, [[1]], 2, BLOCK);
    add(&tree, [[1]], 3, None);
    let version = in_library(&tree).current_version();
    let before = |batch| {
        let tables = version
            .iter_levels()
            .flat_map(|level| level.iter())
            .filter_map(|run| run.get_for_key(&[1]));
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
    assert_eq!(in_library(&tree).iter(SeqNo::MAX, None).count(), 1);
    let tables = tables(&in_library(&tree));
    let merged = || {
        Merger::new(
            tables
                .iter()
                .rev()
                .map(|table| table.range(Slice::from([2])..))
                .collect(),
        )
    };
    assert_eq!(summary(merged()), [(2, 2, false), (2, 1, true), (3, 1, true)]);
    assert_eq!(summary(MvccStream::new(merged())), [(2, 2, false), (3, 1, true)]);
    assert_eq!(
        (tables[0].metadata.item_count, tables[0].tombstone_count()),
        (2, 2),
        "removals are items"
    );
}

#[test]
fn a_bound_that_is_longer_than_a_key_causes_a_panic() {
    let (_dir, tree) = new_tree();
    let scan = |bytes| {
        catch_unwind(AssertUnwindSafe(|| {
            in_library(&tree)
                .range(vec![1; bytes].., SeqNo::MAX, None)
                .count()
        }))
    };
    assert!(scan(KEY_BYTES_MAX).is_ok() && scan(KEY_BYTES_MAX + 1).is_err());
}

#[test]
fn the_cache_refuses_large_blocks_and_only_our_settings_divide_indexes_and_filters() {
    let (dir, tree) = new_tree();
    add(&tree, [[1]], 1, Some(&[7; 1 << 16]));
    let cache = Arc::new(Cache::with_capacity_bytes(70_000));
    let plain = defaults(dir.path())
        .use_cache(cache.clone())
        .open()
        .expect("opened");
    assert!(plain.get([1], SeqNo::MAX).expect("readable").is_some() && cache.size() < 1 << 16);
    plain.insert([1], "", 2);
    plain.flush_active_memtable(0).expect("flushed");
    let divided = |table: &Table| (table.regions.index.is_some(), table.regions.filter_tli.is_some());
    assert_eq!(
        Vec::from_iter(tables(&plain).iter().map(divided)),
        [(false, false), (true, true)]
    );
}

#[test]
fn a_damaged_block_hides_no_other_and_truncation_is_an_io_error() {
    let (dir, tree) = new_tree();
    add(&tree, [[1], [2]], 1, BLOCK);
    let file = table::path(dir.path(), 0);
    patch(&file, |bytes| bytes[100] ^= 1);
    let table = open_alone(&file).expect("opened");
    assert!(matches!(
        table.iter().next(),
        Some(Err(Error::ChecksumMismatch { .. }))
    ));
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
    writer
        .write(to_internal(Entry::new([1].into(), 5, None)))
        .expect("written");
    let (_, checksum) = writer.finish().expect("finished").expect("a table");
    assert_eq!(
        checksum.into_u128(),
        xxh3_128(&fs::read(&file).expect("readable"))
    );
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
    merge_flushes(&tree).expect("moved");
    for compression in [CompressionType::None, CompressionType::Lz4] {
        let file = Arc::clone(&tables(&in_library(&tree))[0].path);
        let intact = fs::read(&*file).expect("readable");
        let header = block::Header::decode_from(&mut &intact[..]).expect("a header");
        assert_eq!(
            header.data_length == header.uncompressed_length,
            compression == CompressionType::None
        );
        let rewrite = tree.runs().rewrite_before(u64::MAX, 0).expect("a table");
        tree.merge_step(rewrite, u64::MAX, u64::MAX).expect("merged");
        fs::write(&*file, &intact[..intact.len() - 100]).expect("written");
        assert!(open_alone(&file).is_err());
        let scanner = Scanner::new(&file, usize::MAX, compression, 0).expect("opened");
        assert_eq!(summary(scanner.take_while(Result::is_ok)), [(1, 1, true)]);
    }
}
