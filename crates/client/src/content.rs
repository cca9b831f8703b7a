use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use cartwheel_riak::pb::message::{RpbContent, RpbLink, RpbPair};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::error::Error;

/// The media type of bytes of which nothing is known.
pub(crate) const BINARY: &str = "application/octet-stream";

/// A value with its media type, metadata, links and index entries.
///
/// A `Content` that was read from a node can be written back. It keeps its expiry, and all its fields except
/// those that the node sets, such as the modification time.
#[derive(Clone, Eq, Default)]
pub struct Content {
    pub(crate) message: RpbContent,
    pub(crate) format: Format,
    /// Whether an update must not add the index entries that it has read.
    pub(crate) replaces_indexes: bool,
    /// The names of the metadata fields, so that setting a new one takes no search. Empty until the first is
    /// set.
    meta_names: BTreeSet<Bytes>,
}

/// What the caller has said about a value's media type, charset and encoding. An update inherits them unless
/// they are stated.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Format {
    Stated,
    /// The value is uncompressed UTF-8.
    Text,
    #[default]
    Bytes,
}

/// Compares only what a node stores.
impl PartialEq for Content {
    fn eq(&self, other: &Self) -> bool {
        self.message == other.message
    }
}

/// A reference from a value to another key. Nodes store and return links, but never follow them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Link {
    /// The target's bucket. A link cannot specify a bucket type.
    pub bucket: Bytes,
    /// The target key, which does not have to exist.
    pub key: Bytes,
    /// The meaning of the link, chosen by the writer.
    pub tag: Bytes,
}

impl Content {
    pub(crate) fn from_message(message: RpbContent) -> Self {
        Self {
            message,
            format: Format::Stated,
            replaces_indexes: false,
            meta_names: BTreeSet::new(),
        }
    }

    pub(crate) fn with_format(self, format: Format) -> Self {
        Self { format, ..self }
    }

    /// Creates a value from raw bytes. Sets no character set, and does not check that the bytes match
    /// `content_type`.
    pub fn new(value: impl Into<Bytes>, content_type: &str) -> Self {
        let content_type = Some(Bytes::copy_from_slice(content_type.as_bytes()));
        Self::from_message(RpbContent {
            value: value.into(),
            content_type,
            ..RpbContent::default()
        })
    }

    /// Creates a value with the media type `text/plain` and the character set `utf-8`.
    pub fn text(value: impl Into<String>) -> Self {
        let content = Self::new(value.into(), "text/plain");
        Self::from_message(RpbContent {
            charset: Some(Bytes::from_static(b"utf-8")),
            ..content.message
        })
    }

    /// Serializes `value` as JSON, with the media type `application/json`.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Value`] if `value` cannot be serialized.
    pub fn json<T: Serialize + ?Sized>(value: &T) -> Result<Self, Error> {
        Ok(Self::new(serde_json::to_vec(value)?, "application/json"))
    }

    /// Returns the bytes of the value as they are stored. This does not undo a content encoding.
    pub fn value(&self) -> &Bytes {
        &self.message.value
    }

