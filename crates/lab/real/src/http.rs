//! Sends the simulated clients' requests over Riak's HTTP API, and converts the responses.

mod errors;

use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use cartwheel_core::id::{NodeId, RequestId, StoreId};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Actor, Context, Dot, Expiry, Siblings, Value, Version, VersionVector};
use cartwheel_core::{Answer, ClientError, ClientOp, Key, Quorum, ReadOptions};
use cartwheel_http::{Connection, versions};
use cartwheel_sim::index::NodeIndex;
use cartwheel_sim::workload::OutgoingRequest;
use http::header::{ACCEPT, CONTENT_TYPE, ETAG, HOST};
use http::{HeaderMap, Method, Request, Response, StatusCode};
use percent_encoding::{NON_ALPHANUMERIC, percent_encode};
use tokio::net::TcpStream;
use tokio::time::timeout;

const VCLOCK: &str = "x-riak-vclock";
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// Longer than the node's own timeouts.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
const BODY_BYTES_MAX: usize = 64 << 20;

#[derive(Debug)]
pub struct Outcome {
    /// `None` if the connection broke before the response.
    pub result: Option<Result<Answer, ClientError>>,
    pub may_have_arrived: bool,
    /// A response that no node should send to such a request.
    pub unexpected: Option<String>,
    /// The status and the text of an error response.
    pub error: Option<String>,
}

impl Outcome {
    /// Returns the outcome of a request whose client timed out. The node may still apply it.
    pub fn timed_out() -> Self {
        Self {
            result: Some(Err(errors::UNKNOWN)),
            ..Self::unanswered()
        }
    }

    fn not_sent() -> Self {
        Self {
            may_have_arrived: false,
            ..Self::unanswered()
        }
    }

    fn unanswered() -> Self {
        Self {
            result: None,
            may_have_arrived: true,

            unexpected: None,
            error: None,
        }
    }

    fn answered(result: Result<Answer, ClientError>) -> Self {
        Self {
            result: Some(result),
            ..Self::unanswered()
        }
    }
}

/// Sends one request. After a timeout or a broken connection, the outcome says whether the request may have
/// arrived.
pub async fn send(node: SocketAddr, ask: &OutgoingRequest, time_limit: Duration) -> Outcome {
    let Ok(Ok(stream)) = timeout(CONNECT_TIMEOUT, TcpStream::connect(node)).await else {
        return Outcome::not_sent();
    };
    let request = match request(node, ask) {
        Ok(request) => request,
        Err(error) => {
            return Outcome {
                unexpected: Some(error.to_string()),
                ..Outcome::not_sent()
            };
        }
    };

    let exchange = async { Connection::new(stream).await?.send(request, BODY_BYTES_MAX).await };
    match timeout(time_limit, exchange).await {
        Ok(Ok(response)) => parse_response(ask, &response),
        Ok(Err(_)) => Outcome::unanswered(),
        Err(_) => Outcome {
            error: Some(format!("no response within {time_limit:?}")),
            ..Outcome::timed_out()
        },
    }
}

pub async fn get_json<T: serde::de::DeserializeOwned>(node: SocketAddr, path: &str) -> io::Result<T> {
    let response = timeout(RESPONSE_TIMEOUT, cartwheel_http::get(node, path, BODY_BYTES_MAX)).await??;
    if response.status() != StatusCode::OK {
        return Err(io::Error::other(format!("{path}: {}", response.status())));
    }
    serde_json::from_slice(response.body()).map_err(io::Error::other)
}

/// Reads all versions of a key from all its homes.
pub async fn read_all(node: SocketAddr, key: &Key) -> io::Result<Answer> {
    let op = ClientOp::Get(ReadOptions {
        r: Quorum::All,
        sloppy: false,
        ..ReadOptions::default()
    });
    let request = RequestId(0);
    let ask = OutgoingRequest {
        node: NodeIndex::FIRST,
        request,
        key: key.clone(),
        op,
        crash_after: None,
        timeout: None,
    };

    match send(node, &ask, RESPONSE_TIMEOUT).await {
        Outcome {
            result: Some(Ok(answer)),
            ..
        } => Ok(answer),
        Outcome {
            unexpected: Some(unexpected),
            ..
        } => Err(io::Error::other(unexpected)),
        Outcome { result, .. } => Err(io::Error::other(format!("{key}: {result:?}"))),
    }
}

