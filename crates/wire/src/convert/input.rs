mod storage;

use cartwheel_core::bucket::{Bucket, Props};
use cartwheel_core::datatype::Mutation;
use cartwheel_core::id::NodeId;
use cartwheel_core::membership::{MetadataValue, Plan, Register};
use cartwheel_core::ring::{Phase, Ring, RingEpoch};
use cartwheel_core::{
    AdminOp, AdminRequest, ClientOp, ClientRequest, Condition, Input, ReadOptions, WriteOptions,
};

use super::cluster::{decode_staged, encode_entry, encode_staged, props};
use super::{Wire, out_of_range, unknown};
use crate::error::DecodeError;
use crate::schema::NoData;
use crate::schema::cluster::{Entry, StagedChange, WrittenProps};
use crate::schema::input::{self as schema, ConditionKind, InputKind, Peer};

convert! {
    required Input = schema::Input {
        [kind: "input.kind"] {kind} = {schema::Input { kind }}
    }
}

convert! {
    required_choice Input = InputKind {
        [request] {Input::Client(request)} = {InputKind::Client(request)}
        [from, message: "peer.message"] {Input::Peer { from, message }}
            = {InputKind::Peer(Peer { from, message })}
        [completion] {Input::Storage(completion)} = {InputKind::Storage(completion)}
        [] {Input::Timeout} = {InputKind::Timeout(NoData {})}
        [request] {Input::Admin(request)} = {InputKind::Admin(request)}
        [request] {Input::Coverage(request)} = {InputKind::Coverage(request)}
    }
}

convert! {
    required ClientRequest = schema::ClientRequest {
        [call, request, key: "client_request.key", op: "client_request.op", timeout]
            {ClientRequest { call, request, key, op, timeout }}
            = {schema::ClientRequest { call, request, key, timeout_ns: timeout, op }}
    }
}

convert! {
    required_choice ClientOp = schema::ClientOp {
        [options] {ClientOp::Get(options)} = {schema::ClientOp::Get(options)}
        [] {ClientOp::Put { context, value, options }} = {schema::ClientOp::Put(put)}
            encode {
                let (context, value) = (context.to_wire(), value.to_wire());
                let put = schema::Put { context, value, ..options.into() };
            }
            decode {
                let mut put = put;
                let context = Wire::from_wire(put.context.take(), "put.context")?;
                let value = Wire::from_wire(put.value.take(), "put.value")?;
                let options = WriteOptions::try_from(put)?;
            }
        [options: "update.options"] {ClientOp::Update { op, context, options }}
            = {schema::ClientOp::Update(schema::Update { mutation, options })}
            encode { let mutation = Mutation { op: op.clone(), context: context.clone() }.to_wire(); }
            decode { let Mutation { op, context } = Wire::from_wire(mutation, "update.mutation")?; }
        [siblings: "merge.siblings", options: "merge.options"] {ClientOp::Merge { siblings, options }}
            = {schema::ClientOp::Merge(schema::Merge { siblings, options })}
    }
}

convert! {
    required ReadOptions = schema::ReadOptions {
        [r: "get.r", pr: "get.pr", node_confirms: "get.node_confirms", notfound_ok, basic_quorum, n: "get.n"]
            {ReadOptions { r, pr, node_confirms, notfound_ok, basic_quorum, sloppy, n }}
            = {schema::ReadOptions { r, pr, node_confirms, notfound_ok, basic_quorum, strict, n }}
            encode { let strict = !sloppy; }
            decode { let sloppy = !strict; }
    }
}

convert! {
    required WriteOptions = schema::Put {
        [w: "put.w", pw: "put.pw", dw: "put.dw", node_confirms: "put.node_confirms", n: "put.n", condition, ttl]
            {WriteOptions { w, pw, dw, node_confirms, sloppy, n, condition, ttl }}
            = {schema::Put { context, w, pw, dw, node_confirms, strict, n, value, condition, ttl }}
            encode { let (context, value, strict) = (None, None, !sloppy); }
            decode {
                _ = (context, value);
                let sloppy = !strict;
            }
    }
}

convert! {
    required Condition = schema::Condition {
        [] {Condition::NoneMatch} = {schema::Condition { kind: Some(ConditionKind::NoneMatch(NoData {})) }}
        [seen] {Condition::NotModified(seen)}
            = {schema::Condition { kind: Some(ConditionKind::NotModified(seen)) }}
        unknown { schema::Condition { kind: None } => unknown("condition.kind") }
    }
}

