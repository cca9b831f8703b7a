use cartwheel_core::Input;
use cartwheel_core::coverage::{CoverageError, CoverageOp, CoverageReply, CoverageRequest, Listing, Part};
use cartwheel_core::id::CallId;
use tokio::sync::{mpsc, oneshot};

use super::Server;

#[derive(Debug)]
pub(crate) enum ListingRequest {
    /// The server first sends the listing's id, then its parts.
    Begin(Box<Listing>, oneshot::Sender<CallId>, PartSender),
    /// A request for the next part, after the caller has taken the last one.
    Next(CallId),
    Cancel(CallId),
}

/// Sends the parts of a listing, or an error that ends it. The channel has room for one part: the next part is
/// requested only after the caller has taken the last one.
pub(crate) type PartSender = mpsc::Sender<Result<Part, CoverageError>>;

impl Server {
    pub(super) fn on_listing_request(&mut self, request: ListingRequest) {
        let (call, op) = match request {
            ListingRequest::Begin(_, id_sender, _) if id_sender.is_closed() => return,
            ListingRequest::Begin(listing, id_sender, parts) => {
                let call = self.next_call();
                self.listings.insert(call, parts);
                _ = id_sender.send(call);
                (call, CoverageOp::Begin(listing))
            }
            ListingRequest::Next(call) => (call, CoverageOp::Next),
            ListingRequest::Cancel(call) => {
                self.listings.remove(&call);
                (call, CoverageOp::Cancel)
            }
        };
        self.input(Input::Coverage(CoverageRequest { call, op }));
    }

    pub(super) fn on_listing_part(&mut self, CoverageReply { call, result }: CoverageReply) {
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
