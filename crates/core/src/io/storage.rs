//! The interface to the store. The core sends requests, and the store returns completions in any order, or
//! not at all if it crashes.
//!
//! Every store must honour this contract:
//!
//! 1. Updates of one key take effect in the order of their tickets. A read sees every update of its key whose
//!    completion the core had received before it requested the read.
//! 2. Each request completes exactly once, unless the node crashes.
//! 3. The store sends `Synced { through }` only after a sync that covers every update with a ticket up to and
//!    including `through`.
//! 4. After a failed sync, the store rejects all requests until it is reopened.
//! 5. The core limits the number of requests in flight ([`Config::storage_inflight_max`](crate::Config)).

pub(crate) mod completion;
pub(crate) mod request;

pub use self::completion::StorageCompletion;
pub use self::request::{IndexMatch, StorageOp, StorageRequest};

use alloc::vec::Vec;

use crate::model::key::Key;
use crate::model::version::{Digest, Siblings};

/// The size of values at which a page of hints is full.
pub const HINT_PAGE_BYTES_MAX: u64 = 4 << 20;

/// The ID of one storage request. Tickets are issued in sequence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket(pub u64);

/// One page of the records that a scan returns.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Page {
    /// The records' keys and versions, limited in both number and size. Never empty while more records
    /// remain.
    pub records: Vec<(Key, Siblings)>,
    /// The key after which the next page starts, or `None` if this is the last page.
    pub next: Option<Key>,
}

/// What [`StorageOp::Names`] reports about one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RecordSummary {
    /// The digest of its versions, or `None` if the store has no record of the key.
    pub digest: Option<Digest>,
    /// Whether the record has a hint for any home.
    pub is_owed: bool,
}

/// Why a storage request failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum StorageError {
    /// An I/O error occurred, or the store rejected the request after an earlier failed sync. Nothing was
    /// changed.
    Failed,
    /// The key's record failed its checksum. It was not changed.
    Corrupt,
}
