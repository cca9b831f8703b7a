//! Answers the questions that measurements and checkpoints have about the writes of a key.

use std::collections::BTreeSet;

use cartwheel_check::WriteId;
use cartwheel_core::version::Siblings;

use super::{Truth, WriteSet};

impl Truth {
    /// `acknowledged_ns` is `None` unless the client has got the acknowledgement.
    pub(crate) fn set_times(&mut self, write: WriteId, began_ns: u64, acknowledged_ns: Option<u64>) {
        if let Some(record) = self.writes.get_mut(&write) {
            (record.began_ns, record.acknowledged_ns) = (began_ns, acknowledged_ns);
        }
    }

    pub(crate) fn acknowledged_ns(&self, write: WriteId) -> Option<u64> {
        self.get(write)?.acknowledged_ns
    }

    /// Returns the times of the start and of the acknowledgement of each acknowledged write of `key` that is not in `writes`.
    pub(crate) fn acknowledged_outside(
        &self,
        key: usize,
        writes: &WriteSet,
    ) -> impl Iterator<Item = (u64, u64)> {
        let ids = self.writes_by_key.get(&key).into_iter();
        let ids =
            ids.flat_map(|of_key| of_key.acknowledged.without(writes).filter_map(|place| of_key.at(place)));
        ids.filter_map(|id| self.get(id).and_then(|write| Some((write.began_ns, write.acknowledged_ns?))))
    }

    /// Returns whether the client of one version had seen another one.
    pub(crate) fn has_false_conflict(&self, state: &Siblings) -> bool {
        if state.versions().len() < 2 {
            return false;
        }
        // A write can only have seen writes with lower ids.
        let mut seen = WriteSet::default();
        let writes: BTreeSet<WriteId> = self.of_siblings(state).collect();
        writes.iter().rev().filter_map(|id| self.get(*id)).any(|write| {
            let is_seen = seen.contains(write.place);
            seen.join(&write.known_writes);
            is_seen
        })
    }

    /// Returns the place of the oldest write of `key` that the run remembers.
    pub(crate) fn first_place(&self, key: usize) -> usize {
        self.writes_by_key.get(&key).map_or(0, |of_key| of_key.first)
    }

    /// Returns the place of the latest write of each key that has several.
    pub(crate) fn last_places(&self) -> impl Iterator<Item = (usize, usize)> {
        let with_several = self.writes_by_key.iter().filter(|(_, of_key)| of_key.ids.len() > 1);
        with_several.map(|(key, of_key)| (*key, of_key.first + of_key.ids.len() - 1))
    }

    /// Returns the latest acknowledged write among `write` and those that its client had seen.
    pub(crate) fn latest_acknowledged_in(&self, write: WriteId) -> Option<WriteId> {
        let record = self.get(write)?;
        let of_key = self.writes_by_key.get(&record.key)?;
        let is_both =
            |place: &usize| of_key.acknowledged.contains(*place) && record.known_writes.contains(*place);
        of_key.at((of_key.first..=record.place).rfind(is_both)?)
    }

    /// Returns the oldest write that the clients of some of `writes` had seen, but not those of all. They belong to one key.
    pub(crate) fn first_disputed(&self, writes: &BTreeSet<WriteId>) -> Option<WriteId> {
        let by_any = self.known_to(writes.iter().copied());
        let unseen = writes.iter().filter_map(|id| by_any.without(&self.get(*id)?.known_writes).next());
        self.write_at(*writes.first()?, unseen.min()?)
    }
}
