//! The loopback ports of a simulated client. They answer as a node does, and close the connection if the
//! response is lost.
//!
//! Clients send pings and ask for the server's version whenever their connection pools see fit, in real time.
//! The ports answer such requests at once, without the simulator.

use std::convert::Infallible;
use std::error::Error;
use std::io;
use std::net::Ipv4Addr;

use bytes::{Bytes, BytesMut};
use cartwheel_node::simulated::{respond_outside_api, spell_header_names};
use cartwheel_riak::http::{self as api, Defaults};
use cartwheel_riak::limits::{BODY_BYTES_MAX, HEADER_BYTES_MAX, HEADERS_MAX};
use cartwheel_riak::pb::frame::{self, Frame};
use cartwheel_riak::pb::{self, Refusal};
use cartwheel_riak::serve::pb::Connection;
use futures_util::stream;
use http::request::Parts;
use http::{Response, StatusCode};
use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, oneshot};

use crate::gateway::{Chunks, Frames};
use crate::program::{Reply, Request};

type AnyError = Box<dyn Error + Send + Sync>;
type Body = BoxBody<Bytes, Infallible>;

const NODE_NAME: &str = "n1";

/// Something that has arrived from the program.
pub enum Arrival {
    Line(String),
    Request(Call),
    /// The path of a request that only a real node can answer.
    Unsimulated(String),
    /// Bytes that break a protocol.
    Invalid(String),
    /// The end of the control connection.
    Closed,
}

/// A request that waits for its reply.
pub struct Call {
    pub client: usize,
    pub request: Request,
    pub reply: oneshot::Sender<Reply>,
}

#[derive(Clone)]
struct Port {
    client: usize,
    arrivals: mpsc::Sender<Arrival>,
}

#[derive(Clone, Copy)]
pub struct Ports {
    pub http: u16,
    pub pb: u16,
}

/// Opens the ports of `client`, which are served by tasks of the current runtime.
pub async fn open(client: usize, arrivals: mpsc::Sender<Arrival>) -> io::Result<Ports> {
    let port = Port { client, arrivals };
    Ok(Ports {
        http: port.clone().listen(Port::serve_http).await?,
        pb: port.listen(Port::serve_frames).await?,
    })
}

impl Port {
    async fn listen<F>(self, serve: fn(Self, TcpStream) -> F) -> io::Result<u16>
    where
        F: Future<Output = Result<(), AnyError>> + Send + 'static,
    {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let number = listener.local_addr()?.port();

        tokio::spawn(async move {
            loop {
                match listener.accept().await {
                    Ok((stream, _)) => {
                        _ = stream.set_nodelay(true);
                        tokio::spawn(serve(self.clone(), stream));
                    }
                    Err(error) => {
                        return self
                            .reject(format!("It may not be closing its connections: {error}."))
                            .await;
                    }
                }
            }
        });
        Ok(number)
    }

    async fn ask(&self, request: Request) -> Result<Reply, AnyError> {
        let (reply, replied) = oneshot::channel();
        self.arrivals
            .send(Arrival::Request(Call {
                client: self.client,
                request,
                reply,
            }))
            .await?;
        Ok(replied.await?)
    }

    async fn reject(&self, why: String) -> Result<(), AnyError> {
        Ok(self.arrivals.send(Arrival::Invalid(why)).await?)
    }

    async fn serve_http(self, stream: TcpStream) -> Result<(), AnyError> {
        let mut server = http1::Builder::new();
        server.half_close(true).max_headers(HEADERS_MAX + 1);

        match server
            .serve_connection(TokioIo::new(stream), service_fn(|request| self.respond(request)))
            .await
        {
            Err(error) if error.is_parse() => {
                self.reject(format!(
                    "Its request to the HTTP port is not plain HTTP/1: {error}."
                ))
                .await
            }
            _ => Ok(()),
        }
    }

