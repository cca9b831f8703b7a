//! Converts forwarded puts, and the results of requests.

use cartwheel_core::message::ForwardMessage;
use cartwheel_core::replica::WriteContent;
use cartwheel_core::version::Value;
use cartwheel_core::{Answer, ClientError, InvalidRequest, Needs, QuorumKind, UnmetCondition};

use super::{Wire, nodes, unknown};
use crate::schema::NoData;
use crate::schema::message::{
    self as schema, ClientError as Error, ClientErrorKind as Kind, Forward, ForwardBody, PutValue, Reply,
    ReplyResult, Request, SiblingsOverflow, Tally, UnmetQuorum,
};

convert! {
    required ForwardMessage = Forward {
        [op, request, key: "request.key", context: "request.context", value: "request.value",
            n: "request.n", w: "request.w", pw: "request.pw", time_left, expiry]
            {ForwardMessage::Request {
                op, request, key, context, value, time_left, expiry,
                needs: Needs { n, total: w, homes: pw, sloppy },
            }}
            = {Forward { op, body: Some(ForwardBody::Request(Request {
                request, key, time_left_ns: time_left, context, w, n, pw, strict, value, expiry, is_offer: false,
            })) }}
            encode { let strict = !sloppy; }
            decode { let sloppy = !strict; }
        [op, request, key: "request.key", context: "request.context", value: "request.value",
            n: "request.n", w: "request.w", pw: "request.pw", time_left, expiry]
            {ForwardMessage::Offer {
                op, request, key, context, value, time_left, expiry,
                needs: Needs { n, total: w, homes: pw, sloppy },
            }}
            = {Forward { op, body: Some(ForwardBody::Request(Request {
                request, key, time_left_ns: time_left, context, w, n, pw, strict, value, expiry, is_offer: true,
            })) }}
            encode { let strict = !sloppy; }
            decode { let sloppy = !strict; }
        [op, ticket] {ForwardMessage::Ready { op, ticket }} = {Forward { op, body: Some(ForwardBody::Ready(ticket)) }}
        [op, error] {ForwardMessage::Declined { op, error }} = {Forward { op, body: Some(ForwardBody::Declined(error)) }}
        [op, ticket, key: "proceed.key"] {ForwardMessage::Proceed { op, ticket, key }}
            = {Forward { op, body: Some(ForwardBody::Proceed(schema::Proceed { key, ticket })) }}
        [op, ticket] {ForwardMessage::Withdraw { op, ticket }} = {Forward { op, body: Some(ForwardBody::Withdraw(ticket)) }}
        [op, dot] {ForwardMessage::Ended { op, dot }} = {Forward { op, body: Some(ForwardBody::Ended(schema::Ended { dot })) }}
        [op] {ForwardMessage::Accepted { op }}
            = {Forward { op, body: Some(ForwardBody::Accepted(NoData {})) }}
        [op, result: "reply.result"] {ForwardMessage::Reply { op, result }}
            = {Forward { op, body: Some(ForwardBody::Reply(Reply { result })) }}
        unknown { Forward { body: None, .. } => unknown("forward.body") }
    }
}

convert! {
    required_choice Result<Answer, ClientError> = ReplyResult {
        [answer] {Ok(answer)} = {ReplyResult::Answer(answer)}
        [error] {Err(error)} = {ReplyResult::Error(error)}
    }
}

convert! {
    required_choice WriteContent = PutValue {
        [data] {WriteContent::Value(Value::Data(data))} = {PutValue::Data(data)}
        [] {WriteContent::Value(Value::Tombstone)} = {PutValue::Tombstone(NoData {})}
        [value] {WriteContent::Value(Value::DataType(value))} = {PutValue::DataType(value)}
        [mutation] {WriteContent::Changed(mutation)} = {PutValue::Changed(mutation)}
    }
}

convert! {
    required_choice Value = PutValue {
        [data] {Value::Data(data)} = {PutValue::Data(data)}
        [] {Value::Tombstone} = {PutValue::Tombstone(NoData {})}
        [value] {Value::DataType(value)} = {PutValue::DataType(value)}
        unknown { PutValue::Changed(_) => unknown("put.value") }
    }
}

convert! {
    required Answer = schema::Answer {
        [siblings: "answer.siblings", dot, seen] {Answer { siblings, seen, dot, by }}
            = {schema::Answer { siblings, dot, by, seen }}
            encode { let by = Wire::to_wire(by); }
            decode { let by = nodes(by)?; }
    }
}

codes!("quorum", QuorumKind: R, Pr, W, Pw);
codes!("condition", UnmetCondition: Found, NotFound, Modified);

convert! {
    required ClientError = Error {
        // Older releases do not know this error. They get an error that has the same effect: they do not try another
        // coordinator, and tell the client that no replica has stored the write.
        [key: "siblings_too_large.key", bytes, limit] {ClientError::SiblingsTooLarge { key, bytes, limit }}
            = {Error { kind, siblings_too_large: Some(SiblingsOverflow { key, bytes, limit }) }}
            encode {
                let unmet = UnmetQuorum { needed: 1, got: 0, quorum: QuorumKind::W.to_wire() };
                let kind = Some(Kind::QuorumUnmet(unmet));
            }
            decode { _ = kind; }
        [asked, n] {ClientError::Invalid(InvalidRequest::Quorum { asked, n })}
            = {Error { kind: Some(Kind::InvalidQuorum(schema::InvalidCount { asked, n })), siblings_too_large: None }}
        [asked, n] {ClientError::Invalid(InvalidRequest::Replicas { asked, n })}
            = {Error { kind: Some(Kind::InvalidReplicas(schema::InvalidCount { asked, n })), siblings_too_large: None }}
        [limit] {ClientError::Overloaded { limit }}
            = {Error { kind: Some(Kind::Overloaded(limit)), siblings_too_large: None }}
        [needed, got] {ClientError::Timeout { needed, got }}
            = {Error { kind: Some(Kind::Timeout(Tally { needed, got })), siblings_too_large: None }}
        [needed, got, quorum] {ClientError::QuorumUnmet { quorum, needed, got }}
            = {Error { kind: Some(Kind::QuorumUnmet(UnmetQuorum { needed, got, quorum })), siblings_too_large: None }}
        [] {ClientError::StorageFailed}
            = {Error { kind: Some(Kind::StorageFailed(NoData {})), siblings_too_large: None }}
        [condition] {ClientError::Unfit(condition)}
            = {Error { kind: Some(Kind::Unfit(condition)), siblings_too_large: None }}
        [] {ClientError::NotAMember}
            = {Error { kind: Some(Kind::NotAMember(NoData {})), siblings_too_large: None }}
        [] {ClientError::NoType}
            = {Error { kind: Some(Kind::NoType(NoData {})), siblings_too_large: None }}
        [] {ClientError::Invalid(InvalidRequest::OneValue)}
            = {Error { kind: Some(Kind::OneValue(NoData {})), siblings_too_large: None }}
        [refusal] {ClientError::Refused(refusal)}
            = {Error { kind: Some(Kind::Refused(refusal)), siblings_too_large: None }}
        unknown { Error { kind: None, siblings_too_large: None } => unknown("client_error.kind") }
    }
}
