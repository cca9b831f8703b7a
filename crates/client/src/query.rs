use std::ops::RangeInclusive;
use std::time::Duration;

use bytes::Bytes;
use cartwheel_riak::pb::message::{IndexQueryType, RpbIndexReq, RpbIndexResp};
use futures_util::stream::try_unfold;

use crate::bucket::Bucket;
use crate::call::{Call, RetryPolicy};
use crate::error::Error;
use crate::listing::{Listing, Part, Shared, node_timeout_ms};
use crate::options::setters;

/// A secondary index query. Call [`entries`](Self::entries) or [`page`](Self::page) to send it.
#[derive(Clone, Debug)]
#[must_use = "a query does nothing until `entries` or `page` is called"]
pub struct Query {
    bucket: Bucket,
    message: RpbIndexReq,
    timeout: Option<Duration>,
}

/// A key that matched a query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IndexEntry {
    /// The key in the queried bucket. A query does not return its value.
    pub key: Bytes,
    /// The key's index value, or `None` in a range query without [`terms`](Query::terms).
    pub term: Option<Bytes>,
}

/// One page of results, sorted by index value and key.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Page {
    /// At most [`page_size`](Query::page_size) entries.
    pub entries: Vec<IndexEntry>,
    /// The value to pass to [`Query::page`] for the next page, or `None` if this is the last page.
    pub continuation: Option<Continuation>,
    /// Whether the page may be out of date. See [`Listing::is_partial`].
    pub is_partial: bool,
}

/// An opaque token that marks the end of a page.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Continuation(pub Bytes);

impl Bucket {
    /// Finds the keys with `value` in the integer index `name`, given without its `_int` suffix.
    pub fn query_int(&self, name: &str, value: i64) -> Query {
        Query::equal(self, format!("{name}_int"), value.to_string())
    }

    /// Finds the keys with a value in `range` in the integer index `name`, given without its `_int` suffix.
    pub fn query_int_range(&self, name: &str, range: RangeInclusive<i64>) -> Query {
        let (min, max) = range.into_inner();
        Query::range(self, format!("{name}_int"), min.to_string(), max.to_string())
    }

    /// Finds the keys with `value` in the binary index `name`, given without its `_bin` suffix.
    pub fn query_bin(&self, name: &str, value: impl Into<Bytes>) -> Query {
        Query::equal(self, format!("{name}_bin"), value)
    }

    /// Finds the keys with a value from `min` to `max` (inclusive) in the binary index `name`, given without
    /// its `_bin` suffix.
    pub fn query_bin_range(&self, name: &str, min: impl Into<Bytes>, max: impl Into<Bytes>) -> Query {
        Query::range(self, format!("{name}_bin"), min, max)
    }

    /// Finds the keys from `min` to `max` (inclusive).
    pub fn query_keys(&self, min: impl Into<Bytes>, max: impl Into<Bytes>) -> Query {
        Query::range(self, "$key".to_owned(), min, max)
    }
}

impl Query {
    fn equal(bucket: &Bucket, index: String, value: impl Into<Bytes>) -> Self {
        let mut query = Self::new(bucket, index, IndexQueryType::Eq);
        query.message.key = Some(value.into());
        query
    }

    fn range(bucket: &Bucket, index: String, min: impl Into<Bytes>, max: impl Into<Bytes>) -> Self {
        let mut query = Self::new(bucket, index, IndexQueryType::Range);
        query.message.range_min = Some(min.into());
        query.message.range_max = Some(max.into());
        query
    }

    fn new(bucket: &Bucket, index: String, kind: IndexQueryType) -> Self {
        let message = RpbIndexReq {
            bucket: bucket.name.clone(),
            bucket_type: bucket.bucket_type.clone(),
            index: index.into(),
            qtype: kind as i32,
            timeout: node_timeout_ms(&bucket.client),
            return_partial: Some(true),
            ..RpbIndexReq::default()
        };
        Self {
            bucket: bucket.clone(),
            message,
            timeout: None,
        }
    }

