//! Defines the entries of a log, and the state machine that applies them.

use std::collections::BTreeMap;
use std::rc::Rc;

use cartwheel_check::WriteId;
use cartwheel_core::id::RequestId;
use cartwheel_core::version::Value;
use omnipaxos::storage::{Entry, NoSnapshot};

use crate::simulator::workload::Put;

#[derive(Clone, Debug)]
pub enum Command {
    Request(Rc<Request>),
    /// The run is over, and later entries change nothing.
    Seal,
}

impl Entry for Command {
    type Snapshot = NoSnapshot;
}

#[derive(Debug)]
pub struct Request {
    pub client: usize,
    /// All attempts have the same id, and a later request of the client has a higher one.
    pub id: RequestId,
    pub key: usize,
    pub group: usize,
    /// A get has none.
    pub put: Option<Put>,
}

#[derive(Debug)]
pub struct Record {
    /// The writes of a key are counted from 1.
    pub version: u64,
    pub write: WriteId,
    pub request: RequestId,
    pub value: Value,
}

#[derive(Clone, Debug)]
pub struct Outcome {
    /// The key has this record after the request.
    pub record: Option<Rc<Record>>,
    /// This is `false` for a get, and for a put that has met a conflict.
    pub has_written: bool,
}

#[derive(Debug, Default)]
pub struct Store {
    pub records: BTreeMap<usize, Rc<Record>>,
    /// The latest request of each client. A log can have a request many times, and only the first entry takes effect.
    sessions: BTreeMap<usize, (RequestId, Outcome)>,
    /// The judges read this list of all writes that have taken effect.
    pub effects: Vec<WriteId>,
    pub is_sealed: bool,
}

impl Store {
    pub fn apply(&mut self, command: &Command) {
        let Command::Request(request) = command else { return self.is_sealed = true };
        if self.is_sealed || self.sessions.get(&request.client).is_some_and(|(id, _)| *id >= request.id) {
            return;
        }
        let mut outcome = self.read(request.key);
        let (version, present) = outcome.record.as_ref().map_or((0, None), |it| (it.version, Some(it.write)));
        if let Some(put) = request.put.as_ref().filter(|put| put.condition.admits(present)) {
            let write = put.write;
            let value = put.value.clone();
            let record = Rc::new(Record { version: version + 1, write, request: request.id, value });
            self.records.insert(request.key, Rc::clone(&record));
            self.effects.push(write);
            outcome = Outcome { record: Some(record), has_written: true };
        }
        self.sessions.insert(request.client, (request.id, outcome));
    }

    pub fn read(&self, key: usize) -> Outcome {
        Outcome { record: self.records.get(&key).cloned(), has_written: false }
    }

    /// Returns `None` unless `request` is the latest one of its client that was applied.
    pub fn outcome_of(&self, request: &Request) -> Option<Outcome> {
        let (id, outcome) = self.sessions.get(&request.client)?;
        (*id == request.id).then(|| outcome.clone())
    }
}

impl Outcome {
    pub fn write(&self) -> Option<WriteId> {
        self.record.as_ref().map(|record| record.write)
    }

    pub fn version(&self) -> u64 {
        self.record.as_ref().map_or(0, |record| record.version)
    }
}
