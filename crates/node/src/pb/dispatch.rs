use bytes::Bytes;
use cartwheel_riak::pb::message::RpbGetServerInfoResp;
use cartwheel_riak::pb::{Refusal, Request, bucket_of, code};
use cartwheel_riak::props::Owner;

use super::outgoing::ResponseWriter;
use super::{RequestFailure, datatypes, listings, objects, props};
use crate::client_api::ClientApi;
use crate::metrics::RIAK_VERSION;
use crate::security::{Access, Origin, Principal, Reauthorization};

/// Checks first that `principal` may make this request.
pub(super) async fn run(
    api: &ClientApi,
    (principal, origin): (&Principal, &Origin),
    request: Request,
    out: &mut ResponseWriter<'_>,
) -> Result<(), RequestFailure> {
    let access = Access::of_pb(&request);
    principal.authorize(&access)?;
    let reauthorization = || Reauthorization::new(&api.gate, origin, principal, access);
    match request {
        Request::Ping => out.send_bare(code::PING_RESP),
        Request::GetServerInfo => out.send(&server_info(api)).await?,
        Request::Get(request) => out.send(&objects::get(api, &request).await?).await?,
        Request::Put(request) => out.send(&objects::put(api, *request).await?).await?,
        Request::Del(request) => {
            objects::delete(api, &request).await?;
            out.send_bare(code::DEL_RESP);
        }
        Request::Preflist(request) => out.send(&objects::preflist(api, &request).await?).await?,
        Request::ListBuckets(request) => listings::buckets(api, reauthorization(), &request, out).await?,
        Request::ListKeys(request) => listings::keys(api, reauthorization(), &request, out).await?,
        Request::Index(request) => listings::index(api, reauthorization(), &request, out).await?,
        Request::Coverage(_) => return Err(unsupported("a coverage plan")),
        Request::GetBucket(request) => {
            let bucket = bucket_of(request.bucket_type.as_deref(), &request.bucket);
            out.send(&props::get(api, Owner::Bucket(bucket)).await?).await?;
        }
        Request::SetBucket(request) => {
            let bucket = bucket_of(request.bucket_type.as_deref(), &request.bucket);
            props::set(api, Owner::Bucket(bucket), &request.props).await?;
            out.send_bare(code::SET_BUCKET_RESP);
        }
        Request::ResetBucket(request) => {
            let bucket = bucket_of(request.bucket_type.as_deref(), &request.bucket);
            props::reset(api, bucket).await?;
            out.send_bare(code::RESET_BUCKET_RESP);
        }
        Request::GetBucketType(request) => {
            out.send(&props::get(api, Owner::Type(request.bucket_type.to_vec())).await?).await?;
        }
        Request::SetBucketType(request) => {
            props::set(api, Owner::Type(request.bucket_type.to_vec()), &request.props).await?;
            out.send_bare(code::SET_BUCKET_RESP);
        }
        Request::DtFetch(request) => out.send(&datatypes::fetch(api, &request).await?).await?,
        Request::DtUpdate(request) => out.send(&datatypes::update(api, *request).await?).await?,
        Request::CounterGet(request) => out.send(&datatypes::get_counter(api, &request).await?).await?,
        Request::CounterUpdate(request) => {
            out.send(&datatypes::update_counter(api, &request).await?).await?;
        }
        Request::MapRed(_) => return Err(unsupported("MapReduce")),
        // The session handles these messages, so they never get here.
        Request::GetClientId | Request::SetClientId(_) | Request::Auth(_) | Request::StartTls => {
            return Err(unsupported("this message at this point"));
        }
    }
    Ok(())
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
