//! Queries about the writes of a key, for measurements and checkpoints.

use std::collections::BTreeSet;

use cartwheel_check::WriteId;
use cartwheel_core::version::Siblings;

use super::Truth;
use crate::util::index::{ClientIndex, KeyIndex};
use crate::workload::WriteSet;

/// A write that a get does not reflect, from the point of view of the get's client.
pub(crate) struct UnseenWrite {
    pub id: WriteId,
    pub began_ns: u64,
    pub acknowledged_ns: Option<u64>,
    /// Whether the get's client made the write.
    pub is_own: bool,
    /// Whether the get's client has read the write before.
    pub is_read: bool,
}

impl Truth {
    /// Records the times of a write. `acknowledged_ns` is `None` unless the client received the
    /// acknowledgement.
    pub(crate) fn set_times(&mut self, write: WriteId, began_ns: u64, acknowledged_ns: Option<u64>) {
        if let Some(record) = self.writes.get_mut(&write) {
            record.began_ns = began_ns;
            record.acknowledged_ns = acknowledged_ns;
        }
    }

    pub(crate) fn acknowledged_ns(&self, write: WriteId) -> Option<u64> {
        self.get(write)?.acknowledged_ns
    }

    /// Returns the writes of `key` that are not in `shown`, although they were acknowledged or read.
    pub(crate) fn unseen_writes(
        &self,
        key: KeyIndex,
        client: ClientIndex,
        shown: &WriteSet,
    ) -> impl Iterator<Item = UnseenWrite> {
        let ids = self.writes_by_key.get(&key).into_iter();
        let ids = ids.flat_map(|of_key| of_key.public.without(shown).filter_map(|place| of_key.at(place)));
        ids.filter_map(move |id| {
            let write = self.get(id)?;
            Some(UnseenWrite {
                id,
                began_ns: write.began_ns,
                acknowledged_ns: write.acknowledged_ns,
                is_own: write.client == client,
                is_read: write.readers.binary_search(&client).is_ok(),
            })
        })
    }

    pub(crate) fn note_reader(&mut self, client: ClientIndex, state: &Siblings) {
        for version in state.versions() {
            let Some(write) = self.of_version(version).and_then(|id| self.writes.get_mut(&id)) else {
                continue;
            };
            if let Err(index) = write.readers.binary_search(&client) {
                write.readers.insert(index, client);
                let of_key = self.writes_by_key.entry(write.key).or_default();
                of_key.public.insert(write.place);
            }
        }
    }

    /// Returns the writes of `key` that `state` reflects, allowing for tombstones that have been reaped.
    ///
    /// A reaped delete leaves no version behind. It therefore counts as reflected, along with everything that
    /// its client had seen, if `state` contains none of those writes. For example, if D deleted A, an empty
    /// state reflects both, whereas a state with A does not reflect D.
    pub(crate) fn shown_with_deletes(&self, key: KeyIndex, state: &Siblings) -> WriteSet {
        let mut shown = self.known_in(state);
        let Some(of_key) = self.writes_by_key.get(&key) else {
            return shown;
        };
        // If no write is missing, no delete is needed to explain its absence.
        if of_key.public.is_within(&shown) {
            return shown;
        }

        let ids = of_key.ids.iter().skip(shown.floor().saturating_sub(of_key.first));
        for delete in ids.filter_map(|id| self.get(*id)).filter(|write| write.deletes) {
            let holds_deleted_write = self
                .of_siblings(state)
                .any(|write| self.is_among(write, &delete.known_writes));
            if !holds_deleted_write {
                shown.join(&delete.known_writes);
            }
        }
        shown
    }

    pub(crate) fn latest_delete_in(&self, key: KeyIndex, writes: &WriteSet) -> Option<WriteId> {
        let mut ids = self.writes_by_key.get(&key)?.ids.iter().rev().copied();
        ids.find(|id| self.is_delete(*id) && self.is_among(*id, writes))
    }

    /// Returns whether the writer of one version had seen another of the versions.
    pub(crate) fn has_false_conflict(&self, state: &Siblings) -> bool {
        if state.versions().len() < 2 {
            return false;
        }

        // A write can only have seen writes with lower IDs.
        let mut seen = WriteSet::default();
        let writes: BTreeSet<WriteId> = self.of_siblings(state).collect();
        for write in writes.iter().rev().filter_map(|id| self.get(*id)) {
            if seen.contains(write.place) {
                return true;
            }
            seen.join(&write.known_writes);
        }
        false
    }

    /// Returns the place of the oldest write of `key` that the run remembers.
    pub(crate) fn first_place(&self, key: KeyIndex) -> usize {
        self.writes_by_key.get(&key).map_or(0, |of_key| of_key.first)
    }

    /// Returns each key that has several remembered writes, with the place of its latest one.
    pub(crate) fn last_places(&self) -> impl Iterator<Item = (KeyIndex, usize)> {
        let with_several = self
            .writes_by_key
            .iter()
            .filter(|(_, of_key)| of_key.ids.len() > 1);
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

    /// Returns the oldest write that some but not all writers of `writes` had seen. All of `writes` must
    /// belong to one key.
    pub(crate) fn first_disputed(&self, writes: &BTreeSet<WriteId>) -> Option<WriteId> {
        let by_any = self.known_to(writes.iter().copied());
        let unseen = writes
            .iter()
            .filter_map(|id| by_any.without(&self.get(*id)?.known_writes).next());
        self.write_at(*writes.first()?, unseen.min()?)
    }
}
