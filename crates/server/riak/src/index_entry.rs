//! Validates and normalizes the secondary index entries that a client writes.

use bytes::Bytes;
use cartwheel_core::Key;
use cartwheel_wire::index_entry_bytes;
use cartwheel_wire::limits::INDEX_BYTES_MAX;

use crate::content::Pair;
use crate::index::Kind;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IndexEntryError {
    #[error("index {} has no known type", String::from_utf8_lossy(.0))]
    Field(Vec<u8>),
    #[error(
        "{} is not a valid value for index {}",
        String::from_utf8_lossy(value),
        String::from_utf8_lossy(field)
    )]
    Value { field: Vec<u8>, value: Vec<u8> },
    #[error(
        "the index entries are too large: each repeats the bucket and the key, and the limit for one value is \
         {INDEX_BYTES_MAX} bytes; use fewer entries or a shorter key"
    )]
    TooLarge,
}

/// Normalizes the index entries of a write to `key`: the names are in lower case, integers have no superfluous
/// characters, and the entries are sorted and unique. Clients often read an object, add entries and write it
/// again. If equal entries were not combined, their number would grow without limit.
///
/// Entries in Riak's own indexes `$key` and `$bucket` are allowed too.
pub fn normalize<'a>(
    key: &Key,
    entries: impl IntoIterator<Item = (&'a [u8], &'a [u8])>,
) -> Result<Vec<Pair>, IndexEntryError> {
    let mut all = Vec::new();
    let mut bytes = 0;
    for (field, value) in entries {
        let entry = NormalizedEntry::new(field, value)?;
        bytes += index_entry_bytes(key, &entry.field, &entry.term);
        if bytes > INDEX_BYTES_MAX {
            return Err(IndexEntryError::TooLarge);
        }
        all.push(entry);
    }

    all.sort();
    all.dedup();
    Ok(all
        .into_iter()
        .map(|entry| Pair::new(&entry.field, &entry.value))
        .collect())
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct NormalizedEntry {
    field: Vec<u8>,
    /// The encoded value, by which integers sort numerically.
    term: Bytes,
    value: Bytes,
}

impl NormalizedEntry {
    fn new(field: &[u8], value: &[u8]) -> Result<Self, IndexEntryError> {
        let field = field.to_ascii_lowercase();
        if matches!(&field[..], b"$key" | b"$bucket") {
            let value = Bytes::copy_from_slice(value);
            let term = value.clone();
            return Ok(Self { field, term, value });
        }
        let Some(kind) = Kind::of(&field) else {
            return Err(IndexEntryError::Field(field));
        };

        // Clients may put white space around the number in a query, but not in an entry.
        let is_padded_number = kind == Kind::Int && value.trim_ascii() != value;
        if !is_padded_number && let Some(term) = kind.encode(value) {
            let value = kind.decode(&term);
            return Ok(Self { field, term, value });
        }
        Err(IndexEntryError::Value {
            field,
            value: value.to_vec(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn normalize_texts(entries: &[(&str, &str)]) -> Result<Vec<Pair>, IndexEntryError> {
        normalize(
            &Key::new(b"b", b"k"),
            entries
                .iter()
                .map(|(field, value)| (field.as_bytes(), value.as_bytes())),
        )
    }

    #[test]
    fn entries_are_limited_by_their_number_times_their_size() {
        let terms = Vec::from_iter((0..100_000).map(|term| term.to_string()));
        let count = |key: &[u8], field: &[u8], count: usize| {
            let entries = terms[..count].iter().map(|term| (field, term.as_bytes()));
            normalize(&Key::new(b"b", key), entries).map(|entries| entries.len())
        };
        let long = [&[b'x'; 30_000][..], b"_int"].concat();

        assert_eq!(count(&[b'k'; 36], b"t_int", 100_000), Ok(100_000));
        assert_eq!(count(&[b'k'; 1_000], b"t_int", 10_000), Ok(10_000));
        assert_eq!(count(&long, b"t_int", 500), Ok(500));
        assert_eq!(count(&long, b"t_int", 600), Err(IndexEntryError::TooLarge));
        assert_eq!(count(b"k", &long, 600), Err(IndexEntryError::TooLarge));
        assert_eq!(count(&[0; 15_000], b"t_int", 600), Err(IndexEntryError::TooLarge));
    }

    #[test]
    fn integer_indexes_accept_only_integers() {
        let long = ("n_int", "-12345678901234567890123");
        assert_eq!(
            normalize_texts(&[long]),
            Ok(vec![Pair::new(b"n_int", long.1.as_bytes())])
        );
        for bad in ["", "-", "abc", "1.5", " 1"] {
            let value = bad.as_bytes().to_vec();
            assert_eq!(
                normalize_texts(&[("N_int", bad)]),
                Err(IndexEntryError::Value {
                    field: b"n_int".to_vec(),
                    value
                })
            );
        }
        assert_eq!(
            normalize_texts(&[("n_INTS", "1")]),
            Err(IndexEntryError::Field(b"n_ints".to_vec()))
        );
    }

    #[test]
    fn equal_entries_with_different_spellings_are_stored_once() {
        let entries = [
            ("Email_BIN", "b"),
            ("n_int", "10"),
            ("n_int", "+9"),
            ("email_bin", "b"),
            ("N_int", "09"),
        ];
        let expected = vec![
            Pair::new(b"email_bin", b"b"),
            Pair::new(b"n_int", b"9"),
            Pair::new(b"n_int", b"10"),
        ];
        assert_eq!(normalize_texts(&entries), Ok(expected));
        assert_eq!(
            normalize_texts(&[("$key", "k"), ("$key", "k")]),
            Ok(vec![Pair::new(b"$key", b"k")])
        );
    }
}
