//! The storage requests in flight: their tickets, and the operations waiting for them.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use crate::env::invariants::SCAN_ENTRIES_MAX;
use crate::env::overload::StoreQueue;
use crate::io::queued_values::{Charge, QueuedValues};
use crate::io::storage::Ticket;
use crate::model::deque_map::DequeMap;
use crate::model::id::{NodeId, OpId};
use crate::model::key::Key;
use crate::model::merkle_tree::{Leaf, TreeHash, TreeNode};
use crate::model::record::{LastHintAction, Update};
use crate::model::ring::{Partition, RingVersion};
use crate::model::time::Instant;
use crate::model::version::{Digest, Siblings, VersionVector};

/// The operation that is waiting for a storage request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Waiter {
    /// A get reads this node's copy.
    Get { op: OpId, began: CopyStatus },
    /// A put applies its write to this node's copy.
    Put(OpId),
    /// A put stores a hint for `home` on its coordinator.
    PutHint { op: OpId, home: NodeId },
    /// A peer reads this node's copy.
    Read {
        from: NodeId,
        op: OpId,
        key: Key,
        digest_reply_bytes_min: Option<u64>,
        began: CopyStatus,
    },
    /// A data type operation checks this node's copy.
    CopyCheck(OpId),
    /// A peer asks which versions this node's copy has.
    Dots { from: NodeId, op: OpId },
    /// The same, but the answer waits for a sync. `dots` is set once the store has reported the versions.
    DurableDots {
        from: NodeId,
        op: OpId,
        dots: Option<VersionVector>,
    },
    /// A peer writes to this node's copy. `conditional` is the state that it has sent for a conditional write.
    Write {
        from: NodeId,
        op: OpId,
        conditional: Option<Siblings>,
    },
    /// Hint delivery reads a page of keys that have a hint for `home`.
    HintScan { home: NodeId },
    /// Hint delivery deletes one hint.
    HintDelete { home: NodeId, delivered: Digest },
    /// An exchange loads hashes to compare.
    ExchangeHashes { op: OpId },
    /// An exchange lists the keys of some leaves.
    ExchangeKeys { op: OpId, leaves: Vec<Leaf> },
    /// An exchange reads a key that differs.
    ExchangeRead { op: OpId, key: Key },
    /// A peer that leads an exchange has sent its hashes to compare.
    AnswerHashes {
        from: NodeId,
        op: OpId,
        theirs: Vec<(TreeNode, TreeHash)>,
    },
    /// A peer that leads an exchange has sent its keys to compare.
    AnswerKeys {
        from: NodeId,
        op: OpId,
        theirs: Vec<(Key, Digest)>,
    },
    /// An exchange merges the peer's state into this node's copy.
    ExchangeMerge { op: OpId },
    /// A peer asks whether this node holds a state durably.
    Confirm { from: NodeId, op: OpId, digest: Digest },
    /// Handoff lists the non-empty partitions, to find those that belong to other nodes.
    HandoffSurvey,
    /// Handoff reads a page of a partition, to find keys that belong to other nodes.
    HandoffScan { partition: Partition },
    /// Handoff deletes a record that all homes hold.
    HandoffDrop,
    /// Hint delivery replaces a hint for `home` with hints for the new homes of the key.
    HintRedirect { home: NodeId },
    /// The deletion of a delivered hint whose record has changed.
    HintRelease { home: NodeId },
    /// A rescue reads a page of records or hints.
    RescueScan,
    /// A rescue deletes the reaped content of a data type, before it sends that.
    RescueDelete(OpId),
    /// A rescue checks whether it must send a whole record.
    RescueCheck(OpId),
    /// Reaping reads a page of tombstones.
    ReapScan,
    /// The reaper `from`, which may be this node, asks whether it may reap these keys.
    ReapAnswer {
        from: NodeId,
        op: OpId,
        keys: Vec<(Key, Digest)>,
    },
    /// Reaping deletes a tombstone.
    ReapDrop,
    /// The reaper gives a tombstone its retention timestamp, and may reap it only while the ring is still
    /// `ring`.
    ReapStamp { ring: RingVersion },
    /// Membership saves the cluster state.
    ClusterSaved,
    /// A damaged record is replaced with the state of the other homes.
    Rebuild,
    /// Nothing is waiting, as with a read repair of this node's own copy.
    Ignored,
    /// A listing, coordinated by this node or by a peer, scans this node's records.
    Listing(LocalScan),
    /// The check of a key with disputed index entries.
    IndexMatch(OpId),
    /// The sweeper reads a page of records with expired values.
    ExpiryScan,
    /// The sweeper replaces the expired values of a record.
    Expiry,
}

/// Whether this node may have lost a key, or missed a write to it. A read can return the record from any moment between its start and
/// its completion, so both matter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CopyStatus {
    Intact,
    /// See [`missed_writes`](crate::env::missed_writes).
    Behind,
    Recovering,
}

