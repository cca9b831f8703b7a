use std::borrow::Cow;
use std::fmt;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use cartwheel_riak::pb::message::{RpbContent, RpbLink, RpbPair};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::error::Error;

/// A value with its media type, metadata, links and index entries.
///
/// A `Content` that was read from a node can be written back. It keeps all its fields except those that the
/// node sets, such as the modification time.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct Content(pub(crate) RpbContent);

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
    /// Creates a value from raw bytes. Sets no character set, and does not check that the bytes match
    /// `content_type`.
    pub fn new(value: impl Into<Bytes>, content_type: &str) -> Self {
        let content_type = Some(Bytes::copy_from_slice(content_type.as_bytes()));
        Self(RpbContent {
            value: value.into(),
            content_type,
            ..RpbContent::default()
        })
    }

    /// Creates a value with the media type `text/plain` and the character set `utf-8`.
    pub fn text(value: impl Into<String>) -> Self {
        let content = Self::new(value.into(), "text/plain");
        Self(RpbContent {
            charset: Some(Bytes::from_static(b"utf-8")),
            ..content.0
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
        &self.0.value
    }

    /// Returns the value as text. Bytes that are not valid UTF-8 are replaced by U+FFFD.
    pub fn to_text(&self) -> Cow<'_, str> {
        String::from_utf8_lossy(&self.0.value)
    }

    /// Deserializes the value as JSON, regardless of its media type.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Value`] if the value is not JSON, or does not match `T`.
    pub fn parse_json<T: DeserializeOwned>(&self) -> Result<T, Error> {
        Ok(serde_json::from_slice(&self.0.value)?)
    }

    /// Returns the media type, such as `text/plain`.
    pub fn content_type(&self) -> Option<Cow<'_, str>> {
        self.0.content_type.as_deref().map(String::from_utf8_lossy)
    }

    /// Returns the character set, such as `utf-8`.
    pub fn charset(&self) -> Option<Cow<'_, str>> {
        self.0.charset.as_deref().map(String::from_utf8_lossy)
    }

    /// Returns the content encoding, such as `gzip`.
    pub fn content_encoding(&self) -> Option<Cow<'_, str>> {
        self.0.content_encoding.as_deref().map(String::from_utf8_lossy)
    }

    /// Sets the content encoding. This does not encode the value.
    #[must_use]
    pub fn with_content_encoding(mut self, encoding: &str) -> Self {
        self.0.content_encoding = Some(Bytes::copy_from_slice(encoding.as_bytes()));
        self
    }

    /// Returns the version's tag, a short identifier that the server generates, or `None` if this content was
    /// not read from a server.
    pub fn vtag(&self) -> Option<Cow<'_, str>> {
        self.0.vtag.as_deref().map(String::from_utf8_lossy)
    }

    /// Returns when the version was written, according to its coordinator's clock.
    pub fn modified(&self) -> Option<SystemTime> {
        let seconds = Duration::from_secs(self.0.last_mod?.into());
        let micros = Duration::from_micros(self.0.last_mod_usecs.unwrap_or_default().into());
        Some(SystemTime::UNIX_EPOCH + seconds + micros)
    }

    /// Returns the time at which the version expires, or `None` if it never does.
    ///
    /// A put of this content does not preserve the expiry. [`Bucket::update`](crate::Bucket::update) does,
    /// unless the bucket has a time to live.
    pub fn expires(&self) -> Option<SystemTime> {
        SystemTime::UNIX_EPOCH.checked_add(Duration::from_micros(self.0.expires_at?))
    }

    /// Returns `true` if this version is a tombstone, which has no value.
    /// [`Object::values`](crate::Object::values) skips tombstones.
    pub fn is_deleted(&self) -> bool {
        self.0.deleted == Some(true)
    }

    /// Returns the user metadata field `name`. Names are case-sensitive. HTTP clients see the field as
    /// `X-Riak-Meta-NAME`.
    pub fn meta(&self, name: impl AsRef<[u8]>) -> Option<&Bytes> {
        let found = self.0.usermeta.iter().find(|pair| pair.key == name.as_ref());
        found.and_then(|pair| pair.value.as_ref())
    }

    /// Returns all user metadata as name-value pairs.
    pub fn metas(&self) -> impl Iterator<Item = (&Bytes, &Bytes)> {
        pairs(&self.0.usermeta)
    }

    /// Sets the user metadata field `name`, replacing any existing field with that name.
    #[must_use]
    pub fn with_meta(mut self, name: impl Into<Bytes>, value: impl Into<Bytes>) -> Self {
        let key = name.into();
        self.0.usermeta.retain(|pair| pair.key != key);
        self.0.usermeta.push(RpbPair {
            key,
            value: Some(value.into()),
        });
        self
    }

    /// Returns the index entries as name-value pairs. Index names end in `_int` or `_bin`.
    pub fn indexes(&self) -> impl Iterator<Item = (&Bytes, &Bytes)> {
        pairs(&self.0.indexes)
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
        self.0.indexes.push(RpbPair {
            key: name.into(),
            value: Some(value.into()),
        });
        self
    }

    /// Removes all index entries, including those that were read with the content.
    #[must_use]
    pub fn without_indexes(mut self) -> Self {
        self.0.indexes.clear();
        self
    }

    /// Returns the links in the order in which they were written. Missing parts of a link are empty.
    pub fn links(&self) -> impl Iterator<Item = Link> {
        self.0.links.iter().map(|link| Link {
            bucket: link.bucket.clone().unwrap_or_default(),
            key: link.key.clone().unwrap_or_default(),
            tag: link.tag.clone().unwrap_or_default(),
        })
    }

    /// Appends a link, even if the content already has an equal one.
    #[must_use]
    pub fn with_link(mut self, Link { bucket, key, tag }: Link) -> Self {
        self.0.links.push(RpbLink {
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
            ..self.0.clone()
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
        Self::text(text)
    }
}

impl From<String> for Content {
    fn from(text: String) -> Self {
        Self::text(text)
    }
}

impl From<Vec<u8>> for Content {
    fn from(bytes: Vec<u8>) -> Self {
        Self::new(bytes, "application/octet-stream")
    }
}

impl From<Bytes> for Content {
    fn from(bytes: Bytes) -> Self {
        Self::new(bytes, "application/octet-stream")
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
            ..RpbContent::default()
        };
        let content = Content(read).with_meta("color", "red").with_meta("color", "blue");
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
