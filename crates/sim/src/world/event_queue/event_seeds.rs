//! Per-event random seeds for messages, client requests and disk operations.
//!
//! A random stream yields its numbers in order. If a link used a stream, removing one message would change
//! the numbers of all later ones. Failures that depend on a rare coincidence would then disappear, and no run
//! could be shrunk.
//!
//! Instead, an event's numbers depend only on the event itself. For a message, that means its link, its kind,
//! its key, the tenth of a second in which it is sent, and the number of similar messages in that interval.
//! Disk operations and client requests work the same way. Unrelated events can be added or removed freely.

use cartwheel_core::Key;

use crate::streams::{Component, Draws, Streams, mix};
use crate::util::index::NodeIndex;
use crate::util::lookup::Lookup;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventPlace {
    /// A link between two nodes. `kind` is the number of the [message kind](crate::world::network).
    Link {
        from: NodeIndex,
        to: NodeIndex,
        kind: u8,
    },
    /// A client request in flight to a node. The client is omitted, because shrinking renumbers the clients.
    Request { node: NodeIndex },
    /// Each kind of `work` has its own random numbers.
    Disk { node: NodeIndex, work: DiskWork },
}

/// A kind of disk operation. Seeds depend on the order of the variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskWork {
    Read,
    Write,
    Sync,
    ScanHints,
    TreeHashes,
    LeafKeys,
    ScanPartition,
    ScanTombstones,
    Names,
    SaveCluster,
    /// Deciding whether an operation fails.
    Fail,
    /// Choosing which unsynced data survives a crash.
    Crash,
    /// Choosing which part of the disk a fault damages.
    Damage,
    Occupied,
    Scan,
    ScanExpired,
}

/// The subject of an event, such as the key of a message. Events without a particular subject share
/// [`Subject::NONE`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Subject(u64);

impl Subject {
    pub const NONE: Self = Self(0);

    pub fn key(key: &Key) -> Self {
        Self(key.token().0)
    }

    /// Returns the subject for a partition, or anything else that is identified by a number.
    pub fn number(number: u32) -> Self {
        Self(u64::from(number) + 1)
    }
}

/// The seed of one event. A reply's seed is derived from that of its request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EventSeed(u64);

impl EventSeed {
    pub fn draws(self) -> Draws {
        Draws::from(self.0)
    }
}

#[derive(Debug)]
pub struct EventSeeds {
    root: u64,
    interval: u64,
    /// The number of occurrences of each event in the current interval.
    counts: Lookup<u64, u64>,
}

impl EventSeeds {
    /// The length of an interval, within which equal events differ only by their order. With longer
    /// intervals, more messages about a key would affect each other's numbers. With shorter ones, the numbers
    /// would be more sensitive to timing.
    const INTERVAL_NS: u64 = 100_000_000;

    pub fn new(streams: Streams) -> Self {
        let root = streams.stream(Component::Luck).bits();
        Self {
            root,
            interval: 0,
            counts: Lookup::default(),
        }
    }

    pub fn seed(&mut self, now_ns: u64, place: EventPlace, subject: Subject) -> EventSeed {
        let [here, there] = place.label();
        let event = mix(mix(mix(self.root, here), there), subject.0);
        let interval = now_ns / Self::INTERVAL_NS;
        self.next_seed(now_ns, mix(event, interval))
    }

    /// Returns the seed for a reply of type `kind` to the request whose seed is `request`.
    ///
    /// The seed is independent of the time of the reply, because that time depends on everything else that
    /// the node did.
    pub fn reply_seed(&mut self, now_ns: u64, request: EventSeed, kind: u8) -> EventSeed {
        let event = mix(request.0, u64::from(kind));
        self.next_seed(now_ns, event)
    }

    /// Counts an occurrence of `event` in the current interval, and returns a unique seed for it.
    fn next_seed(&mut self, now_ns: u64, event: u64) -> EventSeed {
        let interval = now_ns / Self::INTERVAL_NS;
        if interval != self.interval {
            self.interval = interval;
            self.counts.clear();
        }

        let count = self.counts.get_or_default(event);
        *count += 1;
        EventSeed(mix(event, *count))
    }
}

