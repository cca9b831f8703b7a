//! Log entries, and the state machine that applies them.

use std::collections::BTreeMap;
use std::rc::Rc;

use cartwheel_check::WriteId;
use cartwheel_core::id::RequestId;
use cartwheel_core::version::Value;
use omnipaxos::storage::{Entry, NoSnapshot};

use crate::util::index::{ClientIndex, KeyIndex};
use crate::workload::Put;

#[derive(Clone, Debug)]
pub enum Command {
    Request(Rc<Request>),
    /// Marks the end of the run. Later entries have no effect.
    Seal,
}

impl Entry for Command {
    type Snapshot = NoSnapshot;
}

#[derive(Debug)]
pub struct Request {
    pub client: ClientIndex,
    /// The same for all attempts, and higher for each later request of the client.
    pub id: RequestId,
    pub key: KeyIndex,
    pub group: usize,
    /// `None` for a get.
    pub put: Option<Put>,
}

#[derive(Debug)]
pub struct Record {
    /// The number of this write among those to its key, starting at 1.
    pub version: u64,
    pub write: WriteId,
    pub request: RequestId,
    pub value: Value,
}

#[derive(Clone, Debug)]
pub struct Outcome {
    /// The key's record after the request.
    pub record: Option<Rc<Record>>,
    /// `false` for a get, and for a put that encountered a conflict.
    pub has_written: bool,
}

#[derive(Debug, Default)]
pub struct Store {
    pub records: BTreeMap<KeyIndex, Rc<Record>>,
    /// The latest request of each client. A request can appear in the log several times, but only its first
    /// entry takes effect.
    sessions: BTreeMap<ClientIndex, (RequestId, Outcome)>,
    /// All writes that have taken effect, for the checkers.
    pub effects: Vec<WriteId>,
    pub is_sealed: bool,
}

impl Store {
    pub fn apply(&mut self, command: &Command) {
        let Command::Request(request) = command else {
            self.is_sealed = true;
            return;
        };
        let session = self.sessions.get(&request.client);
        let is_stale = session.is_some_and(|(latest, _)| *latest >= request.id);
        if self.is_sealed || is_stale {
            return;
        }

        let mut outcome = self.read(request.key);
        if let Some(put) = &request.put
            && put.condition.admits(outcome.write())
        {
            let write = put.write;
            let record = Rc::new(Record {
                version: outcome.version() + 1,
                write,
                request: request.id,
                value: put.value.clone(),
            });
            self.records.insert(request.key, Rc::clone(&record));
            self.effects.push(write);
            outcome = Outcome {
                record: Some(record),
                has_written: true,
            };
        }
        self.sessions.insert(request.client, (request.id, outcome));
    }

    pub fn read(&self, key: KeyIndex) -> Outcome {
        Outcome {
            record: self.records.get(&key).cloned(),
            has_written: false,
        }
    }

    /// Returns the outcome of `request`, or `None` unless it is its client's last applied request.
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
