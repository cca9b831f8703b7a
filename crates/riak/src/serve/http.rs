//! Serves objects and data types over HTTP. An error is a response too.

use bytes::Bytes;
use cartwheel_core::ClientOp;
use cartwheel_core::id::RequestId;
use cartwheel_core::version::Context;

use super::{Node, read_for_delete, update};
use crate::http::{DataType, Delete, Get, Put, Refusal, Response, refused};
use crate::props::Owner;

fn boxed(refusal: &Refusal) -> Box<Response> {
    Box::new(refused(refusal))
}

pub async fn get(node: &impl Node, id: RequestId, get: &Get) -> Response {
    get.render(&node.submit(id, &get.key, get.op(), get.timeout).await)
}

pub async fn put(node: &impl Node, id: RequestId, put: &Put, body: Bytes) -> Result<Response, Box<Response>> {
    let key = put.key(id).map_err(|refusal| boxed(&refusal))?;
    let mut op = put.op(body);
    if let Some(read) = put.read_op() {
        let found = node.submit(id, &key, read, put.timeout).await;
        if let Some(response) = put.check_preconditions(id, &found) {
            return Ok(response);
        }
        // The conditions hold because of the tombstones that were read, so these must not stay as siblings of the value.
        if let (Ok(found), ClientOp::Put { context, .. }) = (&found, &mut op)
            && !found.siblings.is_found()
            && *context == Context::default()
        {
            *context = found.context();
        }
    }
    Ok(put.render(&key, &node.submit(id, &key, op, put.timeout).await))
}

pub async fn delete(node: &impl Node, id: RequestId, delete: &Delete) -> Result<Response, Box<Response>> {
    let context = match delete.context() {
        Some(context) => context.clone(),
        None => {
            let (key, read, timeout) = (&delete.key, delete.read_op(), delete.timeout);
            let read = match delete.is_conditional() {
                true => node.submit(id, key, read, timeout).await,
                false => read_for_delete(node, id, key, read, timeout).await,
            };
            delete.context_from_read(id, &read)?
        }
    };
    Ok(delete.render(&node.submit(id, &delete.key, delete.write_op(context), delete.timeout).await))
}

/// The data type of a value depends on the bucket, so this first reads the properties of the bucket. It awaits `body` only for a
/// change that the bucket allows, and keeps its result until the change is done.
pub async fn data_type<B: AsRef<Bytes>>(
    node: &impl Node,
    id: RequestId,
    call: &DataType,
    body: impl Future<Output = Result<B, Refusal>>,
) -> Result<Response, Box<Response>> {
    let props = node.props(&Owner::Bucket(call.bucket())).await;
    let props = props.map_err(|why| Box::new(DataType::failed(why.status, &why.message)))?;
    let admitted = call.check_bucket(props.as_ref().map(|props| &props.effective_props))?;
    let Some(key) = call.key(id).map_err(|refusal| boxed(&refusal))? else {
        return Ok(call.not_found(&admitted));
    };
    let body = if call.is_change() { Some(body.await.map_err(|refusal| boxed(&refusal))?) } else { None };
    let op = call.op(&admitted, body.as_ref().map_or(&Bytes::new(), AsRef::as_ref))?;
    if let Some(read) = call.read_op()
        && let Some(response) = call.check_preconditions(id, &node.submit(id, &key, read, call.timeout).await)
    {
        return Ok(response);
    }
    let result = update(node, id, &key, op, call.timeout, call.shows_value()).await;
    Ok(call.render(&admitted, &key, &result))
}
