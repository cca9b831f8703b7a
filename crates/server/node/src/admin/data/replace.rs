//! Decides which writes give a key the values of a file, for rollbacks and imports of plain data. This module
//! has no side effects.
//!
//! Merging an export cannot undo a bad write, because that write's vector clock supersedes the exported
//! versions. So the node reads the key, and writes the file's values as new versions that supersede what it
//! has read. A rollback can name a [`Window`], and then only changes keys that were last written within it.
//!
//! For example, the file has `old`, and a faulty application ran from time 100 to 200. A key that was last
//! overwritten at 150 gets `old` back. One that was last overwritten at 50 or at 300 keeps its value.

mod repeats;
#[cfg(test)]
mod tests;

use cartwheel_core::bucket::EffectiveProps;
use cartwheel_core::datatype::{DataType, Kind, Op};
use cartwheel_core::id::RequestId;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Context, Expiry, Policy, Siblings, Value, Version};
use cartwheel_core::{Answer, ClientOp, WriteOptions};
use cartwheel_riak::content::Content;
use cartwheel_riak::datatype::edit::{self, Unreachable};
use cartwheel_riak::datatype::kind_of;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

pub(crate) use self::repeats::LinesOfKey;
use super::KeyLine;

/// A rewritten value gets its expiry as a time to live, so the two can differ by the time that a put takes.
const EXPIRY_TOLERANCE_US: u64 = 60_000_000;

/// `POST /cartwheel/data/replace`. The lines of one key take effect in order.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ReplaceRequest {
    pub lines: Vec<KeyLine>,
    /// Whether only the values and content types of the lines have a meaning.
    pub plain: bool,
    /// Restricts the request to keys that were last written in this time.
    pub window: Option<Window>,
    /// Whether a key without a tombstone counts as deleted within the window.
    pub undelete: bool,
    pub dry_run: bool,
    /// A random number that stays the same if the request is repeated.
    pub nonce: u64,
    /// See [`ImportRequest::repeats_keys`](super::ImportRequest::repeats_keys).
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub repeats_keys: bool,
}

/// A period in microseconds since the Unix epoch, including both ends.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Window {
    pub since_us: u64,
    pub until_us: u64,
}

/// The result for one key. The response lists outcomes in order, and stops at the first `Refused`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReplaceOutcome {
    /// The key had no value.
    Created,
    Replaced,
    Unchanged,
    /// The key differs, but was last written before the window.
    Earlier,
    /// The key differs, but was last written after the window.
    Later,
    /// The key has no tombstone that would tell when it was deleted.
    Missing,
    Expired,
    /// The key cannot get these values.
    Failed(String),
    /// The line is invalid.
    Refused(String),
}

/// One line of a request.
struct Replacement<'a> {
    request: &'a ReplaceRequest,
    file: &'a Siblings,
    /// The response to a get of the key.
    held: &'a Answer,
    props: &'a EffectiveProps,
    now: WallTime,
}

