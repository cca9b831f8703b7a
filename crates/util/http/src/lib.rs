//! A small HTTP/1.1 client for talking to nodes, used by the `cartwheel` command and by test runs on real
//! nodes and simulated machines.

mod progress;
mod versions;

use std::io;
use std::net::SocketAddr;

use bytes::Bytes;
use http::header::{CONTENT_TYPE, HOST};
use http::request::Builder;
use http::{Request, Response};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::task::JoinHandle;

pub use progress::Progress;
pub use versions::{Version, versions};

/// A node accepts a value with 1,000 headers, and adds a few more when it returns that value.
const HEADERS_MAX: usize = 1_100;
/// Metadata written over protocol buffers can be as large as a value.
const HEAD_BYTES_MAX: usize = 1 << 30;

/// A connection to a node, reusable for sequential requests.
pub struct Connection {
    sender: SendRequest<Full<Bytes>>,
    /// Ends with the connection.
    task: Option<JoinHandle<hyper::Result<()>>>,
    pub progress: Progress,
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The connection failed before a response arrived.
    #[error(transparent)]
    NoResponse(hyper::Error),
    /// The response body is incomplete or too long.
    #[error(transparent)]
    Body(Box<dyn std::error::Error + Send + Sync>),
}

impl Connection {
    pub async fn new(stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) -> Result<Self, Error> {
        let progress = Progress::default();
        let handshake = http1::Builder::new()
            .max_headers(HEADERS_MAX)
            .max_buf_size(HEAD_BYTES_MAX)
            .handshake(TokioIo::new(progress.watch(stream)));
        let (sender, connection) = handshake.await.map_err(Error::NoResponse)?;

        Ok(Self {
            sender,
            task: Some(tokio::spawn(connection)),
            progress,
        })
    }

    pub fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    /// Sends a request and waits for the full response. Fails if the body exceeds `body_bytes_max`.
    pub async fn send(
        &mut self,
        request: Request<Bytes>,
        body_bytes_max: usize,
    ) -> Result<Response<Bytes>, Error> {
        let response = match self.start(request).await {
            Ok(response) => response,
            Err(error) => return Err(Error::NoResponse(self.cause_of(error).await)),
        };

        let (head, body) = response.into_parts();
        let body = Limited::new(body, body_bytes_max)
            .collect()
            .await
            .map_err(Error::Body)?;
        Ok(Response::from_parts(head, body.to_bytes()))
    }

    async fn start(&mut self, request: Request<Bytes>) -> hyper::Result<Response<Incoming>> {
        self.sender.ready().await?;
        self.sender.send_request(request.map(Full::new)).await
    }

    /// If the connection has failed before the request began, only its task knows why.
    async fn cause_of(&mut self, error: hyper::Error) -> hyper::Error {
        if (error.is_closed() || error.is_canceled())
            && let Some(task) = self.task.take()
            && let Ok(Err(cause)) = task.await
        {
            return cause;
        }
        error
    }
}

/// Sends a `GET` over a new connection.
pub async fn get(node: SocketAddr, path: &str, body_bytes_max: usize) -> io::Result<Response<Bytes>> {
    send_once(node, Request::get(path), Bytes::new(), body_bytes_max).await
}

/// Sends a `POST` with a JSON body over a new connection.
pub async fn post_json(
    node: SocketAddr,
    path: &str,
    json: String,
    body_bytes_max: usize,
) -> io::Result<Response<Bytes>> {
    let head = Request::post(path).header(CONTENT_TYPE, "application/json");
    send_once(node, head, json.into(), body_bytes_max).await
}

async fn send_once(
    node: SocketAddr,
    head: Builder,
    body: Bytes,
    body_bytes_max: usize,
) -> io::Result<Response<Bytes>> {
    let request = head
        .header(HOST, node.to_string())
        .body(body)
        .map_err(io::Error::other)?;

    let stream = TcpStream::connect(node).await?;
    let mut connection = Connection::new(stream).await.map_err(io::Error::other)?;
    connection
        .send(request, body_bytes_max)
        .await
        .map_err(io::Error::other)
}
