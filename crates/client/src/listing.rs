//! Implements responses that consist of several messages, as streams.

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
use tokio::time::timeout;

use crate::bucket::{Bucket, BucketType};
use crate::call::{Call, RetryPolicy};
use crate::client::{Client, decode};
use crate::connection::error_text;
use crate::error::{Error, Fate, parse_error};
use crate::node::Lease;

/// A [`Stream`] of keys, buckets or index entries. Without the helpers of a stream library, use [`next`](Self::next) or
/// [`all`](Self::all).
///
/// The stream ends after the first error. The items before the error are valid, but others may be missing. Dropping a listing
/// before its end closes its connection.
pub struct Listing<T>(Pin<Box<dyn Stream<Item = Result<T, Error>> + Send>>);

impl<T: Send + Sync + 'static> Listing<T> {
    pub(crate) fn from_parts(parts: impl Stream<Item = Result<Vec<T>, Error>> + Send + 'static) -> Self {
        Self(Box::pin(parts.map_ok(|items| iter(items).map(Ok)).try_flatten()))
    }

    /// Creates a listing from the response to `call`. The response consists of messages of type `A`. `part` returns the
    /// items of a message, and whether it is the last one.
    pub(crate) fn from_call<A: CodedMessage + Default + 'static>(
        client: Client,
        call: Call,
        part: impl Fn(A) -> (Vec<T>, bool) + Send + Sync + 'static,
    ) -> Self {
        // The state becomes `None` after the last message. It has no lease before the first one.
        Self::from_parts(try_unfold(Some((client, call, part, None)), async |state| {
            let Some((client, call, part, lease)) = state else { return Ok(None) };
            let (frame, lease) = match lease {
                None => client.inner.call(&call).await?,
                Some(lease) => next_frame(lease, client.inner.limits.attempt_timeout).await?,
            };
            let (items, is_last) = part(decode(frame, Fate::NotDone)?);
            if is_last {
                lease.release();
                return Ok(Some((items, None)));
            }
            Ok(Some((items, Some((client, call, part, Some(lease))))))
        }))
    }

    /// Waits for more of the response if necessary. It returns `None` at the end, and after an error.
    pub async fn next(&mut self) -> Option<Result<T, Error>> {
        self.0.next().await
    }

    /// Collects all items in memory.
    ///
    /// # Errors
    ///
    /// It returns the first error, such as a timeout or a broken connection, and discards the items before it.
    pub async fn all(self) -> Result<Vec<T>, Error> {
        self.0.try_collect().await
    }
}

impl<T> Stream for Listing<T> {
    type Item = Result<T, Error>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut TaskContext<'_>) -> Poll<Option<Self::Item>> {
        self.0.as_mut().poll_next(cx)
    }
}

/// Receives the next message of a response that has begun. A failure here is not retried, because another node would start
/// from the beginning.
async fn next_frame(mut lease: Lease, limit: Duration) -> Result<(Frame, Lease), Error> {
    let fate = Fate::NotDone;
    match timeout(limit, lease.connection.receive()).await {
        Err(_) => Err(Error::TimedOut { after: Some(limit), fate }),
        Ok(Err(source)) => Err(Error::Broken { node: lease.node().to_owned(), source, fate }),
        Ok(Ok(Frame { code: code::ERROR_RESP, body })) => Err(parse_error(&error_text(body), fate)),
        Ok(Ok(frame)) => Ok((frame, lease)),
    }
}

impl Bucket {
    /// Lists all keys of the bucket, in no particular order. This is expensive, because every node scans all its data. Avoid it
    /// in regular operation.
    pub fn keys(&self) -> Listing<Bytes> {
        let message = RpbListKeysReq {
            bucket: self.name.clone(),
            bucket_type: self.bucket_type.clone(),
            ..RpbListKeysReq::default()
        };
        let call = Call::new(&message, RetryPolicy::Read, None);
        let part = |response: RpbListKeysResp| (response.keys, response.done == Some(true));
        Listing::from_call(self.client.clone(), call, part)
    }
}

impl BucketType {
    /// Lists all buckets of this type that contain keys, in no particular order. This is expensive, because every node scans
    /// all its data.
    pub fn buckets(&self) -> Listing<Bytes> {
        let bucket_type = Some(self.name.clone()).filter(|name| name.as_ref() != b"default");
        let message = RpbListBucketsReq { stream: Some(true), bucket_type, ..RpbListBucketsReq::default() };
        let call = Call::new(&message, RetryPolicy::Read, None);
        let part = |response: RpbListBucketsResp| (response.buckets, response.done == Some(true));
        Listing::from_call(self.client.clone(), call, part)
    }
}
