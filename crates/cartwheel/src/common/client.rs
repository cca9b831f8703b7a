//! An HTTP client for one node. Except in downloads, each request uses a new connection.

mod route;

use std::fmt;
use std::io::{ErrorKind, Write};
use std::net::SocketAddr;
use std::process::ExitCode;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, anyhow};
use bytes::Bytes;
use cartwheel_http::{Connection, Error};
use cartwheel_node::data::PropsLine;
use cartwheel_node::data::UserBytes;
use cartwheel_node::{AdminAnswer, AdminError, CallerTls, ClusterReport, Stream};
use cartwheel_riak::ErrorCode;
use http::header::{AUTHORIZATION, CONTENT_TYPE, HOST};
use http::uri::Authority;
use http::{Method, Request, Response};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Runtime};
use tokio::time::timeout;

use self::route::Call;
pub use self::route::{Introduction, Route, Unidentified};
use super::lookup;
use super::output::{print_progress, report_failure};

/// Set by `cartwheel.fuzz` for its subprocesses. Holds the path of a file in which they report attempts to
/// reach real nodes.
const SIMULATING: &str = "CARTWHEEL_SIMULATING";
const HTTP: &str = "http://";
const HTTPS: &str = "https://";
/// Longer than the node's own disk timeout.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(35);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Large enough for an export page that contains the largest possible key.
const RESPONSE_BYTES_MAX: usize = 1 << 30;
/// Generous, because a page takes several rounds of gets and puts, each of which can wait for a slow node.
const PAGE_TIMEOUT: Duration = Duration::from_mins(5);
/// Delays between retries of a page request, in seconds.
const PAGE_PAUSES: [u64; 3] = [1, 2, 4];
const OPENING_PAUSE: Duration = Duration::from_millis(200);
const OPENING_ATTEMPTS_MAX: u32 = 150;

#[derive(Clone)]
pub struct Client {
    authority: Authority,
    pub uses_tls: bool,
    pub tls: Option<CallerTls>,
    /// The value of the `Authorization` header.
    pub credentials: Option<String>,
    pub response_timeout: Duration,
    /// Whether the address came from the cluster rather than from the user.
    is_discovered: bool,
    retries_while_opening: bool,
    /// The nodes to try if this one does not serve a request.
    alternates: Vec<Self>,
    /// All addresses that the user gave.
    given: Arc<[Self]>,
    /// The way to the member that must answer, if not any node at the address will do.
    route: Option<Arc<Route>>,
}

/// The error for a request that received no complete response.
#[derive(Debug)]
pub struct NoResponse {
    why: String,
    advice: &'static str,
    /// Whether the node may have received the request.
    pub is_sent: bool,
}

impl fmt::Display for NoResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.advice.is_empty() {
            return f.write_str(&self.why);
        }
        write!(f, "{}; {}", self.why, self.advice)
    }
}

impl std::error::Error for NoResponse {}

/// Runs `command` to completion, and prints a one-line reason if it fails.
pub fn run_command(command: impl Future<Output = Result<ExitCode>>) -> ExitCode {
    runtime()
        .and_then(|runtime| runtime.block_on(command))
        .unwrap_or_else(|why| report_failure(&why))
}

/// Returns a runtime that runs on the calling thread.
pub fn runtime() -> Result<Runtime> {
    Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| anyhow!("cannot start: {error}"))
}

/// Returns the first of `nodes` that is ready, or else the first that responds, or else the last, whose error
/// the command will report.
pub async fn choose(nodes: &[Client]) -> &Client {
    let mut chosen = None;
    let mut failures = Vec::new();
    for (index, node) in nodes.iter().enumerate() {
        let probe = Client {
            response_timeout: CONNECT_TIMEOUT,
            credentials: None,
            ..node.clone()
        };
        match probe.send_empty(Method::GET, "/ready").await {
            Ok(response) if response.status().is_success() => {
                chosen = Some(index);
                break;
            }
            Ok(response) => {
                chosen.get_or_insert(index);
                failures.push(node.failure(&response).to_string());
            }
            Err(failure) => failures.push(failure.why),
        }
    }
    let chosen = chosen.unwrap_or(nodes.len() - 1);
    for (why, next) in failures[..chosen].iter().zip(&nodes[1..]) {
        print_progress(&format!("cartwheel: {why}; trying {next}"));
    }
    &nodes[chosen]
}

impl fmt::Display for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let node = self.route.as_deref().and_then(Route::current).unwrap_or(self);
        write!(
            f,
            "{}{}",
            if node.uses_tls { HTTPS } else { HTTP },
            node.authority
        )
    }
}

