//! Listings are queries over many keys. They list the keys of a bucket, the buckets of a type, or the entries of an index.
//!
//! No single node has all the data. The coordinator ([`Input::Coverage`](crate::Input::Coverage)) therefore selects a
//! *cover*: a few nodes that together are a home of every partition. Each node sends its entries page by page, in
//! order, and the coordinator merges them into one sorted list without duplicates.
//!
//! **Guarantees.** They are the same as in Riak, and correspond to a read with R = 1: each key is read from one of
//! its homes.
//!
//! - The list contains what that home stores at the time of the query. It does not contain a write that this home has
//!   missed, and that neither hint delivery nor anti-entropy has brought yet.
//! - A key that all its homes store, and that no client writes or deletes during the listing, is listed exactly once.
//! - After a bucket got more homes, its old keys may exist only on their first homes for a while. They are listed unless
//!   such a home is not available.
//! - Only versions that a get would return count.
//! - A home that lost its disk is not asked about a partition that it has not recovered.
//!
//! Terms and keys are bytes, and are sorted as bytes. Only the client API knows what a term means.

mod one_value;
mod reference;

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Ordering;
use core::hash::{Hash, Hasher};
use core::time::Duration;

use bytes::Bytes;

use crate::bucket::Bucket;
use crate::id::{CallId, OpId};
use crate::order::compare_bytes;
use crate::ring::Partition;
use crate::time::WallTime;

pub use one_value::OneValueBuckets;
pub use reference::{Indexer, index_entries};

/// The maximum number of entries in one page, and in one part of a listing.
pub const ENTRIES_PER_PAGE_MAX: usize = 1_000;

/// A page takes no further entry once its terms and keys have this size in bytes.
pub const PAGE_BYTES_MAX: usize = 64 << 10;

pub const LISTINGS_MAX: u32 = 128;

/// The time limit of a listing for which the client sets none. It is the default of Riak.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// The entries that a listing looks for. Deleted keys are never listed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Query {
    /// The buckets of a type that have at least one key. Each result is an [`Entry`] without a term, with the name of
    /// the bucket as its key.
    Buckets { bucket_type: Bytes },
    /// The keys of a bucket. Each result is an [`Entry`] without a term.
    Keys { bucket: Bucket, span: Span },
    /// The entries of a secondary index of one bucket.
    Index { bucket: Bucket, field: Bytes, span: Span },
}

/// A range of terms or keys. It includes both ends.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Span {
    pub from: Bytes,
    /// `None`: the range has no end.
    pub to: Option<Bytes>,
}

impl Query {
    pub fn bucket_type(&self) -> &[u8] {
        match self {
            Self::Buckets { bucket_type } => bucket_type,
            Self::Keys { bucket, .. } | Self::Index { bucket, .. } => &bucket.bucket_type,
        }
    }
}

impl Span {
    pub fn contains(&self, term: &[u8]) -> bool {
        self.from[..] <= *term && self.to.as_ref().is_none_or(|to| *term <= to[..])
    }
}

/// One result of a listing. Entries are sorted by term, then by key.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Entry {
    /// The index term. It is empty if the query is not for an index.
    pub term: Bytes,
    /// The key, or the name of the bucket.
    pub key: Bytes,
}

impl Ord for Entry {
    fn cmp(&self, other: &Self) -> Ordering {
        compare_bytes(&self.term, &other.term).then_with(|| self.key.cmp(&other.key))
    }
}

impl PartialOrd for Entry {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Entry {
    pub fn bytes(&self) -> usize {
        self.term.len() + self.key.len()
    }
}

/// A query for one page, which a node sends to its store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scan {
    pub query: Query,
    /// The partitions whose keys are included, in order.
    pub partitions: Arc<[Partition]>,
    /// The page starts after this entry.
    pub after: Option<Entry>,
    /// The maximum number of entries. A page never has more than [`ENTRIES_PER_PAGE_MAX`].
    pub limit: u32,
    /// The node that asks its store sets this from the properties that it knows. It is not sent to other nodes.
    pub one_value: OneValueBuckets,
    /// Values that have expired at this time do not count. The node that asks its store sets this too, from its own clock.
    pub now: WallTime,
}

