//! Matching of sent and received messages, and the clock corrections that follow from it.
//!
//! Each node records on its own clock, so a message can seem to arrive before it was sent. Each matched
//! message gives a lower bound on how far its receiver's times must move, and the smallest offsets that meet
//! all bounds are used. For example, if A sends at 10 ms and B receives at 7 ms, the offset of B must exceed
//! that of A by at least 3 ms.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::Hash;

use cartwheel_core::canonical::CanonicalBytes;
use cartwheel_core::message::Message;
use xxhash_rust::xxh3::xxh3_64;

use super::TraceMerger;
use crate::trace::recording::{Lane, MessageOutcome, MessageTrace};

/// How long the receiver's recording must continue for a missing message to count as lost.
const LOST_AFTER_NS: u64 = 1_000_000_000;

/// A message as one of its ends has recorded it.
#[derive(Debug)]
pub(super) struct Observed {
    /// A hash of the sender, the receiver and the contents, or `None` if there is nothing to match.
    pub fingerprint: Option<u64>,
    pub trace: MessageTrace,
}

impl Observed {
    pub fn between_peers(from: u32, to: u32, message: &Message, trace: MessageTrace) -> Self {
        let mut bytes = CanonicalBytes::default();
        (from, to, message).hash(&mut bytes);
        Self {
            fingerprint: Some(xxh3_64(bytes.as_slice())),
            trace,
        }
    }

    /// Wraps a message that its other end, such as a client, has not recorded.
    pub fn without_counterpart(trace: MessageTrace) -> Self {
        Self {
            fingerprint: None,
            trace,
        }
    }
}

/// Both ends of one message, as indexes into the merger's `sent` and `received` lists.
pub(super) struct Pair {
    sent: usize,
    received: usize,
}

/// The correction to add to the times of each node.
pub(super) struct ClockOffsets {
    pub by_node_ns: Vec<u64>,
    /// Whether no offsets satisfy all messages. They are then all 0.
    pub is_contradictory: bool,
}

impl ClockOffsets {
    pub fn of(&self, lane: Lane) -> u64 {
        match lane {
            Lane::Node(node) | Lane::Client(node) => self.by_node_ns.get(node as usize).copied().unwrap_or(0),
            Lane::World => 0,
        }
    }
}

impl TraceMerger {
    /// Returns the messages whose fingerprint was sent and received only once.
    pub(super) fn unique_pairs(&self) -> Vec<Pair> {
        let received = unique_indexes(&self.received);
        let mut pairs = Vec::new();
        for (fingerprint, sent) in unique_indexes(&self.sent) {
            if let Some(sent) = sent
                && let Some(&Some(received)) = received.get(&fingerprint)
            {
                pairs.push(Pair { sent, received });
            }
        }
        pairs
    }

    /// Returns the smallest clock corrections with which none of `pairs` is received before it was sent.
    pub(super) fn clock_offsets(&self, pairs: &[Pair]) -> ClockOffsets {
        let shortest = self.shortest_transits(pairs);

        // This is Bellman-Ford: if the offsets still grow after one round per node, they never stop.
        let mut offsets = vec![0_i128; self.nodes.len()];
        for _ in 0..=self.nodes.len() {
            let mut is_solved = true;
            for (&(from, to), &took) in &shortest {
                let earliest = offsets[from as usize] - took;
                if offsets[to as usize] < earliest {
                    offsets[to as usize] = earliest;
                    is_solved = false;
                }
            }

            if is_solved {
                let offsets = offsets.into_iter().map(|ns| u64::try_from(ns).unwrap_or(0));
                return ClockOffsets {
                    by_node_ns: offsets.collect(),
                    is_contradictory: false,
                };
            }
        }

        ClockOffsets {
            by_node_ns: vec![0; self.nodes.len()],
            is_contradictory: true,
        }
    }

