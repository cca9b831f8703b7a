//! State shared by the HTTP (`http`) and protocol buffers (`pb`) servers: request limits, calls to the server
//! task, and logging of rejections.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use cartwheel_core::id::RequestId;
use cartwheel_core::version::Value;
use cartwheel_core::{AdminOp, ClientOp};
use cartwheel_riak::ErrorCode;
use cartwheel_riak::http::Defaults;
use cartwheel_riak::props::{Owner, OwnerProps};
use cartwheel_riak::serve::{self, Reply, Step, Unavailable};
use cartwheel_store::Inspector;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::timeout;

use crate::admin::cluster::AdminAnswer;
use crate::admin::error::{AdminError, AdminErrorKind};
use crate::admin::report::Report;
use crate::admin::status_page::shared::SharedOverview;
use crate::clients::audit::BulkActions;
use crate::clients::connection::ClientConnection;
use crate::clients::memory::{COPIES, MemoryBudget, NoMemory, Reservation};
use crate::config::FlightValues;
use crate::config::live::Reloader;
use crate::config::web_origin::WebOrigin;
use crate::health::Health;
use crate::metrics::Metrics;
use crate::security::{DenialReason, Gate, Origin};
use crate::server::current_defaults::CurrentDefaults;
use crate::server::{ClientCall, NodeRequest, OperatorOp, Server, admin, types};
use crate::telemetry::Operation;
use crate::telemetry::rejections::Rejections;
use cartwheel_driver::State;
use cartwheel_driver::peers::common_settings::CommonSettings;
use cartwheel_runtime as runtime;
use cartwheel_tls::Certificates;

/// How long to wait for the server task. A commit waits for the disk, so on a slow disk the operator can get
/// a `timeout` error for a commit that later succeeds.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// The most threads that operators' requests may occupy. Without a limit, a hung mount would leave none of
/// Tokio's 512 for lookups, password checks and the stop.
pub(crate) const DISK_THREADS_MAX: usize = 128;

pub(crate) struct ClientApi {
    pub client_calls: mpsc::Sender<ClientCall>,
    pub node_requests: mpsc::Sender<NodeRequest>,
    pub inspector: Inspector,
    /// The permits for [`Self::with_store`].
    pub disk_threads: Arc<Semaphore>,
    /// Allows only one full scan of the store at a time.
    pub inspecting: Arc<Semaphore>,
    pub defaults: CurrentDefaults,
    pub node: String,
    pub bodies: BodyLimits,
    pub metrics: Metrics,
    pub health: Health,
    pub settings: CommonSettings,
    /// Limits concurrent requests that fan out to all members.
    pub surveys: Semaphore,
    pub overview: SharedOverview,
    /// Allows only one `top` at a time.
    pub top: Semaphore,
    pub data: PathBuf,
    pub backups: PathBuf,
    pub flight_values: FlightValues,
    pub reloader: Reloader,
    /// Whether `/ping` fails whenever `/health/checks` does, and not only while the node drains.
    pub ping_follows_health: bool,
    pub damaged_files: Arc<AtomicU64>,
    pub gate: Arc<Gate>,
    /// The origins of web pages that may change data on this node.
    pub web_origins: Vec<WebOrigin>,
    pub rejections: Arc<Rejections>,
    pub bulk_actions: BulkActions,
    pub certificates: Certificates,
    pub header_bytes_max: usize,
    /// The timeout for receiving a request head, and for an idle connection between requests.
    pub header_timeout: Duration,
}

/// Limits on HTTP request bodies and protocol buffers messages: the size and time of each, and the memory that they
/// share with responses.
#[derive(Debug)]
pub(crate) struct BodyLimits {
    pub body_bytes_max: usize,
    pub timeout: Duration,
    pub budget: Arc<MemoryBudget>,
}

impl BodyLimits {
    pub fn new(body_bytes_max: usize, total_bytes_max: usize, timeout: Duration) -> Self {
        Self {
            body_bytes_max,
            timeout,
            budget: MemoryBudget::new(total_bytes_max),
        }
    }

    /// Grows `reserved` for a body of `bytes`, whose lists take `decoded_bytes` more once they are decoded.
    pub async fn admit(
        &self,
        reserved: &mut Reservation,
        bytes: usize,
        decoded_bytes: usize,
    ) -> Result<(), NoMemory> {
        self.budget.check_input(bytes + decoded_bytes)?;
        reserved.grow(COPIES * bytes + decoded_bytes).await
    }
}

