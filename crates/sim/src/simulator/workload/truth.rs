//! Records the ground truth: the writes that each writer had seen, whatever the clocks and versions of servers say.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cartwheel_check::WriteId;
use cartwheel_core::Key;
use cartwheel_core::id::RequestId;
use cartwheel_core::version::{Siblings, Value, Version};

use super::changes::Change;
use super::write_id;
use crate::simulator::lookup::Lookup;

/// All writes that clients have begun.
#[derive(Debug, Default)]
pub struct Truth {
    /// The writes are sorted by id. The ids count from 1.
    writes: Vec<WriteRecord>,
    by_request: Lookup<RequestId, WriteId>,
    writes_by_key: BTreeMap<usize, Vec<WriteId>>,
    /// The values come from real clients, so they contain no ids of writes.
    is_unknown: bool,
    /// The changes of data types, in the order in which they ended.
    changes: Vec<(Change, Key)>,
    /// The number of acknowledged writes of each client to each key.
    acknowledged: BTreeMap<(usize, usize), usize>,
    repeated: BTreeSet<RequestId>,
}

#[derive(Debug)]
struct WriteRecord {
    key: usize,
    /// The index of the write among the writes of its key.
    place: usize,
    /// The write itself, and everything that its client had seen, directly or through other writes.
    known_writes: WriteSet,
    deletes: bool,
    request: Option<RequestId>,
    client: usize,
    /// The number of acknowledged writes of the same client to the same key when this write began.
    follows: usize,
    /// The index of this write among the acknowledged ones of its client and key. It is `None` until the
    /// acknowledgement.
    acknowledged: Option<usize>,
}

/// A set of writes of one key. Each write is represented by its index among the writes of the key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WriteSet {
    /// The first words of the bit set. Most keys have so few writes that their sets need no allocation.
    first: [u64; WriteSet::FIRST_WORDS],
    rest: Vec<u64>,
}

impl WriteSet {
    const FIRST_WORDS: usize = 4;

    /// `place` comes from [`Truth::place`].
    pub fn insert(&mut self, place: usize) {
        let bit = 1 << (place % 64);
        let Some(word) = (place / 64).checked_sub(Self::FIRST_WORDS) else {
            self.first[place / 64] |= bit;
            return;
        };
        if self.rest.len() <= word {
            self.rest.resize(word + 1, 0);
        }
        self.rest[word] |= bit;
    }

    pub fn contains(&self, place: usize) -> bool {
        self.word(place / 64) >> (place % 64) & 1 == 1
    }

    /// `other` must belong to the same key.
    pub fn join(&mut self, other: &Self) {
        if self.rest.len() < other.rest.len() {
            self.rest.resize(other.rest.len(), 0);
        }
        self.first.iter_mut().zip(&other.first).for_each(|(word, more)| *word |= more);
        self.rest.iter_mut().zip(&other.rest).for_each(|(word, more)| *word |= more);
    }

    pub fn is_within(&self, other: &Self) -> bool {
        self.words().all(|(at, word)| word & !other.word(at) == 0)
    }

    pub fn without(&self, other: &Self) -> impl Iterator<Item = usize> {
        let left = self.words().map(|(at, word)| (at, word & !other.word(at))).filter(|(_, word)| *word != 0);
        left.flat_map(|(at, word)| {
            (0..64).filter(move |bit| word >> bit & 1 == 1).map(move |bit| at * 64 + bit)
        })
    }

    fn word(&self, at: usize) -> u64 {
        self.first.get(at).or_else(|| self.rest.get(at - Self::FIRST_WORDS)).copied().unwrap_or(0)
    }

    fn words(&self) -> impl Iterator<Item = (usize, u64)> {
        self.first.iter().chain(&self.rest).copied().enumerate()
    }
}

impl Truth {
    /// Creates a truth without any writes, for real clients, whose values may be anything.
    pub fn unknown() -> Self {
        Self { is_unknown: true, ..Self::default() }
    }

    pub fn of_value(&self, value: &Bytes) -> Option<WriteId> {
        if self.is_unknown { None } else { write_id(value) }
    }

    pub fn add_change(&mut self, change: Change, key: Key) {
        self.changes.push((change, key));
    }

    pub fn changes(&self) -> &[(Change, Key)] {
        &self.changes
    }

