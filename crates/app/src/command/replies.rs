//! What a reply means to the program that receives it.

use cartwheel_core::ClientError;
use cartwheel_riak::ErrorCode;
use cartwheel_riak::pb::{Refusal, code};
use http::header::CONTENT_TYPE;
use http::{HeaderValue, StatusCode};

use crate::gateway::Frames;
use crate::met::Met;
use crate::program::{Reply, Request};

/// Returns a node's response to a `request` that fails with `error`.
pub fn failed(request: &Request, error: ClientError) -> Reply {
    match request {
        Request::Frame(_) => Reply::Frames(Box::new(Frames::refused(Refusal::Failed(error)))),
        _ => Reply::Http(Box::new(cartwheel_riak::http::failed(&error))),
    }
}

pub fn is_write(request: &Request) -> bool {
    match request {
        Request::Http(request) => !request.method().is_safe(),
        Request::Frame(frame) => matches!(
            frame[size_of::<u32>()],
            code::PUT_REQ | code::DEL_REQ | code::TOUCH_REQ | code::COUNTER_UPDATE_REQ | code::DT_UPDATE_REQ
        ),
        Request::Connect | Request::Malformed(_) => false,
    }
}

/// Returns whether no node has answered, so that the port closes the connection.
pub fn is_lost(reply: &Reply) -> bool {
    matches!(reply, Reply::Refused | Reply::Broken | Reply::TimedOut)
}

/// Returns the error in a response. A missing key is none, nor is a 406, which only the program can cause.
pub fn error_code(reply: &Reply) -> Option<ErrorCode> {
    match reply {
        Reply::Frames(frames) => frames.refusal.as_ref().map(Refusal::code),
        Reply::Http(response) => match response.status().as_u16() {
            ..400 | 406 => response.extensions().get().copied(),
            404 => Some(ErrorCode::of_response(response)).filter(|code| *code == ErrorCode::NoSuchType),
            _ => Some(ErrorCode::of_response(response)),
        },
        _ => None,
    }
}

/// Returns the conditions that the program meets if it gets `reply` to `request`.
pub fn conditions(request: &Request, reply: &Reply) -> Vec<Met> {
    let error = if is_lost(reply) {
        Some(Met::Broken)
    } else {
        error_code(reply).and_then(Met::of)
    };

    let mut conditions = Vec::from_iter(error);
    if is_write(request) && matches!(error, Some(Met::TimedOut | Met::QuorumUnmet | Met::Broken)) {
        conditions.push(Met::UnknownOutcome);
    }
    conditions
}

/// Returns a note if the response omits the values that the node read. The story shows those values, so it
/// would otherwise suggest that the program had received them.
pub fn withheld(reply: &Reply) -> Option<&'static str> {
    let Reply::Http(response) = reply else { return None };
    let content_type = response
        .headers()
        .get(CONTENT_TYPE)
        .map_or(&[][..], HeaderValue::as_bytes);
    match response.status() {
        StatusCode::NOT_ACCEPTABLE => {
            Some("the response is a 406 without the value; send `Accept: multipart/mixed, */*;q=0.5`")
        }
        StatusCode::MULTIPLE_CHOICES if !content_type.starts_with(b"multipart") => Some(
            "the response has only the siblings' tags; `Accept: multipart/mixed, */*;q=0.5` gets the values",
        ),
        _ => None,
    }
}
