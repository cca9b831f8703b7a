//! The versions of an answer that a client gets to see. The context always covers the hidden ones too, so the
//! client's next write supersedes them.

mod expired_siblings;
mod merged_data_types;
mod repeated_writes;

use self::expired_siblings::without_expired_siblings;
use self::merged_data_types::with_merged_data_types;
use self::repeated_writes::without_copies;
use crate::io::boundary::Answer;
use crate::model::id::RequestId;

impl Answer {
    /// Hides expired siblings and the duplicates of a write that was applied twice, and merges the versions
    /// of a data type. Drivers call this before responding to `request`.
    #[must_use]
    pub fn shown_to_client(self, request: RequestId) -> Self {
        // Duplicates go last: they can differ in expiry and causal history, on which the other steps depend.
        without_copies(without_expired_siblings(with_merged_data_types(self, request)))
    }
}
