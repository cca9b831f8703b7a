//! One direction of a simulated TCP connection.

use std::collections::VecDeque;

use bytes::BytesMut;

use crate::simulator::network::RETRANSMISSION_NS;

/// The pause between two retransmissions doubles this often.
const DOUBLINGS_MAX: u32 = 4;

/// The bytes that are on their way. They arrive in the order in which they were written.
#[derive(Debug, Default)]
pub(super) struct Pipe {
    /// Each write, with the earliest time of its arrival.
    segments: VecDeque<(u64, BytesMut)>,
    bytes: u64,
    retransmissions: u32,
}

impl Pipe {
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    pub fn push(&mut self, arrival_ns: u64, bytes: BytesMut) {
        self.bytes += bytes.len() as u64;
        self.segments.push_back((arrival_ns, bytes));
    }

    pub fn next_arrival_ns(&self) -> Option<u64> {
        self.segments.front().map(|(at_ns, _)| *at_ns)
    }

    /// Lets the first segment wait for its next retransmission, and returns the time of that.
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
