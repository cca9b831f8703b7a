//! The state of one connection: which messages the client may send at each point, and how the connection
//! ends.
//!
//! As in Riak, if security is enabled, the client must start TLS and log in before it sends requests.
//! Connections can be long-lived, so for every request the node rechecks whether security is enabled, what
//! the user may do, and whether the user could still log in.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use cartwheel_riak::ErrorCode;
use cartwheel_riak::pb::frame::{Frame, FrameError};
use cartwheel_riak::pb::message::{RpbAuthReq, RpbErrorResp};
use cartwheel_riak::pb::{Refusal, Request, code};
use cartwheel_riak::serve::pb::Connection;
use tokio::io::AsyncWriteExt;
use tokio::time::error::Elapsed;
use tokio::time::{Duration, timeout};

use super::incoming::{FrameReceiver, ReceiveError, ReceivedFrame};
use super::outgoing::ResponseWriter;
use super::{RequestFailure, dispatch};
use crate::clients::connection::{ClientConnection, ConnectionEnd};
use crate::clients::linger::discard_input;
use crate::clients::write_timeout::WriteTimeoutStream;
use crate::security::{Denial, DenialReason, Login};
use cartwheel_runtime::connection_limiter::{ConnectionState, EVICTED};
use cartwheel_tls::{Proof, Stream, Transport};

const FAILED_LOGINS_MAX: u8 = 3;
/// The timeout for shutting down the write side. With TLS, that sends a message, which the client has to
/// read.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) struct Session<'a> {
    pub client: ClientConnection,
    tls: &'a Transport,
    connection: Connection,
    user: Option<Login>,
    failed_logins: u8,
    wants_error_codes: bool,
}

enum NextAction {
    Request,
    StartTls,
    End(ConnectionEnd),
}

impl<'a> Session<'a> {
    pub fn new(client: ClientConnection, tls: &'a Transport) -> Self {
        Self {
            connection: Connection::new(&client.api.node),
            client,
            tls,
            user: None,
            failed_logins: 0,
            wants_error_codes: false,
        }
    }

    pub async fn run(&mut self, stream: Stream) -> ConnectionEnd {
        let api = Arc::clone(&self.client.api);
        let mut stream = WriteTimeoutStream::new(stream, api.bodies.timeout);
        let mut incoming = FrameReceiver::new(&api.bodies);

        loop {
            let next = match self.next_frame(&mut incoming, &mut stream).await {
                Ok(received) => {
                    // Until the client has logged in, the connection stays pending and evictable.
                    if self.is_admitted() {
                        self.client.permit.set_state(ConnectionState::Busy);
                    }
                    let next = self.serve(received, &mut stream).await;
                    self.client.permit.set_state(self.state_between_requests());
                    next
                }
                Err(end) => NextAction::End(end),
            };

            match next {
                NextAction::Request => {}
                NextAction::End(end) => return end,
                // Data sent before the handshake is not protected by TLS, and could have come from anyone.
                NextAction::StartTls if !incoming.is_empty() => {
                    return ConnectionEnd::Rejected(
                        "tls",
                        "data arrived between STARTTLS and TLS".to_owned(),
                    );
                }
                NextAction::StartTls => match self.client.start_tls(self.tls, stream.into_inner()).await {
                    Ok(tls_stream) => stream = WriteTimeoutStream::new(tls_stream, api.bodies.timeout),
                    Err(end) => return end,
                },
            }
        }
    }

    /// Returns the next frame, or how the connection ended. If the frame is rejected, the client is told why.
    async fn next_frame(
        &mut self,
        incoming: &mut FrameReceiver<'_>,
        stream: &mut WriteTimeoutStream,
    ) -> Result<ReceivedFrame, ConnectionEnd> {
        let max = self.frame_bytes_max();
        // A client that still has to log in gets the same timeout as an HTTP request head.
        let is_admitted = self.is_admitted();
        let login_timeout = (!is_admitted).then_some(self.client.api.header_timeout);

        let refusal = tokio::select! {
            biased;
            () = self.client.stop.wait() => return Err(ConnectionEnd::Closed),
            () = self.client.permit.evicted() => {
                return Err(match self.client.permit.state() {
                    ConnectionState::Pending => ConnectionEnd::Rejected("evicted", EVICTED.to_owned()),
                    ConnectionState::Idle | ConnectionState::Busy => {
                        self.client.api.rejections.count_connection("evicted");
                        ConnectionEnd::Closed
                    }
                });
            }
            received = with_timeout(login_timeout, incoming.next(stream, max)) => match received {
                Ok(Ok(received)) => return Ok(received),
                Ok(Err(ReceiveError::Closed)) => return Err(ConnectionEnd::Closed),
                Ok(Err(ReceiveError::Broken(why))) => return Err(ConnectionEnd::Broken(why)),
                Ok(Err(ReceiveError::TimedOut(too_slow))) => {
                    let why = format!("a message is incomplete: {too_slow}");
                    return Err(ConnectionEnd::Rejected("timeout", why));
                }
                Ok(Err(ReceiveError::Refused(refusal))) => refusal,
                Err(Elapsed { .. }) => {
                    return Err(ConnectionEnd::Rejected("timeout", "login timed out".to_owned()));
                }
            },
        };

        let why = refusal.to_string();
        // Riak closes the connection without an error message if a frame has no code.
        if !matches!(refusal, Refusal::Frame(FrameError::Empty)) {
            let mut out = ResponseWriter::new(stream, &self.client.memory);
            if out.send(&self.refuse(&refusal, true)).await.is_ok() && out.flush().await.is_ok() {
                self.shut_down(stream).await;
            }
        }
        Err(ConnectionEnd::Rejected("invalid", why))
    }

