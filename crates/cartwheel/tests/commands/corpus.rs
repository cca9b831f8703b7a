//! Runs the fuzz targets on their corpus (`fuzz/corpus`). Each file is run unchanged, and with each of its first
//! bytes truncated and flipped.

use std::fs;
use std::path::{Path, PathBuf};

use cartwheel_bulk::fuzzing as bulk;
use cartwheel_node::fuzzing as node;

fn corpus(target: &str) -> Vec<PathBuf> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../fuzz/corpus")
        .join(target);
    let entries = fs::read_dir(&dir).unwrap_or_else(|error| panic!("{}: {error}", dir.display()));
    let mut files: Vec<PathBuf> = entries.map(|entry| entry.expect("readable").path()).collect();
    files.sort();
    files
}

fn try_variants(target: &str, run: fn(&[u8]), mutated_bytes_max: usize) {
    let files = corpus(target);
    assert!(!files.is_empty(), "{target} has a corpus");
    for file in files {
        let bytes = fs::read(&file).expect("readable");
        run(&bytes);
        let length = bytes.len().min(mutated_bytes_max);
        (0..length).for_each(|end| run(&bytes[..end]));
        for bit in 0..length * 8 {
            let mut changed = bytes.clone();
            changed[bit / 8] ^= 1 << (bit % 8);
            run(&changed);
        }
    }
}

#[test]
fn no_message_of_the_corpus_causes_a_panic() {
    for (target, run) in node::TARGETS {
        try_variants(target, run, 400);
    }
}

#[test]
fn no_file_of_the_corpus_causes_a_panic() {
    try_variants("table", bulk::table, 4);
    try_variants("parquet", bulk::parquet, 4);
    let backup = |bytes: &[u8]| {
        let dir = tempfile::tempdir().expect("a directory");
        cartwheel_store::fuzzing::layers(bytes, dir.path());
    };
    try_variants("backup", backup, 1);
}
