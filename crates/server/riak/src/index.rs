//! Secondary indexes for both APIs: extracting the entries of a stored value, parsing queries, and encoding
//! continuations.
//!
//! The core and the store compare terms byte by byte. The term of a `_bin` index is stored as the client
//! wrote it. The term of an `_int` index is an integer of any length. Its encoding sorts like the numbers:
//!
//! | number | bytes |
//! |---|---|
//! | above 0 | 2, the number of digits (4 bytes, big-endian), the digits |
//! | 0 | 1 |
//! | below 0 | 0, the number of digits, the digits; all bits after the first byte are inverted |

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use cartwheel_core::Key;
use cartwheel_core::bucket::Bucket;
use cartwheel_core::listing::{Entry, ListingError, Query, Span};
use cartwheel_wire::index_key_fits;
use cartwheel_wire::limits::{KEY_BYTES_MAX, TERM_BYTES_MAX};
use prost::Message as _;

use crate::content::{Content, Pair};

/// The version of the index entries that [`entries`] returns. Increment it when they change, so that the
/// stores rebuild their indexes.
pub const INDEXER_VERSION: u32 = 1;

/// The index of a bucket's keys by name.
pub(crate) const KEY_FIELD: &str = "$key";
/// The index that contains all keys of a bucket.
pub(crate) const BUCKET_FIELD: &str = "$bucket";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Bin,
    Int,
}

impl Kind {
    /// Returns the type of an index, which is the suffix of its name.
    pub fn of(field: &[u8]) -> Option<Self> {
        if field.ends_with(b"_bin") {
            Some(Self::Bin)
        } else if field.ends_with(b"_int") {
            Some(Self::Int)
        } else {
            None
        }
    }

    /// Returns `None` if the term must be an integer but is not.
    pub fn encode(self, term: &[u8]) -> Option<Bytes> {
        match self {
            Self::Bin => Some(Bytes::copy_from_slice(term)),
            Self::Int => encode_integer(term),
        }
    }

    pub fn decode(self, encoded: &Bytes) -> Bytes {
        match self {
            Self::Bin => encoded.clone(),
            Self::Int => decode_integer(encoded),
        }
    }
}

const NEGATIVE: u8 = 0;
const ZERO: u8 = 1;
const POSITIVE: u8 = 2;
const LENGTH_BYTES: usize = 4;

fn encode_integer(text: &[u8]) -> Option<Bytes> {
    let text = text.trim_ascii();
    let (is_negative, digits) = match text.strip_prefix(b"-") {
        Some(digits) => (true, digits),
        None => (false, text.strip_prefix(b"+").unwrap_or(text)),
    };
    if digits.is_empty() || !digits.iter().all(u8::is_ascii_digit) {
        return None;
    }

    let zeros = digits.iter().take_while(|digit| **digit == b'0').count();
    let digits = &digits[zeros..];
    if digits.is_empty() {
        return Some(Bytes::from_static(&[ZERO]));
    }

    let mut encoded = vec![POSITIVE];
    encoded.extend(u32::try_from(digits.len()).ok()?.to_be_bytes());
    encoded.extend(digits);
    if is_negative {
        encoded[0] = NEGATIVE;
        for byte in &mut encoded[1..] {
            *byte = !*byte;
        }
    }
    Some(encoded.into())
}

fn decode_integer(encoded: &[u8]) -> Bytes {
    match encoded.split_first() {
        Some((&POSITIVE, rest)) => Bytes::copy_from_slice(rest.get(LENGTH_BYTES..).unwrap_or_default()),
        Some((&NEGATIVE, rest)) => {
            let digits = rest
                .get(LENGTH_BYTES..)
                .unwrap_or_default()
                .iter()
                .map(|byte| !byte);
            std::iter::once(b'-').chain(digits).collect()
        }
        _ => Bytes::from_static(b"0"),
    }
}

/// Returns the index entries of a stored value: the names of the indexes and the encoded terms. If `data` is
/// not a valid [`Content`], there are none.
pub fn entries(data: &Bytes) -> Vec<(Bytes, Bytes)> {
    /// The one field of a [`Content`] that matters here, without its content.
    #[derive(prost::Message)]
    struct Indexes {
        #[prost(message, repeated, tag = "10")]
        entries: Vec<()>,
    }

    // Every replica asks this for every write, and most values have no entries.
    if Indexes::decode(&data[..]).is_ok_and(|indexes| indexes.entries.is_empty()) {
        return Vec::new();
    }
    let Ok(content) = Content::from_data(data) else {
        return Vec::new();
    };
    content.indexes.iter().filter_map(encode_entry).collect()
}

/// Returns `None` if the store does not index the entry.
fn encode_entry(pair: &Pair) -> Option<(Bytes, Bytes)> {
    let field = normalize_name(&pair.key);
    let term = Kind::of(&field)?.encode(pair.value.as_deref().unwrap_or_default())?;
    Some((field, term))
}

/// The names of indexes are not case-sensitive.
fn normalize_name(field: &[u8]) -> Bytes {
    field.to_ascii_lowercase().into()
}

