//! Routing of each protocol buffers request to its handler.

use bytes::Bytes;
use cartwheel_riak::pb::message::{
    RpbGetBucketKeyPreflistReq, RpbGetBucketKeyPreflistResp, RpbGetServerInfoResp,
};
use cartwheel_riak::pb::{Refusal, Request, bucket_of, code, key_of};
use cartwheel_riak::props::Owner;
use cartwheel_riak::serve::pb as serve;

use super::outgoing::ResponseWriter;
use super::{RequestFailure, listings};
use crate::clients::api::ClientApi;
use crate::clients::connection::ClientConnection;
use crate::metrics::RIAK_VERSION;
use crate::security::{Access, Principal, Reauthorization};
use crate::server::NodeRequest;

/// Runs a request, after checking that `principal` is authorized to make it.
pub(super) async fn run(
    client: &ClientConnection,
    principal: &Principal,
    request: Request,
    out: &mut ResponseWriter<'_>,
) -> Result<(), RequestFailure> {
    let ClientConnection { api, origin, .. } = client;
    let access = Access::of_pb(&request);
    principal.authorize(&access)?;
    let reauthorization = || Reauthorization::new(&api.gate, origin, principal, access);

    match request {
        Request::Ping => out.send_bare(code::PING_RESP),
        Request::GetServerInfo => out.send(&server_info(api)).await?,
        Request::Get(request) => out.send(&serve::get(client, &request).await?).await?,
        Request::Put(request) => out.send(&serve::put(client, *request).await?).await?,
        Request::Del(request) => {
            serve::delete(client, &request).await?;
            out.send_bare(code::DEL_RESP);
        }
        Request::Preflist(request) => out.send(&preflist(api, &request).await?).await?,

        Request::ListBuckets(request) => listings::buckets(api, reauthorization(), &request, out).await?,
        Request::ListKeys(request) => listings::keys(api, reauthorization(), &request, out).await?,
        Request::Index(request) => listings::index(client, reauthorization(), &request, out).await?,
        Request::Coverage(_) => return Err(unsupported("a coverage plan")),

        Request::GetBucket(request) => {
            let bucket = bucket_of(request.bucket_type.as_deref(), &request.bucket);
            out.send(&serve::get_props(client, &Owner::Bucket(bucket)).await?)
                .await?;
        }
        Request::SetBucket(request) => {
            let bucket = bucket_of(request.bucket_type.as_deref(), &request.bucket);
            serve::set_props(client, &Owner::Bucket(bucket), &request.props).await?;
            out.send_bare(code::SET_BUCKET_RESP);
        }
        Request::ResetBucket(request) => {
            let bucket = bucket_of(request.bucket_type.as_deref(), &request.bucket);
            serve::reset_props(client, bucket).await?;
            out.send_bare(code::RESET_BUCKET_RESP);
        }
        Request::GetBucketType(request) => {
            out.send(&serve::get_props(client, &Owner::Type(request.bucket_type.to_vec())).await?)
                .await?;
        }
        Request::SetBucketType(request) => {
            serve::set_props(client, &Owner::Type(request.bucket_type.to_vec()), &request.props).await?;
            out.send_bare(code::SET_BUCKET_RESP);
        }

        Request::DtFetch(request) => out.send(&serve::fetch(client, &request).await?).await?,
        Request::DtUpdate(request) => out.send(&serve::update(client, *request).await?).await?,
        Request::CounterGet(request) => out.send(&serve::get_counter(client, &request).await?).await?,
        Request::CounterUpdate(request) => {
            out.send(&serve::update_counter(client, &request).await?).await?;
        }

        Request::MapRed(_) => return Err(unsupported("MapReduce")),
        // The session handles these messages, so they never get here.
        Request::GetClientId | Request::SetClientId(_) | Request::Auth(_) | Request::StartTls => {
            return Err(unsupported("this message at this point"));
        }
    }
    Ok(())
}

/// Returns a key's preference list, with fallbacks in place of suspected homes.
async fn preflist(
    api: &ClientApi,
    request: &RpbGetBucketKeyPreflistReq,
) -> Result<RpbGetBucketKeyPreflistResp, Refusal> {
    let key = key_of(request.bucket_type.as_deref(), &request.bucket, &request.key)?;
    let preflist = api
        .send_request(|answer| NodeRequest::PreferenceList(key, answer))
        .await;
    Ok(RpbGetBucketKeyPreflistResp {
        preflist: preflist.map_err(cartwheel_riak::serve::Unavailable::from)?,
    })
}

fn unsupported(what: &'static str) -> RequestFailure {
    Refusal::Unsupported(what).into()
}

fn server_info(api: &ClientApi) -> RpbGetServerInfoResp {
    RpbGetServerInfoResp {
        node: Some(Bytes::copy_from_slice(api.node.as_bytes())),
        server_version: Some(Bytes::from_static(RIAK_VERSION.as_bytes())),
    }
}
