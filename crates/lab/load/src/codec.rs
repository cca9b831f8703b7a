//! The generator's requests and responses, and their encoding in Riak's two protocols.

mod http;
mod pb;

use std::hash::{BuildHasher, RandomState};
use std::net::SocketAddr;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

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
        // Not from the plan's seed, or a node would take the puts of a second run for retries.
        let request_ids = SmallRng::seed_from_u64(RandomState::new().hash_one(node));
        match self.protocol {
            Protocol::Pb => Box::new(RiakSession {
                codec,
                request_ids,
                encode: pb::encode,
                decode: pb::decode,
            }),
            Protocol::Http => Box::new(RiakSession {
                codec,
                request_ids,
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
    /// Each put has a request ID, as those of the Rust and Python clients have.
    request_ids: SmallRng,
    encode: fn(&Codec, &Request, u128, &mut BytesMut),
    decode: fn(&Request, &mut BytesMut) -> Result<Option<Response>, String>,
}

impl Session for RiakSession {
    fn send(&mut self, request: &Request, outgoing: &mut BytesMut) {
        (self.encode)(&self.codec, request, self.request_ids.random(), outgoing);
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

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn equal_puts_differ_in_their_request_ids() {
        let put = Request::Put {
            key: "k".into(),
            value: "v".into(),
            context: None,
            wants_context: false,
        };
        for protocol in [Protocol::Pb, Protocol::Http] {
            let codec = Codec {
                protocol,
                bucket: "b".to_owned(),
                bucket_type: None,
                host: "n1".to_owned(),
                timeout: Duration::from_secs(1),
            };
            let mut sent = BTreeSet::new();
            for _ in 0..2 {
                let mut session = codec.open_session(([127, 0, 0, 1], 8087).into());
                for _ in 0..2 {
                    let mut outgoing = BytesMut::new();
                    session.send(&put, &mut outgoing);
                    sent.insert(outgoing.freeze());
                }
            }
            assert_eq!(sent.len(), 4);
        }
    }
}