/// Leaves out `now`, so that traces have the same digests in all releases. A trace has the time of each input anyway.
impl Hash for Scan {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let Self { query, partitions, after, limit, one_value, now: _ } = self;
        (query, partitions, after, limit, one_value).hash(state);
    }
}

impl Scan {
    /// Returns a scan for which all versions of a key count.
    pub fn new(query: Query, partitions: Arc<[Partition]>, after: Option<Entry>, limit: u32) -> Self {
        Self { query, partitions, after, limit, one_value: OneValueBuckets::NONE, now: WallTime(0) }
    }

    pub fn covers(&self, partition: Partition) -> bool {
        self.partitions.binary_search(&partition).is_ok()
    }
}

/// One page of entries from a store, in order and without duplicates.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct EntryPage {
    /// The number and size of the entries are limited. The page can be empty even if more entries follow, because the
    /// store limits the time for one page.
    pub entries: Vec<Entry>,
    /// The next page starts after this entry. `None`: this is the last page.
    pub next: Option<Entry>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ListingRequest {
    pub call: CallId,
    pub op: ListingOp,
}

/// An operation on a listing. The client takes the listing part by part. The node looks for the next part only when
/// the client asks for it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ListingOp {
    Begin(Box<Listing>),
    Next,
    Cancel,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Listing {
    pub query: Query,
    /// The listing starts after this entry.
    pub after: Option<Entry>,
    /// The maximum number of entries in all parts together. `None`: there is no limit.
    pub limit: Option<u32>,
    /// The time limit for the whole listing. `None`: [`TIMEOUT`] applies.
    pub timeout: Option<Duration>,
}

/// A part of a listing, or an error. The listing ends with its last part, or with an error.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ListingReply {
    pub call: CallId,
    pub result: Result<Part, ListingError>,
}

/// The next entries of a listing, in order. They follow those of all earlier parts.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Part {
    pub entries: Vec<Entry>,
    /// There are no more entries, or the limit is reached.
    pub is_last: bool,
}

/// The reason why a listing ended early. The parts that were returned before are valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ListingError {
    /// No home of some partition answers. Riak calls this error `insufficient_vnodes_available`.
    Uncovered { partition: Partition },
    /// [`Listing::timeout`] covers all parts together.
    Timeout,
    /// This node has too many listings or other requests, and did not start the listing.
    Overloaded { limit: u32 },
    /// This node is not a member of the cluster (yet, or any more), and did not start the listing.
    NotAMember,
    /// The bucket type does not exist, so the listing did not start.
    NoType,
}

impl core::fmt::Display for ListingError {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        match self {
            Self::Uncovered { partition } => {
                write!(f, "no home of partition {} answers; the listing is not complete", partition.0)
            }
            Self::Timeout => write!(f, "the time was up; the listing is not complete"),
            Self::Overloaded { limit } => {
                write!(f, "too many requests at this node (limit {limit}); nothing was done")
            }
            Self::NotAMember => write!(f, "this node is not a member of the cluster; nothing was done"),
            Self::NoType => write!(f, "there is no such active bucket type; nothing was done"),
        }
    }
}

impl core::error::Error for ListingError {}

/// The coordinator of a listing chooses `op`, and the reply repeats it. The keys in question have `n` homes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ListingMessage {
    Ask { op: OpId, n: u8, scan: Box<Scan> },
    Answer { op: OpId, result: Result<EntryPage, Refusal> },
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Refusal {
    /// The node is not a home of these partitions, or has not recovered them. The coordinator must ask other homes.
    NotHere(Vec<Partition>),
    /// The node has too many requests in flight, or has just started and is not ready yet.
    Overloaded,
    StorageFailed,
}
