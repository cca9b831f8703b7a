//! A connection to one node, which sends and receives frames for one request at a time.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;

use bytes::{Buf, Bytes, BytesMut};
use cartwheel_riak::ErrorCode;
use cartwheel_riak::pb::code;
use cartwheel_riak::pb::frame::{self, Frame, FrameError};
use cartwheel_riak::pb::message::{RpbAuthReq, RpbErrorResp};
use prost::Message;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::runtime::{self, Handle};
use tokio::time::Instant;
use tokio_rustls::TlsConnector;

use crate::deadline::Timeouts;
use crate::node::Node;
use crate::simulation;
use crate::tls::CurrentTls;

/// A longer response violates the protocol.
const FRAME_BYTES_MAX: usize = 1 << 30;
/// The room for a read. Responses share the buffer's memory, so a small value that a program keeps must not hold
/// much of it. Nor must a wrong length reserve much.
const READ_BYTES: RangeInclusive<usize> = 2 << 10..=16 << 20;
/// The limit on unsent data in a socket. If the kernel buffered megabytes at once, a slow link would look
/// like a silent node.
#[cfg(target_os = "linux")]
const UNSENT_BYTES_MAX: u32 = 32 << 10;

#[allow(missing_docs, reason = "only a hidden module exports it")]
pub trait Transport: AsyncRead + AsyncWrite + Send + Sync + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Sync + Unpin> Transport for T {}

#[derive(Clone)]
pub(crate) struct Credentials {
    pub tls: Arc<CurrentTls>,
    pub user: String,
    pub password: String,
}

pub(crate) enum ConnectError {
    /// Includes the case that the node closed the connection.
    Unreachable(io::Error),
    /// Another node of the same name has accepted first.
    Elsewhere(Arc<Node>),
    /// The handshake has failed, perhaps only because of this node's files.
    Tls(String),
    /// Every node would reject this client.
    Rejected(String),
    /// For example, too many password checks are queued. The node may accept this client later.
    Overloaded(String),
    /// The client already uses the maximum number of connections to this node.
    AllInUse,
}

impl From<io::Error> for ConnectError {
    fn from(error: io::Error) -> Self {
        Self::Unreachable(error)
    }
}

/// The process and runtime that opened a connection, which only works there. A forked process would read its
/// parent's responses, and a socket only wakes its task while its own runtime is running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Owner {
    pub process: u32,
    runtime: runtime::Id,
}

impl Owner {
    pub fn current() -> Self {
        Self {
            process: std::process::id(),
            runtime: Handle::current().id(),
        }
    }
}

pub(crate) struct Connection {
    stream: Box<dyn Transport>,
    buffer: BytesMut,
    pub owner: Owner,
}

impl Drop for Connection {
    fn drop(&mut self) {
        // A forked process shares its parent's event queue, and dropping the socket would deregister it
        // there.
        if self.owner.process != std::process::id() {
            std::mem::forget(self.take_stream());
        }
    }
}

/// Connects to one of the `addresses` of `name`, and returns which. A simulated name can have none.
pub(crate) async fn dial(
    name: &str,
    addresses: &[SocketAddr],
) -> io::Result<(Option<SocketAddr>, Box<dyn Transport>)> {
    if !simulation::is_running() {
        let tcp = cartwheel_dial::connect(addresses).await?;
        tcp.set_nodelay(true)?;
        #[cfg(target_os = "linux")]
        let _ = socket2::SockRef::from(&tcp).set_tcp_notsent_lowat(UNSENT_BYTES_MAX);
        return Ok((tcp.peer_addr().ok(), Box::new(tcp)));
    }

    if addresses.is_empty() {
        return Ok((None, simulation::connect(name).await?));
    }
    match cartwheel_dial::first_success(addresses.to_vec(), |address| {
        simulation::connect(&address.to_string())
    })
    .await
    {
        Ok((address, stream)) => Ok((Some(address), stream)),
        Err(mut failures) => Err(failures.swap_remove(0).1),
    }
}

