//! Failed requests: their messages, and whether they can be retried.

use std::fmt;

use anyhow::anyhow;
use bytes::Bytes;
use cartwheel_http::Error;
use cartwheel_node::data::UserBytes;
use cartwheel_node::{AdminError, tls_cause};
use cartwheel_riak::ErrorCode;
use http::{Method, Response};

use super::Client;

const QUOTED_BYTES_MAX: usize = 1_000;

/// The error for a request that received no complete response.
#[derive(Debug)]
pub struct NoResponse {
    pub(super) why: String,
    pub(super) advice: &'static str,
    /// Whether the node may have received the request.
    pub is_sent: bool,
}

impl fmt::Display for NoResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.advice.is_empty() {
            return f.write_str(&self.why);
        }
        write!(f, "{}; {}", self.why, self.advice)
    }
}

impl std::error::Error for NoResponse {}

impl Client {
    pub(super) fn unsent(&self, why: &str) -> NoResponse {
        let advice = if self.is_discovered {
            "check that the node is running"
        } else {
            "select a running node with --node URL or CARTWHEEL_NODE"
        };
        NoResponse {
            why: format!("{self}: {why}"),
            advice,
            is_sent: false,
        }
    }

    /// Returns the error for a request that was not sent, and that a running node would not get either.
    pub(super) fn misconfigured(&self, why: &str, advice: &'static str) -> NoResponse {
        NoResponse {
            advice,
            ..self.unsent(why)
        }
    }

    pub(super) fn unanswered(&self, why: &str) -> NoResponse {
        NoResponse {
            is_sent: true,
            ..self.unsent(why)
        }
    }

    /// Returns the error for a connection that has ended during a request.
    pub(super) fn broken(&self, error: &Error) -> NoResponse {
        let error = match error {
            Error::Body(error) => return self.unanswered(&format!("truncated response: {error}")),
            Error::NoResponse(error) => error,
        };

        if error.is_parse() {
            return self.unanswered(
                "not an HTTP port; it may be the node's protocol buffers port, or need https://",
            );
        }
        match tls_cause(error) {
            Some(cause) if self.certificate_user().is_some() => NoResponse {
                advice: "check --certificate, and the clocks of both machines",
                ..self.unanswered(&format!("TLS: {cause}"))
            },
            Some(cause) => self.unanswered(&format!("TLS: {cause}")),
            None if self.uses_tls && !self.is_discovered => NoResponse {
                advice: "check that the node is running, and that this is its https port",
                ..self.unanswered(&format!("connection lost: {error}"))
            },
            None => self.unanswered(&format!("connection lost: {error}")),
        }
    }

    fn certificate_user(&self) -> Option<&str> {
        Some(&self.tls.as_ref()?.identity.as_ref()?.user)
    }

    /// Explains a 401. The node does not tell, because that would help to guess logins.
    fn why_unauthenticated(&self) -> String {
        match (&self.credentials, self.certificate_user()) {
            (Some(_), _) if self.lacks_password => {
                "rejected the user, for whom CARTWHEEL_PASSWORD is not set".to_owned()
            }
            (Some(_), _) => {
                "rejected the user or the password in CARTWHEEL_PASSWORD; see the node's log for details"
                    .to_owned()
            }
            (None, Some(user)) => format!(
                "rejected the certificate's user {user:?}, who must exist, and have a source with the method \
                 `certificate` for this machine; the node's log says which is missing. A proxy that ends TLS \
                 passes no certificate on"
            ),
            (None, None) => {
                "requires authentication; use --user and CARTWHEEL_PASSWORD, or --certificate".to_owned()
            }
        }
    }

