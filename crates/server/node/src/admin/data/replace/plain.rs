//! Completes the versions of a plain file, which has no dots and need not state any details.

use cartwheel_core::datatype::{DataType, Mutation, State};
use cartwheel_core::id::{NodeId, RequestId, StoreId};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Actor, Dot, Expiry, Siblings, Value, Version, VersionVector};
use cartwheel_riak::content::Content;
use cartwheel_riak::datatype::edit;
use serde::de::IgnoredAny;

/// Gives each value the details that its row does not state. They are from the sibling in `held` that it equals, or
/// else from the latest one.
pub fn with_inherited_details(file: &Siblings, held: &[Version]) -> Siblings {
    let latest = held.iter().max_by_key(|version| version.written_at);
    let versions = file.versions().iter().map(|version| {
        let same = held
            .iter()
            .find(|held| with_details_of(version, Some(held)).value == held.value);
        with_details_of(version, same.or(latest))
    });
    Siblings::from_versions(versions.collect())
}

/// Returns the values of `state` under dots that follow from its `fingerprint`, so that every import of them
/// writes the same versions.
pub fn with_own_dots(state: &Siblings, fingerprint: u128, written_at: WallTime) -> Result<Siblings, String> {
    let mut versions = Vec::new();
    for (sequence, version) in (0..).zip(state.versions()) {
        let actor = Actor {
            node: NodeId((fingerprint >> 64) as u64),
            store: StoreId(fingerprint as u64),
            boot: 1,
            sequence,
        };
        let dot = Dot { actor, counter: 1 };
        let request = RequestId(fingerprint ^ u128::from(sequence));
        let value = match &version.value {
            Value::DataType(value) => Value::DataType(rebuilt(value, dot, request)?.into()),
            other => other.clone(),
        };
        versions.push(Version {
            dot,
            past: VersionVector::EMPTY,
            request,
            written_at,
            value,
            expiry: version.expiry,
            removed: Default::default(),
        });
    }
    Ok(Siblings::from_versions(versions))
}

/// Returns the content of `value` as the result of a single update.
fn rebuilt(value: &DataType, dot: Dot, request: RequestId) -> Result<DataType, String> {
    let state = value.to_state();
    if let State::Hll(hll) = &*state {
        let state = State::Hll(hll.clone().with_recent_adds(None));
        return Ok(DataType::from_parts(
            [dot].into_iter().collect(),
            state,
            Default::default(),
        ));
    }

    let mut new = DataType::new(value.kind());
    let op = edit::between(new.state(), &state).map_err(|why| why.to_string())?;
    new.apply(&Mutation { op, context: None }, dot, request)
        .map_err(|why| why.to_string())?;
    Ok(new)
}

fn with_details_of(plain: &Version, replaced: Option<&Version>) -> Version {
    let mut version = plain.clone();
    if version.expiry == Expiry::NEVER
        && let Some(replaced) = replaced
    {
        version.expiry = replaced.expiry;
    }
    let Some(new) = content_of(plain) else {
        return version;
    };

    let mut old = replaced.and_then(content_of).unwrap_or_else(|| Content {
        content_type: Some("text/plain".into()),
        ..Content::default()
    });
    if old.value != new.value && !is_same_json(&old, &new) {
        // The charset and the encoding describe the old bytes.
        old.charset = None;
        old.content_encoding = None;
        old.value = new.value;
        if is_mislabelled_as_json(&old) {
            old.content_type = Some("text/plain".into());
        }
    }

    let content = Content {
        content_type: new.content_type.or(old.content_type),
        charset: new.charset.or(old.charset),
        content_encoding: new.content_encoding.or(old.content_encoding),
        usermeta: unless_empty(new.usermeta, old.usermeta),
        indexes: unless_empty(new.indexes, old.indexes),
        links: unless_empty(new.links, old.links),
        ..old
    };
    version.value = content.to_value();
    version
}

fn unless_empty<T>(stated: Vec<T>, inherited: Vec<T>) -> Vec<T> {
    if stated.is_empty() { inherited } else { stated }
}

fn content_of(version: &Version) -> Option<Content> {
    match &version.value {
        Value::Data(data) => Content::from_data(data).ok(),
        _ => None,
    }
}

fn is_mislabelled_as_json(content: &Content) -> bool {
    let content_type = content.content_type.as_deref().unwrap_or_default();
    let is_declared = content_type.starts_with(b"application/json") || content_type.ends_with(b"+json");
    is_declared && serde_json::from_slice::<IgnoredAny>(&content.value).is_err()
}

/// Returns whether `new` is the JSON document `old` without its line breaks, which JSON Lines cannot have.
fn is_same_json(old: &Content, new: &Content) -> bool {
    let on_one_line = old
        .value
        .trim_ascii()
        .iter()
        .filter(|byte| !b"\r\n".contains(byte));
    new.content_type.as_deref() == Some(b"application/json") && on_one_line.eq(&new.value)
}
