//! Requests that are meant for one node, although a proxy may pass them to any.
//!
//! If a request has the header `X-Cartwheel-Node`, the response has it too, with the node's ID. The node only
//! runs the request if its header has that ID, or `*`.

use cartwheel_core::id::NodeId;
use http::{HeaderMap, HeaderValue, StatusCode};

use super::{RequestFailure, admin};
use crate::admin::error::{AdminError, AdminErrorKind};

pub(super) const HEADER: &str = "x-cartwheel-node";

pub(super) fn id_of(node: &str) -> HeaderValue {
    NodeId::from_name(node).0.into()
}

pub(super) fn check(headers: &HeaderMap, node: &str) -> Result<(), RequestFailure> {
    match headers.get(HEADER) {
        Some(wanted) if wanted != "*" && *wanted != id_of(node) => {
            let error = AdminError::new(
                AdminErrorKind::Misdirected,
                "the request is meant for another node",
            );
            Err(admin::render(StatusCode::MISDIRECTED_REQUEST, &error).into())
        }
        _ => Ok(()),
    }
}
