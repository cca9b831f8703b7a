//! Reconstruction of a key's state on one node from a recording. A recording contains only what the store and
//! the core exchanged, not the stored records.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_core::id::{NodeId, StoreId};
use cartwheel_core::replica::LastHintAction;
use cartwheel_core::storage::{StorageCompletion, StorageOp, StorageRequest, Ticket};
use cartwheel_core::version::{Dot, Siblings};
use cartwheel_core::{Event, Input, Key, Output, Update};

pub struct RecordedKey {
    key: Key,
    /// The store of the last boot.
    store: Option<StoreId>,
    /// The last recorded state, or `None` if the recording contains none.
    pub siblings: Option<Siblings>,
    /// The ticket of the last update, if this update is not durable yet.
    unsynced: Option<Ticket>,
    /// Whether the last update was not durable when the node stopped. The next read shows whether it
    /// survived.
    is_doubtful: bool,
    /// The last dot that this node has assigned to the key.
    pub last_dot: Option<Dot>,
    /// The homes for which this node stores a hint.
    pub hinted_homes: BTreeSet<NodeId>,
    pending: BTreeMap<Ticket, PendingOp>,
}

enum PendingOp {
    Read,
    Update(Update),
}

pub struct ChosenKey<'a> {
    pub key: &'a Key,
    pub nodes: BTreeMap<NodeId, &'a RecordedKey>,
}

/// The signs that a key exists, from the weakest to the strongest.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Evidence {
    Unseen,
    SeenEmpty,
    HasVersions,
}

/// Returns whichever of `keys` the recordings contain, with its state on each node. Falls back to the last
/// key, which has a bucket type. Returns `None` if `keys` is empty.
pub fn choose<'a>(
    keys: &'a [Key],
    recorded: &'a BTreeMap<NodeId, Vec<RecordedKey>>,
) -> Option<ChosenKey<'a>> {
    let index = (0..keys.len()).max_by_key(|&index| {
        let evidence = recorded.values().map(|states| states[index].evidence());
        evidence.max().unwrap_or(Evidence::Unseen)
    })?;

    let nodes = recorded.iter().map(|(node, states)| (*node, &states[index]));
    Some(ChosenKey {
        key: &keys[index],
        nodes: nodes.collect(),
    })
}

impl RecordedKey {
    pub fn new(key: Key) -> Self {
        Self {
            key,
            store: None,
            siblings: None,
            unsynced: None,
            is_doubtful: false,
            last_dot: None,
            hinted_homes: BTreeSet::new(),
            pending: BTreeMap::new(),
        }
    }

    fn evidence(&self) -> Evidence {
        match &self.siblings {
            None => Evidence::Unseen,
            Some(siblings) if siblings.is_empty() => Evidence::SeenEmpty,
            Some(_) => Evidence::HasVersions,
        }
    }

    /// Prepares for the next boot. The pending operations will never complete, and a new store contains
    /// nothing yet.
    pub fn on_start(&mut self, store: StoreId) {
        let previous_store = self.store.replace(store);
        if previous_store != Some(store) {
            self.forget();
        }
        self.pending.clear();

        // An update that was never synced may or may not have survived the restart.
        self.is_doubtful |= self.unsynced.is_some();
        self.unsynced = None;
    }

    /// Forgets the key's state, which may have changed unseen.
    pub fn forget(&mut self) {
        *self = Self {
            store: self.store,
            ..Self::new(self.key.clone())
        };
    }

    pub fn is_durable(&self) -> bool {
        self.unsynced.is_none() && !self.is_doubtful
    }

    pub fn pending_ops(&self) -> Vec<String> {
        let describe = |op: &PendingOp| match op {
            PendingOp::Read => "to read it".to_owned(),
            PendingOp::Update(update) => format!("to {}", update.verb()),
        };
        self.pending.values().map(describe).collect()
    }

    pub fn on_output(&mut self, output: &Output) {
        match output {
            Output::Storage(StorageRequest {
                ticket,
                op: StorageOp::Read { key },
            }) if *key == self.key => {
                self.pending.insert(*ticket, PendingOp::Read);
            }
            Output::Storage(StorageRequest {
                ticket,
                op: StorageOp::Apply { key, update },
            }) if *key == self.key => {
                self.pending.insert(*ticket, PendingOp::Update(update.clone()));
            }
            Output::Event(Event::HintStored { home, key }) if *key == self.key => {
                self.hinted_homes.insert(*home);
            }
            Output::Event(Event::HintDelivered { home, key } | Event::HintRedirected { home, key })
                if *key == self.key =>
            {
                self.hinted_homes.remove(home);
            }
            _ => {}
        }
    }

