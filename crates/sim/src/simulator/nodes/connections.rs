//! Passes the messages with large sets and maps through the encoding of real connections. The receiver then works with the value
//! that it has built from a base and a difference.

use std::collections::BTreeMap;

use bytes::BytesMut;
use cartwheel_core::internal::Message;
use cartwheel_wire::{AmendmentReader, AmendmentWriter};

use crate::node_index::NodeIndex;

/// The slots hold only a few values of a workload, so bases are dropped too.
const BASES_BYTES_MAX: u64 = 256 << 10;

/// A process has these connections from its peers.
#[derive(Debug, Default)]
pub(crate) struct Connections(BTreeMap<NodeIndex, Connection>);

#[derive(Debug)]
struct Connection {
    /// A new start of either end makes a new connection.
    starts: [u32; 2],
    writer: AmendmentWriter,
    reader: AmendmentReader,
}

impl Connections {
    #[cold]
    pub fn carry(&mut self, from: NodeIndex, starts: [u32; 2], message: &mut Message) {
        let open = || Connection {
            starts,
            writer: AmendmentWriter::with_limit(BASES_BYTES_MAX),
            reader: AmendmentReader::default(),
        };
        let connection = self.0.entry(from).or_insert_with(open);
        if connection.starts != starts {
            *connection = open();
        }
        let mut bytes = BytesMut::new();
        connection.writer.put_message(&mut bytes, message, |_| false);
        let received =
            connection.reader.decode_message(bytes.freeze()).expect("a peer can read an amendment");
        assert!(received == *message, "an amendment has changed a message");
        *message = received;
    }
}
