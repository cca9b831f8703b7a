//! Machine-readable error codes. Riak's APIs only have error messages, so each error response also carries a
//! code: in the `X-Cartwheel-Error-Code` header or, on request, in the `code` field of [`RpbErrorResp`].

mod riak_texts;

use cartwheel_core::datatype::Refusal;
use cartwheel_core::listing::ListingError;
use cartwheel_core::membership::PlanError;
use cartwheel_core::{ClientError, InvalidRequest, UnmetCondition};
use http::{HeaderName, HeaderValue};

use crate::http::Response;
use crate::pb::message::RpbErrorResp;

const HEADER: HeaderName = HeaderName::from_static("x-cartwheel-error-code");

/// The kind of a failed request. A code's name never changes, and neither does its result for
/// [`Self::may_be_done`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::EnumString, strum::IntoStaticStr, strum::VariantArray)]
#[strum(serialize_all = "snake_case")]
#[non_exhaustive]
pub enum ErrorCode {
    /// The request is malformed, exceeds a limit, or is not supported.
    Invalid,
    Denied,
    NoSuchType,
    /// The bucket holds a different data type, or none.
    WrongType,
    /// The update removes something that the set or map does not contain.
    NotPresent,
    TooManySiblings,
    /// A precondition in an HTTP header does not hold.
    PreconditionFailed,
    KeyExists,
    KeyMissing,
    KeyModified,
    Overloaded,
    /// The node is opening its store. `/ready` also returns this code while the node waits for its peers.
    Starting,
    /// The node is not a member of the cluster, or may not act as one yet.
    NotServing,
    /// The node's store failed before the write was stored or forwarded.
    StorageFailed,
    /// For at least one partition, too few homes responded to a listing.
    Uncovered,
    Timeout,
    QuorumUnmet,
    Stopping,
    /// The update was applied, but a counter's new value does not fit into the response.
    CounterTooLarge,
    /// A stored value cannot be decoded for the response.
    Undecodable,
    /// Any other failure, or a code from a later release.
    Failed,
}

impl ErrorCode {
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Returns `false` only if a write that fails with this code has no effect.
    pub fn may_be_done(self) -> bool {
        matches!(
            self,
            Self::Timeout
                | Self::QuorumUnmet
                | Self::Stopping
                | Self::CounterTooLarge
                | Self::Undecodable
                | Self::Failed
        )
    }

    /// Returns the code of `response`, which must have an error status.
    pub fn of_response(response: &Response) -> Self {
        match response.headers().get(HEADER) {
            Some(name) => Self::named(name.as_bytes()),
            None => riak_texts::code_of_response(response),
        }
    }

    pub fn add_to<B>(self, mut response: http::Response<B>) -> http::Response<B> {
        response
            .headers_mut()
            .insert(HEADER, HeaderValue::from_static(self.name()));
        response
    }

    fn named(name: &[u8]) -> Self {
        str::from_utf8(name)
            .ok()
            .and_then(|name| name.parse().ok())
            .unwrap_or(Self::Failed)
    }
}

impl RpbErrorResp {
    pub fn error_code(&self) -> ErrorCode {
        match &self.code {
            Some(name) => ErrorCode::named(name),
            None => riak_texts::code_of_message(&self.text()),
        }
    }

    /// Returns `false` only if a write that fails with this error has no effect.
    pub fn may_be_done(&self) -> bool {
        self.error_code().may_be_done() && !self.not_applied()
    }

    /// Returns whether the node closes the connection after this error. A client needs to be told, because it
    /// may send its next request before it notices.
    pub fn ends_connection(&self) -> bool {
        self.closes
            .unwrap_or_else(|| riak_texts::ends_connection(&self.text()))
    }

    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.errmsg).into_owned()
    }
}

impl From<&ClientError> for ErrorCode {
    fn from(error: &ClientError) -> Self {
        match error {
            ClientError::Invalid(InvalidRequest::OneValue) => Self::WrongType,
            ClientError::Refused(Refusal::NoElement(_) | Refusal::NoField(_)) => Self::NotPresent,
            ClientError::Refused(Refusal::Changed | Refusal::Unseen) => Self::KeyModified,
            ClientError::Invalid(_) | ClientError::Refused(_) => Self::Invalid,
            ClientError::Overloaded { .. } => Self::Overloaded,
            ClientError::Timeout { .. } => Self::Timeout,
            ClientError::QuorumUnmet { .. } => Self::QuorumUnmet,
            ClientError::Unfit(UnmetCondition::Found) => Self::KeyExists,
            ClientError::Unfit(UnmetCondition::NotFound) => Self::KeyMissing,
            ClientError::Unfit(UnmetCondition::Modified) => Self::KeyModified,
            ClientError::NotAMember => Self::NotServing,
            ClientError::StorageFailed => Self::StorageFailed,
            ClientError::NoType => Self::NoSuchType,
            ClientError::SiblingsTooLarge { .. } => Self::TooManySiblings,
        }
    }
}

impl From<&PlanError> for ErrorCode {
    fn from(error: &PlanError) -> Self {
        match error {
            PlanError::NotAMember => Self::NotServing,
            // The change may have reached a peer.
            PlanError::NotKept => Self::Failed,
            _ => Self::Invalid,
        }
    }
}

impl From<&ListingError> for ErrorCode {
    fn from(error: &ListingError) -> Self {
        match error {
            ListingError::Uncovered { .. } => Self::Uncovered,
            ListingError::Timeout => Self::Timeout,
            ListingError::Overloaded { .. } => Self::Overloaded,
            ListingError::NotAMember => Self::NotServing,
            ListingError::NoType => Self::NoSuchType,
        }
    }
}

#[cfg(test)]
mod tests {
    use strum::VariantArray;

    use super::*;
    use crate::pb::props::to_refusal;
    use crate::props::Owner;

    #[test]
    fn properties_can_be_set_at_another_node_if_one_is_not_a_member() {
        let code_of = |error| to_refusal(&Owner::Type("carts".into()), &error).code();
        assert_eq!(code_of(PlanError::NotAMember), ErrorCode::NotServing);
        assert!(code_of(PlanError::NotKept).may_be_done());
    }

    #[test]
    fn the_manual_lists_each_code_with_its_effect() {
        let manual = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/use/errors.md");
        let manual = std::fs::read_to_string(manual).expect("the page exists");
        for code in ErrorCode::VARIANTS {
            let row = format!(
                "| `{}` | {} |",
                code.name(),
                if code.may_be_done() { "perhaps" } else { "no" }
            );
            assert!(manual.contains(&row), "{row}");
        }
    }

    #[test]
    fn a_code_overrides_the_text_and_an_unknown_code_promises_nothing() {
        let code_of = |name: &'static str| {
            RpbErrorResp {
                errmsg: "overload".into(),
                code: Some(name.into()),
                ..Default::default()
            }
            .error_code()
        };
        assert_eq!(code_of("timeout"), ErrorCode::Timeout);
        assert!(code_of("of_a_later_release").may_be_done());
    }
}
