use std::time::Duration;

use bytes::Bytes;
use cartwheel_riak::pb::message::{RpbPutReq, RpbPutResp};

use crate::bucket::Bucket;
use crate::call::{Call, RetryPolicy};
use crate::client::{decode, written_key};
use crate::content::Content;
use crate::error::{Error, UnmetCondition};
use crate::object::{Context, Object};
use crate::options::{awaited, setters};
use crate::request_id::RequestId;

/// A request to write a key; `await` it to send it. Options that are not set come from the bucket's properties.
#[derive(Clone, Debug)]
#[must_use = "nothing is written before it is awaited"]
pub struct Put {
    bucket: Bucket,
    message: RpbPutReq,
    timeout: Option<Duration>,
    id: Option<RequestId>,
    /// The read of a missing key has no context.
    follows_read: bool,
}

/// A write returns this once enough replicas have stored it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PutResponse {
    /// The node generates the key if the request had none.
    pub key: Bytes,
    /// The object after the write, if [`return_body`](Put::return_body) or [`return_head`](Put::return_head) was set. It
    /// contains further siblings if the context of the write did not cover them.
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
        Self { bucket, message, timeout: None, id: None, follows_read: false }
    }

    setters! {
        /// Sets W: the number of replicas that must store the write.
        w: quorum,
        /// Sets DW: the number of replicas that must store the write durably. Cartwheel acknowledges only durable writes, so
        /// there this is the same as `w`.
        dw: quorum,
        /// Sets PW: the number of the key's homes that must be among the replicas that stored the write.
        pw: quorum,
        /// Sets whether the response contains the object after the write.
        return_body: switch,
        /// Sets whether the response contains the object after the write, but without the values.
        return_head: switch,
        /// Sets whether other nodes (fallbacks) may take the place of homes that are down.
        sloppy_quorum: switch,
        /// Sets N, the number of the key's homes, if it differs from the bucket's.
        n_val: count,
        /// Sets the number of distinct nodes that must store the write.
        node_confirms: count,
        /// Sets the time limit for the request, including all attempts.
        timeout: timeout,
        /// Sets the time after which the value expires, rounded up to whole seconds. With zero it never does, whatever the
        /// bucket says. Riak ignores this.
        ttl: seconds,
    }

    /// Sets the context of the writer's last read. The write replaces only the versions that this context covers. Without a
    /// context, the write adds a sibling to the existing versions.
    pub fn context(mut self, context: impl Into<Option<Context>>) -> Self {
        self.message.vclock = context.into().map(|context| context.0);
        self.follows_read = true;
        self
    }

    /// Writes only if the key has no value. The check is not atomic: if two clients write at the same time, both may succeed
    /// and create siblings.
    pub fn if_none_match(mut self) -> Self {
        self.message.if_none_match = Some(true);
        self
    }

    /// Writes only if the key still has exactly the versions that the [`context`](Self::context) covers. If that read has found no
    /// value, the key must still have none. Like [`if_none_match`](Self::if_none_match), the check is not atomic.
    pub fn if_not_modified(mut self) -> Self {
        self.message.if_not_modified = Some(true);
        self
    }

    /// Replaces the id that the client would generate. A program needs this to repeat a write that the client gave up.
    pub fn request_id(mut self, id: RequestId) -> Self {
        self.id = Some(id);
        self
    }

    /// Sends the request. Awaiting the request does the same.
    ///
    /// # Errors
    ///
    /// It fails with [`Error::QuorumUnmet`] or [`Error::TimedOut`] if too few replicas respond, and with [`Error::Condition`]
    /// if a condition does not hold. [`Error::fate`] tells whether the value may have been written.
    pub async fn send(mut self) -> Result<PutResponse, Error> {
        if !(self.message.if_not_modified() && self.follows_read) {
            return self.write().await;
        }
        self.bucket = self.bucket.within(self.timeout);
        if self.message.vclock.is_some() {
            match self.clone().write().await {
                Err(Error::Condition(UnmetCondition::NotFound)) if self.is_still_deleted().await? => {}
                result => return result,
            }
        }
        // For a node, "not modified" never holds for a key without a value.
        self.message.if_not_modified = None;
        self.if_none_match().write().await.map_err(|error| match error {
            Error::Condition(_) => Error::Condition(UnmetCondition::Modified),
            other => other,
        })
    }

    async fn is_still_deleted(&self) -> Result<bool, Error> {
        let Some(key) = self.message.key.clone() else { return Ok(false) };
        match self.bucket.get(key).head().unfilled().await {
            Ok(found) => Ok(!found.is_found() && found.context.map(|it| it.0) == self.message.vclock),
            Err(Error::Denied(_)) => Ok(false),
            Err(error) => Err(error),
        }
    }

    async fn write(self) -> Result<PutResponse, Error> {
        let Self { bucket, mut message, timeout, id, .. } = self;
        // Nodes that do not remember the ids of writes would generate a new key for each attempt.
        let retry = match message.key {
            None if !bucket.client.inner.named_writes => RetryPolicy::Never,
            _ => RetryPolicy::PreferSameNode,
        };
        message.request_id = bucket.client.write_id(id);
        let returns_object = [message.return_body, message.return_head].contains(&Some(true));
        let key = message.key.clone();
        let mut call = Call::new(&message, retry, timeout);
        if id.is_none() && message.request_id.is_some() {
            call.number_attempts(move |earlier| RpbPutReq { attempt: Some(earlier), ..message.clone() });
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