pub fn find_too_long<'a>(content: &'a Content, key: &Key) -> Option<&'a Pair> {
    let fits =
        |pair: &&Pair| encode_entry(pair).is_none_or(|(field, term)| index_key_fits(key, &field, &term));
    content.indexes.iter().find(|pair| !fits(pair))
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TermSelector {
    Eq(Bytes),
    /// All terms from the first to the second, inclusive.
    Range(Bytes, Bytes),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct IndexRequest {
    pub query: Query,
    /// The type of the terms, or `None` if the query is on keys.
    pub kind: Option<Kind>,
    /// Whether the response can contain the terms. As in Riak, that is only possible for term ranges.
    pub has_terms: bool,
}

/// An invalid query. The messages are Riak's.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum QueryError {
    #[error("{{unknown_field_type,<<\"{0}\">>}}")]
    Field(String),
    #[error("{{field_parsing_failed,{{<<\"{field}\">>,<<\"{term}\">>}}}}")]
    Term { field: String, term: String },
    #[error("{{too_long,<<\"{0}\">>}}")]
    TooLong(String),
    #[error("{{invalid_continuation,<<\"{0}\">>}}")]
    Continuation(String),
}

impl IndexRequest {
    pub(crate) fn new(bucket: Bucket, field: &[u8], selector: &TermSelector) -> Result<Self, QueryError> {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let field = normalize_name(field);
        if field.len() > TERM_BYTES_MAX {
            return Err(QueryError::TooLong(text(&field[..64])));
        }

        if field == BUCKET_FIELD || field == KEY_FIELD {
            let span = if field == BUCKET_FIELD {
                Span::default()
            } else {
                span(&field, selector, |term| Ok(Bytes::copy_from_slice(term)))?
            };
            return Ok(Self {
                query: Query::Keys { bucket, span },
                kind: None,
                has_terms: false,
            });
        }

        let kind = Kind::of(&field).ok_or_else(|| QueryError::Field(text(&field)))?;
        let encode = |term: &[u8]| {
            kind.encode(term).ok_or_else(|| QueryError::Term {
                field: text(&field),
                term: text(term),
            })
        };
        let span = span(&field, selector, encode)?;
        let has_terms = matches!(selector, TermSelector::Range(..));
        Ok(Self {
            query: Query::Index { bucket, field, span },
            kind: Some(kind),
            has_terms,
        })
    }

    /// Returns the term of an entry in the form that clients use.
    pub(crate) fn term(&self, entry: &Entry) -> Bytes {
        match self.kind {
            Some(kind) => kind.decode(&entry.term),
            None => entry.key.clone(),
        }
    }
}

fn span(
    field: &[u8],
    selector: &TermSelector,
    encode: impl Fn(&[u8]) -> Result<Bytes, QueryError>,
) -> Result<Span, QueryError> {
    let encode = |term: &Bytes| {
        let term = encode(term)?;
        if term.len() > TERM_BYTES_MAX {
            return Err(QueryError::TooLong(String::from_utf8_lossy(field).into_owned()));
        }
        Ok(term)
    };

    Ok(match selector {
        TermSelector::Eq(term) => {
            let term = encode(term)?;
            Span {
                from: term.clone(),
                to: Some(term),
            }
        }
        TermSelector::Range(from, to) => Span {
            from: encode(from)?,
            to: Some(encode(to)?),
        },
    })
}

/// Returns Riak's name for the error of a listing.
pub fn reason(error: &ListingError) -> &'static str {
    match error {
        ListingError::Uncovered { .. } => "insufficient_vnodes_available",
        ListingError::Timeout => "timeout",
        ListingError::Overloaded { .. } => "overload",
        ListingError::NotAMember => "not_a_member",
        ListingError::NoType => "no_type",
    }
}

/// Encodes the continuation for the page after `last`, in a format that is opaque to clients.
pub fn continuation(last: &Entry) -> String {
    let length = u32::try_from(last.term.len()).unwrap_or(u32::MAX);
    BASE64_STANDARD.encode(
        [
            &[CONTINUATION_FORMAT][..],
            &length.to_be_bytes(),
            &last.term,
            &last.key,
        ]
        .concat(),
    )
}

const CONTINUATION_FORMAT: u8 = 1;

