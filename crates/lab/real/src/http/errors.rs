//! Maps error responses back to the protocol core's errors.

use bytes::Bytes;
use cartwheel_core::{ClientError, Key, QuorumKind};
use cartwheel_riak::ErrorCode;
use http::Response;

/// An indeterminate failure: the request may or may not have been applied, and the checker must allow for
/// both.
pub const UNKNOWN: ClientError = ClientError::Timeout { needed: 1, got: 0 };

/// Returns the kind of error that the response's error code stands for.
///
/// The numbers are placeholders. Reports show the response's own text, which has the real ones.
pub fn parse(key: &Key, response: &Response<Bytes>) -> ClientError {
    match ErrorCode::of_response(response) {
        ErrorCode::TooManySiblings => ClientError::SiblingsTooLarge {
            key: key.clone(),
            bytes: 0,
            limit: 0,
        },
        ErrorCode::Overloaded => ClientError::Overloaded {
            limit: 0,
            cause: cartwheel_core::Overload::Unknown,
        },
        ErrorCode::NotServing => ClientError::NotAMember,
        ErrorCode::StorageFailed | ErrorCode::Starting => ClientError::StorageFailed,
        // Some replica may have replied, so the read before a delete is worth a retry with a lower quorum.
        ErrorCode::QuorumUnmet => ClientError::QuorumUnmet {
            quorum: QuorumKind::R,
            needed: 2,
            got: 1,
        },
        _ => UNKNOWN,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(code: ErrorCode) -> ClientError {
        let response = Response::builder().status(503).body("any text".into());
        let response = code.add_to(response.expect("a response"));
        parse(&Key::new(b"carts", b"cart-0"), &response)
    }

    #[test]
    fn the_error_code_alone_decides_the_kind() {
        assert!(matches!(
            parsed(ErrorCode::Overloaded),
            ClientError::Overloaded { .. }
        ));
        assert!(matches!(
            parsed(ErrorCode::QuorumUnmet),
            ClientError::QuorumUnmet { .. }
        ));
        assert_eq!(parsed(ErrorCode::NotServing), ClientError::NotAMember);
        assert_eq!(parsed(ErrorCode::StorageFailed), ClientError::StorageFailed);
        assert_eq!(parsed(ErrorCode::Timeout), UNKNOWN);
        assert_eq!(parsed(ErrorCode::Failed), UNKNOWN);
    }
}
