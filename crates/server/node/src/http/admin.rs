//! The admin API. All paths start with `/cartwheel/`, and all requests and responses are JSON.
//!
//! | request | response |
//! |---|---|
//! | `GET status` | the status of this node: [`Report`](crate::Report) |
//! | `GET cluster` | what this node knows about the cluster: [`ClusterReport`](crate::ClusterReport) |
//! | `GET cluster/health` | the health of each active member, by name: [`MemberHealth`](crate::MemberHealth) |
//! | `GET cluster/plan` | the effect of committing the staged changes: [`AdminAnswer`](crate::AdminAnswer) |
//! | `POST cluster/stage` | stages a change ([`ChangeReport`](crate::ChangeReport)): [`AdminAnswer`](crate::AdminAnswer) |
//! | `POST cluster/clear` | discards the staged changes |
//! | `POST cluster/commit` | commits the staged changes ([`CommitRequest`](crate::CommitRequest)), and responds when the commit is on disk: [`AdminAnswer`](crate::AdminAnswer) |
//! | `POST cluster/raise-n`, `POST cluster/cancel` | stages a higher N ([`RaiseRequest`]), or cancels the current change ([`CancelRequest`](crate::CancelRequest)) |
//! | `POST cluster/force-start` | lets this node go on with a disk that may be too old: [`ForcedStart`](crate::ForcedStart) |
//! | `POST cluster/accept-loss` | accepts that partitions have lost data: [`AcceptedLoss`] |
//! | `POST backups/record`, `POST backups/erased`, `GET cluster/backups` | see [`backups`](crate::backups) |
//! | `POST scrub`, `POST compact` | starts verifying all of this node's files, or reclaiming the space of deleted values: [`RoundReport`] |
//! | `POST discard-recordings`, `GET copies` | deletes this node's flight recordings; lists its backups and the directories that it has set aside |
//! | `GET unlisted-tables` | the table files that are being written, or that are replaced but still being read |
//! | `POST reload` | reads this node's configuration again: [`ReloadReport`](crate::ReloadReport) |
//! | `GET types` | the bucket types: a list of [`TypeReport`](crate::TypeReport) |
//! | `POST types/create`, `types/activate`, `types/update` | changes a bucket type ([`TypeRequest`](crate::TypeRequest)) |
//! | `GET props` | the properties that were set for bucket types and buckets: a list of [`PropsLine`](crate::admin::data::PropsLine) |
//! | `GET security` | the users and grants of the cluster: [`SecurityReport`](crate::SecurityReport) |
//! | `POST security` | changes them ([`SecurityChange`](crate::SecurityChange)): [`Applied`](crate::Applied) |
//! | `GET authorities` | this node's CA certificates and revocation lists: [`Authorities`](crate::Authorities) |
//! | `GET partitions` | the stored records of each partition: [`PartitionReport`] |
//!
//! A failed request returns an [`AdminError`]. Request bodies must have the content type `application/json`.

use std::sync::Arc;

use cartwheel_core::AdminOp;
use cartwheel_core::membership::PlanError;
use cartwheel_riak::ErrorCode;
use cartwheel_riak::http::{Refusal, is_json};
use cartwheel_riak::serve::Unavailable;
use http::header::{ALLOW, CONTENT_TYPE};
use http::{HeaderValue, StatusCode, request};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::OwnedSemaphorePermit;

use super::body::{BufferedBody, RequestBody};
use super::{Response, pages};
use crate::admin::cluster::{AcceptedLoss, RaiseRequest};
use crate::admin::disk::RoundReport;
use crate::admin::error::{AdminError, AdminErrorKind};
use crate::admin::report::PartitionReport;
use crate::clients::api::{BodyLimits, ClientApi};
use crate::config::FlightValues;
use crate::server::admin::forced_start;
use crate::server::report::cluster_report;
use crate::server::types::own_props;
use crate::server::types::type_reports;
use crate::server::{OperatorOp, flight};
use cartwheel_runtime as runtime;

const BODY_BYTES_MAX: usize = 64 << 10;

