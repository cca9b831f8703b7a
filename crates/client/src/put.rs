use std::time::Duration;

use bytes::Bytes;
use cartwheel_riak::pb::message::{RpbPutReq, RpbPutResp};

use crate::bucket::Bucket;
use crate::call::{Call, RetryPolicy};
use crate::client::{decode, written_key};
use crate::content::Content;
use crate::error::{Error, Fate, UnmetCondition};
use crate::object::{Context, Object};
use crate::options::{awaited, setters};
use crate::request_id::RequestId;

/// A request to write a key; `await` it to send it. Options that are not set come from the bucket's
/// properties.
#[derive(Clone, Debug)]
#[must_use = "a request does nothing unless it is awaited"]
pub struct Put {
    bucket: Bucket,
    message: RpbPutReq,
    timeout: Option<Duration>,
    id: Option<RequestId>,
    /// Whether `context` was called. `vclock` cannot show that, because reading a missing key returns no
    /// context.
    follows_read: bool,
    /// The content's own expiry, in microseconds since 1970.
    expires_at_us: Option<u64>,
    /// Whether the content was read from a node.
    is_copy: bool,
}

/// The result of a write that enough replicas have stored.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PutResponse {
    /// The key that was written, which the node generates if the request had none.
    pub key: Bytes,
    /// The object after the write, if [`return_body`](Put::return_body) or [`return_head`](Put::return_head)
    /// was set. Includes any siblings that the write's context did not cover.
    pub object: Option<Object>,
}

impl Put {
    pub(crate) fn new(bucket: Bucket, key: Option<Bytes>, content: &Content) -> Self {
        let message = RpbPutReq {
            bucket: bucket.name.clone(),
            bucket_type: bucket.bucket_type.clone(),
            key,
            content: content.to_request(),
            ..RpbPutReq::default()
        };
        Self {
            bucket,
            message,
            timeout: None,
            id: None,
            follows_read: false,
            expires_at_us: content.message.expires_at,
            is_copy: content.message.vtag.is_some(),
        }
    }

    setters! {
        /// Sets W: the number of replicas that must store the write.
        w: quorum,
        /// Sets DW: the number of replicas that must store the write durably. Cartwheel only acknowledges
        /// durable writes, so it treats this the same as `w`.
        dw: quorum,
        /// Sets PW: how many of the replicas that store the write must be primary replicas.
        pw: quorum,
        /// Sets whether the response contains the object after the write.
        return_body: switch,
        /// Sets whether the response contains the object after the write, but without the values.
        return_head: switch,
        /// Sets whether fallback nodes may stand in for primary replicas that are down.
        sloppy_quorum: switch,
        /// Overrides the bucket's N, the number of replicas.
        n_val: count,
        /// Sets the number of distinct nodes that must store the write.
        node_confirms: count,
        /// Sets the timeout for the request, including all retries.
        timeout: timeout,
        /// Sets the value's time to live, rounded up to whole seconds. Zero means no expiry, regardless of
        /// the bucket's default or the expiry of a content that was read. Riak ignores this option.
        ttl: seconds,
    }

    /// Sets the context of the writer's last read. The write replaces only the versions that this context
    /// covers. Without a context, the write adds a sibling to the existing versions.
    pub fn context(mut self, context: impl Into<Option<Context>>) -> Self {
        self.message.vclock = context.into().map(|context| context.0);
        self.follows_read = true;
        self
    }

    /// Writes only if the key has no value. Of several clients that race, at most one succeeds. That needs a majority
    /// of the primary replicas, unless [`pw`](Self::pw) or [`w`](Self::w) asks for less.
    pub fn if_none_match(mut self) -> Self {
        self.message.if_none_match = Some(true);
        self
    }

    /// Writes only if the key still has exactly the versions that the [`context`](Self::context) covers. If
    /// that read found no value, the key must still have none. As with
    /// [`if_none_match`](Self::if_none_match), at most one of several racing writes succeeds.
    pub fn if_not_modified(mut self) -> Self {
        self.message.if_not_modified = Some(true);
        self
    }

