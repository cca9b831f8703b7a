use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::net::SocketAddr;
use std::time::Duration;

use bytes::{Buf, BytesMut};
use mio::net::TcpStream;
use mio::{Interest, Registry, Token};

use crate::codec::{Codec, Request, Response};
use crate::operation::Operation;

#[derive(Debug)]
pub(crate) struct SentRequest {
    pub operation: Operation,
    pub request: Request,
    pub at: Duration,
}

/// The node answers requests in the order in which it received them.
pub(crate) struct Connection {
    stream: TcpStream,
    is_open: bool,
    incoming: BytesMut,
    outgoing: BytesMut,
    unanswered: VecDeque<SentRequest>,
}

impl Connection {
    /// The connection is established only when [`finish_connect`](Self::finish_connect) returns `true`.
    pub fn connect(address: SocketAddr, registry: &Registry, token: Token) -> io::Result<Self> {
        let mut stream = TcpStream::connect(address)?;
        registry.register(&mut stream, token, Interest::READABLE | Interest::WRITABLE)?;
        Ok(Self {
            stream,
            is_open: false,
            incoming: BytesMut::new(),
            outgoing: BytesMut::new(),
            unanswered: VecDeque::new(),
        })
    }

    /// Returns whether the connection has been established since the last call. Call this when the socket is ready.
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

    pub fn push_request(&mut self, codec: &Codec, sent: SentRequest) {
        codec.encode(&sent.request, &mut self.outgoing);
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

    /// Reads all received bytes, using `buffer` as temporary memory. It returns whether the node has closed the
    /// connection.
    pub fn receive(&mut self, buffer: &mut [u8]) -> io::Result<bool> {
        loop {
            match self.stream.read(buffer) {
                Ok(0) => return Ok(true),
                Ok(bytes) => self.incoming.extend_from_slice(&buffer[..bytes]),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(false),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
    }

    pub fn next_response(&mut self, codec: &Codec) -> Result<Option<(SentRequest, Response)>, String> {
        let Some(first) = self.unanswered.front() else {
            let is_empty = self.incoming.is_empty();
            return if is_empty { Ok(None) } else { Err("an answer that nobody asked for".to_owned()) };
        };
        let response = codec.decode(&first.request, &mut self.incoming)?;
        Ok(response.and_then(|response| Some((self.unanswered.pop_front()?, response))))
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
