//! A replica's log, in two versions: as its process sees it, and as it would be after a power failure.
//!
//! `omnipaxos` treats every write as immediately durable, so the replica must hold back anything that depends
//! on a write until it is synced.

use std::cell::RefCell;
use std::rc::Rc;

use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::storage::{NoSnapshot, StopSign, Storage, StorageOp, StorageResult};

use super::store::Command;

/// A shared handle to a log. The node keeps one while its process is down.
#[derive(Clone, Debug, Default)]
pub struct Log(Rc<RefCell<Copies>>);

#[derive(Debug, Default)]
struct Copies {
    present: Acceptor,
    durable: Acceptor,
    /// The entries before this index have not changed since the last sync started.
    unchanged: usize,
    /// The sync in progress, which replaces the durable entries from the given index on.
    syncing: Option<(usize, Acceptor)>,
}

/// The persistent state of a Paxos acceptor.
#[derive(Clone, Debug, Default)]
struct Acceptor {
    entries: Vec<Command>,
    promise: Option<Ballot>,
    accepted_round: Option<Ballot>,
    /// The decided index. A replica can relearn it, so changing it needs no sync and does not count as a
    /// write.
    decided: usize,
    writes: u64,
}

impl Log {
    pub fn writes(&self) -> u64 {
        self.0.borrow().present.writes
    }

    pub fn synced_writes(&self) -> u64 {
        self.0.borrow().durable.writes
    }

    pub fn needs_sync(&self) -> bool {
        self.writes() > self.synced_writes()
    }

    /// Returns whether the first `entries` entries are durable, as accepted in `round`.
    pub fn has_synced(&self, round: Ballot, entries: usize) -> bool {
        let durable = &self.0.borrow().durable;
        durable.accepted_round == Some(round) && durable.entries.len() >= entries
    }

    pub fn begin_sync(&self) {
        let Copies {
            present,
            unchanged,
            syncing,
            ..
        } = &mut *self.0.borrow_mut();
        let batch = Acceptor {
            entries: present.entries[*unchanged..].to_vec(),
            ..*present
        };
        *syncing = Some((*unchanged, batch));
        *unchanged = present.entries.len();
    }

    pub fn end_sync(&self) {
        let Copies { durable, syncing, .. } = &mut *self.0.borrow_mut();
        let Some((from, mut batch)) = syncing.take() else {
            return;
        };

        let mut entries = std::mem::take(&mut durable.entries);
        entries.truncate(from);
        entries.append(&mut batch.entries);
        *durable = Acceptor { entries, ..batch };
    }

    pub fn sync_now(&self) {
        self.end_sync();
        self.begin_sync();
        self.end_sync();
    }

    pub fn lose_power(&self) {
        let Copies {
            present,
            durable,
            unchanged,
            syncing,
        } = &mut *self.0.borrow_mut();
        *present = durable.clone();
        *unchanged = durable.entries.len();
        *syncing = None;
    }

    /// Applies `ops`, and counts them as one write if they change anything that needs a sync.
    fn write(&self, ops: impl IntoIterator<Item = StorageOp<Command>>) -> StorageResult<()> {
        let Copies {
            present, unchanged, ..
        } = &mut *self.0.borrow_mut();

        let mut has_changed = false;
        for op in ops {
            has_changed |= match op {
                StorageOp::AppendOnPrefix(prefix, entries) => {
                    let is_change = prefix < present.entries.len() || !entries.is_empty();
                    *unchanged = prefix.min(*unchanged);
                    present.entries.splice(prefix.., entries);
                    is_change
                }
                StorageOp::SetPromise(ballot) => present.promise.replace(ballot) != Some(ballot),
                StorageOp::SetAcceptedRound(ballot) => present.accepted_round.replace(ballot) != Some(ballot),
                StorageOp::SetDecidedIndex(decided) => {
                    present.decided = decided;
                    false
                }
                other => return Err(format!("a simulated log does not support {other:?}").into()),
            };
        }

        if has_changed {
            present.writes += 1;
        }
        Ok(())
    }
}

/// Reconfiguration and log compaction are not supported.
impl Storage<Command> for Log {
    fn write_atomically(&mut self, ops: Vec<StorageOp<Command>>) -> StorageResult<()> {
        self.write(ops)
    }

    fn append_entry(&mut self, entry: Command) -> StorageResult<()> {
        self.append_entries(vec![entry])
    }

    fn append_entries(&mut self, entries: Vec<Command>) -> StorageResult<()> {
        self.append_on_prefix(self.get_log_len()?, entries)
    }

    fn append_on_prefix(&mut self, prefix: usize, entries: Vec<Command>) -> StorageResult<()> {
        self.write([StorageOp::AppendOnPrefix(prefix, entries)])
    }

    fn set_promise(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.write([StorageOp::SetPromise(ballot)])
    }

    fn set_decided_idx(&mut self, decided: usize) -> StorageResult<()> {
        self.write([StorageOp::SetDecidedIndex(decided)])
    }

    fn set_accepted_round(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.write([StorageOp::SetAcceptedRound(ballot)])
    }

    fn set_stopsign(&mut self, sign: Option<StopSign>) -> StorageResult<()> {
        self.write([StorageOp::SetStopsign(sign)])
    }

    fn trim(&mut self, index: usize) -> StorageResult<()> {
        self.write([StorageOp::Trim(index)])
    }

    fn set_compacted_idx(&mut self, index: usize) -> StorageResult<()> {
        self.write([StorageOp::SetCompactedIdx(index)])
    }

    fn set_snapshot(&mut self, snapshot: Option<NoSnapshot>) -> StorageResult<()> {
        self.write([StorageOp::SetSnapshot(snapshot)])
    }

    fn get_decided_idx(&self) -> StorageResult<usize> {
        Ok(self.0.borrow().present.decided)
    }

    fn get_accepted_round(&self) -> StorageResult<Option<Ballot>> {
        Ok(self.0.borrow().present.accepted_round)
    }

    fn get_promise(&self) -> StorageResult<Option<Ballot>> {
        Ok(self.0.borrow().present.promise)
    }

    fn get_entries(&self, from: usize, to: usize) -> StorageResult<Vec<Command>> {
        let entries = &self.0.borrow().present.entries;
        Ok(entries.get(from..to).unwrap_or_default().to_vec())
    }

    fn get_log_len(&self) -> StorageResult<usize> {
        Ok(self.0.borrow().present.entries.len())
    }

    fn get_suffix(&self, from: usize) -> StorageResult<Vec<Command>> {
        self.get_entries(from, self.get_log_len()?)
    }

    fn get_stopsign(&self) -> StorageResult<Option<StopSign>> {
        Ok(None)
    }

    fn get_compacted_idx(&self) -> StorageResult<usize> {
        Ok(0)
    }

    fn get_snapshot(&self) -> StorageResult<Option<NoSnapshot>> {
        Ok(None)
    }
}
