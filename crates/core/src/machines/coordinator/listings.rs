//! The coordinator's side of listings of keys, buckets and index entries. [`crate::model::listing`] describes
//! their guarantees.
//!
//! No home knows which writes it has missed, so a listing reads a quorum, as a get does:
//!
//! 1. [`homes`] chooses a majority of the homes of each partition, and [`plan`] spreads them over few nodes.
//! 2. A [`stream`] reads the pages of each node, and the [`cover`] merges them.
//! 3. If one home has an entry that another lacks, the [`reader`] gets the key to see which is right. The
//!    [`findings`] then decide about the key's other entries.
//! 4. This module passes the entries to the caller, part by part.
//!
//! Pages are requested only while the caller waits for a part. So a caller that stops reading only costs
//! memory, about one page for each node, and one of the `LISTINGS_MAX` slots until it disconnects or times out.

mod cover;
mod findings;
mod homes;
mod plan;
mod reader;
mod scan;
mod stream;

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use bytes::Bytes;

use self::cover::Cover;
use self::homes::Homes;
use self::reader::{ListingGet, Reader};
use crate::env::cx::Cx;
use crate::env::deadlines::Timer;
use crate::env::invariants::{Inspection, ends};
use crate::env::waiters::LocalScan;
use crate::io::boundary::Answer;
use crate::io::boundary::event::Event;
use crate::io::boundary::output::Output;
use crate::io::storage::StorageError;
use crate::model::id::{CallId, NodeId, OpId};
use crate::model::listing::{
    ENTRIES_PER_PAGE_MAX, Entry, EntryPage, LISTINGS_MAX, Listing, ListingError, ListingReply,
    PAGE_BYTES_MAX, Part, Refusal, TIMEOUT,
};
use crate::model::time::Instant;

#[derive(Debug, Default)]
pub(crate) struct Listings {
    running: BTreeMap<CallId, ActiveListing>,
    /// The gets that the node has yet to start.
    pub gets: Vec<ListingGet>,
}

#[derive(Debug)]
struct ActiveListing {
    reader: Reader,
    /// The number of entries that the caller still wants.
    entries_left: usize,
    part: Vec<Entry>,
    part_bytes: usize,
    is_part_requested: bool,
    expires_at: Instant,
}

impl Listings {
    pub fn running(&self) -> usize {
        self.running.len()
    }

    pub fn begin(&mut self, cx: &mut Cx, call: CallId, request: Listing) {
        if self.running.len() >= LISTINGS_MAX as usize {
            reply(cx, call, Err(ListingError::Overloaded { limit: LISTINGS_MAX }));
            return;
        }
        let homes = Homes::of(cx, &request.query, request.pr);
        let cover = match Cover::new(cx, request.query, homes, request.after) {
            Ok(cover) => cover,
            Err(error) => return reply(cx, call, Err(error)),
        };

        let listing = ActiveListing {
            reader: Reader::new(cover),
            entries_left: request.limit.map_or(usize::MAX, |limit| limit as usize),
            part: Vec::new(),
            part_bytes: 0,
            is_part_requested: true,
            expires_at: cx.time() + request.timeout.unwrap_or(TIMEOUT),
        };
        cx.arm(listing.expires_at, Timer::Listing(call));
        self.running.insert(call, listing);
        self.advance(cx, call);
    }

    pub fn next(&mut self, cx: &mut Cx, call: CallId) {
        if let Some(listing) = self.running.get_mut(&call) {
            listing.is_part_requested = true;
            self.advance(cx, call);
        }
    }

    pub fn cancel(&mut self, cx: &mut Cx, call: CallId) {
        if let Some(mut listing) = self.running.remove(&call) {
            cx.disarm(listing.expires_at, Timer::Listing(call));
            listing.reader.close(cx);
        }
    }

    pub fn end(&mut self, cx: &mut Cx, call: CallId, error: ListingError) {
        if self.running.contains_key(&call) {
            self.cancel(cx, call);
            reply(cx, call, Err(error));
        }
    }

    /// Handles the result of a local scan. If this node is no longer a home of all the partitions, the scan
    /// fails, because it may lack records that were handed off and deleted.
    pub fn on_scanned(&mut self, cx: &mut Cx, scan: &LocalScan, found: Result<EntryPage, StorageError>) {
        let result = scan
            .check_partitions(cx)
            .and(found.map_err(|_| Refusal::StorageFailed));
        if scan.from == cx.me() {
            self.on_page(cx, scan.from, scan.op, result);
        } else {
            scan.reply(cx, result);
        }
    }

