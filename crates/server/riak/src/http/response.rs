//! Helpers for building responses, and the responses for errors and missing keys.

use std::fmt::{Display, Write};

use bytes::{Bytes, BytesMut};
use cartwheel_core::datatype::Refusal as DataTypeRefusal;
use cartwheel_core::{Answer, ClientError, InvalidRequest, Key, QuorumKind, UnmetCondition};
use http::header::{ALLOW, CONTENT_LENGTH, CONTENT_TYPE, HeaderName, VARY, WWW_AUTHENTICATE};
use http::{HeaderMap, HeaderValue, StatusCode};

use super::fields;
use super::refusal::Refusal;
use crate::ErrorCode;
use crate::excerpt::shorten;
use crate::json_text::NotUtf8;
use crate::serve::Unavailable;

/// A complete response. For a HEAD request, the node's HTTP server omits the body; the headers still contain
/// its length.
pub type Response = http::Response<Bytes>;

/// The header with Cartwheel's own, more detailed error message. The body contains Riak's text.
pub(super) const ERROR: HeaderName = HeaderName::from_static("x-cartwheel-error");
pub(super) const DELETED: HeaderName = HeaderName::from_static("x-riak-deleted");
pub(super) const JSON: &[u8] = b"application/json";

/// The number of headers in the response for a value without metadata.
const HEADERS_USUAL: usize = 8;

pub fn pong() -> Response {
    html(StatusCode::OK, "OK".to_owned())
}

pub(super) fn with_body(status: StatusCode, content_type: &[u8], body: Bytes) -> Response {
    let length = body.len();
    let mut response = Response::new(body);
    *response.status_mut() = status;
    *response.headers_mut() = HeaderMap::with_capacity(HEADERS_USUAL);
    set(&mut response, CONTENT_TYPE, content_type);
    response.headers_mut().insert(CONTENT_LENGTH, length.into());
    response
}

/// Creates a response without a body or a content length.
pub(super) fn empty(status: StatusCode) -> Response {
    let mut response = Response::new(Bytes::new());
    *response.status_mut() = status;
    response
}

pub(super) fn text(status: StatusCode, text: impl Into<String>) -> Response {
    with_body(status, b"text/plain", text.into().into())
}

pub(super) fn html(status: StatusCode, body: String) -> Response {
    with_body(status, b"text/html", body.into())
}

pub(super) fn json(status: StatusCode, json: impl Into<Bytes>) -> Response {
    vary_encoding(with_body(status, JSON, json.into()))
}

pub(super) fn vary_encoding(mut response: Response) -> Response {
    response
        .headers_mut()
        .insert(VARY, const { HeaderValue::from_static("Accept-Encoding") });
    response
}

pub(super) fn with(mut response: Response, name: HeaderName, value: &[u8]) -> Response {
    set(&mut response, name, value);
    response
}

pub(super) fn set(response: &mut Response, name: HeaderName, value: &[u8]) {
    response.headers_mut().insert(name, header_value(value));
}

/// Sets headers whose values the node generates. They share one buffer, because allocations are significant
/// in the cost of a get.
pub(super) fn set_texts<const N: usize>(response: &mut Response, headers: [(HeaderName, &dyn Display); N]) {
    let mut buffer = BytesMut::with_capacity(256);
    for (name, text) in headers {
        // Writing to a buffer cannot fail.
        _ = write!(buffer, "{text}");
        let text = buffer.split().freeze();
        let value = HeaderValue::from_maybe_shared(text);
        response
            .headers_mut()
            .insert(name, value.unwrap_or(const { HeaderValue::from_static("") }));
    }
}

/// Converts stored bytes to a header value. Other APIs can store bytes that are not allowed in headers. They
/// are escaped, so that a stored value cannot inject a header.
pub(super) fn header_value(value: &[u8]) -> HeaderValue {
    HeaderValue::from_bytes(value)
        .or_else(|_| HeaderValue::from_str(&value.escape_ascii().to_string()))
        .unwrap_or_else(|_| HeaderValue::from_static(""))
}

