use cartwheel_core::membership::{Bucket, EffectiveProps};
use cartwheel_riak::pb::message::{
    DtFetchReq, DtFetchResp, DtUpdateReq, DtUpdateResp, RpbCounterGetReq, RpbCounterGetResp,
    RpbCounterUpdateReq, RpbCounterUpdateResp,
};
use cartwheel_riak::pb::{DtFetch, DtUpdate, LegacyCounter, Refusal, kind_of};
use cartwheel_riak::props::Owner;

use super::objects::request_id_or_new;
use crate::client_api::{ClientApi, new_request_id};

pub(super) async fn fetch(api: &ClientApi, request: &DtFetchReq) -> Result<DtFetchResp, Refusal> {
    let fetch = DtFetch::new(request, &api.defaults)?;
    let kind = kind_of(&fetch.bucket, effective_props(api, &fetch.bucket).await?.as_ref())?;
    Ok(fetch.answer(kind, &api.execute(new_request_id(), &fetch.key, fetch.op(), fetch.timeout).await?))
}

pub(super) async fn update(api: &ClientApi, request: DtUpdateReq) -> Result<DtUpdateResp, Refusal> {
    let id = request_id_or_new(request.request_id.as_ref())?;
    let update = DtUpdate::new(request, &api.defaults)?;
    let limit = api.bodies.body_bytes_max;
    if update.value_bytes() > limit as u64 {
        return Err(Refusal::ValueTooLarge { limit });
    }
    let effective_props = effective_props(api, &update.bucket).await?;
    let kind = kind_of(&update.bucket, effective_props.as_ref())?;
    let effective_props = effective_props.ok_or(Refusal::NoDataType)?;
    let key = update.key(id)?;
    let op = update.op(kind, &effective_props)?;
    Ok(update.answer(&key, &api.update(id, &key, op, update.timeout, update.returns_value).await?))
}

pub(super) async fn get_counter(
    api: &ClientApi,
    request: &RpbCounterGetReq,
) -> Result<RpbCounterGetResp, Refusal> {
    let counter = LegacyCounter::get(request, &api.defaults)?;
    let effective_props = effective_props(api, &counter.bucket).await?.ok_or(Refusal::NoDataType)?;
    let op = counter.op(&effective_props)?;
    let answer = api.execute(new_request_id(), &counter.key, op, None).await?;
    Ok(RpbCounterGetResp { value: counter.value(&answer) })
}

pub(super) async fn update_counter(
    api: &ClientApi,
    request: &RpbCounterUpdateReq,
) -> Result<RpbCounterUpdateResp, Refusal> {
    let id = request_id_or_new(request.request_id.as_ref())?;
    let counter = LegacyCounter::update(request, &api.defaults)?;
    let effective_props = effective_props(api, &counter.bucket).await?.ok_or(Refusal::NoDataType)?;
    let op = counter.op(&effective_props)?;
    let answer = api.update(id, &counter.key, op, None, counter.returns_value).await?;
    Ok(RpbCounterUpdateResp { value: counter.value(&answer) })
}

/// Returns `None` if the bucket type does not exist.
async fn effective_props(api: &ClientApi, bucket: &Bucket) -> Result<Option<EffectiveProps>, Refusal> {
    let props = api.props_of(&Owner::Bucket(bucket.clone())).await;
    Ok(props.map_err(|refused| Refusal::Other(refused.message))?.map(|props| props.effective_props))
}
