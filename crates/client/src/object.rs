//! An object consists of the siblings of a key and their context.

use bytes::Bytes;
use serde::de::DeserializeOwned;

use crate::content::Content;
use crate::error::Error;

/// The versions of a key that a client has read, in an opaque format. Send it with the next write: the write then replaces
/// exactly these versions. The bytes are those of the HTTP header `X-Riak-Vclock` before base64 encoding.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Context(pub Bytes);

/// The siblings of a key, and the context that is needed to replace them.
#[derive(Clone, Debug, Default, Eq)]
#[non_exhaustive]
pub struct Object {
    /// The current versions, including tombstones. The list is empty if the nodes have no version of the key. There are
    /// several versions if clients have written the key without having seen each other's writes.
    pub siblings: Vec<Content>,
    /// The context of these versions. `None`: there are no versions.
    pub context: Option<Context>,
    /// This is true if the key still has the versions that [`if_modified`](crate::Get::if_modified) was given. There
    /// are no siblings then.
    pub is_unchanged: bool,
    /// The number of the key's homes among the nodes whose replies met the quorum of a get. If it is below R, fallbacks took the
    /// place of homes, and the object may be stale. `None`: the node does not say, or a write has returned the object.
    pub homes: Option<u32>,
}

/// Two objects are equal whichever nodes have answered.
impl PartialEq for Object {
    fn eq(&self, other: &Self) -> bool {
        let Self { siblings, context, is_unchanged, homes: _ } = self;
        (siblings, context, is_unchanged) == (&other.siblings, &other.context, &other.is_unchanged)
    }
}

impl Object {
    pub(crate) fn new(content: Vec<cartwheel_riak::pb::message::RpbContent>, vclock: Option<Bytes>) -> Self {
        let siblings = content.into_iter().map(Content).collect();
        Self { siblings, context: vclock.map(Context), is_unchanged: false, homes: None }
    }

    /// Checks whether the key has a value: at least one sibling that is not a tombstone.
    pub fn is_found(&self) -> bool {
        self.values().next().is_some()
    }

    /// Returns the siblings without the tombstones.
    pub fn values(&self) -> impl Iterator<Item = &Content> {
        self.siblings.iter().filter(|content| !content.is_deleted())
    }

    /// Returns the value, or `None` if there is none.
    ///
    /// # Errors
    ///
    /// [`Error::Siblings`]: there are several values. The caller has to merge them.
    pub fn value(&self) -> Result<Option<&Content>, Error> {
        let mut values = self.values();
        match (values.next(), values.count()) {
            (only, 0) => Ok(only),
            (_, more) => Err(Error::Siblings { count: more + 1 }),
        }
    }

    /// Decodes every sibling except the tombstones, whatever its media type is.
    ///
    /// # Errors
    ///
    /// [`Error::Value`]: a value is not JSON, or does not match `T`.
    pub fn parse_json<T: DeserializeOwned>(&self) -> Result<Vec<T>, Error> {
        self.values().map(Content::parse_json).collect()
    }
}
