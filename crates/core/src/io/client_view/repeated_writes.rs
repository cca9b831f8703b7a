//! Hiding of the duplicates of a write that was applied twice.
//!
//! If a node does not respond, the client retries the write at another node with the same request ID. If the
//! first node applied the write after all, two equal siblings result. The client gets only one of them, with
//! a context that covers both.

use alloc::vec::Vec;

use crate::io::boundary::Answer;
use crate::model::version::{Siblings, Version};

/// Returns `answer` without duplicate versions. The context for the client's next write stays the same.
pub(super) fn without_copies(answer: Answer) -> Answer {
    let versions = answer.siblings.versions();
    if versions.len() < 2 {
        return answer;
    }

    let mut shown: Vec<&Version> = Vec::new();
    for version in versions {
        if !shown.iter().any(|other| are_copies(version, other)) {
            shown.push(version);
        }
    }
    if shown.len() == versions.len() {
        return answer;
    }

    let siblings = Siblings::from_versions(shown.into_iter().cloned().collect());
    Answer {
        siblings,
        seen: Some(answer.context()),
        ..answer
    }
}

/// Two [imports](crate::io::import) of one version can rename its actor differently, and its request too.
fn are_copies(one: &Version, other: &Version) -> bool {
    let original = |version: &Version| (version.dot.actor.before_renaming(), version.dot.counter);
    (one.request == other.request || original(one) == original(other)) && one.value == other.value
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use crate::model::id::{NodeId, RequestId, StoreId};
    use crate::model::time::WallTime;
    use crate::model::version::{Actor, Dot, Expiry, Policy, Value, VersionVector};

    use super::*;

    fn version(node: u64, request: u128, value: &'static str) -> Version {
        let actor = Actor {
            node: NodeId(node),
            store: StoreId(1),
            boot: 1,
            sequence: 1,
        };
        Version {
            dot: Dot { actor, counter: 1 },
            past: VersionVector::EMPTY,
            request: RequestId(request),
            written_at: WallTime(node),
            value: Value::Data(value.into()),
            expiry: Expiry::NEVER,
            removed: Default::default(),
        }
    }

    fn shown(versions: Vec<Version>) -> Vec<u64> {
        let answer = Answer::new(
            &Siblings::from_versions(versions),
            Policy::KeepSiblings,
            None,
            Vec::new(),
        );
        let shown = without_copies(answer.clone());
        assert_eq!(
            shown.context(),
            answer.context(),
            "the next write replaces the duplicates too"
        );
        shown
            .siblings
            .versions()
            .iter()
            .map(|version| version.dot.actor.node.0)
            .collect()
    }

    #[test]
    fn a_write_that_was_applied_twice_is_shown_once() {
        assert_eq!(
            shown(vec![
                version(1, 7, "milk"),
                version(2, 7, "milk"),
                version(3, 8, "milk")
            ]),
            [1, 3]
        );
    }

    #[test]
    fn a_reused_request_id_does_not_hide_the_duplicate_of_a_write() {
        let versions = vec![
            version(1, 7, "milk"),
            version(2, 7, "eggs"),
            version(3, 7, "milk"),
        ];
        assert_eq!(shown(versions), [1, 2]);
    }

    #[test]
    fn the_remainder_of_an_earlier_attempt_does_not_hide_a_retried_delete() {
        let delete = |node| Version {
            value: Value::Tombstone,
            ..version(node, 7, "")
        };
        let earlier = Version {
            expiry: Expiry(WallTime(1)),
            ..delete(1)
        };
        let versions = vec![earlier, delete(2), version(3, 8, "milk")];
        let siblings = Siblings::from_versions(versions.clone());
        let answer = Answer::new(&siblings, Policy::KeepSiblings, None, Vec::new());
        assert_eq!(
            answer.shown_to_client(RequestId(0)).siblings.versions(),
            &versions[1..]
        );
    }

    #[test]
    fn equal_values_of_different_writes_remain_siblings() {
        assert_eq!(shown(vec![version(1, 7, "milk"), version(2, 8, "milk")]), [1, 2]);
        assert_eq!(shown(vec![version(1, 7, "milk"), version(2, 7, "eggs")]), [1, 2]);
    }
}
