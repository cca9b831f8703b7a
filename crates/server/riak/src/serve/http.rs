//! Serves objects, data types and properties over HTTP. Errors are returned as responses too.

mod listing;

use bytes::Bytes;
use cartwheel_core::bucket::Props;
use cartwheel_core::id::RequestId;
use cartwheel_core::membership::PlanError;
use cartwheel_core::{AdminOp, Answer, ClientError, ClientOp};
use http::HeaderName;

pub use self::listing::ListingCall;
use super::{Failure, Node, Reply, Step, read, read_for_delete, update};
use crate::http::{BucketProps, DataType, Delete, Get, PropsVerb, Put, Refusal, Response, Touch, refused};
use crate::props::Owner;
use crate::props::ignored::with_warning;

fn boxed_response(refusal: &Refusal) -> Box<Response> {
    Box::new(refused(refusal))
}

/// Renders the result of a get, and adds the number of homes that answered.
fn with_homes(
    result: Result<Reply, Failure>,
    render: impl FnOnce(&Result<Answer, ClientError>) -> Response,
) -> Response {
    let homes = result.as_ref().ok().map(|reply| u16::from(reply.homes));
    let mut response = render(&result.map(|reply| reply.answer).map_err(|failure| failure.error));
    if let Some(homes) = homes {
        response.headers_mut().insert(
            const { HeaderName::from_static("x-cartwheel-homes") },
            homes.into(),
        );
    }
    response
}

/// The result of one step of a write.
struct Outcome {
    result: Result<Answer, ClientError>,
    needs_mark: bool,
}

impl Outcome {
    fn of(result: Result<Answer, Failure>) -> Self {
        Self {
            needs_mark: result.as_ref().is_err_and(Failure::needs_mark),
            result: result.map_err(|failure| failure.error),
        }
    }

    /// Tells the client if its write has had no effect.
    fn mark(&self, mut response: Response) -> Response {
        if self.needs_mark {
            response
                .headers_mut()
                .insert("x-cartwheel-applied", http::HeaderValue::from_static("no"));
        }
        response
    }
}

pub async fn get(node: &impl Node, id: RequestId, get: &Get) -> Response {
    let result = read(node, Step::new(id, &get.key, get.op(), get.timeout), get.fill).await;
    with_homes(result, |result| get.render(result))
}

pub async fn put(node: &impl Node, id: RequestId, put: &Put, body: Bytes) -> Result<Response, Box<Response>> {
    let key = put.key(id).map_err(|refusal| boxed_response(&refusal))?;
    let op = match put.read_op() {
        Some(read) => {
            let read = Step::new(id, &key, read, put.timeout)
                .part_of_write()
                .without_sloppy_read();
            let found = Outcome::of(read.run(node).await);
            put.op_after(id, &key, body, &found.result)
                .map_err(|response| found.mark(*response))?
        }
        None => put.op(body),
    };

    let write = Step::new(id, &key, op, put.timeout)
        .after_attempts(put.attempt)
        .expiring_at(put.expires_at_us);
    let written = Outcome::of(write.run(node).await);
    Ok(written.mark(put.render(&key, &written.result)))
}

pub async fn delete(node: &impl Node, id: RequestId, delete: &Delete) -> Result<Response, Box<Response>> {
    let write = match delete.context() {
        Some(context) => delete.write_op(context.clone()),
        None => {
            let read = Step::new(id, &delete.key, delete.read_op(), delete.timeout).part_of_write();
            let read = if delete.is_conditional() {
                read.without_sloppy_read().run(node).await
            } else {
                read_for_delete(node, read).await
            };
            let read = Outcome::of(read);
            delete
                .write_op_after(id, &read.result)
                .map_err(|response| read.mark(*response))?
        }
    };

    let write = Step::new(id, &delete.key, write, delete.timeout);
    let written = Outcome::of(write.after_attempts(delete.attempt).run(node).await);
    Ok(written.mark(delete.render(&written.result)))
}

pub async fn touch(node: &impl Node, id: RequestId, touch: &Touch) -> Response {
    let renewed = Outcome::of(
        Step::new(id, &touch.key, touch.op(), touch.timeout)
            .run(node)
            .await,
    );
    renewed.mark(touch.render(&renewed.result))
}

/// Reads the bucket's properties first, because they determine the data type. Awaits `body` only for an
/// update that the bucket allows, and holds on to it until the update completes.
pub async fn data_type<B: AsRef<Bytes>>(
    node: &impl Node,
    id: RequestId,
    call: &DataType,
    body: impl Future<Output = Result<B, Refusal>>,
) -> Result<Response, Box<Response>> {
    let props = node.props(&Owner::Bucket(call.bucket())).await;
    let props = props.map_err(|why| Box::new(DataType::failed(&why)))?;
    let bucket_data_type = call.check_bucket(props.as_ref().map(|props| &props.effective_props))?;
    let Some(key) = call.key(id).map_err(|refusal| boxed_response(&refusal))? else {
        return Ok(call.not_found(&bucket_data_type));
    };

    let body = if call.is_change() {
        Some(body.await.map_err(|refusal| boxed_response(&refusal))?)
    } else {
        None
    };
    let mut op = call.op(
        &bucket_data_type,
        body.as_ref().map_or(&Bytes::new(), AsRef::as_ref),
    )?;
    if !call.is_change() {
        let result = read(node, Step::new(id, &key, op, call.timeout), call.fill).await;
        return Ok(with_homes(result, |result| {
            call.render(&bucket_data_type, &key, result)
        }));
    }

    if let Some(read) = call.read_op() {
        let read = Step::new(id, &key, read, call.timeout)
            .part_of_write()
            .without_sloppy_read();
        let found = Outcome::of(read.run(node).await);
        let condition = call.condition_after(id, &found.result);
        if let ClientOp::Update { options, .. } = &mut op {
            options.condition = Some(condition.map_err(|response| found.mark(*response))?);
        }
    }

    let op = super::after_attempts(op, id, call.attempt);
    let written = Outcome::of(update(node, id, &key, op, call.timeout, call.shows_value()).await);
    Ok(written.mark(call.render(&bucket_data_type, &key, &written.result)))
}

/// Shows, sets or resets properties. Awaits `new_props` only to set them.
pub async fn props(
    node: &impl Node,
    call: &BucketProps,
    new_props: impl Future<Output = Result<Props, Refusal>>,
) -> Result<Response, Refusal> {
    let owner = &call.owner;
    let result = match (call.verb, owner) {
        (PropsVerb::Show, _) => {
            return Ok(match node.props(owner).await {
                Ok(props) => call.render(props.as_ref()),
                Err(why) => call.failed(&why),
            });
        }
        (PropsVerb::Reset, Owner::Type(_)) => return Ok(call.render(None)),
        (PropsVerb::Reset, Owner::Bucket(bucket)) => {
            let op = AdminOp::ResetProps {
                bucket: bucket.clone(),
            };
            node.change_props(owner, op).await.map(|()| call.done())
        }
        (PropsVerb::Set, _) => {
            let props = new_props.await?;
            node.change_props(owner, owner.op_to_set(props.clone()))
                .await
                .map(|()| with_warning(call.done(), &props))
        }
    };

    Ok(result.unwrap_or_else(|error| match error.cause.as_deref() {
        Some(PlanError::Props(cause)) => call.refused(cause),
        Some(PlanError::Type(cause)) => call.type_refused(cause),
        _ => call.failed(&error.fallback),
    }))
}
