use std::net::SocketAddr;

use bytes::BytesMut;

use crate::codec::{Request, Response};

/// A sans-IO codec for one connection. Implement it to put the same load on another kind of server: see
/// [`Target::custom`](crate::Target::custom).
pub trait Session {
    fn send(&mut self, request: &Request, outgoing: &mut BytesMut);

    /// Consumes bytes from `incoming`, and returns the response to `oldest`, the first unanswered request,
    /// once it is complete. May append protocol messages to `outgoing`. An error closes the connection.
    fn receive(
        &mut self,
        oldest: Option<&Request>,
        incoming: &mut BytesMut,
        outgoing: &mut BytesMut,
    ) -> Result<Option<Response>, String>;
}

/// Creates the session for a new connection.
pub type SessionFactory = fn(node: SocketAddr, bucket: &str) -> Box<dyn Session>;
