//! Maps error responses back to the protocol core's errors.

use bytes::Bytes;
use cartwheel_core::{ClientError, Key, QuorumKind};
use cartwheel_riak::ErrorCode;
use http::Response;

/// An indeterminate failure: the request may or may not have been applied, and the checker must allow for
/// both.
pub const UNKNOWN: ClientError = ClientError::Timeout { needed: 1, got: 0 };

/// Takes the kind of error from the response's error code, and its numbers from the `X-Cartwheel-Error`
/// header.
pub fn parse(key: &Key, response: &Response<Bytes>) -> ClientError {
    let header = response.headers().get("x-cartwheel-error");
    let text = header.and_then(|text| text.to_str().ok()).unwrap_or_default();
    let mut numbers = text.split(' ').filter_map(|word| word.parse::<u32>().ok());
    let [first, second] = [(); 2].map(|()| numbers.next().unwrap_or(0));
    let [got, needed] = [first, second].map(|number| u8::try_from(number).unwrap_or(0));
    match ErrorCode::of_response(response) {
        ErrorCode::TooManySiblings => ClientError::SiblingsTooLarge {
            key: key.clone(),
            bytes: 0,
            limit: 0,
        },
        ErrorCode::Overloaded => ClientError::Overloaded { limit: first },
        ErrorCode::NotServing => ClientError::NotAMember,
        ErrorCode::StorageFailed | ErrorCode::Starting => ClientError::StorageFailed,
        ErrorCode::Timeout if needed > 0 => ClientError::Timeout { needed, got },
        ErrorCode::QuorumUnmet => [QuorumKind::R, QuorumKind::Pr, QuorumKind::W, QuorumKind::Pw]
            .map(|quorum| ClientError::QuorumUnmet { quorum, needed, got })
            .into_iter()
            .find(|error| error.to_string() == text)
            .unwrap_or(UNKNOWN),
        _ => UNKNOWN,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(response: &Response<Bytes>) -> ClientError {
        parse(&Key::new(b"carts", b"cart-0"), response)
    }

    #[test]
    fn an_error_of_a_node_keeps_its_kind_and_its_numbers() {
        for error in [
            ClientError::Timeout { needed: 3, got: 2 },
            ClientError::QuorumUnmet {
                quorum: QuorumKind::Pw,
                needed: 2,
                got: 1,
            },
            ClientError::QuorumUnmet {
                quorum: QuorumKind::R,
                needed: 2,
                got: 0,
            },
            ClientError::Overloaded { limit: 0 },
            ClientError::Overloaded { limit: 10_000 },
            ClientError::NotAMember,
            ClientError::StorageFailed,
        ] {
            assert_eq!(parsed(&cartwheel_riak::http::failed(&error)), error);
        }
        let other = Response::builder()
            .status(503)
            .body("text from another release".into());
        assert_eq!(parsed(&other.expect("a response")), UNKNOWN);
    }
}
