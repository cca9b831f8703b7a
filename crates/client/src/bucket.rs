use std::time::Duration;

use bytes::Bytes;
use serde::Serialize;

use crate::client::Client;
use crate::content::Content;
use crate::delete::Delete;
use crate::error::Error;
use crate::get::Get;
use crate::put::Put;
use crate::touch::Touch;

/// A namespace for keys. Creating this handle sends no request. A bucket exists as soon as it contains a key.
///
/// ```
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let cluster = cartwheel_client::testing::TestCluster::start(1).await?;
/// # let client = cluster.client();
/// let carts = client.bucket("carts");
/// // Neither writer has read the key, so both values are kept as siblings.
/// carts.put("alice", "milk").await?;
/// carts.put("alice", "tea").await?;
/// let cart = carts.get("alice").await?;
/// assert_eq!(cart.values().count(), 2);
///
/// carts.put("alice", "milk, tea").context(cart.context).await?;
/// assert_eq!(carts.get("alice").await?.values().count(), 1);
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Bucket {
    pub(crate) client: Client,
    pub(crate) bucket_type: Option<Bytes>,
    pub(crate) name: Bytes,
    /// Whether the result of an update inherits from the values that it replaces.
    pub(crate) keeps_metadata: bool,
    /// The time to live that replaces the expiry in an update.
    pub(crate) update_ttl: Option<Duration>,
}

/// A group of buckets that share default properties. If it has a data type, all their values have that data
/// type.
#[derive(Clone, Debug)]
pub struct BucketType {
    pub(crate) client: Client,
    pub(crate) name: Bytes,
}

impl BucketType {
    /// Returns a handle for a bucket of this type. Sends no request, so it does not check that the type
    /// exists.
    pub fn bucket(&self, name: impl Into<Bytes>) -> Bucket {
        Bucket::new(self.client.clone(), Some(self.name.clone()), name.into())
    }

    /// Returns the name that was passed to [`Client::bucket_type`].
    pub fn name(&self) -> &Bytes {
        &self.name
    }
}

impl Bucket {
    pub(crate) fn new(client: Client, bucket_type: Option<Bytes>, name: Bytes) -> Self {
        // Omit the `default` bucket type, as Riak's clients do.
        Self {
            client,
            bucket_type: bucket_type.filter(|type_name| type_name.as_ref() != b"default"),
            name,
            keeps_metadata: true,
            update_ttl: None,
        }
    }

    /// Returns a handle whose requests share one deadline. See [`Client::within`].
    pub(crate) fn within(&self, timeout: Option<Duration>) -> Self {
        Self {
            client: self.client.within(timeout),
            ..self.clone()
        }
    }

    /// Returns the bucket's name, without its type. Buckets of different types can have the same name.
    pub fn name(&self) -> &Bytes {
        &self.name
    }

    /// Returns the name of the bucket's type, which is `default` for a bucket from [`Client::bucket`].
    pub fn bucket_type(&self) -> &[u8] {
        self.bucket_type.as_deref().unwrap_or(b"default")
    }

    /// Creates a request that reads all siblings of `key`. `await` the request to send it.
    pub fn get(&self, key: impl Into<Bytes>) -> Get {
        Get::new(self.clone(), key.into())
    }

    /// Creates a request that writes `key`. The content can also be plain text or bytes.
    pub fn put(&self, key: impl Into<Bytes>, content: impl Into<Content>) -> Put {
        Put::new(self.clone(), Some(key.into()), &content.into())
    }

    /// Creates a request that writes a value under a new key, which the node generates and returns in
    /// [`PutResponse::key`](crate::PutResponse::key).
    pub fn put_new(&self, content: impl Into<Content>) -> Put {
        Put::new(self.clone(), None, &content.into())
    }

    /// Creates a request that writes `value` with the media type `application/json`.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Value`] if `value` cannot be serialized as JSON.
    pub fn put_json<T: Serialize + ?Sized>(&self, key: impl Into<Bytes>, value: &T) -> Result<Put, Error> {
        Ok(self.put(key, Content::json(value)?))
    }

    /// Creates a request that replaces the values of `key` with a tombstone. `await` the request to send it.
    pub fn delete(&self, key: impl Into<Bytes>) -> Delete {
        Delete::new(self.clone(), key.into())
    }

    /// Renews the expiry of `key`. This writes no value, so it never creates the key, and never outlives a delete.
    /// Nor does it shorten a value's life.
    pub fn touch(&self, key: impl Into<Bytes>) -> Touch {
        Touch::new(self.clone(), key.into())
    }
}
