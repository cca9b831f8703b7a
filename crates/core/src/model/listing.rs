//! Listings: queries for the keys of a bucket, the buckets of a type, or the entries of an index.
//!
//! No single node has all the data, so the coordinator ([`Input::Listing`](crate::Input::Listing)) selects
//! a *cover*: a few nodes that between them include a majority of the homes of every partition. Each node
//! sends its entries in order, page by page, and the coordinator merges them into one sorted list without
//! duplicates.
//!
//! **Guarantees.** If the homes disagree about an entry, a get of its key decides.
//!
//! - The list reflects every write that a majority of the key's homes had stored when the query began. If no
//!   majority is available, the listing fails. Only if the request has a lower `pr` does it return what the
//!   other homes store, and is marked as *partial*.
//! - A key that all its homes store, and that no client writes or deletes during the listing, is listed
//!   exactly once.
//! - After a bucket's number of homes is increased, its old keys may exist only on their first homes for a
//!   while. Until they have been copied, a listing needs those homes as it needs a majority.
//! - Only versions that a get would return count.
//! - A home that lost its disk is not asked about a partition that it has not recovered.
//!
//! Terms and keys are bytes, and are sorted bytewise. Only the client API interprets terms.

mod one_value;
mod reference;

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Ordering;
use core::time::Duration;

use bytes::Bytes;

pub use self::one_value::OneValueBuckets;
pub(crate) use self::reference::all_index_entries;
pub use self::reference::{Indexer, index_entries};
use crate::model::bucket::Bucket;
use crate::model::bucket::quorum::Quorum;
use crate::model::id::{CallId, OpId};
use crate::model::order::compare_bytes;
use crate::model::ring::Partition;
use crate::model::time::WallTime;

/// The maximum number of entries in one page, and in one part of a listing.
pub const ENTRIES_PER_PAGE_MAX: usize = 1_000;

/// A page is full once its terms and keys reach this size.
pub const PAGE_BYTES_MAX: usize = 64 << 10;

pub(crate) const LISTINGS_MAX: u32 = 128;

/// The size up to which a write may grow the index entries of all siblings of a key. A store removes them in one
/// batch when the siblings are resolved. Only the store knows their size, so it checks this limit.
pub const SIBLINGS_INDEX_BYTES_MAX: u64 = 64 << 20;

/// The time limit of a listing if the client sets none. Same as Riak's default.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// The entries that a listing looks for. Deleted keys are never listed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Query {
    /// The buckets of a type that have at least one key. Each result is an [`Entry`] without a term, with the
    /// name of the bucket as its key.
    Buckets { bucket_type: Bytes },
    /// The keys of a bucket. Each result is an [`Entry`] without a term.
    Keys { bucket: Bucket, span: Span },
    /// The entries of a secondary index of one bucket.
    Index {
        bucket: Bucket,
        field: Bytes,
        span: Span,
    },
}

/// An inclusive range of terms or keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Span {
    pub from: Bytes,
    /// `None` if the range is unbounded.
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
    /// The index term, or empty if this is not an index query.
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
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Scan {
    pub query: Query,
    /// The partitions whose keys are included, in order.
    pub partitions: Arc<[Partition]>,
    /// The page starts after this entry.
    pub after: Option<Entry>,
    /// The maximum number of entries. A page never has more than [`ENTRIES_PER_PAGE_MAX`].
    pub limit: u32,
    /// Set by the scanning node from its own view of the properties, and not sent over the network.
    pub one_value: OneValueBuckets,
    /// Values that have expired by this time are ignored. Also set by the scanning node, from its own clock.
    pub now: WallTime,
}

impl Scan {
    /// Creates a scan that considers all versions of a key.
    pub fn new(query: Query, partitions: Arc<[Partition]>, after: Option<Entry>, limit: u32) -> Self {
        Self {
            query,
            partitions,
            after,
            limit,
            one_value: OneValueBuckets::NONE,
            now: WallTime(0),
        }
    }

    pub fn covers(&self, partition: Partition) -> bool {
        self.partitions.binary_search(&partition).is_ok()
    }
}

/// One page of entries from a store, in order and without duplicates.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct EntryPage {
    /// Limited in number and size. May be empty even if more entries follow, because the store limits the
    /// time spent on one page.
    pub entries: Vec<Entry>,
    /// The entry after which the next page starts, or `None` if this is the last page.
    pub next: Option<Entry>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ListingRequest {
    pub call: CallId,
    pub op: ListingOp,
}

/// An operation on a listing. The client pulls the listing part by part, and the node fetches the next part
/// only on request.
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
    /// The maximum number of entries across all parts, or `None` for no limit.
    pub limit: Option<u32>,
    /// The time limit for the entire listing, or `None` for [`TIMEOUT`].
    pub timeout: Option<Duration>,
    /// How many homes of each partition the listing must read, or `None` for a majority. With fewer, its
    /// result may be partial.
    pub pr: Option<Quorum>,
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
    /// Whether the entries are exhausted or the limit has been reached.
    pub is_last: bool,
}

/// Why a listing ended early. The parts returned so far are valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ListingError {
    /// Too few homes of this partition are responding. Riak calls this error `insufficient_vnodes_available`.
    Uncovered { partition: Partition },
    /// [`Listing::timeout`] has elapsed.
    Timeout,
    /// This node has too many listings or other requests, and did not start the listing.
    Overloaded { limit: u32 },
    /// This node has not joined the cluster yet or has left it, and did not start the listing.
    NotAMember,
    /// The bucket type does not exist, so the listing did not start.
    NoType,
}

/// Released clients recognize this error by the first and the last words of its text.
pub(crate) const NOT_SERVING: &str = "this node is not a member of the cluster, or is still waiting for its peers \
                                      (`/ready` says which); nothing was done";

impl core::fmt::Display for ListingError {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        match self {
            Self::Uncovered { partition } => {
                write!(
                    f,
                    "too few homes of partition {} are responding, so the listing could lack keys; try again when \
                     they are back, or accept a partial result from those that are left with pr=1",
                    partition.0
                )
            }
            Self::Timeout => write!(f, "timed out; the listing is incomplete"),
            Self::Overloaded { limit } => {
                write!(
                    f,
                    "too many requests at this node (limit {limit}); nothing was done"
                )
            }
            Self::NotAMember => f.write_str(NOT_SERVING),
            Self::NoType => write!(f, "there is no such active bucket type; nothing was done"),
        }
    }
}

impl core::error::Error for ListingError {}

/// A request for one page, or its reply. The coordinator chooses `op`, and the reply echoes it. `n` is the
/// number of homes of the keys being listed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ListingMessage {
    Ask {
        op: OpId,
        n: u8,
        scan: Box<Scan>,
    },
    Answer {
        op: OpId,
        result: Result<EntryPage, Refusal>,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Refusal {
    /// The node is not a home of these partitions, or has not recovered them. The coordinator must ask other
    /// homes.
    NotHere(Vec<Partition>),
    /// The node has too many requests in flight, or has just started and is not ready yet.
    Overloaded,
    StorageFailed,
}
