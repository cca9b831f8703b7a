//! Judges an error by its cause.

use cartwheel_client::{Error, Fate};

use super::world::Outbox;

/// The message of `tokio::time::error::Elapsed`.
const ELAPSED: &str = "deadline has elapsed";

/// Returns what has gone wrong if `error` shows a bug in the application, whatever the faults.
pub fn mistake_in(error: &Error, allows_invalid_requests: bool) -> Option<&'static str> {
    match error {
        // The application misinterpreted what the store returned.
        Error::Siblings { .. }
        | Error::SiblingsDisagree { .. }
        | Error::InvalidUpdate(_)
        | Error::Value(_) => Some("a value"),
        // The client detects these itself, so the gateway never sees them.
        Error::Setup(_) | Error::WrongType(_) if !allows_invalid_requests => Some("a client call"),
        _ => None,
    }
}

/// Returns the failed request that the sources of `error` lead to, with the message of `error`.
///
/// `io::Error` and transparent wrappers hide the error that they wrap from [`source`], but repeat its
/// message.
///
/// [`source`]: std::error::Error::source
pub fn failed_request_in(
    error: &(dyn std::error::Error + 'static),
    outbox: &Outbox,
    allows_invalid_requests: bool,
) -> Option<Error> {
    let failed = |fate| Error::Failed {
        text: error.to_string(),
        fate,
    };

    for source in std::iter::successors(Some(error), |error| error.source()) {
        if let Some(cause) = source.downcast_ref::<Error>() {
            let is_mistake = mistake_in(cause, allows_invalid_requests).is_some();
            return (!is_mistake).then(|| failed(cause.fate()));
        }

        let message = source.to_string();
        let is_own_timeout = message.contains(ELAPSED) && outbox.has_met_trouble();
        if is_own_timeout || outbox.quotes_failed_request(&message) {
            return Some(failed(Fate::Unknown));
        }
    }
    None
}
