//! The state of a key on each replica: `GET /replicas?type=TYPE&bucket=BUCKET&key=KEY`.
//!
//! The node asks every member for its record, because any member can hold a hint. It only compares the
//! records, and repairs nothing.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use cartwheel_core::id::NodeId;
use cartwheel_core::version::{Dot, Policy, Siblings, Value, Version, VersionVector};
use cartwheel_core::{Key, Record};
use cartwheel_riak::content::Content;
use cartwheel_wire::limits::KEY_BYTES_MAX;
use percent_encoding::percent_decode_str;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use crate::admin::error::AdminError;
use cartwheel_driver::peers::inquiry::{Directory, InquiryError};
use cartwheel_runtime::printable::{printable, printable_key};

const PREVIEW_CHARS_MAX: usize = 60;
/// The end of the year 9999, after which RFC 3339 has no dates, as a time since the Unix epoch.
const RFC_3339_MAX: Duration = Duration::from_secs(253_402_300_799);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectReport {
    pub key: String,
    pub partition: u32,
    /// Whether all homes answered, and none lacks a version that another node reported.
    pub homes_agree: bool,
    /// A human-readable summary.
    pub verdict: String,
    /// The homes in order, then the other members that have a record or did not answer.
    pub replicas: Vec<ReplicaReport>,
    /// Each version that any of the replicas has.
    pub versions: Vec<VersionReport>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaReport {
    pub node: String,
    pub is_home: bool,
    pub state: ReplicaState,
    /// Why the state is unknown.
    pub error: Option<String>,
    /// The dots of its versions.
    pub versions: Vec<String>,
    /// The dots of the current versions that it does not have.
    pub lacks: Vec<String>,
    /// The highest dot that the replica has seen from each actor.
    pub vector_clock: Vec<String>,
    /// The homes to which it still has to deliver the key.
    pub hints: Vec<String>,
}

/// How a replica's state compares with the merged state of all replicas that answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReplicaState {
    Current,
    Behind,
    /// The replica has no version, but another replica does.
    Missing,
    /// None of the replicas that answered has a version.
    Empty,
    Unknown,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionReport {
    /// The dot, formatted as `NODE.ACTOR:COUNTER`.
    pub dot: String,
    /// Whether the version survives when the replicas are merged.
    pub is_current: bool,
    /// The vector clock that the writer had read.
    pub past: Vec<String>,
    /// The write time, in RFC 3339 format.
    pub written_at: String,
    /// One of `value`, `tombstone`, `counter`, `set`, `gset`, `map` and `hll`.
    pub kind: String,
    pub bytes: u64,
    pub content_type: Option<String>,
    /// The start of the value, with unprintable characters escaped.
    pub preview: Option<String>,
    /// Whether it keeps the totals of counters that it has replaced, with their field names, or removes that
    /// wait for their elements.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_removed: bool,
}

/// A key's position in the ring. During a ring change, `homes` includes both the old and the new homes.
#[derive(Debug)]
pub(crate) struct KeyPlace {
    pub partition: u32,
    pub homes: Vec<NodeId>,
    pub policy: Policy,
}

/// Parses a key from a query string. Names are percent-encoded bytes, with `+` for a space.
pub(crate) fn key_in(query: Option<&str>) -> Result<Key, AdminError> {
    let invalid =
        |why: &str| AdminError::invalid(format!("{why}; use ?bucket=B&key=K, and optionally &type=T"));

    let mut bucket_type = None;
    let mut bucket = None;
    let mut key = None;
    let pairs = query.unwrap_or_default().split('&');
    for pair in pairs.filter(|pair| !pair.is_empty()) {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        let parameter = match name {
            "type" => &mut bucket_type,
            "bucket" => &mut bucket,
            "key" => &mut key,
            _ => return Err(invalid(&format!("{name:?} is not a parameter"))),
        };
        let value: Vec<u8> = percent_decode_str(&value.replace('+', " ")).collect();
        if value.is_empty() || parameter.is_some() {
            return Err(invalid(&format!("{name} is empty or given twice")));
        }
        *parameter = Some(value);
    }

    let (Some(bucket), Some(key)) = (bucket, key) else {
        return Err(invalid("the bucket or the key is missing"));
    };
    let key = Key::typed(bucket_type.as_deref().unwrap_or(Key::DEFAULT_TYPE), &bucket, &key);
    if !cartwheel_wire::key_fits(&key) {
        let message = format!("type, bucket and key exceed {KEY_BYTES_MAX} bytes");
        return Err(AdminError::invalid(message));
    }
    Ok(key)
}

/// Decodes a member's response, which is empty if it has no record of the key.
pub(crate) fn decode(content: bytes::Bytes) -> Result<Record, InquiryError> {
    if content.is_empty() {
        return Ok(Record::default());
    }
    cartwheel_wire::decode_record(content).map_err(InquiryError::Decode)
}

/// Compares each member's record with the merged state of all of them.
pub(crate) fn compare(
    key: &Key,
    place: &KeyPlace,
    mut records: BTreeMap<NodeId, Result<Record, InquiryError>>,
    names: &Directory,
) -> ObjectReport {
    for home in &place.homes {
        records.entry(*home).or_insert(Err(InquiryError::NotAMember));
    }

    let mut merged = Siblings::default();
    for record in records.values().flatten() {
        merged = merged.merge(&record.siblings, place.policy);
    }

    let mut others = Vec::new();
    for (node, record) in &records {
        let has_nothing = record.as_ref().is_ok_and(|record| *record == Record::default());
        if !place.homes.contains(node) && !has_nothing {
            others.push(node);
        }
    }
    others.sort_by_key(|node| names.name(**node));
    let report = |node: &NodeId| ReplicaReport {
        is_home: place.homes.contains(node),
        ..ReplicaReport::of(*node, &records[node], &merged, names)
    };
    let replicas: Vec<ReplicaReport> = place.homes.iter().chain(others).map(report).collect();

    let (homes_agree, verdict) = verdict(&replicas);
    let versions = distinct_versions_by_time(records.values().flatten())
        .into_iter()
        .map(|version| VersionReport::of(version, &merged, names))
        .collect();
    ObjectReport {
        key: printable_key(key),
        partition: place.partition,
        homes_agree,
        verdict,
        replicas,
        versions,
    }
}

fn distinct_versions_by_time<'a>(records: impl Iterator<Item = &'a Record>) -> Vec<&'a Version> {
    let mut by_dot: BTreeMap<Dot, &Version> = BTreeMap::new();
    for version in records.flat_map(|record| record.siblings.versions()) {
        by_dot.insert(version.dot, version);
    }

    let mut versions: Vec<&Version> = by_dot.into_values().collect();
    versions.sort_by_key(|version| version.written_at);
    versions
}