/// The storage requests in flight. Tickets increase, and the store completes requests roughly in that order,
/// so both queues remove entries near the front.
#[derive(Debug, Default)]
pub(crate) struct PendingStorage {
    last_ticket: u64,
    /// The requests that the store has not completed, ordered by ticket.
    waiting: DequeMap<Ticket, (Waiter, Option<WaitingUpdate>)>,
    /// The values in all waiting updates. They stay in memory until the store has applied the updates.
    values: QueuedValues,
    /// Updates that are applied but not yet synced, ordered by ticket.
    unsynced: VecDeque<(Ticket, UnsyncedUpdate)>,
    /// The number of updates in `waiting`.
    updates_waiting: usize,
    updates_issued: u64,
    /// The last time at which the store applied or synced an update, or had none to work on.
    progress_at: Instant,
    /// Single-key reads, which a store may serve concurrently with updates.
    pub reads: StoreQueue,
    pub updates: StoreQueue,
}

/// An update that the store has not applied yet.
#[derive(Clone, Debug, PartialEq, Eq)]
struct WaitingUpdate {
    hinted_homes: Vec<NodeId>,
    /// Whether the update may delete the record because this node is not its home.
    gives_record_away: bool,
    key: Key,
    charge: Charge,
}

/// An update that is visible to reads, but not durable yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UnsyncedUpdate {
    pub waiter: Waiter,
    /// The homes for which the update added hints.
    pub homes_added: Vec<NodeId>,
    /// The size of the key's values after the update, in bytes.
    pub bytes: u64,
    pub key: Key,
}

impl PendingStorage {
    pub fn new(wait_max: Option<Duration>) -> Self {
        Self {
            reads: StoreQueue::new(wait_max),
            updates: StoreQueue::new(wait_max),
            ..Self::default()
        }
    }

    /// Issues a ticket. `update` must be given if the request is an update.
    pub fn issue(&mut self, waiter: Waiter, update: Option<(&Key, &Update)>) -> Ticket {
        self.last_ticket += 1;
        let ticket = Ticket(self.last_ticket);

        let mut waiting_update = None;
        if let Some((key, update)) = update {
            waiting_update = Some(self.add_update(&waiter, key, update));
        }
        self.waiting.insert(ticket, (waiter, waiting_update));
        ticket
    }

    fn add_update(&mut self, waiter: &Waiter, key: &Key, update: &Update) -> WaitingUpdate {
        self.updates_waiting += 1;
        self.updates_issued += 1;
        let charge = match update {
            Update::Merge { siblings, .. } => self.values.add_state(siblings),
            _ => self.values.add_bytes(update.value_bytes()),
        };

        let gives_record_away = matches!(waiter, Waiter::HandoffDrop)
            || matches!(
                update,
                Update::DeleteHint {
                    settled: LastHintAction::DropRecord,
                    ..
                }
            );
        WaitingUpdate {
            key: key.clone(),
            charge,
            gives_record_away,
            hinted_homes: update.hinted_homes().to_vec(),
        }
    }

    /// Ends a request and returns its waiter, or `None` if the ticket is unknown or already completed.
    pub fn complete(&mut self, ticket: Ticket) -> Option<Waiter> {
        self.take(ticket).map(|(waiter, _)| waiter)
    }

    pub fn complete_update(&mut self, ticket: Ticket) -> Option<(Waiter, Key)> {
        let (waiter, key) = self.take(ticket)?;
        Some((waiter, key?))
    }

    fn take(&mut self, ticket: Ticket) -> Option<(Waiter, Option<Key>)> {
        let (waiter, update) = self.waiting.remove(&ticket)?;
        if let Some(update) = &update {
            self.values.remove(&update.charge);
            self.updates_waiting -= 1;
        }
        Some((waiter, update.map(|update| update.key)))
    }

    pub fn await_sync(&mut self, ticket: Ticket, update: UnsyncedUpdate) {
        let index = self.unsynced.partition_point(|(earlier, _)| *earlier < ticket);
        self.unsynced.insert(index, (ticket, update));
    }

    /// Removes and returns the next update that a sync up to the ticket `through` has made durable.
    pub fn next_synced(&mut self, through: Ticket) -> Option<UnsyncedUpdate> {
        self.unsynced
            .pop_front_if(|(ticket, _)| *ticket <= through)
            .map(|(_, update)| update)
    }

    /// Removes and returns all updates that are waiting for a sync. After a failed sync, they may or may not
    /// be durable.
    pub fn take_unsynced(&mut self) -> impl Iterator<Item = UnsyncedUpdate> + use<> {
        core::mem::take(&mut self.unsynced)
            .into_iter()
            .map(|(_, update)| update)
    }

    /// Returns whether an update of `key` may not be durable yet. A crash might then restore the older state.
    pub fn is_updating(&self, key: &Key) -> bool {
        // Stamping a tombstone and expiring a value add no version, so they do not count. If they did, a
        // timer that always fires together with the reaper's could keep the key from ever being reaped.
        let mut adding = self
            .waiting
            .values()
            .filter(|(waiter, _)| !matches!(waiter, Waiter::ReapStamp { .. } | Waiter::Expiry));
        adding.any(|(_, update)| update.as_ref().is_some_and(|update| update.key == *key))
            || self.unsynced.iter().any(|(_, update)| update.key == *key)
    }