    /// Returns the value as text. Bytes that are not valid UTF-8 are replaced by U+FFFD.
    pub fn to_text(&self) -> Cow<'_, str> {
        String::from_utf8_lossy(&self.message.value)
    }

    /// Deserializes the value as JSON, regardless of its media type.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Value`] if the value is not JSON, or does not match `T`.
    pub fn parse_json<T: DeserializeOwned>(&self) -> Result<T, Error> {
        Ok(serde_json::from_slice(&self.message.value)?)
    }

    /// Returns the media type, such as `text/plain`.
    pub fn content_type(&self) -> Option<Cow<'_, str>> {
        self.message.content_type.as_deref().map(String::from_utf8_lossy)
    }

    /// Returns the character set, such as `utf-8`.
    pub fn charset(&self) -> Option<Cow<'_, str>> {
        self.message.charset.as_deref().map(String::from_utf8_lossy)
    }

    /// Returns the content encoding, such as `gzip`.
    pub fn content_encoding(&self) -> Option<Cow<'_, str>> {
        self.message
            .content_encoding
            .as_deref()
            .map(String::from_utf8_lossy)
    }

    /// Sets the content encoding. This does not encode the value.
    #[must_use]
    pub fn with_content_encoding(mut self, encoding: &str) -> Self {
        self.message.content_encoding = Some(Bytes::copy_from_slice(encoding.as_bytes()));
        self
    }

    /// Returns the version's tag, a short identifier that the server generates, or `None` if this content was
    /// not read from a server.
    pub fn vtag(&self) -> Option<Cow<'_, str>> {
        self.message.vtag.as_deref().map(String::from_utf8_lossy)
    }

    /// Returns when the version was written, according to its coordinator's clock.
    pub fn modified(&self) -> Option<SystemTime> {
        let seconds = Duration::from_secs(self.message.last_mod?.into());
        let micros = Duration::from_micros(self.message.last_mod_usecs.unwrap_or_default().into());
        Some(SystemTime::UNIX_EPOCH + seconds + micros)
    }

    /// Returns the time at which the version expires, or `None` if it never does.
    ///
    /// A put of this content keeps that time, unless it sets a [`ttl`](crate::Put::ttl).
    pub fn expires(&self) -> Option<SystemTime> {
        SystemTime::UNIX_EPOCH.checked_add(Duration::from_micros(self.message.expires_at?))
    }

    /// Returns `true` if this version is a tombstone, which has no value.
    /// [`Object::values`](crate::Object::values) skips tombstones.
    pub fn is_deleted(&self) -> bool {
        self.message.deleted == Some(true)
    }

    /// Returns the user metadata field `name`. Names are case-sensitive. HTTP clients see the field as
    /// `X-Riak-Meta-NAME`.
    pub fn meta(&self, name: impl AsRef<[u8]>) -> Option<&Bytes> {
        let found = self
            .message
            .usermeta
            .iter()
            .find(|pair| pair.key == name.as_ref());
        found.and_then(|pair| pair.value.as_ref())
    }

    /// Returns all user metadata as name-value pairs.
    pub fn metas(&self) -> impl Iterator<Item = (&Bytes, &Bytes)> {
        pairs(&self.message.usermeta)
    }

    /// Sets the user metadata field `name`, replacing any existing field with that name.
    #[must_use]
    pub fn with_meta(mut self, name: impl Into<Bytes>, value: impl Into<Bytes>) -> Self {
        let key = name.into();
        if self.meta_names.is_empty() {
            self.meta_names = self.metas().map(|(name, _)| name.clone()).collect();
        }
        if !self.meta_names.insert(key.clone()) {
            self.message.usermeta.retain(|pair| pair.key != key);
        }
        self.message.usermeta.push(RpbPair {
            key,
            value: Some(value.into()),
        });
        self
    }

    /// Returns the index entries as name-value pairs. Index names end in `_int` or `_bin`.
    pub fn indexes(&self) -> impl Iterator<Item = (&Bytes, &Bytes)> {
        pairs(&self.message.indexes)
    }

    /// Adds an entry to the integer index `name`, given without its `_int` suffix. A key can have several
    /// entries in one index.
    #[must_use]
    pub fn with_index_int(self, name: &str, value: i64) -> Self {
        self.with_index(format!("{name}_int"), value.to_string())
    }

    /// Adds an entry to the binary index `name`, given without its `_bin` suffix. A key can have several
    /// entries in one index.
    #[must_use]
    pub fn with_index_bin(self, name: &str, value: impl Into<Bytes>) -> Self {
        self.with_index(format!("{name}_bin"), value)
    }

    fn with_index(mut self, name: String, value: impl Into<Bytes>) -> Self {
        self.message.indexes.push(RpbPair {
            key: name.into(),
            value: Some(value.into()),
        });
        self
    }

    /// Removes all index entries, including those that were read with the content, or that it would inherit in
    /// an [`update`](crate::Bucket::update).
    #[must_use]
    pub fn without_indexes(mut self) -> Self {
        self.message.indexes.clear();
        self.replaces_indexes = true;
        self
    }

    /// Returns the links in the order in which they were written. Missing parts of a link are empty.
    pub fn links(&self) -> impl Iterator<Item = Link> {
        self.message.links.iter().map(|link| Link {
            bucket: link.bucket.clone().unwrap_or_default(),
            key: link.key.clone().unwrap_or_default(),
            tag: link.tag.clone().unwrap_or_default(),
        })
    }

    /// Appends a link, even if the content already has an equal one.
    #[must_use]
    pub fn with_link(mut self, Link { bucket, key, tag }: Link) -> Self {
        self.message.links.push(RpbLink {
            bucket: Some(bucket),
            key: Some(key),
            tag: Some(tag),
        });
        self
    }

    /// Returns the content to send in a put, without the fields that the server sets.
    pub(crate) fn to_request(&self) -> RpbContent {
        RpbContent {
            vtag: None,
            last_mod: None,
            last_mod_usecs: None,
            deleted: None,
            expires_at: None,
            ..self.message.clone()
        }
    }
}

