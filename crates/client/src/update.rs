//! Read-modify-write: reads the siblings of a key, and replaces them with the value that the caller computes.

use std::io::{self, Write};
use std::sync::Once;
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

/// How often [`Bucket::update_if_unchanged`] reads and writes before it gives up.
const ATTEMPTS_MAX: u32 = 32;

impl Bucket {
    /// Sets whether updates through this handle keep a key's index entries, metadata, links and expiry.
    ///
    /// If they do, the new value gets the latest expiry of the siblings, and their entries under each name
    /// that it does not set itself. By default, they are dropped, with one warning on standard error.
    #[must_use]
    pub fn keep_metadata(self, keep: bool) -> Self {
        Self {
            keeps_metadata: Some(keep),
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

        bucket
            .put_replacing(key, content, &object)
            .await?
            .context(object.context)
            .return_body(true)
            .await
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

            let put = bucket
                .put_replacing(key.clone(), content, &object)
                .await?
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

        bucket
            .put_replacing(key, Content::json(&value)?, &object)
            .await?
            .context(object.context)
            .await?;
        Ok(value)
    }

    /// Creates the put of an update that has read `old`.
    async fn put_replacing(&self, key: Bytes, content: Content, old: &Object) -> Result<Put, Error> {
        let kept = with_metadata_of(old, &content);
        if self.keeps_metadata.is_none() && self.drops_metadata(&content, &kept).await {
            self.warn_of_dropped_metadata();
        }

        let content = if self.keeps_metadata == Some(true) {
            kept
        } else {
            content
        };
        self.put_keeping_expiry(key, content).await
    }

    /// Returns whether writing `new` instead of `kept` loses all index entries, all user metadata, all links,
    /// or the expiry.
    async fn drops_metadata(&self, Content(new): &Content, Content(kept): &Content) -> bool {
        let drops_indexes = new.indexes.is_empty() && !kept.indexes.is_empty();
        let drops_user_metadata = new.usermeta.is_empty() && !kept.usermeta.is_empty();
        let drops_links = new.links.is_empty() && !kept.links.is_empty();
        if drops_indexes || drops_user_metadata || drops_links {
            return true;
        }
        if new.expires_at == kept.expires_at {
            return false;
        }

        // In a bucket with a time to live, each write gets a new expiry anyway.
        matches!(self.has_ttl().await, Ok(false))
    }

    fn warn_of_dropped_metadata(&self) {
        static WARNING: Once = Once::new();
        WARNING.call_once(|| {
            let bucket = String::from_utf8_lossy(&self.name);
            _ = writeln!(
                io::stderr(),
                "warning: an update in the bucket {bucket:?} drops index entries, metadata, links or an \
                 expiry; choose with `Bucket::keep_metadata`"
            );
        });
    }

    async fn has_ttl(&self) -> Result<bool, Error> {
        Ok(self.props().await?.ttl.is_some_and(|ttl| ttl > 0))
    }

    /// Creates a put that preserves the expiry of previously read content, unless the bucket has a time to
    /// live, which each write renews.
    async fn put_keeping_expiry(&self, key: Bytes, content: Content) -> Result<Put, Error> {
        let expires = content.expires();
        let expires_at_us = content.0.expires_at;
        let put = self.put(key, content);
        let Some(expires) = expires else { return Ok(put) };
        if self.has_ttl().await? {
            return Ok(put);
        }

        // Nodes before 0.1.4 ignore `expires_at`, and use the nearest time to live. Zero would mean no
        // expiry.
        let seconds = expires
            .duration_since(simulation::now())
            .map_or(0, |left| (left + Duration::from_millis(500)).as_secs());
        Ok(put
            .expires_at(expires_at_us)
            .ttl(Duration::from_secs(seconds.max(1))))
    }
}

/// Returns `own` with the index entries, user metadata, links and expiry of the values in `old`, except where
/// it sets its own.
fn with_metadata_of(old: &Object, Content(own): &Content) -> Content {
    let mut kept = own.clone();
    for Content(sibling) in old.values() {
        for pair in &sibling.indexes {
            let is_overridden = own.indexes.iter().any(|other| other.key == pair.key);
            if !is_overridden && !kept.indexes.contains(pair) {
                kept.indexes.push(pair.clone());
            }
        }
        for pair in &sibling.usermeta {
            if kept.usermeta.iter().all(|other| other.key != pair.key) {
                kept.usermeta.push(pair.clone());
            }
        }
        for link in &sibling.links {
            if own.links.is_empty() && !kept.links.contains(link) {
                kept.links.push(link.clone());
            }
        }
    }

    // The new value stands for all siblings, so it must last as long as any of them. If one of them never
    // expires, `collect` yields `None`, and the new value inherits no expiry.
    let expiries: Option<Vec<u64>> = old.values().map(|sibling| sibling.0.expires_at).collect();
    kept.expires_at = own.expires_at.or(expiries.into_iter().flatten().max());
    Content(kept)
}

fn values(object: &Object) -> Vec<Content> {
    object.values().cloned().collect()
}