impl Connection {
    /// Authenticates to `address` (`host:port`) if there are `credentials`. Simulated nodes take none.
    pub async fn open(
        stream: Box<dyn Transport>,
        address: &str,
        credentials: Option<&Credentials>,
        timeouts: Timeouts,
    ) -> Result<Self, ConnectError> {
        let plain = Self::new(stream);
        match credentials {
            Some(credentials) if !simulation::is_running() => {
                plain.authenticate(address, credentials, timeouts).await
            }
            _ => Ok(plain),
        }
    }

    fn new(stream: Box<dyn Transport>) -> Self {
        Self {
            stream,
            buffer: BytesMut::new(),
            owner: Owner::current(),
        }
    }

    fn take_stream(&mut self) -> Box<dyn Transport> {
        std::mem::replace(&mut self.stream, Box::new(tokio::io::empty()))
    }

    async fn authenticate(
        mut self,
        address: &str,
        credentials: &Credentials,
        timeouts: Timeouts,
    ) -> Result<Self, ConnectError> {
        self.expect(&encode_empty(code::START_TLS), code::START_TLS, timeouts)
            .await?;

        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned())
            .map_err(|error| ConnectError::Rejected(format!("{host:?} is not a valid host name: {error}")))?;
        let tls = TlsConnector::from(credentials.tls.config())
            .connect(name, self.take_stream())
            .await
            .map_err(handshake_error)?;

        let mut encrypted = Self::new(Box::new(tls));
        let request = RpbAuthReq {
            user: credentials.user.clone().into(),
            password: credentials.password.clone().into(),
        };
        let mut auth = BytesMut::new();
        frame::put_request(&mut auth, &request);
        encrypted.expect(&auth, code::AUTH_RESP, timeouts).await?;
        Ok(encrypted)
    }

    /// Sends one step of the login, and fails unless the response has the message code `expected`.
    async fn expect(
        &mut self,
        request: &[u8],
        expected: u8,
        mut timeouts: Timeouts,
    ) -> Result<(), ConnectError> {
        let Frame { code, body } = match self.exchange(request, &mut timeouts).await {
            Ok(response) => response,
            // With TLS 1.3, this is the first point at which a node can report that it rejected the client's
            // certificate.
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                return Err(ConnectError::Tls(format!("TLS: {error}")));
            }
            Err(error) => return Err(ConnectError::Unreachable(error)),
        };

        if code == expected {
            return Ok(());
        }
        if code != code::ERROR_RESP {
            let reason = format!("it answered with message {code} instead of {expected}");
            return Err(ConnectError::Rejected(reason));
        }

        let message = decode_error(body);
        Err(match message.error_code() {
            ErrorCode::Overloaded => ConnectError::Overloaded(message.text()),
            _ => ConnectError::Rejected(message.text()),
        })
    }

    /// Sends a frame, and returns the first frame of the response.
    pub async fn exchange(&mut self, request: &[u8], timeouts: &mut Timeouts) -> io::Result<Frame> {
        let began = Instant::now();
        match self.send(request, timeouts).await {
            // The end of the request may still be in the socket's buffer, and the node cannot respond before
            // it arrives. On a slow link that would look like silence, so extend the limit by the time spent
            // sending.
            Ok(()) => {
                let usual = timeouts.silence;
                timeouts.silence = usual.map(|limit| limit.saturating_add(began.elapsed()));
                let response = self.receive(timeouts).await;
                timeouts.silence = usual;
                response
            }
            Err(error) if error.kind() == io::ErrorKind::TimedOut => Err(error),
            // A node may reject a request and close the connection before it has received all of it.
            Err(error) => match self.receive(timeouts).await {
                Ok(response) if response.code == code::ERROR_RESP => Ok(response),
                _ => Err(error),
            },
        }
    }

    async fn send(&mut self, mut request: &[u8], timeouts: &mut Timeouts) -> io::Result<()> {
        while !request.is_empty() {
            let written = timeouts.transfer(self.stream.write_buf(&mut request)).await??;
            if written == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
        }
        timeouts.transfer(self.stream.flush()).await?
    }

    pub async fn receive(&mut self, timeouts: &mut Timeouts) -> io::Result<Frame> {
        loop {
            let frame = frame::take(&mut self.buffer, FRAME_BYTES_MAX)
                .map_err(|error| describe_frame_error(&self.buffer, error))?;
            if let Some(frame) = frame {
                return Ok(frame);
            }

            self.make_room();
            let has_begun = self.buffer.has_remaining();
            let read = self.stream.read_buf(&mut self.buffer);
            let received = if has_begun {
                timeouts.transfer(read).await??
            } else {
                timeouts.wait(read).await??
            };
            if received == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
    }

    /// Makes room for the rest of the incomplete frame. By itself, the buffer would grow from 64 bytes, with a
    /// read and a copy for each doubling.
    fn make_room(&mut self) {
        let size = frame::announced(&self.buffer, FRAME_BYTES_MAX).ok().flatten();
        let missing = size.map_or(0, |size| frame::LENGTH_BYTES + size - self.buffer.len());
        if self.buffer.len() == self.buffer.capacity() {
            self.buffer
                .reserve(missing.clamp(*READ_BYTES.start(), *READ_BYTES.end()));
        }
    }

    /// Returns whether an idle connection is unusable, because the node has closed it or sent unsolicited
    /// data.
    pub async fn is_stale(&mut self) -> bool {
        if self.buffer.has_remaining() {
            return true;
        }

        // Poll once, without waiting: the read is ready if there is data, an error, or the end of the stream.
        let mut byte = [0; 1];
        poll_fn(|cx| {
            let mut buffer = ReadBuf::new(&mut byte);
            Poll::Ready(Pin::new(&mut self.stream).poll_read(cx, &mut buffer).is_ready())
        })
        .await
    }
}