    /// Records a new write to `key`, whose client had seen `seen`. It returns the id of the write.
    pub fn begin(&mut self, key: usize, seen: &BTreeSet<WriteId>, deletes: bool) -> WriteId {
        let id = WriteId(self.writes.len() as u64 + 1);
        let of_key = self.writes_by_key.entry(key).or_default();
        let place = of_key.len();
        of_key.push(id);
        let mut known_writes = self.known_to(seen.iter().copied());
        known_writes.insert(place);
        let (request, client, follows, acknowledged) = (None, 0, 0, None);
        self.writes.push(WriteRecord {
            key,
            place,
            known_writes,
            deletes,
            request,
            client,
            follows,
            acknowledged,
        });
        id
    }

    pub fn set_client(&mut self, write: WriteId, client: usize) {
        let acknowledged = &self.acknowledged;
        if let Some(record) = Self::index(write).and_then(|at| self.writes.get_mut(at)) {
            record.client = client;
            record.follows = acknowledged.get(&(client, record.key)).copied().unwrap_or(0);
        }
    }

    pub fn mark_acknowledged(&mut self, write: WriteId) {
        if let Some(record) = Self::index(write).and_then(|at| self.writes.get_mut(at)) {
            let count = self.acknowledged.entry((record.client, record.key)).or_default();
            record.acknowledged = Some(*count);
            *count += 1;
        }
    }

    /// Returns whether one client made both writes, and `write` was acknowledged to it before it began `by`.
    pub fn follows(&self, by: WriteId, write: WriteId) -> bool {
        let (Some(by), Some(write)) = (self.get(by), self.get(write)) else { return false };
        let is_own = (by.client, by.key) == (write.client, write.key);
        is_own && write.acknowledged.is_some_and(|number| number < by.follows)
    }

    pub fn mark_repeated(&mut self, request: RequestId) {
        self.repeated.insert(request);
    }

    pub fn is_repeated(&self, request: RequestId) -> bool {
        self.repeated.contains(&request)
    }

    /// `request` carries the write `id` in all its attempts.
    pub fn set_request(&mut self, id: WriteId, request: RequestId) {
        self.by_request.insert(request, id);
        if let Some(record) = Self::index(id).and_then(|at| self.writes.get_mut(at)) {
            record.request = Some(request);
        }
    }

    /// Returns whether the client of `write` has sent it again after an attempt that may have been done.
    pub fn is_write_repeated(&self, write: WriteId) -> bool {
        self.get(write).and_then(|write| write.request).is_some_and(|request| self.is_repeated(request))
    }

    /// Returns the id that only the write of `value` has. Its client may have sent it under the id of another write.
    pub(crate) fn own_request(&self, sent: RequestId, value: &Value) -> RequestId {
        let Value::Data(bytes) = value else { return sent };
        self.of_value(bytes).and_then(|write| self.get(write)?.request).unwrap_or(sent)
    }

    pub fn of_request(&self, request: RequestId) -> Option<WriteId> {
        self.by_request.get(&request).copied()
    }

    /// Returns the write that made `version`: by the id in a plain value, or else by the request.
    pub fn of_version(&self, version: &Version) -> Option<WriteId> {
        match &version.value {
            Value::Data(bytes) => self.of_value(bytes),
            Value::Tombstone | Value::DataType(_) => self.of_request(version.request),
        }
    }

    pub fn of_siblings(&self, siblings: &Siblings) -> impl Iterator<Item = WriteId> {
        siblings.versions().iter().filter_map(|version| self.of_version(version))
    }

    /// This also counts what the client of `by` had seen through other writes.
    pub fn has_seen(&self, by: WriteId, write: WriteId) -> bool {
        let (Some(by), Some(write)) = (self.get(by), self.get(write)) else { return false };
        by.key == write.key && by.place != write.place && by.known_writes.contains(write.place)
    }

    /// Returns the index of the key of `write`.
    pub(crate) fn key_of(&self, write: WriteId) -> Option<usize> {
        self.get(write).map(|write| write.key)
    }

    /// The changes for which `is_undone` is true no longer count as acknowledged.
    pub(super) fn undo_changes(&mut self, is_undone: impl Fn(RequestId) -> bool) {
        self.changes.iter_mut().for_each(|(change, _)| change.is_acked &= !is_undone(change.request));
    }

    pub fn is_delete(&self, write: WriteId) -> bool {
        self.get(write).is_some_and(|write| write.deletes)
    }