same_fields! { AdminRequest = schema::AdminRequest [call, op: "admin_request.op"] }

convert! {
    required_choice AdminOp = schema::AdminOp {
        [node, change: "staged.change"] {AdminOp::Stage { node, change }}
            = {schema::AdminOp::Stage(StagedChange { node, change })}
        [] {AdminOp::Clear} = {schema::AdminOp::Clear(NoData {})}
        [n: "admin.n"] {AdminOp::StageN { n }} = {schema::AdminOp::StageN(n)}
        [] {AdminOp::Cancel { dead }} = {schema::AdminOp::Cancel(schema::Cancel { dead })}
            encode { let dead = dead.iter().map(|node| schema::DeadNode { node: node.0 }).collect(); }
            decode { let dead = dead.into_iter().map(|it| NodeId(it.node)).collect(); }
        [] {AdminOp::Plan} = {schema::AdminOp::Plan(NoData {})}
        [] {AdminOp::Commit { shown }} = {schema::AdminOp::Commit(schema::Commit { shown })}
            encode { let shown = shown.as_ref().map(encode_plan); }
            decode { let shown = shown.map(decode_plan).transpose()?; }
        [] {AdminOp::SetProps { bucket, props }} = {schema::AdminOp::SetProps(written)}
            encode { let written = props::encode_props((bucket, &to_register(props.clone()))); }
            decode { let (bucket, Register { value: props, .. }) = props::decode_unchecked(written)?; }
        [bucket_type, name] {AdminOp::ResetProps { bucket: Bucket { bucket_type, name } }}
            = {schema::AdminOp::ResetProps(schema::Bucket { bucket_type, name })}
        [] {AdminOp::CreateType { name, props }} = {schema::AdminOp::CreateType(written)}
            encode { let written = encode_type(name, props); }
            decode { let (name, props) = decode_type(written)?; }
        [name] {AdminOp::ActivateType { name }} = {schema::AdminOp::ActivateType(name)}
        [] {AdminOp::SetTypeProps { name, props }} = {schema::AdminOp::SetTypeProps(written)}
            encode { let written = encode_type(name, props); }
            decode { let (name, props) = decode_type(written)?; }
        [] {AdminOp::SetMetadata { changes }} = {schema::AdminOp::SetMetadata(schema::Entries { changes })}
            encode {
                let entry = |(name, value): &(Vec<u8>, Option<MetadataValue>)| {
                    encode_entry((name, &to_register(value.clone())))
                };
                let changes = changes.iter().map(entry).collect();
            }
            decode {
                // A name may be too long: the core checks it.
                let change = |entry: Entry| (entry.name.into(), entry.value.map(|value| MetadataValue(value.into())));
                let changes = changes.into_iter().map(change).collect();
            }
    }
}

/// Wraps the value of an operator's request in a register. The count and the node are zero, because no node has written the
/// value yet.
fn to_register<T>(value: T) -> Register<T> {
    Register { count: 0, by: NodeId(0), value }
}

fn encode_type(name: &[u8], props: &Props) -> WrittenProps {
    props::encode_props((&props::type_as_bucket(name), &to_register(props.clone())))
}

fn decode_type(written: WrittenProps) -> Result<(Vec<u8>, Props), DecodeError> {
    let (bucket, register) = props::decode_unchecked(written)?;
    Ok((bucket.name, register.value))
}

fn encode_plan(plan: &Plan) -> schema::Plan {
    let changes = plan.changes.iter().map(encode_staged).collect();
    schema::Plan {
        changes,
        before: plan.before.to_wire(),
        after: plan.after.to_wire(),
        ring: plan.ring.to_wire(),
    }
}

fn decode_plan(plan: schema::Plan) -> Result<Plan, DecodeError> {
    let nodes = |nodes: Vec<u64>| nodes.into_iter().map(NodeId).collect::<Vec<_>>();
    let (before, after) = (nodes(plan.before), nodes(plan.after));
    let ring = match plan.ring {
        Some(ring) => ring.try_into()?,
        None => Ring::from_parts(RingEpoch(0), before.clone(), Some((Phase::Copying, after.clone())))
            .map_err(|_| out_of_range("plan.before", before.len()))?,
    };
    let changes = plan.changes.into_iter().map(decode_staged).collect::<Result<_, _>>()?;
    Ok(Plan { changes, before, after, ring })
}