/// Distinguishes an error of TLS itself, such as a bad certificate, from a failure of the network.
fn handshake_error(error: io::Error) -> ConnectError {
    if error.get_ref().is_some_and(|inner| inner.is::<rustls::Error>()) {
        ConnectError::Tls(format!("TLS: {error}"))
    } else {
        ConnectError::Unreachable(error)
    }
}

/// Adds a hint if the node speaks HTTP, because users often give the HTTP port by mistake.
fn describe_frame_error(received: &[u8], error: FrameError) -> io::Error {
    let speaks_http = "it speaks HTTP; use its protocol buffers port, which is usually 8087";
    if received.starts_with(b"HTTP/") {
        io::Error::new(io::ErrorKind::InvalidData, speaks_http)
    } else {
        io::Error::new(io::ErrorKind::InvalidData, error)
    }
}

pub(crate) fn encode_empty(code: u8) -> BytesMut {
    let mut frame = BytesMut::new();
    frame::put_bare(&mut frame, code);
    frame
}

pub(crate) fn decode_error(body: Bytes) -> RpbErrorResp {
    RpbErrorResp::decode(body).unwrap_or_else(|error| RpbErrorResp {
        errmsg: format!("undecodable error response: {error}").into(),
        code: Some(ErrorCode::Failed.name().into()),
        ..RpbErrorResp::default()
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::deadline::Deadline;

    #[tokio::test]
    async fn a_large_response_takes_no_more_memory_than_its_size() {
        let size = (1 << 20) + 1;
        let (near, mut far) = tokio::io::duplex(2 * size);
        far.write_u32(size.try_into().expect("small"))
            .await
            .expect("sent");
        far.write_all(&vec![1; size]).await.expect("sent");

        let mut connection = Connection::new(Box::new(near));
        let timeouts = &mut Timeouts::until(Deadline::after(Duration::from_mins(1)));
        let frame = connection.receive(timeouts).await.expect("a frame");
        assert_eq!((frame.body.len(), connection.buffer.capacity()), (size - 1, 0));
    }
}
