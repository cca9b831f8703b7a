//! Round-tripping of messages with large sets and maps through the real wire encoding, so that the receiver
//! works with the value that it reconstructed from a base and a delta.

use std::collections::BTreeMap;

use bytes::BytesMut;
use cartwheel_core::message::Message;
use cartwheel_wire::{DecodeError, DeltaReader, DeltaWriter};

use crate::util::index::NodeIndex;

/// Room for only a few values of a workload, so that eviction of bases is exercised too.
const BASES_BYTES_MAX: u64 = 256 << 10;

/// A process's incoming connections, by peer.
#[derive(Debug, Default)]
pub(crate) struct Connections(BTreeMap<NodeIndex, Connection>);

#[derive(Debug)]
struct Connection {
    /// The start counts of both ends. A restart of either creates a new connection.
    starts: [u32; 2],
    writer: DeltaWriter,
    reader: DeltaReader,
}

impl Connections {
    /// Encodes a message on the connection from a peer, and returns what the receiver decodes.
    #[cold]
    pub fn carry(
        &mut self,
        from: NodeIndex,
        starts: [u32; 2],
        message: &Message,
    ) -> Result<Message, DecodeError> {
        let open = || Connection {
            starts,
            writer: DeltaWriter::with_limit(BASES_BYTES_MAX),
            reader: DeltaReader::default(),
        };
        let connection = self.0.entry(from).or_insert_with(open);
        if connection.starts != starts {
            *connection = open();
        }

        let mut bytes = BytesMut::new();
        connection.writer.put_message(&mut bytes, message, |_| false);
        connection.reader.decode_message(bytes.freeze())
    }
}