impl FromStr for Client {
    type Err = String;

    /// Parses `http://HOST:PORT`, `https://HOST:PORT` or `HOST:PORT`. Without a scheme, `http` is used.
    fn from_str(text: &str) -> Result<Self, String> {
        let text = text.trim();
        if text.starts_with("pb://") {
            return Err("this command needs the node's HTTP port, not its protocol buffers port".to_owned());
        }
        let (uses_tls, rest) = match text.strip_prefix(HTTPS) {
            Some(rest) => (true, rest),
            None => (false, text.strip_prefix(HTTP).unwrap_or(text)),
        };
        let authority: Option<Authority> = rest.trim_end_matches('/').parse().ok();
        let authority =
            authority.filter(|authority| authority.port_u16().is_some() && !authority.host().is_empty());
        let authority = authority.ok_or_else(|| {
            format!("{text:?} is not a node's URL; use http://HOST:PORT or https://HOST:PORT")
        })?;
        Ok(Self {
            authority,
            uses_tls,
            tls: None,
            credentials: None,
            response_timeout: RESPONSE_TIMEOUT,
            is_discovered: false,
            alternates: Vec::new(),
            retries_while_opening: false,
            given: Arc::default(),
            route: None,
        })
    }
}

impl Client {
    /// Returns a client for another node of the same cluster, with the same scheme and the same credentials.
    pub fn other_node(&self, address: &str) -> Result<Self> {
        let other_node: Self = format!("{}{address}", if self.uses_tls { HTTPS } else { HTTP })
            .parse()
            .map_err(anyhow::Error::msg)?;
        Ok(Self {
            is_discovered: true,
            ..self.at(&other_node)
        })
    }

    /// Returns a client for only the address of `node`, with the credentials and timeout of this one.
    fn at(&self, node: &Self) -> Self {
        Self {
            authority: node.authority.clone(),
            uses_tls: node.uses_tls,
            is_discovered: node.is_discovered,
            alternates: Vec::new(),
            retries_while_opening: false,
            route: None,
            ..self.clone()
        }
    }

    /// Returns a client that only accepts responses from the member that `route` leads to.
    pub fn for_member(&self, route: &Arc<Route>) -> Self {
        Self {
            route: Some(Arc::clone(route)),
            ..self.at(self)
        }
    }

    /// Returns a client that remembers `nodes` as the addresses that the user gave.
    pub fn with_given(self, nodes: &[Self]) -> Self {
        Self {
            given: nodes.into(),
            ..self
        }
    }

    /// Returns a client for each address that the user gave.
    pub fn given(&self) -> impl Iterator<Item = Self> {
        self.given.iter().map(|node| self.at(node))
    }

    pub fn has_address_of(&self, other: &Self) -> bool {
        self.authority == other.authority
    }

    /// Returns a client that passes a request on to the other `nodes`, unless that could apply a write twice.
    pub fn with_failover(self, nodes: &[Self]) -> Self {
        let others = nodes.iter().filter(|node| node.authority != self.authority);
        let alternates = others
            .map(|node| Self {
                authority: node.authority.clone(),
                uses_tls: node.uses_tls,
                ..self.clone()
            })
            .collect();
        Self { alternates, ..self }
    }

    /// Returns a client that retries while the node is opening its store, as it does after detecting damage.
    pub fn patient(&self) -> Self {
        Self {
            retries_while_opening: true,
            ..self.clone()
        }
    }

    pub async fn cluster(&self) -> Result<ClusterReport> {
        self.get("/cartwheel/cluster").await
    }

    pub async fn props(&self) -> Result<Vec<PropsLine>> {
        self.get("/cartwheel/props").await
    }

    /// Sends a request without headers or a body.
    pub async fn send_empty(&self, method: Method, path: &str) -> Result<Response<Bytes>, NoResponse> {
        self.send_with(method, path, &[], Bytes::new()).await
    }

    pub async fn plan(&self) -> Result<AdminAnswer> {
        self.get("/cartwheel/cluster/plan").await
    }

