//! Parses the headers of a write: the metadata of the value, and the client's context.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use cartwheel_core::version::Context;
use cartwheel_core::{Answer, Key};
use cartwheel_wire::encode_context;
use http::HeaderMap;
use http::header::{CONTENT_ENCODING, CONTENT_TYPE, LINK};

use super::link;
use super::refusal::Refusal;
use crate::content::{Content, Pair};
use crate::index_entry::{self, IndexEntryError};

pub(super) const VCLOCK: &str = "x-riak-vclock";
pub(super) const META_PREFIX: &str = "x-riak-meta-";
pub(super) const INDEX_PREFIX: &str = "x-riak-index-";

/// Parses the metadata of a value of `key`. The value itself is empty in the result.
pub(super) fn content(key: &Key, headers: &HeaderMap) -> Result<Content, Refusal> {
    let (content_type, charset) = content_type(headers)?;
    Ok(Content {
        content_type: Some(content_type),
        charset,
        content_encoding: headers
            .get(CONTENT_ENCODING)
            .map(|value| Bytes::copy_from_slice(value.as_bytes())),
        links: links(headers)?,
        usermeta: user_meta(headers),
        indexes: indexes(key, headers)?,
        ..Content::default()
    })
}

pub(super) fn context(headers: &HeaderMap, name: &str) -> Result<Option<Context>, Refusal> {
    let Some(header) = headers.get(name) else {
        return Ok(None);
    };
    if headers.get_all(name).iter().any(|other| other != header) {
        return Err(Refusal::Context(format!("{name} has several values")));
    }

    let bytes = BASE64_STANDARD
        .decode(header.as_bytes())
        .map_err(|error| Refusal::Context(error.to_string()))?;
    cartwheel_wire::decode_context(&bytes)
        .map(Some)
        .map_err(|error| Refusal::Context(error.to_string()))
}

pub(super) fn vclock(answer: &Answer) -> String {
    BASE64_STANDARD.encode(encode_context(&answer.context()))
}

/// Returns the media type exactly as the client sent it. The response to the write echoes it.
pub(super) fn raw_content_type(headers: &HeaderMap) -> Bytes {
    headers
        .get(CONTENT_TYPE)
        .map(|value| Bytes::copy_from_slice(value.as_bytes()))
        .unwrap_or_default()
}

pub fn is_json(headers: &HeaderMap) -> bool {
    let header = headers
        .get(CONTENT_TYPE)
        .map(|value| value.as_bytes())
        .unwrap_or_default();
    let media_type = header.split(|&byte| byte == b';').next().unwrap_or_default();
    media_type.trim_ascii().eq_ignore_ascii_case(b"application/json")
}

/// Parses the media type and its charset. Other parameters, such as a multipart boundary, stay in the media
/// type.
fn content_type(headers: &HeaderMap) -> Result<(Bytes, Option<Bytes>), Refusal> {
    let header = headers.get(CONTENT_TYPE).ok_or(Refusal::NoContentType)?;
    let text = String::from_utf8_lossy(header.as_bytes()).into_owned();
    let mut parts = text.split(';').map(str::trim);
    let media_type = parts.next().unwrap_or_default();
    if !media_type.contains('/') {
        return Err(Refusal::MediaType(text));
    }

    let mut full_type = media_type.to_owned();
    let mut charset = None;
    for part in parts.filter(|part| !part.is_empty()) {
        match part.split_once('=') {
            Some((name, value)) if name.eq_ignore_ascii_case("charset") => {
                charset = Some(value.to_owned().into());
            }
            _ => full_type.push_str(&format!("; {part}")),
        }
    }
    Ok((full_type.into(), charset))
}

fn links(headers: &HeaderMap) -> Result<Vec<crate::content::Link>, Refusal> {
    let mut links = Vec::new();
    for header in headers.get_all(LINK) {
        links.extend(link::parse(header.to_str().map_err(|_| Refusal::Link)?)?);
    }
    Ok(links)
}

fn user_meta(headers: &HeaderMap) -> Vec<Pair> {
    let named = |(name, value): (&http::HeaderName, &http::HeaderValue)| {
        name.as_str()
            .strip_prefix(META_PREFIX)
            .map(|key| Pair::new(key.as_bytes(), value.as_bytes()))
    };
    headers.iter().filter_map(named).collect()
}

fn indexes(key: &Key, headers: &HeaderMap) -> Result<Vec<Pair>, Refusal> {
    let mut entries = Vec::new();
    for (name, values) in headers {
        let Some(field) = name.as_str().strip_prefix(INDEX_PREFIX) else {
            continue;
        };
        for value in split_values(values.as_bytes()) {
            entries.push((field.as_bytes(), value));
        }
    }

    let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
    index_entry::normalize(key, entries).map_err(|error| match error {
        IndexEntryError::TooLarge => Refusal::IndexTooLarge,
        IndexEntryError::Field(field) => Refusal::IndexField(text(field)),
        IndexEntryError::Value { field, value } => Refusal::IndexValue {
            field: text(field),
            value: text(value),
        },
    })
}

/// Splits the value of an index header. Like Riak, it splits only at a comma that is followed by white space:
/// `50.1,14.4` is one value.
fn split_values(mut values: &[u8]) -> Vec<&[u8]> {
    let mut parts = Vec::new();
    while let Some(comma) = values
        .windows(2)
        .position(|pair| pair[0] == b',' && pair[1].is_ascii_whitespace())
    {
        parts.push(&values[..comma]);
        values = &values[comma + 2..];
    }
    parts.push(values);
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(media_type: &'static str) -> Result<(Bytes, Option<Bytes>), Refusal> {
        content_type(&HeaderMap::from_iter([(
            CONTENT_TYPE,
            http::HeaderValue::from_static(media_type),
        )]))
    }

    #[test]
    fn a_media_type_keeps_its_other_parameters() {
        assert_eq!(
            parsed("text/plain; charset=utf-8"),
            Ok(("text/plain".into(), Some("utf-8".into())))
        );
        let form = parsed("multipart/form-data; boundary=x");
        assert_eq!(form, Ok(("multipart/form-data; boundary=x".into(), None)));
        assert_eq!(parsed("bogus"), Err(Refusal::MediaType("bogus".to_owned())));
    }

    #[test]
    fn the_names_of_media_types_ignore_case() {
        let is_json = |media_type| {
            is_json(&HeaderMap::from_iter([(
                CONTENT_TYPE,
                http::HeaderValue::from_static(media_type),
            )]))
        };
        assert!(is_json("application/json") && is_json("Application/JSON ; charset=UTF-8"));
        assert!(!is_json("application/jsonp") && !is_json("text/plain"));
    }

    #[test]
    fn index_values_are_split_at_commas_with_a_space() {
        let headers = [
            ("x-riak-index-loc_bin", "50.1,14.4, 48.2,16.4"),
            ("x-riak-index-n_int", "10, 9, 9"),
        ];
        let headers = headers.map(|(name, value)| {
            (
                http::HeaderName::from_static(name),
                http::HeaderValue::from_static(value),
            )
        });
        let entries = indexes(&Key::new(b"b", b"k"), &HeaderMap::from_iter(headers)).expect("entries");
        let pair = |field: &str, value: &str| Pair::new(field.as_bytes(), value.as_bytes());
        let expected = [
            pair("loc_bin", "48.2,16.4"),
            pair("loc_bin", "50.1,14.4"),
            pair("n_int", "9"),
            pair("n_int", "10"),
        ];
        assert_eq!(entries, expected);
    }
}
