//! The HTTP API of a simulated node. Listings are returned in one piece.

use bytes::Bytes;
use cartwheel_core::AdminOp;
use cartwheel_core::membership::PlanError;
use cartwheel_riak::ErrorCode;
use cartwheel_riak::http::{BucketProps, Call, PropsVerb, Refusal, Response, pong, refused, request_id};
use cartwheel_riak::limits::{HEADER_BYTES_MAX, HEADERS_MAX};
use cartwheel_riak::props::Owner;
use cartwheel_riak::serve::{Node, Unavailable, http as serve};
use http::{Request, StatusCode};

use super::node::SimulatedNode;

pub async fn serve(node: &SimulatedNode, request: Request<Bytes>) -> Response {
    if request.headers().len() > HEADERS_MAX || head_bytes(&request) > HEADER_BYTES_MAX {
        return malformed(node, StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE);
    }
    let method = request.method().clone();
    let uri = request.uri().clone();
    let response = respond(node, request).await.unwrap_or_else(|refusal| refused(&refusal));
    let status = response.status();
    let outcomes =
        [StatusCode::NOT_MODIFIED, StatusCode::PRECONDITION_FAILED, StatusCode::SERVICE_UNAVAILABLE];
    if !status.is_success() && !outcomes.contains(&status) {
        node.note_refusal(|| match String::from_utf8_lossy(response.body()).trim() {
            page if page.starts_with('<') || page.is_empty() => format!("{status}: {method} {}", uri.path()),
            text => format!("{status}: {text}"),
        });
    }
    response
}

/// Returns the response to a request that a node's HTTP server rejects before the API sees it.
pub fn malformed(node: &SimulatedNode, status: StatusCode) -> Response {
    node.note_refusal(|| status.to_string());
    let mut response = Response::default();
    *response.status_mut() = status;
    response
}

fn head_bytes(request: &Request<Bytes>) -> usize {
    let fields =
        request.headers().iter().map(|(name, value)| name.as_str().len() + ": \r\n".len() + value.len());
    request.uri().path_and_query().map_or(0, |path| path.as_str().len()) + fields.sum::<usize>()
}

async fn respond(node: &SimulatedNode, request: Request<Bytes>) -> Result<Response, Refusal> {
    let (head, body) = request.into_parts();
    if body.len() > node.value_bytes_max() {
        return Err(Refusal::BodyTooLarge { limit: node.value_bytes_max() });
    }
    let id = request_id(&head.headers)?.unwrap_or_else(|| node.new_request_id());
    let either = |result: Result<Response, Box<Response>>| result.unwrap_or_else(|response| *response);
    Ok(match Call::parse(&head, node.defaults())? {
        Call::Ping => pong(),
        Call::Resources(resources) => resources.render(),
        Call::Get(get) => serve::get(node, id, &get).await,
        Call::Put(put) => either(serve::put(node, id, &put, body).await),
        Call::Delete(delete) => either(serve::delete(node, id, &delete).await),
        Call::DataType(call) => either(serve::data_type(node, id, &call, async { Ok(Box::new(body)) }).await),
        Call::Props(call) => props(node, &call, &body).await?,
        Call::List(list) => match node.list(list.listing(), None).await {
            Ok(entries) => list.whole(list.all(None, entries.iter())),
            Err(error) => list.refusal(&error).unwrap_or_else(|| list.whole(list.error(&error))),
        },
        Call::Index(index) => {
            let entries = node.list(index.listing.clone(), index.term_filter()?).await;
            entries.map_or_else(|error| index.failed(&error), |entries| index.whole(&entries))
        }
    })
}

async fn props(node: &SimulatedNode, call: &BucketProps, body: &[u8]) -> Result<Response, Refusal> {
    let result = match (call.verb, &call.owner) {
        (PropsVerb::Show, owner) => {
            let props = node.props(owner).await;
            return Ok(props.map_or_else(|why| call.failed(&why), |props| call.render(props.as_ref())));
        }
        (PropsVerb::Reset, Owner::Type(_)) => return Ok(call.render(None)),
        (PropsVerb::Reset, Owner::Bucket(bucket)) => {
            node.change(&call.owner, AdminOp::ResetProps { bucket: bucket.clone() }).await
        }
        (PropsVerb::Set, owner) => node.set_props(owner, call.props(body)?).await,
    };
    Ok(match result {
        Ok(()) => call.done(),
        Err(PlanError::Props(error)) => call.refused(&error),
        Err(PlanError::Type(error)) => call.type_refused(&error),
        Err(error) => call.failed(&Unavailable {
            status: StatusCode::SERVICE_UNAVAILABLE,
            code: ErrorCode::from(&error),
            message: error.to_string(),
        }),
    })
}