    /// Returns the index of `write` among the writes of its key.
    pub fn place(&self, write: WriteId) -> Option<usize> {
        self.get(write).map(|write| write.place)
    }

    /// Returns the write with the index `place` among the writes of the key of `other`.
    pub fn write_at(&self, other: WriteId, place: usize) -> Option<WriteId> {
        self.writes_by_key.get(&self.get(other)?.key)?.get(place).copied()
    }

    /// Returns `writes` and everything that their clients had seen.
    pub fn known_to(&self, writes: impl Iterator<Item = WriteId>) -> WriteSet {
        let mut known = WriteSet::default();
        for write in writes.filter_map(|id| self.get(id)) {
            known.join(&write.known_writes);
        }
        known
    }

    /// Returns the writes that made `state`, and everything that their clients had seen.
    pub(crate) fn known_in(&self, state: &Siblings) -> WriteSet {
        self.known_to(self.of_siblings(state))
    }

    /// `write` and `writes` must have the same key.
    pub(crate) fn is_among(&self, write: WriteId, writes: &WriteSet) -> bool {
        self.place(write).is_some_and(|place| writes.contains(place))
    }

    fn get(&self, id: WriteId) -> Option<&WriteRecord> {
        self.writes.get(Self::index(id)?)
    }

    fn index(id: WriteId) -> Option<usize> {
        usize::try_from(id.0.checked_sub(1)?).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn knowledge_spreads_from_write_to_write_but_not_to_other_keys() {
        let mut truth = Truth::default();
        let elsewhere = truth.begin(1, &BTreeSet::new(), false);
        let first = truth.begin(0, &BTreeSet::new(), false);
        let second = truth.begin(0, &[first].into(), false);
        let beside = truth.begin(0, &[first].into(), true);
        let last = truth.begin(0, &[second].into(), false);
        assert!(truth.has_seen(last, first) && truth.has_seen(last, second));
        assert!(!truth.has_seen(last, beside) && !truth.has_seen(last, last) && !truth.has_seen(first, last));
        assert!(!truth.has_seen(last, elsewhere));
        let known = truth.known_to([last].into_iter());
        let missing: Vec<_> = truth.known_to([last, beside].into_iter()).without(&known).collect();
        assert_eq!(missing, [truth.place(beside).unwrap()]);
        assert_eq!(truth.write_at(last, missing[0]), Some(beside));
    }

    #[test]
    fn a_client_follows_its_own_acknowledged_writes() {
        let mut truth = Truth::default();
        let begin = |truth: &mut Truth, client| {
            let id = truth.begin(0, &BTreeSet::new(), false);
            truth.set_client(id, client);
            id
        };
        let [first, unanswered] = [0; 2].map(|client| begin(&mut truth, client));
        truth.mark_acknowledged(first);
        let [second, other] = [0, 1].map(|client| begin(&mut truth, client));
        assert!(truth.follows(second, first) && !truth.follows(unanswered, first));
        assert!(!truth.follows(second, unanswered) && !truth.follows(other, first));
        truth.mark_acknowledged(second);
        assert!(!truth.follows(first, second));
    }

    #[test]
    fn a_set_may_need_several_words() {
        let mut set = WriteSet::default();
        [0, 63, 64, 300].into_iter().for_each(|place| set.insert(place));
        assert!(set.contains(300) && !set.contains(299) && !set.contains(1_000));
        assert_eq!(set.without(&WriteSet::default()).collect::<Vec<_>>(), [0, 63, 64, 300]);
    }

    quickcheck::quickcheck! {
        fn a_write_set_behaves_like_a_set_of_numbers(a: Vec<u16>, b: Vec<u16>) -> bool {
            let [a, b] = [a, b].map(|places| places.iter().map(|place| usize::from(place % 600)).collect::<BTreeSet<_>>());
            let set = |places: &BTreeSet<usize>| {
                let mut set = WriteSet::default();
                places.iter().for_each(|place| set.insert(*place));
                set
            };
            let (ours, theirs, mut both) = (set(&a), set(&b), set(&a));
            both.join(&theirs);
            (0..700).all(|place| ours.contains(place) == a.contains(&place))
                && ours.without(&theirs).eq(a.difference(&b).copied())
                && (ours.is_within(&theirs), ours.is_within(&both)) == (a.is_subset(&b), true)
                && both == set(&(&a | &b))
        }
    }
}
