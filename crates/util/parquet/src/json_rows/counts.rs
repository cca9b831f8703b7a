//! Checks the counts in a page for which the library allocates before it has read any value. A few damaged bytes could
//! otherwise take gigabytes.

use parquet::basic::Encoding;
use parquet::column::page::Page;

use crate::guard::varint;

/// Writers end a page after about a megabyte, or 20,000 rows.
const LENGTHS_MAX: u64 = 1 << 24;

/// Whether the counts are plausible. `page` has no repetition levels, unless it is of version 2.
pub(super) fn are_plausible(page: &Page, has_definitions: bool) -> bool {
    let values = match page {
        Page::DictionaryPage { buf, num_values, .. } => return *num_values as usize <= buf.len().max(2),
        Page::DataPage { buf, .. } if has_definitions => buf
            .split_first_chunk()
            .and_then(|(length, rest)| rest.get(u32::from_le_bytes(*length) as usize..)),
        Page::DataPage { buf, .. } => Some(&buf[..]),
        Page::DataPageV2 {
            buf,
            rep_levels_byte_len,
            def_levels_byte_len,
            ..
        } => buf.get(*rep_levels_byte_len as usize + *def_levels_byte_len as usize..),
    };

    let count_max = LENGTHS_MAX.min(page.num_values().into());
    let skip = |bytes| skip_lengths(bytes, count_max);
    match page.encoding() {
        Encoding::DELTA_LENGTH_BYTE_ARRAY => values.and_then(skip).is_some(),
        Encoding::DELTA_BYTE_ARRAY => values.and_then(skip).and_then(skip).is_some(),
        _ => true,
    }
}

/// Returns what follows at most `count_max` numbers in the encoding DELTA_BINARY_PACKED.
fn skip_lengths(bytes: &[u8], count_max: u64) -> Option<&[u8]> {
    let (block, bytes) = varint(bytes)?;
    let (miniblocks, bytes) = varint(bytes)?;
    let (count, bytes) = varint(bytes).filter(|(count, _)| *count <= count_max)?;
    let (_first, mut bytes) = varint(bytes)?;
    let miniblock = block.checked_div(miniblocks).filter(|values| *values > 0)?;

    let mut left = count.saturating_sub(1);
    while left > 0 {
        let (_least_delta, rest) = varint(bytes)?;
        let widths;
        (widths, bytes) = rest.split_at_checked(usize::try_from(miniblocks).ok()?)?;
        for width in widths
            .iter()
            .take(usize::try_from(left.div_ceil(miniblock)).ok()?)
        {
            let length = miniblock.checked_mul((*width).into())? / 8;
            bytes = bytes.get(usize::try_from(length).ok()?..)?;
        }
        left = left.saturating_sub(block);
    }
    Some(bytes)
}
