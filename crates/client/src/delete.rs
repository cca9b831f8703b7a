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

/// A request to delete a key; `await` it to send it. Options that are not set come from the bucket's properties.
#[derive(Clone, Debug)]
#[must_use = "nothing is deleted before it is awaited"]
pub struct Delete {
    bucket: Bucket,
    message: RpbDelReq,
    timeout: Option<Duration>,
    id: Option<RequestId>,
    /// The read of a missing key has no context.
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
        Self { bucket, message, timeout: None, id: None, follows_read: false }
    }

    setters! {
        /// Sets RW: the value of R and W, if they are not set.
        rw: quorum,
        /// Sets R: the number of replicas that must respond to the read. The client reads the key first if the delete has no
        /// context.
        r: quorum,
        /// Sets PR: the number of the key's homes that must be among the replicas that responded to the read.
        pr: quorum,
        /// Sets W: the number of replicas that must store the tombstone.
        w: quorum,
        /// Sets PW: the number of the key's homes that must be among the replicas that stored the tombstone.
        pw: quorum,
        /// Sets DW: the number of replicas that must store the tombstone durably.
        dw: quorum,
        /// Sets whether other nodes (fallbacks) may take the place of homes that are down.
        sloppy_quorum: switch,
        /// Sets N, the number of the key's homes, if it differs from the bucket's.
        n_val: count,
        /// Sets the time limit for the request, including all attempts.
        timeout: timeout,
    }

    /// Sets the context of the caller's last read. The delete removes only the versions that this context covers; later writes
    /// of other clients stay. `None` is the context of a missing key, and covers nothing. If this method is not called, the
    /// client reads the key first, and the delete removes what that read found.
    pub fn context(mut self, context: impl Into<Option<Context>>) -> Self {
        self.message.vclock = context.into().map(|context| context.0);
        self.follows_read = true;
        self
    }

    /// Sets the id of this delete. A program needs this if it repeats the delete itself after the client has given up. Such a
    /// program must also pass the same [`context`](Self::context) each time. Otherwise, the repeated delete reads the key again,
    /// and also removes what other clients have written in the meantime.
    pub fn request_id(mut self, id: RequestId) -> Self {
        self.id = Some(id);
        self
    }

    /// Sends the request. Awaiting the request does the same.
    ///
    /// # Errors
    ///
    /// It fails with [`Error::QuorumUnmet`] or [`Error::TimedOut`] if too few replicas respond.
    /// [`Error::fate`] tells whether the key may have been deleted. Deleting a missing key is not an error.
    pub async fn send(mut self) -> Result<(), Error> {
        if self.message.vclock.is_none() {
            if self.follows_read {
                return Ok(());
            }
            self.bucket = self.bucket.within(self.timeout);
            self.message.vclock = match self.read_context().await {
                Ok(None) => return Ok(()),
                Ok(context) => context,
                // The node does not show the key, for example because the user may only delete. It can still read the key itself.
                Err(Error::Denied(_) | Error::Failed { .. }) => None,
                Err(error) => return Err(error),
            };
        }
        let Self { bucket, mut message, timeout, id, .. } = self;
        // Without a context, each attempt would delete what it finds, including later writes of other clients.
        let retry = if message.vclock.is_some() { RetryPolicy::PreferSameNode } else { RetryPolicy::Never };
        message.request_id = bucket.client.write_id(id);
        let mut call = Call::new(&message, retry, timeout);
        if id.is_none() && message.request_id.is_some() {
            call.number_attempts(move |earlier| RpbDelReq { attempt: Some(earlier), ..message.clone() });
        }
        bucket.client.request_ack(&call, code::DEL_RESP).await
    }

    /// Returns `None` if the key has no value.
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
            // A delete is a write, so one copy is enough while R nodes cannot be reached, unless the caller insists.
            Err(Error::QuorumUnmet { .. }) if message.r.is_none() => {
                self.read(&RpbGetReq { r: Some(1), notfound_ok: Some(false), ..message }).await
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