/// The method and the path after `/cartwheel/` of each request.
pub(crate) static ROUTES: &[(&str, &str)] = &[
    ("GET", "status"),
    ("GET", "cluster"),
    ("GET", "cluster/health"),
    ("GET", "cluster/plan"),
    ("POST", "cluster/stage"),
    ("POST", "cluster/clear"),
    ("POST", "cluster/commit"),
    ("POST", "cluster/raise-n"),
    ("POST", "cluster/cancel"),
    ("POST", "cluster/accept-loss"),
    ("POST", "cluster/force-start"),
    ("POST", "backups/erased"),
    ("POST", "backups/record"),
    ("GET", "cluster/backups"),
    ("POST", "scrub"),
    ("POST", "compact"),
    ("POST", "discard-recordings"),
    ("GET", "copies"),
    ("GET", "unlisted-tables"),
    ("POST", "reload"),
    ("GET", "types"),
    ("POST", "types/create"),
    ("POST", "types/activate"),
    ("POST", "types/update"),
    ("GET", "props"),
    ("GET", "security"),
    ("POST", "security"),
    ("GET", "authorities"),
    ("GET", "partitions"),
];

impl ClientApi {
    /// `path` is the path after `/cartwheel/`.
    pub(super) async fn handle_admin_request(
        &self,
        head: &request::Parts,
        path: &str,
        body: &mut RequestBody,
    ) -> Response {
        let allowed: Vec<&str> = ROUTES
            .iter()
            .filter(|(_, route)| *route == path)
            .map(|(method, _)| *method)
            .collect();
        if !allowed.is_empty() && !allowed.contains(&head.method.as_str()) {
            return not_allowed(&allowed.join(", "));
        }

        let answer = self.run_admin_request(head, path, body).await;
        answer.unwrap_or_else(|refused| render(status_of(&refused), &refused))
    }

    async fn run_admin_request(
        &self,
        head: &request::Parts,
        path: &str,
        body: &mut RequestBody,
    ) -> Result<Response, AdminError> {
        let bodies = &self.bodies;
        match (head.method.as_str(), path) {
            ("GET", "status") => json(&self.full_report().await?),
            ("GET", "cluster") => json(&self.ask(cluster_report).await?),
            ("GET", "cluster/health") => json(&self.health_of_all().await?),
            ("GET", "cluster/plan") => json(&self.change_plan(AdminOp::Plan).await?),
            ("POST", "cluster/stage") => {
                let change = parse(bodies, head, body).await?;
                self.admit_applicant(&change).await?;
                json(&self.change_plan(OperatorOp::Stage(change)).await?)
            }
            ("POST", "cluster/clear") => json(&self.change(AdminOp::Clear).await?),
            ("POST", "cluster/commit") => json(&self.commit(parse(bodies, head, body).await?).await?),
            ("POST", "cluster/raise-n") => {
                let RaiseRequest { n } = parse(bodies, head, body).await?;
                json(&self.change_plan(AdminOp::StageN { n }).await?)
            }
            ("POST", "cluster/cancel") => {
                let request = parse(bodies, head, body).await?;
                let standings = self.standings().await?;
                json(&self.change(OperatorOp::Cancel(request, standings)).await?)
            }
            ("POST", "cluster/accept-loss") => self.accept_loss(parse(bodies, head, body).await?).await,
            ("POST", "cluster/force-start") => self.force_start().await,

            ("POST", "backups/erased") => self.record_erasure(parse(bodies, head, body).await?).await,
            ("POST", "backups/record") => self.record_backup(parse(bodies, head, body).await?).await,
            ("GET", "cluster/backups") => json(&self.last_backups().await?),

            ("POST", "scrub") => started(self.inspector.scrub()),
            ("POST", "compact") => self.compact().await,
            ("POST", "discard-recordings") => self.discard_recordings().await,
            ("GET", "copies") => self.list_copies().await,
            ("GET", "unlisted-tables") => self.list_unlisted_tables().await,
            ("POST", "reload") => match self.reloader.reload().await {
                Ok(report) => json(&report),
                Err(why) => Err(AdminError::invalid(why)),
            },

            ("GET", "types") => json(&self.ask(type_reports).await??),
            ("POST", "types/create") => self.create_type(parse(bodies, head, body).await?).await,
            ("POST", "types/activate") => self.activate_type(parse(bodies, head, body).await?).await,
            ("POST", "types/update") => self.update_type(parse(bodies, head, body).await?).await,
            ("GET", "props") => json(&self.ask(own_props).await?),

            ("GET", "security") => json(&self.security_report().await?),
            ("POST", "security") => json(&self.change_security(&parse(bodies, head, body).await?).await?),
            ("GET", "authorities") => json(&self.certificates.authorities()),
            ("GET", "partitions") => self.partitions().await,
            _ => Err(no_such_page(path)),
        }
    }

