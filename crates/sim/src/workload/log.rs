//! The log of what clients send and receive, in the form that the checkers read.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Range, RangeInclusive};

use bytes::Bytes;
use cartwheel_check::{
    Attempt, Change, Failure, KeyHistory, KeyKind, Outcome, Read, Reading, Write, WriteId,
};
use cartwheel_core::Answer;
use cartwheel_core::datatype::{DataType, MergedValue, Op};
use cartwheel_core::id::{NodeId, RequestId};
use cartwheel_core::version::{Dot, Siblings, VersionVector};

use super::changes::{Effect, Path};
use super::keyspace::Keyspace;
use super::{Obsolete, Truth, changes};
use crate::scenario::KindSpec;
use crate::util::index::{ClientIndex, KeyIndex, NodeIndex};

#[derive(Debug)]
pub(crate) struct RequestLog {
    /// One history per key and entry of `fields`, or one per key for plain values.
    pub(super) histories: Vec<KeyHistory>,
    fields: Vec<(Path, KeyKind)>,
    /// The history index and ID of each client's pending write.
    pending: BTreeMap<ClientIndex, (usize, WriteId)>,
    /// The IDs of data type changes, for which the ground truth has none.
    pub(super) changes: BTreeMap<RequestId, WriteId>,
    changes_begun: u64,
    /// The write that assigned each register value.
    assignments: BTreeMap<Bytes, WriteId>,
    /// The dot in the response to each acknowledged add to a set.
    dots_of_adds: BTreeMap<WriteId, Dot>,
}

impl RequestLog {
    pub fn new(kind: &KindSpec, keyspace: &Keyspace) -> Self {
        let fields = if let KindSpec::DataTypes { of, .. } = kind {
            changes::fields(*of)
        } else {
            Vec::new()
        };

        let mut histories = Vec::new();
        for name in KeyIndex::all(keyspace.keys().len()).map(|key| keyspace.name(key)) {
            if fields.is_empty() {
                histories.push(KeyHistory::new(name, KeyKind::Siblings));
            }
            for (path, kind) in &fields {
                let field_name = [&[name], &path[..]].concat().join(".");
                let mut history = KeyHistory::new(field_name, kind.clone());
                history.map = (!path.is_empty()).then(|| name.into());
                history.removes_list_adds = true;
                histories.push(history);
            }
        }

        Self {
            histories,
            fields,
            pending: BTreeMap::new(),
            changes: BTreeMap::new(),
            changes_begun: 0,
            assignments: BTreeMap::new(),
            dots_of_adds: BTreeMap::new(),
        }
    }

    pub fn take_histories(&mut self) -> Vec<KeyHistory> {
        std::mem::take(&mut self.histories)
    }

    pub fn is_plain(&self, key: KeyIndex) -> bool {
        self.fields.is_empty() && self.histories[key.position()].kind == KeyKind::Siblings
    }

    fn histories_of(&self, key: KeyIndex) -> Range<usize> {
        let per_key = self.fields.len().max(1);
        let first = key.position() * per_key;
        first..first + per_key
    }

    pub fn is_written(&self, key: KeyIndex) -> bool {
        self.histories[self.histories_of(key)]
            .iter()
            .any(|history| !history.writes.is_empty())
    }

    /// Returns the writes of all keys, except the forgotten ones.
    pub fn writes(&self) -> impl Iterator<Item = &Write> {
        self.histories.iter().flat_map(|history| &history.writes)
    }

    /// Logs what the disks of the homes of a plain `key` hold at the end.
    pub fn add_stored(&mut self, truth: &Truth, key: KeyIndex, states: &[&Siblings]) {
        if self.is_plain(key) {
            let versions = states.iter().flat_map(|state| tagged_writes(truth, state));
            self.histories[key.position()].stored = Some(versions.collect());
        }
    }

    pub fn writes_during(&self, period: &RangeInclusive<u64>) -> impl Iterator<Item = WriteId> {
        self.writes()
            .filter(|write| write.overlaps(period))
            .map(|write| write.id)
    }

    /// Returns how many of `writes` were acknowledged, and are not forgotten yet.
    pub fn count_acknowledged(&self, writes: &BTreeSet<WriteId>) -> u64 {
        self.writes()
            .filter(|write| writes.contains(&write.id) && write.outcome() == Outcome::Acked)
            .count() as u64
    }

