use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{DataType, Kind, Mutation, Refusal};
use crate::id::RequestId;
use crate::version::{Actor, Dot, Siblings, Value, VersionVector};

/// The result of merging all siblings of one kind of data type.
///
/// All versions of that kind are merged, and also all tombstones: a delete removes the elements that its client knew, and
/// concurrent changes survive it. Plain values and data types of another kind are not merged. They remain siblings, as in
/// Riak. Like a delete, a plain value has replaced all versions that its client knew, so removes do not wait for the
/// replaced dots.
///
/// The tombstone of an expired value removes nothing, because another home may have renewed that value in time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MergedValue {
    /// `None`: there is no version of this kind, for example because the value was deleted.
    pub value: Option<Arc<DataType>>,
    /// The dots of the merged versions, including tombstones.
    merged: Vec<Dot>,
    /// The dots that the tombstones and the plain values have replaced.
    deleted: VersionVector,
    /// The dots of the tombstones. They are not part of `deleted`, because a version vector that contains a dot also
    /// contains all earlier dots of its actor. Those dots can belong to changes by the same coordinator that the client
    /// of the tombstone did not know.
    tombstones: Vec<Dot>,
    /// The merged versions, and all versions in their pasts.
    past: VersionVector,
    /// The dots of the versions that were not merged.
    foreign: Vec<Dot>,
}

impl MergedValue {
    pub fn of(siblings: &Siblings, kind: Kind) -> Self {
        let mut result = Self::default();
        for version in siblings.versions() {
            match &version.value {
                Value::DataType(value) if value.kind() == kind => result.merge(value),
                Value::Tombstone if version.has_expired() => {}
                Value::Tombstone => {
                    result.deleted.join(&version.past);
                    result.tombstones.push(version.dot);
                }
                Value::Data(_) => {
                    result.deleted.join(&version.past);
                    result.foreign.push(version.dot);
                    continue;
                }
                Value::DataType(_) => {
                    result.foreign.push(version.dot);
                    continue;
                }
            }
            result.merged.push(version.dot);
            result.past.join(&version.past);
            result.past.insert(version.dot);
        }
        if let Some(value) = &mut result.value
            && !(result.deleted.is_empty() && result.tombstones.is_empty())
        {
            Arc::make_mut(value).delete(&result.deleted, &result.tombstones);
        }
        result
    }

    /// Merges all siblings of the same kind as the first data type in `siblings`.
    pub fn of_any(siblings: &Siblings) -> Option<Arc<DataType>> {
        let mut values = siblings.versions().iter().filter_map(|version| match &version.value {
            Value::DataType(value) => Some(value.kind()),
            Value::Data(_) | Value::Tombstone => None,
        });
        Self::of(siblings, values.next()?).value
    }

    /// Leaves the tombstones of deletes beside the next version. If that or a later one expires, it forgets what they have removed.
    pub(crate) fn sparing_deletes(mut self) -> Self {
        self.foreign.extend(&self.tombstones);
        self
    }

    fn merge(&mut self, other: &Arc<DataType>) {
        self.value = Some(match &self.value {
            None => Arc::clone(other),
            Some(value) => Arc::new(value.merge(other)),
        });
    }

    pub(crate) fn updated(
        &self,
        mutation: &Mutation,
        dot: Dot,
        request: RequestId,
    ) -> Result<DataType, Refusal> {
        let mut value = self.value.as_deref().cloned().unwrap_or_else(|| {
            let mut value = DataType::new(mutation.op.kind());
            value.delete(&self.deleted, &self.tombstones);
            value
        });
        value.apply_with_foreign(&self.foreign, mutation, dot, request)?;
        value.stop_waiting_for(&self.past);
        Ok(value)
    }

    /// Checks whether the merged value may use the dot after `last`. Its clock and its past would then contain all earlier dots of
    /// that actor, so none of them may belong to a version that was not merged, or to expired content.
    pub(crate) fn may_follow(&self, last: Dot) -> bool {
        let is_known = match &self.value {
            Some(value) => value.clock().contains(last),
            None => self.deleted.contains(last) || self.tombstones.contains(&last),
        };
        is_known && !self.foreign.iter().any(|dot| dot.actor == last.actor)
    }

    /// Returns the past of a version that replaces the merged versions, and only those.
    pub(crate) fn past(&self) -> VersionVector {
        let before_foreign = |dot: &Dot| {
            let foreign = self.foreign.iter().filter(|foreign| foreign.actor == dot.actor);
            let first = foreign.map(|foreign| foreign.counter).min().unwrap_or(u64::MAX);
            Dot { counter: dot.counter.min(first - 1), ..*dot }
        };
        self.past.entries().iter().map(before_foreign).filter(|dot| dot.counter > 0).collect()
    }

    /// Returns the actors of the merged versions.
    pub(crate) fn parents(&self) -> Vec<Actor> {
        self.merged.iter().map(|dot| dot.actor).collect()
    }
}