    /// Returns the shortest transit time from each node to each other, according to their clocks. It can be
    /// negative.
    fn shortest_transits(&self, pairs: &[Pair]) -> BTreeMap<(u32, u32), i128> {
        let mut shortest = BTreeMap::new();
        for pair in pairs {
            let message = &self.sent[pair.sent].trace;
            if let MessageOutcome::Heard(at) = self.received[pair.received].trace.outcome
                && let Lane::Node(from) = message.from
                && let Lane::Node(to) = message.to
            {
                let took = i128::from(at) - i128::from(message.sent_ns);
                let known = shortest.entry((from, to)).or_insert(took);
                *known = took.min(*known);
            }
        }
        shortest
    }

    /// Sets the arrival time of each sent message.
    ///
    /// If several sent messages have the same fingerprint, a received message is matched with the last one
    /// sent before it. A received message without a match is added as if it had been sent when it arrived.
    pub(super) fn match_messages(&mut self, pairs: &[Pair]) {
        let matched: BTreeSet<usize> = pairs.iter().map(|pair| pair.received).collect();
        for pair in pairs {
            self.sent[pair.sent].trace.outcome = self.received[pair.received].trace.outcome;
        }

        let mut unmatched = self.unmatched_sends();
        let received = std::mem::take(&mut self.received);
        for (index, observed) in received.into_iter().enumerate() {
            let Some(fingerprint) = observed.fingerprint else {
                continue;
            };
            let mut trace = observed.trace;
            let MessageOutcome::Heard(at) = trace.outcome else {
                continue;
            };
            if matched.contains(&index) {
                continue;
            }

            let candidates = unmatched.entry(fingerprint).or_default();
            let mut last_sent = None;
            while let Some(sent) = candidates.pop_front_if(|sent| self.sent[*sent].trace.sent_ns <= at) {
                last_sent = Some(sent);
            }

            match last_sent {
                Some(sent) => self.sent[sent].trace.outcome = MessageOutcome::Heard(at),
                None => {
                    trace.text = with_note(&trace.text, "when it was sent is not known");
                    self.sent.push(Observed::without_counterpart(trace));
                }
            }
        }
    }

    /// Returns the indexes of the sent messages without an arrival, by fingerprint, earliest first.
    fn unmatched_sends(&self) -> BTreeMap<u64, VecDeque<usize>> {
        let mut in_order: Vec<usize> = (0..self.sent.len()).collect();
        in_order.sort_by_key(|index| self.sent[*index].trace.sent_ns);

        let mut unmatched: BTreeMap<u64, VecDeque<usize>> = BTreeMap::new();
        for index in in_order {
            let sent = &self.sent[index];
            if let Some(fingerprint) = sent.fingerprint
                && matches!(sent.trace.outcome, MessageOutcome::UnderWay(_))
            {
                unmatched.entry(fingerprint).or_default().push_back(index);
            }
        }
        unmatched
    }

    /// Marks a message as lost if it did not arrive although its receiver kept recording.
    pub(super) fn mark_lost_messages(&mut self) {
        for Observed { trace, .. } in &mut self.sent {
            let Lane::Node(to) = trace.to else { continue };
            let MessageOutcome::UnderWay(_) = trace.outcome else {
                continue;
            };

            let is_unrecorded = self
                .unrecorded
                .iter()
                .any(|(node, period)| *node == to && period.contains(&trace.sent_ns));
            // The recorded nodes have the first lanes.
            let has_recording = to < self.recorded;
            if !has_recording || is_unrecorded {
                trace.text = with_note(&trace.text, "whether it arrived is not known");
            } else if let Some(&last_ns) = self.last_ns.get(&to)
                && last_ns > trace.sent_ns + LOST_AFTER_NS
            {
                trace.outcome = MessageOutcome::Lost;
            }
        }
    }
}

/// Maps each fingerprint to the index of its message, or to `None` if several messages have it.
fn unique_indexes(messages: &[Observed]) -> BTreeMap<u64, Option<usize>> {
    let mut indexes = BTreeMap::new();
    for (index, message) in messages.iter().enumerate() {
        if let Some(fingerprint) = message.fingerprint {
            indexes
                .entry(fingerprint)
                .and_modify(|index| *index = None)
                .or_insert(Some(index));
        }
    }
    indexes
}

fn with_note(text: &str, note: &str) -> String {
    format!("{text} ({note})").trim_start().to_owned()
}
