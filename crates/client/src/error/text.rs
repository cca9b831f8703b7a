//! Interprets the error messages of nodes. The protocol has no error codes, so clients have to look at the text.
//! A message can quote keys, patterns and values, so its middle never decides.

use super::{Error, Fate, UnmetCondition};

/// The first words of a message, and the error that they stand for.
type ErrorPrefix = (&'static str, fn(String) -> Error);

const ERROR_PREFIXES: &[ErrorPrefix] = &[
    (cartwheel_riak::pb::CHANGE_IS_DONE, Error::CounterTooLarge),
    ("Permission denied", Error::Denied),
    ("Security is enabled", Error::Denied),
    ("no_type", Error::NoSuchType),
    ("No bucket-type named", Error::NoSuchType),
    ("Invalid bucket type:", Error::NoSuchType),
    ("Error no bucket type", Error::NoSuchType),
    ("Operation type is", Error::WrongType),
    ("\"Counters require bucket property", Error::WrongType),
    ("Counters require bucket property", Error::WrongType),
    ("{precondition,{not_present", Error::NotPresent),
    ("overload", Error::Overloaded),
    ("the requests under way are too large together", Error::Overloaded),
    ("too many passwords wait", Error::Overloaded),
    ("this node is not a member", Error::NotServing),
    ("Bucket cannot be", Error::Refused),
    ("Key cannot be", Error::Refused),
    ("Type cannot be", Error::Refused),
    ("{n_val_violation", Error::Refused),
    ("{precommit_fail", Error::Refused),
    ("Invalid bucket properties", Error::Refused),
    ("Unknown message code", Error::Refused),
    ("value too large", Error::Refused),
    ("bucket type, bucket and key are too long", Error::Refused),
    ("n_val ", Error::Refused),
    ("request_id:", Error::Refused),
    ("index entry of", Error::Refused),
    ("maps are nested deeper", Error::Refused),
    ("too many siblings", Error::Refused),
    ("the value would take", Error::Refused),
    ("the list is longer than", Error::Refused),
    ("Invalid query", Error::Refused),
    ("Invalid range query", Error::Refused),
    ("Invalid equality query", Error::Refused),
    ("Invalid max_results", Error::Refused),
    ("Invalid term regular expression", Error::Refused),
    ("Can not use term regular expression", Error::Refused),
    // After these first words, Riak also reports crashes, which can happen after a write.
    ("Error processing incoming message: vclock cannot be decoded", Error::Refused),
    ("Error processing incoming message: a message of", Error::Refused),
];

/// Other messages that refuse a request begin with a number, and go on with these words.
const REFUSALS: [&str; 2] = [" is not followed by its message", " removes already wait for"];

const UNPROCESSED: &str = "Error processing incoming message: ";

/// A node hangs up after these errors, but the client may send its next request before it sees that.
pub(crate) fn ends_connection(text: &str) -> bool {
    [UNPROCESSED, "the requests under way", "Security is enabled"].iter().any(|words| text.starts_with(words))
}

/// If the message does not say that nothing was done, the error gets `fate`.
pub(crate) fn parse_error(text: &str, fate: Fate) -> Error {
    match text {
        "match_found" => return Error::Condition(UnmetCondition::Found),
        "notfound" => return Error::Condition(UnmetCondition::NotFound),
        "modified" => return Error::Condition(UnmetCondition::Modified),
        "timeout" => return Error::TimedOut { after: None, fate },
        _ => {}
    }
    if let Some((quorum, needed, got)) = parse_unmet_quorum(text) {
        return Error::QuorumUnmet { quorum, needed, got, fate };
    }
    if let Some((_, error)) = ERROR_PREFIXES.iter().find(|(prefix, _)| text.starts_with(prefix)) {
        return error(text.to_owned());
    }
    if text.trim_end_matches(['.', '\n']).ends_with("is not a supported type") {
        return Error::WrongType(text.to_owned());
    }
    let after_number = text.trim_start_matches(UNPROCESSED).trim_start_matches(char::is_numeric);
    // Cartwheel's own messages end with these words if nothing was done.
    if text.ends_with("nothing was done")
        || text.ends_with("is not supported")
        || REFUSALS.iter().any(|words| after_number.starts_with(words))
    {
        return Error::Refused(text.to_owned());
    }
    Error::Failed { text: text.to_owned(), fate }
}

/// Parses messages such as `{pr_val_unsatisfied,2,1}` into the quorum, the required number and the actual number.
fn parse_unmet_quorum(text: &str) -> Option<(String, u32, u32)> {
    let (name, numbers) = text.strip_prefix('{')?.strip_suffix('}')?.split_once("_val_unsatisfied,")?;
    let (needed, got) = numbers.split_once(',')?;
    Some((name.to_owned(), needed.trim().parse().ok()?, got.trim().parse().ok()?))
}

#[cfg(test)]
mod tests {
    use cartwheel_core::listing::{ListingError, Query};
    use cartwheel_core::{ClientError, InvalidRequest, Key, datatype};
    use cartwheel_riak::pb::frame::FrameError;
    use cartwheel_riak::pb::{Refusal, listing_refusal};

    use super::*;

    fn write(text: &str) -> Error {
        parse_error(text, Fate::Unknown)
    }

    #[test]
    fn an_unmet_quorum_has_its_numbers_and_an_unknown_fate() {
        let Error::QuorumUnmet { quorum, needed: 2, got: 1, fate: Fate::Unknown } =
            write("{pw_val_unsatisfied,2,1}")
        else {
            panic!("numbers")
        };
        assert_eq!(quorum, "pw");
    }

    #[test]
    fn refused_writes_were_not_done_but_timed_out_writes_may_have_been() {
        let fate_of = |text| write(text).fate();
        assert_eq!(fate_of("{n_val_violation,3}"), Fate::NotDone);
        assert_eq!(fate_of("match_found"), Fate::NotDone);
        assert_eq!(fate_of("Permission denied: User 'u' does not have 'riak_kv.put' on any"), Fate::NotDone);
        assert_eq!(fate_of("overload"), Fate::NotDone);
        assert_eq!(fate_of("timeout"), Fate::Unknown);
        assert_eq!(fate_of("Error processing incoming message: error:badarg"), Fate::Unknown);
        assert_eq!(
            fate_of("Error processing incoming message: <<\"2 removes already wait for\">>"),
            Fate::Unknown
        );
    }

    #[test]
    fn a_refused_write_was_not_done() {
        let refusals = [
            Refusal::UnknownCode(99),
            Refusal::Undecodable { code: 21, why: "an update without an operation".to_owned() },
            Refusal::Frame(FrameError::TooLarge { size: 9, max: 8 }),
            Refusal::EmptyBucket,
            Refusal::EmptyKey,
            Refusal::EmptyType,
            Refusal::KeyTooLong,
            Refusal::QuorumBeyondN { n: 3 },
            Refusal::Replicas { asked: 9, n: 3 },
            Refusal::Vclock("too short".to_owned()),
            Refusal::RequestId { bytes: 5 },
            Refusal::IndexTooLong("age_int".to_owned()),
            Refusal::Unsupported("asis"),
            Refusal::ValueTooLarge { limit: 8 },
            Refusal::Failed(ClientError::Invalid(InvalidRequest::Quorum { asked: 0, n: 3 })),
            Refusal::Failed(ClientError::Invalid(InvalidRequest::Replicas { asked: 9, n: 3 })),
            Refusal::Failed(ClientError::Refused(datatype::Refusal::TooDeep { max: 16 })),
            Refusal::Failed(ClientError::Refused(datatype::Refusal::TooManyDeferred { max: 1_024 })),
            Refusal::Failed(ClientError::Refused(datatype::Refusal::TooLarge { bytes: 9, max: 8 })),
            Refusal::Failed(ClientError::SiblingsTooLarge {
                key: Key::new(b"b", b"is not a supported type"),
                bytes: 9,
                limit: 8,
            }),
        ];
        for refusal in refusals {
            let error = write(&refusal.to_string());
            assert!(matches!(error, Error::Refused(_)), "{error:?}");
        }
    }

    #[test]
    fn all_requests_can_go_to_another_node_if_one_is_not_a_member() {
        let query = Query::Buckets { bucket_type: "default".into() };
        let listing = listing_refusal(&query, &ListingError::NotAMember);
        for refusal in [listing, Refusal::Failed(ClientError::NotAMember)] {
            let error = write(&refusal.to_string());
            assert!(matches!(error, Error::NotServing(_)), "{error:?}");
        }
    }

    #[test]
    fn errors_about_types_are_distinguished() {
        assert!(matches!(write("Error no bucket type `<<\"x\">>`"), Error::NoSuchType(_)));
        assert!(matches!(write("`undefined` is not a supported type"), Error::WrongType(_)));
        assert!(matches!(
            write("Operation type is `set` but  bucket type is `counter`."),
            Error::WrongType(_)
        ));
        assert!(matches!(write("{precondition,{not_present,<<\"nope\">>}}"), Error::NotPresent(_)));
    }
}
