//! Reasons for rejecting an HTTP request, with the messages that clients get.

use http::StatusCode;

use crate::ErrorCode;
use crate::index_entry::IndexEntryError;
use crate::props::PropertyError;

/// Why a request was rejected. A rejected request has no effect.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("The requested document was not found on this server.")]
    NoSuchPage,
    #[error("The server does not support the \"{0}\" method.")]
    UnknownMethod(String),
    #[error("method not allowed; use one of {allow}")]
    MethodNotAllowed { allow: &'static str },
    #[error("not acceptable")]
    NotAcceptable,
    #[error("MapReduce is not supported\n")]
    MapReduce,
    /// A path below a key that Riak would treat as a link walk.
    #[error("Link walking is not supported: read the key, and then the keys in its Link header\n")]
    LinkWalk,
    /// A path below a key that has no meaning in Riak either.
    #[error(
        "Invalid link walk query submitted. Valid link walk query format is: \
         /riak/some_bucket/some_key/<bucket>,<riaktag>,0|1/..."
    )]
    LinkWalkQuery,
    #[error(
        "bucket type, bucket and key are too long: at most {} bytes together\n",
        cartwheel_wire::limits::KEY_BYTES_MAX
    )]
    KeyTooLong,
    #[error(
        "{name} query parameter must be an integer or one of the following words: 'one', 'quorum' or 'all'\n"
    )]
    QuorumWord { name: &'static str },
    #[error("Specified w/dw/pw/node_confirms values invalid for bucket n value of {n}\n")]
    QuorumBeyondN { n: u8 },
    #[error("{name}=0: a quorum must be at least 1\n")]
    QuorumZero { name: &'static str },
    #[error("n_val={asked}: must be in 1..={n}\n")]
    Replicas { asked: String, n: u8 },
    #[error("too many passwords wait for their check; try again later\n")]
    TooManyPasswordChecks,
    #[error("this node has not received the cluster's users yet; try another\n")]
    UsersAwaited,
    #[error("Bad timeout value \"{0}\"\n")]
    Timeout(String),
    /// The timeout is zero or negative, so it has already expired.
    #[error("request timed out\n")]
    TimedOut,
    #[error("{name} query parameter must be true or false\n")]
    Boolean { name: &'static str },
    #[error("{name}={value} is not supported yet\n")]
    Unsupported { name: &'static str, value: String },
    #[error("requests with the condition {header} are not supported yet\n")]
    Condition { header: &'static str },
    /// The status is 412, or 304 for a read.
    #[error("a precondition does not hold")]
    Precondition(StatusCode),
    #[error("Content-Range is not supported: send the whole value\n")]
    PartialWrite,
    #[error("Missing Content-Type request header")]
    NoContentType,
    #[error("\"{0}\" is not a valid media type for the Content-type header.\n")]
    MediaType(String),
    #[error("Invalid Link header. Links must be of the form\n</buckets/BUCKET/keys/KEY>; riaktag=\"TAG\"\n")]
    Link,
    #[error("Unknown field type for field: '{0}'.\n")]
    IndexField(String),
    #[error("Could not parse field '{field}', value '{value}'.\n")]
    IndexValue { field: String, value: String },
    #[error("Index entry of field '{0}' is too long to be kept under this key.\n")]
    IndexTooLong(String),
    #[error("{}\n", IndexEntryError::TooLarge)]
    IndexTooLarge,
    #[error("Invalid query: {0}\n")]
    IndexQuery(String),
    #[error("{0}")]
    TermRegex(String),
    #[error("Invalid {name:?}. {value:?} is not {allowed}")]
    Parameter {
        name: &'static str,
        value: String,
        allowed: &'static str,
    },
    #[error("the list is longer than {limit} bytes: ask for it as a stream\n")]
    ListTooLong { limit: usize },
    #[error("X-Riak-Vclock header cannot be decoded: {0}\n")]
    Context(String),
    #[error("X-Cartwheel-Request-Id header must be 32 hexadecimal digits\n")]
    RequestId,
    #[error("body too large: body_bytes_max is {limit} bytes\n")]
    BodyTooLarge { limit: usize },
    #[error("Unknown bucket type: {0}")]
    UnknownType(String),
    #[error("allowed is application/json")]
    NotJson,
    #[error("bucket PUT must be a JSON object of the form:\n{{\"props\":{{...bucket properties...}}}}")]
    PropsForm,
    #[error("{}", .0.json())]
    Property(PropertyError),
    #[error(
        "the requests in flight are too large together: bodies_bytes_max is {limit} bytes; try \
         again later\n"
    )]
    BodiesTooLarge { limit: usize },
    #[error(
        "the request alone needs more memory than all may have together: bodies_bytes_max is {limit} bytes\n"
    )]
    NeedsTooMuchMemory { limit: usize },
    #[error("Security is enabled and Riak does not accept credentials over HTTP. Try HTTPS instead.")]
    TlsRequired,
    /// The response does not reveal whether the credentials were missing or wrong, but the log does.
    #[error("Unauthorized")]
    Unauthenticated,
    #[error("{0}")]
    Forbidden(String),
    #[error("request body did not arrive: {0}\n")]
    Body(String),
}

impl Refusal {
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::UnknownType(_) => ErrorCode::NoSuchType,
            Self::Precondition(_) => ErrorCode::PreconditionFailed,
            Self::TimedOut | Self::Body(_) => ErrorCode::Timeout,
            Self::BodiesTooLarge { .. } | Self::TooManyPasswordChecks => ErrorCode::Overloaded,
            Self::UsersAwaited => ErrorCode::NotServing,
            Self::TlsRequired | Self::Unauthenticated | Self::Forbidden(_) => ErrorCode::Denied,
            _ => ErrorCode::Invalid,
        }
    }

    pub fn status(&self) -> StatusCode {
        match self {
            Self::NoSuchPage | Self::MapReduce | Self::UnknownType(_) => StatusCode::NOT_FOUND,
            Self::UnknownMethod(_) | Self::Condition { .. } => StatusCode::NOT_IMPLEMENTED,
            Self::MethodNotAllowed { .. } => StatusCode::METHOD_NOT_ALLOWED,
            Self::Precondition(status) => *status,
            Self::NotAcceptable => StatusCode::NOT_ACCEPTABLE,
            Self::TimedOut
            | Self::BodiesTooLarge { .. }
            | Self::TooManyPasswordChecks
            | Self::UsersAwaited => StatusCode::SERVICE_UNAVAILABLE,
            Self::TlsRequired => StatusCode::UPGRADE_REQUIRED,
            Self::Unauthenticated => StatusCode::UNAUTHORIZED,
            Self::Forbidden(_) => StatusCode::FORBIDDEN,
            Self::MediaType(_) | Self::NotJson => StatusCode::UNSUPPORTED_MEDIA_TYPE,
            Self::BodyTooLarge { .. } | Self::NeedsTooMuchMemory { .. } => StatusCode::PAYLOAD_TOO_LARGE,
            Self::Body(_) => StatusCode::REQUEST_TIMEOUT,
            _ => StatusCode::BAD_REQUEST,
        }
    }
}
