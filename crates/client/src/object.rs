//! Objects: the siblings of a key and their context.

use bytes::Bytes;
use cartwheel_riak::pb::message::RpbContent;
use serde::de::DeserializeOwned;

use crate::content::Content;
use crate::error::Error;

/// An opaque token for the versions of a key that a client has read. Send it with the next write to replace
/// exactly those versions. The bytes are the value of the `X-Riak-Vclock` HTTP header before base64 encoding.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Context(pub Bytes);

/// The siblings of a key, and the context that is needed to replace them.
#[derive(Clone, Debug, Default, Eq)]
#[non_exhaustive]
pub struct Object {
    /// The current versions, including tombstones. Empty if the nodes have no version of the key. There are
    /// several if clients wrote the key without seeing each other's writes.
    pub siblings: Vec<Content>,
    /// The context of these versions, or `None` if there are no versions.
    pub context: Option<Context>,
    /// Whether the key still has the versions that were passed to [`if_modified`](crate::Get::if_modified).
    /// If so, `siblings` is empty.
    pub is_unchanged: bool,
    /// The number of primary replicas (*homes*) among the nodes that formed the get's quorum. If it is below
    /// R, fallbacks stood in for primary replicas, and the object may be stale. `None` if the node did not
    /// report it, or if the object was returned by a write.
    pub homes: Option<u32>,
}

/// Ignores which nodes answered.
impl PartialEq for Object {
    fn eq(&self, other: &Self) -> bool {
        let Self {
            siblings,
            context,
            is_unchanged,
            homes: _,
        } = self;
        (siblings, context, is_unchanged) == (&other.siblings, &other.context, &other.is_unchanged)
    }
}

impl Object {
    pub(crate) fn new(content: Vec<RpbContent>, vclock: Option<Bytes>) -> Self {
        let siblings = content.into_iter().map(Content::from_message).collect();
        Self {
            siblings,
            context: vclock.map(Context),
            is_unchanged: false,
            homes: None,
        }
    }

    /// Returns `true` if the key has a value: at least one sibling that is not a tombstone.
    pub fn is_found(&self) -> bool {
        self.values().next().is_some()
    }

    /// Returns whether a delete that had not seen the values is their sibling. The application decides which wins.
    pub fn has_concurrent_delete(&self) -> bool {
        self.is_found() && self.values().count() < self.siblings.len()
    }

    /// Returns the siblings without the tombstones.
    pub fn values(&self) -> impl Iterator<Item = &Content> {
        self.siblings.iter().filter(|content| !content.is_deleted())
    }

    /// Returns the value, or `None` if there is none.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Siblings`] if there are several values, which the caller has to merge.
    pub fn value(&self) -> Result<Option<&Content>, Error> {
        let mut values = self.values();
        match (values.next(), values.count()) {
            (only, 0) => Ok(only),
            (_, more) => Err(Error::Siblings { count: more + 1 }),
        }
    }

    /// Deserializes every sibling except tombstones as JSON, regardless of its media type.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Value`] if a value is not JSON, or does not match `T`.
    pub fn parse_json<T: DeserializeOwned>(&self) -> Result<Vec<T>, Error> {
        self.values().map(Content::parse_json).collect()
    }
}
