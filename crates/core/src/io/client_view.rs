//! The versions of an answer that a client gets to see. The context always covers the hidden ones too, so the
//! client's next write supersedes them.

mod merged_data_types;
mod repeated_writes;

use self::merged_data_types::with_merged_data_types;
use self::repeated_writes::without_copies;
use crate::io::boundary::Answer;
use crate::model::id::RequestId;
use crate::model::version::{Siblings, Version};

impl Answer {
    /// Hides expired siblings and the duplicates of a write that was applied twice, and merges the versions
    /// of a data type. Drivers call this before responding to `request`.
    #[must_use]
    pub fn shown_to_client(self, request: RequestId) -> Self {
        let answer = with_merged_data_types(self, request);
        let answer = without_expired_siblings(answer);
        // Duplicates go last: they can differ in expiry and causal history, on which the other steps depend.
        without_copies(answer)
    }
}

/// Hides expired values' tombstones when live values exist. No client deleted anything, so there is no
/// conflict to resolve.
///
/// The context for the client's next write stays the same.
fn without_expired_siblings(answer: Answer) -> Answer {
    let versions = answer.siblings.versions();
    if !answer.siblings.is_found() || !versions.iter().any(Version::has_expired) {
        return answer;
    }

    let unexpired = versions.iter().filter(|version| !version.has_expired());
    let siblings = Siblings::from_versions(unexpired.cloned().collect());
    Answer {
        siblings,
        seen: Some(answer.context()),
        ..answer
    }
}
