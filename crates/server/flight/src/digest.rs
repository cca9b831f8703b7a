//! Digests of a node's outputs, which a replay compares with the recorded ones.

use std::hash::{Hash, Hasher};

use cartwheel_core::Output;
use cartwheel_core::canonical::CanonicalBytes;
use cartwheel_core::storage::StorageOp;
use cartwheel_core::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

use crate::entry::Values;
use crate::redact::redact_output;

/// Computes digests, reusing one buffer.
#[derive(Debug, Default)]
pub struct OutputDigest {
    bytes: CanonicalBytes,
}

impl OutputDigest {
    /// Returns the digest of all outputs of one input, in order, and of the node's next timeout.
    ///
    /// The digest is 32 bits of the xxh3 of their [canonical bytes](CanonicalBytes). With `Values::Hashes`,
    /// the outputs are [redacted](redact_output) first.
    pub fn of(&mut self, outputs: &[Output], next: Option<Instant>, values: Values) -> u32 {
        self.bytes.clear();
        for output in outputs {
            match values {
                Values::Whole | Values::None => self.add(output),
                Values::Hashes => self.add(&redact_output(output)),
            }
        }
        next.hash(&mut self.bytes);
        xxh3_64(self.bytes.as_slice()) as u32
    }

    /// Adds an output. A cluster state is large, so only its digest is added.
    fn add(&mut self, output: &Output) {
        match output {
            Output::Storage(request) => {
                request.ticket.hash(&mut self.bytes);
                match &request.op {
                    StorageOp::SaveCluster { cluster } => cluster.digest().hash(&mut self.bytes),
                    op => op.hash(&mut self.bytes),
                }
            }
            output => output.hash(&mut self.bytes),
        }
        self.bytes.write_u8(0xff);
    }
}
