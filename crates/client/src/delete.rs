use std::time::Duration;

use bytes::Bytes;
use cartwheel_riak::Fill;
use cartwheel_riak::pb::code;
use cartwheel_riak::pb::message::{RpbDelReq, RpbGetReq, RpbGetResp};

use crate::bucket::Bucket;
use crate::call::{Call, RetryPolicy};
use crate::error::Error;
use crate::object::Context;
use crate::options::{awaited, setters};
use crate::request_id::RequestId;

/// A request to delete a key; `await` it to send it. Options that are not set come from the bucket's
/// properties.
#[derive(Clone, Debug)]
#[must_use = "a request does nothing unless it is awaited"]
pub struct Delete {
    bucket: Bucket,
    message: RpbDelReq,
    timeout: Option<Duration>,
    id: Option<RequestId>,
    /// Whether `context` was called. `vclock` cannot show that, because reading a missing key returns no
    /// context.
    follows_read: bool,
}

impl Delete {
    pub(crate) fn new(bucket: Bucket, key: Bytes) -> Self {
        let message = RpbDelReq {
            bucket: bucket.name.clone(),
            bucket_type: bucket.bucket_type.clone(),
            key,
            ..RpbDelReq::default()
        };
        Self {
            bucket,
            message,
            timeout: None,
            id: None,
            follows_read: false,
        }
    }

    setters! {
        /// Sets RW: the default for both R and W.
        rw: quorum,
        /// Sets R: the number of replicas that must respond to the read. The client reads the key first if
        /// the delete has no context.
        r: quorum,
        /// Sets PR: how many of the replicas that respond to the read must be primary replicas.
        pr: quorum,
        /// Sets W: the number of replicas that must store the tombstone.
        w: quorum,
        /// Sets PW: how many of the replicas that store the tombstone must be primary replicas.
        pw: quorum,
        /// Sets DW: the number of replicas that must store the tombstone durably.
        dw: quorum,
        /// Sets whether fallback nodes may stand in for primary replicas that are down.
        sloppy_quorum: switch,
        /// Overrides the bucket's N, the number of replicas.
        n_val: count,
        /// Sets the timeout for the request, including all retries.
        timeout: timeout,
    }

    /// Sets the context of the caller's last read.
    ///
    /// The delete only removes the versions that this context covers, so later writes by other clients
    /// survive. `None` is the context of a missing key, and covers nothing. If this method is not called, the
    /// client reads the key first, and deletes what that read found.
    pub fn context(mut self, context: impl Into<Option<Context>>) -> Self {
        self.message.vclock = context.into().map(|context| context.0);
        self.follows_read = true;
        self
    }

    /// Sets the ID of this delete, for programs that retry it themselves after the client has failed.
    ///
    /// Such a program must also pass the same [`context`](Self::context) each time. Otherwise, the retry
    /// reads the key again, and also removes what other clients have written in the meantime.
    pub fn request_id(mut self, id: RequestId) -> Self {
        self.id = Some(id);
        self
    }

    /// Sends the request. Equivalent to awaiting it.
    ///
    /// # Errors
    ///
    /// Returns [`Error::QuorumUnmet`] or [`Error::TimedOut`] if too few replicas respond. [`Error::fate`]
    /// reports whether the key may have been deleted. Deleting a missing key is not an error.
    pub async fn send(mut self) -> Result<(), Error> {
        if self.message.vclock.is_some() {
            return self.write().await;
        }
        // The caller's read found no key, so there is nothing to delete.
        if self.follows_read {
            return Ok(());
        }

        self.bucket = self.bucket.within(self.timeout);
        let result = match self.read_context().await {
            Ok(None) => return Ok(()),
            Ok(context) => self.clone().context(context.map(Context)).write().await,
            // The node will not return the key, for example because the user may only delete.
            Err(Error::Denied(_) | Error::Failed { .. }) => return self.write().await,
            Err(error) => return Err(error),
        };
        match result {
            // A counter has grown too much since the read. Without a context, the node reads it, and keeps its total.
            Err(Error::Condition(_)) => self.write().await,
            result => result,
        }
    }

    async fn write(self) -> Result<(), Error> {
        let Self {
            bucket,
            mut message,
            timeout,
            id,
            ..
        } = self;
        // Without a context, each attempt would delete what it finds, including later writes of other
        // clients.
        let retry = if message.vclock.is_some() {
            RetryPolicy::Named
        } else {
            RetryPolicy::Never
        };

        message.request_id = bucket.client.write_id(id);
        let mut call = Call::new(&message, retry, timeout);
        // A caller's own ID may also be used by other requests, which numbered attempts would supersede.
        if id.is_none() && message.request_id.is_some() {
            call.number_attempts(move |earlier| RpbDelReq {
                attempt: Some(earlier),
                ..message.clone()
            });
        }

        bucket.client.request_ack(&call, code::DEL_RESP).await
    }

    /// Reads the key's current context. Returns `None` if the key has no value.
    async fn read_context(&self) -> Result<Option<Bytes>, Error> {
        let delete = self.message.clone();
        let message = RpbGetReq {
            bucket: delete.bucket,
            bucket_type: delete.bucket_type,
            key: delete.key,
            r: delete.r.or(delete.rw),
            pr: delete.pr,
            sloppy_quorum: delete.sloppy_quorum,
            n_val: delete.n_val,
            timeout: delete.timeout,
            head: Some(true),
            fill: Some(Fill::Never.into()),
            ..RpbGetReq::default()
        };

        match self.read(&message).await {
            // A delete is a write, so one replica is enough if R nodes are unreachable, unless the caller set
            // R explicitly.
            Err(Error::QuorumUnmet { .. }) if message.r.is_none() => {
                self.read(&RpbGetReq {
                    r: Some(1),
                    notfound_ok: Some(false),
                    ..message
                })
                .await
            }
            result => result,
        }
    }

    async fn read(&self, message: &RpbGetReq) -> Result<Option<Bytes>, Error> {
        let call = Call::new(message, RetryPolicy::Read, self.timeout);
        let response: RpbGetResp = self.bucket.client.request(&call).await?;
        Ok(response.vclock)
    }
}

awaited!(Delete => ());
