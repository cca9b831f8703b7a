//! Defines a client's value and its metadata. [`Value::Data`] contains the encoded [`Content`], so that both APIs (HTTP
//! and protocol buffers) share one stored form.
//!
//! The message is Riak's `RpbContent`. Some of its fields (`vtag`, `last_mod`, `last_mod_usecs`, `deleted` and `expires_at`) describe the
//! version, not the written value. They are computed for each response and never stored.

use bytes::Bytes;
use cartwheel_core::version::Value;
use prost::Message;

#[derive(Clone, PartialEq, Eq, Message)]
pub struct Content {
    #[prost(bytes = "bytes", required, tag = "1")]
    pub value: Bytes,
    /// The media type, without the charset.
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub content_type: Option<Bytes>,
    #[prost(bytes = "bytes", optional, tag = "3")]
    pub charset: Option<Bytes>,
    #[prost(bytes = "bytes", optional, tag = "4")]
    pub content_encoding: Option<Bytes>,
    /// A short identifier of the version.
    #[prost(bytes = "bytes", optional, tag = "5")]
    pub vtag: Option<Bytes>,
    /// The links are in the writer's order.
    #[prost(message, repeated, tag = "6")]
    pub links: Vec<Link>,
    /// The time of the write, in seconds since 1970.
    #[prost(uint32, optional, tag = "7")]
    pub last_mod: Option<u32>,
    #[prost(uint32, optional, tag = "8")]
    pub last_mod_usecs: Option<u32>,
    #[prost(message, repeated, tag = "9")]
    pub usermeta: Vec<Pair>,
    /// The name of each index ends in `_bin` or `_int`.
    #[prost(message, repeated, tag = "10")]
    pub indexes: Vec<Pair>,
    #[prost(bool, optional, tag = "11")]
    pub deleted: Option<bool>,
    /// The time at which the version expires, in microseconds since 1970. Riak does not have this field.
    #[prost(uint64, optional, tag = "1001")]
    pub expires_at: Option<u64>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct Pair {
    #[prost(bytes = "bytes", required, tag = "1")]
    pub key: Bytes,
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub value: Option<Bytes>,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct Link {
    #[prost(bytes = "bytes", optional, tag = "1")]
    pub bucket: Option<Bytes>,
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub key: Option<Bytes>,
    /// The meaning of the link, chosen by the writer.
    #[prost(bytes = "bytes", optional, tag = "3")]
    pub tag: Option<Bytes>,
}

/// The error for stored bytes that are not a valid [`Content`], because of another release of the software or a bug.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("stored content of {size} bytes cannot be decoded: {source}")]
pub struct ContentError {
    pub size: usize,
    pub source: prost::DecodeError,
}

impl Content {
    pub fn to_value(&self) -> Value {
        Value::Data(self.encode_to_vec().into())
    }

    pub fn from_data(data: &Bytes) -> Result<Self, ContentError> {
        Self::decode(data.clone()).map_err(|source| ContentError { size: data.len(), source })
    }
}

impl Pair {
    pub fn new(key: &[u8], value: &[u8]) -> Self {
        Self { key: Bytes::copy_from_slice(key), value: Some(Bytes::copy_from_slice(value)) }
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
        let Value::Data(data) = content.to_value() else { panic!("content is data") };
        assert_eq!(Content::from_data(&data), Ok(content));
    }

    #[test]
    fn an_empty_value_is_not_an_empty_record() {
        let Value::Data(data) = Content::default().to_value() else { panic!("content is data") };
        assert_eq!(data, Bytes::from_static(&[0x0a, 0x00]), "field 1 is required, so it is always there");
    }

    #[test]
    fn invalid_bytes_are_refused() {
        assert_eq!(Content::from_data(&Bytes::from_static(b"\xff\xff")).unwrap_err().size, 2);
    }
}