    pub fn on_input(&mut self, input: &Input) {
        let Input::Storage(completion) = input else { return };
        match completion {
            StorageCompletion::Read { ticket, result } => {
                if let Some(PendingOp::Read) = self.pending.remove(ticket)
                    && let Ok(siblings) = result
                {
                    self.on_read(siblings);
                }
            }
            StorageCompletion::Applied { ticket, result } => {
                if let Some(PendingOp::Update(update)) = self.pending.remove(ticket)
                    && let Ok(Ok(change)) = result
                {
                    self.last_dot = change.dot.or(self.last_dot);
                    let is_deleted = self.deletes_record(&update);
                    self.siblings = Some(if is_deleted {
                        Siblings::default()
                    } else {
                        change.siblings.clone()
                    });
                    self.unsynced = Some(*ticket);
                    self.is_doubtful = false;
                }
            }
            StorageCompletion::Hints {
                result: Ok(records), ..
            } => self.on_records(records),
            StorageCompletion::Page { result: Ok(page), .. } => self.on_records(&page.records),
            StorageCompletion::Synced { through } => {
                self.unsynced = self.unsynced.filter(|ticket| ticket > through);
            }
            _ => {}
        }
    }

    fn on_records(&mut self, records: &[(Key, Siblings)]) {
        if let Some((_, siblings)) = records.iter().find(|(key, _)| *key == self.key) {
            self.on_read(siblings);
        }
    }

    fn on_read(&mut self, siblings: &Siblings) {
        self.siblings = Some(siblings.clone());
        self.is_doubtful = false;
    }

    fn deletes_record(&self, update: &Update) -> bool {
        match update {
            Update::Drop { .. } => true,
            Update::DeleteHint {
                home,
                settled: LastHintAction::DropRecord,
                ..
            } => self.hinted_homes.iter().all(|hinted| hinted == home),
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use cartwheel_core::Change;
    use cartwheel_core::id::RequestId;
    use cartwheel_core::time::WallTime;
    use cartwheel_core::version::{Actor, Expiry, Policy, Value, Version, VersionVector};

    use super::*;

    fn one_version() -> Siblings {
        let actor = Actor {
            node: NodeId(1),
            store: StoreId(1),
            boot: 1,
            sequence: 1,
        };
        Siblings::from_versions(vec![Version {
            dot: Dot { actor, counter: 1 },
            past: VersionVector::EMPTY,
            request: RequestId(1),
            written_at: WallTime(1),
            value: Value::Tombstone,
            expiry: Expiry::NEVER,
            removed: Default::default(),
        }])
    }

    /// `plain/carts/cart-1` can also mean the key `carts/cart-1` of the bucket `plain`.
    #[test]
    fn the_recorded_key_is_chosen_and_otherwise_the_one_with_a_bucket_type() {
        let keys = [
            Key::new(b"plain", b"carts/cart-1"),
            Key::typed(b"plain", b"carts", b"cart-1"),
        ];
        let chosen = |untyped: Option<Siblings>, typed: Option<Siblings>| {
            let keys_of_node = [(&keys[0], untyped), (&keys[1], typed)].map(|(key, siblings)| RecordedKey {
                siblings,
                ..RecordedKey::new(key.clone())
            });
            let recorded = BTreeMap::from([(NodeId(1), Vec::from(keys_of_node))]);
            let ChosenKey { key, nodes } = choose(&keys, &recorded).expect("a key");
            assert_eq!(nodes[&NodeId(1)].key, *key);
            keys.iter().position(|other| other == key)
        };
        let written = || Some(one_version());
        assert_eq!(chosen(None, None), Some(1));
        assert_eq!(chosen(None, written()), Some(1));
        assert_eq!(chosen(written(), None), Some(0));
        assert_eq!(
            chosen(written(), Some(Siblings::default())),
            Some(0),
            "the other was only read"
        );
    }

    /// Tickets restart with each boot, so the sync of a later update does not prove that this one survived.
    #[test]
    fn an_update_that_was_not_durable_before_a_start_is_doubtful_until_it_is_read() {
        let key = Key::new(b"carts", b"cart-1");
        let store = StoreId(1);
        let request = |ticket, op| {
            Output::Storage(StorageRequest {
                ticket: Ticket(ticket),
                op,
            })
        };
        let mut recorded = RecordedKey::new(key.clone());
        recorded.on_start(store);
        let update = Update::Merge {
            siblings: one_version(),
            hint_home: None,
            policy: Policy::KeepSiblings,
            writer: None,
        };
        recorded.on_output(&request(
            5,
            StorageOp::Apply {
                key: key.clone(),
                update,
            },
        ));
        let change = Change {
            siblings: one_version(),
            dot: None,
            stamp: None,
            new_hints: Vec::new(),
        };
        let applied = StorageCompletion::Applied {
            ticket: Ticket(5),
            result: Ok(Ok(change)),
        };
        recorded.on_input(&Input::Storage(applied));
        recorded.on_start(store);
        recorded.on_input(&Input::Storage(StorageCompletion::Synced { through: Ticket(9) }));
        assert!(!recorded.is_durable());
        recorded.on_output(&request(10, StorageOp::Read { key }));
        let read = StorageCompletion::Read {
            ticket: Ticket(10),
            result: Ok(one_version()),
        };
        recorded.on_input(&Input::Storage(read));
        assert!(recorded.is_durable());
        recorded.on_start(StoreId(2));
        assert_eq!(recorded.siblings, None, "a new store is empty");
    }
}
