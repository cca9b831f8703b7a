//! What a client writes after reading a key.

use cartwheel_check::WriteId;
use cartwheel_core::Answer;
use cartwheel_core::version::Value;

use super::client::{Edit, KeyView, PendingWrite};
use super::clients::Clients;
use super::value::{Items, encode};
use crate::scenario::{KindSpec, Probability, VALUE_BYTES_MAX, VisitAction};
use crate::util::index::{ClientIndex, KeyIndex};

/// The number of items at which a client checks out its cart, which removes them all.
const ITEMS_MAX: usize = 32;

impl Clients {
    /// Remembers the state of a key that `client` has seen, for later updates without a read. Only YCSB and
    /// request files need this. With a request file, all clients share what they have seen.
    pub(super) fn remember(&mut self, client: ClientIndex, key: KeyIndex, shown: &Answer) {
        if self.spec.has_request_file() {
            self.shared_views.insert(key, self.view(shown));
        } else if matches!(self.spec.kind, KindSpec::Ycsb { .. }) {
            let seen = self.view(shown);
            self.clients[client].memory.insert(key, seen);
        }
    }

    pub(super) fn recall(&self, client: ClientIndex, key: KeyIndex) -> KeyView {
        let views = if self.spec.has_request_file() {
            &self.shared_views
        } else {
            &self.clients[client].memory
        };
        views.get(&key).cloned().unwrap_or_default()
    }

    fn view(&self, shown: &Answer) -> KeyView {
        KeyView {
            context: shown.context(),
            writes: self.truth.of_siblings(&shown.siblings).collect(),
        }
    }

    /// Deletes the key, or merges the versions that were read and modifies the result.
    pub(super) fn decide(&mut self, client: ClientIndex, key: KeyIndex, read: &Answer) -> PendingWrite {
        let seen = self.view(read);
        let planned = self.clients[client]
            .plan
            .as_ref()
            .map_or(VisitAction::Add, |plan| plan.does);
        let drawn = match self.spec.kind {
            // Sample this even if the scenario lists the action.
            KindSpec::Cart { .. } if self.clients[client].stream.happens(self.spec.delete.chance()) => {
                VisitAction::Delete
            }
            KindSpec::Cart { .. } => VisitAction::Add,
            _ => planned,
        };

        if self.choose_action(client, drawn) == VisitAction::Delete {
            return self.delete(client, key, seen);
        }
        self.write_items(client, key, seen, Items::of(&read.siblings))
    }

    pub(super) fn delete(&mut self, client: ClientIndex, key: KeyIndex, seen: KeyView) -> PendingWrite {
        let id = self.truth.begin(key, &seen.writes, true);
        self.truth.set_client(id, client);
        let what = format!("deletes the {}", self.spec.kind.noun());
        PendingWrite {
            id,
            value: Value::Tombstone,
            seen,
            edit: Edit::Delete,
            what,
        }
    }

    /// Returns the size in bytes to which the value of the current visit is padded.
    fn choose_size(&self, client: ClientIndex) -> u32 {
        if let Some(size) = self.clients[client].size {
            return size;
        }
        let Some(median) = self.spec.value_bytes else {
            return 0;
        };

        let sigma = self.spec.value_bytes_sigma.unwrap_or(0.0);
        let size = self.draws_of_visit(client, 0).log_normal(median.into(), sigma);
        size.min(VALUE_BYTES_MAX.into()) as u32
    }

    pub(super) fn write_items(
        &mut self,
        client: ClientIndex,
        key: KeyIndex,
        seen: KeyView,
        mut items: Items,
    ) -> PendingWrite {
        let id = self.truth.begin(key, &seen.writes, false);
        self.truth.set_client(id, client);

        let (edit, what) = match self.spec.kind {
            KindSpec::Cart { remove, .. } => self.change_cart(client, remove, &mut items, id.0),
            _ => self.spec.kind.change(&mut items, id),
        };
        PendingWrite {
            id,
            value: encode(id, &items, self.choose_size(client)),
            seen,
            edit,
            what,
        }
    }

    /// Adds the item `new` to the cart, or removes an item. Returns the edit, and a description for the
    /// report.
    fn change_cart(
        &mut self,
        client: ClientIndex,
        remove: Probability,
        items: &mut Items,
        new: u64,
    ) -> (Edit, String) {
        let drawn = if self.clients[client].stream.happens(remove.chance()) {
            VisitAction::Remove
        } else {
            VisitAction::Add
        };
        let removes = self.choose_action(client, drawn) == VisitAction::Remove;

        if items.len() >= ITEMS_MAX {
            let count = items.len();
            items.clear();
            return (Edit::Clear, format!("checks out {count} items"));
        }

        let drawn = self.clients[client].stream.index(items.len().max(1));
        match items.nth(self.choose_item(client, drawn)) {
            Some(item) if removes => {
                items.remove(item);
                self.statistics.on_removal(WriteId(new), item);
                (Edit::Remove(item), format!("removes item {item}"))
            }
            _ => {
                items.insert(new);
                (Edit::Add, format!("adds item {new}"))
            }
        }
    }
}
