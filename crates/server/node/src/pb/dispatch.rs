//! Runs the protocol buffers requests of an admitted client.

use cartwheel_core::listing::ListingError;
use cartwheel_riak::pb::message::RpbGetBucketKeyPreflistResp;
use cartwheel_riak::pb::{Refusal, Request};
use cartwheel_riak::serve::Unavailable;
use cartwheel_riak::serve::pb::{Connection, Dispatched, ListingCall, dispatch, list_too_long};

use super::RequestFailure;
use super::outgoing::ResponseWriter;
use crate::clients::audit::AuditLine;
use crate::clients::connection::ClientConnection;
use crate::clients::listing::ListingParts;
use crate::security::{Access, Principal, Reauthorization};
use crate::server::preference_list::preference_list_of;

/// Runs a request, after checking that `principal` is authorized to make it.
pub(super) async fn run(
    client: &ClientConnection,
    connection: &mut Connection,
    principal: &Principal,
    request: Request,
    out: &mut ResponseWriter<'_>,
) -> Result<(), RequestFailure> {
    let ClientConnection { api, origin, .. } = client;
    let access = Access::of_pb(&request);
    principal.authorize(&access)?;
    if connection.answer(&request, &mut out.buffer)? {
        return Ok(());
    }

    let audit = |action| AuditLine::new(principal, origin, action, &access.scope);
    let stated = |props| serde_json::Value::from(cartwheel_riak::props::from_message(props)).to_string();
    match &request {
        Request::SetBucket(set) => audit("props/set").with_details(stated(&set.props)).log(),
        Request::SetBucketType(set) => audit("props/set").with_details(stated(&set.props)).log(),
        Request::ResetBucket(_) => audit("props/reset").log(),
        Request::ListKeys(_) | Request::ListBuckets(_) => api.bulk_actions.log(&audit("list")),
        _ => {}
    }

    match dispatch(client, request, &mut out.buffer).await? {
        Dispatched::Done => Ok(()),
        Dispatched::Listing(mut call) => {
            let reauthorization = Reauthorization::new(&api.gate, origin, principal, access);
            list(client, reauthorization, &mut call, out).await
        }
        Dispatched::PreferenceList(key) => {
            let asked = api.ask(move |state| preference_list_of(state, &key));
            let preflist = asked
                .await
                .map_err(|error| Refusal::from(Unavailable::from(error)))?;
            Ok(out.send(&RpbGetBucketKeyPreflistResp { preflist }).await?)
        }
    }
}

async fn list(
    client: &ClientConnection,
    reauthorization: Reauthorization,
    call: &mut ListingCall,
    out: &mut ResponseWriter<'_>,
) -> Result<(), RequestFailure> {
    let parts = ListingParts::begin(
        &client.api,
        reauthorization,
        call.listing.clone(),
        call.filter.take(),
    );
    let mut parts = parts.await.map_err(|error| call.failed(&error))?;
    if !call.is_streamed() {
        let failed = |error: ListingError| RequestFailure::from(call.failed(&error));
        let entries = parts
            .collect(&client.memory, failed, || list_too_long().into())
            .await?;
        call.is_partial = parts.is_partial;
        call.put_whole(&entries, &mut out.buffer);
        return Ok(());
    }

    while let Some(part) = parts.next().await? {
        let entries = part.map_err(|error| call.failed(&error))?;
        call.is_partial = parts.is_partial;
        for batch in call.batches(&entries) {
            parts.reauthorization.check()?;
            call.put_batch(client, batch, &mut out.buffer).await?;
            out.write_if_full().await?;
        }

        // A client may not send another request during a streamed response.
        if out.has_new_request().await {
            return Err(Refusal::Busy.into());
        }
        out.flush().await?;
    }
    call.put_end(&mut out.buffer);
    Ok(())
}