    pub async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        self.decode(&self.send(Method::GET, path, Bytes::new()).await?)
    }

    pub async fn post<T: DeserializeOwned>(&self, path: &str, body: &impl Serialize) -> Result<T> {
        self.decode(&self.send(Method::POST, path, to_json(body)).await?)
    }

    /// Requests a page of data, retrying a few times while the cluster is overloaded or cannot reach a
    /// quorum.
    pub async fn post_repeatable<T: DeserializeOwned>(&self, path: &str, body: &impl Serialize) -> Result<T> {
        let client = Self {
            response_timeout: PAGE_TIMEOUT,
            ..self.clone()
        };
        let body = to_json(body);
        let mut response = client.send(Method::POST, path, body.clone()).await?;
        for pause in PAGE_PAUSES {
            if response.status() == 503 {
                tokio::time::sleep(Duration::from_secs(pause)).await;
                response = client.send(Method::POST, path, body.clone()).await?;
            }
        }
        self.decode(&response)
    }

    /// Sends a request that the node may reject. A rejection is returned as the inner error.
    pub async fn try_post(&self, path: &str, body: &impl Serialize) -> Result<Result<(), String>> {
        let response = self.send(Method::POST, path, to_json(body)).await?;
        match serde_json::from_slice::<AdminError>(response.body()) {
            _ if response.status().is_success() => Ok(Ok(())),
            Ok(refused) if response.status().is_client_error() => Ok(Err(refused.message)),
            _ => Err(self.failure(&response)),
        }
    }

    /// Returns the node's response if it is accepting client requests, and otherwise the reason as an error.
    pub async fn ready(&self) -> Result<String> {
        let response = self.send(Method::GET, "/ready", Bytes::new()).await?;
        let text = String::from_utf8_lossy(response.body()).trim_end().to_owned();
        if response.status().is_success() {
            Ok(text)
        } else {
            Err(anyhow!("{self}: {text}"))
        }
    }

    pub fn decode<T: DeserializeOwned>(&self, response: &Response<Bytes>) -> Result<T> {
        if !response.status().is_success() {
            return Err(self.failure(response));
        }
        let unexpected = |error| anyhow!("{self}: this release cannot decode the response: {error}");
        serde_json::from_slice(response.body()).map_err(unexpected)
    }

    pub async fn send(&self, method: Method, path: &str, body: Bytes) -> Result<Response<Bytes>> {
        let headers = [(CONTENT_TYPE.as_str(), "application/json")];
        let send = || self.send_with(method.clone(), path, &headers, body.clone());
        let mut result = send().await;
        if self.retries_while_opening && result.as_ref().is_ok_and(has_no_store) {
            let mut attempts = 0..OPENING_ATTEMPTS_MAX;
            while !result
                .as_ref()
                .is_ok_and(|response| response.status().is_success())
                && attempts.next().is_some()
            {
                tokio::time::sleep(OPENING_PAUSE).await;
                result = send().await;
            }
        }
        Ok(result?)
    }

    pub async fn send_with(
        &self,
        method: Method,
        path: &str,
        headers: &[(&str, &str)],
        body: Bytes,
    ) -> Result<Response<Bytes>, NoResponse> {
        if let Some(route) = &self.route {
            return route
                .send(
                    self,
                    &mut None,
                    &Call {
                        method,
                        path,
                        headers,
                        body,
                    },
                )
                .await;
        }

        let send_to = async |node: &Self| {
            let node = Self {
                response_timeout: self.response_timeout,
                ..node.clone()
            };
            node.send_on(
                &mut node.open().await?,
                method.clone(),
                path,
                headers,
                body.clone(),
            )
            .await
        };
        let mut result = send_to(self).await;
        for node in &self.alternates {
            if !may_fail_over(&method, &result) {
                break;
            }
            result = send_to(node).await;
        }
        result
    }

    /// Requests a page of a download from a [member](Self::for_member) over a `kept` connection, which is
    /// replaced if the node has closed it.
    pub async fn download(
        &self,
        kept: &mut Option<Connection>,
        path: &str,
        request: &impl Serialize,
    ) -> Result<Bytes> {
        let headers = [(CONTENT_TYPE.as_str(), "application/json")];
        let call = Call {
            method: Method::POST,
            path,
            headers: &headers,
            body: to_json(request),
        };
        let route = self
            .route
            .as_ref()
            .expect("downloads come from a surveyed member");

        let response = route.send(self, kept, &call).await?;
        if !response.status().is_success() {
            return Err(self.failure(&response));
        }
        Ok(response.into_body())
    }

    async fn open(&self) -> Result<Connection, NoResponse> {
        self.check_not_simulated()?;
        // The resolver has its own timeouts, and takes five seconds to pass over a dead name server.
        let addresses = lookup::addresses(self.host(), self.authority.port_u16().unwrap_or(80)).await;
        let addresses = addresses.map_err(|error| self.unsent(&format!("cannot connect: {error}")))?;
        let stream = timeout(
            CONNECT_TIMEOUT.min(self.response_timeout),
            self.connect(&addresses),
        )
        .await;
        let stream = stream.unwrap_or_else(|_| Err(self.unsent("cannot connect: timed out")))?;
        Connection::new(stream)
            .await
            .map_err(|error| self.unsent(&format!("connection lost: {error}")))
    }

    async fn send_on(
        &self,
        connection: &mut Connection,
        method: Method,
        path: &str,
        headers: &[(&str, &str)],
        body: Bytes,
    ) -> Result<Response<Bytes>, NoResponse> {
        let time_max = self.response_timeout;
        let result = timeout(time_max, self.exchange(connection, method, path, headers, body)).await;
        let result = result.unwrap_or_else(|_| Err(format!("no response within {} s", time_max.as_secs())));
        result.map_err(|why| NoResponse {
            is_sent: true,
            ..self.unsent(&why)
        })
    }

    fn unsent(&self, why: &str) -> NoResponse {
        let advice = if self.is_discovered {
            "check that the node is running"
        } else {
            "select a running node with --node URL or CARTWHEEL_NODE"
        };
        NoResponse {
            why: format!("{self}: {why}"),
            advice,
            is_sent: false,
        }
    }

    /// Formats an error response from the Riak API, whose errors are plain text.
    pub fn failure_of_riak(&self, response: &Response<Bytes>) -> anyhow::Error {
        let numbers = response
            .headers()
            .get("x-cartwheel-error")
            .map(http::HeaderValue::as_bytes);
        let text = numbers.unwrap_or(response.body()).trim_ascii();
        if matches!(response.status().as_u16(), 401 | 403 | 426) || text.is_empty() || text.starts_with(b"<")
        {
            return self.failure(response);
        }
        anyhow!("{self}: {}", UserBytes::from(&text[..text.len().min(1_000)]))
    }

    fn failure(&self, response: &Response<Bytes>) -> anyhow::Error {
        let why = match (
            serde_json::from_slice::<AdminError>(response.body()),
            response.status().as_u16(),
        ) {
            (Ok(refused), _) => refused.message,
            (_, 401) if self.credentials.is_some() => {
                "rejected the user or the password in CARTWHEEL_PASSWORD; see the node's log for details"
                    .to_owned()
            }
            (_, 401) => {
                "requires authentication; use --user and CARTWHEEL_PASSWORD, or --certificate".to_owned()
            }
            (_, 403) => String::from_utf8_lossy(response.body()).into_owned(),
            (_, 426) => "security is on; use --node with its https address, and --ca".to_owned(),
            (_, 503) if let Some(why) = one_line(response.body()) => why.to_owned(),
            _ => format!("responded with {}; is it a Cartwheel node?", response.status()),
        };
        anyhow!("{self}: {why}")
    }

    fn check_not_simulated(&self) -> Result<(), NoResponse> {
        // A simulated application must not reach real nodes, which could be in production.
        if let Some(complaints) = std::env::var_os(SIMULATING).filter(|file| !file.is_empty()) {
            if let Ok(mut file) = std::fs::File::options().append(true).open(complaints) {
                _ = writeln!(file, "the command cartwheel");
            }
            return Err(self.unsent(&format!(
                "this command was started by a simulated application; unset {SIMULATING} to reach real nodes"
            )));
        }
        Ok(())
    }

    fn host(&self) -> &str {
        self.authority.host().trim_matches(['[', ']'])
    }

    async fn connect(&self, addresses: &[SocketAddr]) -> Result<Stream, NoResponse> {
        let stream = TcpStream::connect(addresses).await;
        let stream = stream.map_err(|error| {
            let mut failure = self.unsent(&format!("cannot connect: {error}"));
            if error.kind() == ErrorKind::ConnectionRefused && !self.is_discovered {
                failure.advice =
                    "select a running node with --node URL, or start a cluster with `cartwheel dev`";
            }
            failure
        })?;
        match &self.tls {
            _ if !self.uses_tls => Ok(Box::new(stream)),
            None => Err(self.unsent("https requires a trusted certificate authority: pass --ca FILE")),
            Some(tls) => tls
                .connect(self.host(), stream)
                .await
                .map_err(|error| self.unsent(&format!("TLS: {error}"))),
        }
    }

    async fn exchange(
        &self,
        connection: &mut Connection,
        method: Method,
        path: &str,
        headers: &[(&str, &str)],
        body: Bytes,
    ) -> Result<Response<Bytes>, String> {
        let mut request = Request::builder()
            .method(method)
            .uri(path)
            .header(HOST, self.authority.as_str());
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        if let Some(credentials) = &self.credentials {
            request = request.header(AUTHORIZATION, credentials);
        }
        let request = request.body(body).map_err(|error| error.to_string())?;
        connection
            .send(request, RESPONSE_BYTES_MAX)
            .await
            .map_err(|error| match error {
                Error::NoResponse(error) if error.is_parse() => {
                    "not an HTTP port; it may be the node's protocol buffers port, or need https://"
                        .to_owned()
                }
                Error::NoResponse(error) => format!("connection lost: {error}"),
                Error::Body(error) => format!("truncated response: {error}"),
            })
    }
}

