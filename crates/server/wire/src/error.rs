use cartwheel_core::version::Dot;
use thiserror::Error;

#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum DecodeError {
    /// The bytes are not a protobuf message.
    #[error("malformed: {0}")]
    Malformed(#[from] prost::DecodeError),
    #[error("malformed: a field is longer than its message")]
    Truncated,
    #[error("malformed: field {tag} has the wrong type")]
    WrongType { tag: u32 },
    #[error("malformed: a string is not UTF-8")]
    NotText,
    #[error("too many {what}: the limit is {max}")]
    TooMany {
        /// What exceeds the limit, including its unit.
        what: &'static str,
        max: usize,
    },
    /// A field that every version of the format writes is missing.
    #[error("{field} is missing")]
    Missing { field: &'static str },
    /// A `oneof` is empty, or has a variant that this release does not know. The sender is probably newer.
    #[error("unknown or empty choice of {choice}")]
    UnknownMessage { choice: &'static str },
    /// An enum has an unknown value. The sender is probably newer.
    #[error("unknown {what} {code}")]
    UnknownCode { what: &'static str, code: u32 },
    #[error("{field} is out of range: {got}")]
    OutOfRange { field: &'static str, got: u64 },
    #[error("a dot with counter 0")]
    ZeroCounter,
    #[error("the version {0} is in its own causal history")]
    OwnPast(Dot),
    /// The disk key was not written by [`encode_key`](crate::encode_key).
    #[error("a malformed key: {0}")]
    Key(&'static str),
    #[error("a key under token {stored:016x} that hashes to {expected:016x}")]
    Token { stored: u64, expected: u64 },
    #[error("a context of format {found}; the newest supported format is {known}")]
    ContextFormat { found: u8, known: u8 },
    #[error("a context of {len} bytes is truncated")]
    ContextShort { len: usize },
    /// The context was changed after it was encoded.
    #[error("a context that fails its checksum")]
    ContextChecksum,
    #[error("a delta against a value that the reader does not have")]
    NoBase,
}

pub fn check_limit(what: &'static str, got: usize, max: usize) -> Result<(), DecodeError> {
    if got <= max {
        Ok(())
    } else {
        Err(DecodeError::TooMany { what, max })
    }
}

/// A record exceeds a limit, so it could not be decoded if it were written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("too many {what}: {got}, the limit is {max}")]
pub struct EncodeError {
    /// What exceeds the limit, including its unit.
    pub what: &'static str,
    pub got: usize,
    pub max: usize,
}