fn request(node: SocketAddr, ask: &OutgoingRequest) -> http::Result<Request<Bytes>> {
    let text = |bytes| percent_encode(bytes, NON_ALPHANUMERIC);
    let path = format!("/buckets/{}/keys/{}", text(ask.key.bucket()), text(ask.key.key()));
    let mut query = Vec::new();
    if let Some(timeout) = ask.timeout {
        let ms = timeout.ns().div_ceil(1_000_000).max(1);
        query.push(format!("timeout={ms}"));
    }

    let (method, context, body) = match &ask.op {
        ClientOp::Get(options) => {
            query.extend(quorum("r", Some(options.r)));
            query.extend(quorum("pr", options.pr));
            query.extend(quorum("node_confirms", options.node_confirms.map(Quorum::Count)));
            query.extend(options.basic_quorum.map(|is_on| format!("basic_quorum={is_on}")));
            query.extend(options.notfound_ok.map(|ok| format!("notfound_ok={ok}")));
            query.push(format!("sloppy_quorum={}", options.sloppy));
            (Method::GET, None, Bytes::new())
        }
        ClientOp::Update { .. } | ClientOp::Touch(_) | ClientOp::Merge { .. } => {
            unreachable!("clients of real processes write plain values")
        }
        ClientOp::Put {
            context,
            value,
            options,
        } => {
            query.extend(quorum("w", Some(options.w)));
            query.extend(quorum("pw", options.pw));
            query.extend(quorum("dw", options.dw));
            query.extend(quorum("node_confirms", options.node_confirms.map(Quorum::Count)));
            query.push(format!("sloppy_quorum={}", options.sloppy));
            // Always send a context, even an empty one. Without it, a delete would first read the key on the
            // node.
            let context = Some(BASE64_STANDARD.encode(cartwheel_wire::encode_context(context)));
            match value {
                Value::Data(bytes) => {
                    // A client that updates without a read takes its context from this response.
                    query.push("returnbody=true".to_owned());
                    (Method::PUT, context, bytes.clone())
                }
                Value::Tombstone => (Method::DELETE, context, Bytes::new()),
                Value::DataType(_) => unreachable!("no client puts the whole state of a data type"),
            }
        }
    };

    let mut request = Request::builder()
        .method(method)
        .uri(format!("{path}?{}", query.join("&")))
        .header(HOST, node.to_string())
        .header(ACCEPT, "multipart/mixed, */*;q=0.5")
        .header(CONTENT_TYPE, "application/octet-stream");
    if !ask.request.is_anonymous() {
        request = request.header("x-cartwheel-request-id", format!("{:032x}", ask.request.0));
    }
    if let Some(context) = context {
        request = request.header(VCLOCK, context);
    }
    request.body(body)
}

fn quorum(name: &str, quorum: Option<Quorum>) -> Option<String> {
    let value = match quorum? {
        Quorum::Default => return None,
        Quorum::One => "one".to_owned(),
        Quorum::Majority => "quorum".to_owned(),
        Quorum::All => "all".to_owned(),
        Quorum::Count(count) => count.to_string(),
    };
    Some(format!("{name}={value}"))
}