    /// Returns whether the client may send requests yet.
    fn is_admitted(&self) -> bool {
        self.user.is_some() || self.client.api.gate.is_open_to(self.client.origin.address)
    }

    /// Returns the maximum frame size: a value plus its metadata or, before login, just enough for a name and
    /// password.
    fn frame_bytes_max(&self) -> usize {
        let api = &self.client.api;
        if self.is_admitted() {
            api.header_bytes_max + api.bodies.body_bytes_max
        } else {
            api.header_bytes_max
        }
    }

    fn state_between_requests(&self) -> ConnectionState {
        if self.is_admitted() {
            ConnectionState::Idle
        } else {
            ConnectionState::Pending
        }
    }

    /// Responds to one frame, and shuts the connection down if that response was the last.
    async fn serve(&mut self, received: ReceivedFrame, stream: &mut WriteTimeoutStream) -> NextAction {
        let memory = Arc::clone(&self.client.memory);
        memory.begin_request(received.reserved.bytes() > 0);
        let next = self
            .respond(received, &mut ResponseWriter::new(stream, &memory))
            .await;
        if let Ok(NextAction::End(_)) = next {
            self.shut_down(stream).await;
        }
        next.unwrap_or_else(|error| NextAction::End(error.into()))
    }

    async fn respond(
        &mut self,
        received: ReceivedFrame,
        out: &mut ResponseWriter<'_>,
    ) -> io::Result<NextAction> {
        self.wants_error_codes = self.wants_error_codes || received.frame.asks_for_error_codes();
        let result = self.handle_frame(&received.frame, out).await;
        drop(received);
        let next = match result {
            Ok(next) => next,
            Err(failure) => self.report_failure(failure, out).await?,
        };
        out.flush().await?;
        Ok(next)
    }

    /// Sends the error response for `failure`, and decides whether the connection stays open.
    async fn report_failure(
        &self,
        failure: RequestFailure,
        out: &mut ResponseWriter<'_>,
    ) -> io::Result<NextAction> {
        let refusal = match failure {
            RequestFailure::Disconnected(error) => return Err(error),
            // The user's login is no longer valid.
            RequestFailure::Denied(Denial {
                refusal: cartwheel_riak::http::Refusal::Unauthenticated,
                reason,
            }) => {
                out.send(&self.refuse(&Refusal::Unauthenticated, true)).await?;
                return Ok(NextAction::End(ConnectionEnd::Rejected(
                    "denied",
                    reason.to_string(),
                )));
            }
            RequestFailure::Denied(Denial { refusal, reason }) => {
                self.client.api.log_refusal(&self.client.origin, &reason);
                Refusal::Other(refusal.code(), refusal.to_string())
            }
            RequestFailure::Refused(refusal) => refusal,
        };

        let next = if refusal.closes() {
            NextAction::End(ConnectionEnd::Broken(refusal.to_string()))
        } else if self.failed_logins >= FAILED_LOGINS_MAX {
            NextAction::End(ConnectionEnd::Rejected(
                "denied",
                "too many failed logins".to_owned(),
            ))
        } else {
            NextAction::Request
        };
        let is_last = matches!(next, NextAction::End(_));
        out.send(&self.refuse(&refusal, is_last)).await?;
        Ok(next)
    }

    /// Counts a refusal, and returns its message.
    fn refuse(&self, refusal: &Refusal, is_last: bool) -> RpbErrorResp {
        let api = &self.client.api;
        let code = refusal.code();
        api.rejections.count_request(code);
        api.rejections.recent.count(code);

        let explained = api.full_disk_message(code).map(|why| Refusal::Other(code, why));
        let refusal = explained.as_ref().unwrap_or(refusal);
        if self.wants_error_codes {
            refusal.message_with_code(is_last)
        } else {
            refusal.message()
        }
    }

