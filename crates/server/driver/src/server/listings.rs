//! Relays listings between the core and the tasks that serve their clients.

use cartwheel_core::Input;
use cartwheel_core::id::CallId;
use cartwheel_core::listing::{
    Entry, Listing, ListingError, ListingOp, ListingReply, ListingRequest, Part, Query,
};
use tokio::sync::{mpsc, oneshot};

use super::Server;
use crate::observer::Observer;

#[derive(Debug)]
pub enum ListingCall {
    /// Starts a listing. The server first sends its ID, then its parts.
    Begin(Box<Listing>, oneshot::Sender<CallId>, PartSender),
    /// Requests the next part, once the caller has consumed the previous one.
    Next(CallId),
    Cancel(CallId),
}

/// The channel for a listing's parts, or for the error that ends it. It has room for one part, because the
/// next is only requested once the previous one has been consumed.
pub type PartSender = mpsc::Sender<Result<ListingPart, ListingError>>;

#[derive(Debug)]
pub struct ListingPart {
    pub entries: Vec<Entry>,
    pub is_last: bool,
    /// Whether the listing has had to do without a majority of some partition's homes.
    pub is_partial: bool,
}

pub struct RunningListing {
    query: Query,
    parts: PartSender,
}

impl<O: Observer> Server<O> {
    pub(super) fn on_listing_request(&mut self, request: ListingCall) {
        let (call, op) = match request {
            ListingCall::Begin(_, id_sender, _) if id_sender.is_closed() => return,
            ListingCall::Begin(listing, id_sender, parts) => {
                let call = self.next_call();
                let query = listing.query.clone();
                self.listings.insert(call, RunningListing { query, parts });
                _ = id_sender.send(call);
                (call, ListingOp::Begin(listing))
            }
            ListingCall::Next(call) => (call, ListingOp::Next),
            ListingCall::Cancel(call) => {
                self.listings.remove(&call);
                (call, ListingOp::Cancel)
            }
        };
        self.input(Input::Listing(ListingRequest { call, op }));
    }

    /// `partial` is a listing that the core has just marked as such.
    pub(super) fn on_listing_part(
        &mut self,
        ListingReply { call, result }: ListingReply,
        partial: Option<CallId>,
    ) {
        let is_partial = partial == Some(call);
        let result = result.map(|Part { entries, is_last }| ListingPart {
            entries,
            is_last,
            is_partial,
        });
        let ends = result.as_ref().map_or(true, |part| part.is_last);
        let Some(RunningListing { query, parts }) = self.listings.get(&call) else {
            return;
        };
        if let Err(error @ (ListingError::Timeout | ListingError::Uncovered { .. })) = &result {
            self.observer.on_listing_failed(query, error);
        }

        // A caller that has gone away has sent a `Cancel`. If it could not, the listing times out in the
        // core.
        let is_received = parts.try_send(result).is_ok();
        if ends || !is_received {
            self.listings.remove(&call);
        }
    }
}
