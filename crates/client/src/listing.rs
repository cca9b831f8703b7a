//! Responses that consist of several messages, as streams.

use std::collections::VecDeque;
use std::pin::Pin;
use std::task::{Context as TaskContext, Poll};

use bytes::Bytes;
use cartwheel_riak::pb::code;
use cartwheel_riak::pb::frame::Frame;
use cartwheel_riak::pb::message::{
    CodedMessage, RpbListBucketsReq, RpbListBucketsResp, RpbListKeysReq, RpbListKeysResp,
};
use futures_util::stream::{Stream, StreamExt, TryStreamExt, try_unfold};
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

pub(crate) struct Part<T> {
    pub items: Vec<T>,
    pub is_last: bool,
}

impl<T: Send + Sync + 'static> Listing<T> {
    pub(crate) fn new(stream: impl Stream<Item = Result<T, Error>> + Send + 'static) -> Self {
        Self(Box::pin(stream))
    }

    /// Creates a listing from the response to `call`. The response consists of messages of type `A`, which `part` converts.
    pub(crate) fn from_call<A>(
        client: Client,
        call: Call,
        part: impl Fn(A) -> Part<T> + Send + Sync + 'static,
    ) -> Self
    where
        A: CodedMessage + Default + 'static,
    {
        let state = ListingState { client, call, part, lease: None, items: VecDeque::new(), is_over: false };
        Self::new(try_unfold(state, async |mut state| Ok(state.next().await?.map(|item| (item, state)))))
    }

    /// Returns the next item, or `None` at the end.
    pub async fn next(&mut self) -> Option<Result<T, Error>> {
        self.0.next().await
    }

    /// Collects all items in memory.
    ///
    /// # Errors
    ///
    /// It fails if the listing cannot be completed.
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

struct ListingState<T, P> {
    client: Client,
    call: Call,
    part: P,
    lease: Option<Lease>,
    items: VecDeque<T>,
    is_over: bool,
}

impl<T, P> ListingState<T, P> {
    async fn next<A>(&mut self) -> Result<Option<T>, Error>
    where
        A: CodedMessage + Default,
        P: Fn(A) -> Part<T>,
    {
        loop {
            if let Some(item) = self.items.pop_front() {
                return Ok(Some(item));
            }
            if self.is_over {
                return Ok(None);
            }
            let (frame, lease) = match self.lease.take() {
                None => self.client.inner.call(&self.call).await?,
                Some(lease) => self.next_frame(lease).await?,
            };
            let Part { items, is_last } = (self.part)(decode(frame, Fate::NotDone)?);
            self.items = items.into();
            if is_last {
                self.is_over = true;
                lease.release();
            } else {
                self.lease = Some(lease);
            }
        }
    }

    /// Receives the next message of a response that has begun. A failure here is not retried, because another node would start
    /// from the beginning.
    async fn next_frame(&self, mut lease: Lease) -> Result<(Frame, Lease), Error> {
        let fate = Fate::NotDone;
        let limit = self.client.inner.limits.attempt_timeout;
        match timeout(limit, lease.connection.receive()).await {
            Err(_) => Err(Error::TimedOut { after: Some(limit), fate }),
            Ok(Err(source)) => Err(Error::Broken { node: lease.node().to_owned(), source, fate }),
            Ok(Ok(Frame { code: code::ERROR_RESP, body })) => Err(parse_error(&error_text(body), fate)),
            Ok(Ok(frame)) => Ok((frame, lease)),
        }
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
        Listing::from_call(self.client.clone(), call, |response: RpbListKeysResp| Part {
            items: response.keys,
            is_last: response.done == Some(true),
        })
    }
}

impl BucketType {
    /// Lists all buckets of this type that contain keys, in no particular order. This is expensive, because every node scans
    /// all its data.
    pub fn buckets(&self) -> Listing<Bytes> {
        let bucket_type = Some(self.name.clone()).filter(|name| name.as_ref() != b"default");
        let message = RpbListBucketsReq { stream: Some(true), bucket_type, ..RpbListBucketsReq::default() };
        let call = Call::new(&message, RetryPolicy::Read, None);
        Listing::from_call(self.client.clone(), call, |response: RpbListBucketsResp| Part {
            items: response.buckets,
            is_last: response.done == Some(true),
        })
    }
}