    pub fn on_page(&mut self, cx: &mut Cx, from: NodeId, op: OpId, result: Result<EntryPage, Refusal>) {
        if let Some((call, reader)) = self.waiting_for(op) {
            let result = reader.cover.on_page(cx, from, op, result);
            self.continue_after(cx, call, op, result);
        }
    }

    pub fn on_page_timeout(&mut self, cx: &mut Cx, op: OpId) {
        if let Some((call, reader)) = self.waiting_for(op) {
            let result = reader.cover.on_timeout(cx, op);
            self.continue_after(cx, call, op, result);
        }
    }

    pub fn on_in_transit(&mut self, cx: &mut Cx, op: OpId) {
        if let Some((_, reader)) = self.waiting_for(op) {
            reader.cover.on_in_transit(cx, op);
        }
    }

    /// Handles the result of the get for the check `op`, whose largest reply had `bytes`.
    pub fn on_read(&mut self, cx: &mut Cx, op: OpId, result: Result<Answer, ListingError>, bytes: u64) {
        if let Some((call, reader)) = self.waiting_for(op) {
            let result = result.map(|answer| reader.on_read(cx, op, answer, bytes));
            self.continue_after(cx, call, op, result);
        }
    }

    /// Handles the index terms that the store has found in the value of the check `op`.
    pub fn on_terms(&mut self, cx: &mut Cx, op: OpId, terms: &[Bytes]) {
        if let Some((call, reader)) = self.waiting_for(op) {
            reader.finish_check(cx, op, terms);
            self.advance(cx, call);
        }
    }

    fn waiting_for(&mut self, op: OpId) -> Option<(CallId, &mut Reader)> {
        let mut listings = self.running.iter_mut();
        listings.find_map(|(call, listing)| Some((*call, listing.reader.waiting_for(op)?)))
    }

    fn continue_after(&mut self, cx: &mut Cx, call: CallId, op: OpId, result: Result<(), ListingError>) {
        if let Err(error @ ListingError::Uncovered { partition }) = result
            && let Some(listing) = self.running.get_mut(&call)
            && !listing.reader.abandon_probe(cx, op, partition)
        {
            self.end(cx, call, error);
        } else {
            self.advance(cx, call);
        }
    }

    /// Sends the next part to the caller if it is complete, and otherwise requests what it lacks.
    fn advance(&mut self, cx: &mut Cx, call: CallId) {
        let Some(listing) = self
            .running
            .get_mut(&call)
            .filter(|listing| listing.is_part_requested)
        else {
            return;
        };
        if cx.time() >= listing.expires_at {
            self.end(cx, call, ListingError::Timeout);
            return;
        }

        while !listing.is_part_full() {
            let entry = match listing.reader.next(cx, listing.entries_left, &mut self.gets) {
                Ok(Some(entry)) => entry,
                Ok(None) => break,
                Err(error) => return self.end(cx, call, error),
            };
            listing.entries_left -= 1;
            listing.part_bytes += entry.bytes();
            listing.part.push(entry);
        }

        let cover = &listing.reader.cover;
        if let Some(partition) = cover.gap()
            && !cover.homes.allows_partial
        {
            return self.end(cx, call, ListingError::Uncovered { partition });
        }

        let is_last = listing.entries_left == 0 || listing.reader.is_done();
        if is_last || listing.is_part_full() {
            if cover.gap().is_some() {
                cx.event(Event::ListingPartial { call });
            }

            let entries = core::mem::take(&mut listing.part);
            listing.part_bytes = 0;
            listing.is_part_requested = false;
            if is_last {
                self.cancel(cx, call);
            }
            reply(cx, call, Ok(Part { entries, is_last }));
        }
    }

    pub fn contains(&self, call: CallId) -> bool {
        self.running.contains_key(&call)
    }

    pub fn check_invariants(&self, node: &Inspection) {
        assert!(
            self.running.len() <= LISTINGS_MAX as usize,
            "too many listings are running"
        );
        for (call, listing) in ends(&self.running) {
            assert!(
                node.has_timer(listing.expires_at, Timer::Listing(*call)),
                "a listing has no timer"
            );
            for stream in ends(&listing.reader.cover.streams) {
                let Some(page) = &stream.pending else { continue };
                assert!(
                    node.has_timer(page.timer_at, Timer::ListingPage(page.op)),
                    "a requested page of a listing has no timer"
                );
            }
        }
    }
}

impl ActiveListing {
    fn is_part_full(&self) -> bool {
        self.entries_left == 0 || self.part.len() >= ENTRIES_PER_PAGE_MAX || self.part_bytes >= PAGE_BYTES_MAX
    }
}

fn reply(cx: &mut Cx, call: CallId, result: Result<Part, ListingError>) {
    cx.out.push(Output::Listing(ListingReply { call, result }));
}
