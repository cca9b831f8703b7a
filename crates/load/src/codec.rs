mod http;
mod pb;

use std::time::Duration;

use bytes::{Bytes, BytesMut};

use crate::target::Protocol;

/// The generator refuses longer responses.
const RESPONSE_BYTES_MAX: usize = 1 << 30;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Request {
    Ping,
    Get {
        key: Bytes,
    },
    /// The client asks whether a record exists, and for its context.
    Head {
        key: Bytes,
    },
    /// `context` covers the versions that the write replaces. If `wants_context` is true, the node returns the new
    /// context.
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
pub(crate) enum Response {
    /// The next write of this record sends `context`.
    Done {
        context: Option<Bytes>,
        has_siblings: bool,
    },
    Missing,
    Refused(String),
}

impl Response {
    const DONE: Self = Self::Done { context: None, has_siblings: false };
}

#[derive(Clone, Debug)]
pub(crate) struct Codec {
    pub protocol: Protocol,
    pub bucket: String,
    pub bucket_type: Option<String>,
    /// HTTP requests send this in their `Host` field.
    pub host: String,
    /// The node abandons a request after this time.
    pub timeout: Duration,
}

impl Codec {
    pub fn encode(&self, request: &Request, out: &mut BytesMut) {
        match self.protocol {
            Protocol::Pb => pb::encode(self, request, out),
            Protocol::Http => http::encode(self, request, out),
        }
    }

    /// Removes the response to `request` from the received bytes and decodes it. It returns `None` if the response is
    /// not complete yet. After an error, nothing that follows can be decoded either.
    pub fn decode(&self, request: &Request, incoming: &mut BytesMut) -> Result<Option<Response>, String> {
        match self.protocol {
            Protocol::Pb => pb::decode(request, incoming),
            Protocol::Http => http::decode(request, incoming),
        }
    }

    fn timeout_ms(&self) -> u32 {
        u32::try_from(self.timeout.as_millis()).unwrap_or(u32::MAX)
    }
}
