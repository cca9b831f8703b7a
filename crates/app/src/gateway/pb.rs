//! The protocol buffers API of a simulated node. Listings are returned in a single message.

use bytes::{Bytes, BytesMut};
use cartwheel_core::listing::{Entry, Listing};
use cartwheel_riak::limits::{BODY_BYTES_MAX, HEADER_BYTES_MAX};
use cartwheel_riak::pb::message::{
    RpbGetServerInfoResp, RpbIndexBodyResp, RpbIndexResp, RpbListBucketsResp, RpbListKeysResp,
};
use cartwheel_riak::pb::{
    Index, Refusal, Request, bucket_of, code, frame, list_buckets, list_keys, listing_refusal,
};
use cartwheel_riak::props::Owner;
use cartwheel_riak::serve::{Node, Step, pb};

use super::node::{SimulatedNode, needs_stream};

pub async fn serve(node: &SimulatedNode, request: Bytes) -> Bytes {
    let mut out = BytesMut::new();
    if let Err(refusal) = respond(node, request, &mut out).await {
        if refusal != Refusal::TimedOut {
            node.note_refusal(|| refusal.to_string());
        }
        frame::put(&mut out, &refusal.message_with_code(refusal.closes()));
    }
    out.freeze()
}

async fn respond(node: &SimulatedNode, request: Bytes, out: &mut BytesMut) -> Result<(), Refusal> {
    let frame = frame::take(&mut request.into(), HEADER_BYTES_MAX + BODY_BYTES_MAX)?
        .ok_or(frame::FrameError::Empty)?;
    let bucket = |bucket_type: &Option<Bytes>, name: &Bytes| bucket_of(bucket_type.as_deref(), name);

    match Request::read(frame)? {
        Request::Ping => frame::put_bare(out, code::PING_RESP),
        Request::GetServerInfo => frame::put(out, &server_info(node.number)),
        Request::CounterGet(request) => frame::put(out, &pb::get_counter(node, &request).await?),
        Request::CounterUpdate(request) => frame::put(out, &pb::update_counter(node, &request).await?),
        Request::Get(request) => frame::put(out, &pb::get(node, &request).await?),
        Request::Put(request) => frame::put(out, &pb::put(node, *request).await?),
        Request::Del(request) => {
            pb::delete(node, &request).await?;
            frame::put_bare(out, code::DEL_RESP);
        }
        Request::DtFetch(request) => frame::put(out, &pb::fetch(node, &request).await?),
        Request::DtUpdate(request) => frame::put(out, &pb::update(node, *request).await?),
        Request::ListKeys(request) => {
            let response = RpbListKeysResp {
                keys: names(list(node, list_keys(&request)?).await?),
                done: Some(true),
            };
            frame::put(out, &response);
        }
        Request::ListBuckets(request) => {
            let entries = list(node, list_buckets(&request)?).await?;
            if !request.stream() && needs_stream(&entries) {
                return Err(pb::list_too_long());
            }
            let response = RpbListBucketsResp {
                buckets: names(entries),
                done: Some(true),
            };
            frame::put(out, &response);
        }
        Request::Index(request) => query(node, &Index::new(&request)?, out).await?,
        Request::GetBucket(request) => {
            let owner = Owner::Bucket(bucket(&request.bucket_type, &request.bucket));
            frame::put(out, &pb::get_props(node, &owner).await?);
        }
        Request::GetBucketType(request) => {
            let owner = Owner::Type(request.bucket_type.to_vec());
            frame::put(out, &pb::get_props(node, &owner).await?);
        }
        Request::SetBucket(request) => {
            let owner = Owner::Bucket(bucket(&request.bucket_type, &request.bucket));
            pb::set_props(node, &owner, &request.props).await?;
            frame::put_bare(out, code::SET_BUCKET_RESP);
        }
        Request::SetBucketType(request) => {
            pb::set_props(node, &Owner::Type(request.bucket_type.to_vec()), &request.props).await?;
            frame::put_bare(out, code::SET_BUCKET_RESP);
        }
        Request::ResetBucket(request) => {
            pb::reset_props(node, bucket(&request.bucket_type, &request.bucket)).await?;
            frame::put_bare(out, code::RESET_BUCKET_RESP);
        }
        _ => return Err(Refusal::Unsupported("this message in a simulation")),
    }
    Ok(())
}

pub fn server_info(node: u32) -> RpbGetServerInfoResp {
    RpbGetServerInfoResp {
        node: Some(format!("n{node}").into()),
        server_version: Some("3.2.3".into()),
    }
}

async fn list(node: &SimulatedNode, listing: Listing) -> Result<Vec<Entry>, Refusal> {
    node.list(listing.clone(), None)
        .await
        .map_err(|error| listing_refusal(&listing.query, &error))
}

fn names(entries: Vec<Entry>) -> Vec<Bytes> {
    entries.into_iter().map(|entry| entry.key).collect()
}

async fn query(node: &SimulatedNode, index: &Index, out: &mut BytesMut) -> Result<(), Refusal> {
    let entries = node.list(index.listing.clone(), index.term_filter()?).await;
    let entries = entries.map_err(|error| listing_refusal(&index.listing.query, &error))?;
    let continuation = index.continuation(entries.len(), entries.last());

    if !index.has_bodies {
        if !index.is_streamed && needs_stream(&entries) {
            return Err(pb::list_too_long());
        }
        let response = RpbIndexResp {
            continuation,
            done: index.is_streamed.then_some(true),
            ..index.found(&entries)
        };
        frame::put(out, &response);
        return Ok(());
    }

    let mut objects = Vec::new();
    for (key, op) in entries.iter().map(|entry| index.read(entry)) {
        let answer = Step::new(node.new_request_id(), &key, op, None)
            .without_sloppy_read()
            .run(node)
            .await?;
        objects.extend(Index::object(&key, &answer, node.defaults().context_format)?);
    }

    let response = RpbIndexBodyResp {
        objects,
        continuation,
        done: Some(true),
    };
    frame::put(out, &response);
    Ok(())
}