impl Replacement<'_> {
    /// Returns the outcome, and the writes that bring it about if they succeed one after another.
    fn plan(&self) -> (ReplaceOutcome, Vec<ClientOp>) {
        let file = self.file.expired(self.now);
        if !file.is_found() {
            let needs_replacing = self.held.siblings.is_found() && self.outside_window(&[]).is_none();
            if needs_replacing {
                let why = "its value in the file has expired, so you may want to delete it";
                return (ReplaceOutcome::Failed(why.into()), Vec::new());
            }
            return (ReplaceOutcome::Expired, Vec::new());
        }

        let held = shown(self.held.clone());
        let state = self.wanted_state(&file, &held);
        let wanted = shown(Answer::new(&state, Policy::KeepSiblings, None, Vec::new()));
        if self.is_same(&held, &wanted) {
            let is_from_file = self.request.plain || state.is_same_set(&file);
            if is_from_file || self.is_same(&held, file.versions()) {
                return (ReplaceOutcome::Unchanged, Vec::new());
            }
            // The key differs from the file only by writes from before the window.
            return (ReplaceOutcome::Earlier, Vec::new());
        }

        if let Some(outcome) = self.outside_window(&wanted) {
            return (outcome, Vec::new());
        }

        match self.writes(&state, &held, &wanted) {
            Ok(writes) if self.held.siblings.is_found() => (ReplaceOutcome::Replaced, writes),
            Ok(writes) => (ReplaceOutcome::Created, writes),
            Err(why) => (ReplaceOutcome::Failed(why), Vec::new()),
        }
    }

    /// Returns the state that the key should have. `held` are the values that clients see now.
    fn wanted_state(&self, file: &Siblings, held: &[Version]) -> Siblings {
        if self.request.plain {
            // Each value inherits its details from the sibling that it equals, or else from the latest one.
            let latest = held.iter().max_by_key(|version| version.written_at);
            let versions = file.versions().iter().map(|version| {
                let same = held
                    .iter()
                    .find(|held| with_details_of(version, Some(held)).value == held.value);
                with_details_of(version, same.or(latest))
            });
            return Siblings::from_versions(versions.collect());
        }

        // A sibling from between the export and the window is a good write, which must stay.
        let since_us = self.request.window.map_or(0, |window| window.since_us);
        let earlier = self
            .held
            .siblings
            .versions()
            .iter()
            .filter(|version| version.written_at.0 < since_us);
        let policy = self.props.policy;
        file.merge(&Siblings::from_versions(earlier.cloned().collect()), policy)
            .visible(policy)
    }

    /// Returns whether clients already see exactly the `wanted` values.
    fn is_same(&self, held: &[Version], wanted: &[Version]) -> bool {
        let all_within =
            |some: &[Version], others: &[Version]| some.iter().all(|version| contains(others, version));

        // Clients see a delete that is concurrent with a value as a sibling.
        let stored = self.held.siblings.versions();
        let has_new_delete = !wanted.is_empty()
            && self.props.datatype.is_none()
            && held.iter().all(|version| matches!(version.value, Value::Data(_)))
            && stored.iter().any(|version| self.is_delete_in_window(version));

        held.len() == wanted.len() && all_within(held, wanted) && all_within(wanted, held) && !has_new_delete
    }

    fn is_delete_in_window(&self, version: &Version) -> bool {
        let is_within = |window: Window| (window.since_us..=window.until_us).contains(&version.written_at.0);
        version.value == Value::Tombstone
            && !version.has_expired()
            && self.request.window.is_some_and(is_within)
    }

    /// Returns the outcome for a key that the window excludes, or `None` if the key may be replaced.
    fn outside_window(&self, wanted: &[Version]) -> Option<ReplaceOutcome> {
        let window = self.request.window?;
        let versions = self.held.siblings.versions();
        if versions.is_empty() {
            return if self.request.undelete {
                None
            } else {
                Some(ReplaceOutcome::Missing)
            };
        }

        // Restoring several siblings takes several puts, so an interrupted rollback can leave wanted values
        // that are dated after the window. They must not make the next run skip the key as `Later`, so their
        // times only count if the key has no other version.
        let last_unwanted = versions
            .iter()
            .filter(|version| !contains(wanted, version))
            .map(|version| version.written_at.0)
            .max();
        let written_at = last_unwanted.or_else(|| {
            let times = versions.iter().map(|version| version.written_at.0);
            times.filter(|time| *time >= window.since_us).min()
        });

        match written_at {
            Some(time) if time > window.until_us => Some(ReplaceOutcome::Later),
            Some(time) if time >= window.since_us => None,
            _ => Some(ReplaceOutcome::Earlier),
        }
    }

    /// Returns the writes that turn `held` into `wanted`, the values of `state`, or why that is impossible.
    fn writes(
        &self,
        state: &Siblings,
        held: &[Version],
        wanted: &[Version],
    ) -> Result<Vec<ClientOp>, String> {
        let context = self.held.context();

        if let [version] = wanted
            && let Value::DataType(value) = &version.value
        {
            // No operation can rebuild a HyperLogLog, which does not keep its elements.
            if value.kind() == Kind::Hll && held.is_empty() && !self.request.plain {
                return Ok(vec![backdated_merge(state, &context)]);
            }
            let op = self.operation(held, value).map_err(|why| why.to_string())?;
            let needs_context = !held.is_empty() && matches!(value.kind(), Kind::Set | Kind::Map);
            return Ok(vec![ClientOp::Update {
                op,
                context: needs_context.then_some(context),
                options: self.options(version, held),
            }]);
        }

        if has_data_type(wanted) || (self.request.plain && has_data_type(held)) {
            return Err(Unreachable::Kind.to_string());
        }
        let Some((last, others)) = wanted.split_last() else {
            return Err("it was deleted before the window, and written again within it".into());
        };

        if self.props.policy != Policy::KeepSiblings {
            if !others.is_empty() {
                return Err("it has siblings, but its bucket would keep only one".into());
            }
            // In such a bucket, a put would also replace a write that has arrived since the get.
            if self.request.window.is_some() && !self.held.siblings.is_empty() {
                return Ok(vec![backdated_merge(state, &context)]);
            }
        }

        let put = |version: &Version, context| ClientOp::Put {
            context,
            value: version.value.clone(),
            options: self.options(version, held),
        };
        // Only the last put carries the context that replaces the bad versions. If the puts are interrupted,
        // those versions remain, so the next run still finds the key within the window and finishes the job.
        let mut puts: Vec<_> = others
            .iter()
            .map(|version| put(version, Context::default()))
            .collect();
        puts.push(put(last, context));
        Ok(puts)
    }

    /// Returns the operation that turns the held value of a data type into `wanted`.
    fn operation(&self, held: &[Version], wanted: &DataType) -> Result<Op, Unreachable> {
        // Buckets without a data type can have legacy counters.
        let bucket_kind = self.props.datatype.map_or(Kind::Counter, kind_of);
        if bucket_kind != wanted.kind() || self.props.policy != Policy::KeepSiblings {
            return Err(Unreachable::Kind);
        }

        match held {
            [] => edit::between(DataType::new(wanted.kind()).state(), &wanted.to_state()),
            [
                Version {
                    value: Value::DataType(held),
                    ..
                },
            ] => edit::between(&held.to_state(), &wanted.to_state()),
            _ => Err(Unreachable::Kind),
        }
    }

    /// Returns the options that give a write the expiry of `wanted`.
    fn options(&self, wanted: &Version, held: &[Version]) -> WriteOptions {
        // A plain file states no expiry, so a new key gets that of its bucket.
        if self.request.plain && held.is_empty() {
            return WriteOptions::default();
        }

        // A time to live of 0 means no expiry.
        let seconds = match wanted.expiry.time() {
            Some(end) => end.0.saturating_sub(self.now.0).div_ceil(1_000_000).max(1),
            None => 0,
        };
        WriteOptions {
            ttl: Some(u32::try_from(seconds).unwrap_or(u32::MAX)),
            ..WriteOptions::default()
        }
    }
}

