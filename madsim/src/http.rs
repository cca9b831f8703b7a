//! An HTTP client on a simulated socket. It keeps its connection open between requests, and reconnects after
//! a failure.

use std::time::Duration;

use bytes::Bytes;
use cartwheel_http::{Connection, versions};
use http::{Request, Response};
use tokio::net::TcpStream;
use tokio::time::timeout;
use xxhash_rust::xxh3::xxh3_64;

use crate::cluster::{HTTP_PORT, name};

/// The client's timeout, longer than a node needs to report a failure.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(4);
const BODY_BYTES_MAX: usize = 64 << 20;

pub struct Client {
    /// A name that always has the node's current address, and the port.
    to: String,
    open: Option<Connection>,
}

/// A response whose body is treated as text.
#[derive(Debug)]
pub struct Reply(Response<Bytes>);

impl Reply {
    pub fn status(&self) -> u16 {
        self.0.status().as_u16()
    }

    pub fn header(&self, name: &str) -> Option<&str> {
        self.0.headers().get(name)?.to_str().ok()
    }

    pub fn body(&self) -> String {
        String::from_utf8_lossy(self.0.body()).into_owned()
    }

    /// Returns a hash of the status, the context, the media type and the body, for the trace.
    pub fn digest(&self) -> u64 {
        let vclock = self.header("x-riak-vclock").unwrap_or_default();
        let content_type = self.header("content-type").unwrap_or_default();
        // A degraded node names its temporary directory.
        let body = if self.0.body().starts_with(b"degraded") {
            String::new()
        } else {
            self.body()
        };
        let text = format!("{} {vclock} {content_type} {body}", self.status());
        xxh3_64(text.as_bytes())
    }

    /// Returns the key's values. Empty if the response contains no object.
    pub fn values(&self) -> Vec<String> {
        let versions = versions(&self.0).unwrap_or_default().into_iter();
        versions
            .map(|version| String::from_utf8_lossy(&version.value).into_owned())
            .collect()
    }

    /// Returns a hash of the `ETag` of each of the [values](Self::values).
    pub fn tags(&self) -> Vec<u64> {
        let versions = versions(&self.0).unwrap_or_default();
        versions
            .iter()
            .map(|version| version.headers.get("etag").and_then(|tag| tag.to_str().ok()))
            .map(|tag| xxh3_64(tag.unwrap_or_default().trim_matches('"').as_bytes()))
            .collect()
    }
}

impl Client {
    /// Creates a client that connects on its first request.
    pub fn new(node: usize) -> Self {
        Self {
            to: format!("{}:{HTTP_PORT}", name(node)),
            open: None,
        }
    }

    pub async fn get(&mut self, path: &str) -> Result<Reply, String> {
        self.send("GET", path, &[], String::new()).await
    }

    /// Sends a request, and waits for the whole response. After an error, the next request opens a new
    /// connection.
    pub async fn send(
        &mut self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: String,
    ) -> Result<Reply, String> {
        let mut request = Request::builder()
            .method(method)
            .uri(path)
            .header("host", &self.to);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let request = request
            .body(Bytes::from(body))
            .map_err(|error| error.to_string())?;

        let answered = timeout(RESPONSE_TIMEOUT, self.exchange(request)).await;
        let answered = answered.unwrap_or_else(|_| Err("no answer".to_owned()));
        if answered.is_err() {
            self.open = None;
        }
        answered.map(Reply)
    }

    async fn exchange(&mut self, request: Request<Bytes>) -> Result<Response<Bytes>, String> {
        // Discard transport errors, because they can contain task IDs, which differ between runs.
        let broken = |_| "the connection broke".to_owned();
        let connection = match self.open.take().filter(|connection| !connection.is_closed()) {
            Some(connection) => connection,
            None => {
                let stream = TcpStream::connect(&self.to)
                    .await
                    .map_err(|error| error.kind().to_string())?;
                Connection::new(stream).await.map_err(broken)?
            }
        };

        self.open
            .insert(connection)
            .send(request, BODY_BYTES_MAX)
            .await
            .map_err(broken)
    }
}
