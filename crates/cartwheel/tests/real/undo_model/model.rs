//! What each key should have after writes and undos.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    Plain,
    Counter,
    Set,
    Map,
    Gset,
    Hll,
}

pub const KINDS: [Kind; 6] = [
    Kind::Plain,
    Kind::Counter,
    Kind::Set,
    Kind::Map,
    Kind::Gset,
    Kind::Hll,
];

impl Kind {
    pub fn bucket_type(self) -> String {
        match self {
            Self::Plain => "default".to_owned(),
            _ => format!("{self:?}").to_lowercase(),
        }
    }
}

pub type Key = (Kind, u32);

/// The siblings of a plain value, or the elements and the count of a data type.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Content {
    pub items: BTreeSet<String>,
    pub count: i64,
}

pub type Snapshot = BTreeMap<Key, Content>;

/// Returns the rows that an export has, as bucket type, key and value.
pub fn rows(snapshot: &Snapshot) -> BTreeSet<String> {
    let mut rows = BTreeSet::new();
    for ((kind, key), Content { items, count }) in snapshot {
        let values: Vec<Value> = match kind {
            Kind::Plain => items.iter().map(|item| json!(item)).collect(),
            Kind::Counter => vec![json!(count)],
            Kind::Set | Kind::Gset => vec![json!(items)],
            Kind::Map => vec![json!({ "n_counter": count, "s_set": items })],
            Kind::Hll => vec![json!(items.len())],
        };
        rows.extend(
            values
                .iter()
                .map(|value| json!([kind.bucket_type(), key.to_string(), value]).to_string()),
        );
    }
    rows
}

/// Relative to the window of the current accident.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Time {
    #[default]
    Earlier,
    Window,
    Later,
}

#[derive(Clone, Copy, Debug)]
pub enum Undo {
    Rollback,
    KeepBoth,
    Undelete,
    Load,
}

#[derive(Default)]
struct Past {
    written: Time,
    deleted: Time,
    /// Whether an undo has added the backup's data type since the last delete.
    has_got_content: bool,
    /// The backup's plain values that a rollback has written.
    copies: BTreeSet<String>,
}

#[derive(Default)]
pub struct Model {
    pub values: Snapshot,
    pub now: Time,
    pasts: BTreeMap<Key, Past>,
}

impl Model {
    pub fn begin_accident(&mut self) {
        self.pasts.clear();
        self.now = Time::Window;
    }

    pub fn write(&mut self, key: Key) -> &mut Content {
        self.pasts.entry(key).or_default().written = self.now;
        self.values.entry(key).or_default()
    }

    pub fn delete(&mut self, key: Key) {
        if self.values.remove(&key).is_some() {
            let past = self.pasts.entry(key).or_default();
            past.written = self.now;
            past.deleted = self.now;
            past.has_got_content = false;
        }
    }

    /// Returns whether the command may report a key as failed.
    pub fn undo(&mut self, undo: Undo, backup: &Snapshot) -> bool {
        let mut may_fail = false;
        for (key, old) in backup {
            let past = self.pasts.entry(*key).or_default();
            let held = self.values.get_mut(key);
            let is_restored = match (undo, held) {
                (Undo::Undelete, held) => held.is_none(),
                (Undo::Load, _) => false,
                (Undo::KeepBoth, Some(held)) => {
                    may_fail |= past.written != Time::Earlier && past.keep_both(key.0, held, old);
                    false
                }
                _ if past.written != Time::Window => false,
                (_, Some(held))
                    if matches!(key.0, Kind::Gset | Kind::Hll) && !held.items.is_subset(&old.items) =>
                {
                    may_fail = true;
                    false
                }
                (_, held) => {
                    if held.is_none_or(|held| held != old) {
                        past.copies.clone_from(&old.items);
                    }
                    true
                }
            };
            if is_restored {
                past.has_got_content |= past.deleted != Time::Earlier;
                self.values.insert(*key, old.clone());
            }
        }
        may_fail
    }
}

impl Past {
    /// Returns whether the key may count as failed.
    fn keep_both(&mut self, kind: Kind, held: &mut Content, old: &Content) -> bool {
        if kind == Kind::Plain {
            let missing = &(&old.items - &held.items) - &self.copies;
            held.items.extend(missing.clone());
            self.copies.extend(missing);
        } else if !self.has_got_content && self.deleted != Time::Later {
            self.has_got_content = self.deleted == Time::Window || !old.items.is_subset(&held.items);
            held.items.extend(old.items.clone());
            if self.deleted == Time::Window {
                held.count += old.count;
            }
        }
        kind == Kind::Counter && self.deleted == Time::Earlier
    }
}
