//! Runs [`Answer::shown_to_client`] on each response with siblings, and checks that it hides nothing a client
//! needs.
//!
//! The built-in clients receive all versions, because the checkers use them to identify writes. Applications
//! get the same view as the clients of a real node.

use cartwheel_check::ViolationKind;
use cartwheel_core::datatype::{Kind, MergedValue};
use cartwheel_core::id::{NodeId, RequestId};
use cartwheel_core::version::{Value, Version};
use cartwheel_core::{Answer, Key};

use crate::oracles::Findings;
use crate::oracles::findings::found;
use crate::scenario::invariant::Invariant;
use crate::util::words::seconds;

pub fn check(at_ns: u64, node: NodeId, key: &Key, answer: &Answer, findings: &mut Findings) {
    if answer.siblings.versions().len() < 2 {
        return;
    }

    let shown = answer.clone().shown_to_client(RequestId(0));
    if let Some(problem) = find_problem(answer, &shown) {
        let invariant = if data_type_of(answer).is_some() {
            Invariant::Merged
        } else {
            Invariant::ContextTruth
        };
        let facts = found(ViolationKind::Other, node, at_ns).key(key);
        findings.add(invariant, facts, || {
            let at = seconds(at_ns);
            format!("{node} answered a request for {key} at {at}, and {problem}")
        });
    }
}

fn data_type_of(answer: &Answer) -> Option<Kind> {
    answer
        .siblings
        .versions()
        .iter()
        .find_map(|version| match &version.value {
            Value::DataType(value) => Some(value.kind()),
            _ => None,
        })
}

fn find_problem(answer: &Answer, shown: &Answer) -> Option<String> {
    if shown.context() != answer.context() {
        return Some("the client got a context that does not match the versions".into());
    }
    if !merges_commute(answer) {
        return Some("the merged value of its versions depends on their order".into());
    }

    let kind = data_type_of(answer);
    let shown = shown.siblings.versions();
    let merged = kind
        .and_then(|kind| MergedValue::of(&answer.siblings, kind).value)
        .map(Value::DataType);
    if merged.is_some_and(|merged| shown.iter().all(|version| version.value != merged)) {
        return Some("the client did not get the merged value of the versions".into());
    }

    for version in answer.siblings.versions() {
        let is_needed = match version.value {
            Value::Data(_) => true,
            Value::Tombstone => kind.is_none() && !version.has_expired(),
            Value::DataType(_) => false,
        };
        let is_same = |other: &Version| other.request == version.request && other.value == version.value;
        if is_needed && !shown.iter().any(is_same) {
            let dot = version.dot;
            return Some(format!(
                "the client did not get the sibling {dot}, which its context covers"
            ));
        }
    }
    None
}

/// Returns whether adjacent data type siblings merge to the same value in either order. That includes what no
/// client can see yet, such as deferred removes.
fn merges_commute(answer: &Answer) -> bool {
    answer
        .siblings
        .versions()
        .windows(2)
        .all(|pair| match (&pair[0].value, &pair[1].value) {
            (Value::DataType(one), Value::DataType(other)) if one.kind() == other.kind() => {
                one.merge(other) == other.merge(one)
            }
            _ => true,
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracles::test_history::{dot, siblings, version};

    #[test]
    fn only_the_copy_of_a_write_may_be_hidden_and_the_context_must_cover_it() {
        let [first, other] = [version(dot(1, 1), &[], 1), version(dot(2, 1), &[], 2)];
        let copy = Version {
            dot: dot(3, 1),
            ..first.clone()
        };
        let answer = |versions: &[Version], seen| Answer {
            siblings: siblings(versions),
            seen,
            dot: None,
            by: Vec::new(),
        };
        let versions = [first, other, copy];
        let all = answer(&versions, None);
        let problem = |shown, seen| find_problem(&all, &answer(&versions[..shown], seen));
        assert_eq!(problem(2, Some(all.context())), None);
        assert!(problem(2, None).is_some_and(|text| text.contains("does not match the versions")));
        assert!(problem(1, Some(all.context())).is_some_and(|text| text.contains("the sibling n2.")));
    }
}
