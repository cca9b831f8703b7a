//! A queue of recent puts, indexed by request ID and key.
//!
//! On a busy node, every put enters such a queue and evicts the oldest. The queue is too large for the CPU
//! caches, so the index is kept small, at eight bytes per put, and the puts themselves never move.

use alloc::collections::{BTreeSet, VecDeque};
use core::time::Duration;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::env::cx::Cx;
use crate::model::id::RequestId;
use crate::model::key::Key;
use crate::model::time::Instant;

/// A node remembers this many puts however old they are, unless `request_memory_max` is lower.
pub const PUTS_MIN: usize = 4_096;

/// How long additional puts are remembered: long enough for a client to time out and retry.
const AGE_MAX: Duration = Duration::from_secs(60);

/// What decides whether a put is forgotten.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Retention {
    pub now: Instant,
    pub puts_max: u32,
}

impl Retention {
    pub fn of(cx: &Cx) -> Self {
        Self {
            now: cx.time(),
            puts_max: cx.env.config.request_memory_max,
        }
    }
}

#[derive(Debug)]
struct Entry<T> {
    request: RequestId,
    /// The hash of the key, which itself can be long.
    key: u128,
    value: T,
}

/// The key is part of a put's identity, because clients choose request IDs independently: the same ID for
/// another key is a different put.
#[derive(Debug)]
pub(crate) struct RecentPuts<T> {
    /// Oldest first. A removed put leaves an empty slot.
    slots: VecDeque<Option<Entry<T>>>,
    /// The time at which each slot was filled.
    times: VecDeque<Instant>,
    /// The number of the first slot. Slots are numbered in order, and the numbers wrap around.
    first: u32,
    /// Each element has the [`fingerprint`] of a put in its high half, and the number of its slot in the low
    /// half.
    index: BTreeSet<u64>,
}

impl<T> Default for RecentPuts<T> {
    fn default() -> Self {
        Self {
            slots: VecDeque::new(),
            times: VecDeque::new(),
            first: 0,
            index: BTreeSet::new(),
        }
    }
}

impl<T> RecentPuts<T> {
    /// Returns the number of slots, including empty ones.
    pub fn len(&self) -> usize {
        self.slots.len()
    }

    pub fn get(&self, request: RequestId, key: &Key) -> Option<&T> {
        self.slots[self.position(request, key)?]
            .as_ref()
            .map(|entry| &entry.value)
    }

    pub fn get_mut(&mut self, request: RequestId, key: &Key) -> Option<&mut T> {
        self.at_mut(self.position(request, key)?)
    }

    /// Returns the content of the slot at `position`, counted from the oldest one.
    pub fn at_mut(&mut self, position: usize) -> Option<&mut T> {
        self.slots
            .get_mut(position)?
            .as_mut()
            .map(|entry| &mut entry.value)
    }

    /// Appends a put, which must not be in the queue yet.
    pub fn push(&mut self, now: Instant, request: RequestId, key: &Key, value: T) {
        let key = key.digest();
        self.index
            .insert(self.index_entry(request, key, self.slots.len()));
        self.slots.push_back(Some(Entry { request, key, value }));
        self.times.push_back(now);
    }

    /// Returns whether the oldest slot must be evicted.
    pub fn exceeds(&self, Retention { now, puts_max }: Retention) -> bool {
        self.len() > puts_max as usize || (self.len() > PUTS_MIN && now.since(self.times[0]) >= AGE_MAX)
    }

    /// Removes a put, and leaves its slot empty.
    pub fn take(&mut self, request: RequestId, key: &Key) -> Option<T> {
        self.take_at(self.position(request, key)?)
    }

    /// Removes the oldest slot, and returns its content.
    pub fn pop(&mut self) -> Option<T> {
        let value = self.take_at(0);
        self.slots.pop_front();
        self.times.pop_front();
        self.first = self.first.wrapping_add(1);
        value
    }

    fn take_at(&mut self, position: usize) -> Option<T> {
        let Entry { request, key, value } = self.slots.get_mut(position)?.take()?;
        self.index.remove(&self.index_entry(request, key, position));
        Some(value)
    }

    fn position(&self, request: RequestId, key: &Key) -> Option<usize> {
        let key = key.digest();
        let wanted = fingerprint(request, key);
        let candidates = self
            .index
            .range(wanted..)
            .take_while(|entry| *entry >> 32 == wanted >> 32);

        // Fingerprints can collide, so only the slot itself identifies the put.
        candidates
            .map(|entry| (*entry as u32).wrapping_sub(self.first) as usize)
            .find(|position| {
                let slot = self.slots[*position].as_ref();
                slot.is_some_and(|put| put.request == request && put.key == key)
            })
    }

