//! An HTTP client for one node. Except in downloads, each request uses a new connection.

mod errors;
mod route;

use std::fmt;
use std::io::{ErrorKind, Write};
use std::net::SocketAddr;
use std::process::ExitCode;
use std::str::FromStr;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use anyhow::{Result, anyhow};
use bytes::Bytes;
use cartwheel_cli::output::{print_progress, report_failure};
use cartwheel_http::Connection;
use cartwheel_node::data::PropsLine;
use cartwheel_node::{AdminAnswer, AdminError, Applied, CallerTls, ClusterReport, Stream};
use http::header::{AUTHORIZATION, CONTENT_TYPE, HOST};
use http::uri::Authority;
use http::{Method, Request, Response};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::runtime::{Builder, Runtime};
use tokio::time::timeout;

pub use self::errors::{NoResponse, may_be_applied};
use self::errors::{has_no_store, may_fail_over};
pub use self::route::{Introduction, Route, Unidentified};
use super::lookup;

/// Set by `cartwheel.fuzz` for its subprocesses. Holds the path of a file in which they report attempts to
/// reach real nodes.
const SIMULATING: &str = "CARTWHEEL_SIMULATING";
const HTTP: &str = "http://";
const HTTPS: &str = "https://";
/// How long a node may be silent. This is longer than its own disk timeout.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(35);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// The limit on unsent data in a socket. If the kernel buffered megabytes, a slow link would look like silence.
#[cfg(target_os = "linux")]
const UNSENT_BYTES_MAX: u32 = 128 << 10;
/// Large enough for an export page that contains the largest possible key.
const RESPONSE_BYTES_MAX: usize = 1 << 30;
/// Generous, because a page takes several rounds of gets and puts, each of which can wait for a slow node.
const PAGE_TIMEOUT: Duration = Duration::from_mins(5);
/// Delays between retries of a page request, in seconds.
const PAGE_PAUSES: [u64; 3] = [1, 2, 4];

/// The last response to a request that may have been sent several times.
pub struct Repeatable {
    pub response: Response<Bytes>,
    /// Whether an earlier attempt failed. It may have done a part of the work.
    pub was_repeated: bool,
}
const OPENING_PAUSE: Duration = Duration::from_millis(200);
const OPENING_ATTEMPTS_MAX: u32 = 150;

#[derive(Clone)]
pub struct Client {
    authority: Authority,
    /// The addresses of one node, if the host's name has those of several.
    addresses: Vec<SocketAddr>,
    pub uses_tls: bool,
    pub tls: Option<CallerTls>,
    /// The value of the `Authorization` header.
    pub credentials: Option<String>,
    /// Whether the credentials have a user, but an empty password.
    pub lacks_password: bool,
    pub response_timeout: Duration,
    /// Whether the user accepts partial listings, or `None` if the command has no option for that.
    pub allows_partial: Option<bool>,
    /// Whether a node has marked a listing as partial. Clones share this.
    pub saw_partial_listing: Arc<AtomicBool>,
    /// Whether a node has said with a listing that the cluster has lost data. Clones share this.
    pub saw_lost_data: Arc<AtomicBool>,
    /// Whether the address came from the cluster rather than from the user.
    is_discovered: bool,
    retries_while_opening: bool,
    /// The nodes to try if this one does not serve a request.
    alternates: Vec<Self>,
    /// All addresses that the user gave.
    given: Arc<[Self]>,
    /// The route to the member that must answer, or `None` if any node at the address will do.
    route: Option<Arc<Route>>,
}

/// A request, which may be sent more than once.
struct Call<'a> {
    method: Method,
    path: &'a str,
    headers: &'a [(&'a str, &'a str)],
    body: Bytes,
}

/// Runs `command` to completion, and prints a one-line reason if it fails.
pub fn run_command(command: impl Future<Output = Result<ExitCode>>) -> ExitCode {
    runtime()
        .and_then(|runtime| runtime.block_on(command))
        .unwrap_or_else(|why| report_failure(&why))
}

/// Returns a runtime with one thread for spawned requests, which proceed while the caller works on a file.
pub fn runtime() -> Result<Runtime> {
    Builder::new_multi_thread()
        .worker_threads(1)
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
        let address = next
            .addresses
            .first()
            .map(|address| format!(" at {}", address.ip()));
        print_progress(&format!(
            "cartwheel: {why}; trying {next}{}",
            address.unwrap_or_default()
        ));
    }
    &nodes[chosen]
}

