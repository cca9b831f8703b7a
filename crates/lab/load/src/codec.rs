//! The generator's requests and responses, and their encoding in Riak's two protocols.

mod http;
mod pb;

use std::net::SocketAddr;
use std::time::Duration;

use bytes::{Bytes, BytesMut};

use crate::session::Session;
use crate::target::Protocol;

/// Longer responses are rejected.
const RESPONSE_BYTES_MAX: usize = 1 << 30;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    Ping,
    Get {
        key: Bytes,
    },
    /// Checks whether a record exists, and fetches its context.
    Head {
        key: Bytes,
    },
    /// Replaces the versions that `context` covers. With `wants_context`, the node returns the new context.
    Put {
        key: Bytes,
        value: Bytes,
        context: Option<Bytes>,
        wants_context: bool,
    },
    Scan {
        from: Bytes,
        count: u32,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// Success. `context` is for the next write to the record.
    Done {
        context: Option<Bytes>,
        has_siblings: bool,
    },
    Missing,
    Refused(String),
}

impl Response {
    pub const DONE: Self = Self::Done {
        context: None,
        has_siblings: false,
    };
}

#[derive(Clone, Debug)]
pub(crate) struct Codec {
    pub protocol: Protocol,
    pub bucket: String,
    pub bucket_type: Option<String>,
    /// The `Host` header of HTTP requests.
    pub host: String,
    /// The server-side timeout of each request.
    pub timeout: Duration,
}

impl Codec {
    pub fn open_session(&self, node: SocketAddr) -> Box<dyn Session> {
        let codec = self.clone();
        match self.protocol {
            Protocol::Pb => Box::new(RiakSession {
                codec,
                encode: pb::encode,
                decode: pb::decode,
            }),
            Protocol::Http => Box::new(RiakSession {
                codec,
                encode: http::encode,
                decode: http::decode,
            }),
            Protocol::Custom(factory) => factory(node, &self.bucket),
        }
    }

    fn timeout_ms(&self) -> u32 {
        u32::try_from(self.timeout.as_millis()).unwrap_or(u32::MAX)
    }
}

/// A session for either of Riak's protocols, in which a node sends only responses, in request order.
struct RiakSession {
    codec: Codec,
    encode: fn(&Codec, &Request, &mut BytesMut),
    decode: fn(&Request, &mut BytesMut) -> Result<Option<Response>, String>,
}

impl Session for RiakSession {
    fn send(&mut self, request: &Request, outgoing: &mut BytesMut) {
        (self.encode)(&self.codec, request, outgoing);
    }

    fn receive(
        &mut self,
        oldest: Option<&Request>,
        incoming: &mut BytesMut,
        _: &mut BytesMut,
    ) -> Result<Option<Response>, String> {
        match oldest {
            Some(request) => (self.decode)(request, incoming),
            None if incoming.is_empty() => Ok(None),
            None => Err("unsolicited response".to_owned()),
        }
    }
}
