use std::time::Duration;

use bytes::Bytes;
use cartwheel_riak::Fill;
use cartwheel_riak::pb::message::{RpbGetReq, RpbGetResp};

use crate::bucket::Bucket;
use crate::call::{Call, RetryPolicy};
use crate::error::Error;
use crate::object::{Context, Object};
use crate::options::{awaited, setters};

/// A request to read a key; `await` it to send it. Options that are not set come from the bucket's
/// properties.
#[derive(Clone, Debug)]
#[must_use = "a request does nothing unless it is awaited"]
pub struct Get {
    bucket: Bucket,
    message: RpbGetReq,
    timeout: Option<Duration>,
}

impl Get {
    pub(crate) fn new(bucket: Bucket, key: Bytes) -> Self {
        let message = RpbGetReq {
            bucket: bucket.name.clone(),
            bucket_type: bucket.bucket_type.clone(),
            key,
            // The context of a tombstone is needed to replace it with a new value.
            deletedvclock: Some(true),
            return_homes: Some(true),
            ..RpbGetReq::default()
        };
        Self {
            bucket,
            message,
            timeout: None,
        }
    }

    setters! {
        /// Sets R: the number of replicas that must respond.
        r: quorum,
        /// Sets PR: how many of the replicas that respond must be primary replicas.
        pr: quorum,
        /// Sets whether to return "not found" as soon as a majority of the primary replicas do not have the
        /// key. Only applies if `notfound_ok` is `false`.
        basic_quorum: switch,
        /// Sets whether a primary replica that does not have the key counts towards the quorum.
        notfound_ok: switch,
        /// Sets whether fallback nodes may stand in for primary replicas that are down.
        sloppy_quorum: switch,
        /// Overrides the bucket's N, the number of replicas.
        n_val: count,
        /// Sets the number of distinct nodes that must respond.
        node_confirms: count,
        /// Sets the timeout for the request, including all retries.
        timeout: timeout,
    }

    /// Requests only the metadata and the context, without the values.
    pub fn head(mut self) -> Self {
        self.message.head = Some(true);
        self
    }

    /// Requests the object only if it differs from what `context` covers. Otherwise the result has
    /// [`Object::is_unchanged`] set, and no siblings.
    pub fn if_modified(mut self, context: Context) -> Self {
        self.message.if_modified = Some(context.0);
        self
    }

    /// Marks this read as part of a read-modify-write.
    ///
    /// In a single-value bucket, the write would discard any value that the read missed. So in such buckets,
    /// fallbacks that do not have the key do not count towards the quorum.
    pub fn for_update(mut self) -> Self {
        self.message.set_fill(Fill::WithSiblings);
        self
    }

    /// Keeps fallbacks that do not have the key from counting towards the quorum, in any bucket.
    pub(crate) fn without_sloppy_read(mut self) -> Self {
        self.message.set_fill(Fill::Never);
        self
    }

    /// Sends the request. Equivalent to awaiting it.
    ///
    /// # Errors
    ///
    /// Returns [`Error::QuorumUnmet`] or [`Error::TimedOut`] if too few replicas respond. Reading a missing
    /// key is not an error.
    pub async fn send(self) -> Result<Object, Error> {
        let Self {
            bucket,
            message,
            timeout,
        } = self;
        let known_context = message.if_modified.clone();
        let call = Call::new(&message, RetryPolicy::Read, timeout);
        let response: RpbGetResp = bucket.client.request(&call).await?;

        let mut object = Object::new(response.content, response.vclock);
        object.homes = response.homes;
        if response.unchanged == Some(true) {
            object.is_unchanged = true;
            object.context = object.context.or(known_context.map(Context));
        }
        Ok(object)
    }
}

awaited!(Get => Object);