    setters! {
        /// Sets the timeout for each page, and for [`Listing::all`], including all retries.
        timeout: timeout,
        /// Sets PR, as [`Listing::pr`] does.
        pr: quorum,
    }

    /// Requests the index value of each entry too. Only range queries need this.
    pub fn terms(mut self) -> Self {
        self.message.return_terms = Some(true);
        self
    }

    /// Finds only values that match `regex`. This applies only to range queries of a binary index.
    pub fn term_regex(mut self, regex: impl Into<Bytes>) -> Self {
        self.message.term_regex = Some(regex.into());
        self
    }

    /// Sets the maximum number of entries per page. [`entries`](Self::entries) then reads the pages in order,
    /// possibly from different nodes.
    pub fn page_size(mut self, entries: u32) -> Self {
        self.message.max_results = Some(entries);
        self
    }

    /// Reads the first page, or the page after `continuation`. Without a [`page_size`](Self::page_size), the
    /// first page contains all entries.
    ///
    /// # Errors
    ///
    /// Returns [`Error::NoSuchType`] if the bucket type does not exist, or [`Error::TimedOut`] if the query
    /// times out.
    pub async fn page(&self, continuation: Option<Continuation>) -> Result<Page, Error> {
        let message = RpbIndexReq {
            continuation: continuation.map(|token| token.0),
            ..self.message.clone()
        };
        let call = Call::new(&message, RetryPolicy::Read, self.timeout);
        let response: RpbIndexResp = self.bucket.client.request(&call).await?;

        let continuation = response
            .continuation
            .clone()
            .filter(|token| !token.is_empty())
            .map(Continuation);
        Ok(Page {
            is_partial: response.partial(),
            entries: entries(&self.message, response),
            continuation,
        })
    }

    /// Reads all entries. They are sorted only if a [`page_size`](Self::page_size) is set.
    pub fn entries(self) -> Listing<IndexEntry> {
        if self.message.max_results.is_some() {
            return self.read_pages();
        }

        let message = self.message.clone();
        let request = move |pr: Option<u32>| RpbIndexReq {
            stream: Some(true),
            pr: pr.or(message.pr),
            ..message.clone()
        };
        let split = move |response: RpbIndexResp| Part {
            is_last: response.done(),
            is_partial: response.partial(),
            items: entries(&self.message, response),
        };
        Listing::from_request(self.bucket.client, self.timeout, request, split)
    }

    fn read_pages(self) -> Listing<IndexEntry> {
        let timeout = self.timeout.or(self.bucket.client.inner.limits.timeout);
        let shared = Shared::default();

        let start = (self, shared.clone(), NextPage::First);
        let pages = try_unfold(start, async |(mut query, shared, next)| {
            query.message.pr = shared.lock().pr.or(query.message.pr);
            let page = match next {
                NextPage::First => query.page(None).await?,
                NextPage::After(continuation) => query.page(Some(continuation)).await?,
                NextPage::End => return Ok(None),
            };

            shared.lock().is_partial |= page.is_partial;
            let next = page.continuation.map_or(NextPage::End, NextPage::After);
            Ok(Some((page.entries, (query, shared, next))))
        });
        Listing::from_parts(timeout, shared, pages)
    }
}

enum NextPage {
    First,
    After(Continuation),
    End,
}

/// Returns the entries of a response, which lists bare keys or pairs of a term and a key. The term of a bare
/// key is known only if the request asked for an exact match.
fn entries(request: &RpbIndexReq, response: RpbIndexResp) -> Vec<IndexEntry> {
    let keys = response.keys.into_iter().map(|key| IndexEntry {
        key,
        term: request.key.clone(),
    });
    let pairs = response.results.into_iter().map(|pair| IndexEntry {
        key: pair.value.unwrap_or_default(),
        term: Some(pair.key),
    });
    keys.chain(pairs).collect()
}
