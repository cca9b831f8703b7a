//! Tracks which hints have come to stand for newer writes while they were being delivered.
//!
//! A record has one hint for each home, however many writes that home has missed. The state of a busy key
//! always changes during a delivery, so it does not show whether the hint is still needed.

use alloc::collections::{BTreeMap, BTreeSet};

use crate::env::pending_storage::PendingStorage;
use crate::io::storage::Ticket;
use crate::model::id::NodeId;
use crate::model::key::Key;
use crate::model::record::Update;
use crate::model::ring::Token;

/// A home that misses more writes during one page keeps the hints of all changed records.
const KEYS_MAX: usize = 1_024;

#[derive(Debug, Default)]
pub(crate) struct RenewedHints(BTreeMap<NodeId, Page>);

#[derive(Debug)]
struct Page {
    /// The last storage request before the scan.
    after: Ticket,
    /// The keys with an update that stores a hint, and that the scan may not have seen.
    renewed: BTreeSet<Token>,
}

impl RenewedHints {
    /// Call this before scanning the store for a page of the hints for `home`.
    pub fn on_scan(&mut self, home: NodeId, storage: &PendingStorage) {
        let renewed = storage.keys_gaining_hints(home).map(Key::token).collect();
        let after = storage.last_ticket();
        self.0.insert(home, Page { after, renewed });
    }

    pub fn on_pass_ended(&mut self, home: NodeId) {
        self.0.remove(&home);
    }

    pub fn on_update(&mut self, key: &Key, update: &Update) {
        for home in update.hinted_homes() {
            if let Some(page) = self.0.get_mut(home)
                && page.renewed.len() < KEYS_MAX
            {
                page.renewed.insert(key.token());
            }
        }
    }

    /// Returns whether the hint, which the request `ticket` has tried to delete, stands only for writes that
    /// its page contained.
    pub fn is_unchanged(&self, home: NodeId, key: &Key, ticket: Ticket) -> bool {
        self.0.get(&home).is_some_and(|page| {
            ticket > page.after && page.renewed.len() < KEYS_MAX && !page.renewed.contains(&key.token())
        })
    }
}
