//! A client's value and its metadata. [`Value::Data`] holds the encoded [`Content`], so that both APIs (HTTP
//! and protocol buffers) share one stored form.
//!
//! The message is Riak's `RpbContent`. Some of its fields (`vtag`, `last_mod`, `last_mod_usecs`, `deleted`
//! and `expires_at`) describe the version, not the written value. They are computed for each response and
//! never stored.

use bytes::Bytes;
use cartwheel_core::version::Value;
use prost::Message;

pub use crate::pb::message::{RpbContent as Content, RpbLink as Link, RpbPair as Pair};

/// Stored bytes that are not a valid [`Content`], because of a bug or because a different release wrote them.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("stored content of {size} bytes cannot be decoded: {source}")]
pub struct ContentError {
    pub size: usize,
    pub source: prost::DecodeError,
}

impl Eq for Content {}

impl Content {
    pub fn to_value(&self) -> Value {
        Value::Data(self.encode_to_vec().into())
    }

    pub fn from_data(data: &Bytes) -> Result<Self, ContentError> {
        Self::decode(data.clone()).map_err(|source| ContentError {
            size: data.len(),
            source,
        })
    }
}

impl Pair {
    pub fn new(key: &[u8], value: &[u8]) -> Self {
        Self {
            key: Bytes::copy_from_slice(key),
            value: Some(Bytes::copy_from_slice(value)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_value_is_decoded_unchanged() {
        let content = Content {
            value: Bytes::from_static(b"milk"),
            content_type: Some(Bytes::from_static(b"text/plain")),
            usermeta: vec![Pair::new(b"color", b"red")],
            indexes: vec![Pair::new(b"n_int", b"5")],
            ..Content::default()
        };
        let Value::Data(data) = content.to_value() else {
            panic!("content is data")
        };
        assert_eq!(Content::from_data(&data), Ok(content));
    }

    #[test]
    fn an_empty_value_is_not_an_empty_record() {
        let Value::Data(data) = Content::default().to_value() else {
            panic!("content is data")
        };
        assert_eq!(
            data,
            Bytes::from_static(&[0x0a, 0x00]),
            "field 1 is required, so it is always there"
        );
    }

    #[test]
    fn invalid_bytes_are_refused() {
        assert_eq!(
            Content::from_data(&Bytes::from_static(b"\xff\xff"))
                .unwrap_err()
                .size,
            2
        );
    }
}