/// Returns whether a node was out of service, and another one can safely get the same request.
fn may_fail_over(method: &Method, result: &Result<Response<Bytes>, NoResponse>) -> bool {
    match result {
        Err(failure) => !failure.is_sent || method.is_safe(),
        Ok(response) if response.status().is_server_error() => match ErrorCode::of_response(response) {
            ErrorCode::Starting | ErrorCode::NotServing | ErrorCode::StorageFailed => true,
            ErrorCode::Stopping => method.is_safe(),
            _ => false,
        },
        Ok(_) => false,
    }
}

fn has_no_store(response: &Response<Bytes>) -> bool {
    !response.status().is_success()
        && matches!(
            ErrorCode::of_response(response),
            ErrorCode::Starting | ErrorCode::StorageFailed
        )
}

/// Returns the body if it is a single line of text, which is what a node without an open store sends. Other
/// servers usually send a multi-line page.
fn one_line(body: &[u8]) -> Option<&str> {
    let text = std::str::from_utf8(body).ok()?.trim();
    Some(text).filter(|text| !text.is_empty() && text.lines().count() == 1 && !text.starts_with('<'))
}

fn to_json(body: &impl Serialize) -> Bytes {
    serde_json::to_vec(body)
        .expect("requests serialize to JSON")
        .into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_without_an_open_store_reports_the_reason() {
        let client: Client = "127.0.0.1:8098".parse().expect("an address");
        let failure = |body: &'static str| {
            let mut response = Response::new(Bytes::from_static(body.as_bytes()));
            *response.status_mut() = http::StatusCode::SERVICE_UNAVAILABLE;
            client.failure(&response).to_string()
        };
        let why = "degraded: the store failed; ask another node";
        assert_eq!(
            failure("degraded: the store failed; ask another node\n"),
            format!("{client}: {why}")
        );
        for page in ["", "<html>busy</html>", "busy\nproxy"] {
            assert!(
                failure(page).ends_with("503 Service Unavailable; is it a Cartwheel node?"),
                "{page}"
            );
        }
    }

    #[test]
    fn nodes_are_selected_by_url() {
        for (text, expected) in [
            ("http://127.0.0.1:8098", "http://127.0.0.1:8098"),
            ("http://127.0.0.1:8098/", "http://127.0.0.1:8098"),
            ("localhost:8098", "http://localhost:8098"),
            ("[::1]:8098", "http://[::1]:8098"),
            ("https://n1.shop:8443", "https://n1.shop:8443"),
        ] {
            assert_eq!(
                text.parse::<Client>().map(|client| client.to_string()),
                Ok(expected.to_owned())
            );
        }
        for text in [
            "",
            "http://",
            "n1",
            "ftp://127.0.0.1:8098",
            "http://127.0.0.1:8098/cluster",
        ] {
            assert!(text.parse::<Client>().is_err(), "{text:?}");
        }
    }

    #[test]
    fn a_request_moves_to_the_next_node_unless_it_may_have_written() {
        use std::io::Read;
        use std::net::TcpListener;

        let node = |response: &'static str| -> Client {
            let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
            let address = listener.local_addr().expect("an address");
            std::thread::spawn(move || {
                for mut stream in listener.incoming().flatten() {
                    _ = stream.read(&mut [0; 1_024]);
                    _ = stream.write_all(response.as_bytes());
                }
            });
            address.to_string().parse().expect("an address")
        };
        let serving = [node("HTTP/1.1 204 No Content\r\n\r\n")];
        let dying = node("").with_failover(&serving);
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .expect("a runtime");
        // A socket that is bound but does not listen refuses connections.
        let closed = tokio::net::TcpSocket::new_v4().expect("a socket");
        closed.bind(([127, 0, 0, 1], 0).into()).expect("a port");
        let stopped: Client = closed
            .local_addr()
            .expect("an address")
            .to_string()
            .parse()
            .expect("an address");
        let send =
            |client: &Client, method| runtime.block_on(client.send_with(method, "/", &[], Bytes::new()));

        assert!(send(&stopped.with_failover(&serving), Method::PUT).is_ok());
        assert!(send(&dying, Method::GET).is_ok());
        assert!(send(&dying, Method::PUT).is_err_and(|failure| failure.is_sent));
    }
}