    /// Formats an error response from the Riak API, whose errors are plain text.
    pub fn failure_of_riak(&self, response: &Response<Bytes>) -> anyhow::Error {
        let details = response
            .headers()
            .get("x-cartwheel-error")
            .map(http::HeaderValue::as_bytes);
        let text = details.unwrap_or(response.body()).trim_ascii();

        let is_access_error = matches!(response.status().as_u16(), 401 | 403 | 426);
        let is_html = text.starts_with(b"<");
        if is_access_error || is_html || text.is_empty() {
            return self.failure(response);
        }

        // Riak's message names only the quorums of writes, even for a get.
        if let Some(n) =
            text.strip_prefix(b"Specified w/dw/pw/node_confirms values invalid for bucket n value of ")
        {
            return anyhow!(
                "{self}: a quorum exceeds the bucket's n value of {}",
                UserBytes::from(n)
            );
        }

        let quoted = UserBytes::from(&text[..text.len().min(QUOTED_BYTES_MAX)]);
        anyhow!("{self}: {quoted}")
    }

    pub(super) fn failure(&self, response: &Response<Bytes>) -> anyhow::Error {
        if let Ok(refused) = serde_json::from_slice::<AdminError>(response.body()) {
            return anyhow!("{self}: {}", refused.message);
        }

        let why = match response.status().as_u16() {
            401 => self.why_unauthenticated(),
            403 => String::from_utf8_lossy(response.body()).into_owned(),
            426 => "security is on; use --node with its https address, and --ca".to_owned(),
            503 if let Some(why) = one_line(response.body()) => why.to_owned(),
            413 => "the request is too large for a proxy in front of the node; raise its limit, which nginx calls \
                    client_max_body_size"
                .to_owned(),
            502..=504 => format!("responded with {}; a proxy there seems to reach no node in time", response.status()),
            431 => "the headers are over the node's limit (header_bytes_max, or 1,000 fields); send fewer index \
                    entries or less metadata"
                .to_owned(),
            _ => format!("responded with {}; is it a Cartwheel node?", response.status()),
        };
        anyhow!("{self}: {why}")
    }
}

/// Returns whether a node was out of service, and another one can safely get the same request.
pub(super) fn may_fail_over(method: &Method, result: &Result<Response<Bytes>, NoResponse>) -> bool {
    match result {
        Err(failure) => !failure.is_sent || method.is_safe(),
        Ok(response) if response.status().is_server_error() => match ErrorCode::of_response(response) {
            ErrorCode::Starting | ErrorCode::NotServing | ErrorCode::StorageFailed | ErrorCode::Uncovered => {
                method.is_safe() || !may_be_applied(response)
            }
            ErrorCode::Stopping => method.is_safe(),
            _ => false,
        },
        Ok(_) => false,
    }
}

/// Returns whether a write that got this error may have been applied, if only by a node that a proxy tried earlier.
pub fn may_be_applied(response: &Response<Bytes>) -> bool {
    const PROXIES: [&str; 8] = [
        "apache",
        "awselb",
        "caddy",
        "cloudflare",
        "envoy",
        "istio",
        "nginx",
        "openresty",
    ];

    let header = |name| response.headers().get(name).and_then(|value| value.to_str().ok());
    let server = header("server").unwrap_or_default().to_lowercase();
    let may_have_retried = match header("x-cartwheel-proxy-attempts") {
        Some(attempts) => attempts != "1",
        None => header("via").is_some() || PROXIES.iter().any(|proxy| server.starts_with(proxy)),
    };
    may_have_retried || ErrorCode::of_response(response).may_be_done()
}

pub(super) fn has_no_store(response: &Response<Bytes>) -> bool {
    !response.status().is_success()
        && matches!(
            ErrorCode::of_response(response),
            ErrorCode::Starting | ErrorCode::StorageFailed
        )
}

/// Returns the body if it is a single line of text, which is what a node without an open store sends. Other
/// servers usually send a multi-line page.
fn one_line(body: &[u8]) -> Option<&str> {
    let text = std::str::from_utf8(body).ok()?.trim();
    let is_one_line = !text.is_empty() && text.lines().count() == 1 && !text.starts_with('<');
    is_one_line.then_some(text)
}