    /// Handles the messages that concern the session itself, and passes all others to [`dispatch`].
    async fn handle_frame(
        &mut self,
        frame: &Frame,
        out: &mut ResponseWriter<'_>,
    ) -> Result<NextAction, RequestFailure> {
        let ClientConnection { api, origin, .. } = &self.client;
        let principal = if !api.gate.is_on() {
            match api.gate.admit_without_login(origin) {
                Ok(principal) => principal,
                Err(denial) => return Ok(self.turn_away(&denial.reason, out).await?),
            }
        } else if origin.proof == Proof::NoTls {
            return Ok(self.handle_before_tls(frame, out)?);
        } else if let Some(user) = &mut self.user {
            api.gate
                .principal(origin, user)
                .map_err(Denial::unauthenticated)?
        } else if frame.code == code::AUTH_REQ {
            return self.log_in(frame, out).await;
        } else {
            return Err(Refusal::Unauthenticated.into());
        };

        // Security is off or the client has logged in, so these two messages are out of place.
        match frame.code {
            code::START_TLS => return Err(Refusal::NoSecurity.into()),
            code::AUTH_REQ => return Err(Refusal::UnknownCode(code::AUTH_REQ).into()),
            _ => {}
        }

        let request = Request::read(frame.clone())?;
        dispatch::run(&self.client, &mut self.connection, &principal, request, out).await?;
        Ok(NextAction::Request)
    }

    /// Ends the connection of a client that is not served while security is off.
    async fn turn_away(&self, reason: &DenialReason, out: &mut ResponseWriter<'_>) -> io::Result<NextAction> {
        // After any other code, released clients do not try another node.
        let code = if *reason == DenialReason::UsersAwaited {
            ErrorCode::Overloaded
        } else {
            ErrorCode::Denied
        };
        let reason = reason.to_string();
        out.send(&self.refuse(&Refusal::Other(code, reason.clone()), true))
            .await?;
        Ok(NextAction::End(ConnectionEnd::Rejected("denied", reason)))
    }

    fn handle_before_tls(&self, frame: &Frame, out: &mut ResponseWriter<'_>) -> Result<NextAction, Refusal> {
        if frame.code != code::START_TLS {
            return Err(Refusal::TlsRequired);
        }
        if !self.tls.has_tls() {
            return Err(Refusal::Invalid(
                "STARTTLS: this node has no certificate (client_tls)".to_owned(),
            ));
        }
        out.send_bare(code::START_TLS);
        Ok(NextAction::StartTls)
    }

    async fn log_in(
        &mut self,
        frame: &Frame,
        out: &mut ResponseWriter<'_>,
    ) -> Result<NextAction, RequestFailure> {
        let Request::Auth(RpbAuthReq { user, password }) = Request::read(frame.clone())? else {
            return Err(Refusal::Unauthenticated.into());
        };
        let text = |bytes: &Bytes| String::from_utf8_lossy(bytes).into_owned();
        let user = text(&user);
        let password = text(&password);

        let result = tokio::select! {
            biased;
            () = self.client.permit.evicted() => {
                return Ok(NextAction::End(ConnectionEnd::Rejected("evicted", EVICTED.to_owned())));
            }
            result = self.client.api.gate.log_in(&self.client.origin, &user, &password) => result,
        };

        match result {
            Ok(login) => {
                self.client.watch.on_login(login.clone());
                self.user = Some(login);
                out.send_bare(code::AUTH_RESP);
                Ok(NextAction::Request)
            }
            Err(reason) => {
                self.client.api.log_refusal(&self.client.origin, &reason);
                if reason == DenialReason::TooManyChecks {
                    return Err(Refusal::TooManyPasswordChecks.into());
                }
                self.failed_logins += 1;
                if reason == DenialReason::UsersAwaited {
                    // After any other code, released clients do not try to log in at another node.
                    return Err(Refusal::Other(ErrorCode::Overloaded, reason.to_string()).into());
                }
                Err(Refusal::AuthenticationFailed.into())
            }
        }
    }

    /// Shuts down the write side, then discards the client's remaining input.
    async fn shut_down(&mut self, stream: &mut WriteTimeoutStream) {
        // Make the connection evictable while it lingers.
        self.client.permit.set_state(self.state_between_requests());
        if let Ok(Ok(())) = timeout(SHUTDOWN_TIMEOUT, stream.shutdown()).await {
            let ClientConnection {
                api, permit, stop, ..
            } = &mut self.client;
            discard_input(stream, permit, stop, api.bodies.timeout).await;
        }
    }
}

/// Waits for `work`, indefinitely if `limit` is `None`, since a client may keep an idle connection open.
async fn with_timeout<T>(limit: Option<Duration>, work: impl Future<Output = T>) -> Result<T, Elapsed> {
    match limit {
        Some(limit) => timeout(limit, work).await,
        None => Ok(work.await),
    }
}