    /// Sets the ID of this write instead of generating one, for programs that retry it themselves after the
    /// client has failed.
    pub fn request_id(mut self, id: RequestId) -> Self {
        self.id = Some(id);
        self
    }

    /// Sends the request. Equivalent to awaiting it.
    ///
    /// # Errors
    ///
    /// Returns [`Error::QuorumUnmet`] or [`Error::TimedOut`] if too few replicas respond, and
    /// [`Error::Condition`] if a condition does not hold. [`Error::fate`] reports whether the value may have
    /// been written.
    pub async fn send(mut self) -> Result<PutResponse, Error> {
        if self.message.ttl.is_none() {
            self.keep_expiry();
        }
        if self.message.if_not_modified() && self.follows_read {
            self.write_if_not_modified().await
        } else {
            self.write().await
        }
    }

    /// Keeps the expiry of a content that was read, or a later one that a touch has set since.
    fn keep_expiry(&mut self) {
        if let Some(time_us) = self.expires_at_us {
            self.message.expires_at = Some(time_us);
            self.message.keep_expiry = Some(true);
        } else if self.is_copy && self.message.vclock.is_some() {
            self.message.ttl = Some(0);
        }
    }

    /// Writes if the key is as the caller read it, even if that read found no value.
    ///
    /// Nodes never consider a key without a value to be "not modified". So if the key was missing, or still
    /// has the tombstone that was read, the condition becomes `if_none_match`.
    async fn write_if_not_modified(mut self) -> Result<PutResponse, Error> {
        self.bucket = self.bucket.within(self.timeout);

        let mut is_in_doubt = false;
        if self.message.vclock.is_some() {
            let result = self.clone().write().await;
            let is_still_deleted = match &result {
                Err(Error::Condition(UnmetCondition::NotFound)) => self.is_still_deleted().await?,
                // A failed condition is reported like this if an earlier attempt may have been applied.
                // See `Error::with_unknown_fate`.
                Err(Error::Failed {
                    fate: Fate::Unknown, ..
                }) => {
                    is_in_doubt = true;
                    self.is_still_deleted().await.unwrap_or(false)
                }
                _ => false,
            };
            if !is_still_deleted {
                return result;
            }
        }

        self.message.if_not_modified = None;
        self.if_none_match().write().await.map_err(|error| match error {
            _ if is_in_doubt => error.with_unknown_fate(),
            Error::Condition(_) => Error::Condition(UnmetCondition::Modified),
            other => other,
        })
    }

    /// Reads the key, and returns whether it has no value and the same context as this put.
    async fn is_still_deleted(&self) -> Result<bool, Error> {
        let Some(key) = self.message.key.clone() else {
            return Ok(false);
        };
        match self.bucket.get(key).head().without_sloppy_read().await {
            Ok(found) => {
                Ok(!found.is_found() && found.context.map(|context| context.0) == self.message.vclock)
            }
            Err(Error::Denied(_)) => Ok(false),
            Err(error) => Err(error),
        }
    }

    async fn write(self) -> Result<PutResponse, Error> {
        let Self {
            bucket,
            mut message,
            timeout,
            id,
            ..
        } = self;
        // Nodes that do not remember write IDs would generate a new key for each attempt.
        let retry = match message.key {
            None if !bucket.client.inner.named_writes => RetryPolicy::Never,
            _ => RetryPolicy::Named,
        };

        message.request_id = bucket.client.write_id(id);
        let returns_object = message.return_body == Some(true) || message.return_head == Some(true);
        let key = message.key.clone();
        let mut call = Call::new(&message, retry, timeout);
        // A caller's own ID may also be used by other requests, which numbered attempts would supersede.
        if id.is_none() && message.request_id.is_some() {
            call.number_attempts(move |earlier| RpbPutReq {
                attempt: Some(earlier),
                ..message.clone()
            });
        }

        let read = |frame| {
            let response: RpbPutResp = decode(frame)?;
            Ok(PutResponse {
                key: written_key(key.as_ref(), response.key.as_ref())?,
                object: returns_object.then(|| Object::new(response.content, response.vclock)),
            })
        };
        bucket.client.request_with(&call, read).await
    }
}

awaited!(Put => PutResponse);
