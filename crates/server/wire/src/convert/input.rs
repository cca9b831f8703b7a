mod admin;
mod fixed_expiry;
mod storage;

use std::sync::Arc;
use std::time::Duration;

use cartwheel_core::datatype::Mutation;
use cartwheel_core::id::{CallId, NodeId, RequestId};
use cartwheel_core::listing::{ListingOp, ListingRequest};
use cartwheel_core::time::{Instant, Now, WallTime};
use cartwheel_core::version::Value;
use cartwheel_core::{
    BackgroundLimits, ClientOp, ClientRequest, ClockReading, Condition, Input, ReadOptions, WriteOptions,
};

use self::fixed_expiry::{take_fixed_expiry, with_fixed_expiry};
use super::common::{decode_quorum, encode_quorum, optional_quorum};
use super::{Result, choice, from_halves, narrow_optional, optional, present, required, to_halves, to_nanos};
use crate::error::DecodeError;
use crate::message::{decode_message, encode_message};
use crate::proto::client_request::Op;
use crate::proto::input::Kind;
use crate::proto::{self, condition, put};
use crate::siblings::{encode_siblings, required_siblings};

impl From<&Input> for proto::Input {
    fn from(input: &Input) -> Self {
        let kind = match input {
            Input::Client(request) => match &request.op {
                ClientOp::Get(options) if options.is_for_write => Kind::GetForWrite(request.into()),
                _ => Kind::Client(request.into()),
            },
            Input::Admin(request) => Kind::Admin(request.into()),
            Input::Listing(request) => match &request.op {
                ListingOp::Begin(listing) if let Some(pr) = listing.pr => {
                    Kind::ListingWithPr(proto::ListingWithPr {
                        request: Some(request.into()),
                        pr: encode_quorum(pr),
                    })
                }
                _ => Kind::Listing(request.into()),
            },
            Input::Peer { from, message } => Kind::Peer(proto::Peer {
                from: from.0,
                message: Some(encode_message(message)),
            }),
            Input::Storage(completion) => Kind::Storage(completion.into()),
            Input::Timeout => Kind::Timeout(()),
            Input::BackgroundLimits(limits) => Kind::BackgroundLimits(proto::BackgroundLimits {
                latency_target_ns: limits.latency_target.map(to_nanos),
                window_ns: to_nanos(limits.window),
                rate_min: limits.rate_min,
                rate_max: limits.rate_max,
                pause_factor: limits.pause_factor,
            }),
            Input::Clock(reading) => Kind::Clock(proto::ClockReading {
                peer: reading.peer.0,
                asked_monotonic_ns: reading.asked.monotonic.0,
                asked_wall_us: reading.asked.wall.0,
                shown_us: reading.shown.0,
            }),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::Input> for Input {
    type Error = DecodeError;
    fn try_from(proto::Input { kind }: proto::Input) -> Result<Self> {
        Ok(match choice("input.kind", kind)? {
            Kind::Client(request) => Input::Client(request.try_into()?),
            Kind::Admin(request) => Input::Admin(request.try_into()?),
            Kind::Listing(request) => Input::Listing(request.try_into()?),
            Kind::ListingWithPr(proto::ListingWithPr { request, pr }) => {
                let mut request: ListingRequest = required("listing.request", request)?;
                if let ListingOp::Begin(listing) = &mut request.op {
                    listing.pr = Some(decode_quorum("listing.pr", pr)?);
                }
                Input::Listing(request)
            }
            Kind::Peer(proto::Peer { from, message }) => Input::Peer {
                from: NodeId(from),
                message: decode_message(present("peer.message", message)?)?,
            },
            Kind::Storage(completion) => Input::Storage(completion.try_into()?),
            Kind::Timeout(()) => Input::Timeout,
            Kind::GetForWrite(request) => {
                let mut request = ClientRequest::try_from(request)?;
                if let ClientOp::Get(options) = &mut request.op {
                    options.is_for_write = true;
                }
                Input::Client(request)
            }
            Kind::BackgroundLimits(limits) => Input::BackgroundLimits(BackgroundLimits {
                latency_target: limits.latency_target_ns.map(Duration::from_nanos),
                window: Duration::from_nanos(limits.window_ns),
                rate_min: limits.rate_min,
                rate_max: limits.rate_max,
                pause_factor: limits.pause_factor,
            }),
            Kind::Clock(proto::ClockReading {
                peer,
                asked_monotonic_ns,
                asked_wall_us,
                shown_us,
            }) => {
                let asked = Now {
                    monotonic: Instant(asked_monotonic_ns),
                    wall: WallTime(asked_wall_us),
                };
                Input::Clock(ClockReading::new(NodeId(peer), asked, WallTime(shown_us)))
            }
        })
    }
}

impl From<&ClientRequest> for proto::ClientRequest {
    fn from(request: &ClientRequest) -> Self {
        let ClientRequest {
            call,
            request,
            key,
            op,
            timeout,
        } = request;

        let (request_high, request_low) = to_halves(request.0);
        let key = Some(key.into());
        let op = Some(op.into());
        Self {
            call: call.0,
            request_high,
            request_low,
            key,
            op,
            timeout_ns: timeout.map(to_nanos),
        }
    }
}

impl TryFrom<proto::ClientRequest> for ClientRequest {
    type Error = DecodeError;
    fn try_from(request: proto::ClientRequest) -> Result<Self> {
        let proto::ClientRequest {
            call,
            request_high,
            request_low,
            key,
            op,
            timeout_ns,
        } = request;

        Ok(Self {
            call: CallId(call),
            request: RequestId(from_halves(request_high, request_low)),
            key: required("client_request.key", key)?,
            op: choice("client_request.op", op)?.try_into()?,
            timeout: timeout_ns.map(Duration::from_nanos),
        })
    }
}

impl From<&ClientOp> for Op {
    fn from(op: &ClientOp) -> Self {
        match op {
            ClientOp::Get(options) => Self::Get(options.into()),
            ClientOp::Put {
                context,
                value,
                options,
            } => {
                let value = match value {
                    Value::Data(data) => put::Value::Data(data.clone()),
                    Value::Tombstone => put::Value::Tombstone(()),
                    Value::DataType(value) => put::Value::DataType(value.as_ref().into()),
                };
                Self::Put(proto::Put {
                    context: Some((&with_fixed_expiry(context, options.expires_at)).into()),
                    value: Some(value),
                    ..options.into()
                })
            }
            ClientOp::Update { op, context, options } => {
                let mutation = &Mutation {
                    op: op.clone(),
                    context: context.clone(),
                };
                Self::Update(proto::Update {
                    mutation: Some(mutation.into()),
                    options: Some(options.into()),
                })
            }
            ClientOp::Touch(options) => Self::Touch(options.into()),
            ClientOp::Merge { siblings, options } => Self::Merge(proto::Merge {
                siblings: Some(encode_siblings(siblings)),
                options: Some(options.into()),
            }),
        }
    }
}

impl TryFrom<Op> for ClientOp {
    type Error = DecodeError;
    fn try_from(op: Op) -> Result<Self> {
        Ok(match op {
            Op::Get(options) => Self::Get(options.try_into()?),
            Op::Put(mut put) => {
                let mut context = required("put.context", put.context.take())?;
                let expires_at = take_fixed_expiry(&mut context);
                let value = match choice("put.value", put.value.take())? {
                    put::Value::Data(data) => Value::Data(data),
                    put::Value::Tombstone(()) => Value::Tombstone,
                    put::Value::DataType(value) => Value::DataType(Arc::new(value.try_into()?)),
                    // A mutation belongs in an `Update`.
                    put::Value::Changed(_) => {
                        return Err(DecodeError::UnknownMessage { choice: "put.value" });
                    }
                };
                Self::Put {
                    context,
                    value,
                    options: WriteOptions {
                        expires_at,
                        ..put.try_into()?
                    },
                }
            }
            Op::Update(proto::Update { mutation, options }) => {
                let options = required("update.options", options)?;
                let Mutation { op, context } = required("update.mutation", mutation)?;
                Self::Update { op, context, options }
            }
            Op::Touch(options) => Self::Touch(options.try_into()?),
            Op::Merge(proto::Merge { siblings, options }) => Self::Merge {
                siblings: required_siblings("merge.siblings", siblings)?,
                options: required("merge.options", options)?,
            },
        })
    }
}

impl From<&ReadOptions> for proto::ReadOptions {
    fn from(options: &ReadOptions) -> Self {
        let ReadOptions {
            r,
            pr,
            node_confirms,
            notfound_ok,
            basic_quorum,
            sloppy,
            n,
            // The kind of the input records this.
            is_for_write: _,
            bytes_max,
        } = *options;

        Self {
            r: encode_quorum(r),
            pr: pr.map(encode_quorum),
            node_confirms: node_confirms.map(u32::from),
            notfound_ok,
            basic_quorum,
            strict: !sloppy,
            n: n.map(u32::from),
            bytes_max,
        }
    }
}

impl TryFrom<proto::ReadOptions> for ReadOptions {
    type Error = DecodeError;
    fn try_from(options: proto::ReadOptions) -> Result<Self> {
        let proto::ReadOptions {
            r,
            pr,
            node_confirms,
            notfound_ok,
            basic_quorum,
            strict,
            n,
            bytes_max,
        } = options;

        Ok(Self {
            r: decode_quorum("get.r", r)?,
            pr: optional_quorum("get.pr", pr)?,
            node_confirms: narrow_optional("get.node_confirms", node_confirms)?,
            notfound_ok,
            basic_quorum,
            sloppy: !strict,
            n: narrow_optional("get.n", n)?,
            is_for_write: false,
            bytes_max,
        })
    }
}

impl From<&WriteOptions> for proto::Put {
    fn from(options: &WriteOptions) -> Self {
        let WriteOptions {
            w,
            pw,
            dw,
            node_confirms,
            sloppy,
            n,
            condition,
            ttl,
            // The context of the put records this.
            expires_at: _,
            read_counts,
            is_ordered,
            keeps_expiry,
        } = options;

        Self {
            context: None,
            value: None,
            w: encode_quorum(*w),
            pw: pw.map(encode_quorum),
            dw: dw.map(encode_quorum),
            node_confirms: node_confirms.map(u32::from),
            n: n.map(u32::from),
            strict: !sloppy,
            condition: condition.as_ref().map(Into::into),
            ttl: *ttl,
            read_counts: read_counts.as_ref().map(Into::into),
            is_ordered: *is_ordered,
            keeps_expiry: *keeps_expiry,
        }
    }
}

impl TryFrom<proto::Put> for WriteOptions {
    type Error = DecodeError;
    fn try_from(put: proto::Put) -> Result<Self> {
        let proto::Put {
            context: _,
            value: _,
            w,
            pw,
            dw,
            node_confirms,
            n,
            strict,
            condition,
            ttl,
            read_counts,
            is_ordered,
            keeps_expiry,
        } = put;

        Ok(Self {
            w: decode_quorum("put.w", w)?,
            pw: optional_quorum("put.pw", pw)?,
            dw: optional_quorum("put.dw", dw)?,
            node_confirms: narrow_optional("put.node_confirms", node_confirms)?,
            n: narrow_optional("put.n", n)?,
            sloppy: !strict,
            condition: optional(condition)?,
            ttl,
            expires_at: None,
            read_counts: optional(read_counts)?,
            is_ordered,
            keeps_expiry,
        })
    }
}

impl From<&Condition> for proto::Condition {
    fn from(condition: &Condition) -> Self {
        let kind = match condition {
            Condition::NoneMatch => condition::Kind::NoneMatch(()),
            Condition::NotModified(seen) => condition::Kind::NotModified(seen.into()),
            Condition::Exists => condition::Kind::Exists(()),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<proto::Condition> for Condition {
    type Error = DecodeError;
    fn try_from(proto::Condition { kind }: proto::Condition) -> Result<Self> {
        Ok(match choice("condition.kind", kind)? {
            condition::Kind::NoneMatch(()) => Self::NoneMatch,
            condition::Kind::NotModified(seen) => Self::NotModified(seen.try_into()?),
            condition::Kind::Exists(()) => Self::Exists,
        })
    }
}
