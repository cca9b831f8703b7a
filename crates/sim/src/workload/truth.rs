//! The ground truth: which writes each writer had seen, regardless of what the servers' clocks and versions
//! say.
//!
//! The oracles cannot use the nodes' vector clocks to judge those same clocks. So each write gets a *place*,
//! its index among the writes of its key, and its causal history as a set of places. If the client of B had
//! read A, and the client of C had read only B, then the history of C is {A, B, C}.

mod measures;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use cartwheel_check::WriteId;
use cartwheel_core::Key;
use cartwheel_core::id::RequestId;
use cartwheel_core::replica::WriteContent;
use cartwheel_core::version::{Siblings, Value, Version};

use super::changes::{Change, with_amount};
use super::{Obsolete, WriteSet, write_id};
use crate::util::index::{ClientIndex, KeyIndex};
use crate::util::lookup::Lookup;

/// The writes that clients have started, except those that the run has forgotten.
#[derive(Debug, Default)]
pub struct Truth {
    writes: Lookup<WriteId, WriteRecord>,
    /// IDs start at 1.
    last_id: u64,
    by_request: Lookup<RequestId, WriteId>,
    writes_by_key: BTreeMap<KeyIndex, KeyWrites>,
    /// Whether the values come from real clients, and so contain no write IDs.
    is_unknown: bool,
    /// The changes to data types, in order of completion.
    changes: Vec<(Change, Key)>,
    /// The requests that were retried after an attempt that may have been applied.
    repeated: BTreeSet<RequestId>,
    /// If set, a write counts as having seen all earlier writes except this many of the latest.
    pub(super) horizon: Option<usize>,
}

#[derive(Debug, Default)]
struct KeyWrites {
    /// The place of the first write in `ids`. Earlier writes have been forgotten.
    first: usize,
    ids: VecDeque<WriteId>,
    acknowledged: WriteSet,
    acknowledgements: usize,
    /// The writes that a client has read, or has received an acknowledgement for.
    public: WriteSet,
}

#[derive(Debug, Default)]
struct WriteRecord {
    key: KeyIndex,
    /// The index of the write among the writes of its key.
    place: usize,
    /// The write itself, and everything that its client had seen, directly or transitively.
    known_writes: WriteSet,
    deletes: bool,
    request: Option<RequestId>,
    client: ClientIndex,
    /// The number of acknowledged writes to the same key when this write started.
    earlier_acknowledgements: usize,
    /// The index of this write among the acknowledged writes of its key, or `None` until it is acknowledged.
    acknowledged: Option<usize>,
    began_ns: u64,
    acknowledged_ns: Option<u64>,
    /// The clients that have read the write, sorted.
    readers: Vec<ClientIndex>,
}

impl Truth {
    /// Creates an empty ground truth for real clients, whose values can be anything.
    pub fn unknown() -> Self {
        Self {
            is_unknown: true,
            ..Self::default()
        }
    }

    /// Returns the write whose ID is in `value`.
    pub(crate) fn of_value(&self, value: &Bytes) -> Option<WriteId> {
        if self.is_unknown { None } else { write_id(value) }
    }

    pub(crate) fn add_change(&mut self, change: Change, key: Key) {
        self.changes.push((change, key));
    }

    pub fn changes(&self) -> &[(Change, Key)] {
        &self.changes
    }

    /// Records a new write to `key` by a client that had seen `seen`. Returns the ID of the write.
    pub fn begin(&mut self, key: KeyIndex, seen: &BTreeSet<WriteId>, deletes: bool) -> WriteId {
        self.last_id += 1;
        let id = WriteId(self.last_id);
        let of_key = self.writes_by_key.entry(key).or_default();
        let place = of_key.first + of_key.ids.len();
        of_key.ids.push_back(id);
        let first_in_horizon = self.horizon.map_or(0, |horizon| place.saturating_sub(horizon));
        let floor = of_key.first.max(first_in_horizon);

        let mut known_writes = self.known_to(seen.iter().copied());
        known_writes.forget_before(floor);
        known_writes.insert(place);

        let record = WriteRecord {
            key,
            place,
            known_writes,
            deletes,
            ..WriteRecord::default()
        };
        self.writes.insert(id, record);
        id
    }

    /// Reserves an ID for a data type change, which no plain write will get.
    pub(super) fn reserve_id(&mut self) -> WriteId {
        self.last_id += 1;
        WriteId(self.last_id)
    }

    /// Records the client of `write`. Call this when the write starts, which [`Self::follows`] relies on.
    pub(crate) fn set_client(&mut self, write: WriteId, client: ClientIndex) {
        if let Some(record) = self.writes.get_mut(&write) {
            record.client = client;
            record.earlier_acknowledgements = self
                .writes_by_key
                .get(&record.key)
                .map_or(0, |of_key| of_key.acknowledgements);
        }
    }

