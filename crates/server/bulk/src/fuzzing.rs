//! The entry points into the readers of tables, for `fuzz/`. They may not panic on any input.

use std::io::Write as _;

use anyhow::Result;
use cartwheel_core::Key;
use cartwheel_core::bucket::Bucket;
use clap::Parser;

use crate::input::{Input, InputFormat};
use crate::plain::{Options, Reader};

#[derive(Parser)]
struct Command {
    #[command(flatten)]
    options: Options,
}

/// Imports a file, whose first line has the options.
pub fn table(bytes: &[u8]) {
    let mut parts = bytes.splitn(2, |byte| *byte == b'\n');
    let words = String::from_utf8_lossy(parts.next().unwrap_or_default());
    if let Ok(command) = Command::try_parse_from(["import"].into_iter().chain(words.split_whitespace())) {
        drop(read(parts.next().unwrap_or_default(), command.options));
    }
}

/// Imports a Parquet file whose key is in the column `id`.
pub fn parquet(bytes: &[u8]) {
    let options = Options {
        key_column: vec!["id".to_owned()],
        ..Options::default()
    };
    drop(read(bytes, options));
}

fn read(bytes: &[u8], options: Options) -> Result<()> {
    /// A few bytes of Parquet can have billions of rows.
    const ROWS_MAX: usize = 1_000;

    let mut file = tempfile::NamedTempFile::new()?;
    file.write_all(bytes)?;
    let mut input = Input::open(file.path())?;
    let format = options.prepare(&mut input, true)?;
    assert!(format != InputFormat::Export, "an export is no plain data");

    let bucket = Bucket::of(&Key::new(b"b", b"k"));
    let mut reader = Reader::new(input, format, options, Some(bucket), &[])?;
    for _ in 0..ROWS_MAX {
        if reader.next_key()?.is_none() {
            break;
        }
    }
    Ok(())
}
