//! Multi-message responses, exposed as streams.

use std::io::ErrorKind;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context as TaskContext, Poll};
use std::time::Duration;

use bytes::Bytes;
use cartwheel_riak::pb::code;
use cartwheel_riak::pb::frame::Frame;
use cartwheel_riak::pb::message::{
    CodedMessage, RpbListBucketsReq, RpbListBucketsResp, RpbListKeysReq, RpbListKeysResp,
};
use futures_util::stream::{Stream, StreamExt, TryStreamExt, iter, try_unfold};
use parking_lot::Mutex;
use tokio::time::timeout_at;

use crate::bucket::{Bucket, BucketType};
use crate::call::{Call, RetryPolicy};
use crate::client::{Client, decode};
use crate::connection::decode_error;
use crate::deadline::{Deadline, Timeouts};
use crate::error::{Error, Fate};
use crate::node::Lease;
use crate::options::to_milliseconds;
use crate::quorum::Quorum;

/// A node's default timeout for a listing.
const NODE_TIMEOUT: Duration = Duration::from_mins(1);

/// The longest that a node accepts.
const NODE_TIMEOUT_MAX: Duration = Duration::from_mins(10);

/// A [`Stream`] of keys, buckets or index entries. To consume it without a stream library, use
/// [`next`](Self::next) or [`all`](Self::all).
///
/// The stream ends after the first error. The items before the error are valid, but others may be missing.
/// Dropping a listing before its end closes its connection.
///
/// A timeout that the program has set applies to [`all`](Self::all) as a whole. Otherwise, and when streaming, it
/// applies to each wait for more items.
pub struct Listing<T> {
    items: Pin<Box<dyn Stream<Item = Result<T, Error>> + Send>>,
    timeout: Option<Duration>,
    shared: Shared,
}

/// What a [`Listing`] shares with the stream of its parts.
pub(crate) type Shared = Arc<Mutex<Coverage>>;

#[derive(Default)]
pub(crate) struct Coverage {
    /// The wire format of PR.
    pub pr: Option<u32>,
    pub is_partial: bool,
}

/// The content of one message of a response.
pub(crate) struct Part<T> {
    pub items: Vec<T>,
    pub is_last: bool,
    pub is_partial: bool,
}

struct Progress<R, F> {
    client: Client,
    timeout: Option<Duration>,
    shared: Shared,
    request: R,
    split: F,
    /// The connection on which the response arrives, or `None` before the request is sent.
    lease: Option<Lease>,
}

impl<T: Send + Sync + 'static> Listing<T> {
    pub(crate) fn from_parts(
        timeout: Option<Duration>,
        shared: Shared,
        parts: impl Stream<Item = Result<Vec<T>, Error>> + Send + 'static,
    ) -> Self {
        Self {
            items: Box::pin(parts.map_ok(|items| iter(items).map(Ok)).try_flatten()),
            timeout,
            shared,
        }
    }

    /// Creates a listing from the response to a request, which `request` builds for the listing's PR. The
    /// response consists of messages of type `A`.
    pub(crate) fn from_request<M: CodedMessage + 'static, A: CodedMessage + Default + 'static>(
        client: Client,
        timeout: Option<Duration>,
        request: impl Fn(Option<u32>) -> M + Send + Sync + 'static,
        split: impl Fn(A) -> Part<T> + Send + Sync + 'static,
    ) -> Self {
        let total_timeout = timeout.or(client.inner.limits.timeout);
        let shared = Shared::default();
        let start = Progress {
            client,
            timeout,
            shared: shared.clone(),
            request: move |pr| Call::new(&request(pr), RetryPolicy::Read, timeout),
            split,
            lease: None,
        };

        // The state becomes `None` after the last message.
        let parts = try_unfold(Some(start), async |state| {
            let Some(mut progress) = state else {
                return Ok(None);
            };

            let client = &progress.client;
            let (message, lease) = if let Some(lease) = progress.lease.take() {
                let timeouts = Timeouts {
                    silence: client.inner.limits.attempt_timeout,
                    ..Timeouts::until(client.deadline(progress.timeout))
                };
                next_message(lease, timeouts).await?
            } else {
                let call = (progress.request)(progress.shared.lock().pr);
                client.call(&call, decode).await?
            };

            let part = (progress.split)(message);
            progress.shared.lock().is_partial |= part.is_partial;
            if part.is_last {
                lease.release();
                return Ok(Some((part.items, None)));
            }
            progress.lease = Some(lease);
            Ok(Some((part.items, Some(progress))))
        });
        Self::from_parts(total_timeout, shared, parts)
    }

    /// Sets PR: the listing fails unless it reads this many primary replicas of every key. The default is a
    /// majority. With less, it may be [partial](Self::is_partial). Call this before reading any item.
    #[must_use]
    pub fn pr(self, quorum: impl Into<Quorum>) -> Self {
        self.shared.lock().pr = Some(quorum.into().code());
        self
    }

    /// Returns whether the node has had to do without a majority of some keys' primary replicas, or of those that
    /// they had before a change of `n_val`. The listing may then lack keys, or have deleted ones. That takes a lower
    /// [`pr`](Self::pr). The answer is final once the listing has ended.
    pub fn is_partial(&self) -> bool {
        self.shared.lock().is_partial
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
    pub async fn all(mut self) -> Result<Vec<T>, Error> {
        self.read_to_end().await
    }

    /// Like [`all`](Self::all), but keeps the listing, so that it can say whether it
    /// [is partial](Self::is_partial).
    ///
    /// # Errors
    ///
    /// Fails like [`all`](Self::all).
    pub async fn read_to_end(&mut self) -> Result<Vec<T>, Error> {
        let deadline = Deadline::after(self.timeout.unwrap_or(Duration::MAX));
        timeout_at(deadline.at, self.items.as_mut().try_collect())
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
    mut timeouts: Timeouts,
) -> Result<(A, Lease), Error> {
    let fate = Fate::NotDone;
    match lease.connection.receive(&mut timeouts).await {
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
    let timeout = client.inner.limits.timeout.unwrap_or(NODE_TIMEOUT_MAX);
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
            return_partial: Some(true),
            pr: None,
        };
        let request = move |pr| RpbListKeysReq {
            pr,
            ..message.clone()
        };
        Listing::from_request(self.client.clone(), None, request, |response: RpbListKeysResp| {
            Part {
                is_last: response.done(),
                is_partial: response.partial(),
                items: response.keys,
            }
        })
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
            return_partial: Some(true),
            pr: None,
        };
        let request = move |pr| RpbListBucketsReq {
            pr,
            ..message.clone()
        };
        Listing::from_request(
            self.client.clone(),
            None,
            request,
            |response: RpbListBucketsResp| Part {
                is_last: response.done(),
                is_partial: response.partial(),
                items: response.buckets,
            },
        )
    }
}
