//! The loopback ports of a simulated client. They behave like a load balancer, and never break a connection:
//! whether an HTTP client retries then depends on its connection pool, so the run would not repeat.

use std::error::Error;
use std::io;
use std::net::Ipv4Addr;

use bytes::{Bytes, BytesMut};
use cartwheel_riak::ErrorCode;
use cartwheel_riak::limits::{BODY_BYTES_MAX, HEADER_BYTES_MAX, HEADERS_MAX};
use cartwheel_riak::pb::message::{RpbErrorResp, RpbGetClientIdResp};
use cartwheel_riak::pb::{code, frame};
use http::{Response, StatusCode};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, oneshot};

use crate::program::{Reply, Request};

type AnyError = Box<dyn Error + Send + Sync>;

/// Something that has arrived from the program.
pub enum Arrival {
    Line(String),
    Request(Call),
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
        server
            .auto_date_header(false)
            .title_case_headers(true)
            .half_close(true)
            .max_headers(HEADERS_MAX + 1);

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

    async fn respond(&self, request: http::Request<Incoming>) -> Result<Response<Full<Bytes>>, AnyError> {
        // Connection pools send pings on their own, in real time.
        if request.uri().path() == "/ping" {
            return Ok(cartwheel_riak::http::pong().map(Full::new));
        }

        let (head, body) = request.into_parts();
        let request = match Limited::new(body, BODY_BYTES_MAX).collect().await {
            Ok(body) => Request::Http(Box::new(http::Request::from_parts(head, body.to_bytes()))),
            Err(error) if error.is::<LengthLimitError>() => Request::Malformed(StatusCode::PAYLOAD_TOO_LARGE),
            Err(error) => return Err(error),
        };

        let response = match self.ask(request).await? {
            Reply::Http(response) => *response,
            failure => {
                let (code, text) = describe(&failure);
                let response = Response::builder().status(StatusCode::SERVICE_UNAVAILABLE);
                code.add_to(response.body(text.into())?)
            }
        };
        Ok(response.map(Full::new))
    }

    async fn serve_frames(self, mut stream: TcpStream) -> Result<(), AnyError> {
        loop {
            let length = stream.read_u32().await?;
            let mut request = BytesMut::from(&length.to_be_bytes()[..]);
            if let Err(error) = frame::announced(&request, HEADER_BYTES_MAX + BODY_BYTES_MAX) {
                let why = format!("Its request to the protocol buffers port may be HTTP: {error}.");
                return self.reject(why).await;
            }
            let start = request.len();
            request.resize(start + length as usize, 0);
            stream.read_exact(&mut request[start..]).await?;

            let mut out = BytesMut::new();
            // Connection pools send the first four on their own, in real time.
            match request[start] {
                code::PING_REQ => frame::put_bare(&mut out, code::PING_RESP),
                code::SET_CLIENT_ID_REQ => frame::put_bare(&mut out, code::SET_CLIENT_ID_RESP),
                code::GET_CLIENT_ID_REQ => {
                    let client_id = vec![0; 4].into();
                    frame::put(&mut out, &RpbGetClientIdResp { client_id });
                }
                code::GET_SERVER_INFO_REQ => frame::put(&mut out, &crate::gateway::server_info(1)),
                _ => match self.ask(Request::Frame(request.freeze())).await? {
                    Reply::Frames(frames) => out.extend_from_slice(&frames),
                    failure => {
                        let (code, text) = describe(&failure);
                        let error = RpbErrorResp {
                            errmsg: text.into(),
                            code: Some(code.name().into()),
                            ..RpbErrorResp::default()
                        };
                        frame::put(&mut out, &error);
                    }
                },
            }
            stream.write_all(&out).await?;
        }
    }
}

/// Returns the error for a request that no node has answered.
fn describe(failure: &Reply) -> (ErrorCode, &'static str) {
    match failure {
        Reply::Refused => (ErrorCode::NotServing, "no node can be reached"),
        Reply::TimedOut => (ErrorCode::Timeout, "timeout"),
        _ => (ErrorCode::Failed, "the connection to the node broke"),
    }
}
