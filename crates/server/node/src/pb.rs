//! The protocol buffers server. It serves Riak's binary API, which `cartwheel-riak` parses.
//!
//! Each connection loops over reading a frame, running the request and writing the response. Pipelined
//! requests queue up in the connection, so responses are sent in request order.
//!
//! - `incoming` reads frames, and limits their size, time and memory.
//! - `outgoing` writes to potentially slow clients.
//! - `session` tracks whether the client still has to start TLS or log in.
//! - `dispatch` runs each request.

mod dispatch;
mod incoming;
mod outgoing;
mod session;

use std::io;

use cartwheel_riak::pb::Refusal;

use crate::clients::connection::ClientConnection;
use crate::clients::memory::NoMemory;
use crate::security::Denial;
use cartwheel_tls::{Stream, Transport};

use self::session::Session;

#[derive(Debug, thiserror::Error)]
#[error(transparent)]
enum RequestFailure {
    Refused(#[from] Refusal),
    Denied(#[from] Denial),
    /// The client has disconnected or stopped reading.
    Disconnected(#[from] io::Error),
}

impl From<NoMemory> for RequestFailure {
    fn from(error: NoMemory) -> Self {
        Self::Refused(error.into())
    }
}

/// Serves one connection. `tls` is used if the client starts TLS.
pub(crate) async fn serve(stream: Stream, client: ClientConnection, tls: &Transport) {
    let _metrics = client.api.metrics.open_pb_connection();
    let mut session = Session::new(client, tls);
    let end = session.run(stream).await;
    session.client.log_end(&end);
}
