use std::sync::Arc;
use std::time::Duration;

use cartwheel_core::id::{OpId, RequestId};
use cartwheel_core::message::ForwardMessage;
use cartwheel_core::replica::WriteContent;
use cartwheel_core::version::Value;
use cartwheel_core::{Answer, ClientError, InvalidRequest, Needs, Overload, QuorumKind, UnmetCondition};

use super::record::{decode_expiry, encode_expiry};
use super::{
    Codes, Result, choice, codes, context_time, decode_nodes, encode_nodes, from_code, from_halves, narrow,
    optional, present, required, to_code, to_halves, to_nanos,
};
use crate::error::DecodeError;
use crate::proto::client_error::Kind;
use crate::proto::forward::Body;
use crate::proto::{self, forward_reply, forwarded_put};
use crate::siblings::{encode_siblings, required_siblings};

const OVERLOAD_CAUSES: &Codes<Overload, proto::OverloadCause> = &[
    (Overload::Requests, proto::OverloadCause::Requests),
    (Overload::Storage, proto::OverloadCause::Storage),
    (Overload::Offers, proto::OverloadCause::Offers),
    (Overload::Retries, proto::OverloadCause::Retries),
    (Overload::Waited, proto::OverloadCause::Waited),
    (Overload::Memory, proto::OverloadCause::Memory),
];

impl From<&ForwardMessage> for proto::Forward {
    fn from(message: &ForwardMessage) -> Self {
        let (op, body) = match message {
            ForwardMessage::Request {
                op,
                request,
                key,
                context,
                written_at,
                value,
                needs,
                time_left,
                expiry,
                read_counts,
                condition,
                keeps_expiry,
            }
            | ForwardMessage::Offer {
                op,
                request,
                key,
                context,
                written_at,
                value,
                needs,
                time_left,
                expiry,
                read_counts,
                condition,
                keeps_expiry,
            } => {
                let (request_high, request_low) = to_halves(request.0);
                let put = proto::ForwardedPut {
                    request_high,
                    request_low,
                    key: Some(key.into()),
                    context: Some(context_time::encode(context, *written_at)),
                    value: Some(value.into()),
                    n: needs.n.into(),
                    w: needs.total.into(),
                    pw: needs.homes.into(),
                    strict: !needs.sloppy,
                    time_left_ns: to_nanos(*time_left),
                    expiry: encode_expiry(*expiry),
                    read_counts: read_counts.as_ref().map(Into::into),
                    condition: condition.as_ref().map(Into::into),
                    keeps_expiry: *keeps_expiry,
                    is_offer: matches!(message, ForwardMessage::Offer { .. }),
                };
                match condition {
                    Some(_) => (op, Body::ConditionalRequest(put)),
                    None => (op, Body::Request(put)),
                }
            }
            ForwardMessage::Ready { op, ticket } => (op, Body::Ready(ticket.0)),
            ForwardMessage::Withdraw { op, ticket } => (op, Body::Withdraw(ticket.0)),
            ForwardMessage::Declined { op, error } => (op, Body::Declined(error.into())),
            ForwardMessage::Proceed { op, ticket, key } => {
                let proceed = proto::Proceed {
                    key: Some(key.into()),
                    ticket: ticket.0,
                };
                (op, Body::Proceed(proceed))
            }
            ForwardMessage::Ended { op, dot } => {
                let dot = dot.as_ref().map(Into::into);
                (op, Body::Ended(proto::Ended { dot }))
            }
            ForwardMessage::Accepted { op } => (op, Body::Accepted(())),
            ForwardMessage::Reply { op, result } => (op, Body::Reply(encode_reply(result))),
        };

        Self {
            op: op.0,
            body: Some(body),
        }
    }
}

fn encode_reply(result: &Result<Answer, ClientError>) -> proto::ForwardReply {
    let result = match result {
        Ok(answer) => forward_reply::Result::Answer(answer.into()),
        Err(error) => forward_reply::Result::Error(error.into()),
    };
    proto::ForwardReply { result: Some(result) }
}

