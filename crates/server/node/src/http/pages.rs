//! The monitoring endpoints.
//!
//! | request | response |
//! |---|---|
//! | `GET /health` | 200 while the process responds, with the failed checks. If this liveness probe fails, the process should be restarted. |
//! | `GET /health/checks` | all checks: [`HealthReport`](crate::HealthReport). 503 if a load balancer should avoid the node |
//! | `GET /ready` | 200 if the node accepts client requests, otherwise 503 with the reason |
//! | `GET /metrics` | metrics for Prometheus |
//! | `GET /stats` | statistics in JSON, under Riak's names |
//! | `GET /status`, `GET /status.json` | the status page, and its data |
//! | `GET /replicas?bucket=B&key=K` | a key on its replicas: [`ObjectReport`] |
//!
//! The three probes never require credentials. The other endpoints do if security is enabled.

use bytes::Bytes;
use cartwheel_core::bucket::Bucket;
use cartwheel_riak::ErrorCode;
use cartwheel_riak::http::pong;
use cartwheel_riak::serve::Unavailable;
use http::header::{ALLOW, CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE};
use http::request::Parts;
use http::{HeaderValue, Method, StatusCode};

use super::{Response, admin, health};
use crate::admin::error::AdminError;
use crate::admin::replicas::{ObjectReport, key_in};
use crate::admin::status_page::PAGE;
use crate::admin::top::{TopReport, TopRequest};
use crate::clients::api::ClientApi;
use crate::health::HealthReport;
use crate::metrics::{self, OPEN_METRICS};
use crate::security::{Access, Action, Origin, Scope};
use crate::server::report::cluster_report;

pub(super) const READY: &str = "ready\n";

pub(super) const TEXT: HeaderValue = HeaderValue::from_static("text/plain; charset=utf-8");
const HTML: HeaderValue = HeaderValue::from_static("text/html; charset=utf-8");
pub(super) const JSON: HeaderValue = HeaderValue::from_static("application/json");

/// Returns the action that a request for one of these endpoints performs. As in Riak, any admitted client may
/// read `/stats`, because Riak's clients get the version from it.
pub(super) fn action(head: &Parts) -> Option<Action> {
    match head.uri.path() {
        "/health" | "/health/checks" | "/ready" if is_read(head) => Some(Action::Probe),
        "/metrics" => Some(Action::Monitor),
        "/status" | "/status.json" => Some(Action::Administer),
        "/replicas" => Some(Action::ReadObject),
        "/top" => Some(Action::ListKeys),
        "/stats" => Some(Action::GetNodeInfo),
        _ => None,
    }
}

/// Returns the access that the request requires. `action` is the result of [`action`].
pub(super) fn access(head: &Parts, action: Action) -> Access {
    match key_in(head.uri.query()) {
        Ok(key) if action == Action::ReadObject => Access {
            action,
            scope: Scope::Bucket(Bucket::of(&key)),
        },
        _ => Access::to(action),
    }
}

fn is_read(head: &Parts) -> bool {
    matches!(head.method, Method::GET | Method::HEAD)
}

impl ClientApi {
    pub(super) async fn page(&self, head: &Parts, origin: &Origin) -> Response {
        if !is_read(head) {
            let mut response = render(StatusCode::METHOD_NOT_ALLOWED, TEXT, "only GET is allowed\n");
            response
                .headers_mut()
                .insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
            return ErrorCode::Invalid.add_to(response);
        }

        let page = match head.uri.path() {
            "/health" => Ok(health::liveness(&self.public_health(head, origin))),
            "/health/checks" => Ok(health::checks(&self.public_health(head, origin))),
            "/ready" => self.ready().await,
            "/metrics" => self.metrics_text().await,
            "/status" => Ok(status_page()),
            "/status.json" => Ok(live_json(self.overview().await.as_deref())),
            "/replicas" => Ok(live_json(self.replicas(head).await.as_ref())),
            "/top" => Ok(live_json(self.top_report(head).await.as_ref())),
            _ => self.riak_stats().await,
        };

        page.unwrap_or_else(|refused| {
            let Unavailable { code, message, .. } = refused.into();
            let response = render(StatusCode::SERVICE_UNAVAILABLE, TEXT, format!("{message}\n"));
            code.add_to(response)
        })
    }

    /// Responds to `/ping`, which the load balancers in front of Riak poll.
    pub(super) fn ping(&self) -> Response {
        if let Some(why) = self.health.why_draining() {
            not_serving(why)
        } else if self.ping_follows_health && !self.health.report().takes_traffic() {
            not_serving("see /health")
        } else {
            pong()
        }
    }

    async fn ready(&self) -> Result<Response, AdminError> {
        let report = self.node_report().await?;
        if report.serves {
            return Ok(match self.health.why_draining() {
                Some(why) => not_serving(why),
                None => render(StatusCode::OK, TEXT, READY),
            });
        }

        let code = if report.is_starting {
            ErrorCode::Starting
        } else {
            ErrorCode::NotServing
        };
        let why = format!("takes no requests: {}\n", report.why_not_serving());
        Ok(code.add_to(render(StatusCode::SERVICE_UNAVAILABLE, TEXT, why)))
    }

    async fn replicas(&self, head: &Parts) -> Result<ObjectReport, AdminError> {
        let key = key_in(head.uri.query())?;
        self.replicas_of(&key).await
    }

    async fn top_report(&self, head: &Parts) -> Result<TopReport, AdminError> {
        self.top(TopRequest::parse(head.uri.query())?).await
    }

    /// Returns as much of the health report as a client without credentials may see.
    fn public_health(&self, head: &Parts, origin: &Origin) -> HealthReport {
        let report = self.health.report();
        if self.gate.is_open_to(origin.address) && self.gate.audience.unknown_host(&head.headers).is_none() {
            report
        } else {
            report.for_strangers()
        }
    }

    async fn metrics_text(&self) -> Result<Response, AdminError> {
        let text = self.metrics.text(self.full_report().await?);
        let text = self.rejections.metrics_text() + &text;
        Ok(render(StatusCode::OK, OPEN_METRICS, text))
    }

    async fn riak_stats(&self) -> Result<Response, AdminError> {
        let report = self.node_report().await?;
        let cluster = self.ask(cluster_report).await?;
        let stats = metrics::stats(&self.metrics, &report, &cluster);
        Ok(render(StatusCode::OK, JSON, stats.to_string()))
    }
}

fn not_serving(why: &str) -> Response {
    let text = format!("use another node: {why}\n");
    ErrorCode::NotServing.add_to(render(StatusCode::SERVICE_UNAVAILABLE, TEXT, text))
}

fn status_page() -> Response {
    let mut response = render(StatusCode::OK, HTML, PAGE.html.as_str());
    response
        .headers_mut()
        .insert(CONTENT_SECURITY_POLICY, PAGE.policy.clone());
    response
}

/// Renders JSON that the browser must not cache, because it contains users' keys and values.
fn live_json(result: Result<&impl serde::Serialize, &AdminError>) -> Response {
    let mut response = match result {
        Ok(value) => admin::render(StatusCode::OK, value),
        Err(refused) => admin::render(admin::status_of(refused), refused),
    };
    response
        .headers_mut()
        .insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

pub(super) fn render(status: StatusCode, content_type: HeaderValue, body: impl Into<Bytes>) -> Response {
    let mut response = Response::new(body.into());
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, content_type);
    response
}