impl EventPlace {
    /// Packs the place into two words, which differ from those of every other place.
    fn label(self) -> [u64; 2] {
        let pair = |high: u32, low: u32| u64::from(high) << 32 | u64::from(low);
        match self {
            Self::Link { from, to, kind } => [pair(1, u32::from(kind)), pair(from.index(), to.index())],
            Self::Request { node } => [pair(2, 0), pair(0, node.index())],
            Self::Disk { node, work } => [pair(3, work as u32), pair(0, node.index())],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: NodeIndex = NodeIndex::new(0);
    const B: NodeIndex = NodeIndex::new(1);

    /// Returns the first random number of each event, given as a time, a direction and a subject.
    fn first_numbers(events: &[(u16, bool, u8)]) -> Vec<u64> {
        let mut seeds = EventSeeds::new(Streams::new(1));
        let mut draw = |(at_ms, back, subject): &(u16, bool, u8)| {
            let (from, to) = if *back { (B, A) } else { (A, B) };
            let place = EventPlace::Link { from, to, kind: 1 };
            let seed = seeds.seed(
                u64::from(*at_ms) * 1_000_000,
                place,
                Subject::number(u32::from(*subject)),
            );
            seed.draws().bits()
        };
        events.iter().map(&mut draw).collect()
    }

    cartwheel_laws::laws! {
        /// Removing all events about one subject does not change the numbers of other events on the same
        /// link.
        fn without_one_subject_the_others_keep_their_numbers(
            events: Vec<(u16, bool, u8)>,
            left_out: u8,
        ) -> bool {
            let mut events: Vec<_> =
                events.into_iter().map(|(at, back, subject)| (at, back, subject % 4)).collect();
            events.sort_by_key(|(at, ..)| *at);
            let others = |(_, _, subject): &(u16, bool, u8)| *subject != left_out % 4;
            let with = events
                .iter()
                .zip(first_numbers(&events))
                .filter(|(event, _)| others(event))
                .map(|(_, number)| number);
            let rest: Vec<_> = events.iter().filter(|event| others(event)).copied().collect();
            with.eq(first_numbers(&rest))
        }

        fn events_of_earlier_intervals_do_not_matter(
            before: Vec<(u16, bool, u8)>,
            after: Vec<(u16, bool, u8)>,
        ) -> bool {
            let sorted = |mut events: Vec<(u16, bool, u8)>, from: u16| {
                events.iter_mut().for_each(|(at, ..)| *at = from + *at % 10_000);
                events.sort_by_key(|(at, ..)| *at);
                events
            };
            let before = sorted(before, 0);
            let after = sorted(after, 10_000);
            let both = [&before[..], &after[..]].concat();
            first_numbers(&both)[before.len()..] == first_numbers(&after)
        }
    }

    #[test]
    fn equal_events_get_different_numbers() {
        let mut all = first_numbers(&[
            (5, false, 1),
            (5, false, 1),
            (6, false, 1),
            (106, false, 1),
            (5, true, 1),
            (5, false, 2),
        ]);
        all.sort_unstable();
        all.dedup();
        assert_eq!(all.len(), 6);
    }

    #[test]
    fn the_numbers_are_evenly_distributed() {
        let mut seeds = EventSeeds::new(Streams::new(2));
        let place = |node| EventPlace::Disk {
            node,
            work: DiskWork::Read,
        };
        let mut sixteenths = [0_u32; 16];
        for number in 0..10_000_u32 {
            let seed = seeds.seed(
                u64::from(number) * 7_000_000,
                place(NodeIndex::new(number % 5)),
                Subject::number(number / 100),
            );
            let mut draws = seed.draws();
            (0..4).for_each(|_| sixteenths[draws.index(16)] += 1);
        }
        assert!(
            sixteenths.iter().all(|count| (2_300..2_700).contains(count)),
            "{sixteenths:?}"
        );
    }
}
