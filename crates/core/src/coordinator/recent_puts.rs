//! Implements a queue of recent puts, in which a put can also be found by its request id and key.
//!
//! Each put of a busy node enters such a queue, and pushes the oldest one out. The queue is too large for the processor's
//! caches, so the index is kept small: it has eight bytes for each put, and the puts themselves never move.

use alloc::collections::{BTreeSet, VecDeque};

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::id::RequestId;
use crate::key::Key;

/// The key is part of a put's identity, because clients choose request ids independently: the same id for another key
/// means another put.
#[derive(Debug)]
pub(crate) struct RecentPuts<T> {
    /// The oldest put comes first. A put that was taken out leaves an empty slot.
    slots: VecDeque<Option<(RequestId, Key, T)>>,
    /// The number of the first slot. Slots are numbered in order, and the numbers wrap around.
    first: u32,
    /// Each element has the [`fingerprint`] of a put in its high half, and the number of its slot in the low half.
    index: BTreeSet<u64>,
}

impl<T> Default for RecentPuts<T> {
    fn default() -> Self {
        Self { slots: VecDeque::new(), first: 0, index: BTreeSet::new() }
    }
}

impl<T> RecentPuts<T> {
    /// Counts the empty slots too.
    pub fn len(&self) -> usize {
        self.slots.len()
    }

    pub fn get(&self, request: RequestId, key: &Key) -> Option<&T> {
        self.slots[self.position(request, key)?].as_ref().map(|(_, _, value)| value)
    }

    pub fn get_mut(&mut self, request: RequestId, key: &Key) -> Option<&mut T> {
        self.at_mut(self.position(request, key)?)
    }

    /// Returns the content of the slot at `position`, counted from the oldest one.
    pub fn at_mut(&mut self, position: usize) -> Option<&mut T> {
        self.slots.get_mut(position)?.as_mut().map(|(_, _, value)| value)
    }

    /// The put must not be in the queue yet.
    pub fn push(&mut self, request: RequestId, key: Key, value: T) {
        self.index.insert(self.index_entry(request, &key, self.slots.len()));
        self.slots.push_back(Some((request, key, value)));
    }

    /// Leaves the slot of the put empty.
    pub fn take(&mut self, request: RequestId, key: &Key) -> Option<T> {
        self.take_at(self.position(request, key)?)
    }

    /// Removes the oldest slot, and returns its content.
    pub fn pop(&mut self) -> Option<T> {
        let value = self.take_at(0);
        self.slots.pop_front();
        self.first = self.first.wrapping_add(1);
        value
    }

    fn take_at(&mut self, position: usize) -> Option<T> {
        let (request, key, value) = self.slots.get_mut(position)?.take()?;
        self.index.remove(&self.index_entry(request, &key, position));
        Some(value)
    }

    fn position(&self, request: RequestId, key: &Key) -> Option<usize> {
        let wanted = fingerprint(request, key);
        let candidates = self.index.range(wanted..).take_while(|entry| *entry >> 32 == wanted >> 32);
        candidates.map(|entry| (*entry as u32).wrapping_sub(self.first) as usize).find(
            |position| matches!(&self.slots[*position], Some((id, of, _)) if *id == request && of == key),
        )
    }

    fn index_entry(&self, request: RequestId, key: &Key, position: usize) -> u64 {
        fingerprint(request, key) | u64::from(self.first.wrapping_add(position as u32))
    }

    pub fn check_invariants(&self, memory_max: u32) {
        assert!(self.slots.len() <= memory_max as usize, "the recent puts exceed request_memory_max");
        assert!(
            self.index.len() <= self.slots.len(),
            "the index has more entries than there are recent puts"
        );
    }
}

/// Returns a hash of a put in the high 32 bits. Different puts can have the same fingerprint.
fn fingerprint(request: RequestId, key: &Key) -> u64 {
    xxh3_64_with_seed(&request.0.to_le_bytes(), key.token().0) << 32
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeMap;
    use alloc::vec::Vec;

    use super::*;

    #[test]
    fn behaves_like_a_list_of_slots_even_when_the_numbers_wrap_around() {
        fn holds(steps: Vec<(u8, u8, bool)>) -> bool {
            let mut queue = RecentPuts { first: u32::MAX - 3, ..RecentPuts::default() };
            let mut model: VecDeque<Option<(RequestId, Key, usize)>> = VecDeque::new();
            steps.into_iter().enumerate().all(|(step, (action, id, is_alice))| {
                let request = RequestId(u128::from(id % 8));
                let key = Key::new(b"carts", if is_alice { b"alice" } else { b"bob" });
                let mut slots = model.iter_mut();
                let slot =
                    slots.find(|slot| slot.as_ref().is_some_and(|it| (it.0, &it.1) == (request, &key)));
                let is_equal = match (action % 4, slot) {
                    (0, _) => queue.pop() == model.pop_front().flatten().map(|it| it.2),
                    (1, slot) => queue.take(request, &key) == slot.and_then(Option::take).map(|it| it.2),
                    (_, Some(slot)) => queue.get(request, &key) == slot.as_ref().map(|it| &it.2),
                    (_, None) => {
                        let is_absent = queue.get(request, &key).is_none();
                        queue.push(request, key.clone(), step);
                        model.push_back(Some((request, key, step)));
                        is_absent
                    }
                };
                is_equal && queue.slots == model && queue.index.len() == model.iter().flatten().count()
            })
        }
        cartwheel_laws::checker().quickcheck(holds as fn(Vec<(u8, u8, bool)>) -> bool);
    }

    #[test]
    fn puts_with_the_same_fingerprint_stay_apart() {
        let key = Key::new(b"carts", b"alice");
        let mut seen = BTreeMap::new();
        let mut requests = (0..).map(RequestId);
        let collision = requests.find_map(|id| Some((seen.insert(fingerprint(id, &key), id)?, id)));
        let (first, second) = collision.expect("fingerprints have only 32 bits");
        let mut queue = RecentPuts::default();
        queue.push(first, key.clone(), 1);
        assert_eq!(queue.get(second, &key), None);
        queue.push(second, key.clone(), 2);
        assert_eq!((queue.take(second, &key), queue.get(first, &key)), (Some(2), Some(&1)));
    }
}