fn pairs(pairs: &[RpbPair]) -> impl Iterator<Item = (&Bytes, &Bytes)> {
    static EMPTY: Bytes = Bytes::new();
    pairs
        .iter()
        .map(|pair| (&pair.key, pair.value.as_ref().unwrap_or(&EMPTY)))
}

impl From<&str> for Content {
    fn from(text: &str) -> Self {
        Self::text(text).with_format(Format::Text)
    }
}

impl From<String> for Content {
    fn from(text: String) -> Self {
        Self::text(text).with_format(Format::Text)
    }
}

impl From<Vec<u8>> for Content {
    fn from(bytes: Vec<u8>) -> Self {
        Self::new(bytes, BINARY).with_format(Format::Bytes)
    }
}

impl From<Bytes> for Content {
    fn from(bytes: Bytes) -> Self {
        Self::new(bytes, BINARY).with_format(Format::Bytes)
    }
}

impl fmt::Display for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.to_text())
    }
}

impl fmt::Debug for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Content")
            .field("value", self.value())
            .field("content_type", &self.content_type())
            .field("vtag", &self.vtag())
            .field("deleted", &self.is_deleted())
            .field("metas", &self.metas().collect::<Vec<_>>())
            .field("indexes", &self.indexes().collect::<Vec<_>>())
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writing_a_read_content_omits_the_fields_of_the_server() {
        let read = RpbContent {
            value: Bytes::from_static(b"milk"),
            vtag: Some(Bytes::from_static(b"v")),
            last_mod: Some(1_700_000_000),
            last_mod_usecs: Some(5),
            charset: Some(Bytes::from_static(b"latin-1")),
            usermeta: vec![RpbPair::new(b"color", b"green")],
            ..RpbContent::default()
        };
        let content = Content::from_message(read)
            .with_meta("color", "red")
            .with_meta("color", "blue");
        let sent = content.to_request();
        assert_eq!((sent.vtag, sent.last_mod), (None, None));
        assert_eq!(sent.charset.as_deref(), Some(&b"latin-1"[..]));
        assert_eq!(sent.usermeta, [RpbPair::new(b"color", b"blue")]);
    }

    #[test]
    fn json_sets_the_content_type() {
        let content = Content::json(&["milk"]).expect("JSON");
        assert_eq!(content.content_type().as_deref(), Some("application/json"));
        assert_eq!(content.parse_json::<Vec<String>>().expect("JSON"), ["milk"]);
        assert!(matches!(content.parse_json::<u8>(), Err(Error::Value(_))));
    }
}
