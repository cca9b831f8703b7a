//! Sans-IO unary gRPC calls. `h2` speaks HTTP/2 to an in-memory pipe, and the load generator's event loop
//! moves bytes between that pipe and the socket, so there is no runtime or extra thread between the generator
//! and the server.

use std::collections::VecDeque;
use std::error::Error;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};

use bytes::{BufMut, Bytes, BytesMut};
use h2::client::{Builder, Connection, ResponseFuture, SendRequest};
use prost::Message;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};

/// Large enough that flow control never blocks the server.
const WINDOW_BYTES: u32 = 1 << 30;
/// Each message is prefixed with a compression flag and its length.
const PREFIX_BYTES: usize = 5;

pub type Reply = Result<Bytes, Box<dyn Error>>;

pub struct Channel {
    server: SocketAddr,
    pipe: DuplexStream,
    connection: Connection<DuplexStream>,
    sender: SendRequest<Bytes>,
    calls: VecDeque<Pin<Box<dyn Future<Output = Reply>>>>,
}

impl Channel {
    pub fn new(server: SocketAddr) -> Self {
        let (pipe, other_end) = tokio::io::duplex(usize::MAX);
        let mut builder = Builder::new();
        builder
            .initial_window_size(WINDOW_BYTES)
            .initial_connection_window_size(WINDOW_BYTES);
        let handshake = poll_once(builder.handshake(other_end)).and_then(Result::ok);
        let (sender, connection) = handshake.expect("a client's handshake only writes to the pipe");

        Self {
            server,
            pipe,
            connection,
            sender,
            calls: VecDeque::new(),
        }
    }

    /// Starts a call, and appends its bytes to `outgoing`.
    pub fn call(&mut self, method: &str, message: &impl Message, outgoing: &mut BytesMut) {
        let response = self.start_stream(method, message);
        self.calls
            .push_back(Box::pin(async { read_reply(response?).await }));
        // A connection failure shows up in the reply.
        _ = self.exchange(&mut BytesMut::new(), outgoing);
    }

    /// Feeds `incoming` to `h2`, and appends its output to `outgoing`.
    pub fn exchange(&mut self, incoming: &mut BytesMut, outgoing: &mut BytesMut) -> Result<(), String> {
        poll_once(self.pipe.write_all_buf(incoming));
        match poll_once(&mut self.connection) {
            Some(Ok(())) => return Err("the server closed the connection".to_owned()),
            Some(Err(error)) => return Err(error.to_string()),
            None => {}
        }

        while let Some(Ok(1..)) = poll_once(self.pipe.read_buf(outgoing)) {}
        Ok(())
    }

    /// Returns replies in call order.
    pub fn next_reply(&mut self) -> Option<Reply> {
        let reply = poll_once(self.calls.front_mut()?)?;
        self.calls.pop_front();
        Some(reply)
    }

    fn start_stream(
        &mut self,
        method: &str,
        message: &impl Message,
    ) -> Result<ResponseFuture, Box<dyn Error>> {
        let head = http::Request::post(format!("http://{}{method}", self.server))
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .body(())?;

        let mut body = BytesMut::with_capacity(PREFIX_BYTES + message.encoded_len());
        body.put_u8(0);
        body.put_u32(message.encoded_len().try_into()?);
        message.encode(&mut body)?;

        let (response, mut stream) = self.sender.send_request(head, false)?;
        stream.send_data(body.freeze(), true)?;
        Ok(response)
    }
}

async fn read_reply(response: ResponseFuture) -> Reply {
    let (head, mut stream) = response.await?.into_parts();
    let mut body = BytesMut::new();
    while let Some(chunk) = stream.data().await.transpose()? {
        stream.flow_control().release_capacity(chunk.len())?;
        body.put(chunk);
    }

    // A call that fails immediately has its status in the headers.
    let fields = stream.trailers().await?.unwrap_or(head.headers);
    let field = |name| {
        fields
            .get(name)
            .and_then(|value| value.to_str().ok())
            .unwrap_or("none")
    };
    let status = field("grpc-status");
    if status != "0" || body.len() < PREFIX_BYTES {
        let message = field("grpc-message");
        return Err(format!("gRPC status {status}: {message}").into());
    }
    Ok(body.freeze().slice(PREFIX_BYTES..))
}

/// Needs no waker: a future only makes progress on new bytes, and the caller polls when they arrive.
fn poll_once<F: Future>(future: F) -> Option<F::Output> {
    match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(output) => Some(output),
        Poll::Pending => None,
    }
}