    pub fn change_of(&self, request: RequestId) -> Option<WriteId> {
        self.changes.get(&request).copied()
    }

    pub fn begin_write(&mut self, client: ClientIndex, history: usize, write: Write) {
        self.pending.insert(client, (history, write.id));
        self.histories[history].writes.push(Write {
            client: client.number(),
            attempts: Vec::with_capacity(1),
            ..write
        });
    }

    /// Logs a change. `read` is the response whose context it carries, and when the client received that.
    pub fn begin_change(
        &mut self,
        client: ClientIndex,
        key: KeyIndex,
        request: RequestId,
        op: &Op,
        read: Option<(&Answer, u64)>,
    ) {
        let Some(effect) = changes::effect(op) else { return };
        self.changes_begun += 1;
        let id = WriteId(self.changes_begun);
        self.changes.insert(request, id);

        let value = read.and_then(|(answer, _)| MergedValue::of_any(&answer.siblings));
        let mut seen = Vec::new();
        let (path, change) = match effect {
            Effect::Count(path, amount) => (path, Change::Increment(amount)),
            Effect::Add(path, element) => (path, Change::Add(text(&element))),
            Effect::Remove(path, element) => {
                let shown = value.iter().flat_map(|value| changes::elements(value, &path));
                let elements = shown.filter(|shown| element.as_ref().is_none_or(|element| element == *shown));
                let elements = elements.map(text).collect();
                let read_ns = read.map_or(0, |(_, at_ns)| at_ns);
                (path, Change::Remove { elements, read_ns })
            }
            Effect::Assign(path, assigned) => {
                seen.extend(value.and_then(|value| self.assignment(&value, &path)));
                self.assignments.insert(assigned, id);
                (path, Change::Put)
            }
        };

        let field = self
            .fields
            .iter()
            .position(|(of, _)| *of == path)
            .expect("the workload knows its fields");
        let history = key.position() * self.fields.len() + field;
        if let Change::Remove { elements, .. } = &change
            && let Some((answer, _)) = read
        {
            seen = self.covered_adds(history, elements, &answer.context().0);
        }
        self.begin_write(
            client,
            history,
            Write {
                id,
                change,
                seen,
                ..Write::default()
            },
        );
    }

    /// Returns the acknowledged adds of `elements` whose dots are in `context`.
    fn covered_adds(&self, history: usize, elements: &[String], context: &VersionVector) -> Vec<WriteId> {
        let is_covered = |write: &&Write| {
            matches!(&write.change, Change::Add(element) if elements.contains(element))
                && self
                    .dots_of_adds
                    .get(&write.id)
                    .is_some_and(|dot| context.contains(*dot))
        };
        let covered = self.histories[history].writes.iter().filter(is_covered);
        covered.map(|write| write.id).collect()
    }

    /// Logs how the pending write of `client` was acknowledged. Real nodes return no dot.
    pub fn note_answer(&mut self, client: ClientIndex, answer: &Answer) {
        let Some(&(history, id)) = self.pending.get(&client) else {
            return;
        };
        let history = &mut self.histories[history];
        let Some(write) = history.writes.iter_mut().rfind(|write| write.id == id) else {
            return;
        };

        write.acked_by = numbers(&answer.by);
        match (&write.change, answer.dot) {
            (Change::Add(_), Some(dot)) => _ = self.dots_of_adds.insert(id, dot),
            (Change::Add(_), None) => history.removes_list_adds = false,
            _ => {}
        }
    }

    /// Returns the write that assigned the register's value.
    fn assignment(&self, value: &DataType, path: &Path) -> Option<WriteId> {
        let assigned = changes::register_value(value, path)?;
        Some(
            self.assignments
                .get(&assigned)
                .copied()
                .unwrap_or(WriteId::UNKNOWN),
        )
    }

    /// Returns the history index and the pending write of `client`.
    pub fn pending_write(&self, client: ClientIndex) -> Option<(usize, &Write)> {
        let (history, id) = *self.pending.get(&client)?;
        let writes = &self.histories[history].writes;
        let write = writes.iter().rfind(|write| write.id == id)?;
        Some((history, write))
    }

    fn attempts(&mut self, client: ClientIndex) -> Option<&mut Vec<Attempt>> {
        let (history, id) = *self.pending.get(&client)?;
        let writes = &mut self.histories[history].writes;
        let write = writes.iter_mut().rfind(|write| write.id == id)?;
        Some(&mut write.attempts)
    }

