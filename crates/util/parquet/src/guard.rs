//! Guards against two ways in which the `parquet` crate fails on damaged files: panics, and unbounded
//! recursion on nested schemas.

use std::cell::Cell;
use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::panic::{self, AssertUnwindSafe};
use std::sync::Once;

use parquet::basic::CompressionCodec;
use parquet::errors::ParquetError;
use parquet::file::reader::{FileReader, SerializedFileReader};

/// Bounds the nesting depth, which cannot exceed the number of elements. Real tables have a few hundred
/// columns.
const SCHEMA_ELEMENTS_MAX: u64 = 2_000;
/// Enough for that depth, even in an unoptimized build.
const STACK_BYTES: usize = 64 << 20;
/// A file ends with the length of its footer and `PAR1`, four bytes each.
const TRAILER_BYTES: i64 = 8;
/// Enough of the footer for the version and the length of the schema list.
const FOOTER_START_BYTES: u64 = 32;
/// The longest varint that always fits into a `u64`.
const VARINT_BYTES_MAX: usize = 9;

thread_local! {
    static IS_QUIET: Cell<bool> = const { Cell::new(false) };
}

/// Runs `read`, and turns its panic into an error without printing it.
pub fn catch<T>(read: impl FnOnce() -> Result<T, ParquetError>) -> Result<T, ParquetError> {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let earlier = panic::take_hook();
        panic::set_hook(Box::new(move |panic| {
            if !IS_QUIET.get() {
                earlier(panic);
            }
        }));
    });

    IS_QUIET.set(true);
    let result = panic::catch_unwind(AssertUnwindSafe(read));
    IS_QUIET.set(false);
    result.unwrap_or_else(|_| Err(ParquetError::General("the file is damaged".into())))
}

/// Parses the footer on a thread with a large stack, unless the schema could be too deep even for that.
pub fn open(mut file: File) -> Result<SerializedFileReader<File>, ParquetError> {
    if let Some(count) = schema_elements(&mut file)
        && count > SCHEMA_ELEMENTS_MAX
    {
        let message = format!("the schema has {count} columns and groups; allowed: {SCHEMA_ELEMENTS_MAX}");
        return Err(ParquetError::General(message));
    }

    let thread = std::thread::Builder::new()
        .stack_size(STACK_BYTES)
        .spawn(|| catch(|| SerializedFileReader::new(file)))?;
    thread.join().expect("the thread catches its panics")
}

/// Fails if the library was built without the codec of the column `leaf`.
pub fn check_compression(file: &SerializedFileReader<File>, leaf: usize) -> Result<(), String> {
    for group in file.metadata().row_groups() {
        let codec = group.columns().get(leaf).map(|chunk| chunk.compression_codec());
        if let Some(codec @ (CompressionCodec::BROTLI | CompressionCodec::LZO)) = codec {
            let codec = format!("{codec:?}").to_lowercase();
            return Err(format!(
                "the file is compressed with {codec}; allowed: zstd, snappy, gzip, lz4, none"
            ));
        }
    }
    Ok(())
}

/// Returns the length of the schema list, which follows the version in the footer. Any other damage to the
/// footer is left to the library.
fn schema_elements(file: &mut File) -> Option<u64> {
    let mut length = [0; 4];
    file.seek(SeekFrom::End(-TRAILER_BYTES)).ok()?;
    file.read_exact(&mut length).ok()?;
    let footer_bytes = i64::from(u32::from_le_bytes(length));

    let mut footer = Vec::new();
    file.seek(SeekFrom::End(-TRAILER_BYTES - footer_bytes)).ok()?;
    file.take(FOOTER_START_BYTES).read_to_end(&mut footer).ok()?;

    // In Thrift's compact protocol, 0x15 introduces the integer in field 1, and 0x19 the list in field 2.
    // A long list starts with four set bits, and its length follows as a varint.
    let (_, rest) = varint(footer.strip_prefix(&[0x15])?)?;
    match rest {
        [0x19, 0xf0..=0xff, rest @ ..] => Some(varint(rest)?.0),
        _ => None,
    }
}

pub fn varint(bytes: &[u8]) -> Option<(u64, &[u8])> {
    let last = bytes
        .iter()
        .take(VARINT_BYTES_MAX)
        .position(|byte| *byte < 0x80)?;
    let (digits, rest) = bytes.split_at(last + 1);
    let number = digits
        .iter()
        .rev()
        .fold(0, |number, byte| number << 7 | u64::from(byte & 0x7f));
    Some((number, rest))
}
