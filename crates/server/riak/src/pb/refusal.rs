//! Reasons for rejecting a protocol buffers request. The messages are Riak's, because clients match on them.

use bytes::Bytes;
use cartwheel_core::{ClientError, InvalidRequest, QuorumKind, UnmetCondition};

use super::erlang::binary;
use super::frame::FrameError;
use super::message::RpbErrorResp;
use crate::ErrorCode;
use crate::content::ContentError;
use crate::excerpt::shorten;
use crate::index_entry::IndexEntryError;

/// Why a request was rejected. Its `Display` output is the error message for the client.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("Unknown message code: {0}")]
    UnknownCode(u8),
    #[error("Error processing incoming message: {code} is not followed by its message: {why}")]
    Undecodable { code: u8, why: String },
    #[error("Error processing incoming message: {0}")]
    Frame(#[from] FrameError),
    #[error("Bucket cannot be zero-length")]
    EmptyBucket,
    #[error("Key cannot be zero-length")]
    EmptyKey,
    #[error("Type cannot be zero-length")]
    EmptyType,
    #[error(
        "bucket type, bucket and key are too long: at most {} bytes together",
        cartwheel_wire::limits::KEY_BYTES_MAX
    )]
    KeyTooLong,
    #[error("{{n_val_violation,{n}}}")]
    QuorumBeyondN { n: u8 },
    #[error("n_val {asked}: must be in 1..={n}")]
    Replicas { asked: u32, n: u8 },
    /// The timeout is zero, so it has already expired.
    #[error("timeout")]
    TimedOut,
    #[error("Error processing incoming message: vclock cannot be decoded: {0}")]
    Vclock(String),
    #[error("request_id: {bytes} bytes, expected 16")]
    RequestId { bytes: usize },
    #[error("{}", precommit(.0))]
    IndexEntry(#[from] IndexEntryError),
    #[error("Error no bucket type `{}`", binary(.0))]
    NoDataTypeOf(Vec<u8>),
    #[error("`undefined` is not a supported type")]
    NoDataType,
    /// The text has two spaces, like Riak's.
    #[error("Operation type is `{asked}` but  bucket type is `{kind}`.")]
    OtherDataType { asked: &'static str, kind: &'static str },
    #[error("\"Counters require bucket property 'allow_mult=true'\"")]
    CountersNeedSiblings,
    #[error("index entry of {0} is too long to be kept under this key")]
    IndexTooLong(String),
    #[error("{0} is not supported")]
    Unsupported(&'static str),
    #[error("value too large: body_bytes_max is {limit} bytes")]
    ValueTooLarge { limit: usize },
    #[error(
        "the requests under way are too large together: bodies_bytes_max is {limit} bytes; try again later"
    )]
    Overloaded { limit: usize },
    #[error(
        "the request alone needs more memory than all may have together: bodies_bytes_max is {limit} bytes"
    )]
    NeedsTooMuchMemory { limit: usize },
    #[error("{}", failed(.0))]
    Failed(#[from] ClientError),
    /// Like `Failed`, for a request that is known to have had no effect.
    #[error("{}", failed(.0))]
    NotApplied(ClientError),
    #[error("{0}")]
    Stored(#[from] ContentError),
    #[error("Security is enabled, please STARTTLS first")]
    TlsRequired,
    #[error("Security not enabled; STARTTLS not allowed.")]
    NoSecurity,
    #[error("Security is enabled, please authenticate first")]
    Unauthenticated,
    /// The response does not reveal whether the name or the password was wrong, but the log does.
    #[error("Authentication failed")]
    AuthenticationFailed,
    #[error("too many passwords wait for their check; try again later")]
    TooManyPasswordChecks,
    #[error("Cannot send another request while one is in progress")]
    Busy,
    #[error("{0}")]
    Invalid(String),
    #[error("{1}")]
    Other(ErrorCode, String),
}

impl Refusal {
    /// Returns the message as Riak sends it.
    pub fn message(&self) -> RpbErrorResp {
        RpbErrorResp {
            errmsg: Bytes::from(shorten(self.to_string())),
            ..RpbErrorResp::default()
        }
    }

    /// Returns the message for a client that has asked for error codes. `is_last` is whether the node closes
    /// the connection after it.
    pub fn message_with_code(&self, is_last: bool) -> RpbErrorResp {
        RpbErrorResp {
            code: Some(self.code().name().into()),
            closes: Some(is_last),
            not_applied: matches!(self, Self::NotApplied(_)).then_some(true),
            ..self.message()
        }
    }

    pub fn code(&self) -> ErrorCode {
        match self {
            Self::TimedOut => ErrorCode::Timeout,
            Self::NoDataTypeOf(_) => ErrorCode::NoSuchType,
            Self::NoDataType | Self::OtherDataType { .. } | Self::CountersNeedSiblings => {
                ErrorCode::WrongType
            }
            Self::Overloaded { .. } | Self::TooManyPasswordChecks => ErrorCode::Overloaded,
            Self::TlsRequired | Self::Unauthenticated | Self::AuthenticationFailed => ErrorCode::Denied,
            Self::Stored(_) => ErrorCode::Undecodable,
            Self::Failed(error) | Self::NotApplied(error) => error.into(),
            Self::Other(code, _) => *code,
            _ => ErrorCode::Invalid,
        }
    }

    /// Returns whether the node closes the connection after this error. Riak does so after errors that make
    /// it crash.
    pub fn closes(&self) -> bool {
        matches!(
            self,
            Self::Undecodable { .. }
                | Self::Frame(_)
                | Self::Vclock(_)
                | Self::Overloaded { .. }
                | Self::NeedsTooMuchMemory { .. }
                | Self::Busy
                | Self::TooManyPasswordChecks
        )
    }
}

fn precommit(entry: &IndexEntryError) -> String {
    let why = match entry {
        IndexEntryError::TooLarge => return entry.to_string(),
        IndexEntryError::Field(field) => format!("{{unknown_field_type,{}}}", binary(field)),
        IndexEntryError::Value { field, value } => {
            format!("{{field_parsing_failed,{{{},{}}}}}", binary(field), binary(value))
        }
    };
    format!("{{precommit_fail,[{why}]}}")
}

fn failed(error: &ClientError) -> String {
    match error {
        ClientError::Invalid(InvalidRequest::Quorum { asked, n }) if asked > n => {
            Refusal::QuorumBeyondN { n: *n }.to_string()
        }
        ClientError::Timeout { .. } => "timeout".to_owned(),
        ClientError::QuorumUnmet { quorum, needed, got } => {
            // Cartwheel acknowledges only durable writes, so W and DW are the same here. Riak reports DW.
            let name = match quorum {
                QuorumKind::R => "r",
                QuorumKind::Pr => "pr",
                QuorumKind::W => "dw",
                QuorumKind::Pw => "pw",
            };
            format!("{{{name}_val_unsatisfied,{needed},{got}}}")
        }
        ClientError::Unfit(UnmetCondition::Found) => "match_found".to_owned(),
        ClientError::Unfit(UnmetCondition::NotFound) => "notfound".to_owned(),
        ClientError::Unfit(UnmetCondition::Modified) => "modified".to_owned(),
        ClientError::Overloaded { .. } => "overload".to_owned(),
        ClientError::NoType => "no_type".to_owned(),
        ClientError::Refused(refusal) => crate::datatype::refused(refusal),
        ClientError::Invalid(InvalidRequest::OneValue) => Refusal::CountersNeedSiblings.to_string(),
        ClientError::Invalid(_)
        | ClientError::NotAMember
        | ClientError::StorageFailed
        | ClientError::SiblingsTooLarge { .. } => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(error: ClientError) -> String {
        Refusal::from(error).to_string()
    }

    #[test]
    fn failures_are_formatted_as_erlang_terms() {
        let unmet = |quorum| {
            text(ClientError::QuorumUnmet {
                quorum,
                needed: 2,
                got: 1,
            })
        };
        let kinds = [QuorumKind::R, QuorumKind::Pr, QuorumKind::W, QuorumKind::Pw];
        assert_eq!(
            kinds.map(unmet),
            [
                "{r_val_unsatisfied,2,1}",
                "{pr_val_unsatisfied,2,1}",
                "{dw_val_unsatisfied,2,1}",
                "{pw_val_unsatisfied,2,1}",
            ]
        );
        assert_eq!(
            text(ClientError::Invalid(InvalidRequest::Quorum { asked: 5, n: 3 })),
            "{n_val_violation,3}"
        );
        assert_eq!(text(ClientError::Timeout { needed: 2, got: 1 }), "timeout");
    }

    #[test]
    fn invalid_index_entries_fail_like_a_commit_hook() {
        let bad = IndexEntryError::Field(b"bad".to_vec());
        assert_eq!(
            Refusal::from(bad).to_string(),
            "{precommit_fail,[{unknown_field_type,<<\"bad\">>}]}"
        );
    }

    #[test]
    fn errors_that_make_riak_crash_close_the_connection() {
        assert!(Refusal::Frame(FrameError::Empty).closes());
        assert!(Refusal::Vclock("short".to_owned()).closes());
        assert!(Refusal::Busy.closes());
        assert!(!Refusal::UnknownCode(99).closes());
        assert!(!Refusal::AuthenticationFailed.closes());
    }
}
