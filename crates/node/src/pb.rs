//! Implements the protocol buffers server. It serves Riak's binary API, which `cartwheel-riak` parses.
//!
//! Each connection repeats these steps: read a frame, run the request, write the response. A client may send more
//! requests in the meantime. They wait in the connection, so responses are sent in the order of the requests.
//!
//! - `incoming` reads frames, and limits their size, time and memory.
//! - `outgoing` writes to clients that may be slow.
//! - `session` knows whether the client has to start TLS or to log in first.
//! - `dispatch` finds the function for each request.

mod dispatch;
mod incoming;
mod listings;
mod outgoing;
mod props;
mod session;

use std::io;

use cartwheel_riak::pb::Refusal;

use crate::clients::connection::ClientConnection;
use crate::security::Denial;
use crate::tls::{Stream, Transport};

use self::session::Session;

#[derive(Debug, thiserror::Error)]
#[error(transparent)]
enum RequestFailure {
    Refused(#[from] Refusal),
    Denied(#[from] Denial),
    /// The client has disconnected, or reads nothing.
    Disconnected(#[from] io::Error),
}

/// `tls` is for clients that start TLS.
pub(crate) async fn serve(stream: Stream, client: ClientConnection, tls: &Transport) {
    let _metrics = client.api.metrics.open_pb_connection();
    let mut session = Session::new(client, tls);
    let end = session.run(stream).await;
    session.client.log_end(&end);
}