    pub(crate) fn mark_acknowledged(&mut self, write: WriteId) {
        if let Some(record) = self.writes.get_mut(&write) {
            let of_key = self.writes_by_key.entry(record.key).or_default();
            record.acknowledged = Some(of_key.acknowledgements);
            of_key.acknowledgements += 1;
            of_key.acknowledged.insert(record.place);
            of_key.public.insert(record.place);
        }
    }

    /// Returns whether one client made both writes, and received the acknowledgement of `write` before it
    /// started `by`.
    pub(crate) fn follows(&self, by: WriteId, write: WriteId) -> bool {
        let client = |id| self.get(id).map(|write| write.client);
        client(by) == client(write) && self.is_later(by, write)
    }

    /// Returns whether `write` was acknowledged before `by`, a write to the same key, started.
    pub(crate) fn is_later(&self, by: WriteId, write: WriteId) -> bool {
        let Some(by) = self.get(by) else { return false };
        let Some(write) = self.get(write) else {
            return false;
        };
        by.key == write.key
            && write
                .acknowledged
                .is_some_and(|number| number < by.earlier_acknowledgements)
    }

    pub(crate) fn mark_repeated(&mut self, request: RequestId) {
        self.repeated.insert(request);
    }

    pub fn is_repeated(&self, request: RequestId) -> bool {
        self.repeated.contains(&request)
    }

    /// Records that all attempts of `request` carry the write `id`.
    pub(crate) fn set_request(&mut self, id: WriteId, request: RequestId) {
        self.by_request.insert(request, id);
        if let Some(record) = self.writes.get_mut(&id) {
            record.request = Some(request);
        }
    }

    /// Returns the unique request ID of the write of `value`. Its client may have sent it under another
    /// write's ID.
    pub(crate) fn own_request(&self, sent: RequestId, value: &Value) -> RequestId {
        let Value::Data(bytes) = value else { return sent };
        self.of_value(bytes)
            .and_then(|write| self.get(write)?.request)
            .unwrap_or(sent)
    }

    pub(crate) fn own_request_of(&self, sent: RequestId, content: &WriteContent) -> RequestId {
        if let WriteContent::Value(value) = content {
            self.own_request(sent, value)
        } else {
            sent
        }
    }

    pub(crate) fn of_request(&self, request: RequestId) -> Option<WriteId> {
        self.by_request.get(&request).copied()
    }

    /// Returns the write that created `version`, identified by the ID in a plain value, or else by the
    /// request. A withdrawn attempt stands for no write, so a wrong withdrawal counts as a loss.
    pub(crate) fn of_version(&self, version: &Version) -> Option<WriteId> {
        match &version.value {
            _ if version.is_withdrawn() => None,
            Value::Data(bytes) if !self.is_unknown => self.of_value(bytes),
            _ => self.of_request(version.request),
        }
    }

    pub(crate) fn of_siblings(&self, siblings: &Siblings) -> impl Iterator<Item = WriteId> {
        siblings
            .versions()
            .iter()
            .filter_map(|version| self.of_version(version))
    }

    /// Returns whether the client of `by` had seen `write`, directly or transitively.
    pub(crate) fn has_seen(&self, by: WriteId, write: WriteId) -> bool {
        let Some(by) = self.get(by) else { return false };
        let Some(write) = self.get(write) else {
            return false;
        };
        by.key == write.key && by.place != write.place && by.known_writes.contains(write.place)
    }

    /// Returns whether the client of any other write had seen `write`.
    pub(crate) fn is_seen_by_a_writer(&self, write: WriteId) -> bool {
        let of_key = self.key_of(write).and_then(|key| self.writes_by_key.get(&key));
        of_key.is_some_and(|of_key| of_key.ids.iter().any(|by| self.has_seen(*by, write)))
    }

    /// Returns the index of the key of `write`.
    pub(crate) fn key_of(&self, write: WriteId) -> Option<KeyIndex> {
        self.get(write).map(|write| write.key)
    }

    /// Marks the changes for which `is_undone` returns `true` as unacknowledged.
    pub(super) fn undo_changes(&mut self, is_undone: impl Fn(RequestId) -> bool) {
        for (change, _) in &mut self.changes {
            if is_undone(change.request) {
                change.is_acked = false;
            }
        }
    }

    pub(crate) fn is_delete(&self, write: WriteId) -> bool {
        self.get(write).is_some_and(|write| write.deletes)
    }

    /// Returns the index of `write` among the writes of its key.
    pub fn place(&self, write: WriteId) -> Option<usize> {
        self.get(write).map(|write| write.place)
    }