impl fmt::Display for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let node = self.route.as_deref().and_then(Route::current).unwrap_or(self);
        write!(f, "{}{}", node.scheme(), node.authority)
    }
}

impl FromStr for Client {
    type Err = String;

    /// Parses `http://HOST:PORT`, `https://HOST:PORT` or `HOST:PORT`. Without a scheme, `http` is used.
    fn from_str(text: &str) -> Result<Self, String> {
        let text = text.trim();
        if text.contains('@') {
            return Err("a URL must not contain credentials; use --user and CARTWHEEL_PASSWORD".to_owned());
        }
        if text.starts_with("pb://") {
            return Err("this command needs the node's HTTP port, not its protocol buffers port".to_owned());
        }

        let (uses_tls, rest) = match text.strip_prefix(HTTPS) {
            Some(rest) => (true, rest),
            None => (false, text.strip_prefix(HTTP).unwrap_or(text)),
        };
        let authority = match rest.trim_end_matches('/').parse::<Authority>() {
            Ok(authority) if authority.port_u16().is_some() && !authority.host().is_empty() => authority,
            // The text is not quoted: it may be a URL with a password, cut at a comma.
            _ => return Err("not a node's URL; use http://HOST:PORT or https://HOST:PORT".to_owned()),
        };

        Ok(Self {
            authority,
            addresses: Vec::new(),
            uses_tls,
            tls: None,
            credentials: None,
            lacks_password: false,
            response_timeout: RESPONSE_TIMEOUT,
            allows_partial: None,
            saw_partial_listing: Arc::default(),
            saw_lost_data: Arc::default(),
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
        let url = format!("{}{address}", self.scheme());
        let other_node: Self = url.parse().map_err(|why| anyhow!("{url}: {why}"))?;
        Ok(Self {
            is_discovered: true,
            ..self.at(&other_node)
        })
    }

    /// Returns a client for only the address of `node`, with the credentials and timeout of this one.
    fn at(&self, node: &Self) -> Self {
        Self {
            authority: node.authority.clone(),
            addresses: node.addresses.clone(),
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

    /// Returns a client for each machine among the addresses of this one's name.
    pub async fn split_by_machine(self) -> Vec<Self> {
        let addresses = self.look_up().await.unwrap_or_default();
        let machines = cartwheel_dial::by_machine(&addresses);
        if machines.len() < 2 {
            return vec![self];
        }
        let client = |addresses| Self {
            addresses,
            ..self.clone()
        };
        machines.into_iter().map(client).collect()
    }

    async fn look_up(&self) -> std::io::Result<Vec<SocketAddr>> {
        if !self.addresses.is_empty() {
            return Ok(self.addresses.clone());
        }
        lookup::addresses(self.host(), self.authority.port_u16().unwrap_or(80)).await
    }

    /// Returns a client that passes a request on to the other given nodes, unless that could apply a write twice.
    pub fn with_failover(self) -> Self {
        let is_other = |node: &Self| node.authority != self.authority || node.addresses != self.addresses;
        let alternates = self.given().filter(is_other).collect();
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
    pub async fn send_repeatable(&self, path: &str, body: Bytes) -> Result<Repeatable> {
        let client = Self {
            response_timeout: PAGE_TIMEOUT,
            ..self.clone()
        };

        let mut response = client.send(Method::POST, path, body.clone()).await?;
        let was_repeated = response.status() == 503;
        for pause in PAGE_PAUSES {
            if response.status() != 503 {
                break;
            }
            tokio::time::sleep(Duration::from_secs(pause)).await;
            response = client.send(Method::POST, path, body.clone()).await?;
        }
        Ok(Repeatable {
            response,
            was_repeated,
        })
    }

    /// Sends a change of users or types. A rejection is returned as the inner error.
    pub async fn try_post(&self, path: &str, body: &impl Serialize) -> Result<Result<Applied, String>> {
        let response = self.send(Method::POST, path, to_json(body)).await?;
        if response.status().is_success() {
            return self.decode(&response).map(Ok);
        }

        match serde_json::from_slice::<AdminError>(response.body()) {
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
        self.decode_with(response, |body| serde_json::from_slice(body))
    }

    pub fn decode_with<T>(
        &self,
        response: &Response<Bytes>,
        parse: fn(&[u8]) -> serde_json::Result<T>,
    ) -> Result<T> {
        if !response.status().is_success() {
            return Err(self.failure(response));
        }
        let unexpected = |error| {
            anyhow!(
                "{self}: this release cannot decode the response: {error}. A node before 0.2.0 must be upgraded through 0.2.0"
            )
        };
        parse(response.body()).map_err(unexpected)
    }

    /// Sends a JSON request. A [patient](Self::patient) client retries it while the node opens its store.
    pub async fn send(&self, method: Method, path: &str, body: Bytes) -> Result<Response<Bytes>> {
        let headers = [(CONTENT_TYPE.as_str(), "application/json")];
        let send = || self.send_with(method.clone(), path, &headers, body.clone());

        let mut result = send().await;
        if self.retries_while_opening && result.as_ref().is_ok_and(has_no_store) {
            for _ in 0..OPENING_ATTEMPTS_MAX {
                if result
                    .as_ref()
                    .is_ok_and(|response| response.status().is_success())
                {
                    break;
                }
                tokio::time::sleep(OPENING_PAUSE).await;
                result = send().await;
            }
        }
        Ok(result?)
    }

    /// Sends a request along the route if there is one, and otherwise to this node or its alternates.
    pub async fn send_with(
        &self,
        method: Method,
        path: &str,
        headers: &[(&str, &str)],
        body: Bytes,
    ) -> Result<Response<Bytes>, NoResponse> {
        let call = Call {
            method,
            path,
            headers,
            body,
        };
        if let Some(route) = &self.route {
            return route.send(self, &mut None, &call).await;
        }

        let mut result = self.send_to(self, &call).await;
        for node in &self.alternates {
            if !may_fail_over(&call.method, &result) {
                break;
            }
            // An error from a running node says more than that another node cannot be reached.
            match self.send_to(node, &call).await {
                Err(failure) if !failure.is_sent && result.is_ok() => {}
                next => result = next,
            }
        }
        result
    }

    /// Sends `call` over a new connection to `node`, with the timeout of this client.
    async fn send_to(&self, node: &Self, call: &Call<'_>) -> Result<Response<Bytes>, NoResponse> {
        let node = Self {
            response_timeout: self.response_timeout,
            ..node.clone()
        };
        let mut connection = node.open().await?;
        node.send_on(&mut connection, call).await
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
        let addresses = self.look_up().await.map_err(|error| {
            self.misconfigured(
                &format!("cannot connect: {error}"),
                "check the host name, and this machine's name resolution",
            )
        })?;

        let time_max = CONNECT_TIMEOUT.min(self.response_timeout);
        let stream = match timeout(time_max, self.connect(&addresses)).await {
            Ok(connected) => connected?,
            Err(_) => return Err(self.unsent("cannot connect: timed out")),
        };

        Connection::new(stream)
            .await
            .map_err(|error| self.unsent(&format!("connection lost: {error}")))
    }

    async fn send_on(
        &self,
        connection: &mut Connection,
        call: &Call<'_>,
    ) -> Result<Response<Bytes>, NoResponse> {
        let time_max = self.response_timeout;
        let progress = connection.progress.clone();
        match progress
            .unless_silent(time_max, self.exchange(connection, call))
            .await
        {
            Some(result) => result,
            None => Err(self.unanswered(&format!("no response within {} s", time_max.as_secs()))),
        }
    }

    /// Keeps a simulated application from reaching real nodes, which could be in production.
    fn check_not_simulated(&self) -> Result<(), NoResponse> {
        let Some(report_path) = std::env::var_os(SIMULATING).filter(|path| !path.is_empty()) else {
            return Ok(());
        };

        if let Ok(mut file) = std::fs::File::options().append(true).open(report_path) {
            _ = writeln!(file, "the command cartwheel");
        }
        Err(self.unsent(&format!(
            "this command was started by a simulated application; unset {SIMULATING} to reach real nodes"
        )))
    }

    fn scheme(&self) -> &'static str {
        if self.uses_tls { HTTPS } else { HTTP }
    }

    fn host(&self) -> &str {
        self.authority.host().trim_matches(['[', ']'])
    }

    async fn connect(&self, addresses: &[SocketAddr]) -> Result<Stream, NoResponse> {
        let stream = cartwheel_dial::connect(addresses).await;
        let stream = stream.map_err(|error| {
            let mut failure = self.unsent(&format!("cannot connect: {error}"));
            if error.kind() == ErrorKind::ConnectionRefused && !self.is_discovered {
                failure.advice =
                    "select a running node with --node URL, or start a cluster with `cartwheel dev`";
            }
            failure
        })?;

        #[cfg(target_os = "linux")]
        let _ = socket2::SockRef::from(&stream).set_tcp_notsent_lowat(UNSENT_BYTES_MAX);

        if !self.uses_tls {
            return Ok(Box::new(stream));
        }
        let Some(tls) = &self.tls else {
            let why = "https requires a trusted certificate authority";
            return Err(self.misconfigured(why, "pass --ca FILE, or set CARTWHEEL_CA"));
        };
        let advice = "check that this is the node's https port, --ca, and that the node's certificate is current and has this host";
        let stream = tls.connect(self.host(), stream).await;
        stream.map_err(|error| self.misconfigured(&format!("TLS: {error}"), advice))
    }

    async fn exchange(
        &self,
        connection: &mut Connection,
        call: &Call<'_>,
    ) -> Result<Response<Bytes>, NoResponse> {
        let mut request = Request::builder()
            .method(&call.method)
            .uri(call.path)
            .header(cartwheel_node::PROGRAM_HEADER, "1")
            .header(HOST, self.authority.as_str());
        for (name, value) in call.headers {
            request = request.header(*name, *value);
        }
        if let Some(credentials) = &self.credentials {
            request = request.header(AUTHORIZATION, credentials);
        }
        let request = request
            .body(call.body.clone())
            .map_err(|error| self.misconfigured(&format!("cannot make the request: {error}"), ""))?;

        let response = connection.send(request, RESPONSE_BYTES_MAX).await;
        response.map_err(|error| self.broken(&error))
    }
}

pub fn to_json(body: &impl Serialize) -> Bytes {
    serde_json::to_vec(body)
        .expect("requests serialize to JSON")
        .into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_response_may_take_longer_than_the_timeout_while_its_bytes_flow() {
        use tokio::io::AsyncWriteExt;

        tokio::time::pause();
        let client: Client = "127.0.0.1:8098".parse().expect("an address");
        let call = Call {
            method: Method::GET,
            path: "/",
            headers: &[],
            body: Bytes::new(),
        };
        for (pause, is_complete) in [(RESPONSE_TIMEOUT / 2, true), (2 * RESPONSE_TIMEOUT, false)] {
            let (near, mut far) = tokio::io::duplex(1 << 10);
            let mut connection = Connection::new(near).await.expect("a connection");
            let node = tokio::spawn(async move {
                for byte in b"HTTP/1.1 204 No Content\r\n\r\n" {
                    tokio::time::sleep(pause).await;
                    _ = far.write_u8(*byte).await;
                }
            });
            assert_eq!(client.send_on(&mut connection, &call).await.is_ok(), is_complete);
            node.abort();
        }
    }

    #[test]
    fn a_refusal_through_a_proxy_counts_only_if_no_other_node_was_asked() {
        let is_in_doubt = |headers: &[(&str, &str)]| {
            let mut response = Response::builder()
                .status(503)
                .header("x-cartwheel-error-code", "not_serving");
            for (name, value) in headers {
                response = response.header(*name, *value);
            }
            may_be_applied(&response.body(Bytes::new()).expect("a response"))
        };
        assert!(!is_in_doubt(&[]));
        assert!(is_in_doubt(&[("via", "1.1 proxy")]) && is_in_doubt(&[("server", "nginx/1.22.1")]));
        assert!(!is_in_doubt(&[
            ("server", "nginx"),
            ("x-cartwheel-proxy-attempts", "1")
        ]));
    }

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
                failure(page)
                    .ends_with("503 Service Unavailable; a proxy there seems to reach no node in time"),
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
        let dying = node("").with_given(&serving).with_failover();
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

        assert!(send(&stopped.with_given(&serving).with_failover(), Method::PUT).is_ok());
        assert!(send(&dying, Method::GET).is_ok());
        assert!(send(&dying, Method::PUT).is_err_and(|failure| failure.is_sent));
    }
}