    /// Logs the start of an attempt. This and the next three methods do nothing while `client` is reading.
    pub fn begin_attempt(&mut self, client: ClientIndex, node: NodeIndex, began_ns: u64) {
        let node = node.number();
        if let Some(attempts) = self.attempts(client) {
            attempts.push(Attempt {
                node,
                began_ns,
                ended_ns: u64::MAX,
                outcome: Outcome::Unknown,
                failure: None,
            });
        }
    }

    pub fn explain_attempt(&mut self, client: ClientIndex, failure: Failure) {
        if let Some(attempt) = self.attempts(client).and_then(|attempts| attempts.last_mut()) {
            attempt.failure = Some(Box::new(failure));
        }
    }

    pub fn end_attempt(&mut self, client: ClientIndex, ended_ns: u64, outcome: Outcome) {
        if let Some(attempt) = self.attempts(client).and_then(|attempts| attempts.last_mut()) {
            attempt.ended_ns = ended_ns;
            attempt.outcome = outcome;
        }
    }

    pub fn end_write(&mut self, client: ClientIndex) {
        self.pending.remove(&client);
    }

    /// Logs a read. Only plain values are recorded, because a stale value of a data type proves nothing.
    pub fn add_read(
        &mut self,
        truth: &Truth,
        key: KeyIndex,
        node: NodeIndex,
        ended_ns: u64,
        state: &Siblings,
    ) {
        if !self.is_plain(key) || state.is_empty() {
            return;
        }

        let reads = &mut self.histories[key.position()].reads;
        let value = versions(truth, state);
        if reads.last().is_none_or(|last| last.value != value) {
            reads.push(Read {
                node: node.number(),
                ended_ns,
                value,
            });
        }
    }

    pub fn add_final_read(
        &mut self,
        truth: &Truth,
        key: KeyIndex,
        node: NodeIndex,
        ended_ns: u64,
        state: &Siblings,
    ) {
        let node = node.number();
        for (history, value) in self.histories_of(key).zip(self.readings(truth, key, state)) {
            self.histories[history].final_reads.push(Read {
                node,
                ended_ns,
                value,
            });
        }
    }

    /// Returns copies of the histories of `key`, with `state` as their final read.
    pub fn histories_ending_with(
        &self,
        truth: &Truth,
        key: KeyIndex,
        ended_ns: u64,
        state: &Siblings,
    ) -> Vec<KeyHistory> {
        let first = self.histories_of(key).start;
        let readings = self.readings(truth, key, state);

        let mut histories = Vec::new();
        for (history, value) in self.histories[first..].iter().zip(readings) {
            let mut history = history.clone();
            history.final_reads.push(Read {
                node: 1,
                ended_ns,
                value,
            });
            histories.push(history);
        }
        histories
    }

    /// Returns the reading of `state` for each history of its key.
    pub fn readings(&self, truth: &Truth, key: KeyIndex, state: &Siblings) -> Vec<Reading> {
        if self.is_plain(key) {
            return vec![versions(truth, state)];
        }

        let value = MergedValue::of_any(state);
        let mut readings = Vec::with_capacity(self.fields.len());
        for (path, kind) in &self.fields {
            readings.push(match kind {
                KeyKind::Counter => {
                    let sum = value.as_ref().map(|value| changes::counter_value(value, path));
                    Reading::Sum(sum.unwrap_or(0))
                }
                KeyKind::Set => {
                    let elements = value.iter().flat_map(|value| changes::elements(value, path));
                    Reading::Elements(elements.map(text).collect())
                }
                _ => {
                    let write = value.iter().filter_map(|value| self.assignment(value, path));
                    Reading::Versions(write.map(|write| (write, 0)).collect())
                }
            });
        }
        readings
    }

    /// Returns the start time of the oldest attempt that the `Writable` checker needs to examine.
    pub fn first_failure_ns(&self) -> Option<u64> {
        let attempts = self.writes().flat_map(|write| &write.attempts);
        let is_open = |attempt: &&Attempt| attempt.failure.is_some() || attempt.ended_ns == u64::MAX;
        attempts.filter(is_open).map(|attempt| attempt.began_ns).min()
    }