    /// Returns the write at index `place` among the writes to the key of `other`.
    pub(crate) fn write_at(&self, other: WriteId, place: usize) -> Option<WriteId> {
        self.writes_by_key.get(&self.get(other)?.key)?.at(place)
    }

    /// Returns `writes` and everything that their clients had seen.
    pub(crate) fn known_to(&self, writes: impl Iterator<Item = WriteId>) -> WriteSet {
        let mut known = WriteSet::default();
        for write in writes.filter_map(|id| self.get(id)) {
            known.join(&write.known_writes);
        }
        known
    }

    /// Returns the writes that created `state`, and everything that their clients had seen.
    pub(crate) fn known_in(&self, state: &Siblings) -> WriteSet {
        self.known_to(self.of_siblings(state))
    }

    /// Returns whether `write` is in `writes`, which must belong to the same key.
    pub(crate) fn is_among(&self, write: WriteId, writes: &WriteSet) -> bool {
        self.place(write).is_some_and(|place| writes.contains(place))
    }

    fn get(&self, id: WriteId) -> Option<&WriteRecord> {
        self.writes.get(&id)
    }

    pub(crate) fn is_forgotten(&self, write: WriteId) -> bool {
        (1..=self.last_id).contains(&write.0) && self.get(write).is_none()
    }

    pub(crate) fn is_obsolete(&self, write: WriteId, obsolete: &Obsolete) -> bool {
        self.get(write).is_some_and(|record| {
            obsolete
                .floors
                .get(&record.key)
                .is_some_and(|floor| record.place < *floor)
        })
    }

    /// Discards the obsolete writes. `is_old` returns whether all nodes have finished with a request.
    pub(super) fn forget(&mut self, obsolete: &Obsolete, is_old: impl Fn(RequestId) -> bool) {
        for (key, floor) in &obsolete.floors {
            let of_key = self.writes_by_key.entry(*key).or_default();
            for id in of_key.ids.drain(..floor - of_key.first) {
                if let Some(write) = self.writes.remove(&id)
                    && let Some(request) = write.request
                {
                    self.by_request.remove(&request);
                }
            }

            of_key.first = *floor;
            of_key.acknowledged.forget_before(*floor);
            of_key.public.forget_before(*floor);
            for id in &of_key.ids {
                if let Some(write) = self.writes.get_mut(id) {
                    write.known_writes.forget_before(*floor);
                }
            }
        }

        self.repeated
            .retain(|request| !is_old(*request) || self.by_request.get(request).is_some());

        self.changes
            .retain(|(change, _)| !obsolete.changes.contains(&change.request));
        for (change, _) in &mut self.changes {
            if let Some(sum) = obsolete.sums.get(&change.request) {
                change.op = with_amount(&change.op, *sum);
            }
        }
    }
}

impl KeyWrites {
    fn at(&self, place: usize) -> Option<WriteId> {
        self.ids.get(place.checked_sub(self.first)?).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn knowledge_spreads_from_write_to_write_but_not_to_other_keys() {
        let mut truth = Truth::default();
        let elsewhere = truth.begin(KeyIndex::new(1), &BTreeSet::new(), false);
        let first = truth.begin(KeyIndex::FIRST, &BTreeSet::new(), false);
        let second = truth.begin(KeyIndex::FIRST, &[first].into(), false);
        let beside = truth.begin(KeyIndex::FIRST, &[first].into(), true);
        let last = truth.begin(KeyIndex::FIRST, &[second].into(), false);
        assert!(truth.has_seen(last, first) && truth.has_seen(last, second));
        assert!(!truth.has_seen(last, beside) && !truth.has_seen(last, last) && !truth.has_seen(first, last));
        assert!(!truth.has_seen(last, elsewhere));
        let known = truth.known_to([last].into_iter());
        let missing: Vec<_> = truth
            .known_to([last, beside].into_iter())
            .without(&known)
            .collect();
        assert_eq!(missing, [truth.place(beside).unwrap()]);
        assert_eq!(truth.write_at(last, missing[0]), Some(beside));
    }

    #[test]
    fn a_client_follows_its_own_acknowledged_writes() {
        let mut truth = Truth::default();
        let begin = |truth: &mut Truth, client| {
            let id = truth.begin(KeyIndex::FIRST, &BTreeSet::new(), false);
            truth.set_client(id, client);
            id
        };
        let [first, unanswered] = [0; 2].map(|client| begin(&mut truth, ClientIndex::new(client)));
        truth.mark_acknowledged(first);
        let [second, other] = [0, 1].map(|client| begin(&mut truth, ClientIndex::new(client)));
        assert!(truth.follows(second, first) && !truth.follows(unanswered, first));
        assert!(!truth.follows(second, unanswered) && !truth.follows(other, first));
        truth.mark_acknowledged(second);
        assert!(!truth.follows(first, second));
    }
}
