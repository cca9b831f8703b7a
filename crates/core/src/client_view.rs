//! Decides which versions of an answer a client gets. The context always covers the others too, so the client's next write
//! replaces them.

mod expired_siblings;
mod merged_data_types;
mod repeated_writes;

use self::expired_siblings::without_expired_siblings;
use self::merged_data_types::with_merged_data_types;
use self::repeated_writes::without_copies;
use crate::Answer;
use crate::id::RequestId;

impl Answer {
    /// Hides expired siblings and the copies of a write that was done twice, and merges the versions of a data type. A driver
    /// calls this before it responds to `request`.
    #[must_use]
    pub fn shown_to_client(self, request: RequestId) -> Self {
        without_expired_siblings(with_merged_data_types(without_copies(self), request))
    }
}