impl ClientApi {
    /// Counts a rejected client under `label` and logs the reason, subject to a rate limit.
    pub fn log_rejection(&self, from: SocketAddr, label: &'static str, reason: &str) {
        self.rejections.count_connection(label);
        if let Some(unsaid) = self.rejections.clients.count_kind(&(from.ip(), reason)) {
            tracing::warn!(%from, reason, unsaid, "client turned away");
        }
    }

    /// Counts a rejected request and logs the reason, subject to a rate limit.
    pub fn log_refusal(&self, origin: &Origin, reason: &DenialReason) {
        let reason = reason.to_string();
        if let Some(unsaid) = self.rejections.clients.count_kind(&(origin.address, &reason)) {
            tracing::warn!(from = %origin.address, reason, unsaid, "request refused");
        }
    }

    /// Returns a better message for an error with `code`, if a full disk has caused it. The core only learns
    /// that a store has failed, and reports that only after this node's own store has refused the write.
    pub fn full_disk_message(&self, code: ErrorCode) -> Option<String> {
        let is_full = code == ErrorCode::StorageFailed && self.inspector.is_short_of_space();
        is_full.then(|| format!("the disk of {} is full; nothing was written", self.node))
    }

    /// Has the server task answer `question` about the core.
    pub async fn ask<T: Send + 'static>(
        &self,
        question: impl FnOnce(&State) -> T + Send + 'static,
    ) -> Result<T, AdminError> {
        self.with_server(|server| question(&server.state)).await
    }

    pub async fn node_report(&self) -> Result<Report, AdminError> {
        self.with_server(|server| server.observer.report(&server.state))
            .await
    }

    pub async fn with_server<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Server) -> T + Send + 'static,
    ) -> Result<T, AdminError> {
        self.send_request(|server, answer| drop(answer.send(work(server))))
            .await
    }

    /// Has the server task call `request`, and waits for the response, which may come later.
    async fn send_request<T: Send + 'static>(
        &self,
        request: impl FnOnce(&mut Server, oneshot::Sender<T>) + Send + 'static,
    ) -> Result<T, AdminError> {
        let (answer, response) = oneshot::channel();
        self.node_requests
            .send(NodeRequest::Run(Box::new(|server| request(server, answer))))
            .await
            .map_err(|_| AdminError::stopping())?;

        let Ok(response) = timeout(RESPONSE_TIMEOUT, response).await else {
            let message = format!(
                "no answer within {} s; check the status",
                RESPONSE_TIMEOUT.as_secs()
            );
            return Err(AdminError::new(AdminErrorKind::Timeout, message));
        };
        response.map_err(|_| AdminError::stopping())
    }

    /// Runs `work` on a thread that may block on a disk. Fails if [`DISK_THREADS_MAX`] are doing so already.
    pub async fn with_store<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Inspector) -> T + Send + 'static,
    ) -> Result<T, AdminError> {
        let Ok(permit) = Arc::clone(&self.disk_threads).try_acquire_owned() else {
            let message = format!(
                "{DISK_THREADS_MAX} requests are waiting for a disk; check the mounts of `data` and `backups`"
            );
            return Err(AdminError::new(AdminErrorKind::Overloaded, message));
        };

        let inspector = self.inspector.clone();
        let work = move || {
            let _permit = permit;
            work(&inspector)
        };
        Ok(cartwheel_runtime::blocking(work).await)
    }

    /// Applies an operator's change, and returns once it is durable.
    pub async fn change(&self, op: impl Into<OperatorOp>) -> Result<AdminAnswer, AdminError> {
        let op = op.into();
        let warning = match &op {
            OperatorOp::Core(op) => cartwheel_riak::props::ignored::warning(op),
            _ => None,
        };

        let answer = self
            .send_request(|server, answer| admin::submit(server, op, answer))
            .await??;
        // The change itself is durable, so it has succeeded even if the marker's disk hangs.
        _ = timeout(RESPONSE_TIMEOUT, self.gate.shared.marker.wait_until_saved()).await;

        if let Some(warning) = warning {
            tracing::warn!("{warning}");
        }
        Ok(answer)
    }

    /// Returns the effective properties, or `None` if the bucket type does not exist.
    pub async fn props_of(&self, owner: &Owner) -> Result<Option<OwnerProps>, AdminError> {
        let owner = owner.clone();
        self.ask(move |state| types::props_of(state, &owner)).await?
    }
}

impl serve::Node for ClientConnection {
    fn defaults(&self) -> &Defaults {
        &self.api.defaults
    }

    fn value_bytes_max(&self) -> usize {
        self.api.bodies.body_bytes_max
    }

