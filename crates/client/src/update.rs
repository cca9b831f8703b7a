//! Read-modify-write: reads the siblings of a key, and replaces them with the value that the caller computes.

mod inherit;

use std::time::Duration;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use self::inherit::inherit;
use crate::bucket::Bucket;
use crate::content::{Content, Format};
use crate::error::Error;
use crate::object::Object;
use crate::put::{Put, PutResponse};

/// How often [`Bucket::update_if_unchanged`] reads and writes before it gives up.
const ATTEMPTS_MAX: u32 = 32;

impl Bucket {
    /// Sets whether [updates](Self::update) through this handle keep what their function does not set, as they
    /// do by default. With `false`, an update writes its result as a put would.
    #[must_use]
    pub fn keep_metadata(self, keep: bool) -> Self {
        Self {
            keeps_metadata: keep,
            ..self
        }
    }

    /// Makes each [update](Self::update) through this handle give its result a new time to live, instead of
    /// the expiry that it has read. Zero means no expiry.
    #[must_use]
    pub fn update_ttl(self, ttl: Duration) -> Self {
        Self {
            update_ttl: Some(ttl),
            ..self
        }
    }

    /// Reads `key`, passes all its values (none, one, or several siblings) to `change`, and replaces them
    /// with the result. Returns the object after the write.
    ///
    /// Other clients can write at the same time, and the store never rejects a write because of that. Their
    /// values become siblings of this one, and the next update receives all of them. So `change` must merge
    /// *all* the values that it receives. For example, a shopping cart is the union of its siblings and the
    /// new item.
    ///
    /// The result inherits what it does not set itself: the siblings' index entries and metadata under other
    /// names, their links, and their latest expiry, even if that has passed meanwhile. A string or bytes also
    /// inherit the content type, charset and encoding. See [`keep_metadata`](Self::keep_metadata) and
    /// [`update_ttl`](Self::update_ttl).
    ///
    /// # Errors
    ///
    /// Fails if the read or the write does. [`Error::fate`] reports whether the value may have been written.
    /// If that is unknown, the client does not restart the update, because `change` could then be applied to
    /// its own result.
    ///
    /// Fails before the write with [`Error::SiblingsDisagree`] if the result cannot inherit from all siblings,
    /// and with [`Error::InvalidUpdate`] if it is not in their charset or encoding.
    pub async fn update<F, C>(&self, key: impl Into<Bytes>, mut change: F) -> Result<PutResponse, Error>
    where
        F: FnMut(&[Content]) -> C,
        C: Into<Content>,
    {
        self.update_object(key, |object| change(&values(object))).await
    }

    /// Like [`update`](Self::update), but `change` gets the whole object, and so sees
    /// [a delete](Object::has_concurrent_delete) that was concurrent with the values.
    ///
    /// # Errors
    ///
    /// Fails like [`update`](Self::update).
    pub async fn update_object<F, C>(&self, key: impl Into<Bytes>, change: F) -> Result<PutResponse, Error>
    where
        F: FnOnce(&Object) -> C,
        C: Into<Content>,
    {
        let key = key.into();
        let bucket = self.within(None);
        let object = bucket.get(key.clone()).for_update().await?;
        let content = change(&object).into();

        bucket
            .put_replacing(key, content, &object)?
            .context(object.context)
            .return_body(true)
            .await
    }

    /// Updates `key` like [`update`](Self::update), but starts again if another client has changed the key
    /// since it was read. Of several such updates that race, one succeeds, and the others see its result.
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

            let put = bucket
                .put_replacing(key.clone(), content, &object)?
                .return_body(true);
            let put = if object.is_found() {
                put.if_not_modified()
            } else {
                put.if_none_match()
            };
            match put.context(object.context).await {
                Err(Error::Condition(_)) => {}
                result => return result,
            }
        }

        Err(Error::Overtaken {
            attempts: ATTEMPTS_MAX,
        })
    }

    /// Like [`update`](Self::update), but for JSON values. Returns the value that was written.
    ///
    /// # Errors
    ///
    /// Fails like [`update`](Self::update), and with [`Error::Value`] if an existing value does not match
    /// `T`, or the new one cannot be serialized. A result that serializes as `null`, such as `()` or `None`,
    /// is an [`Error::InvalidUpdate`]. To store `null`, return `Content::json(&())` from `update`.
    pub async fn update_json<T, F>(&self, key: impl Into<Bytes>, change: F) -> Result<T, Error>
    where
        T: Serialize + DeserializeOwned,
        F: FnOnce(Vec<T>) -> T,
    {
        let key = key.into();
        let bucket = self.within(None);
        let object = bucket.get(key.clone()).for_update().await?;
        let value = change(object.parse_json()?);

        let content = Content::json(&value)?.with_format(Format::Text);
        if content.value() == "null" {
            return Err(Error::InvalidUpdate(
                "the function returned nothing; return the new value, or store null by returning \
                 `Content::json(&())` from `update`"
                    .to_owned(),
            ));
        }

        bucket
            .put_replacing(key, content, &object)?
            .context(object.context)
            .await?;
        Ok(value)
    }

    /// Creates the put of an update that has read `old`.
    fn put_replacing(&self, key: Bytes, mut content: Content, old: &Object) -> Result<Put, Error> {
        let mut ttl = self.update_ttl;
        if self.keeps_metadata && old.is_found() {
            content = inherit(content, old)?;
            // The bucket's time to live must not end a value that had no expiry.
            if content.expires().is_none() {
                ttl = ttl.or(Some(Duration::ZERO));
            }
        }

        let put = self.put(key, content);
        Ok(match ttl {
            Some(ttl) => put.ttl(ttl),
            None => put,
        })
    }
}

fn values(object: &Object) -> Vec<Content> {
    object.values().cloned().collect()
}