    async fn accept_loss(&self, request: AcceptedLoss) -> Result<Response, AdminError> {
        let mut partitions = match request.partitions {
            Some(partitions) => partitions,
            None => self
                .ask(cluster_report)
                .await?
                .lost_partitions
                .unwrap_or_default(),
        };
        partitions.sort_unstable();

        self.change(OperatorOp::AcceptLoss(partitions.clone())).await?;
        if !partitions.is_empty() {
            tracing::warn!(?partitions, "an operator has accepted the loss of data");
        }
        json(&AcceptedLoss {
            partitions: Some(partitions),
        })
    }

    async fn force_start(&self) -> Result<Response, AdminError> {
        let forced = self.ask(forced_start).await??;
        self.change(AdminOp::ForceStart).await?;
        tracing::warn!(without = ?forced.without, "an operator has forced the start; deleted keys may return");
        json(&forced)
    }

    /// Deleted values must leave the disk, also those that the node recorded under earlier settings.
    async fn compact(&self) -> Result<Response, AdminError> {
        if self.flight_values == FlightValues::None {
            let dir = self.data.join(flight::DIRECTORY);
            let deleted = self
                .with_store(move |_| cartwheel_flight::delete_values(&dir))
                .await?;
            deleted.map_err(|error| {
                let message = format!("the flight recordings with values cannot be deleted: {error}");
                AdminError::new(AdminErrorKind::StorageFailed, message)
            })?;
        }
        started(self.inspector.compact())
    }

    /// Acquires the permit for a full scan of the store. The scanning thread must hold it, because the scan
    /// continues even if the client disconnects.
    fn inspect(&self) -> Result<OwnedSemaphorePermit, AdminError> {
        let busy = "the store is already being scanned; try again later";
        Arc::clone(&self.inspecting)
            .try_acquire_owned()
            .map_err(|_| AdminError::new(AdminErrorKind::Overloaded, busy))
    }

    async fn partitions(&self) -> Result<Response, AdminError> {
        let permit = self.inspect()?;
        let inspector = self.inspector.clone();
        let read = move || {
            let _permit = permit;
            inspector.partition_stats()
        };
        match runtime::blocking(read).await {
            Ok(partition_stats) => json(&PartitionReport::all(&partition_stats)),
            Err(_) => Err(AdminError::new(
                AdminErrorKind::StorageFailed,
                "the store cannot be read",
            )),
        }
    }
}

pub(super) fn no_such_page(path: &str) -> AdminError {
    AdminError::new(
        AdminErrorKind::NotFound,
        format!("/cartwheel/{path}: there is no such page"),
    )
}

/// Responds with the sequence number of a scrub or compaction that was requested.
fn started(number: Option<u64>) -> Result<Response, AdminError> {
    let number = number.ok_or_else(AdminError::stopping)?;
    json(&RoundReport { number })
}

async fn parse<T: DeserializeOwned>(
    bodies: &BodyLimits,
    head: &request::Parts,
    body: &mut RequestBody,
) -> Result<T, AdminError> {
    let (request, text) = parse_up_to(bodies, head, body, BODY_BYTES_MAX).await?;
    if let Some(line) = &mut body.audit {
        line.describe(&text.bytes);
    }
    Ok(request)
}