    fn new_request_id(&self) -> RequestId {
        new_request_id()
    }

    async fn execute(&self, step: Step) -> Result<Reply, serve::Failure> {
        let request = step.request;
        let is_part_of_write = step.is_part_of_write;
        let operation = Operation::of(&step.op);
        let value_bytes = match &step.op {
            ClientOp::Put {
                value: Value::Data(bytes),
                ..
            } => Some(bytes.len()),
            ClientOp::Update { op, .. } => usize::try_from(op.value_bytes()).ok(),
            _ => None,
        };

        // If the client disconnects, the HTTP server drops this future.
        let running = self.api.metrics.begin_request(operation, value_bytes);
        let result = self.admit(step, running.began).await;

        let homes = result.as_ref().map_or(0, |reply| reply.homes);
        let is_not_applied = result.as_ref().is_err_and(|failure| failure.is_not_applied);
        let result = result
            .map(|reply| reply.answer.shown_to_client(request))
            .map_err(|failure| failure.error);
        if is_part_of_write && result.is_ok() {
            running.discard();
        } else {
            running.finish(&result);
        }

        match result {
            Ok(answer) => Ok(Reply { answer, homes }),
            Err(error) => Err(serve::Failure {
                error,
                is_not_applied,
            }),
        }
    }

    async fn change_props(&self, _: &Owner, op: AdminOp) -> Result<(), serve::ChangeError> {
        let result = self.api.change(op).await;
        result.map(drop).map_err(|error| serve::ChangeError {
            cause: error.why.clone(),
            fallback: error.into(),
        })
    }

    async fn props(&self, owner: &Owner) -> Result<Option<OwnerProps>, Unavailable> {
        self.api.props_of(owner).await.map_err(Unavailable::from)
    }
}

/// Generates an ID for a request that has none. Riak's own clients never send one.
pub(crate) fn new_request_id() -> RequestId {
    RequestId::anonymous(runtime::unique())
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use cartwheel_core::datatype::{DEPTH_MAX, FieldOp, MapOp, Op, Refusal};
    use cartwheel_core::{ClientError, Key, Overload, ReadOptions, WriteOptions};

    use super::*;
    use crate::security::in_process::{Node, connection};
    use cartwheel_runtime::connection_limiter::ConnectionLimiter;

    /// Returns the result of `future`, or `None` if it is pending.
    async fn poll_once<T>(future: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            result = future => Some(result),
            () = std::future::ready(()) => None,
        }
    }

    #[tokio::test]
    async fn a_burst_of_as_many_requests_as_the_node_may_run_is_accepted() {
        const REQUESTS_MAX: u32 = 3_000;
        let mut node = Node::new();
        let (client_calls, _server_task) = ClientCall::channel(REQUESTS_MAX);
        Arc::get_mut(&mut node.api)
            .expect("no client is connected")
            .client_calls = client_calls;
        let key = Key::new(b"carts", b"alice");
        let (_stop, client) = connection(&node.api, ConnectionLimiter::new(1, 1).acquire().await);
        let get = || {
            Step::new(
                new_request_id(),
                &key,
                ClientOp::Get(ReadOptions::default()),
                None,
            )
            .run(&client)
        };
        let mut waiting = Vec::new();
        for number in 0..REQUESTS_MAX {
            let mut request = Box::pin(get());
            assert_eq!(poll_once(&mut request).await, None, "request {number}");
            waiting.push(request);
        }
        let refused = poll_once(get()).await;
        assert_eq!(
            refused.map(|result| result.map_err(|failure| failure.error)),
            Some(Err(ClientError::Overloaded {
                limit: REQUESTS_MAX,
                cause: Overload::Requests
            }))
        );
    }

    #[tokio::test]
    async fn an_operation_that_cannot_be_recorded_does_not_reach_the_core() {
        let nest = |inner, _| MapOp {
            removes: Vec::new(),
            updates: vec![(Bytes::new(), FieldOp::Map(inner))],
        };
        let op = Op::Map((0..DEPTH_MAX).fold(MapOp::default(), nest));
        let update = ClientOp::Update {
            op,
            context: None,
            options: WriteOptions::default(),
        };
        let node = Node::new();
        let (_stop, client) = connection(&node.api, ConnectionLimiter::new(1, 1).acquire().await);
        let answer = serve::update(
            &client,
            new_request_id(),
            &Key::new(b"carts", b"alice"),
            update,
            None,
            false,
        )
        .await;
        assert_eq!(
            answer,
            Err(ClientError::Refused(Refusal::TooDeep { max: DEPTH_MAX }).into())
        );
    }
}
