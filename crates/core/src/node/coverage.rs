//! Passes the requests and messages of listings to the coordinator or to the replica's part.

use super::Machines;
use crate::boundary::Output;
use crate::coordinator::LocalScan;
use crate::coverage::{CoverageError, CoverageMessage, CoverageOp, CoverageReply, CoverageRequest, Query};
use crate::cx::Cx;
use crate::id::NodeId;

impl Machines {
    pub(super) fn on_coverage(&mut self, cx: &mut Cx, CoverageRequest { call, op }: CoverageRequest) {
        match op {
            CoverageOp::Begin(listing) => match self.check_listing(cx, &listing.query) {
                Ok(()) => self.listings.begin(cx, call, *listing),
                Err(error) => cx.out.push(Output::Coverage(CoverageReply { call, result: Err(error) })),
            },
            CoverageOp::Next => self.listings.next(cx, call),
            CoverageOp::Cancel => self.listings.cancel(cx, call),
        }
    }

    fn check_listing(&self, cx: &Cx, query: &Query) -> Result<(), CoverageError> {
        if !self.gossip.serves(cx.env) {
            Err(CoverageError::NotAMember)
        } else if !cx.env.cluster.has_type(query.bucket_type()) {
            Err(CoverageError::NoType)
        } else if cx.storage_has_room() {
            Ok(())
        } else {
            Err(CoverageError::Overloaded { limit: cx.env.config.storage_inflight_max })
        }
    }

    pub(super) fn on_coverage_message(&mut self, cx: &mut Cx, from: NodeId, message: CoverageMessage) {
        match message {
            CoverageMessage::Ask { op, n, scan } => {
                let takes_part = self.gossip.is_ready() && self.gossip.has_compared_with(cx, from);
                LocalScan::on_ask(cx, from, op, n, scan, takes_part);
            }
            CoverageMessage::Answer { op, result } => self.listings.on_page(cx, from, op, result),
        }
    }
}