impl TryFrom<proto::Forward> for ForwardMessage {
    type Error = DecodeError;
    fn try_from(proto::Forward { op, body }: proto::Forward) -> Result<Self> {
        let op = OpId(op);
        Ok(match choice("forward.body", body)? {
            Body::Request(put) | Body::ConditionalRequest(put) => decode_put(op, put)?,
            Body::Ready(ticket) => Self::Ready {
                op,
                ticket: OpId(ticket),
            },
            Body::Withdraw(ticket) => Self::Withdraw {
                op,
                ticket: OpId(ticket),
            },
            Body::Declined(error) => Self::Declined {
                op,
                error: error.try_into()?,
            },
            Body::Proceed(proto::Proceed { key, ticket }) => Self::Proceed {
                op,
                ticket: OpId(ticket),
                key: required("proceed.key", key)?,
            },
            Body::Ended(proto::Ended { dot }) => Self::Ended {
                op,
                dot: optional(dot)?,
            },
            Body::Accepted(()) => Self::Accepted { op },
            Body::Reply(proto::ForwardReply { result }) => {
                let result = match choice("reply.result", result)? {
                    forward_reply::Result::Answer(answer) => Ok(answer.try_into()?),
                    forward_reply::Result::Error(error) => Err(error.try_into()?),
                };
                Self::Reply { op, result }
            }
        })
    }
}

fn decode_put(op: OpId, put: proto::ForwardedPut) -> Result<ForwardMessage> {
    let proto::ForwardedPut {
        request_high,
        request_low,
        key,
        context,
        value,
        n,
        w,
        pw,
        strict,
        time_left_ns,
        expiry,
        is_offer,
        read_counts,
        condition,
        keeps_expiry,
    } = put;

    let request = RequestId(from_halves(request_high, request_low));
    let key = required("request.key", key)?;
    let (context, written_at) = context_time::decode(present("request.context", context)?)?;
    let value = choice("request.value", value)?.try_into()?;
    let needs = Needs {
        n: narrow("request.n", n)?,
        total: narrow("request.w", w)?,
        homes: narrow("request.pw", pw)?,
        sloppy: !strict,
    };
    let time_left = Duration::from_nanos(time_left_ns);
    let expiry = decode_expiry(expiry);
    let read_counts = optional(read_counts)?;
    let condition = optional(condition)?;

    Ok(if is_offer {
        ForwardMessage::Offer {
            op,
            request,
            key,
            context,
            written_at,
            value,
            needs,
            time_left,
            expiry,
            read_counts,
            condition,
            keeps_expiry,
        }
    } else {
        ForwardMessage::Request {
            op,
            request,
            key,
            context,
            written_at,
            value,
            needs,
            time_left,
            expiry,
            read_counts,
            condition,
            keeps_expiry,
        }
    })
}

impl From<&WriteContent> for forwarded_put::Value {
    fn from(content: &WriteContent) -> Self {
        match content {
            WriteContent::Value(Value::Data(data)) => Self::Data(data.clone()),
            WriteContent::Value(Value::Tombstone) => Self::Tombstone(()),
            WriteContent::Value(Value::DataType(value)) => Self::DataType(value.as_ref().into()),
            WriteContent::Changed(mutation) => Self::Changed(mutation.as_ref().into()),
        }
    }
}

impl TryFrom<forwarded_put::Value> for WriteContent {
    type Error = DecodeError;
    fn try_from(value: forwarded_put::Value) -> Result<Self> {
        Ok(match value {
            forwarded_put::Value::Data(data) => Self::Value(Value::Data(data)),
            forwarded_put::Value::Tombstone(()) => Self::Value(Value::Tombstone),
            forwarded_put::Value::DataType(value) => {
                Self::Value(Value::DataType(Arc::new(value.try_into()?)))
            }
            forwarded_put::Value::Changed(mutation) => Self::Changed(Arc::new(mutation.try_into()?)),
        })
    }
}

impl From<&Answer> for proto::Answer {
    fn from(answer: &Answer) -> Self {
        let Answer {
            siblings,
            dot,
            seen,
            by,
        } = answer;

        Self {
            siblings: Some(encode_siblings(siblings)),
            dot: dot.as_ref().map(Into::into),
            seen: seen.as_ref().map(Into::into),
            by: encode_nodes(by),
        }
    }
}

impl TryFrom<proto::Answer> for Answer {
    type Error = DecodeError;
    fn try_from(answer: proto::Answer) -> Result<Self> {
        let proto::Answer {
            siblings,
            dot,
            seen,
            by,
        } = answer;

        let siblings = required_siblings("answer.siblings", siblings)?;
        Ok(Self {
            siblings,
            dot: optional(dot)?,
            seen: optional(seen)?,
            by: decode_nodes(by)?,
        })
    }
}

codes!(QUORUMS: QuorumKind => proto::QuorumKind { R, Pr, W, Pw });

codes!(CONDITIONS: UnmetCondition => proto::UnmetCondition { Found, NotFound, Modified });

