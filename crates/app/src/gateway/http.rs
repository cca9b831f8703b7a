//! The HTTP API of a simulated node. Listings are returned in one piece.

use bytes::Bytes;
use cartwheel_riak::http::{Call, Refusal, Response, ResponseForm, pong, refused, request_id};
use cartwheel_riak::limits::{HEADER_BYTES_MAX, HEADERS_MAX, UNSTREAMED_BYTES_MAX};
use cartwheel_riak::serve::{Node, http as serve};
use http::{Request, StatusCode};

use super::node::{SimulatedNode, needs_stream};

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
    let too_long = Refusal::ListTooLong {
        limit: UNSTREAMED_BYTES_MAX,
    };

    Ok(match Call::parse(&head, node.defaults())? {
        Call::Ping => pong(),
        Call::Resources(resources) => resources.render(),
        Call::Get(get) => serve::get(node, id, &get).await,
        Call::Put(put) => either(serve::put(node, id, &put, body).await),
        Call::Delete(delete) => either(serve::delete(node, id, &delete).await),
        Call::DataType(call) => either(serve::data_type(node, id, &call, async { Ok(Box::new(body)) }).await),
        Call::Props(call) => {
            serve::props(node, &call, async { call.props(&body) }, |response, _| response).await?
        }
        Call::List(list) => match node.list(list.listing(), None).await {
            Ok(entries)
                if !matches!(list.form, ResponseForm::Stream | ResponseForm::Nothing)
                    && needs_stream(&entries) =>
            {
                return Err(too_long);
            }
            Ok(entries) => list.whole(list.all(None, entries.iter())),
            Err(error) => list
                .refusal(&error)
                .unwrap_or_else(|| list.whole(list.error(&error))),
        },
        Call::Index(index) => {
            let entries = node.list(index.listing.clone(), index.term_filter()?).await;
            if !index.is_streamed && !index.is_head && entries.as_deref().is_ok_and(needs_stream) {
                return Err(too_long);
            }
            match entries {
                Ok(entries) => index.whole(&entries),
                Err(error) => index.failed(&error),
            }
        }
    })
}