/// Parses a JSON body. Also returns the body, which holds its memory reservation until dropped.
pub(super) async fn parse_up_to<T: DeserializeOwned>(
    bodies: &BodyLimits,
    head: &request::Parts,
    body: &mut RequestBody,
    bytes_max: usize,
) -> Result<(T, BufferedBody), AdminError> {
    if !is_json(&head.headers) {
        let content_type = head
            .headers
            .get(CONTENT_TYPE)
            .and_then(|value| value.to_str().ok())
            .unwrap_or_default();
        return Err(AdminError::invalid(format!(
            "content-type {content_type:?}; expected application/json"
        )));
    }

    let body = bodies.read_up_to(body, bytes_max).await;
    let body = body.map_err(|refusal| match refusal {
        // The standard message mentions a setting that only applies to client requests.
        Refusal::BodyTooLarge { limit } => {
            AdminError::invalid(format!("body too large: the limit is {limit} bytes"))
        }
        Refusal::BodiesTooLarge { .. } => {
            AdminError::new(AdminErrorKind::Overloaded, refusal.to_string().trim_end())
        }
        refusal => AdminError::invalid(refusal.to_string().trim_end().to_owned()),
    })?;

    match serde_json::from_slice(&body.bytes) {
        Ok(parsed) => Ok((parsed, body)),
        Err(error) => Err(AdminError::invalid(cartwheel_riak::shorten(format!(
            "invalid request body: {error}"
        )))),
    }
}

pub(super) fn status_of(refused: &AdminError) -> StatusCode {
    use AdminErrorKind as Kind;

    match refused.kind {
        Kind::Invalid | Kind::InvalidProps | Kind::DefaultType => StatusCode::BAD_REQUEST,
        Kind::NotFound | Kind::UnknownNode | Kind::Undefined => StatusCode::NOT_FOUND,
        Kind::MethodNotAllowed => StatusCode::METHOD_NOT_ALLOWED,
        Kind::AlreadyActive
        | Kind::NotActive
        | Kind::Status
        | Kind::TooFewMembers
        | Kind::NothingToDo
        | Kind::Changed
        | Kind::Stopped
        | Kind::NotCancellable
        | Kind::Alive
        | Kind::TooFewFounders
        | Kind::NoRoom => StatusCode::CONFLICT,
        Kind::Misdirected => StatusCode::MISDIRECTED_REQUEST,
        Kind::NotKept | Kind::StorageFailed => StatusCode::INTERNAL_SERVER_ERROR,
        Kind::LastCopy
        | Kind::NoMajority
        | Kind::Moving
        | Kind::Incomplete
        | Kind::NotAMember
        | Kind::Overloaded
        | Kind::Stopping
        | Kind::Timeout
        | Kind::Unavailable
        | Kind::Unknown(_) => StatusCode::SERVICE_UNAVAILABLE,
    }
}

/// Converts the error for Riak's APIs, which have fewer codes.
impl From<AdminError> for Unavailable {
    fn from(refused: AdminError) -> Self {
        let status = status_of(&refused);
        let code = match refused.kind {
            AdminErrorKind::Overloaded => ErrorCode::Overloaded,
            // Another node may be able to make the change.
            AdminErrorKind::NotAMember | AdminErrorKind::NoMajority => ErrorCode::NotServing,
            _ if refused.why.as_deref() == Some(&PlanError::CannotSave) => ErrorCode::NotServing,
            AdminErrorKind::Timeout => ErrorCode::Timeout,
            AdminErrorKind::Stopping => ErrorCode::Stopping,
            _ if status.is_client_error() => ErrorCode::Invalid,
            _ => ErrorCode::Failed,
        };
        Self {
            status,
            code,
            message: refused.message,
        }
    }
}

pub(super) fn json(value: &impl Serialize) -> Result<Response, AdminError> {
    Ok(render(StatusCode::OK, value))
}

pub(super) fn render(status: StatusCode, value: &impl Serialize) -> Response {
    // Serialization only fails for maps with non-string keys, and there are none.
    let mut body = serde_json::to_vec_pretty(value).unwrap_or_default();
    body.push(b'\n');
    pages::render(status, pages::JSON, body)
}

pub(super) fn not_allowed(allow: &str) -> Response {
    let refused = AdminError::new(
        AdminErrorKind::MethodNotAllowed,
        format!("method not allowed; use {allow}"),
    );
    let mut response = render(StatusCode::METHOD_NOT_ALLOWED, &refused);
    // A method name is always a valid header value.
    if let Ok(allow) = HeaderValue::from_str(allow) {
        response.headers_mut().insert(ALLOW, allow);
    }
    response
}
