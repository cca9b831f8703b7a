//! Multi-message responses, exposed as streams.

use std::io::ErrorKind;
use std::pin::Pin;
use std::task::{Context as TaskContext, Poll};
use std::time::Duration;

use bytes::Bytes;
use cartwheel_riak::pb::code;
use cartwheel_riak::pb::frame::Frame;
use cartwheel_riak::pb::message::{
    CodedMessage, RpbListBucketsReq, RpbListBucketsResp, RpbListKeysReq, RpbListKeysResp,
};
use futures_util::stream::{Stream, StreamExt, TryStreamExt, iter, try_unfold};
use tokio::time::timeout_at;

use crate::bucket::{Bucket, BucketType};
use crate::call::{Call, RetryPolicy};
use crate::client::{Client, decode};
use crate::connection::decode_error;
use crate::deadline::{Deadline, Timeouts};
use crate::error::{Error, Fate};
use crate::node::Lease;
use crate::options::to_milliseconds;

/// A node's default timeout for a listing.
const NODE_TIMEOUT: Duration = Duration::from_mins(1);

/// A [`Stream`] of keys, buckets or index entries. To consume it without a stream library, use
/// [`next`](Self::next) or [`all`](Self::all).
///
/// The stream ends after the first error. The items before the error are valid, but others may be missing.
/// Dropping a listing before its end closes its connection.
///
/// The timeout applies to [`all`](Self::all) as a whole. When streaming, it applies to each wait for more
/// items.
pub struct Listing<T> {
    items: Pin<Box<dyn Stream<Item = Result<T, Error>> + Send>>,
    timeout: Duration,
}

struct Progress<F> {
    client: Client,
    call: Call,
    /// Splits a message into its items and whether it is the last one.
    split: F,
    /// The connection on which the response arrives, or `None` before the request is sent.
    lease: Option<Lease>,
}

impl<T: Send + Sync + 'static> Listing<T> {
    pub(crate) fn from_parts(
        timeout: Duration,
        parts: impl Stream<Item = Result<Vec<T>, Error>> + Send + 'static,
    ) -> Self {
        Self {
            items: Box::pin(parts.map_ok(|items| iter(items).map(Ok)).try_flatten()),
            timeout,
        }
    }

    /// Creates a listing from the response to `call`. The response consists of messages of type `A`. `split`
    /// returns the items of a message, and whether it is the last one.
    pub(crate) fn from_call<A: CodedMessage + Default + 'static>(
        client: Client,
        call: Call,
        split: impl Fn(A) -> (Vec<T>, bool) + Send + Sync + 'static,
    ) -> Self {
        let timeout = call.timeout.unwrap_or(client.inner.limits.timeout);
        let start = Progress {
            client,
            call,
            split,
            lease: None,
        };

        // The state becomes `None` after the last message.
        let parts = try_unfold(Some(start), async |state| {
            let Some(mut progress) = state else {
                return Ok(None);
            };

            let Progress {
                client, call, lease, ..
            } = &mut progress;
            let timeouts = Timeouts {
                silence: client.inner.limits.attempt_timeout,
                ..Timeouts::until(client.deadline(call.timeout))
            };
            let (message, lease) = match lease.take() {
                None => client.call(call, decode).await?,
                Some(lease) => next_message(lease, timeouts).await?,
            };

            let (items, is_last) = (progress.split)(message);
            if is_last {
                lease.release();
                return Ok(Some((items, None)));
            }
            progress.lease = Some(lease);
            Ok(Some((items, Some(progress))))
        });
        Self::from_parts(timeout, parts)
    }

    /// Returns the next item, or `None` at the end of the listing or after an error.
    pub async fn next(&mut self) -> Option<Result<T, Error>> {
        self.items.next().await
    }

    /// Collects all items in memory.
    ///
    /// # Errors
    ///
    /// Returns the first error, such as a timeout or a broken connection, and discards the items received
    /// before it.
    pub async fn all(self) -> Result<Vec<T>, Error> {
        let deadline = Deadline::after(self.timeout);
        timeout_at(deadline.at, self.items.try_collect())
            .await
            .map_err(|_| deadline.error(Fate::NotDone))?
    }
}

impl<T> Stream for Listing<T> {
    type Item = Result<T, Error>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut TaskContext<'_>) -> Poll<Option<Self::Item>> {
        self.items.as_mut().poll_next(cx)
    }
}

/// Receives the next message of a response in progress. Failures are not retried, because another node would
/// start from the beginning.
async fn next_message<A: CodedMessage + Default>(
    mut lease: Lease,
    timeouts: Timeouts,
) -> Result<(A, Lease), Error> {
    let fate = Fate::NotDone;
    match lease.connection.receive(timeouts).await {
        Err(source) if source.kind() == ErrorKind::TimedOut => Err(timeouts.error(fate)),
        Err(source) => Err(Error::Broken {
            node: lease.node().to_owned(),
            source,
            fate,
        }),
        Ok(Frame {
            code: code::ERROR_RESP,
            body,
        }) => Err(Error::of_message(&decode_error(body), fate)),
        Ok(frame) => {
            let message = decode(frame).map_err(|what| Error::Protocol { what, fate })?;
            Ok((message, lease))
        }
    }
}

/// Returns the timeout to send with a listing, so that the node does not time out before the client does.
pub(crate) fn node_timeout_ms(client: &Client) -> Option<u32> {
    let timeout = client.inner.limits.timeout;
    (timeout > NODE_TIMEOUT).then(|| to_milliseconds(timeout))
}

impl Bucket {
    /// Lists all keys of the bucket, in no particular order. This is expensive, because every node scans all
    /// its data. Avoid it in regular operation.
    pub fn keys(&self) -> Listing<Bytes> {
        let message = RpbListKeysReq {
            bucket: self.name.clone(),
            bucket_type: self.bucket_type.clone(),
            timeout: node_timeout_ms(&self.client),
        };
        let call = Call::new(&message, RetryPolicy::Read, None);
        let split = |response: RpbListKeysResp| (response.keys, response.done == Some(true));
        Listing::from_call(self.client.clone(), call, split)
    }
}

impl BucketType {
    /// Lists all buckets of this type that contain keys, in no particular order. This is expensive, because
    /// every node scans all its data.
    pub fn buckets(&self) -> Listing<Bytes> {
        let bucket_type = Some(self.name.clone()).filter(|name| name.as_ref() != b"default");
        let message = RpbListBucketsReq {
            stream: Some(true),
            bucket_type,
            timeout: node_timeout_ms(&self.client),
        };
        let call = Call::new(&message, RetryPolicy::Read, None);
        let split = |response: RpbListBucketsResp| (response.buckets, response.done == Some(true));
        Listing::from_call(self.client.clone(), call, split)
    }
}
