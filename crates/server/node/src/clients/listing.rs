//! A listing as a stream of parts, which are fetched on demand. Dropping the stream cancels the listing.

use cartwheel_core::id::CallId;
use cartwheel_core::listing::{Entry, Listing, ListingError};
use cartwheel_riak::TermFilter;
use cartwheel_riak::limits::UNSTREAMED_BYTES_MAX;
use tokio::sync::{mpsc, oneshot};

use crate::clients::admission::ResponseMemory;
use crate::clients::api::ClientApi;
use crate::clients::memory::NoMemory;
use crate::metrics::ListingMetrics;
use crate::security::{Denial, Reauthorization};
use crate::server::{ListingCall, ListingPart, NodeRequest};

/// A collected name exists in its part, as text and in the response.
const ENTRY_COPIES: usize = 3;
/// The memory of an entry besides its names, in the growing list and in the response's own.
const ENTRY_BYTES: usize = 3 * size_of::<Entry>();

pub(crate) struct ListingParts {
    /// Aborts the listing if its user loses the permission.
    pub reauthorization: Reauthorization,
    /// Whether the parts so far lack a majority of some partition's homes.
    pub is_partial: bool,
    node_requests: mpsc::Sender<NodeRequest>,
    part_receiver: mpsc::Receiver<Result<ListingPart, ListingError>>,
    call: CallId,
    metrics: ListingMetrics,
    filter: Option<TermFilter>,
    entries_left: usize,
    /// Whether the caller has consumed a part and the next one has not been requested yet.
    must_request_next: bool,
    has_ended: bool,
}

impl ListingParts {
    /// Starts `listing`. Only entries that match `filter` are returned and count towards its limit. Fails
    /// with `NotAMember` if the node is stopping.
    pub async fn begin(
        api: &ClientApi,
        reauthorization: Reauthorization,
        mut listing: Listing,
        filter: Option<TermFilter>,
    ) -> Result<Self, ListingError> {
        let metrics = api.metrics.listing();
        let entries_left = listing.limit.map_or(usize::MAX, |limit| limit as usize);
        if filter.is_some() {
            // The node cannot know how many entries it has to read to find enough matches.
            listing.limit = None;
        }

        let node_requests = api.node_requests.clone();
        let (sender, part_receiver) = mpsc::channel(1);
        let (id_sender, id_receiver) = oneshot::channel();
        let request = ListingCall::Begin(Box::new(listing), id_sender, sender);
        node_requests
            .send(NodeRequest::List(request))
            .await
            .map_err(|_| ListingError::NotAMember)?;
        let call = id_receiver.await.map_err(|_| ListingError::NotAMember)?;

        Ok(Self {
            reauthorization,
            is_partial: false,
            node_requests,
            part_receiver,
            call,
            metrics,
            filter,
            entries_left,
            must_request_next: false,
            has_ended: false,
        })
    }

    /// Returns the next part, which may be empty, or `None` after the last part or an error. Fails if the
    /// user has lost the permission.
    pub async fn next(&mut self) -> Result<Option<Result<Vec<Entry>, ListingError>>, Denial> {
        if self.has_ended || self.entries_left == 0 {
            return Ok(None);
        }

        if self.must_request_next {
            self.must_request_next = false;
            let next = NodeRequest::List(ListingCall::Next(self.call));
            // If this fails, the node is stopping, and `part_receiver` is closed.
            _ = self.node_requests.send(next).await;
        }
        let part = self
            .part_receiver
            .recv()
            .await
            .unwrap_or(Err(ListingError::NotAMember));
        self.reauthorization.check()?;

        self.is_partial |= part.as_ref().is_ok_and(|part| part.is_partial);
        self.has_ended = part.as_ref().map_or(true, |part| part.is_last);
        self.must_request_next = !self.has_ended;
        if self.has_ended {
            self.metrics.finish(part.as_ref().err());
        }

        // The core does not know the limit of a filtered listing, so it can be reached before the last part.
        let entries = part.map(|part| self.select(part.entries));
        if self.entries_left == 0 && !self.has_ended {
            self.metrics.finish(None);
        }
        Ok(Some(entries))
    }

    fn select(&mut self, mut entries: Vec<Entry>) -> Vec<Entry> {
        if let Some(filter) = &self.filter {
            entries.retain(|entry| filter.admits(entry));
        }
        entries.truncate(self.entries_left);
        self.entries_left -= entries.len();
        entries
    }

    /// Collects all entries for a response that is not streamed. `failed` and `too_long` construct the
    /// errors.
    pub async fn collect<E: From<Denial> + From<NoMemory>>(
        &mut self,
        memory: &ResponseMemory,
        failed: impl Fn(ListingError) -> E,
        too_long: impl FnOnce() -> E,
    ) -> Result<Vec<Entry>, E> {
        let mut all = Vec::new();
        let mut bytes = 0;
        while let Some(part) = self.next().await? {
            let entries = part.map_err(&failed)?;
            bytes += entries.iter().map(Entry::bytes).sum::<usize>();
            if bytes > UNSTREAMED_BYTES_MAX {
                return Err(too_long());
            }
            let count = all.len() + entries.len();
            memory.grow(ENTRY_COPIES * bytes + ENTRY_BYTES * count).await?;
            all.extend(entries);
        }
        Ok(all)
    }
}

impl Drop for ListingParts {
    fn drop(&mut self) {
        if !self.has_ended {
            // If the channel is full, the listing times out in the core instead.
            let cancel = NodeRequest::List(ListingCall::Cancel(self.call));
            _ = self.node_requests.try_send(cancel);
        }
    }
}
