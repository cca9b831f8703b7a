//! Decides which writes give a key the values of a file, for rollbacks and imports of plain data. This module
//! has no side effects.
//!
//! Merging an export cannot undo a bad write, because that write's vector clock supersedes the exported
//! versions. So the node reads the key, and writes the file's values as new versions that supersede what it
//! has read. A rollback can name a [`Window`], and then only changes keys that were last written within it.
//!
//! For example, the file has `old`, and a faulty application ran from time 100 to 200. A key that was last
//! overwritten at 150 gets `old` back. One that was last overwritten at 50 or at 300 keeps its value.
//!
//! An interrupted request can leave a write on a node that then stays down, where a repeated one cannot see it.
//! Both writes must count as one when that node returns. So the dots or the request ID of each write
//! depend only on the line and on the state that it replaces.

mod keep_both;
pub mod marks;
mod plain;
#[cfg(test)]
mod tests;

use cartwheel_core::bucket::EffectiveProps;
use cartwheel_core::datatype::{DataType, Kind, Op};
use cartwheel_core::id::RequestId;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Context, Expiry, Policy, Siblings, Value, Version};
use cartwheel_core::{Answer, ClientOp, WriteOptions};
use cartwheel_riak::datatype::edit::{self, Unreachable};
use cartwheel_riak::datatype::kind_of;
use serde::{Deserialize, Serialize};

use super::KeyLine;

/// A rewritten value gets its expiry as a time to live, so the two can differ by the time that a put takes.
const EXPIRY_TOLERANCE_US: u64 = 60_000_000;

/// `POST /cartwheel/data/replace`. No two lines may have the same key.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ReplaceRequest {
    pub lines: Vec<KeyLine>,
    /// Whether the lines are from plain data, so that their dots and times have no meaning.
    pub plain: bool,
    /// Restricts the request to keys that were last written in this time.
    pub window: Option<Window>,
    /// Whether a key without a tombstone counts as deleted within the window.
    pub undelete: bool,
    pub dry_run: bool,
    /// Ignored. The command of 0.2.0 sends it.
    #[serde(skip_serializing)]
    pub nonce: u64,
    /// Whether the plain lines can state more than a value and its content type.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_details: bool,
    /// Whether a key that has a value keeps it, and gets the file's too.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub keep_both: bool,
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
    /// The key has kept its value, and got the file's too.
    Merged,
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

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Write {
    /// The first versions of a missing key.
    Create(Siblings),
    Replace(Box<ClientOp>),
    /// Brings a deleted data type back beside its later updates. The next plan for the key undoes those.
    Revive(Siblings),
}

/// One line of a request.
pub(crate) struct Replacement<'a> {
    pub request: &'a ReplaceRequest,
    pub file: &'a Siblings,
    /// Identifies the content of `file`.
    pub fingerprint: u128,
    /// The response to a get of the key.
    pub held: &'a Answer,
    pub props: &'a EffectiveProps,
    pub now: WallTime,
}

