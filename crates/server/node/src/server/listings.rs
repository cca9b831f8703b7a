//! Relays listings between the core and the tasks that serve their clients.

use cartwheel_core::id::CallId;
use cartwheel_core::internal::Input;
use cartwheel_core::listing::{Listing, ListingError, ListingOp, ListingReply, ListingRequest, Part};
use tokio::sync::{mpsc, oneshot};

use super::Server;

#[derive(Debug)]
pub(crate) enum ListingCall {
    /// Starts a listing. The server first sends its ID, then its parts.
    Begin(Box<Listing>, oneshot::Sender<CallId>, PartSender),
    /// Requests the next part, once the caller has consumed the previous one.
    Next(CallId),
    Cancel(CallId),
}

/// The channel for a listing's parts, or for the error that ends it. It has room for one part, because the
/// next is only requested once the previous one has been consumed.
pub(crate) type PartSender = mpsc::Sender<Result<Part, ListingError>>;

impl Server {
    pub(super) fn on_listing_request(&mut self, request: ListingCall) {
        let (call, op) = match request {
            ListingCall::Begin(_, id_sender, _) if id_sender.is_closed() => return,
            ListingCall::Begin(listing, id_sender, parts) => {
                let call = self.next_call();
                self.listings.insert(call, parts);
                _ = id_sender.send(call);
                (call, ListingOp::Begin(listing))
            }
            ListingCall::Next(call) => (call, ListingOp::Next),
            ListingCall::Cancel(call) => {
                self.listings.remove(&call);
                (call, ListingOp::Cancel)
            }
        };
        self.input(Input::Coverage(ListingRequest { call, op }));
    }

    pub(super) fn on_listing_part(&mut self, ListingReply { call, result }: ListingReply) {
        let ends = result.as_ref().map_or(true, |part| part.is_last);
        let Some(parts) = self.listings.get(&call) else {
            return;
        };

        // A caller that has gone away has sent a `Cancel`. If it could not, the listing times out in the
        // core.
        let is_received = parts.try_send(result).is_ok();
        if ends || !is_received {
            self.listings.remove(&call);
        }
    }
}
