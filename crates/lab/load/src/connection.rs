//! A client's non-blocking connection to a node.

use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::net::SocketAddr;
use std::time::Duration;

use bytes::{Buf, BytesMut};
use mio::net::TcpStream;
use mio::{Interest, Registry, Token};

use crate::codec::{Codec, Request, Response};
use crate::operation::Operation;
use crate::session::Session;

#[derive(Debug)]
pub(crate) struct SentRequest {
    pub operation: Operation,
    pub request: Request,
    pub at: Duration,
}

pub(crate) enum StreamState {
    Open,
    ClosedByNode,
}

/// A pipelined connection to a node, which responds in request order.
pub(crate) struct Connection {
    stream: TcpStream,
    session: Box<dyn Session>,
    is_open: bool,
    incoming: BytesMut,
    outgoing: BytesMut,
    unanswered: VecDeque<SentRequest>,
}

impl Connection {
    /// Starts connecting. The connection is established once [`finish_connect`](Self::finish_connect) returns
    /// `true`.
    pub fn connect(
        address: SocketAddr,
        codec: &Codec,
        registry: &Registry,
        token: Token,
    ) -> io::Result<Self> {
        let mut stream = TcpStream::connect(address)?;
        registry.register(&mut stream, token, Interest::READABLE | Interest::WRITABLE)?;
        Ok(Self {
            stream,
            session: codec.open_session(address),
            is_open: false,
            incoming: BytesMut::new(),
            outgoing: BytesMut::new(),
            unanswered: VecDeque::new(),
        })
    }

    /// Returns whether the connection has been established since the last call. Call this when the socket is
    /// ready.
    pub fn finish_connect(&mut self) -> io::Result<bool> {
        if let Some(error) = self.stream.take_error()? {
            return Err(error);
        }
        if self.is_open || self.stream.peer_addr().is_err() {
            return Ok(false);
        }

        self.stream.set_nodelay(true)?;
        self.is_open = true;
        Ok(true)
    }

    pub fn push_request(&mut self, sent: SentRequest) {
        self.session.send(&sent.request, &mut self.outgoing);
        self.unanswered.push_back(sent);
    }

    pub fn flush(&mut self) -> io::Result<()> {
        while !self.outgoing.is_empty() {
            match self.stream.write(&self.outgoing) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(sent) => self.outgoing.advance(sent),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Reads all available bytes, using `buffer` as scratch space.
    pub fn receive(&mut self, buffer: &mut [u8]) -> io::Result<StreamState> {
        loop {
            match self.stream.read(buffer) {
                Ok(0) => return Ok(StreamState::ClosedByNode),
                Ok(bytes) => self.incoming.extend_from_slice(&buffer[..bytes]),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(StreamState::Open),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
    }

    pub fn next_response(&mut self) -> Result<Option<(SentRequest, Response)>, String> {
        let oldest = self.unanswered.front().map(|sent| &sent.request);
        let response = self
            .session
            .receive(oldest, &mut self.incoming, &mut self.outgoing)?;
        let Some(response) = response else { return Ok(None) };
        Ok(self.unanswered.pop_front().map(|sent| (sent, response)))
    }

    pub fn waiting_since(&self) -> Option<Duration> {
        self.unanswered.front().map(|sent| sent.at)
    }

    pub fn close(mut self, registry: &Registry) -> VecDeque<SentRequest> {
        // The connection is dropped in any case, so an error does not matter.
        _ = registry.deregister(&mut self.stream);
        self.unanswered
    }
}
