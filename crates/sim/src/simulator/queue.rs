//! Orders the events by time, in a heap. Events of the same time keep the order in which they were scheduled.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use slab::Slab;

/// Future events of type `E`. The heap moves only small entries, and the events stay where they are in memory.
#[derive(Debug)]
pub struct Queue<E> {
    heap: BinaryHeap<Reverse<Entry>>,
    events: Slab<E>,
    seq: u64,
}

/// The time of an event (64 bits), its sequence number (40) and its slot in [`Queue::events`] (24), in one number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Entry(u128);

impl Entry {
    const SLOT_BITS: u32 = 24;
    const SEQ_BITS: u32 = 40;

    fn new(at: u64, seq: u64, slot: usize) -> Self {
        assert!(seq < 1 << Self::SEQ_BITS, "no run has so many events");
        assert!(slot < 1 << Self::SLOT_BITS, "no run has so many events before it");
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
        Self { heap: BinaryHeap::new(), events: Slab::new(), seq: 0 }
    }

    /// Schedules `event` for the time `at`, in nanoseconds. Events of the same time keep their order.
    pub fn push(&mut self, at: u64, event: E) {
        self.seq += 1;
        let slot = self.events.insert(event);
        self.heap.push(Reverse(Entry::new(at, self.seq, slot)));
    }

    /// Returns all scheduled events with their times, in no particular order.
    pub fn iter(&self) -> impl Iterator<Item = (u64, &E)> {
        self.heap.iter().map(|Reverse(entry)| (entry.at(), &self.events[entry.slot()]))
    }

    pub fn is_empty(&self) -> bool {
        self.heap.is_empty()
    }

    pub fn next_time(&self) -> Option<u64> {
        self.heap.peek().map(|Reverse(entry)| entry.at())
    }

    pub fn pop(&mut self) -> Option<E> {
        let Reverse(entry) = self.heap.pop()?;
        Some(self.events.remove(entry.slot()))
    }
}
