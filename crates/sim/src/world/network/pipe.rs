//! One direction of a simulated TCP connection.

use std::collections::VecDeque;

use bytes::BytesMut;

use crate::world::network::{RETRANSMISSION_NS, Segment};

/// A write arrives in pieces that are at least this large, and at least `PIECE_NS` apart.
const PACKET_BYTES: u64 = 1_448;
const PIECE_NS: u64 = 1_000_000;
/// How many times the retransmission timeout can double.
const DOUBLINGS_MAX: u32 = 4;

/// The bytes in flight, which arrive in the order in which they were written.
#[derive(Debug, Default)]
pub(crate) struct Pipe {
    /// Each piece, with its earliest arrival time.
    segments: VecDeque<(u64, BytesMut)>,
    bytes: u64,
    retransmissions: u32,
}

impl Pipe {
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    pub fn push(&mut self, now_ns: u64, segment: Segment, mut bytes: BytesMut) {
        let total = bytes.len() as u64;
        self.bytes += total;
        let begins_ns = now_ns + segment.queued_ns + segment.latency_ns;
        let pieces = (total / PACKET_BYTES).min(segment.transmission_ns / PIECE_NS).max(1);
        for piece in 1..=pieces {
            let length = bytes.len() / (pieces - piece + 1) as usize;
            self.segments
                .push_back((begins_ns + segment.transmission_ns * piece / pieces, bytes.split_to(length)));
        }
    }

    pub fn next_arrival_ns(&self) -> Option<u64> {
        self.segments.front().map(|(at_ns, _)| *at_ns)
    }

    /// Delays the first segment until its next retransmission, and returns that time.
    pub fn hold_back(&mut self, now_ns: u64) -> u64 {
        let retry_ns = now_ns + (RETRANSMISSION_NS << self.retransmissions.min(DOUBLINGS_MAX));
        self.retransmissions += 1;
        if let Some((at_ns, _)) = self.segments.front_mut() {
            *at_ns = retry_ns;
        }
        retry_ns
    }

    pub fn take_arrived(&mut self, now_ns: u64, out: &mut BytesMut) {
        self.retransmissions = 0;
        while let Some((_, bytes)) = self.segments.pop_front_if(|(at_ns, _)| *at_ns <= now_ns) {
            self.bytes -= bytes.len() as u64;
            out.extend_from_slice(&bytes);
        }
    }
}
