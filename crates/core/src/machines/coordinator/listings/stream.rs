//! Reads some partitions from one node, page by page. Any page can be requested again, because the node keeps
//! no state for a listing.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::sync::Arc;

use super::plan::Assignment;
use crate::env::cx::Cx;
use crate::env::deadlines::Timer;
use crate::env::waiters::LocalScan;
use crate::io::message::envelope::Message;
use crate::model::id::{NodeId, OpId};
use crate::model::listing::{Entry, EntryPage, ListingMessage, Query, Scan};
use crate::model::ring::Partition;
use crate::model::time::Instant;

#[derive(Debug)]
pub(super) struct Stream {
    pub node: NodeId,
    pub partitions: Arc<[Partition]>,
    /// The entries that have not been merged yet.
    pub entries: VecDeque<Entry>,
    /// The next page starts after this entry.
    after: Option<Entry>,
    has_more: bool,
    pub pending: Option<PendingPage>,
}

#[derive(Debug)]
pub(super) struct PendingPage {
    pub op: OpId,
    scan: Box<Scan>,
    /// The node must be one of the first `n` homes of each partition.
    n: u8,
    pub waiting_since: Instant,
    pub timer_at: Instant,
    pub timeouts: u32,
    /// Whether the last request was refused, so that no page is on its way.
    pub is_refused: bool,
}

impl Stream {
    pub fn new(Assignment { node, partitions }: Assignment, after: Option<Entry>) -> Self {
        Self {
            node,
            partitions: partitions.into(),
            entries: VecDeque::new(),
            after,
            has_more: true,
            pending: None,
        }
    }

    /// Returns whether the next entry is unknown until another page has arrived.
    pub fn needs_page(&self) -> bool {
        self.has_more && self.entries.is_empty()
    }

    pub fn is_done(&self) -> bool {
        !self.has_more && self.entries.is_empty()
    }

    pub fn awaits(&self, op: OpId) -> bool {
        self.pending.as_ref().is_some_and(|page| page.op == op)
    }

    pub fn covers(&self, partition: Partition) -> bool {
        self.partitions.binary_search(&partition).is_ok()
    }

    /// Requests the next page, if the stream has run out of entries and there may be more.
    pub fn request_page(&mut self, cx: &mut Cx, query: &Query, n: u8, limit: u32) {
        if self.pending.is_some() || !self.needs_page() {
            return;
        }

        let scan = Scan::new(
            query.clone(),
            Arc::clone(&self.partitions),
            self.after.clone(),
            limit,
        );
        let page = self.pending.insert(PendingPage {
            op: cx.next_op(),
            scan: Box::new(scan),
            n,
            waiting_since: cx.time(),
            timer_at: cx.time(),
            timeouts: 0,
            is_refused: false,
        });
        page.restart_timer(cx);
        page.send(cx, self.node);
    }

    /// Returns whether `page` advances the cursor. Otherwise the same page would be requested forever.
    pub fn is_advanced_by(&self, page: &EntryPage) -> bool {
        page.next.is_none() || page.next > self.after
    }

    pub fn add_page(&mut self, cx: &mut Cx, page: EntryPage) {
        self.stop_waiting(cx);
        self.entries = page.entries.into();
        self.has_more = page.next.is_some();
        self.after = page.next;
    }

    pub fn stop_waiting(&mut self, cx: &mut Cx) {
        if let Some(page) = self.pending.take() {
            cx.disarm(page.timer_at, Timer::ListingPage(page.op));
        }
    }
}

impl PendingPage {
    pub fn restart_timer(&mut self, cx: &mut Cx) {
        cx.disarm(self.timer_at, Timer::ListingPage(self.op));
        self.waiting_since = cx.time();
        self.timer_at = cx.time() + cx.env.config.replica_timeout;
        cx.arm(self.timer_at, Timer::ListingPage(self.op));
    }

    pub fn send(&mut self, cx: &mut Cx, node: NodeId) {
        let Self { op, n, .. } = *self;
        let scan = self.scan.clone();

        // Without readings of the peers' clocks, this node cannot tell which values have expired.
        self.is_refused = node == cx.me() && cx.env.awaits_clocks(cx.now);
        if node != cx.me() {
            cx.send(node, Message::Listing(ListingMessage::Ask { op, n, scan }));
        } else if !self.is_refused {
            let partitions = Arc::clone(&scan.partitions);
            LocalScan {
                from: node,
                op,
                n,
                partitions,
            }
            .start(cx, scan);
        }
    }
}
