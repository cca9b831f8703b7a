//! Routes the requests and messages of listings, on both the coordinator and the replicas.
//! A *listing* (`Listing` in messages) queries all partitions for keys, buckets or index entries.

use super::Machines;
use crate::env::cx::Cx;
use crate::env::waiters::LocalScan;
use crate::io::boundary::output::Output;
use crate::machines::coordinator::GetCaller;
use crate::model::id::NodeId;
use crate::model::listing::{ListingError, ListingMessage, ListingOp, ListingReply, ListingRequest, Query};

impl Machines {
    pub(super) fn on_listing(&mut self, cx: &mut Cx, ListingRequest { call, op }: ListingRequest) {
        match op {
            ListingOp::Begin(listing) => match self.check_listing(cx, &listing.query) {
                Ok(()) => self.listings.begin(cx, call, *listing),
                Err(error) => cx.out.push(Output::Listing(ListingReply {
                    call,
                    result: Err(error),
                })),
            },
            ListingOp::Next => self.listings.next(cx, call),
            ListingOp::Cancel => self.listings.cancel(cx, call),
        }
    }

    /// Starts the gets of the keys on which the homes of a listing disagree.
    pub(super) fn start_gets_of_listings(&mut self, cx: &mut Cx) {
        for get in self.listings.gets.drain(..) {
            let expires_at = cx.time() + cx.env.config.request_timeout;
            self.gets
                .start(cx, GetCaller::Listing(get.check), get.key, get.needs, expires_at);
        }
    }

    fn check_listing(&self, cx: &Cx, query: &Query) -> Result<(), ListingError> {
        if !self.gossip.serves(cx.env, cx.startup) {
            Err(ListingError::NotAMember)
        } else if !cx.env.cluster.has_type(query.bucket_type()) {
            Err(ListingError::NoType)
        } else if cx.storage_has_room() {
            Ok(())
        } else {
            Err(ListingError::Overloaded {
                limit: cx.env.config.storage_inflight_max,
            })
        }
    }

    pub(super) fn on_listing_message(&mut self, cx: &mut Cx, from: NodeId, message: ListingMessage) {
        match message {
            ListingMessage::Ask { op, n, scan } => {
                // Comparing cluster states with `from` may reveal that this node's disk is out of date.
                let is_serving = cx.startup.is_serving()
                    && self.gossip.ensure_compared_with(cx, from)
                    && !cx.env.awaits_clocks(cx.now);
                LocalScan::on_ask(cx, from, op, n, scan, is_serving);
            }
            ListingMessage::Answer { op, result } => self.listings.on_page(cx, from, op, result),
        }
    }
}
