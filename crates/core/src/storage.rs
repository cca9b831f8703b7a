//! Defines the interface to the store. The core sends requests, and the store returns completions in any order, or never.
//!
//! Every store must keep this contract:
//!
//! 1. Updates of one key take effect in the order of their tickets. A read sees every update of its key whose
//!    completion the core had received before it requested the read.
//! 2. Each request completes exactly once, unless the node crashes.
//! 3. The store sends `Synced { through }` only after a sync that covers every update with a ticket up to and including
//!    `through`.
//! 4. After a failed sync, the store refuses all requests until it is reopened.
//! 5. The core limits the number of requests in flight ([`Config::storage_inflight_max`](crate::Config)).

pub(crate) mod completion;
pub(crate) mod request;

use alloc::vec::Vec;

#[expect(deprecated, reason = "programs for earlier releases use the old name")]
#[doc(hidden)]
pub use crate::compat::former_names::Name;
pub use crate::compat::storage::{StorageCompletion, StorageOp, StorageRequest};
use crate::key::Key;
use crate::version::{Digest, Siblings};

/// A page of hints takes no further records once their values have this many bytes.
pub const HINT_PAGE_BYTES_MAX: u64 = 4 << 20;

/// Identifies one storage request. Each new request gets the next number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket(pub u64);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Page {
    /// The records' keys and versions. The page is limited in bytes as well as in number. It is never empty while there
    /// are more records.
    pub records: Vec<(Key, Siblings)>,
    /// The next page starts after this key. `None`: this is the last page.
    pub next: Option<Key>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RecordSummary {
    /// The digest of its versions. `None`: the store has no record of the key.
    pub digest: Option<Digest>,
    /// This is true if the record has a hint for any home.
    pub is_owed: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum StorageError {
    /// An I/O error occurred, or the store refused the request after an earlier failed sync. Nothing was changed.
    Failed,
    /// The record of this key fails its checksum. It was not changed.
    Corrupt,
}
