use std::time::Duration;

use bytes::Bytes;
use cartwheel_riak::Fill;
use cartwheel_riak::pb::message::{RpbGetReq, RpbGetResp};

use crate::bucket::Bucket;
use crate::call::{Call, RetryPolicy};
use crate::error::Error;
use crate::object::{Context, Object};
use crate::options::{awaited, setters};

/// A request to read a key; `await` it to send it. Options that are not set come from the bucket's properties.
#[derive(Clone, Debug)]
#[must_use = "nothing is read before it is awaited"]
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
        Self { bucket, message, timeout: None }
    }

    setters! {
        /// Sets R: the number of replicas that must respond.
        r: quorum,
        /// Sets PR: the number of the key's homes that must be among the replicas that responded.
        pr: quorum,
        /// Sets whether a majority of homes without the key is enough for the result "not found". This matters only if
        /// `notfound_ok` is `false`.
        basic_quorum: switch,
        /// Sets whether a home without the key counts as a response.
        notfound_ok: switch,
        /// Sets whether other nodes (fallbacks) may take the place of homes that are down.
        sloppy_quorum: switch,
        /// Sets N, the number of the key's homes, if it differs from the bucket's.
        n_val: count,
        /// Sets the number of distinct nodes that must respond.
        node_confirms: count,
        /// Sets the time limit for the request, including all attempts.
        timeout: timeout,
    }

    /// Requests only the metadata and the context, without the values.
    pub fn head(mut self) -> Self {
        self.message.head = Some(true);
        self
    }

    /// Requests the object only if it differs from what `context` covers. Otherwise the result has [`Object::is_unchanged`]
    /// set, and no siblings.
    pub fn if_modified(mut self, context: Context) -> Self {
        self.message.if_modified = Some(context.0);
        self
    }

    /// Marks a read whose result the caller changes and writes back. In a bucket that keeps only one value, that write would
    /// discard a value that the read has missed. So there, fallbacks without the key do not fill the quorum.
    pub fn for_update(mut self) -> Self {
        self.message.set_fill(Fill::WithSiblings);
        self
    }

    pub(crate) fn unfilled(mut self) -> Self {
        self.message.set_fill(Fill::Never);
        self
    }

    /// Sends the request. Awaiting the request does the same.
    ///
    /// # Errors
    ///
    /// It fails with [`Error::QuorumUnmet`] or [`Error::TimedOut`] if too few replicas respond. Reading a missing key is not an error.
    pub async fn send(self) -> Result<Object, Error> {
        let Self { bucket, message, timeout } = self;
        let known_context = message.if_modified.clone();
        let response: RpbGetResp =
            bucket.client.request(&Call::new(&message, RetryPolicy::Read, timeout)).await?;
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
