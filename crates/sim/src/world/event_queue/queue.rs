//! The event queue, ordered by time. Simultaneous events stay in the order in which they were scheduled.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use slab::Slab;

/// The horizon within which an event counts as due soon.
const SOON_NS: u64 = 50_000_000;
/// The capacity of [`Queue::soon`]. Additional events go to the heap.
const SOON_EVENTS_MAX: usize = 32;

/// A queue of future events of type `E`. The heap moves only small entries, while the events stay in place.
/// Functions that move an event are inlined to avoid an extra copy.
#[derive(Debug)]
pub struct Queue<E> {
    /// Events that are due soon, earliest last. Most events are, and a short list orders them faster than the
    /// heap.
    soon: Vec<Entry>,
    heap: BinaryHeap<Reverse<Entry>>,
    /// The time of the last event popped.
    now_ns: u64,
    events: Slab<E>,
    seq: u64,
}

/// An event's time (64 bits), sequence number (40) and slot in [`Queue::events`] (24), packed into one
/// integer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Entry(u128);

impl Entry {
    const SLOT_BITS: u32 = 24;
    const SEQ_BITS: u32 = 40;

    fn new(at: u64, seq: u64, slot: usize) -> Self {
        assert!(
            seq < 1 << Self::SEQ_BITS,
            "the run has more events than sequence numbers"
        );
        assert!(
            slot < 1 << Self::SLOT_BITS,
            "the queue holds more events than it has slots"
        );
        Self(u128::from(at) << 64 | u128::from(seq << Self::SLOT_BITS | slot as u64))
    }

    fn at(self) -> u64 {
        (self.0 >> 64) as u64
    }

    fn slot(self) -> usize {
        self.0 as usize & ((1 << Self::SLOT_BITS) - 1)
    }
}

impl<E> Queue<E> {
    pub fn new() -> Self {
        Self {
            soon: Vec::new(),
            now_ns: 0,
            heap: BinaryHeap::new(),
            events: Slab::new(),
            seq: 0,
        }
    }

    /// Schedules `event` for the time `at`, in nanoseconds.
    #[inline(always)]
    pub fn push(&mut self, at: u64, event: E) {
        let slot = self.events.insert(event);
        self.schedule(at, slot);
    }

    fn schedule(&mut self, at: u64, slot: usize) {
        self.seq += 1;
        let entry = Entry::new(at, self.seq, slot);
        if at.saturating_sub(self.now_ns) > SOON_NS || self.soon.len() == SOON_EVENTS_MAX {
            self.heap.push(Reverse(entry));
            return;
        }

        // One step of an insertion sort. The entry also passes those with the same time, so they pop first.
        let mut index = self.soon.len();
        self.soon.push(entry);
        while index > 0 && self.soon[index - 1].at() <= at {
            self.soon[index] = self.soon[index - 1];
            index -= 1;
        }
        self.soon[index] = entry;
    }

    /// Returns the events with their times, in no particular order.
    pub fn iter(&self) -> impl Iterator<Item = (u64, &E)> {
        let entries = self
            .soon
            .iter()
            .chain(self.heap.iter().map(|Reverse(entry)| entry));
        entries.map(|entry| (entry.at(), &self.events[entry.slot()]))
    }

    /// Removes the events for which `keep` returns `false`.
    pub fn retain(&mut self, keep: impl Fn(&E) -> bool) {
        self.events.retain(|_, event| keep(event));
        self.soon.retain(|entry| self.events.contains(entry.slot()));
        self.heap
            .retain(|Reverse(entry)| self.events.contains(entry.slot()));
    }

    pub fn is_empty(&self) -> bool {
        self.events.is_empty()
    }

    pub fn next_time(&self) -> Option<u64> {
        let later = self.heap.peek().map(|Reverse(entry)| entry.at());
        let Some(soon) = self.soon.last() else {
            return later;
        };
        Some(soon.at().min(later.unwrap_or(u64::MAX)))
    }

    #[inline(always)]
    pub fn pop(&mut self) -> Option<E> {
        let precedes_heap = |soon: &mut Entry| self.heap.peek().is_none_or(|Reverse(later)| *soon < *later);
        let entry = match self.soon.pop_if(precedes_heap) {
            Some(soon) => soon,
            None => self.heap.pop()?.0,
        };

        self.now_ns = entry.at();
        Some(self.events.remove(entry.slot()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    cartwheel_laws::laws! {
        /// Each step schedules an event, and some also pop one.
        fn events_leave_by_time_and_then_in_the_order_of_their_arrival(steps: Vec<(u8, u8)>) -> bool {
            let mut queue = Queue::new();
            let mut model = BTreeSet::new();
            let mut now = 0;
            for (number, (delay, choice)) in steps.into_iter().enumerate() {
                let at = now + u64::from(delay % 8) * SOON_NS / 4;
                queue.push(at, number);
                model.insert((at, number));
                if choice % 4 == 0
                    && let Some((at, number)) = model.pop_first()
                {
                    assert_eq!((queue.next_time(), queue.pop()), (Some(at), Some(number)));
                    now = at;
                }
            }
            queue.iter().count() == model.len()
                && std::iter::from_fn(|| queue.next_time().zip(queue.pop())).eq(model)
                && queue.is_empty()
        }
    }
}
