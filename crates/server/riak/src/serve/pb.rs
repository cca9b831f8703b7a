//! Serves objects, data types and properties over protocol buffers.

use cartwheel_core::membership::PlanError;
mod dispatch;
mod listing;

use bytes::Bytes;
use cartwheel_core::AdminOp;
use cartwheel_core::bucket::{Bucket, EffectiveProps};
use cartwheel_core::id::RequestId;

pub use self::dispatch::{Connection, Dispatched, dispatch};
pub use self::listing::ListingCall;
use super::{Node, Reply, Step, read, read_for_delete};
use crate::limits::{EXPIRES_AT_ALLOWED, UNSTREAMED_BYTES_MAX, is_in_microseconds};
use crate::pb::message::{
    DtFetchReq, DtFetchResp, DtUpdateReq, DtUpdateResp, RpbBucketProps, RpbCounterGetReq, RpbCounterGetResp,
    RpbCounterUpdateReq, RpbCounterUpdateResp, RpbDelReq, RpbGetBucketResp, RpbGetReq, RpbGetResp, RpbPutReq,
    RpbPutResp, TouchReq,
};
use crate::pb::{
    Delete, DtFetch, DtUpdate, Get, LegacyCounter, Put, Refusal, Touch, kind_of, props, request_id,
};
use crate::props::Owner;

pub async fn get(node: &impl Node, request: &RpbGetReq) -> Result<RpbGetResp, Refusal> {
    let get = Get::new(request, node.defaults())?;
    let step = Step::new(node.new_request_id(), &get.key, get.op(), get.timeout);
    let Reply { answer, homes } = read(node, step, request.fill()).await?;
    Ok(RpbGetResp {
        homes: request.return_homes().then_some(homes.into()),
        ..get.answer(&answer)?
    })
}

pub async fn put(node: &impl Node, request: RpbPutReq) -> Result<RpbPutResp, Refusal> {
    let id = request_id_or_new(node, request.request_id.as_ref())?;
    let attempt = earlier_attempts(request.request_id.as_ref(), request.attempt());
    let expires_at_us = request.expires_at;
    if let Some(time) = expires_at_us.filter(|time| !is_in_microseconds(*time)) {
        return Err(Refusal::Invalid(format!(
            "expires_at is {time}, but must be {EXPIRES_AT_ALLOWED}"
        )));
    }
    let put = Put::new(request, node.defaults())?;

    let limit = node.value_bytes_max();
    if put.value_bytes() > limit {
        return Err(Refusal::ValueTooLarge { limit });
    }

    let key = put.key(id)?;
    let write = Step::new(id, &key, put.op(), put.timeout)
        .after_attempts(attempt)
        .expiring_at(expires_at_us);
    let answer = write.run(node).await?;
    put.answer(&key, &answer)
}

pub async fn touch(node: &impl Node, request: &TouchReq) -> Result<(), Refusal> {
    let Touch { key, op, timeout } = Touch::new(request, node.defaults())?;
    Step::new(node.new_request_id(), &key, op, timeout)
        .run(node)
        .await?;
    Ok(())
}

pub async fn delete(node: &impl Node, request: &RpbDelReq) -> Result<(), Refusal> {
    let Some(delete) = Delete::new(request, node.defaults())? else {
        return Ok(());
    };
    let id = request_id_or_new(node, request.request_id.as_ref())?;
    // Without a context, each attempt may delete different versions.
    let attempt = if delete.context.is_some() {
        earlier_attempts(request.request_id.as_ref(), request.attempt())
    } else {
        0
    };

    let write = match &delete.context {
        Some(context) => Some(delete.write_op(context.clone())),
        None => {
            let read = Step::new(id, &delete.key, delete.read_op(), delete.timeout).part_of_write();
            delete.write_op_after(&read_for_delete(node, read).await?)
        }
    };

    if let Some(write) = write {
        Step::new(id, &delete.key, write, delete.timeout)
            .after_attempts(attempt)
            .run(node)
            .await?;
    }
    Ok(())
}

pub async fn fetch(node: &impl Node, request: &DtFetchReq) -> Result<DtFetchResp, Refusal> {
    let fetch = DtFetch::new(request, node.defaults())?;
    let kind = kind_of(
        &fetch.bucket,
        effective_props(node, &fetch.bucket).await?.as_ref(),
    )?;

    let step = Step::new(node.new_request_id(), &fetch.key, fetch.op(), fetch.timeout);
    let Reply { answer, homes } = read(node, step, request.fill()).await?;
    Ok(DtFetchResp {
        homes: request.return_homes().then_some(homes.into()),
        ..fetch.answer(kind, &answer)?
    })
}

