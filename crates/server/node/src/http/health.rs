//! The HTTP health endpoints, which work with or without an open store.

use http::StatusCode;

use super::pages::{TEXT, render};
use super::{Response, admin};
use crate::health::HealthReport;

/// Returns the response to `GET /health`. The status is always 200, because supervisors restart a process
/// that returns anything else, and a restart fixes none of these problems.
pub(crate) fn liveness(health: &HealthReport) -> Response {
    let mut text = String::new();
    for check in health.failed() {
        let message = check.message.as_deref().unwrap_or_default();
        text += &format!("{}: {message}\n", check.name);
    }
    if text.is_empty() {
        text += "ok\n";
    }
    render(StatusCode::OK, TEXT, text)
}

/// Returns the response to `GET /health/checks`, whose status code is meant for load balancers.
pub(crate) fn checks(health: &HealthReport) -> Response {
    let status = if health.takes_traffic() {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    };
    admin::render(status, health)
}