impl Replacement<'_> {
    /// Returns the outcome, and the write that brings it about.
    pub fn plan(&self) -> (ReplaceOutcome, Option<Write>) {
        let file = self.file.expired(self.now);
        if !file.is_found() {
            let needs_replacing =
                self.held.siblings.is_found() && self.outside_window().is_none() && !self.request.keep_both;
            if needs_replacing {
                let why = "its value in the file has expired, so you may want to delete it";
                return (ReplaceOutcome::Failed(why.into()), None);
            }
            return (ReplaceOutcome::Expired, None);
        }

        let held = shown(self.held.clone());
        let state = self.wanted_state(&file, &held);
        let wanted = values_of(&state);
        if self.request.keep_both
            && !held.is_empty()
            && self.outside_window() != Some(ReplaceOutcome::Earlier)
        {
            return self.plan_to_keep_both(&file, &held);
        }
        // Updates since a delete can add up to the same value, to which a later undo would add the file's.
        let awaits_revival = has_data_type(&wanted) && matches!(self.revival(&file), Ok(Some(_)));
        if !awaits_revival && self.is_same(&held, &wanted) {
            let is_from_file = self.request.plain || state.is_same_set(&file);
            if is_from_file || self.is_same(&held, file.versions()) {
                return (ReplaceOutcome::Unchanged, None);
            }
            // The key differs from the file only by writes from before the window.
            return (ReplaceOutcome::Earlier, None);
        }

        if let Some(outcome) = self.outside_window() {
            return (outcome, None);
        }

        match self.write(&file, &state, &held, &wanted) {
            Ok(write) if self.held.siblings.is_found() => (ReplaceOutcome::Replaced, Some(write)),
            Ok(write) => (ReplaceOutcome::Created, Some(write)),
            Err(why) => (ReplaceOutcome::Failed(why), None),
        }
    }

    /// Returns the state that the key should have. `held` are the values that clients see now.
    fn wanted_state(&self, file: &Siblings, held: &[Version]) -> Siblings {
        if self.request.plain {
            return plain::with_inherited_details(file, held);
        }

        // A sibling from between the export and the window is a good write, which must stay.
        let since_us = self.request.window.map_or(0, |window| window.since_us);
        let is_kept_copy = |version: &Version| {
            version.past.is_empty() && !has_data_type(file.versions()) && contains(file.versions(), version)
        };
        let stored = self.held.siblings.versions().iter();
        let earlier = stored.filter(|version| version.written_at.0 < since_us && !is_kept_copy(version));
        let policy = self.props.policy;
        file.merge(&Siblings::from_versions(earlier.cloned().collect()), policy)
            .visible(policy)
    }

    /// Returns whether clients already see exactly the `wanted` values.
    fn is_same(&self, held: &[Version], wanted: &[Version]) -> bool {
        // Clients see a delete that is concurrent with a value as a sibling.
        let stored = self.held.siblings.versions();
        let has_new_delete = !wanted.is_empty()
            && self.props.datatype.is_none()
            && held.iter().all(|version| matches!(version.value, Value::Data(_)))
            && stored.iter().any(|version| self.is_delete_in_window(version));

        are_same_values(held, wanted) && !has_new_delete
    }

    fn is_delete_in_window(&self, version: &Version) -> bool {
        let is_within = |window: Window| (window.since_us..=window.until_us).contains(&version.written_at.0);
        version.value == Value::Tombstone
            && !version.has_expired()
            && self.request.window.is_some_and(is_within)
    }

    /// Returns the outcome for a key that the window excludes, or `None` if the key may be replaced.
    fn outside_window(&self) -> Option<ReplaceOutcome> {
        let window = self.request.window?;
        let times = self.held.siblings.versions().iter();
        match times.map(|version| version.written_at.0).max() {
            None if self.request.undelete => None,
            None => Some(ReplaceOutcome::Missing),
            Some(time) if time > window.until_us => Some(ReplaceOutcome::Later),
            Some(time) if time >= window.since_us => None,
            Some(_) => Some(ReplaceOutcome::Earlier),
        }
    }

    /// Returns the write that turns `held` into `wanted`, the values of `state`, or why that is impossible.
    fn write(
        &self,
        file: &Siblings,
        state: &Siblings,
        held: &[Version],
        wanted: &[Version],
    ) -> Result<Write, String> {
        let op = match wanted {
            [] => return Err("it was deleted before the window, and written again within it".into()),
            [version] if let Value::DataType(value) = &version.value => {
                let op = self.update(version, value, held).map_err(|why| why.to_string())?;
                match self.revival(file)? {
                    Some(revived) if held.is_empty() => Some(merge(revived)),
                    Some(revived) => return Ok(Write::Revive(revived)),
                    None => op,
                }
            }
            _ if has_data_type(wanted) || (self.request.plain && has_data_type(held)) => {
                return Err(Unreachable::Kind.to_string());
            }
            [version] => self.put(file, version, held),
            _ if self.props.policy == Policy::KeepSiblings => None,
            _ => return Err("it has siblings, but its bucket would keep only one".into()),
        };

        if self.held.siblings.is_empty() {
            return Ok(Write::Create(
                self.with_default_expiry(&self.with_dots(state)?, held),
            ));
        }
        let op = match op {
            Some(op) => op,
            None => {
                let siblings = self
                    .with_dots(state)?
                    .undeleted(&self.context_with_copies_of(file));
                merge(self.with_default_expiry(&siblings, held))
            }
        };
        Ok(Write::Replace(Box::new(op)))
    }

    /// Returns `None` if it takes a merge.
    fn put(&self, file: &Siblings, wanted: &Version, held: &[Version]) -> Option<ClientOp> {
        // In a bucket without siblings, a put would also replace a write that has arrived since the get. A merged
        // version is dated just after those that it replaces.
        if self.props.policy != Policy::KeepSiblings && self.request.window.is_some() {
            return None;
        }
        Some(ClientOp::Put {
            context: self.context_with_copies_of(file),
            value: wanted.value.clone(),
            options: self.options(wanted, held),
        })
    }

    /// With these dots in its history, a later run that keeps both knows that the key has had the file's values.
    fn context_with_copies_of(&self, file: &Siblings) -> Context {
        let mut context = self.held.context();
        if self.request.window.is_some()
            && !has_data_type(file.versions())
            && let Ok(copies) = self.as_siblings(file)
        {
            copies
                .versions()
                .iter()
                .for_each(|copy| context.0.insert(copy.dot));
        }
        context
    }

    /// Returns `None` if it takes a merge.
    fn update(
        &self,
        version: &Version,
        wanted: &DataType,
        held: &[Version],
    ) -> Result<Option<ClientOp>, Unreachable> {
        match self.operation(held, wanted) {
            // No operation can rebuild a HyperLogLog, which does not keep its elements.
            Err(Unreachable::Hll) if held.is_empty() && (!self.request.plain || self.request.has_details) => {
                Ok(None)
            }
            op => {
                let needs_context = !held.is_empty() && matches!(wanted.kind(), Kind::Set | Kind::Map);
                Ok(Some(ClientOp::Update {
                    op: op?,
                    context: needs_context.then(|| self.held.context()),
                    options: self.options(version, held),
                }))
            }
        }
    }

    /// Returns `state` with dots that no other content has.
    fn with_dots(&self, state: &Siblings) -> Result<Siblings, String> {
        if !self.request.plain {
            return Ok(state.clone());
        }
        let is_backdated = self.request.window.is_some() && !self.held.siblings.is_empty();
        let time = if is_backdated { WallTime(0) } else { self.now };
        plain::with_own_dots(state, self.fingerprint, time)
    }

    /// A new key whose row states no expiry gets that of its bucket.
    fn with_default_expiry(&self, state: &Siblings, held: &[Version]) -> Siblings {
        let mut versions = state.versions().to_vec();
        for version in &mut versions {
            if self.has_default_expiry(version, held) {
                version.expiry = Expiry::after(self.now, self.props.ttl());
            }
        }
        Siblings::from_versions(versions)
    }

    fn has_default_expiry(&self, wanted: &Version, held: &[Version]) -> bool {
        self.request.plain && held.is_empty() && wanted.expiry == Expiry::NEVER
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
        if self.has_default_expiry(wanted, held) {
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

fn merge(siblings: Siblings) -> ClientOp {
    ClientOp::Merge {
        siblings,
        options: WriteOptions::default(),
    }
}

fn values_of(state: &Siblings) -> Vec<Version> {
    shown(Answer::new(state, Policy::KeepSiblings, None, Vec::new()))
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

/// Returns whether a client sees the same values in `held` as in `file`.
pub fn shows_values_of(held: &Answer, file: &Siblings) -> bool {
    are_same_values(&shown(held.clone()), &values_of(file))
}

fn are_same_values(ours: &[Version], theirs: &[Version]) -> bool {
    let all_within =
        |some: &[Version], others: &[Version]| some.iter().all(|version| contains(others, version));
    ours.len() == theirs.len() && all_within(ours, theirs) && all_within(theirs, ours)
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
