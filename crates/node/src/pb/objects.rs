use bytes::Bytes;
use cartwheel_core::id::RequestId;
use cartwheel_riak::pb::message::{
    RpbDelReq, RpbGetBucketKeyPreflistReq, RpbGetBucketKeyPreflistResp, RpbGetReq, RpbGetResp, RpbPutReq,
    RpbPutResp,
};
use cartwheel_riak::pb::{Delete, Get, Put, Refusal, key_of, request_id};

use crate::client_api::{ClientApi, new_request_id};
use crate::server::NodeRequest;

pub(super) async fn get(api: &ClientApi, request: &RpbGetReq) -> Result<RpbGetResp, Refusal> {
    let get = Get::new(request, &api.defaults)?;
    get.answer(&api.execute(new_request_id(), &get.key, get.op(), get.timeout).await?)
}

pub(super) async fn put(api: &ClientApi, request: RpbPutReq) -> Result<RpbPutResp, Refusal> {
    let id = request_id_or_new(request.request_id.as_ref())?;
    let put = Put::new(request, &api.defaults)?;
    let limit = api.bodies.body_bytes_max;
    if put.value_bytes() > limit {
        return Err(Refusal::ValueTooLarge { limit });
    }
    let key = put.key(id)?;
    put.answer(&key, &api.execute(id, &key, put.op(), put.timeout).await?)
}

pub(super) async fn delete(api: &ClientApi, request: &RpbDelReq) -> Result<(), Refusal> {
    let Some(delete) = Delete::new(request, &api.defaults)? else { return Ok(()) };
    let id = request_id_or_new(request.request_id.as_ref())?;
    let context = match &delete.context {
        Some(context) => Some(context.clone()),
        None => {
            let read = api.read_for_delete(id, &delete.key, delete.read_op(), delete.timeout).await?;
            Delete::context_from_read(&read)
        }
    };
    if let Some(context) = context {
        api.execute(id, &delete.key, delete.write_op(context), delete.timeout).await?;
    }
    Ok(())
}

/// Returns the homes of a key, with fallbacks instead of the suspected ones.
pub(super) async fn preflist(
    api: &ClientApi,
    request: &RpbGetBucketKeyPreflistReq,
) -> Result<RpbGetBucketKeyPreflistResp, Refusal> {
    let key = key_of(request.bucket_type.as_deref(), &request.bucket, &request.key)?;
    let preflist = api.send_request(|answer| NodeRequest::PreferenceList(key, answer)).await;
    Ok(RpbGetBucketKeyPreflistResp { preflist: preflist.map_err(|refused| Refusal::Other(refused.message))? })
}

/// A client that repeats a request must send the same id.
pub(super) fn request_id_or_new(field: Option<&Bytes>) -> Result<RequestId, Refusal> {
    Ok(request_id(field)?.unwrap_or_else(new_request_id))
}
