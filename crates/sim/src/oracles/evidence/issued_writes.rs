//! Records which write each dot identifies, and which tombstones any write may replace.
//!
//! A tombstone is *spent* once it has expired or has a retention timestamp. Contexts then cover it and whatever it had
//! replaced.

use std::collections::BTreeMap;

use cartwheel_check::WriteId;
use cartwheel_core::Key;
use cartwheel_core::version::{Actor, Dot, Siblings, Value};

use crate::util::lookup::Lookup;
use crate::workload::Truth;
use crate::workload::WriteSet;

#[derive(Debug)]
pub struct IssuedWrite {
    pub counter: u64,
    pub id: WriteId,
    /// The write's [position](Truth::place) among those of its key.
    pub place: usize,
}

#[derive(Debug, Default)]
pub struct IssuedWrites {
    pub writes: Lookup<Key, BTreeMap<Actor, Vec<IssuedWrite>>>,
    /// The tombstones with a retention timestamp, and everything they superseded.
    stamped: Lookup<Key, WriteSet>,
}

impl IssuedWrites {
    pub fn on_dot_issued(&mut self, truth: &Truth, key: &Key, dot: Dot, write: WriteId) {
        let Some(place) = truth.place(write) else { return };
        let of_key = self.writes.get_or_default(key.clone());
        of_key.entry(dot.actor).or_default().push(IssuedWrite {
            counter: dot.counter,
            id: write,
            place,
        });
    }

    pub fn on_stamped(&mut self, truth: &Truth, key: &Key, tombstones: &Siblings) {
        self.stamped
            .get_or_default(key.clone())
            .join(&truth.known_in(tombstones));
    }

    /// Returns the spent tombstones that a coordinator has replaced by turning `before` into `after`,
    /// although the client had not read them, and everything they superseded.
    pub fn replaced_unread(
        &self,
        truth: &Truth,
        key: &Key,
        before: &Siblings,
        after: &Siblings,
    ) -> Option<WriteSet> {
        let is_stamped = |write| {
            self.stamped
                .get(key)
                .is_some_and(|all| truth.is_among(write, all))
        };

        let gone = before
            .versions()
            .iter()
            .filter(|version| version.value == Value::Tombstone && !after.versions().contains(version));
        let spent = gone.filter_map(|version| {
            truth
                .of_version(version)
                .filter(|write| version.has_expired() || is_stamped(*write))
        });
        let mut unread = spent
            .filter(|write| !truth.is_among(*write, &truth.known_in(after)))
            .peekable();
        unread.peek()?;

        Some(truth.known_to(unread))
    }

    /// Returns the writes by `last`'s actor with counters above `after`, up to and including `last`.
    pub fn writes_between(&self, key: &Key, after: u64, last: Dot) -> impl Iterator<Item = WriteId> {
        let of_actor = self
            .writes
            .get(key)
            .and_then(|writes| writes.get(&last.actor))
            .into_iter()
            .flatten();
        of_actor
            .rev()
            .take_while(move |write| write.counter > after)
            .filter(move |write| write.counter <= last.counter)
            .map(|write| write.id)
    }

    pub fn forget_before(&mut self, key: &Key, floor: usize) {
        if let Some(writes) = self.stamped.get_mut(key) {
            writes.forget_before(floor);
        }

        if let Some(of_key) = self.writes.get_mut(key) {
            for writes in of_key.values_mut() {
                writes.retain(|write| write.place >= floor);
            }
            of_key.retain(|_, writes| !writes.is_empty());
        }
    }
}
