//! A blocking wrapper around the HTTP client of `cartwheel-http`. Each request uses a new connection.

use std::io;
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use bytes::Bytes;
use cartwheel_http::{Connection, versions};
use http::header::{CONNECTION, CONTENT_LENGTH, HOST};
use http::{HeaderMap, Request};
use tokio_rustls::TlsConnector;

const TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Debug)]
pub struct Response {
    pub status: u16,
    pub headers: HeaderMap,
    pub body: String,
}

impl Response {
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers
            .get(name)
            .map(|value| str::from_utf8(value.as_bytes()).expect("the field is UTF-8"))
    }

    /// Returns the context for a later write.
    pub fn vclock(&self) -> Option<&str> {
        self.header("x-riak-vclock")
    }

    /// Returns the values of the key: none, one, or all parts of a multipart body.
    pub fn values(&self) -> Vec<String> {
        assert!(
            matches!(self.status, 200 | 300 | 404),
            "the response has no object: {self:?}"
        );
        let versions = versions(&self.to_http()).expect("the body is well formed");
        versions
            .iter()
            .map(|version| String::from_utf8_lossy(&version.value).into())
            .collect()
    }

    pub fn to_http(&self) -> http::Response<Bytes> {
        let mut response = http::Response::new(self.body.clone().into());
        *response.status_mut() = self.status.try_into().expect("the status is valid");
        *response.headers_mut() = self.headers.clone();
        response
    }
}

/// Sends a request and waits for the complete response. Fails if the connection is refused or lost.
pub fn send(
    to: SocketAddr,
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: &str,
) -> io::Result<Response> {
    exchange(None, to, method, path, headers, body)
}

pub fn connect(to: SocketAddr) -> io::Result<TcpStream> {
    let stream = TcpStream::connect_timeout(&to, TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    Ok(stream)
}

pub fn exchange(
    tls: Option<TlsConnector>,
    to: SocketAddr,
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: &str,
) -> io::Result<Response> {
    let head = Request::builder()
        .method(method)
        .uri(path)
        .header(HOST, to.to_string());
    let head = head
        .header(CONNECTION, "close")
        .header(CONTENT_LENGTH, body.len());
    let head = headers
        .iter()
        .fold(head, |head, (name, value)| head.header(*name, *value));
    let request = head.body(body.to_owned().into()).expect("the request is valid");
    let response = async {
        let stream = tokio::net::TcpStream::connect(to).await?;
        let connection = match tls {
            Some(tls) => Connection::new(tls.connect(to.ip().into(), stream).await?).await,
            None => Connection::new(stream).await,
        };
        connection
            .map_err(io::Error::other)?
            .send(request, usize::MAX)
            .await
            .map_err(io::Error::other)
    };
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let (head, body) = runtime
        .block_on(async { tokio::time::timeout(TIMEOUT, response).await })??
        .into_parts();
    let body = String::from_utf8(body.into()).map_err(io::Error::other)?;
    Ok(Response {
        status: head.status.as_u16(),
        headers: head.headers,
        body,
    })
}

pub fn get(to: SocketAddr, path: &str) -> io::Result<Response> {
    send(to, "GET", path, &[("Accept", "multipart/mixed, */*;q=0.5")], "")
}

/// A retry must use the same request id.
pub fn put_as(
    to: SocketAddr,
    path: &str,
    id: &str,
    vclock: Option<&str>,
    body: &str,
) -> io::Result<Response> {
    let mut headers = vec![("Content-Type", "text/plain"), ("X-Cartwheel-Request-Id", id)];
    headers.extend(vclock.map(|vclock| ("X-Riak-Vclock", vclock)));
    send(to, "PUT", path, &headers, body)
}

pub fn delete(to: SocketAddr, path: &str, vclock: Option<&str>) -> io::Result<Response> {
    let headers: Vec<(&str, &str)> = vclock
        .map(|vclock| ("X-Riak-Vclock", vclock))
        .into_iter()
        .collect();
    send(to, "DELETE", path, &headers, "")
}

pub fn put(to: SocketAddr, path: &str, vclock: Option<&str>, body: &str) -> io::Result<Response> {
    let mut headers = vec![("Content-Type", "text/plain")];
    headers.extend(vclock.map(|vclock| ("X-Riak-Vclock", vclock)));
    send(to, "PUT", path, &headers, body)
}