    /// Returns the key of the last update that may not be durable yet.
    pub fn last_updated_key(&self) -> Option<&Key> {
        self.keys_waiting()
            .last()
            .or_else(|| self.unsynced.back().map(|(_, update)| &update.key))
    }

    fn waiting_updates(&self) -> impl Iterator<Item = &WaitingUpdate> {
        self.waiting.values().filter_map(|(_, update)| update.as_ref())
    }

    /// Returns the keys of all updates that reads may not see yet.
    pub fn keys_waiting(&self) -> impl Iterator<Item = &Key> {
        self.waiting_updates().map(|update| &update.key)
    }

    /// Returns the keys of the waiting updates that store a hint for `home`.
    pub fn keys_gaining_hints(&self, home: NodeId) -> impl Iterator<Item = &Key> {
        self.waiting_updates()
            .filter(move |update| update.hinted_homes.contains(&home))
            .map(|update| &update.key)
    }

    /// Returns the keys whose records the store is about to delete, because this node was not their home.
    pub fn keys_given_away(&self) -> impl Iterator<Item = &Key> {
        self.waiting_updates()
            .filter(|update| update.gives_record_away)
            .map(|update| &update.key)
    }

    pub fn last_ticket(&self) -> Ticket {
        Ticket(self.last_ticket)
    }

    pub fn updates_issued(&self) -> u64 {
        self.updates_issued
    }

    pub fn record_progress(&mut self, now: Instant) {
        self.progress_at = now;
    }

    /// Returns the time since which the store has neither applied nor synced an update, or `None` if it has
    /// none pending.
    pub fn busy_since(&self) -> Option<Instant> {
        (self.updates_waiting > 0 || !self.unsynced.is_empty()).then_some(self.progress_at)
    }

    pub fn in_flight(&self) -> usize {
        self.waiting.len() + self.unsynced.len()
    }

    /// Returns whether only periodic scans are pending. They change nothing. A caller that waited for them
    /// too might never find the store idle, because its timer may always fire together with theirs.
    pub fn has_only_routine_scans(&self) -> bool {
        self.waiters()
            .all(|waiter| matches!(waiter, Waiter::ReapScan | Waiter::ExpiryScan))
    }

    pub fn value_bytes(&self) -> u64 {
        self.values.bytes()
    }

    pub fn waiters(&self) -> impl Iterator<Item = &Waiter> {
        let unsynced = self.unsynced.iter().map(|(_, update)| &update.waiter);
        self.waiting.values().map(|(waiter, _)| waiter).chain(unsynced)
    }

    pub fn check_invariants(&self) {
        if self.in_flight() > SCAN_ENTRIES_MAX {
            return;
        }

        assert!(
            self.waiting.iter().is_sorted_by(|one, next| one.0 < next.0),
            "the storage requests are out of order"
        );
        assert_eq!(
            self.updates_waiting,
            self.waiting_updates().count(),
            "the count of waiting updates is wrong"
        );
        assert!(
            self.values
                .is_sum_of(self.waiting_updates().map(|update| &update.charge)),
            "the total size of waiting updates is wrong"
        );
        assert!(
            self.unsynced.iter().is_sorted_by(|one, next| one.0 < next.0),
            "the unsynced updates are out of order"
        );
    }
}

/// A scan of this node's records. `from` is the coordinator of the listing, and may be this node itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LocalScan {
    pub from: NodeId,
    pub op: OpId,
    pub n: u8,
    pub partitions: Arc<[Partition]>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machines::test_node::{data, state};
    use crate::model::version::Policy;

    #[test]
    fn values_count_until_the_store_has_applied_their_updates() {
        let mut pending = PendingStorage::default();
        let mut issue = |value_bytes| {
            let siblings = state(1, data(value_bytes));
            let update = Update::Merge {
                siblings,
                hint_home: None,
                policy: Policy::KeepSiblings,
                writer: None,
            };
            pending.issue(Waiter::Ignored, Some((&Key::new(b"b", b"k"), &update)))
        };
        let first = issue(10);
        let second = issue(5);
        assert_eq!(pending.value_bytes(), 15);
        pending.complete_update(first);
        pending.complete_update(first);
        assert_eq!(pending.value_bytes(), 5);
        pending.complete(second);
        assert_eq!(pending.value_bytes(), 0);
    }

    #[test]
    fn an_update_is_in_flight_until_it_is_durable() {
        let mut pending = PendingStorage::default();
        let key = Key::new(b"b", b"k");
        let ticket = pending.issue(Waiter::Ignored, Some((&key, &Update::Confirm)));
        assert!(pending.is_updating(&key));
        let (waiter, key) = pending.complete_update(ticket).expect("the request is pending");
        pending.await_sync(
            ticket,
            UnsyncedUpdate {
                waiter,
                homes_added: Vec::new(),
                bytes: 0,
                key: key.clone(),
            },
        );
        assert!(pending.is_updating(&key));
        assert!(pending.next_synced(ticket).is_some());
        assert!(!pending.is_updating(&key));
    }
}
