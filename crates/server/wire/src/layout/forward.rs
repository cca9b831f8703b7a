use bytes::Bytes;
use cartwheel_core::message::ForwardMessage;
use cartwheel_core::replica::WriteContent;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Context, Value};
use cartwheel_core::{
    Answer, ClientError, Condition, InvalidRequest, Needs, Overload, QuorumKind, UnmetCondition,
};

use super::common::{EXPIRY, NODES, put_vector, read_vector};
use crate::codec::{Fields, Form, Inline, NOT, Result, Writer};

choice!(ForwardMessage, beside [1], {
    1 op, 3 {} => Self::Accepted { op },
    1 op, 4 result => Self::Reply { op, result },
    1 op, 5 ticket => Self::Ready { op, ticket },
    1 op, 6 error => Self::Declined { op, error },
    1 op, 7 { 3 key, 4 ticket } => Self::Proceed { op, ticket, key },
    1 op, 8 ticket => Self::Withdraw { op, ticket },
    1 op, 9 { 1 dot } => Self::Ended { op, dot },
} put |out| {
    put @ (Self::Request { op, condition, .. } | Self::Offer { op, condition, .. }) => {
        out.field(1, op);
        // A release that would ignore the condition does not know its variant.
        out.nested(if condition.is_some() { 10 } else { 2 }, |out| put_forwarded(out, put));
    },
} read |fields| {
    2 => read_forwarded(fields, 2),
    10 => read_forwarded(fields, 10),
});

fn put_forwarded(out: &mut Writer, put: &ForwardMessage) {
    let (ForwardMessage::Request {
        op: _,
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
        op: _,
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
    }) = put
    else {
        unreachable!("the caller has matched a put");
    };
    let Needs {
        n,
        total,
        homes,
        sloppy,
    } = needs;
    let is_offer = &matches!(put, ForwardMessage::Offer { .. });

    put_fields!(out, 1 request, 3 key, 4 time_left);
    // The put has no field for its timestamp. The time of its context is one microsecond earlier, and 0 stands for itself.
    out.nested(5, |out| {
        put_vector(out, &context.0, WallTime(written_at.0.saturating_sub(1)));
    });
    put_fields! {
        out, 6 total, 7 n, 8 value as Inline, 10 homes, 11 sloppy as NOT, 14 is_offer, 15 expiry as EXPIRY,
        16 read_counts, 17 condition, 18 keeps_expiry
    }
}

fn read_forwarded(forward: &Fields, tag: u32) -> Result<ForwardMessage> {
    let op = forward.get(1)?;
    let fields = forward.message_or_empty(tag)?;
    read_fields! {
        fields, 1 request, 3 key, 4 time_left, 6 total, 7 n, 8 value as Inline, 10 homes, 11 sloppy as NOT, 14 is_offer,
        15 expiry as EXPIRY, 16 read_counts, 17 condition, 18 keeps_expiry
    }
    let needs = Needs {
        n,
        total,
        homes,
        sloppy,
    };

    let context = fields.message(5, "the context of a put")?;
    let written_at = match context.get::<u64>(2)? {
        0 => WallTime(0),
        latest => WallTime(latest.saturating_add(1)),
    };
    let context = Context(read_vector(&context, WallTime(0))?);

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

choice!(WriteContent, {
    8 data as ValueOfPut => Self::Value(Value::Data(data)),
    9 {} => Self::Value(Value::Tombstone),
    12 value => Self::Value(Value::DataType(value)),
    13 mutation => Self::Changed(mutation),
});

/// See [`Writer::omits_value_of_put`].
struct ValueOfPut;

impl Form<Bytes> for ValueOfPut {
    fn put(&self, data: &Bytes, tag: u32, out: &mut Writer) {
        if !out.omits_value_of_put {
            out.slice(tag, data);
        }
    }

    fn read(&self, fields: &Fields, tag: u32) -> Result<Bytes> {
        fields.get(tag)
    }
}

choice!(Condition, {
    1 {} => Self::NoneMatch,
    2 seen => Self::NotModified(seen),
    3 {} => Self::Exists,
});

choice!(Result<Answer, ClientError>, {
    1 answer => Ok(answer),
    2 error => Err(error),
});

message!(Answer { 1 siblings, 2 dot, 3 by as NODES, 4 seen });

codes!(QuorumKind, "quorum", { 1 Self::R, 2 Self::Pr, 3 Self::W, 4 Self::Pw });
codes!(UnmetCondition, "condition", { 1 Self::Found, 2 Self::NotFound, 3 Self::Modified });
codes!(Overload, "cause of an overload", {
    1 Self::Requests, 2 Self::Storage, 3 Self::Offers, 4 Self::Retries, 5 Self::Waited, 6 Self::Memory,
});

choice!(ClientError, {
    1 { 1 asked, 2 n } => Self::Invalid(InvalidRequest::Quorum { asked, n }),
    2 { 1 asked, 2 n } => Self::Invalid(InvalidRequest::Replicas { asked, n }),
    4 { 1 needed, 2 got } => Self::Timeout { needed, got },
    5 { 1 needed, 2 got, 3 quorum } => Self::QuorumUnmet { quorum, needed, got },
    6 {} => Self::StorageFailed,
    7 condition => Self::Unfit(condition),
    8 {} => Self::NotAMember,
    9 {} => Self::NoType,
    10 {} => Self::Invalid(InvalidRequest::OneValue),
    11 refusal => Self::Refused(refusal),
    14 {} => Self::Invalid(InvalidRequest::NoTtl),
    15 {} => Self::Invalid(InvalidRequest::OldMembers),
} put |out| {
    Self::Overloaded { limit, cause } => {
        out.number(3, *limit);
        out.field(13, &Some(*cause).filter(|cause| *cause != Overload::Unknown));
    },
    Self::SiblingsTooLarge { key, bytes, limit } => {
        // A release that does not know this error reads the first, which has the same effect: it tries no other
        // coordinator, and tells the client that no replica stored the write.
        Self::QuorumUnmet { quorum: QuorumKind::W, needed: 1, got: 0 }.put_fields(out);
        put_fields!(out, 12 { 1 key, 2 bytes, 3 limit });
    },
} read |fields| {
    // The cause only changes the wording, so one from a later release must not fail the message.
    3 => Ok(Self::Overloaded { limit: fields.get(3)?, cause: fields.get(13).unwrap_or(Overload::Unknown) }),
    12 => {
        read_fields!(fields, 12 { 1 key, 2 bytes, 3 limit });
        Ok(Self::SiblingsTooLarge { key, bytes, limit })
    },
});
