//! The parts of the HTTP server that the ports of `cartwheel fuzz -- COMMAND` share with a node.

use cartwheel_riak::http::{Response, refused};
use http::StatusCode;
use http::request::Parts;

pub use super::header_names::spell as spell_header_names;
use super::{health, pages, web_pages};
use crate::health::HealthReport;
use crate::metrics::stats_without_requests;
use cartwheel_tls::Proof;

/// Returns the response of a healthy node with default settings, or `None` if Riak's API answers the request.
/// The status is 501 for the endpoints that only a real node has.
pub fn respond_outside_api(head: &Parts, node: &str) -> Option<Response> {
    if let Err(denial) = web_pages::check(head, &Proof::NoTls, &[]) {
        return Some(refused(&denial.refusal));
    }
    let path = head.uri.path();
    if pages::action(head).is_none() && !path.starts_with("/cartwheel/") {
        return None;
    }

    let healthy = HealthReport { checks: Vec::new() };
    Some(match path {
        "/health" => health::liveness(&healthy),
        "/health/checks" => health::checks(&healthy),
        "/ready" => pages::render(StatusCode::OK, pages::TEXT, pages::READY),
        "/stats" => pages::render(
            StatusCode::OK,
            pages::JSON,
            stats_without_requests(node).to_string(),
        ),
        _ => {
            let text = "simulated nodes have no admin API and no metrics\n";
            pages::render(StatusCode::NOT_IMPLEMENTED, pages::TEXT, text)
        }
    })
}