/// Creates the response for a key without a value. If the key was deleted, the response contains the context
/// of the tombstone.
pub(super) fn not_found(answer: &Answer) -> Response {
    let mut response = text(StatusCode::NOT_FOUND, "not found\n");
    if !answer.siblings.is_empty() {
        let vclock = fields::vclock(answer);
        set(
            &mut response,
            HeaderName::from_static(fields::VCLOCK),
            vclock.as_bytes(),
        );
        set(&mut response, DELETED, b"true");
    }
    response
}

pub fn refused(refusal: &Refusal) -> Response {
    let status = refusal.status();
    let response = match refusal {
        Refusal::NoSuchPage => no_such_page(),
        Refusal::UnknownMethod(_) => html(
            status,
            format!(
                "<html><head><title>501 Not Implemented</title></head><body><h1>Not \
                     Implemented</h1>{refusal}<br><P><HR><ADDRESS>mochiweb+webmachine web \
                     server</ADDRESS></body></html>"
            ),
        ),
        Refusal::MethodNotAllowed { allow } => with(plain_page(status), ALLOW, allow.as_bytes()),
        Refusal::Unauthenticated => with(plain_page(status), WWW_AUTHENTICATE, b"Basic realm=\"Riak\""),
        Refusal::Precondition(StatusCode::NOT_MODIFIED) => return empty(status),
        Refusal::NotAcceptable | Refusal::NotJson | Refusal::Precondition(_) => plain_page(status),
        Refusal::Property(_) => with_body(status, JSON, refusal.to_string().into()),
        _ => text(status, shorten(refusal.to_string())),
    };
    refusal.code().add_to(response)
}

pub(super) fn unavailable(why: &Unavailable) -> Response {
    why.code.add_to(text(why.status, format!("{}\n", why.message)))
}

