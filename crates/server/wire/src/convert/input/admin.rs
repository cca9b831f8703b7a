use cartwheel_core::bucket::{Bucket, Props};
use cartwheel_core::id::{CallId, NodeId};
use cartwheel_core::membership::{MetadataDigest, MetadataValue, Plan, Register};
use cartwheel_core::ring::{Phase, Ring, RingEpoch};
use cartwheel_core::{AdminOp, AdminRequest};

use crate::convert::cluster::{decode_staged, encode_entry, encode_staged, props};
use crate::convert::{
    Result, choice, copy, encode_nodes, from_halves, narrow, optional, out_of_range, to_halves,
};
use crate::error::DecodeError;
use crate::proto::admin_request::Op;
use crate::proto::{self, WrittenProps};

impl From<&AdminRequest> for proto::AdminRequest {
    fn from(AdminRequest { call, op }: &AdminRequest) -> Self {
        let op = match op {
            AdminOp::Stage { node, change } => Op::Stage(encode_staged((node, change))),
            AdminOp::StageN { n } => Op::StageN(u32::from(*n)),
            AdminOp::Clear => Op::Clear(()),
            AdminOp::Plan => Op::Plan(()),
            AdminOp::Commit { shown } => Op::Commit(proto::Commit {
                shown: shown.as_ref().map(Into::into),
            }),
            AdminOp::Cancel { dead } => Op::Cancel(proto::Cancel {
                dead: dead.iter().map(|node| proto::DeadNode { node: node.0 }).collect(),
            }),
            AdminOp::SetProps { bucket, props } => {
                Op::SetProps(props::encode_props((bucket, &to_register(props.clone()))))
            }
            AdminOp::ResetProps {
                bucket: Bucket { bucket_type, name },
            } => Op::ResetProps(proto::Bucket {
                bucket_type: copy(bucket_type),
                name: copy(name),
            }),
            AdminOp::CreateType { name, props } => Op::CreateType(encode_type(name, props)),
            AdminOp::SetTypeProps { name, props } => Op::SetTypeProps(encode_type(name, props)),
            AdminOp::ActivateType { name } => Op::ActivateType(copy(name)),
            AdminOp::SetMetadata { changes, base } => {
                let base = base.map(|digest| to_halves(digest.0));
                let changes = changes
                    .iter()
                    .map(|(name, value)| encode_entry((name, &to_register(value.clone()))));
                Op::SetMetadata(proto::MetadataChanges {
                    changes: changes.collect(),
                    base_high: base.map(|(high, _)| high),
                    base_low: base.map_or(0, |(_, low)| low),
                })
            }
        };

        Self {
            call: call.0,
            op: Some(op),
        }
    }
}

impl TryFrom<proto::AdminRequest> for AdminRequest {
    type Error = DecodeError;
    fn try_from(proto::AdminRequest { call, op }: proto::AdminRequest) -> Result<Self> {
        let op = match choice("admin_request.op", op)? {
            Op::Stage(staged) => {
                let (node, change) = decode_staged(staged)?;
                AdminOp::Stage { node, change }
            }
            Op::StageN(n) => AdminOp::StageN {
                n: narrow("admin.n", n)?,
            },
            Op::Clear(()) => AdminOp::Clear,
            Op::Plan(()) => AdminOp::Plan,
            Op::Commit(proto::Commit { shown }) => AdminOp::Commit {
                shown: optional(shown)?,
            },
            Op::Cancel(proto::Cancel { dead }) => AdminOp::Cancel {
                dead: dead
                    .into_iter()
                    .map(|proto::DeadNode { node }| NodeId(node))
                    .collect(),
            },
            Op::SetProps(written) => {
                let (bucket, register) = props::decode_unchecked(written)?;
                AdminOp::SetProps {
                    bucket,
                    props: register.value,
                }
            }
            Op::ResetProps(proto::Bucket { bucket_type, name }) => AdminOp::ResetProps {
                bucket: Bucket {
                    bucket_type: bucket_type.into(),
                    name: name.into(),
                },
            },
            Op::CreateType(written) => {
                let (name, props) = decode_type(written)?;
                AdminOp::CreateType { name, props }
            }
            Op::SetTypeProps(written) => {
                let (name, props) = decode_type(written)?;
                AdminOp::SetTypeProps { name, props }
            }
            Op::ActivateType(name) => AdminOp::ActivateType { name: name.into() },
            Op::SetMetadata(proto::MetadataChanges {
                changes,
                base_high,
                base_low,
            }) => AdminOp::SetMetadata {
                changes: changes.into_iter().map(decode_metadata_change).collect(),
                base: base_high.map(|high| MetadataDigest(from_halves(high, base_low))),
            },
        };

        Ok(Self {
            call: CallId(call),
            op,
        })
    }
}

/// Wraps a value from an operator's request in a register. The count and node are zero, because no node has
/// written the value yet.
fn to_register<T>(value: T) -> Register<T> {
    Register {
        count: 0,
        by: NodeId(0),
        value,
    }
}

fn encode_type(name: &[u8], props: &Props) -> WrittenProps {
    props::encode_props((&props::type_as_bucket(name), &to_register(props.clone())))
}

fn decode_type(written: WrittenProps) -> Result<(Vec<u8>, Props)> {
    let (bucket, register) = props::decode_unchecked(written)?;
    Ok((bucket.name, register.value))
}

/// Decodes a name and its new value. The name may be too long: the core validates it.
fn decode_metadata_change(entry: proto::MetadataEntry) -> (Vec<u8>, Option<MetadataValue>) {
    let proto::MetadataEntry {
        name,
        value,
        count: _,
        by: _,
    } = entry;
    (name.into(), value.map(|value| MetadataValue(value.into())))
}

impl From<&Plan> for proto::Plan {
    fn from(plan: &Plan) -> Self {
        let Plan {
            changes,
            before,
            after,
            ring,
        } = plan;

        let changes = changes.iter().map(encode_staged).collect();
        Self {
            changes,
            before: encode_nodes(before),
            after: encode_nodes(after),
            ring: Some(ring.into()),
        }
    }
}

impl TryFrom<proto::Plan> for Plan {
    type Error = DecodeError;
    fn try_from(plan: proto::Plan) -> Result<Self> {
        let proto::Plan {
            changes,
            before,
            after,
            ring,
        } = plan;

        let before: Vec<_> = before.into_iter().map(NodeId).collect();
        let after: Vec<_> = after.into_iter().map(NodeId).collect();
        let ring = match ring {
            Some(ring) => ring.try_into()?,
            // Releases whose rings contained only owners did not record the ring.
            None => Ring::from_parts(
                RingEpoch(0),
                before.clone(),
                Some((Phase::Copying, after.clone())),
            )
            .map_err(|_| out_of_range("plan.before", before.len()))?,
        };
        let changes = changes.into_iter().map(decode_staged).collect::<Result<_>>()?;

        Ok(Self {
            changes,
            before,
            after,
            ring,
        })
    }
}
