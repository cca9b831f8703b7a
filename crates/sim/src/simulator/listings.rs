//! Simulates clients that list all keys of a bucket, or all buckets. During the first phase of the run, listings start
//! at regular intervals. When the cluster has converged, everything is listed once more. `oracle/listing.rs` checks the
//! results.

use std::collections::BTreeMap;

use bytes::Bytes;
use cartwheel_core::coverage::{CoverageOp, CoverageReply, CoverageRequest, Listing, Part, Query, Span};
use cartwheel_core::id::CallId;
use cartwheel_core::{Input, Key};

use super::{Event, Simulator};
use crate::scenario::Counter;

/// The time that a client needs to process a part of a listing.
const PART_NS: u64 = 3_000_000;

#[derive(Debug, Default)]
pub(super) struct Listings {
    begun: u64,
    /// The running listings, each with its node and the number of its start.
    running: BTreeMap<CallId, (u32, u32)>,
    /// The listings after the convergence. `None`: the cluster has not converged yet.
    final_round: Option<FinalRound>,
}

/// The final round lists each bucket, and the buckets themselves, until each listing has succeeded once.
#[derive(Debug)]
struct FinalRound {
    /// The numbers of the listings that have not succeeded yet.
    remaining: Vec<u64>,
    call: Option<CallId>,
}

impl Simulator<'_> {
    /// Starts the next listing of the first phase, and schedules the one after it.
    pub(super) fn begin_regular_listing(&mut self) {
        let Some(spec) = self.scenario.listing else { return };
        if !self.is_fault_phase() {
            return;
        }
        self.schedule(spec.every.ns(), Event::BeginListing);
        let number = self.listings.begun;
        let nodes = u64::from(self.scenario.cluster.nodes);
        self.begin_listing((number % nodes) as u32, number / nodes);
    }

    /// Returns `None` if the node is down.
    fn begin_listing(&mut self, node: u32, number: u64) -> Option<CallId> {
        self.listings.begun += 1;
        self.processes[node as usize].node.as_ref()?;
        let call = self.next_call();
        let start = self.processes[node as usize].starts;
        self.listings.running.insert(call, (node, start));
        let listing = Listing { query: self.query(number), after: None, limit: None, timeout: None };
        let op = CoverageOp::Begin(Box::new(listing));
        self.handle(node, Input::Coverage(CoverageRequest { call, op }));
        Some(call)
    }

    /// Returns the query of a listing: the keys of each bucket in turn, then the buckets, and so on again.
    fn query(&self, number: u64) -> Query {
        let number = number % self.queries();
        if number == u64::from(self.scenario.workload.buckets) {
            return Query::Buckets { bucket_type: Bytes::from_static(Key::DEFAULT_TYPE) };
        }
        Query::Keys { bucket: self.bucket(number as u32), span: Span::default() }
    }

    fn queries(&self) -> u64 {
        u64::from(self.scenario.workload.buckets) + 1
    }

    pub(super) fn on_listing_reply(&mut self, reply: &CoverageReply) {
        let Some((node, start)) = self.listings.running.get(&reply.call).copied() else { return };
        match &reply.result {
            Ok(Part { is_last: false, .. }) => {
                self.schedule(PART_NS, Event::ContinueListing { node, start, call: reply.call });
                return;
            }
            Ok(_) => self.count(Counter::Listings),
            Err(_) => self.count(Counter::ListingsFailed),
        }
        self.listings.running.remove(&reply.call);
        if let Some(round) = self.listings.final_round.as_mut().filter(|round| round.call == Some(reply.call))
        {
            round.call = None;
            if reply.result.is_ok() {
                round.remaining.pop();
            }
        }
    }

    /// Does nothing if the node has restarted.
    pub(super) fn continue_listing(&mut self, node: u32, start: u32, call: CallId) {
        if self.processes[node as usize].starts == start {
            self.handle(node, Input::Coverage(CoverageRequest { call, op: CoverageOp::Next }));
        }
    }

    /// Starts the next listing of the final round, if none is running. It returns whether the final round is complete.
    pub(super) fn finish_listings(&mut self) -> bool {
        if self.scenario.listing.is_none() {
            return true;
        }
        let remaining = (0..self.queries()).collect();
        let round = self.listings.final_round.get_or_insert(FinalRound { remaining, call: None });
        let (Some(number), None) = (round.remaining.last().copied(), round.call) else {
            return round.remaining.is_empty();
        };
        let nodes = self.serving_nodes();
        if let Some(node) = nodes.get(number as usize % nodes.len().max(1)) {
            let call = self.begin_listing(*node, number);
            if let Some(round) = &mut self.listings.final_round {
                // The node may have replied with an error already.
                round.call = call.filter(|call| self.listings.running.contains_key(call));
            }
        }
        false
    }
}

/// Returns an index entry with the id of the write, so that the runs also use the indexes.
pub(super) fn indexer(value: &Bytes) -> Vec<(Bytes, Bytes)> {
    let Some(id) = value.first_chunk::<8>() else { return Vec::new() };
    vec![(Bytes::from_static(b"write"), Bytes::copy_from_slice(id))]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_indexed_by_their_write() {
        let entry = (Bytes::from_static(b"write"), Bytes::from_static(b"12345678"));
        assert_eq!(indexer(&Bytes::from_static(b"12345678 and more")), [entry]);
        assert_eq!(indexer(&Bytes::from_static(b"short")), []);
    }
}