impl From<&ClientError> for proto::ClientError {
    fn from(error: &ClientError) -> Self {
        let mut siblings_too_large = None;
        let mut overload_cause = 0;
        let kind = match *error {
            ClientError::Invalid(InvalidRequest::Quorum { asked, n }) => {
                Kind::InvalidQuorum(proto::InvalidCount {
                    asked: asked.into(),
                    n: n.into(),
                })
            }
            ClientError::Invalid(InvalidRequest::Replicas { asked, n }) => {
                Kind::InvalidReplicas(proto::InvalidCount {
                    asked: asked.into(),
                    n: n.into(),
                })
            }
            ClientError::Invalid(InvalidRequest::OneValue) => Kind::OneValue(()),
            ClientError::Invalid(InvalidRequest::NoTtl) => Kind::NoTtl(()),
            ClientError::Invalid(InvalidRequest::OldMembers) => Kind::OldMembers(()),
            ClientError::Overloaded { limit, cause } => {
                overload_cause = to_code(OVERLOAD_CAUSES, cause);
                Kind::Overloaded(limit)
            }
            ClientError::Timeout { needed, got } => Kind::Timeout(proto::Tally {
                needed: needed.into(),
                got: got.into(),
            }),
            ClientError::QuorumUnmet { quorum, needed, got } => encode_unmet_quorum(quorum, needed, got),
            ClientError::Unfit(condition) => Kind::Unfit(to_code(CONDITIONS, condition)),
            ClientError::StorageFailed => Kind::StorageFailed(()),
            ClientError::NotAMember => Kind::NotAMember(()),
            ClientError::NoType => Kind::NoType(()),
            ClientError::Refused(ref refusal) => Kind::Refused(refusal.into()),
            ClientError::SiblingsTooLarge {
                ref key,
                bytes,
                limit,
            } => {
                siblings_too_large = Some(proto::SiblingsOverflow {
                    key: Some(key.into()),
                    bytes,
                    limit,
                });
                // Older releases do not know this error, so they get one with the same effect: they do not
                // try another coordinator, and they tell the client that no replica stored the write.
                encode_unmet_quorum(QuorumKind::W, 1, 0)
            }
        };

        Self {
            kind: Some(kind),
            siblings_too_large,
            overload_cause,
        }
    }
}

fn encode_unmet_quorum(quorum: QuorumKind, needed: u8, got: u8) -> Kind {
    Kind::QuorumUnmet(proto::UnmetQuorum {
        quorum: to_code(QUORUMS, quorum),
        needed: needed.into(),
        got: got.into(),
    })
}

impl TryFrom<proto::ClientError> for ClientError {
    type Error = DecodeError;
    fn try_from(error: proto::ClientError) -> Result<Self> {
        let proto::ClientError {
            kind,
            siblings_too_large,
            overload_cause,
        } = error;

        // With this error, `kind` is only a substitute for older releases.
        if let Some(proto::SiblingsOverflow { key, bytes, limit }) = siblings_too_large {
            return Ok(Self::SiblingsTooLarge {
                key: required("siblings_too_large.key", key)?,
                bytes,
                limit,
            });
        }

        Ok(match choice("client_error.kind", kind)? {
            Kind::InvalidQuorum(proto::InvalidCount { asked, n }) => Self::Invalid(InvalidRequest::Quorum {
                asked: narrow("asked", asked)?,
                n: narrow("n", n)?,
            }),
            Kind::InvalidReplicas(proto::InvalidCount { asked, n }) => {
                Self::Invalid(InvalidRequest::Replicas {
                    asked: narrow("asked", asked)?,
                    n: narrow("n", n)?,
                })
            }
            Kind::NoTtl(()) => Self::Invalid(InvalidRequest::NoTtl),
            Kind::OldMembers(()) => Self::Invalid(InvalidRequest::OldMembers),
            Kind::OneValue(()) => Self::Invalid(InvalidRequest::OneValue),
            Kind::Overloaded(limit) => Self::Overloaded {
                limit,
                // The cause only changes the wording, so one from a later release must not fail the message.
                cause: from_code("overload_cause", OVERLOAD_CAUSES, overload_cause)
                    .unwrap_or(Overload::Unknown),
            },
            Kind::Timeout(proto::Tally { needed, got }) => Self::Timeout {
                needed: narrow("needed", needed)?,
                got: narrow("got", got)?,
            },
            Kind::QuorumUnmet(proto::UnmetQuorum { needed, got, quorum }) => Self::QuorumUnmet {
                needed: narrow("needed", needed)?,
                got: narrow("got", got)?,
                quorum: from_code("quorum", QUORUMS, quorum)?,
            },
            Kind::Unfit(code) => Self::Unfit(from_code("condition", CONDITIONS, code)?),
            Kind::StorageFailed(()) => Self::StorageFailed,
            Kind::NotAMember(()) => Self::NotAMember,
            Kind::NoType(()) => Self::NoType,
            Kind::Refused(refusal) => Self::Refused(refusal.try_into()?),
        })
    }
}