fn parse_response(ask: &OutgoingRequest, response: &Response<Bytes>) -> Outcome {
    let is_get = matches!(ask.op, ClientOp::Get(_));
    match response.status().as_u16() {
        status @ (200 | 300 | 404) if is_get || status != 404 => match parse_versions(response) {
            Ok(answer) => Outcome::answered(Ok(answer)),
            Err(unexpected) => Outcome {
                unexpected: Some(unexpected),
                ..Outcome::unanswered()
            },
        },
        204 if !is_get => Outcome::answered(Ok(Answer {
            siblings: Siblings::default(),
            seen: None,
            dot: None,
            by: Vec::new(),
        })),
        // 409 means that the key has too many siblings.
        503 | 500 | 409 => parse_failure(ask, response),
        _ => Outcome {
            unexpected: Some(describe(response)),
            ..parse_failure(ask, response)
        },
    }
}

fn parse_failure(ask: &OutgoingRequest, response: &Response<Bytes>) -> Outcome {
    Outcome {
        error: Some(describe(response)),
        ..Outcome::answered(Err(errors::parse(&ask.key, response)))
    }
}

fn describe(response: &Response<Bytes>) -> String {
    let body = String::from_utf8_lossy(response.body());
    format!("{}: {}", response.status(), body.trim_end())
}

/// Converts a response that contains versions. HTTP responses do not include dots, so they are synthesized:
/// from the tag for a value, and from the position in the response for a tombstone.
fn parse_versions(response: &Response<Bytes>) -> Result<Answer, String> {
    let mut siblings = Vec::new();

    for (position, version) in (1..).zip(versions(response)?) {
        let is_deleted = version
            .headers
            .get("x-riak-deleted")
            .is_some_and(|value| value == "true");
        if is_deleted {
            siblings.push(synthetic_version(Value::Tombstone, position));
            continue;
        }

        let tag = tag(&version.headers);
        let mut hasher = DefaultHasher::new();
        (&tag, &version.value).hash(&mut hasher);

        siblings.push(synthetic_version(Value::Data(version.value), hasher.finish()));
    }

    let seen = match response.headers().get(VCLOCK) {
        Some(vclock) => context(vclock.as_bytes())?,
        None => Context::EMPTY,
    };
    Ok(Answer {
        siblings: Siblings::from_versions(siblings),
        seen: Some(seen),
        dot: None,
        by: Vec::new(),
    })
}

/// Wraps `value` in placeholder metadata. Each `identity` gets its own actor, so the versions are concurrent.
fn synthetic_version(value: Value, identity: u64) -> Version {
    let actor = Actor {
        node: NodeId(0),
        store: StoreId(0),
        // Keeps the identities of tombstones apart from those of values.
        boot: matches!(value, Value::Tombstone).into(),
        sequence: identity,
    };
    Version {
        dot: Dot { actor, counter: 1 },
        past: VersionVector::EMPTY,
        request: RequestId(0),
        written_at: WallTime(0),
        value,
        expiry: Expiry::NEVER,
        removed: Default::default(),
    }
}

fn tag(headers: &HeaderMap) -> String {
    let tag = headers
        .get(ETAG)
        .map(|tag| String::from_utf8_lossy(tag.as_bytes()));
    tag.unwrap_or_default().trim_matches('"').to_owned()
}

fn context(vclock: &[u8]) -> Result<Context, String> {
    let bytes = BASE64_STANDARD
        .decode(vclock)
        .map_err(|error| format!("vclock: {error}"))?;
    cartwheel_wire::decode_context(&bytes).map_err(|error| format!("vclock: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_part_of_a_response_is_a_version_or_a_tombstone() {
        let body = b"\r\n--XyZ\r\nContent-Type: a/b\r\n\r\none\r\n--XyZ\r\nX-Riak-Deleted: true\r\n\r\n\r\n\
             --XyZ--\r\n";
        let response = Response::builder()
            .status(300)
            .header(CONTENT_TYPE, "multipart/mixed; boundary=XyZ");
        let response = response.body(Bytes::from_static(body)).expect("a response");
        let answer = parse_versions(&response).expect("an answer");
        let values: Vec<_> = answer
            .siblings
            .versions()
            .iter()
            .map(|version| version.value.clone())
            .collect();
        assert_eq!(
            values,
            [Value::Data(Bytes::from_static(b"one")), Value::Tombstone]
        );
    }
}