/// Returns whether the homes agree, and a summary for the operator.
fn verdict(replicas: &[ReplicaReport]) -> (bool, String) {
    use ReplicaState::{Behind, Current, Empty, Missing, Unknown};

    let homes = || replicas.iter().filter(|replica| replica.is_home);
    let homes_agree = homes().all(|home| matches!(home.state, Current | Empty));

    let mut sentences = Vec::new();
    if homes().all(|home| home.state == Empty) {
        sentences.push("No home has the key.".to_owned());
    } else if homes_agree {
        sentences.push("All homes agree.".to_owned());
    }

    let differing = homes().filter(|home| matches!(home.state, Behind | Missing));
    let silent = replicas.iter().filter(|replica| replica.state == Unknown);
    for (words, nodes) in [
        ("Not up to date", differing.collect::<Vec<_>>()),
        ("No answer", silent.collect()),
    ] {
        if !nodes.is_empty() {
            let nodes: Vec<&str> = nodes.iter().map(|replica| replica.node.as_str()).collect();
            sentences.push(format!("{words}: {}.", nodes.join(", ")));
        }
    }
    (homes_agree, sentences.join(" "))
}

impl ReplicaReport {
    fn of(node: NodeId, record: &Result<Record, InquiryError>, merged: &Siblings, names: &Directory) -> Self {
        let nothing = Record::default();
        let Record { siblings, hints, .. } = record.as_ref().unwrap_or(&nothing);

        let state = match record {
            Err(_) => ReplicaState::Unknown,
            Ok(_) if merged.is_empty() => ReplicaState::Empty,
            Ok(_) if siblings.is_empty() => ReplicaState::Missing,
            Ok(_) if siblings.is_same_set(merged) => ReplicaState::Current,
            Ok(_) => ReplicaState::Behind,
        };
        let lacks = merged
            .versions()
            .iter()
            .filter(|version| record.is_ok() && !has(siblings, version.dot));

        Self {
            node: names.name(node),
            is_home: false,
            state,
            error: record
                .as_ref()
                .err()
                .map(|error| printable(error.to_string().as_bytes(), 500)),
            versions: siblings
                .versions()
                .iter()
                .map(|version| dot_text(version.dot, names))
                .collect(),
            lacks: lacks.map(|version| dot_text(version.dot, names)).collect(),
            vector_clock: clock_text(&siblings.context().0, names),
            hints: hints.iter().map(|home| names.name(*home)).collect(),
        }
    }
}

