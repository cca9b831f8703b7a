//! The HTTP server. It serves Riak's API, which `cartwheel-riak` parses, and the admin API (`/cartwheel/...`,
//! see `admin`).

mod admin;
mod admission;
mod backups;
mod body;
mod data;
mod erasure;
mod half_closed;
mod header_names;
pub(crate) mod health;
mod listings;
mod pages;
mod read_buffer;
mod recipient;
mod security;
pub mod simulated;
mod stream;
pub(crate) mod timer;
mod types;
mod web_pages;

use std::error::Error;
use std::io;
use std::sync::Arc;
use std::time::Duration;

#[cfg(test)]
pub(crate) use admin::ROUTES;
use cartwheel_riak::ErrorCode;
use cartwheel_riak::http::{Call, PropsVerb, Refusal, Response, refused, request_id};
use cartwheel_riak::limits::HEADERS_MAX;
use cartwheel_riak::serve::http::{self as serve, ListingCall};
use http::header::AUTHORIZATION;
use http::request::Parts;
use http::{Method, Request};
use hyper::body::{Body, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::time::timeout;

use self::body::RequestBody;
use self::half_closed::HalfClosedStream;
use self::read_buffer::ReadBuffer;
use self::stream::{ApiResponse, ResponseBody};
use crate::admin::error::AdminError;
use crate::clients::api::{ClientApi, new_request_id};
use crate::clients::audit::{AuditLine, PendingLine};
use crate::clients::connection::ClientConnection;
use crate::clients::linger::discard_input;
use crate::clients::memory::NoMemory;
use crate::clients::write_timeout::{WriteTimeout, WriteTimeoutStream};
use crate::security::{Access, Action, Denial, Origin, Principal, Reauthorization, Scope};
use cartwheel_runtime as runtime;
use cartwheel_runtime::connection_limiter::{ConnectionState, EVICTED};
use cartwheel_runtime::socket::ClientSocket;
use cartwheel_tls::{Proof, Stream, Transport};

/// How long an evicted client has to read its last response.
const LAST_RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

const USUAL_HOMES: usize = 3;

enum RequestFailure {
    Refused(Box<Response>),
    Denied(Denial),
}

impl From<Box<Response>> for RequestFailure {
    fn from(response: Box<Response>) -> Self {
        Self::Refused(response)
    }
}

impl From<Response> for RequestFailure {
    fn from(response: Response) -> Self {
        Self::Refused(Box::new(response))
    }
}

impl From<Refusal> for RequestFailure {
    fn from(refusal: Refusal) -> Self {
        refused(&refusal).into()
    }
}

impl From<NoMemory> for RequestFailure {
    fn from(error: NoMemory) -> Self {
        Refusal::from(error).into()
    }
}

impl From<AdminError> for RequestFailure {
    fn from(refused: AdminError) -> Self {
        admin::render(admin::status_of(&refused), &refused).into()
    }
}

impl From<Denial> for RequestFailure {
    fn from(denial: Denial) -> Self {
        Self::Denied(denial)
    }
}

pub(crate) async fn serve(stream: ClientSocket, mut client: ClientConnection, tls: &Transport) {
    match client.start_tls(tls, stream).await {
        Ok(stream) => serve_connection(stream, client).await,
        Err(end) => client.log_end(&end),
    }
}

pub(crate) async fn serve_connection(stream: Stream, client: ClientConnection) {
    let mut stop = client.stop.clone();
    let client = Arc::new(client);
    let api = &client.api;
    let mut stream = WriteTimeoutStream::new(stream, api.bodies.timeout);

    let Some(result) = serve_requests(&mut stream, &client).await else {
        api.log_rejection(client.from, "evicted", EVICTED);
        return;
    };

    match &result {
        Ok(()) => {}
        Err(error) if error.is_parse() => {
            let reason = format!("the request is not valid HTTP: {error}");
            api.log_rejection(client.from, "invalid", &reason);
        }
        Err(error) if error.is_timeout() && client.permit.state() == ConnectionState::Pending => {
            api.log_rejection(client.from, "timeout", "no complete request arrived in time");
            return;
        }
        Err(error) => {
            let cause = error
                .source()
                .and_then(|source| source.downcast_ref::<io::Error>());
            match cause.and_then(WriteTimeout::of) {
                Some(write_timeout) => api.log_rejection(client.from, "timeout", &write_timeout.to_string()),
                None => tracing::debug!(%error, "client connection broke"),
            }
            return;
        }
    }

    // Closing a socket with unread input resets the connection, and the client could lose its last response.
    discard_input(&mut stream, &client.permit, &mut stop, api.bodies.timeout).await;
}

/// Serves requests, and shuts down the write side of `stream` after the last response. Returns `None` if the
/// connection was evicted before any request was accepted.
async fn serve_requests(
    stream: &mut WriteTimeoutStream,
    client: &Arc<ClientConnection>,
) -> Option<hyper::Result<()>> {
    let service = service_fn(|request: Request<Incoming>| {
        let client = Arc::clone(client);
        // A connection without an accepted request stays pending, and evictable, until its client has
        // authenticated. Any other connection must be marked busy before hyper reads further and sees that
        // the client has half-closed.
        if client.permit.state() != ConnectionState::Pending {
            client.permit.set_state(ConnectionState::Busy);
        }
        async move { Ok::<_, !>(serve_request(request, &client).await) }
    });

    let connection = http1::Builder::new()
        .timer(timer::Timer)
        .header_read_timeout(client.api.header_timeout)
        .max_buf_size(client.api.header_bytes_max)
        .max_headers(HEADERS_MAX)
        .serve_connection(
            TokioIo::new(HalfClosedStream::new(
                stream,
                &client.permit,
                ReadBuffer::new(&client.api.bodies.budget),
            )),
            service,
        );
    let mut connection = std::pin::pin!(connection);

    let mut stop = client.stop.clone();
    tokio::select! {
        result = connection.as_mut() => return Some(result),
        () = client.permit.evicted() => match client.permit.state() {
            ConnectionState::Pending => return None,
            ConnectionState::Idle => {
                client.api.rejections.count_connection("evicted");
                connection.as_mut().graceful_shutdown();
                return Some(timeout(LAST_RESPONSE_TIMEOUT, connection).await.unwrap_or(Ok(())));
            }
            ConnectionState::Busy => {}
        },
        () = stop.wait() => {}
    }

    // An idle connection may still have to send its last response.
    connection.as_mut().graceful_shutdown();
    Some(connection.await)
}

async fn serve_request(
    request: Request<Incoming>,
    client: &ClientConnection,
) -> http::Response<ResponseBody> {
    let asks_for_id = request.headers().contains_key(recipient::HEADER);
    let (response, state) = client.api.handle_request(request, client).await;

    let mut response = response.into_http(client, state);
    if asks_for_id {
        response
            .headers_mut()
            .insert(recipient::HEADER, recipient::id_of(&client.api.node));
    }
    header_names::spell(response)
}

/// Returns `false` for monitoring and administration, whose errors are routine: a browser's first request lacks
/// credentials, and a draining node refuses `/ping`.
fn is_about_data(head: &Parts) -> bool {
    let path = head.uri.path();
    match path.strip_prefix("/cartwheel/") {
        Some(rest) => rest.starts_with("data/"),
        None => pages::action(head).is_none() && !matches!(path, "/ping" | "/favicon.ico"),
    }
}

impl ClientApi {
    /// Returns the response and the connection's next state, which stays pending if the client is not
    /// admitted.
    async fn handle_request(
        &self,
        request: Request<Incoming>,
        client: &ClientConnection,
    ) -> (ApiResponse, ConnectionState) {
        let (head, body) = request.into_parts();
        client.memory.begin_request(!body.is_end_stream());
        let mut body = RequestBody::new(&head, body);
        let has_credentials = head.headers.contains_key(AUTHORIZATION);
        if has_credentials {
            self.rejections
                .challenges
                .on_credentials(client.origin.address, &head);
        }

        let (mut response, state) = self.respond(&head, &mut body, client).await;
        let may_answer = !has_credentials && client.origin.proof == Proof::NoCertificate;
        if may_answer && response.error_code() == Some(ErrorCode::Denied) {
            self.rejections
                .challenges
                .add(client.origin.address, &head, is_about_data(&head));
            self.rejections.count_unanswered_challenges();
        } else if let Some(code) = response.error_code()
            && pages::action(&head) != Some(Action::Probe)
        {
            self.rejections.count_request(code);
            if is_about_data(&head) {
                self.rejections.recent.count(code);
            }
            if let Some(why) = self.full_disk_message(code) {
                response.replace_message(why);
            }
        }

        // A connection cannot be reused after a body that was left unread. Behind a TCP load balancer, a client
        // leaves a draining node only by connecting again.
        if !self.bodies.discard(&mut body).await || self.health.why_draining().is_some() {
            response.close_connection();
        }
        (response, state)
    }

    /// Authenticates the client, unless the page is open to everybody, and runs its request.
    async fn respond(
        &self,
        head: &Parts,
        body: &mut RequestBody,
        client: &ClientConnection,
    ) -> (ApiResponse, ConnectionState) {
        let ClientConnection { origin, permit, .. } = client;
        if pages::action(head).is_some_and(Action::is_for_everybody) {
            return (self.page(head, origin).await.into(), ConnectionState::Pending);
        }

        let principal = match self.gate.admit(origin, &head.headers).await {
            Ok(principal) => principal,
            Err(denial) => return (self.deny(origin, &denial).into(), ConnectionState::Pending),
        };
        permit.set_state(ConnectionState::Busy);
        client.watch.on_request(&principal);

        let response = match self.run_request(head, body, &principal, client).await {
            Ok(response) => response,
            Err(RequestFailure::Refused(response)) => (*response).into(),
            Err(RequestFailure::Denied(denial)) => self.deny(origin, &denial).into(),
        };
        (response, ConnectionState::Idle)
    }

    /// Returns the response for a client that lacks permission. The exact reason only goes to the log.
    fn deny(&self, origin: &Origin, Denial { refusal, reason }: &Denial) -> Response {
        self.log_refusal(origin, reason);
        refused(refusal)
    }

    /// `path` is the path after `/cartwheel/`.
    async fn run_operator_request(
        &self,
        head: &Parts,
        path: &str,
        body: &mut RequestBody,
        principal: &Principal,
        origin: &Origin,
    ) -> Result<ApiResponse, RequestFailure> {
        let action = match (head.method.as_str(), path) {
            ("GET", "cluster") => Action::ShowCluster,
            ("GET", "cluster/health" | "cluster/backups") => Action::Monitor,
            ("GET", "status") | ("POST", "backups/record") => Action::OrganizeBackup,
            _ => Action::Administer,
        };
        principal.authorize(&Access::to(action))?;
        if head.method == Method::POST {
            let line = AuditLine::new(
                principal,
                origin,
                &cartwheel_riak::shorten(path.into()),
                &Scope::Any,
            );
            body.audit = Some(PendingLine::new(line));
        }
        let response = self.handle_admin_request(head, path, body).await;
        if let Some(mut line) = body.audit.take() {
            line.status = Some(response.status().as_u16());
        }
        Ok(response.into())
    }

    /// Handles a request from an authenticated client.
    async fn run_request(
        &self,
        head: &Parts,
        body: &mut RequestBody,
        principal: &Principal,
        client: &ClientConnection,
    ) -> Result<ApiResponse, RequestFailure> {
        let origin = &client.origin;
        web_pages::check(head, &origin.proof, &self.web_origins)?;
        recipient::check(&head.headers, &self.node)?;

        if let Some(path) = head.uri.path().strip_prefix("/cartwheel/data/") {
            let response = client.handle_data_request(head, path, body, principal).await?;
            return Ok(response.into());
        }
        if let Some(path) = head.uri.path().strip_prefix("/cartwheel/") {
            return self
                .run_operator_request(head, path, body, principal, origin)
                .await;
        }

        if let Some(action) = pages::action(head) {
            principal.authorize(&pages::access(head, action))?;
            if action == Action::ReadObject {
                // Each home sends its record.
                let bytes = USUAL_HOMES * self.bodies.body_bytes_max;
                client.memory.reserve(bytes).await?;
            }
            return Ok(self.page(head, origin).await.into());
        }

        // All other paths belong to Riak's API.
        let id = request_id(&head.headers)?;
        let call = Call::parse(head, &self.defaults)?;
        let access = Access::of_http(&call);
        principal.authorize(&access)?;

        let id = id.unwrap_or_else(new_request_id);
        let audit = |action| AuditLine::new(principal, origin, action, &access.scope);
        let reauthorization = || Reauthorization::new(&self.gate, origin, principal, access.clone());
        let response = match call {
            Call::Ping => self.ping(),
            Call::Resources(resources) => resources.render(),
            Call::Get(get) => serve::get(client, id, &get).await,
            Call::Delete(delete) => serve::delete(client, id, &delete).await?,
            Call::Touch(touch) => serve::touch(client, id, &touch).await,
            Call::DataType(call) => serve::data_type(client, id, &call, self.bodies.read_json(body)).await?,
            Call::Props(call) => {
                if call.verb == PropsVerb::Reset {
                    audit("props/reset").log();
                }
                let props = async {
                    let body = self.bodies.read_json(body).await?;
                    let props = call.props(&body.bytes)?;
                    let json = serde_json::from_slice(&body.bytes).unwrap_or(serde_json::Value::Null);
                    audit("props/set").with_details(json.to_string()).log();
                    Ok(props)
                };
                serve::props(client, &call, props).await?
            }
            Call::List(list) => {
                self.bulk_actions.log(&audit("list"));
                let call = ListingCall::of_names(client, list).await?;
                return client.list(call, reauthorization()).await;
            }
            Call::Index(index) => {
                let call = ListingCall::of_index(index, u128::from_le_bytes(runtime::random()))?;
                return client.list(call, reauthorization()).await;
            }
            Call::Put(put) => {
                let body = self.bodies.read(body).await?;
                serve::put(client, id, &put, body.bytes.clone()).await?
            }
        };
        Ok(response.into())
    }
}

#[cfg(test)]
mod tests;
