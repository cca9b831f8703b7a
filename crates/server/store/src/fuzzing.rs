//! The entry point into the reader of a backup's layers, for `fuzz/`. It may not panic on any input.

use std::fs;
use std::path::Path;

use xxhash_rust::xxh3::xxh3_64;

use crate::database::{ALL_TOKENS, with_checksum};
use crate::layers::{self, Layer, LayerName, Layers, Stack, Summary, frame};

/// Reads and merges the layers that `bytes` describe, in the empty folder `dir`.
///
/// No mutation would get past the checksums, so they are added here. The byte 0xfe separates files, and 0xfd their
/// pages. The first file continues the index, and each other one is a layer.
pub fn layers(bytes: &[u8], dir: &Path) {
    const WRITABLE: &str = "the folder is writable";

    Layers::create(dir, &[]).expect(WRITABLE);
    let mut folder = Layers::resume(dir).expect(WRITABLE);
    let mut files = bytes.split(|byte| *byte == 0xfe).take(8).map(framed);
    let (more_index, _) = files.next().unwrap_or_default();

    let mut stack = Stack::empty(ALL_TOKENS, 0);
    for (content, last_page_at) in files {
        let layer = Layer {
            name: LayerName(xxh3_64(&content)),
            file_bytes: content.len() as u64,
            leaves_at: last_page_at,
            record_bytes: 0,
        };
        fs::write(folder.path_of(&layer), content).expect(WRITABLE);
        stack.layers.push(layer);
    }
    folder.push(stack).expect(WRITABLE);
    let index = dir.join(layers::FOLDER).join("index");
    fs::write(&index, [fs::read(&index).expect(WRITABLE), more_index].concat()).expect(WRITABLE);

    let folder = Layers::resume(dir).expect(WRITABLE);
    let _: Summary = folder
        .records()
        .flatten()
        .map(|record| Summary::of(&record))
        .sum();
    for mut stack in folder.stacks.clone() {
        let start = stack.merge_start(1).unwrap_or(0);
        drop(folder.merge(&mut stack, start));
    }
}

/// Returns a file, and the offset of its last page. A page that starts with 0xfc is a compressed one.
fn framed(pages: &[u8]) -> (Vec<u8>, u64) {
    let mut file = Vec::new();
    let mut last_page_at = 0;
    for page in pages.split(|byte| *byte == 0xfd) {
        last_page_at = file.len() as u64;
        if let [0xfc, block @ ..] = page {
            let body = with_checksum(block.to_vec());
            file.extend((body.len() as u32).to_le_bytes());
            file.extend(body);
        } else {
            file.extend(frame(&with_checksum(page.to_vec())));
        }
    }
    (file, last_page_at)
}