impl VersionReport {
    fn of(version: &Version, merged: &Siblings, names: &Directory) -> Self {
        let content = match &version.value {
            Value::Data(data) => Content::from_data(data).ok(),
            Value::Tombstone | Value::DataType(_) => None,
        };
        let (kind, bytes) = match &version.value {
            Value::Tombstone => ("tombstone".to_owned(), 0),
            Value::DataType(value) => (format!("{:?}", value.kind()).to_lowercase(), value.value_bytes()),
            Value::Data(data) => {
                let bytes = content.as_ref().map_or(data.len(), |content| content.value.len());
                ("value".to_owned(), bytes as u64)
            }
        };

        // A client's context can claim any time.
        let written_at = Duration::from_micros(version.written_at.0).min(RFC_3339_MAX);
        let show = |bytes: &[u8]| printable(bytes, PREVIEW_CHARS_MAX);
        Self {
            dot: dot_text(version.dot, names),
            is_current: has(merged, version.dot),
            past: clock_text(&version.past, names),
            written_at: humantime::format_rfc3339_millis(SystemTime::UNIX_EPOCH + written_at).to_string(),
            kind,
            bytes,
            content_type: content
                .as_ref()
                .and_then(|content| content.content_type.as_deref())
                .map(show),
            preview: content.map(|content| show(&content.value)),
            keeps_removed: version.removed.totals().is_some() || version.removed.deferred().is_some(),
        }
    }
}

fn has(state: &Siblings, dot: Dot) -> bool {
    state.versions().iter().any(|version| version.dot == dot)
}

/// Formats a dot for humans, abbreviating the actor's three long numbers to a short hash.
fn dot_text(Dot { actor, counter }: Dot, names: &Directory) -> String {
    let numbers = [actor.store.0, actor.boot, actor.sequence].map(u64::to_le_bytes);
    let hash = xxh3_64(numbers.as_flattened());
    format!("{}.{:08x}:{counter}", names.name(actor.node), hash >> 32)
}

fn clock_text(clock: &VersionVector, names: &Directory) -> Vec<String> {
    clock.entries().iter().map(|dot| dot_text(*dot, names)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::error::AdminErrorKind;

    #[test]
    fn a_query_identifies_exactly_one_key() {
        assert_eq!(
            key_in(Some("key=a+%ff%2B&bucket=b")),
            Ok(Key::new(b"b", b"a \xff+"))
        );
        assert_eq!(
            key_in(Some("type=t&bucket=b&key=..")),
            Ok(Key::typed(b"t", b"b", b".."))
        );
        let long = format!("bucket=b&key={}", "k".repeat(32_000));
        for query in [
            "",
            "bucket=b",
            "bucket=b&key=",
            "bucket=a&bucket=b&key=k",
            "bucket=b&key=k&r=1",
            &long,
        ] {
            assert_eq!(
                key_in(Some(query)).map_err(|refused| refused.kind),
                Err(AdminErrorKind::Invalid)
            );
        }
    }
}
