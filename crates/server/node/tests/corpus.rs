//! Runs the fuzz targets on their corpus (`fuzz/corpus`). Each file is run unchanged, truncated at every
//! byte, and with every bit flipped.

use std::fs;
use std::path::{Path, PathBuf};

use cartwheel_node::fuzzing::TARGETS;

/// Only this many leading bytes of a file are truncated and flipped.
const MUTATED_BYTES_MAX: usize = 400;

fn corpus(target: &str) -> Vec<PathBuf> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../../fuzz/corpus")
        .join(target);
    let entries = fs::read_dir(&dir).unwrap_or_else(|error| panic!("{}: {error}", dir.display()));
    let mut files: Vec<PathBuf> = entries.map(|entry| entry.expect("readable").path()).collect();
    files.sort();
    files
}

#[test]
fn no_file_of_the_corpus_and_no_variant_of_it_causes_a_panic() {
    for (target, run) in TARGETS {
        let files = corpus(target);
        assert!(!files.is_empty(), "{target} has a corpus");
        for file in files {
            let bytes = fs::read(&file).expect("readable");
            run(&bytes);
            let length = bytes.len().min(MUTATED_BYTES_MAX);
            (0..length).for_each(|end| run(&bytes[..end]));
            for bit in 0..length * 8 {
                let mut changed = bytes.clone();
                changed[bit / 8] ^= 1 << (bit % 8);
                run(&changed);
            }
        }
    }
}