pub(crate) fn decode_continuation(text: &[u8]) -> Result<Entry, QueryError> {
    let invalid = || QueryError::Continuation(String::from_utf8_lossy(text).into_owned());
    let bytes = BASE64_STANDARD.decode(text).map_err(|_| invalid())?;
    let rest = bytes.strip_prefix(&[CONTINUATION_FORMAT]).ok_or_else(invalid)?;
    let (length, rest) = rest.split_first_chunk::<LENGTH_BYTES>().ok_or_else(invalid)?;
    let length = u32::from_be_bytes(*length) as usize;
    let (term, key) = rest.split_at_checked(length).ok_or_else(invalid)?;

    if term.len() > TERM_BYTES_MAX || key.len() > KEY_BYTES_MAX {
        return Err(invalid());
    }
    Ok(Entry {
        term: Bytes::copy_from_slice(term),
        key: Bytes::copy_from_slice(key),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bucket() -> Bucket {
        Bucket {
            bucket_type: Key::DEFAULT_TYPE.to_vec(),
            name: b"b".to_vec(),
        }
    }

    fn int(number: &str) -> Bytes {
        Kind::Int.encode(number.as_bytes()).expect("an integer")
    }

    #[test]
    fn encoded_integers_sort_as_numbers() {
        let numbers: Vec<i128> = vec![
            i128::MIN + 1,
            -1_000,
            -999,
            -10,
            -9,
            -1,
            0,
            1,
            9,
            10,
            99,
            100,
            i128::MAX,
        ];
        let encoded: Vec<Bytes> = numbers.iter().map(|number| int(&number.to_string())).collect();
        assert!(encoded.is_sorted());
        let back: Vec<Bytes> = encoded.iter().map(|encoded| Kind::Int.decode(encoded)).collect();
        let texts: Vec<Bytes> = numbers.iter().map(|number| number.to_string().into()).collect();
        assert_eq!(back, texts);
        for (spelled, same) in [
            ("007", "7"),
            ("-0", "0"),
            ("+5", "5"),
            (" 12 ", "12"),
            ("-010", "-10"),
        ] {
            assert_eq!(int(spelled), int(same), "{spelled}");
        }
        for bad in ["", "-", "+", "1.5", "abc", "1-"] {
            assert_eq!(Kind::Int.encode(bad.as_bytes()), None, "{bad}");
        }
    }

    #[test]
    fn the_index_entries_of_a_value_are_found() {
        let content = Content {
            indexes: vec![
                Pair::new(b"N_int", b"7"),
                Pair::new(b"f_bin", b"x"),
                Pair::new(b"other", b"y"),
            ],
            ..Content::default()
        };
        let cartwheel_core::version::Value::Data(data) = content.to_value() else {
            panic!("data")
        };
        assert_eq!(
            entries(&data),
            [("n_int".into(), int("7")), ("f_bin".into(), "x".into())]
        );
        assert_eq!(entries(&Bytes::from_static(b"\xff\xff")), []);
    }

    #[test]
    fn queries_are_parsed_or_refused_with_riaks_texts() {
        let parse = |field: &str, selector| IndexRequest::new(bucket(), field.as_bytes(), &selector);
        let range = |from: &'static str, to: &'static str| TermSelector::Range(from.into(), to.into());
        let of_terms = parse("n_int", range("1", "9")).expect("the request is valid");
        assert!(of_terms.has_terms);
        let span = Span {
            from: int("1"),
            to: Some(int("9")),
        };
        assert_eq!(
            of_terms.query,
            Query::Index {
                bucket: bucket(),
                field: "n_int".into(),
                span
            }
        );
        assert!(
            !parse("n_int", TermSelector::Eq("1".into()))
                .expect("the request is valid")
                .has_terms
        );
        let keys = parse("$key", range("a", "c")).expect("the request is valid");
        let span = Span {
            from: "a".into(),
            to: Some("c".into()),
        };
        assert_eq!(
            keys.query,
            Query::Keys {
                bucket: bucket(),
                span
            }
        );
        let all = parse("$bucket", TermSelector::Eq("b".into())).expect("the request is valid");
        assert_eq!(
            all.query,
            Query::Keys {
                bucket: bucket(),
                span: Span::default()
            }
        );
        let error = |field, selector| {
            parse(field, selector)
                .expect_err("the input is invalid")
                .to_string()
        };
        assert_eq!(
            error("f_bad", TermSelector::Eq("1".into())),
            "{unknown_field_type,<<\"f_bad\">>}"
        );
        let parsing = error("n_int", TermSelector::Eq("abc".into()));
        assert_eq!(parsing, "{field_parsing_failed,{<<\"n_int\">>,<<\"abc\">>}}");
    }

    #[test]
    fn continuations_are_decoded_and_invalid_ones_refused() {
        let last = Entry {
            term: int("-5"),
            key: "k\0".into(),
        };
        assert_eq!(decode_continuation(continuation(&last).as_bytes()), Ok(last));
        for bad in ["", "!", "AQ==", "g2gCbQAAAAJhYW0AAAACaTI=", "Af////8="] {
            assert!(decode_continuation(bad.as_bytes()).is_err(), "{bad}");
        }
    }

    #[test]
    fn too_long_entries_are_found() {
        let content = |bytes: usize| Content {
            indexes: vec![Pair::new(b"f_bin", b"x"), Pair::new(b"g_bin", &vec![b'x'; bytes])],
            ..Content::default()
        };
        let key = Key::new(b"b", b"k");
        assert_eq!(find_too_long(&content(10_000), &key), None);
        let long = content(TERM_BYTES_MAX + 1);
        assert_eq!(find_too_long(&long, &key), Some(&long.indexes[1]));
    }
}
