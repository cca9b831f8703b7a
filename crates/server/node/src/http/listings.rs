//! Listings and index queries over HTTP. The response is either sent in one piece, or streamed while the
//! nodes are still searching.

use cartwheel_core::listing::{Entry, ListingError};
use cartwheel_riak::http::{Index, ListRequest, Refusal, ResponseForm};
use cartwheel_riak::limits::UNSTREAMED_BYTES_MAX;
use cartwheel_riak::props::OwnerProps;

use super::RequestFailure;
use super::stream::{ApiResponse, ChunkSender, chunk_channel};
use crate::clients::api::ClientApi;
use crate::clients::listing::ListingParts;
use crate::runtime;
use crate::security::{Denial, Reauthorization};

impl ClientApi {
    pub(super) async fn list(
        &self,
        list: ListRequest,
        reauthorization: Reauthorization,
    ) -> Result<ApiResponse, RequestFailure> {
        if list.form == ResponseForm::Nothing {
            return Ok(list.nothing().into());
        }

        let props = match &list.props {
            Some(call) => {
                let props = self.props_of(&call.owner).await;
                props.map_err(|refused| call.failed(&refused.into()))?
            }
            None => None,
        };

        let failed = |error: ListingError| -> RequestFailure {
            list.refusal(&error)
                .unwrap_or_else(|| list.whole(list.error(&error)))
                .into()
        };
        let mut parts = ListingParts::begin(self, reauthorization, list.listing(), None)
            .await
            .map_err(failed)?;
        if list.form != ResponseForm::Stream {
            let all = parts.collect(failed, too_long).await?;
            return Ok(list.whole(list.all(props.as_ref(), all.iter())).into());
        }

        // Wait for the first part before responding, because the status cannot change once the response head
        // is sent.
        let first = parts.next().await?;
        if let Some(Err(error)) = &first
            && let Some(refused) = list.refusal(error)
        {
            return Ok(refused.into());
        }

        let (chunk_sender, body) = chunk_channel();
        let response = list.head().map(|()| body);
        chunk_sender
            .clone()
            .finish_after(send_list(list, props, parts, first, chunk_sender));
        Ok(ApiResponse::Streamed(response))
    }

    pub(super) async fn index(
        &self,
        index: Index,
        reauthorization: Reauthorization,
    ) -> Result<ApiResponse, RequestFailure> {
        let filter = index.term_filter()?;
        if index.is_head {
            return Ok(index.whole(&[]).into());
        }

        let failed = |error: ListingError| RequestFailure::from(index.failed(&error));
        let mut parts = ListingParts::begin(self, reauthorization, index.listing.clone(), filter)
            .await
            .map_err(failed)?;
        if !index.is_streamed {
            let all = parts.collect(failed, too_long).await?;
            return Ok(index.whole(&all).into());
        }

        // As in `list`, an error in the first part can still decide the status.
        let first = match parts.next().await? {
            Some(part) => part.map_err(failed)?,
            None => Vec::new(),
        };

        let boundary = boundary();
        let (chunk_sender, body) = chunk_channel();
        let response = index.head(&boundary).map(|()| body);
        chunk_sender
            .clone()
            .finish_after(send_index(index, boundary, parts, first, chunk_sender));
        Ok(ApiResponse::Streamed(response))
    }
}

fn too_long() -> RequestFailure {
    Refusal::ListTooLong {
        limit: UNSTREAMED_BYTES_MAX,
    }
    .into()
}

async fn send_list(
    list: ListRequest,
    props: Option<OwnerProps>,
    mut parts: ListingParts,
    first: Option<Result<Vec<Entry>, ListingError>>,
    chunk_sender: ChunkSender,
) -> Result<(), Denial> {
    if let Some(opening) = list.opening(props.as_ref()) {
        chunk_sender.send(opening).await;
    }

    let mut next = first;
    while let Some(part) = next {
        let chunk = match &part {
            Ok(entries) => list.names(entries.iter()),
            Err(error) => list.error(error),
        };
        chunk_sender.send(chunk).await;
        next = parts.next().await?;
    }
    Ok(())
}

/// Streams the results of an index query as a multipart body.
async fn send_index(
    index: Index,
    boundary: String,
    mut parts: ListingParts,
    first: Vec<Entry>,
    chunk_sender: ChunkSender,
) -> Result<(), Denial> {
    let mut count = 0;
    let mut last = None;
    let mut next = Some(Ok(first));
    while let Some(part) = next {
        match part {
            Ok(entries) if entries.is_empty() => {}
            Ok(entries) => {
                count += entries.len();
                chunk_sender.send(index.part(&boundary, entries.iter())).await;
                last = entries.into_iter().next_back();
            }
            Err(error) => {
                chunk_sender.send(index.error_part(&boundary, &error)).await;
                chunk_sender.send(index.end(&boundary)).await;
                return Ok(());
            }
        }
        next = parts.next().await?;
    }

    if let Some(continuation) = index.continuation(count, last.as_ref()) {
        chunk_sender
            .send(index.continuation_part(&boundary, &continuation))
            .await;
    }
    chunk_sender.send(index.end(&boundary)).await;
    Ok(())
}

/// Returns a random boundary, which nobody can guess and so will not occur in the data.
fn boundary() -> String {
    format!("{:032x}", u128::from_le_bytes(runtime::random()))
}