    async fn respond(&self, request: http::Request<Incoming>) -> Result<Response<Body>, AnyError> {
        let (head, body) = request.into_parts();
        let body = read_body(body).await?;

        if let Some(response) = response_without_cluster(&head) {
            if response.status() == StatusCode::NOT_IMPLEMENTED {
                self.arrivals
                    .send(Arrival::Unsimulated(head.uri.path().into()))
                    .await?;
            }
            return Ok(for_hyper(response));
        }

        let request = Request::Http(Box::new(http::Request::from_parts(head, body)));
        match self.ask(request).await? {
            Reply::Http(response) => Ok(for_hyper(*response)),
            _ => Err("the response is lost".into()),
        }
    }

    async fn serve_frames(self, mut stream: TcpStream) -> Result<(), AnyError> {
        let mut connection = Connection::new(NODE_NAME);
        let mut wants_error_codes = false;
        loop {
            let (request, frame) = self.read_frame(&mut stream).await?;
            wants_error_codes |= frame.asks_for_error_codes();

            let mut messages = BytesMut::new();
            let is_answered =
                pb::Request::read(frame).and_then(|request| connection.answer(&request, &mut messages));
            let frames = if is_answered == Ok(true) {
                Frames {
                    messages,
                    refusal: None,
                }
            } else if let Reply::Frames(frames) = self.ask(Request::Frame(request)).await? {
                *frames
            } else {
                return Ok(());
            };

            let is_last = frames.refusal.as_ref().is_some_and(Refusal::closes);
            let response = if wants_error_codes {
                frames.with_error_code()
            } else {
                frames.without_error_code()
            };
            stream.write_all(&response).await?;
            if is_last {
                return Ok(());
            }
        }
    }

    /// Returns the bytes of the next frame, and its parts.
    async fn read_frame(&self, stream: &mut TcpStream) -> Result<(Bytes, Frame), AnyError> {
        let length = stream.read_u32().await?;
        let mut bytes = BytesMut::from(&length.to_be_bytes()[..]);
        if let Err(error) = frame::announced(&bytes, HEADER_BYTES_MAX + BODY_BYTES_MAX) {
            let why = format!("Its request to the protocol buffers port may be HTTP: {error}.");
            self.reject(why).await?;
            return Err(error.into());
        }

        let start = bytes.len();
        bytes.resize(start + length as usize, 0);
        stream.read_exact(&mut bytes[start..]).await?;
        let bytes = bytes.freeze();
        let frame = Frame {
            code: bytes[start],
            body: bytes.slice(start + 1..),
        };
        Ok((bytes, frame))
    }
}

/// Reads a body. Of one that is too large, it keeps just enough for the node to refuse it.
async fn read_body(mut body: Incoming) -> Result<Bytes, AnyError> {
    let mut bytes = BytesMut::new();
    while let Some(frame) = body.frame().await {
        if let Some(data) = frame?.data_ref()
            && bytes.len() <= BODY_BYTES_MAX
        {
            bytes.extend_from_slice(data);
        }
    }
    Ok(bytes.freeze())
}

fn response_without_cluster(head: &Parts) -> Option<api::Response> {
    if let Some(response) = respond_outside_api(head, NODE_NAME) {
        return Some(response);
    }
    match api::Call::parse(head, &Defaults::new(u8::MAX)).ok()? {
        api::Call::Ping => Some(api::pong()),
        api::Call::Resources(resources) => Some(resources.render()),
        _ => None,
    }
}

fn for_hyper(mut response: api::Response) -> Response<Body> {
    let body = match response.extensions_mut().remove::<Chunks>() {
        Some(chunks) => {
            let frames = chunks
                .into_iter()
                .map(|chunk| Ok(hyper::body::Frame::data(chunk)));
            StreamBody::new(stream::iter(frames)).boxed()
        }
        None => Full::new(response.body().clone()).boxed(),
    };
    spell_header_names(response.map(|_| body))
}
