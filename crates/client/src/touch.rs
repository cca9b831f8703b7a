use std::time::Duration;

use bytes::Bytes;
use cartwheel_riak::pb::code;
use cartwheel_riak::pb::message::TouchReq;

use crate::bucket::Bucket;
use crate::call::{Call, RetryPolicy};
use crate::error::Error;
use crate::options::{awaited, setters};

/// A request to renew the expiry of a key; `await` it to send it. Options that are not set come from the bucket's
/// properties.
#[derive(Clone, Debug)]
#[must_use = "a request does nothing unless it is awaited"]
pub struct Touch {
    bucket: Bucket,
    message: TouchReq,
    timeout: Option<Duration>,
}

impl Touch {
    pub(crate) fn new(bucket: Bucket, key: Bytes) -> Self {
        let message = TouchReq {
            bucket: bucket.name.clone(),
            bucket_type: bucket.bucket_type.clone(),
            key,
            ..TouchReq::default()
        };
        Self {
            bucket,
            message,
            timeout: None,
        }
    }

    setters! {
        /// Sets how long the key lives from now on, rounded up to whole seconds.
        ttl: seconds,
        /// Sets W: the number of replicas that must store the new expiry.
        w: quorum,
        /// Sets PW: how many of those replicas must be primary replicas.
        pw: quorum,
        /// Sets the timeout for the request, including all retries.
        timeout: timeout,
    }

    /// Sends the request, and returns whether the key has a value. Equivalent to awaiting it.
    ///
    /// # Errors
    ///
    /// Returns [`Error::QuorumUnmet`] or [`Error::TimedOut`] if too few replicas respond.
    pub async fn send(self) -> Result<bool, Error> {
        // Repeating a touch does no harm.
        let call = Call::new(&self.message, RetryPolicy::Numbered, self.timeout);
        match self.bucket.client.request_ack(&call, code::TOUCH_RESP).await {
            Err(Error::Condition(_)) => Ok(false),
            result => result.map(|()| true),
        }
    }
}

awaited!(Touch => bool);
