//! Listings and index queries over protocol buffers. The response is a stream of messages or, if the client
//! asks for it, a single one.

use bytes::Bytes;
use cartwheel_core::listing::{Entry, ListingError, Query};
use cartwheel_riak::pb::message::{
    CodedMessage, RpbIndexBodyResp, RpbIndexReq, RpbIndexResp, RpbListBucketsReq, RpbListBucketsResp,
    RpbListKeysReq, RpbListKeysResp,
};
use cartwheel_riak::pb::{Index, Refusal, list_buckets, list_keys, listing_refusal};
use cartwheel_riak::serve::Step;
use cartwheel_riak::serve::pb::list_too_long;

use super::RequestFailure;
use super::outgoing::ResponseWriter;
use crate::clients::api::{ClientApi, new_request_id};
use crate::clients::connection::ClientConnection;
use crate::clients::listing::ListingParts;
use crate::security::Reauthorization;

/// Sends the keys of a bucket as they are found.
pub(super) async fn keys(
    api: &ClientApi,
    reauthorization: Reauthorization,
    request: &RpbListKeysReq,
    out: &mut ResponseWriter<'_>,
) -> Result<(), RequestFailure> {
    let listing = list_keys(request)?;
    let query = listing.query.clone();
    let parts = ListingParts::begin(api, reauthorization, listing, None).await;
    let parts = parts.map_err(|error| listing_refusal(&query, &error))?;
    send_names(parts, &query, out, |keys, done| RpbListKeysResp { keys, done }).await
}

pub(super) async fn buckets(
    api: &ClientApi,
    reauthorization: Reauthorization,
    request: &RpbListBucketsReq,
    out: &mut ResponseWriter<'_>,
) -> Result<(), RequestFailure> {
    let listing = list_buckets(request)?;
    let query = listing.query.clone();
    let parts = ListingParts::begin(api, reauthorization, listing, None).await;
    let mut parts = parts.map_err(|error| listing_refusal(&query, &error))?;

    if request.stream == Some(true) {
        let message = |buckets, done| RpbListBucketsResp { buckets, done };
        return send_names(parts, &query, out, message).await;
    }

    let all = collect(&mut parts, &query).await?;
    let response = RpbListBucketsResp {
        buckets: names(all),
        done: None,
    };
    Ok(out.send(&response).await?)
}

/// Sends keys or buckets as they are found, using `message` to build each batch. The last message is marked
/// as done.
async fn send_names<M: CodedMessage>(
    mut parts: ListingParts,
    query: &Query,
    out: &mut ResponseWriter<'_>,
    message: fn(Vec<Bytes>, Option<bool>) -> M,
) -> Result<(), RequestFailure> {
    while let Some(part) = parts.next().await? {
        let entries = part.map_err(|error| listing_refusal(query, &error))?;
        if !entries.is_empty() {
            out.send(&message(names(entries), None)).await?;
        }
        flush_unless_interrupted(out).await?;
    }
    Ok(out.send(&message(Vec::new(), Some(true))).await?)
}

async fn collect(parts: &mut ListingParts, query: &Query) -> Result<Vec<Entry>, RequestFailure> {
    let failed = |error: ListingError| listing_refusal(query, &error).into();
    parts.collect(failed, || list_too_long().into()).await
}

/// Answers an index query. The response is streamed if the client asks for that, or for the objects.
pub(super) async fn index(
    client: &ClientConnection,
    reauthorization: Reauthorization,
    request: &RpbIndexReq,
    out: &mut ResponseWriter<'_>,
) -> Result<(), RequestFailure> {
    let index = Index::new(request)?;
    let filter = index.term_filter()?;
    let listing = index.listing.clone();
    let query = &index.listing.query;
    let parts = ListingParts::begin(&client.api, reauthorization, listing, filter).await;
    let mut parts = parts.map_err(|error| listing_refusal(query, &error))?;

    if index.is_streamed || index.has_bodies {
        return stream_index(client, &mut parts, &index, out).await;
    }

    let entries = collect(&mut parts, query).await?;
    let response = RpbIndexResp {
        continuation: index.continuation(entries.len(), entries.last()),
        ..index.found(&entries)
    };
    Ok(out.send(&response).await?)
}

async fn stream_index(
    client: &ClientConnection,
    parts: &mut ListingParts,
    index: &Index,
    out: &mut ResponseWriter<'_>,
) -> Result<(), RequestFailure> {
    let mut count = 0;
    let mut last = None;
    while let Some(part) = parts.next().await? {
        let entries = part.map_err(|error| listing_refusal(&index.listing.query, &error))?;
        count += entries.len();
        if let Some(entry) = entries.last() {
            last = Some(entry.clone());
        }
        if index.has_bodies {
            send_bodies(client, parts, index, &entries, out).await?;
        } else if !entries.is_empty() {
            out.send(&index.found(&entries)).await?;
        }
        flush_unless_interrupted(out).await?;
    }

    let continuation = index.continuation(count, last.as_ref());
    let done = Some(true);
    if index.has_bodies {
        let end = RpbIndexBodyResp {
            objects: Vec::new(),
            continuation,
            done,
        };
        out.send(&end).await?;
    } else {
        let end = RpbIndexResp {
            continuation,
            done,
            ..index.found(&[])
        };
        out.send(&end).await?;
    }
    Ok(())
}

/// Reads and sends the objects for these index entries, skipping those that have since been deleted. Sloppy
/// reads are disabled, because they cannot prove a deletion.
async fn send_bodies(
    client: &ClientConnection,
    parts: &mut ListingParts,
    index: &Index,
    entries: &[Entry],
    out: &mut ResponseWriter<'_>,
) -> Result<(), RequestFailure> {
    for entry in entries {
        parts.reauthorization.check()?;
        let (key, op) = index.read(entry);
        let answer = Step::new(new_request_id(), &key, op, None)
            .without_sloppy_read()
            .run(client)
            .await
            .map_err(Refusal::from)?;
        if let Some(object) = Index::object(&key, &answer, client.api.defaults.context_format)? {
            out.send(&RpbIndexBodyResp {
                objects: vec![object],
                ..RpbIndexBodyResp::default()
            })
            .await?;
        }
    }
    Ok(())
}

/// Flushes the buffered messages. Fails if the client has sent another request, which is not allowed during a
/// streamed response.
async fn flush_unless_interrupted(out: &mut ResponseWriter<'_>) -> Result<(), RequestFailure> {
    if out.has_new_request().await {
        Err(Refusal::Busy.into())
    } else {
        Ok(out.flush().await?)
    }
}

fn names(entries: Vec<Entry>) -> Vec<Bytes> {
    entries.into_iter().map(|entry| entry.key).collect()
}
