//! The storage requests in flight: their tickets, and the operations waiting for them.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

use crate::env::invariants::SCAN_ENTRIES_MAX;
use crate::env::overload::StoreQueue;
use crate::env::waiters::{UpdateWaiter, Waiter};
use crate::io::queued_values::{Charge, QueuedValues};
use crate::io::storage::Ticket;
use crate::model::deque_map::DequeMap;
use crate::model::id::NodeId;
use crate::model::key::Key;
use crate::model::record::{LastHintAction, Update};
use crate::model::time::Instant;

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
    pub waiter: UpdateWaiter,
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

        let gives_record_away = *waiter == Waiter::Update(UpdateWaiter::HandoffDrop)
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

    pub fn complete_update(&mut self, ticket: Ticket) -> Option<(UpdateWaiter, Key)> {
        match self.take(ticket)? {
            (Waiter::Update(waiter), Some(key)) => Some((waiter, key)),
            _ => None,
        }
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
        let mut adding = self.waiting.values().filter(|(waiter, _)| {
            !matches!(
                waiter,
                Waiter::Update(UpdateWaiter::ReapStamp(_) | UpdateWaiter::Expiry)
            )
        });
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
        self.unsynced.is_empty()
            && self
                .waiters()
                .all(|waiter| matches!(waiter, Waiter::ReapScan | Waiter::ExpiryScan))
    }

    pub fn value_bytes(&self) -> u64 {
        self.values.bytes()
    }

    /// Returns what waits for the store to complete a request.
    pub fn waiters(&self) -> impl Iterator<Item = &Waiter> {
        self.waiting.values().map(|(waiter, _)| waiter)
    }

    /// Returns what waits for an update to be applied or synced.
    pub fn update_waiters(&self) -> impl Iterator<Item = &UpdateWaiter> {
        let unapplied = self.waiters().filter_map(|waiter| match waiter {
            Waiter::Update(waiter) => Some(waiter),
            _ => None,
        });
        unapplied.chain(self.unsynced.iter().map(|(_, update)| &update.waiter))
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
            pending.issue(
                Waiter::Update(UpdateWaiter::Ignored),
                Some((&Key::new(b"b", b"k"), &update)),
            )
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
        let ticket = pending.issue(
            Waiter::Update(UpdateWaiter::Ignored),
            Some((&key, &Update::Confirm)),
        );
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
