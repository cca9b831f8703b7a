use cartwheel_core::id::CallId;
use cartwheel_core::internal::Input;
use cartwheel_core::listing::{Listing, ListingError, ListingOp, ListingReply, ListingRequest, Part};
use tokio::sync::{mpsc, oneshot};

use super::Server;

#[derive(Debug)]
pub(crate) enum ListingCall {
    /// The server first sends the listing's id, then its parts.
    Begin(Box<Listing>, oneshot::Sender<CallId>, PartSender),
    /// A request for the next part, after the caller has taken the last one.
    Next(CallId),
    Cancel(CallId),
}

/// Sends the parts of a listing, or an error that ends it. The channel has room for one part: the next part is
/// requested only after the caller has taken the last one.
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
        let Some(parts) = self.listings.get(&call) else { return };
        // If the caller has gone away, it has sent a `Cancel`. If it could not, the core ends the listing after its
        // timeout.
        let is_received = parts.try_send(result).is_ok();
        if ends || !is_received {
            self.listings.remove(&call);
        }
    }
}
