//! A queue of recent puts, indexed by request ID and key.
//!
//! On a busy node, every put enters such a queue and evicts the oldest. The queue is too large for the CPU
//! caches, so its index is made of hash chains, as in a compressor's window: a lookup reads about two places,
//! and an eviction none. No decision depends on the order within the index.

use alloc::collections::VecDeque;
use alloc::vec;
use alloc::vec::Vec;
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

const CHAINS_MIN: usize = 4;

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

#[derive(Debug)]
struct Slot<T> {
    /// `None` if the put was removed.
    entry: Option<Entry<T>>,
    filled_at: Instant,
    /// The number of the previous slot in the same chain.
    previous: u64,
}

/// The key is part of a put's identity, because clients choose request IDs independently: the same ID for
/// another key is a different put.
#[derive(Debug)]
pub(crate) struct RecentPuts<T> {
    /// Oldest first.
    slots: VecDeque<Slot<T>>,
    /// The number of the first slot. Slots are numbered in order from 1, and a chain ends at any lower number.
    first: u64,
    /// The number of the newest slot of each chain. The length is a power of two.
    chains: Vec<u64>,
}

impl<T> Default for RecentPuts<T> {
    fn default() -> Self {
        Self {
            slots: VecDeque::new(),
            first: 1,
            chains: vec![0; CHAINS_MIN],
        }
    }
}

impl<T> RecentPuts<T> {
    /// Returns the number of slots, including empty ones.
    pub fn len(&self) -> usize {
        self.slots.len()
    }

    pub fn get(&self, request: RequestId, key: &Key) -> Option<&T> {
        let entry = self.slots[self.position(request, key)?].entry.as_ref()?;
        Some(&entry.value)
    }

    pub fn get_mut(&mut self, request: RequestId, key: &Key) -> Option<&mut T> {
        self.at_mut(self.position(request, key)?)
    }

    /// Returns the content of the slot at `position`, counted from the oldest one.
    pub fn at_mut(&mut self, position: usize) -> Option<&mut T> {
        let entry = self.slots.get_mut(position)?.entry.as_mut()?;
        Some(&mut entry.value)
    }

    /// Appends a put, which must not be in the queue yet.
    pub fn push(&mut self, now: Instant, request: RequestId, key: &Key, value: T) {
        let key = key.digest();
        self.slots.push_back(Slot {
            entry: Some(Entry { request, key, value }),
            filled_at: now,
            previous: 0,
        });

        if self.len() <= self.chains.len() {
            self.link(self.len() - 1);
        } else {
            self.chains = vec![0; 2 * self.chains.len()];
            for position in 0..self.len() {
                self.link(position);
            }
        }
    }

    /// Makes the slot at `position` the newest of its chain.
    fn link(&mut self, position: usize) {
        let slot = &mut self.slots[position];
        if let Some(Entry { request, key, .. }) = slot.entry {
            let chain = chain_of(request, key, self.chains.len());
            slot.previous = core::mem::replace(&mut self.chains[chain], self.first + position as u64);
        }
    }

    /// Returns whether the oldest slot must be evicted.
    pub fn exceeds(&self, Retention { now, puts_max }: Retention) -> bool {
        self.len() > puts_max as usize
            || (self.len() > PUTS_MIN && now.since(self.slots[0].filled_at) >= AGE_MAX)
    }

    /// Removes a put, and leaves its slot empty.
    pub fn take(&mut self, request: RequestId, key: &Key) -> Option<T> {
        let position = self.position(request, key)?;
        self.slots[position].entry.take().map(|entry| entry.value)
    }

    /// Removes the oldest slot, and returns its content.
    pub fn pop(&mut self) -> Option<T> {
        let slot = self.slots.pop_front()?;
        self.first += 1;
        slot.entry.map(|entry| entry.value)
    }

    fn position(&self, request: RequestId, key: &Key) -> Option<usize> {
        let key = key.digest();
        let mut number = self.chains[chain_of(request, key, self.chains.len())];
        loop {
            let position = number.checked_sub(self.first)? as usize;
            let Slot { entry, previous, .. } = &self.slots[position];
            if entry
                .as_ref()
                .is_some_and(|put| put.request == request && put.key == key)
            {
                return Some(position);
            }
            number = *previous;
        }
    }

    pub fn check_invariants(&self, memory_max: u32) {
        assert!(
            self.slots.len() <= memory_max as usize,
            "the recent puts exceed request_memory_max"
        );
        assert!(
            self.slots.len() <= self.chains.len(),
            "the index has not grown with the recent puts"
        );
    }
}

fn chain_of(request: RequestId, key: u128, chains: usize) -> usize {
    xxh3_64_with_seed(&request.0.to_le_bytes(), key as u64) as usize & (chains - 1)
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeMap;
    use alloc::vec::Vec;

    use super::*;

    #[test]
    fn behaves_like_a_list_of_slots() {
        fn holds(steps: Vec<(u8, u8, bool)>) -> bool {
            let mut queue = RecentPuts::default();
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
                        .map(|slot| slot.entry.as_ref().map(|put| (put.request, put.key, put.value)));
                    is_equal && slots.eq(model.iter().copied())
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
    fn puts_in_the_same_chain_stay_apart() {
        let key = Key::new(b"carts", b"alice");
        let mut seen = BTreeMap::new();
        let mut requests = (0..).map(RequestId);
        let collision =
            requests.find_map(|id| Some((seen.insert(chain_of(id, key.digest(), CHAINS_MIN), id)?, id)));
        let (first, second) = collision.expect("there are few chains");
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