/// Returns a write of `state` whose versions replace exactly `context`, and are dated just after it.
fn backdated_merge(state: &Siblings, context: &Context) -> ClientOp {
    ClientOp::Merge {
        siblings: state.undeleted(context),
        options: WriteOptions::default(),
    }
}

fn has_data_type(versions: &[Version]) -> bool {
    versions
        .iter()
        .any(|version| matches!(version.value, Value::DataType(_)))
}

/// Returns the values that a client sees.
pub fn shown(answer: Answer) -> Vec<Version> {
    let shown = answer.shown_to_client(RequestId(0)).siblings;
    shown
        .versions()
        .iter()
        .filter(|version| version.value != Value::Tombstone)
        .cloned()
        .collect()
}

/// Returns whether one of `versions` has the same value and expiry as `version`.
fn contains(versions: &[Version], version: &Version) -> bool {
    versions.iter().any(|other| {
        let is_equal = match (&other.value, &version.value) {
            (Value::DataType(ours), Value::DataType(theirs)) => {
                edit::between(&ours.to_state(), &theirs.to_state()).is_ok_and(|op| edit::is_empty(&op))
            }
            (ours, theirs) => ours == theirs,
        };
        is_equal && other.expiry.0.0.abs_diff(version.expiry.0.0) <= EXPIRY_TOLERANCE_US
    })
}

/// Gives a value from a plain file everything that such a file cannot state: the metadata, index entries and
/// expiry of the version that it replaces.
fn with_details_of(plain: &Version, replaced: Option<&Version>) -> Version {
    let mut version = Version {
        expiry: replaced.map_or(Expiry::NEVER, |replaced| replaced.expiry),
        ..plain.clone()
    };
    let Some(new) = content_of(plain) else {
        return version;
    };

    let mut content = replaced.and_then(content_of).unwrap_or_else(|| Content {
        content_type: Some("text/plain".into()),
        ..Content::default()
    });
    if content.value != new.value && !is_same_json(&content, &new) {
        // The charset and the encoding describe the old bytes.
        content.charset = None;
        content.content_encoding = None;
        content.value = new.value;
        if is_mislabelled_as_json(&content) {
            content.content_type = Some("text/plain".into());
        }
    }
    content.content_type = new.content_type.or(content.content_type);

    version.value = content.to_value();
    version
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
