use std::net::SocketAddr;

use bytes::BytesMut;

use crate::codec::{Request, Response};

/// Translates between requests and the bytes of one connection, and does no I/O. A program can implement it to give another kind of
/// server the same load: see [`Target::custom`](crate::Target::custom).
pub trait Session {
    fn send(&mut self, request: &Request, outgoing: &mut BytesMut);

    /// Takes bytes from `incoming`, and returns the response to `oldest`, the first unanswered request, as soon as it is complete. The
    /// protocol may add messages of its own to `outgoing`. An error ends the connection.
    fn receive(
        &mut self,
        oldest: Option<&Request>,
        incoming: &mut BytesMut,
        outgoing: &mut BytesMut,
    ) -> Result<Option<Response>, String>;
}

/// The load generator calls this function for each connection.
pub type SessionFactory = fn(node: SocketAddr, bucket: &str) -> Box<dyn Session>;
