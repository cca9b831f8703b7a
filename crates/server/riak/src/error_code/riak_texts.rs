//! Derives an error code from the error text. Riak sends no codes, and neither does a node that refuses a
//! connection or a message before it has read the client's wish for them. A text can quote keys, patterns and
//! values, so only its start and end are matched.

use super::ErrorCode::{self, *};
use crate::http::Response;

const WHOLE_MESSAGES: [(&str, ErrorCode); 6] = [
    ("match_found", KeyExists),
    ("notfound", KeyMissing),
    ("modified", KeyModified),
    ("timeout", Timeout),
    ("insufficient_vnodes_available", Uncovered),
    ("the node is stopping", Stopping),
];

const FIRST_WORDS: &[(&[&str], ErrorCode)] = &[
    (
        &[
            "Permission denied",
            "Security is enabled",
            "Authentication failed",
        ],
        Denied,
    ),
    (
        &[
            "no_type",
            "No bucket-type named",
            "Invalid bucket type:",
            "Error no bucket type",
        ],
        NoSuchType,
    ),
    (
        &[
            "Operation type is",
            "\"Counters require bucket",
            "Counters require bucket",
        ],
        WrongType,
    ),
    (&["{precondition,{not_present"], NotPresent),
    (
        &["overload", "the requests under way", "too many passwords wait"],
        Overloaded,
    ),
    (&["takes no requests: it is starting"], Starting),
    (&["degraded: "], StorageFailed),
    (&["request timed out"], Timeout),
    (
        &[
            "{r_val_unsatisfied,",
            "{pr_val_unsatisfied,",
            "{w_val_unsatisfied,",
        ],
        QuorumUnmet,
    ),
    (
        &[
            "{dw_val_unsatisfied,",
            "{pw_val_unsatisfied,",
            "{node_confirms_val_unsatisfied,",
        ],
        QuorumUnmet,
    ),
    (
        &[
            "R-value unsatisfied",
            "PR-value unsatisfied",
            "PW-value unsatisfied",
        ],
        QuorumUnmet,
    ),
    (&["Too Many write failures"], QuorumUnmet),
    (INVALID, Invalid),
];

const INVALID: &[&str] = &[
    "Bucket cannot be",
    "Key cannot be",
    "Type cannot be",
    "{n_val_violation",
    "{precommit_fail",
    "Invalid bucket properties",
    "Unknown message code",
    "value too large",
    "the request alone needs more memory",
    "Invalid query",
    "Invalid range query",
    "Invalid equality query",
    "Invalid max_results",
    "Invalid term regular expression",
    "Can not use term regular expression",
    // Riak also reports crashes with this prefix, and those can happen after a write, so match more than the
    // prefix.
    "Error processing incoming message: a message of",
];

const UNPROCESSED: &str = "Error processing incoming message: ";

pub(super) fn ends_connection(text: &str) -> bool {
    [UNPROCESSED, "the requests under way", "Security is enabled"]
        .iter()
        .any(|words| text.starts_with(words))
}

pub(super) fn code_of_response(response: &Response) -> ErrorCode {
    let code = code_of_message(String::from_utf8_lossy(response.body()).trim_end());
    match (response.status().as_u16(), code) {
        (401 | 403 | 426, _) => Denied,
        (412, _) => PreconditionFailed,
        (400..500, Failed) => Invalid,
        (_, code) => code,
    }
}

pub(super) fn code_of_message(text: &str) -> ErrorCode {
    for (message, code) in WHOLE_MESSAGES {
        if text == message {
            return code;
        }
    }
    for (prefixes, code) in FIRST_WORDS {
        if prefixes.iter().any(|prefix| text.starts_with(prefix)) {
            return *code;
        }
    }

    let sentence = text.trim_end_matches(['.', '\n']);
    if sentence.ends_with("is not a supported type") {
        return WrongType;
    }

    let after_number = text
        .trim_start_matches(UNPROCESSED)
        .trim_start_matches(char::is_numeric);
    let is_invalid =
        text.ends_with("nothing was done") || after_number.starts_with(" is not followed by its message");
    if is_invalid { Invalid } else { Failed }
}

#[cfg(test)]
mod tests {
    use cartwheel_core::listing::{ListingError, Query};
    use cartwheel_core::{ClientError, QuorumKind, UnmetCondition, datatype};

    use super::*;
    use crate::pb::frame::FrameError;
    use crate::pb::{Refusal, listing_refusal};

    /// The errors for which a node uses Riak's words.
    fn errors_of_riak() -> Vec<ClientError> {
        let unmet = |quorum| ClientError::QuorumUnmet {
            quorum,
            needed: 2,
            got: 1,
        };
        let mut errors = Vec::from([QuorumKind::R, QuorumKind::Pr, QuorumKind::W, QuorumKind::Pw].map(unmet));
        errors.push(ClientError::Timeout { needed: 2, got: 1 });
        errors
    }

    #[test]
    fn the_text_of_a_message_gives_its_code() {
        let query = Query::Buckets {
            bucket_type: "default".into(),
        };
        let refusals = [
            Refusal::UnknownCode(99),
            Refusal::Undecodable {
                code: 21,
                why: "an update without an operation".to_owned(),
            },
            Refusal::Frame(FrameError::TooLarge { size: 9, max: 8 }),
            Refusal::EmptyBucket,
            Refusal::EmptyKey,
            Refusal::EmptyType,
            Refusal::QuorumBeyondN { n: 3 },
            Refusal::ValueTooLarge { limit: 8 },
            Refusal::Overloaded { limit: 8 },
            Refusal::TlsRequired,
            Refusal::NoDataTypeOf(b"x".to_vec()),
            Refusal::NoDataType,
            Refusal::OtherDataType {
                asked: "set",
                kind: "counter",
            },
            listing_refusal(&query, &ListingError::NoType),
        ];
        let errors = [
            ClientError::Unfit(UnmetCondition::Found),
            ClientError::Unfit(UnmetCondition::NotFound),
            ClientError::Unfit(UnmetCondition::Modified),
            ClientError::Refused(datatype::Refusal::NoElement("nope".into())),
        ];
        for refusal in refusals
            .into_iter()
            .chain(errors.into_iter().chain(errors_of_riak()).map(Refusal::Failed))
        {
            assert_eq!(code_of_message(&refusal.to_string()), refusal.code(), "{refusal}");
        }
    }

    #[test]
    fn the_body_of_a_response_gives_its_code() {
        for error in errors_of_riak() {
            assert_eq!(
                code_of_response(&crate::http::failed(&error)),
                ErrorCode::from(&error),
                "{error}"
            );
        }
    }

    #[test]
    fn a_write_may_be_done_when_riak_reports_a_crash() {
        for crash in ["error:badarg", "<<\"2 removes already wait for\">>"] {
            assert!(code_of_message(&format!("{UNPROCESSED}{crash}")).may_be_done());
        }
    }
}
