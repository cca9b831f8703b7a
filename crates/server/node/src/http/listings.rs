//! Listings and index queries over HTTP. The response is either sent in one piece, or streamed while the
//! nodes are still searching.

use cartwheel_core::listing::ListingError;
use cartwheel_riak::serve::http::ListingCall;
use http::Response;

use super::RequestFailure;
use super::stream::{ApiResponse, CutOff, stream_chunks};
use crate::clients::connection::ClientConnection;
use crate::clients::listing::ListingParts;
use crate::security::Reauthorization;

impl ClientConnection {
    pub(super) async fn list(
        &self,
        mut call: ListingCall,
        reauthorization: Reauthorization,
    ) -> Result<ApiResponse, RequestFailure> {
        let parts = ListingParts::begin(
            &self.api,
            reauthorization,
            call.listing.clone(),
            call.filter.take(),
        );
        let failed = |error: ListingError| RequestFailure::from(call.failed(&error));
        let mut parts = parts.await.map_err(failed)?;
        if !call.is_streamed() {
            let all = parts
                .collect(&self.memory, failed, || ListingCall::too_long().into())
                .await?;
            call.is_partial = parts.is_partial;
            return Ok(call.whole(&all).into());
        }

        // A filter can leave parts empty, and a later one may still fail.
        let mut first = Vec::new();
        while first.is_empty()
            && let Some(part) = parts.next().await?
        {
            first = part.map_err(failed)?;
        }

        call.is_partial = parts.is_partial;
        let (head, opening) = call.begin_stream(&first)?.into_parts();
        let body = stream_chunks(|chunks| async move {
            for chunk in opening {
                chunks.send(chunk).await;
            }
            while let Some(part) = parts.next().await? {
                match call.chunk(part.as_deref()) {
                    Ok(Some(chunk)) => chunks.send(chunk).await,
                    Ok(None) => {}
                    Err(error) => {
                        chunks.send(error).await;
                        return Err(CutOff::Failed);
                    }
                }
            }

            call.is_partial = parts.is_partial;
            for chunk in call.last_chunks() {
                chunks.send(chunk).await;
            }
            Ok(())
        });
        Ok(ApiResponse::Streamed(Response::from_parts(head, body)))
    }
}