    fn index_entry(&self, request: RequestId, key: u128, position: usize) -> u64 {
        fingerprint(request, key) | u64::from(self.first.wrapping_add(position as u32))
    }

    pub fn check_invariants(&self, memory_max: u32) {
        assert!(
            self.slots.len() <= memory_max as usize,
            "the recent puts exceed request_memory_max"
        );
        assert!(
            self.index.len() <= self.slots.len(),
            "the index has more entries than there are recent puts"
        );
    }
}

/// Returns a hash of a put in the high 32 bits. Different puts can have the same fingerprint.
fn fingerprint(request: RequestId, key: u128) -> u64 {
    xxh3_64_with_seed(&request.0.to_le_bytes(), key as u64) << 32
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeMap;
    use alloc::vec::Vec;

    use super::*;

    #[test]
    fn behaves_like_a_list_of_slots_even_when_the_numbers_wrap_around() {
        fn holds(steps: Vec<(u8, u8, bool)>) -> bool {
            let mut queue = RecentPuts {
                first: u32::MAX - 3,
                ..RecentPuts::default()
            };
            let mut model: VecDeque<Option<(RequestId, u128, usize)>> = VecDeque::new();
            steps
                .into_iter()
                .enumerate()
                .all(|(step, (action, id, is_alice))| {
                    let request = RequestId(u128::from(id % 8));
                    let key = Key::new(b"carts", if is_alice { b"alice" } else { b"bob" });
                    let mut slots = model.iter_mut();
                    let slot = slots.find(|slot| {
                        slot.as_ref()
                            .is_some_and(|put| (put.0, put.1) == (request, key.digest()))
                    });
                    let is_equal = match (action % 4, slot) {
                        (0, _) => queue.pop() == model.pop_front().flatten().map(|put| put.2),
                        (1, slot) => {
                            queue.take(request, &key) == slot.and_then(Option::take).map(|put| put.2)
                        }
                        (_, Some(slot)) => queue.get(request, &key) == slot.as_ref().map(|put| &put.2),
                        (_, None) => {
                            let is_absent = queue.get(request, &key).is_none();
                            queue.push(Instant(0), request, &key, step);
                            model.push_back(Some((request, key.digest(), step)));
                            is_absent
                        }
                    };
                    let slots = queue
                        .slots
                        .iter()
                        .map(|slot| slot.as_ref().map(|put| (put.request, put.key, put.value)));
                    is_equal
                        && slots.eq(model.iter().copied())
                        && queue.index.len() == model.iter().flatten().count()
                })
        }
        cartwheel_laws::checker().quickcheck(holds as fn(Vec<(u8, u8, bool)>) -> bool);
    }

    #[test]
    fn a_busy_node_forgets_by_age_and_a_quiet_one_by_count() {
        let mut queue = RecentPuts::default();
        let key = Key::new(b"carts", b"alice");
        (0..10_000).for_each(|request| queue.push(Instant(0), RequestId(request), &key, ()));
        let mut left_after = |seconds, puts_max| {
            while queue.exceeds(Retention {
                now: Instant(0) + Duration::from_secs(seconds),
                puts_max,
            }) {
                queue.pop();
            }
            queue.len()
        };
        assert_eq!(
            [
                left_after(59, 20_000),
                left_after(59, 9_000),
                left_after(60, 9_000)
            ],
            [10_000, 9_000, PUTS_MIN]
        );
    }

    #[test]
    fn puts_with_the_same_fingerprint_stay_apart() {
        let key = Key::new(b"carts", b"alice");
        let mut seen = BTreeMap::new();
        let mut requests = (0..).map(RequestId);
        let collision = requests.find_map(|id| Some((seen.insert(fingerprint(id, key.digest()), id)?, id)));
        let (first, second) = collision.expect("fingerprints have only 32 bits");
        let mut queue = RecentPuts::default();
        queue.push(Instant(0), first, &key, 1);
        assert_eq!(queue.get(second, &key), None);
        queue.push(Instant(0), second, &key, 2);
        assert_eq!(
            (queue.take(second, &key), queue.get(first, &key)),
            (Some(2), Some(&1))
        );
    }
}
