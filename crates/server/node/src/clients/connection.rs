//! Connection handling shared by HTTP and protocol buffers clients.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use tokio::time::timeout;

use crate::clients::access_watch::AccessWatch;
use crate::clients::admission::ResponseMemory;
use crate::clients::api::ClientApi;
use crate::clients::write_timeout::WriteTimeout;
use crate::security::Origin;
use cartwheel_runtime::connection_limiter::{ConnectionPermit, EVICTED};
use cartwheel_runtime::socket::SocketView;
use cartwheel_runtime::stop::StopSignal;
use cartwheel_tls::{ByteStream, Stream, Transport, describe_io_error};

pub(crate) struct ClientConnection {
    pub api: Arc<ClientApi>,
    pub from: SocketAddr,
    pub origin: Origin,
    pub socket: SocketView,
    pub permit: Arc<ConnectionPermit>,
    pub memory: Arc<ResponseMemory>,
    pub stop: StopSignal,
    pub watch: Arc<AccessWatch>,
}

#[derive(Debug)]
pub(crate) enum ConnectionEnd {
    /// Either side closed the connection between requests.
    Closed,
    /// The node dropped the client, for example because it is unauthenticated or not reading, or to make room
    /// for another client. Counted as a rejection, with a label for the metrics and a reason for the log.
    Rejected(&'static str, String),
    Broken(String),
}

impl From<io::Error> for ConnectionEnd {
    fn from(error: io::Error) -> Self {
        match WriteTimeout::of(&error) {
            Some(write_timeout) => Self::Rejected("timeout", write_timeout.to_string()),
            None => Self::Broken(describe_io_error(&error)),
        }
    }
}

impl ClientConnection {
    /// Performs the TLS handshake, if TLS is configured.
    pub async fn start_tls(
        &mut self,
        tls: &Transport,
        stream: impl ByteStream + 'static,
    ) -> Result<Stream, ConnectionEnd> {
        let result = tokio::select! {
            () = self.stop.wait() => return Err(ConnectionEnd::Closed),
            () = self.permit.evicted() => return Err(ConnectionEnd::Rejected("evicted", EVICTED.to_owned())),
            result = timeout(self.api.header_timeout, tls.accept(stream)) => result,
        };

        match result {
            Ok(Ok((stream, proof, certificate))) => {
                self.origin.proof = proof;
                self.watch.on_handshake(self.origin.clone(), certificate);
                Ok(stream)
            }
            Ok(Err(why)) if why.is_hang_up() => Err(ConnectionEnd::Broken(why.to_string())),
            Ok(Err(why)) => {
                self.api
                    .rejections
                    .recent
                    .count_handshake(self.from.ip(), &why.to_string());
                Err(ConnectionEnd::Rejected("tls", format!("TLS: {why}")))
            }
            Err(_) => Err(ConnectionEnd::Rejected(
                "timeout",
                "TLS handshake timed out".to_owned(),
            )),
        }
    }

    pub fn log_end(&self, end: &ConnectionEnd) {
        match end {
            ConnectionEnd::Closed => {}
            ConnectionEnd::Rejected(label, reason) => self.api.log_rejection(self.from, label, reason),
            ConnectionEnd::Broken(reason) => {
                tracing::debug!(from = %self.from, reason, "client connection broke");
            }
        }
    }
}
