//! Traces of runs. Every run has a digest, which is a hash of all inputs to all nodes. A full recording is
//! made only on request, or merged from the recordings of real nodes, and can be exported for other tools.

mod chrome;
pub(crate) mod close_ups;
mod datatype;
pub(crate) mod describe;
pub(crate) mod fields;
mod format;
mod jsonl;
mod merge;
pub(crate) mod record_change;
pub(crate) mod recording;
mod shiviz;

use std::hash::Hash;

use cartwheel_core::canonical::CanonicalBytes;
use xxhash_rust::xxh3::xxh3_128;

pub use self::datatype::{operation as operation_in_words, value as data_type_in_words};
pub use self::describe::{fault as fault_in_words, text_of};
pub(crate) use self::describe::{
    request_name, siblings as siblings_in_words, value as value_in_words, version as version_in_words,
};
pub use self::format::{Format, TraceWriter, UnknownFormat};
pub use self::merge::{MergedTrace, TraceFilter, TraceMerger};
pub use self::recording::Recording;
pub(crate) use self::recording::{Lane, MessageKind, MessageOutcome, MessagePurpose, MessageTrace, Step};
pub use self::shiviz::SHIVIZ_PARSER;

/// The minimum number of bytes to hash at a time. Hashing a few bytes at a time would be much slower.
const HASHED_BYTES_MIN: usize = 4_096;

/// A hash of the time, node and contents of every input of a node, and every response to a client, in order.
///
/// The inputs' `Hash` implementations write to a buffer of little-endian words, so the digest does not depend
/// on the platform or on any hasher's key.
#[derive(Debug, Default)]
pub(crate) struct TraceDigest {
    /// The digest of the earlier inputs, followed by the bytes of the inputs not yet hashed.
    bytes: CanonicalBytes,
}

impl TraceDigest {
    /// Adds an input or a response, and returns its size in bytes.
    pub(crate) fn push(&mut self, now_ns: u64, node: u32, input: &impl Hash) -> u64 {
        if self.bytes.as_slice().len() >= HASHED_BYTES_MIN {
            let digest_so_far = self.value();
            self.bytes.clear();
            digest_so_far.hash(&mut self.bytes);
        }

        now_ns.hash(&mut self.bytes);
        node.hash(&mut self.bytes);
        let input_start = self.bytes.as_slice().len();
        input.hash(&mut self.bytes);
        (self.bytes.as_slice().len() - input_start) as u64
    }

    /// Returns the digest of all inputs so far.
    pub fn value(&self) -> u128 {
        xxh3_128(self.bytes.as_slice())
    }
}

#[cfg(test)]
mod tests {
    use cartwheel_core::id::NodeId;
    use cartwheel_core::message::LivenessMessage;

    use cartwheel_core::Input;
    use cartwheel_core::message::Message;

    use super::*;

    #[test]
    fn the_digest_is_stable_and_depends_on_time_node_and_input() {
        let ping = Input::Peer {
            from: NodeId(2),
            message: Message::Liveness(LivenessMessage::Ping),
        };
        let digest = |now, node, input: &Input| {
            let mut trace = TraceDigest::default();
            trace.push(now, node, input);
            trace.value()
        };
        let value = digest(5, 1, &ping);
        assert_ne!(value, digest(6, 1, &ping));
        assert_ne!(value, digest(5, 2, &ping));
        assert_ne!(value, digest(5, 1, &Input::Timeout));
        assert_eq!(format!("{value:032x}"), "e04d60329ee8d2321240e5953746c7af");
    }
}
