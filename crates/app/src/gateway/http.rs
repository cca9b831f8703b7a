//! The HTTP API of a simulated node.

use bytes::Bytes;
use cartwheel_core::listing::{ENTRIES_PER_PAGE_MAX, Entry};
use cartwheel_riak::http::{Call, Refusal, Response, pong, refused, request_id};
use cartwheel_riak::limits::{HEADER_BYTES_MAX, HEADERS_MAX};
use cartwheel_riak::serve::http::ListingCall;
use cartwheel_riak::serve::{Node, http as serve};
use http::{Request, StatusCode};

use super::node::{SimulatedNode, needs_stream};

pub type Chunks = Vec<Bytes>;

pub async fn serve(node: &SimulatedNode, request: Request<Bytes>) -> Response {
    if request.headers().len() > HEADERS_MAX || head_bytes(&request) > HEADER_BYTES_MAX {
        return malformed(node, StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE);
    }

    let method = request.method().clone();
    let uri = request.uri().clone();
    let response = respond(node, request)
        .await
        .unwrap_or_else(|refusal| refused(&refusal));

    // These statuses result from the data or from faults, so they do not make a request invalid.
    let status = response.status();
    let outcomes = [
        StatusCode::NOT_MODIFIED,
        StatusCode::PRECONDITION_FAILED,
        StatusCode::SERVICE_UNAVAILABLE,
    ];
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
    let fields = request
        .headers()
        .iter()
        .map(|(name, value)| name.as_str().len() + ": \r\n".len() + value.len());
    let path = request.uri().path_and_query();
    path.map_or(0, |path| path.as_str().len()) + fields.sum::<usize>()
}

async fn respond(node: &SimulatedNode, request: Request<Bytes>) -> Result<Response, Refusal> {
    let (head, body) = request.into_parts();
    if body.len() > node.value_bytes_max() {
        return Err(Refusal::BodyTooLarge {
            limit: node.value_bytes_max(),
        });
    }

    let id = request_id(&head.headers)?.unwrap_or_else(|| node.new_request_id());
    let either = |result: Result<Response, Box<Response>>| result.unwrap_or_else(|response| *response);

    Ok(match Call::parse(&head, node.defaults())? {
        Call::Ping => pong(),
        Call::Resources(resources) => resources.render(),
        Call::Get(get) => serve::get(node, id, &get).await,
        Call::Put(put) => either(serve::put(node, id, &put, body).await),
        Call::Touch(touch) => serve::touch(node, id, &touch).await,
        Call::Delete(delete) => either(serve::delete(node, id, &delete).await),
        Call::DataType(call) => either(serve::data_type(node, id, &call, async { Ok(Box::new(body)) }).await),
        Call::Props(call) => serve::props(node, &call, async { call.props(&body) }).await?,
        Call::List(names) => either(list(node, ListingCall::of_names(node, names).await).await),
        Call::Index(index) => either(list(node, ListingCall::of_index(index, id.0)).await),
    })
}

async fn list(
    node: &SimulatedNode,
    call: Result<ListingCall, Box<Response>>,
) -> Result<Response, Box<Response>> {
    let mut call = call?;
    let listed = node.list(call.listing.clone(), call.filter.take()).await;
    call.is_partial = listed.is_partial;
    let entries = listed.entries.map_err(|error| call.failed(&error))?;

    if call.is_streamed() {
        stream(&mut call, &entries)
    } else if needs_stream(&entries) {
        Ok(ListingCall::too_long())
    } else {
        Ok(call.whole(&entries))
    }
}

/// Returns a response whose body is the whole stream, and that has its [`Chunks`] as an extension.
fn stream(call: &mut ListingCall, entries: &[Entry]) -> Result<Response, Box<Response>> {
    let mut parts = entries.chunks(ENTRIES_PER_PAGE_MAX);
    let (mut head, opening) = call.begin_stream(parts.next().unwrap_or_default())?.into_parts();
    let mut chunks = Chunks::from_iter(opening);
    for part in parts {
        // Nothing has been sent yet, so the error can still be the whole response.
        chunks.extend(call.chunk(Ok(part)).map_err(|_| call.whole(part))?);
    }
    chunks.extend(call.last_chunks());

    let body = chunks.concat().into();
    head.extensions.insert(chunks);
    Ok(Response::from_parts(head, body))
}
