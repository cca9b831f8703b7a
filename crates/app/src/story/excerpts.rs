//! Shortens long values, and keeps the parts in which they differ from others.

use std::ops::Range;

/// A value of this many letters is shown in full.
pub const LETTERS_MAX: usize = 100;
/// What is shown of a longer value that has nothing to differ from.
const HEAD: usize = 60;
const TAIL: usize = 30;
/// What is shown at the start of a value, and on each side of a difference.
const CONTEXT: usize = 20;
const BINARY_BYTES: usize = 8;

pub fn bytes_in_words(bytes: &[u8]) -> String {
    bytes_beside(bytes, &[] as &[&[u8]])
}

/// Describes `bytes` so that a reader can tell them from each of `others`.
pub fn bytes_beside(bytes: &[u8], others: &[impl AsRef<[u8]>]) -> String {
    let others = others.iter().map(AsRef::as_ref).filter(|other| *other != bytes);
    let Ok(text) = std::str::from_utf8(bytes) else {
        return binary_beside(bytes, others);
    };
    if text.is_empty() {
        return "an empty value".into();
    }
    let letters = Vec::from_iter(text.chars());
    if letters.len() <= LETTERS_MAX {
        return text.into();
    }

    let mut shown = Vec::new();
    for other in others {
        let other = Vec::from_iter(String::from_utf8_lossy(other).chars());
        let first = common_length(letters.iter(), other.iter());
        let last = letters.len() - common_length(letters[first..].iter().rev(), other[first..].iter().rev());
        shown.extend([0, first, last].map(|at| at.saturating_sub(CONTEXT)..letters.len().min(at + CONTEXT)));
    }
    if shown.is_empty() {
        shown = vec![0..HEAD, letters.len() - TAIL..letters.len()];
    }
    format!("{} ({} bytes)", with_gaps(&letters, &shown), bytes.len())
}

fn binary_beside<'a>(bytes: &[u8], others: impl Iterator<Item = &'a [u8]>) -> String {
    let of_same_length = others.filter(|other| other.len() == bytes.len());
    let mut offsets = Vec::from_iter(of_same_length.map(|other| common_length(bytes.iter(), other.iter())));
    offsets.sort_unstable();
    offsets.dedup();

    let mut text = format!("{} bytes", bytes.len());
    for offset in offsets {
        let part = bytes[offset..].iter().take(BINARY_BYTES);
        let hex = String::from_iter(part.map(|byte| format!("{byte:02x}")));
        text += &format!(" (0x{hex} at offset {offset})");
    }
    text
}

fn common_length<T: PartialEq>(one: impl Iterator<Item = T>, other: impl Iterator<Item = T>) -> usize {
    one.zip(other).take_while(|(one, other)| one == other).count()
}

/// Replaces each run of letters outside `shown` with three dots.
fn with_gaps(letters: &[char], shown: &[Range<usize>]) -> String {
    let mut text = String::new();
    let mut is_in_gap = false;
    for (index, letter) in letters.iter().enumerate() {
        let is_shown = shown.iter().any(|range| range.contains(&index));
        if is_shown {
            text.push(*letter);
        } else if !is_in_gap {
            text += "...";
        }
        is_in_gap = !is_shown;
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_values_show_where_they_differ() {
        let filler = "é".repeat(300);
        let values = ["tea", "milk", ""].map(|item| format!("{filler}<{item}>{filler}"));
        for (value, item) in values.iter().zip(["<tea>", "<milk>", "<>"]) {
            let text = bytes_beside(value.as_bytes(), &values);
            assert!(
                text.contains(item) && text.chars().count() < LETTERS_MAX,
                "{text}"
            );
        }

        let longer = format!("{filler}tea");
        assert!(bytes_beside(longer.as_bytes(), &[&filler]).ends_with("tea (603 bytes)"));
        assert!(bytes_beside(filler.as_bytes(), &[&longer]).ends_with("é (600 bytes)"));
    }

    #[test]
    fn binary_values_of_one_length_show_where_they_differ() {
        assert_eq!(
            bytes_beside(b"\xff\0\x01", &[b"\xff\0\x02"]),
            "3 bytes (0x01 at offset 2)"
        );
    }
}