pub async fn update(node: &impl Node, request: DtUpdateReq) -> Result<DtUpdateResp, Refusal> {
    let id = request_id_or_new(node, request.request_id.as_ref())?;
    let attempt = earlier_attempts(request.request_id.as_ref(), request.attempt());
    let update = DtUpdate::new(request, node.defaults())?;

    let limit = node.value_bytes_max();
    if update.value_bytes() > limit as u64 {
        return Err(Refusal::ValueTooLarge { limit });
    }

    let effective_props = effective_props(node, &update.bucket).await?;
    let kind = kind_of(&update.bucket, effective_props.as_ref())?;
    let effective_props = effective_props.ok_or(Refusal::NoDataType)?;

    let key = update.key(id)?;
    let op = super::after_attempts(update.op(kind, &effective_props)?, id, attempt);
    let answer = super::update(node, id, &key, op, update.timeout, update.returns_value).await?;
    update.answer(&key, &answer)
}

pub(crate) async fn get_counter(
    node: &impl Node,
    request: &RpbCounterGetReq,
) -> Result<RpbCounterGetResp, Refusal> {
    let counter = LegacyCounter::get(request, node.defaults())?;
    let effective_props = effective_props(node, &counter.bucket)
        .await?
        .ok_or(Refusal::NoDataType)?;

    let op = counter.op(&effective_props)?;
    let step = Step::new(node.new_request_id(), &counter.key, op, None);
    let Reply { answer, homes } = read(node, step, request.fill()).await?;
    Ok(RpbCounterGetResp {
        value: counter.value(&answer)?,
        homes: request.return_homes().then_some(homes.into()),
    })
}

pub(crate) async fn update_counter(
    node: &impl Node,
    request: &RpbCounterUpdateReq,
) -> Result<RpbCounterUpdateResp, Refusal> {
    let id = request_id_or_new(node, request.request_id.as_ref())?;
    let counter = LegacyCounter::update(request, node.defaults())?;
    let effective_props = effective_props(node, &counter.bucket)
        .await?
        .ok_or(Refusal::NoDataType)?;

    let attempt = earlier_attempts(request.request_id.as_ref(), request.attempt());
    let op = super::after_attempts(counter.op(&effective_props)?, id, attempt);
    let answer = super::update(node, id, &counter.key, op, None, counter.returns_value).await?;
    Ok(RpbCounterUpdateResp {
        value: counter.value(&answer)?,
    })
}

pub(crate) async fn get_props(node: &impl Node, owner: &Owner) -> Result<RpbGetBucketResp, Refusal> {
    props::render(owner, node.props(owner).await?.as_ref())
}

pub async fn set_props(node: &impl Node, owner: &Owner, message: &RpbBucketProps) -> Result<(), Refusal> {
    let props = props::parse(message, node.defaults().n)?;
    change_props(node, owner, owner.op_to_set(props)).await
}

/// Resets a bucket's properties. As in Riak, this succeeds even if the bucket type does not exist.
pub async fn reset_props(node: &impl Node, bucket: Bucket) -> Result<(), Refusal> {
    let owner = Owner::Bucket(bucket.clone());
    change_props(node, &owner, AdminOp::ResetProps { bucket }).await
}

/// Returns the error for a listing that exceeds [`UNSTREAMED_BYTES_MAX`].
pub fn list_too_long() -> Refusal {
    Refusal::Invalid(format!(
        "the list is longer than {UNSTREAMED_BYTES_MAX} bytes: ask for it as a stream"
    ))
}

async fn change_props(node: &impl Node, owner: &Owner, op: AdminOp) -> Result<(), Refusal> {
    node.change_props(owner, op)
        .await
        .map_err(|error| match error.cause {
            Some(cause) if matches!(*cause, PlanError::Props(_) | PlanError::Type(_)) => {
                props::to_refusal(owner, &cause)
            }
            _ => error.fallback.into(),
        })
}

/// Returns `None` if the bucket type does not exist.
async fn effective_props(node: &impl Node, bucket: &Bucket) -> Result<Option<EffectiveProps>, Refusal> {
    let props = node.props(&Owner::Bucket(bucket.clone())).await;
    Ok(props?.map(|props| props.effective_props))
}

fn earlier_attempts(request_id: Option<&Bytes>, attempt: u32) -> u32 {
    if request_id.is_some() { attempt } else { 0 }
}

/// Returns the client's request ID, or a new one. A client that retries a request must send the same ID.
fn request_id_or_new(node: &impl Node, field: Option<&Bytes>) -> Result<RequestId, Refusal> {
    Ok(request_id(field)?.unwrap_or_else(|| node.new_request_id()))
}