    /// Discards obsolete entries, which `truth` must already have forgotten.
    pub fn forget(&mut self, truth: &Truth, obsolete: &Obsolete) {
        for key in obsolete.floors.keys() {
            let KeyHistory { writes, reads, .. } = &mut self.histories[key.position()];
            writes.retain(|write| !truth.is_forgotten(write.id));
            reads.retain_mut(|read| {
                let Reading::Versions(versions) = &mut read.value else {
                    return true;
                };
                versions.retain(|(write, _)| !truth.is_forgotten(*write));
                !versions.is_empty()
            });
        }

        if !obsolete.changes.is_empty() {
            self.forget_changes(obsolete);
        }
    }

    fn forget_changes(&mut self, obsolete: &Obsolete) {
        let mut forgotten = BTreeSet::new();
        for request in &obsolete.changes {
            if let Some(id) = self.changes.remove(request) {
                forgotten.insert(id);
            }
        }
        self.assignments.retain(|_, id| !forgotten.contains(id));
        self.dots_of_adds.retain(|id, _| !forgotten.contains(id));

        let sums: BTreeMap<WriteId, i64> = obsolete
            .sums
            .iter()
            .filter_map(|(request, sum)| Some((self.change_of(*request)?, *sum)))
            .collect();

        let remembered: BTreeSet<WriteId> = self.changes.values().copied().collect();
        for KeyHistory { writes, .. } in &mut self.histories {
            // Without its remove, an add would have to be in the set.
            let mut needed = latest_removes(writes);
            needed.extend(first_removes(writes, &remembered));
            writes.retain(|write| remembered.contains(&write.id) || needed.contains(&write.id));
            for write in writes {
                if let Some(sum) = sums.get(&write.id) {
                    write.change = Change::Increment(*sum);
                }
            }
        }
    }
}

/// Returns, for each element, the acknowledged remove whose read was the latest.
fn latest_removes(writes: &[Write]) -> BTreeSet<WriteId> {
    let mut last_reads: BTreeMap<&str, (u64, WriteId)> = BTreeMap::new();
    for write in writes.iter().filter(|write| write.outcome() == Outcome::Acked) {
        let Change::Remove { elements, read_ns } = &write.change else {
            continue;
        };
        for element in elements {
            let last = last_reads.entry(element).or_insert((*read_ns, write.id));
            *last = (*read_ns, write.id).max(*last);
        }
    }
    last_reads.into_values().map(|(_, id)| id).collect()
}

/// Returns, for each of the `adds`, the first acknowledged remove that lists it.
fn first_removes(writes: &[Write], adds: &BTreeSet<WriteId>) -> Vec<WriteId> {
    let mut first = BTreeMap::new();
    for write in writes.iter().filter(|write| write.outcome() == Outcome::Acked) {
        if let Change::Remove { .. } = write.change {
            for add in write.seen.iter().filter(|add| adds.contains(add)) {
                first.entry(*add).or_insert(write.id);
            }
        }
    }
    first.into_values().collect()
}

fn versions(truth: &Truth, state: &Siblings) -> Reading {
    Reading::Versions(tagged_writes(truth, state).collect())
}

fn tagged_writes(truth: &Truth, state: &Siblings) -> impl Iterator<Item = (WriteId, u64)> {
    state
        .versions()
        .iter()
        .filter_map(|version| Some((truth.of_version(version)?, tag(version.dot))))
}

pub(super) fn numbers(nodes: &[NodeId]) -> Vec<u32> {
    nodes
        .iter()
        .map(|node| NodeIndex::from_id(*node).number())
        .collect()
}

/// Returns a tag that, like the `ETag` of a real node, distinguishes versions and reveals nothing else.
fn tag(dot: Dot) -> u64 {
    let words = [
        dot.actor.node.0,
        dot.actor.store.0,
        dot.actor.boot,
        dot.actor.sequence,
        dot.counter,
    ];
    xxhash_rust::xxh3::xxh3_64(words.map(u64::to_le_bytes).as_flattened())
}

/// Returns a unique text for an element. Long padding is abbreviated to its length.
pub(crate) fn text(element: &Bytes) -> String {
    const PADDING_MIN: usize = 64;
    let content = element
        .iter()
        .rposition(|byte| *byte != 0)
        .map_or(0, |last| last + 1);
    match element.len() - content {
        zeros @ PADDING_MIN.. => format!("{}\\x00×{zeros}", element[..content].escape_ascii()),
        _ => element.escape_ascii().to_string(),
    }
}
