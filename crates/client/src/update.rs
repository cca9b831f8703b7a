use std::fmt;

use std::time::Duration;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::bucket::Bucket;
use crate::content::Content;
use crate::error::Error;
use crate::object::Object;
use crate::put::{Put, PutResponse};
use crate::simulation;

const ATTEMPTS_MAX: u32 = 32;

impl Bucket {
    /// Reads `key`, passes all its values (none, one, or several siblings) to `change`, and replaces them
    /// with the result. Returns the object after the write.
    ///
    /// Other clients can write at the same time, and the store never rejects a write because of that. Their
    /// values become siblings of this one, and the next update receives all of them. So `change` must merge
    /// *all* the values that it receives. For example, a shopping cart is the union of its siblings and the
    /// new item.
    ///
    /// # Errors
    ///
    /// Fails if the read or the write does. [`Error::fate`] reports whether the value may have been written.
    /// If that is unknown, the client does not restart the update, because `change` could then be applied to
    /// its own result.
    pub async fn update<F, C>(&self, key: impl Into<Bytes>, mut change: F) -> Result<PutResponse, Error>
    where
        F: FnMut(&[Content]) -> C,
        C: Into<Content>,
    {
        let key = key.into();
        let bucket = self.within(None);
        let object = bucket.get(key.clone()).for_update().await?;
        let content = change(&values(&object)).into();
        bucket.put_keeping_expiry(key, content).await?.context(object.context).return_body(true).await
    }

    /// Updates `key` like [`update`](Self::update), but starts again if another client has changed the key
    /// since it was read. The node checks this with another read just before the write. This makes siblings
    /// rare, but cannot prevent them.
    ///
    /// # Errors
    ///
    /// Fails like [`update`](Self::update), and with [`Error::Overtaken`] if the key changed during every
    /// attempt.
    pub async fn update_if_unchanged<F, C>(
        &self,
        key: impl Into<Bytes>,
        mut change: F,
    ) -> Result<PutResponse, Error>
    where
        F: FnMut(&[Content]) -> C,
        C: Into<Content>,
    {
        let key = key.into();
        let bucket = self.within(None);
        for _ in 0..ATTEMPTS_MAX {
            let object = bucket.get(key.clone()).await?;
            let content = change(&values(&object)).into();
            let put = bucket.put_keeping_expiry(key.clone(), content).await?.return_body(true);
            let put = if object.is_found() { put.if_not_modified() } else { put.if_none_match() };
            match put.context(object.context).await {
                Err(Error::Condition(_)) => {}
                result => return result,
            }
        }
        Err(Error::Overtaken { attempts: ATTEMPTS_MAX })
    }

    /// Like [`update`](Self::update), but for JSON values. Returns the value that was written.
    ///
    /// # Errors
    ///
    /// Fails like [`update`](Self::update), and with [`Error::Value`] if an existing value does not match
    /// `T`, or the new one cannot be serialized.
    pub async fn update_json<T, F>(&self, key: impl Into<Bytes>, change: F) -> Result<T, Error>
    where
        T: Serialize + DeserializeOwned,
        F: FnOnce(Vec<T>) -> T,
    {
        let key = key.into();
        let bucket = self.within(None);
        let object = bucket.get(key.clone()).for_update().await?;
        let value = change(object.parse_json()?);
        bucket.put_json(key, &value)?.context(object.context).await?;
        Ok(value)
    }

    /// Creates a put that preserves the expiry of previously read content, unless the bucket has a time to
    /// live, which each write renews.
    async fn put_keeping_expiry(&self, key: Bytes, content: Content) -> Result<Put, Error> {
        let expires = content.expires();
        let put = self.put(key, content);
        let Some(expires) = expires else { return Ok(put) };
        if self.props().await?.ttl.is_some_and(|ttl| ttl > 0) {
            return Ok(put);
        }
        // Rounding up would let a frequently updated value live forever.
        let seconds = expires
            .duration_since(simulation::now())
            .map_or(0, |left| (left + Duration::from_millis(500)).as_secs());
        Ok(put.ttl(Duration::from_secs(seconds.max(1))))
    }
}

fn values(object: &Object) -> Vec<Content> {
    object.values().cloned().collect()
}

impl fmt::Display for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.to_text())
    }
}