pub(crate) fn not_utf8(error: NotUtf8) -> Response {
    ErrorCode::Undecodable.add_to(text(StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n")))
}

/// For an unknown bucket type, Riak often responds with its general page for unknown paths.
pub(super) fn no_such_type() -> Response {
    vary_encoding(ErrorCode::NoSuchType.add_to(no_such_page()))
}

fn no_such_page() -> Response {
    html(
        StatusCode::NOT_FOUND,
        "<HTML><HEAD><TITLE>404 Not Found</TITLE></HEAD><BODY><H1>Not Found</H1>The requested document \
         was not found on this server.<P><HR><ADDRESS>mochiweb+webmachine web \
         server</ADDRESS></BODY></HTML>"
            .to_owned(),
    )
}

pub(super) fn plain_page(status: StatusCode) -> Response {
    let reason = status.canonical_reason().unwrap_or_default();
    let page = format!(
        "<html><head><title>{} \
         {reason}</title></head><body><h1>{reason}</h1><p><hr><address>mochiweb+webmachine web \
         server</address></body></html>",
        status.as_u16()
    );
    html(status, page)
}

pub(super) fn no_type(key: &Key) -> Response {
    refused(&Refusal::UnknownType(
        String::from_utf8_lossy(key.bucket_type()).into_owned(),
    ))
}

pub fn failed(error: &ClientError) -> Response {
    ErrorCode::from(error).add_to(error_response(error))
}

/// Creates the response for `error`, without the header for its code.
fn error_response(error: &ClientError) -> Response {
    let own_text = || format!("{error}\n");
    let (status, body) = match error {
        // A failed condition and the removal of a missing element are normal outcomes, so they get no
        // detailed error header.
        ClientError::Unfit(UnmetCondition::Found) => return plain_page(StatusCode::PRECONDITION_FAILED),
        ClientError::Unfit(_) => return plain_page(StatusCode::CONFLICT),
        // Riak crashes in this case, and clients get this text.
        ClientError::Refused(refusal @ (DataTypeRefusal::NoElement(_) | DataTypeRefusal::NoField(_))) => {
            let why = crate::datatype::refused(refusal);
            return text(StatusCode::INTERNAL_SERVER_ERROR, format!("Error:\n{why}\n"));
        }
        ClientError::Invalid(InvalidRequest::Quorum { asked, n }) if asked > n => (
            StatusCode::BAD_REQUEST,
            Refusal::QuorumBeyondN { n: *n }.to_string(),
        ),
        ClientError::Refused(DataTypeRefusal::Changed | DataTypeRefusal::Unseen) => {
            (StatusCode::CONFLICT, own_text())
        }
        ClientError::Invalid(_) | ClientError::Refused(_) => (StatusCode::BAD_REQUEST, own_text()),
        ClientError::Timeout { .. } => (StatusCode::SERVICE_UNAVAILABLE, Refusal::TimedOut.to_string()),
        ClientError::QuorumUnmet { quorum, needed, got } => {
            (StatusCode::SERVICE_UNAVAILABLE, unmet(*quorum, *needed, *got))
        }
        ClientError::Overloaded { .. } | ClientError::NotAMember => {
            (StatusCode::SERVICE_UNAVAILABLE, own_text())
        }
        // Callers that know the key use `no_type` instead, whose response contains the name of the type.
        ClientError::NoType => (StatusCode::NOT_FOUND, own_text()),
        ClientError::SiblingsTooLarge { .. } => (StatusCode::CONFLICT, own_text()),
        ClientError::StorageFailed => (StatusCode::INTERNAL_SERVER_ERROR, own_text()),
    };

    with(text(status, body), ERROR, shorten(error.to_string()).as_bytes())
}

fn unmet(quorum: QuorumKind, needed: u8, got: u8) -> String {
    match quorum {
        QuorumKind::R => format!("R-value unsatisfied: {got}/{needed}\n"),
        QuorumKind::Pr => format!("PR-value unsatisfied: {got}/{needed}\n"),
        QuorumKind::W => "Too Many write failures to satisfy W/DW\n".to_owned(),
        QuorumKind::Pw => format!("PW-value unsatisfied: {got}/{needed}\n"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_contain_their_numbers() {
        let error = |quorum| ClientError::QuorumUnmet {
            quorum,
            needed: 2,
            got: 1,
        };
        let body = |quorum| failed(&error(quorum)).body().clone();
        assert_eq!(body(QuorumKind::R), "R-value unsatisfied: 1/2\n");
        assert_eq!(body(QuorumKind::Pr), "PR-value unsatisfied: 1/2\n");
        assert_eq!(body(QuorumKind::W), "Too Many write failures to satisfy W/DW\n");
        let error = error(QuorumKind::Pw);
        assert_eq!(
            failed(&error).headers()["x-cartwheel-error"],
            error.to_string().as_str()
        );
    }

    /// Proxies and Riak's clients retry a request after a 5xx status.
    #[test]
    fn a_request_beyond_a_limit_is_a_client_error() {
        let changes = [
            DataTypeRefusal::TooDeep { max: 16 },
            DataTypeRefusal::TooManyDeferred { max: 1_024 },
            DataTypeRefusal::TooLarge { bytes: 9, max: 8 },
        ];
        let changes = changes.map(|refusal| failed(&ClientError::Refused(refusal)));
        let others = [
            Refusal::ListTooLong { limit: 8 },
            Refusal::NeedsTooMuchMemory { limit: 8 },
        ];
        for response in changes.into_iter().chain(others.iter().map(refused)) {
            assert!(response.status().is_client_error(), "{response:?}");
            assert_eq!(ErrorCode::of_response(&response), ErrorCode::Invalid);
        }
    }

    #[test]
    fn unauthenticated_clients_are_asked_for_credentials() {
        let response = refused(&Refusal::Unauthenticated);
        assert_eq!(response.status(), StatusCode::UNAUTHORIZED);
        assert_eq!(response.headers()["www-authenticate"], "Basic realm=\"Riak\"");
        assert_eq!(refused(&Refusal::TlsRequired).status().as_u16(), 426);
        assert_eq!(refused(&Refusal::Forbidden("no".to_owned())).body(), "no");
    }

    #[test]
    fn stored_values_cannot_inject_headers() {
        assert_eq!(header_value(b"a\r\nX-Evil: 1"), "a\\r\\nX-Evil: 1");
        assert_eq!(header_value("žluť".as_bytes()).as_bytes(), "žluť".as_bytes());
    }
}
