//! The transcript: every client request with its response, in order. It grows with the run, so it is kept
//! only on demand.
//!
//! Both designs, and runs on real nodes, write it in the same way. It is checked for linearizability, and
//! exported for Jepsen.

mod jepsen;
mod registers;

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_check::{Change, Outcome, Reading, WriteId};
use cartwheel_core::id::RequestId;
use cartwheel_core::version::{Siblings, Value};

use super::client::{Action, Edit};
use super::value::Items;
use super::{Clients, PutCondition};
use crate::scenario::KindSpec;
use crate::util::index::{ClientIndex, KeyIndex};

/// The requests of a run, each from its first attempt to its last response, and the final reads.
#[derive(Clone, Debug, Default)]
pub struct Transcript {
    entries: Vec<Entry>,
    /// The index of each client's pending entry.
    pending: BTreeMap<ClientIndex, usize>,
    deletes: BTreeSet<WriteId>,
    latest: Moment,
    clients: usize,
    /// One name per field of a map, and one for any other key.
    names: Vec<String>,
    names_per_key: usize,
    /// Whether values are sets of items, as for carts and counters.
    has_items: bool,
    /// Whether the contents of values are kept too. The linearizability check needs only their writes.
    has_contents: bool,
}

/// One request with its response.
#[derive(Clone, Debug)]
struct Entry {
    /// `None` for a final read.
    client: Option<ClientIndex>,
    request: RequestId,
    key: KeyIndex,
    operation: Operation,
    began: Moment,
    end: Option<(Moment, Outcome)>,
    /// The value that a get returned, or that a compare-and-set conflicted with.
    found: Option<Found>,
}

#[derive(Clone, Debug)]
enum Operation {
    Read,
    Write {
        id: WriteId,
        edit: Edit,
        condition: PutCondition,
    },
    Change {
        field: usize,
        id: WriteId,
        change: Change,
    },
}

#[derive(Clone, Debug, Default)]
struct Found {
    versions: Vec<FoundVersion>,
    /// Whether some version comes from a write that the run has forgotten.
    is_incomplete: bool,
    items: Items,
    /// The value of each field of a data type.
    fields: Vec<Reading>,
}

#[derive(Clone, Copy, Debug)]
struct FoundVersion {
    write: WriteId,
    is_delete: bool,
}

/// A point in the transcript. Several can have the same time, but not the same number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Moment {
    number: u64,
    ns: u64,
}

impl Transcript {
    /// Returns the key, ID and outcome of each plain write.
    pub(crate) fn writes(&self) -> impl Iterator<Item = (KeyIndex, WriteId, Outcome)> {
        self.entries.iter().filter_map(|entry| match entry.operation {
            Operation::Write { id, .. } => Some((entry.key, id, entry.outcome())),
            _ => None,
        })
    }

    /// Returns the next moment, never going back in time. A real client can be late for a visit, which then
    /// counts from when it was due.
    fn next_moment(&mut self, now_ns: u64) -> Moment {
        self.latest = Moment {
            number: self.latest.number + 1,
            ns: self.latest.ns.max(now_ns),
        };
        self.latest
    }
}

impl Entry {
    fn outcome(&self) -> Outcome {
        self.end.map_or(Outcome::Unknown, |(_, outcome)| outcome)
    }
}

impl Clients {
    /// Starts a transcript. It can be exported only if `has_contents` is set.
    pub fn keep_transcript(&mut self, has_contents: bool) {
        let names: Vec<String> = self
            .log
            .histories
            .iter()
            .map(|history| history.name.clone())
            .collect();
        self.transcript = Some(Box::new(Transcript {
            clients: self.clients(),
            names_per_key: names.len() / self.keys().len().max(1),
            names,
            has_items: matches!(self.spec.kind, KindSpec::Cart { .. } | KindSpec::Counters { .. }),
            has_contents,
            ..Transcript::default()
        }));
    }

    pub fn transcript(&self) -> Option<&Transcript> {
        self.transcript.as_deref()
    }

    /// Adds the pending request of `client`.
    pub(super) fn transcribe_request(&mut self, client: ClientIndex, now_ns: u64) {
        let Some(mut transcript) = self.transcript.take() else {
            return;
        };

        let pending = self.clients[client]
            .pending
            .as_ref()
            .expect("the client has a pending request");
        let operation = match &pending.action {
            Action::Reading { .. } => Some(Operation::Read),
            Action::Writing(write) => {
                if write.edit == Edit::Delete {
                    transcript.deletes.insert(write.id);
                }
                Some(Operation::Write {
                    id: write.id,
                    edit: write.edit,
                    condition: self.condition(client, write),
                })
            }
            Action::Changing { .. } => {
                self.log
                    .pending_write(client)
                    .map(|(history, write)| Operation::Change {
                        field: history % transcript.names_per_key,
                        id: write.id,
                        change: write.change.clone(),
                    })
            }
        };

        if let Some(operation) = operation {
            let began = transcript.next_moment(now_ns);
            transcript.clients = self.clients();
            transcript.pending.insert(client, transcript.entries.len());
            transcript.entries.push(Entry {
                client: Some(client),
                request: pending.request,
                key: pending.key,
                operation,
                began,
                end: None,
                found: None,
            });
        }
        self.transcript = Some(transcript);
    }

    /// Ends the pending entry of `client`. `state` is what it read, or what its write conflicted with.
    pub(super) fn transcribe_response(
        &mut self,
        client: ClientIndex,
        now_ns: u64,
        outcome: Outcome,
        state: Option<&Siblings>,
    ) {
        let Some(mut transcript) = self.transcript.take() else {
            return;
        };
        if let Some(index) = transcript.pending.remove(&client) {
            let found = state.map(|state| self.found(&transcript, transcript.entries[index].key, state));
            transcript.entries[index].end = Some((transcript.next_moment(now_ns), outcome));
            transcript.entries[index].found = found;
        }
        self.transcript = Some(transcript);
    }

    pub(crate) fn transcribe_final_read(&mut self, key: KeyIndex, now_ns: u64, state: &Siblings) {
        let Some(mut transcript) = self.transcript.take() else {
            return;
        };

        let entry = Entry {
            client: None,
            request: RequestId(0),
            key,
            operation: Operation::Read,
            began: transcript.next_moment(now_ns),
            end: Some((transcript.next_moment(now_ns), Outcome::Acked)),
            found: Some(self.found(&transcript, key, state)),
        };
        transcript.entries.push(entry);
        self.transcript = Some(transcript);
    }

    fn found(&self, transcript: &Transcript, key: KeyIndex, state: &Siblings) -> Found {
        if matches!(self.spec.kind, KindSpec::DataTypes { .. }) {
            return Found {
                fields: self.log.readings(&self.truth, key, state),
                ..Found::default()
            };
        }

        let mut versions = Vec::new();
        for version in state.versions() {
            if let Some(write) = self.truth.of_version(version) {
                let is_delete = version.value == Value::Tombstone;
                versions.push(FoundVersion { write, is_delete });
            }
        }

        Found {
            is_incomplete: versions.len() < state.versions().len(),
            versions,
            items: if transcript.has_items && transcript.has_contents {
                Items::of(state)
            } else {
                Items::default()
            },
            fields: Vec::new(),
        }
    }
}
