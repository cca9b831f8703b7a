//! Hiding of expired values' tombstones when live values exist. No client deleted anything, so there is no
//! conflict to resolve.

use crate::io::boundary::Answer;
use crate::model::version::{Siblings, Version};

/// The context for the client's next write stays the same.
pub(super) fn without_expired_siblings(answer: Answer) -> Answer {
    let versions = answer.siblings.versions();
    if !answer.siblings.is_found() || !versions.iter().any(Version::has_expired) {
        return answer;
    }
    let siblings =
        Siblings::from_versions(versions.iter().filter(|version| !version.has_expired()).cloned().collect());
    Answer { siblings, seen: Some(answer.context()), ..answer }
}
