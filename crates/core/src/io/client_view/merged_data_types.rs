//! Merging of a data type's concurrent versions, for clients that read its key as a plain object. Such
//! clients cannot reconcile the versions, so they must not get them as siblings.

use alloc::vec::Vec;

use crate::io::boundary::Answer;
use crate::model::datatype::{Kind, MergedValue, RemovedCounts};
use crate::model::id::RequestId;
use crate::model::version::{Actor, Dot, Siblings, Value, Version, VersionVector};

/// Returns `answer` with at most one version of each kind of data type, which includes the effect of
/// concurrent deletes. Plain values remain siblings, and the context for the client's next write stays the
/// same. If `request` wrote one of the versions, the merged version carries its ID, so that the client's
/// retry is recognized.
pub(super) fn with_merged_data_types(answer: Answer, request: RequestId) -> Answer {
    let versions = answer.siblings.versions();
    let mut kinds: Vec<Kind> = versions.iter().filter_map(kind_of).collect();
    if versions.len() < 2 || kinds.is_empty() {
        return answer;
    }
    kinds.sort_unstable();
    kinds.dedup();

    let merged = kinds
        .into_iter()
        .filter_map(|kind| merged_version(&answer.siblings, kind, request));
    let plain = versions
        .iter()
        .filter(|version| matches!(version.value, Value::Data(_)));
    let siblings = Siblings::from_versions(merged.chain(plain.cloned()).collect());
    Answer {
        siblings,
        seen: Some(answer.context()),
        ..answer
    }
}

fn kind_of(version: &Version) -> Option<Kind> {
    match &version.value {
        Value::DataType(value) => Some(value.kind()),
        Value::Data(_) | Value::Tombstone => None,
    }
}

/// Returns one version with the merged value of all versions of `kind`, for the request `asking`.
fn merged_version(siblings: &Siblings, kind: Kind, asking: RequestId) -> Option<Version> {
    let value = Value::DataType(MergedValue::of(siblings, kind).value?);
    let of_kind = siblings
        .versions()
        .iter()
        .filter(|version| kind_of(version) == Some(kind));
    let latest = of_kind.max_by_key(|version| (version.written_at, version.dot))?;
    let request = if siblings.by_request(asking).is_some() {
        asking
    } else {
        latest.request
    };

    // A delete of this answer replaces the hidden tombstones too, and must inherit their totals.
    let mut removed = RemovedCounts::NONE;
    for version in siblings.versions() {
        removed.join(&version.removed);
    }

    if latest.value == value {
        return Some(Version {
            request,
            removed,
            ..latest.clone()
        });
    }

    // A synthetic dot that no write has. The ETag is computed from it, so it must be the same on every node,
    // and differ for different siblings.
    let digest = siblings.digest().0;
    let actor = Actor {
        boot: (digest >> 64) as u64,
        sequence: digest as u64,
        ..latest.dot.actor
    };
    let dot = Dot { actor, ..latest.dot };
    Some(Version {
        dot,
        past: VersionVector::EMPTY,
        value,
        request,
        removed,
        ..latest.clone()
    })
}

#[cfg(test)]
mod tests {
    use alloc::string::String;
    use alloc::{format, vec};

    use crate::model::datatype::{DataType, Mutation, Op, State};
    use crate::model::id::{NodeId, StoreId};
    use crate::model::time::WallTime;
    use crate::model::version::{Expiry, Policy};

    use super::*;

    fn version(node: u64, value: impl FnOnce(Dot) -> Value) -> Version {
        let dot = Dot {
            actor: Actor {
                node: NodeId(node),
                store: StoreId(1),
                boot: 1,
                sequence: 1,
            },
            counter: 1,
        };
        let request = RequestId(node.into());
        let written_at = WallTime(node);
        Version {
            dot,
            past: VersionVector::EMPTY,
            request,
            written_at,
            value: value(dot),
            expiry: Expiry::NEVER,
            removed: Default::default(),
        }
    }

    fn gset(node: u64, element: &'static str) -> Version {
        version(node, |dot| {
            let mut value = DataType::new(Kind::GSet);
            let mutation = Mutation {
                op: Op::GSet(vec![element.into()]),
                context: None,
            };
            value
                .apply(&mutation, dot, RequestId(node.into()))
                .expect("nothing is removed");
            Value::DataType(value.into())
        })
    }

    /// Describes what a client gets.
    fn shown(versions: &[Version]) -> (Vec<String>, Vec<Dot>) {
        let siblings = Siblings::from_versions(versions.to_vec());
        let answer = Answer::new(&siblings, Policy::KeepSiblings, None, Vec::new());
        let shown = with_merged_data_types(answer.clone(), RequestId(0));
        assert_eq!(
            shown.context(),
            answer.context(),
            "the next write replaces all versions"
        );
        let text = |version: &Version| match &version.value {
            Value::DataType(value) => match value.state() {
                State::GSet(elements) => format!("{elements:?}"),
                other => format!("{other:?}"),
            },
            other => format!("{other:?}"),
        };
        let versions = shown.siblings.versions();
        (
            versions.iter().map(text).collect(),
            versions.iter().map(|version| version.dot).collect(),
        )
    }

    #[test]
    fn concurrent_versions_of_a_data_type_are_shown_as_one() {
        let [milk, eggs, rice] = [gset(1, "milk"), gset(2, "eggs"), gset(3, "rice")];
        let (two, two_dots) = shown(&[milk.clone(), eggs.clone()]);
        assert_eq!(two, [r#"{b"eggs", b"milk"}"#]);
        let (three, three_dots) = shown(&[milk.clone(), eggs, rice]);
        assert_eq!(three, [r#"{b"eggs", b"milk", b"rice"}"#]);
        assert_ne!(two_dots, three_dots, "the ETag changes with the value");
        assert_eq!(shown(core::slice::from_ref(&milk)).1, [milk.dot]);
        let deleted = version(4, |_| Value::Tombstone);
        assert_eq!(shown(&[milk, deleted]).0, [r#"{b"milk"}"#]);
    }

    #[test]
    fn plain_values_remain_siblings_of_a_data_type() {
        let plain = version(4, |_| Value::Data("plain".into()));
        assert_eq!(shown(&[gset(1, "milk"), gset(2, "eggs"), plain]).0.len(), 2);
    }
}
