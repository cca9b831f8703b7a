//! Simulates clients that list all keys of a bucket, or all buckets. During the first phase of the run, listings start
//! at regular intervals. When the cluster has converged, everything is listed once more. `oracle/listing.rs` checks the
//! results.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cartwheel_core::id::CallId;
use cartwheel_core::listing::{Listing, ListingOp, ListingReply, ListingRequest, Part, Query, Span};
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
#[derive(Debug, Default)]
struct FinalRound {
    /// The numbers of the listings that have not succeeded yet.
    remaining: Vec<u64>,
    call: Option<CallId>,
    /// The names that the running listing has returned so far.
    names: BTreeSet<Bytes>,
    /// The node and the names of each successful listing, by its number.
    results: BTreeMap<u64, (u32, BTreeSet<Bytes>)>,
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
        let call = self.next_call();
        self.begin_listing(call, (number % nodes) as u32, number / nodes);
    }

    /// Does nothing if the node is down.
    fn begin_listing(&mut self, call: CallId, node: u32, number: u64) {
        self.listings.begun += 1;
        if self.processes[node as usize].node.is_none() {
            return;
        }
        let start = self.processes[node as usize].starts;
        self.listings.running.insert(call, (node, start));
        let listing = Listing { query: self.query(number), after: None, limit: None, timeout: None };
        let op = ListingOp::Begin(Box::new(listing));
        self.handle(node, Input::Coverage(ListingRequest { call, op }));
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

    pub(super) fn on_listing_reply(&mut self, reply: &ListingReply) {
        let Some((node, start)) = self.listings.running.get(&reply.call).copied() else { return };
        if let (Some(round), Ok(part)) = (&mut self.listings.final_round, &reply.result)
            && round.call == Some(reply.call)
        {
            round.names.extend(part.entries.iter().map(|entry| entry.key.clone()));
        }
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
            let names = std::mem::take(&mut round.names);
            if let Some(number) = round.remaining.pop_if(|_| reply.result.is_ok()) {
                round.results.insert(number, (node, names));
            }
        }
    }

    /// Does nothing if the node has restarted.
    pub(super) fn continue_listing(&mut self, node: u32, start: u32, call: CallId) {
        if self.processes[node as usize].starts == start {
            self.handle(node, Input::Coverage(ListingRequest { call, op: ListingOp::Next }));
        }
    }

    /// Starts the next listing of the final round, if none is running. It returns whether the final round is complete.
    pub(super) fn finish_listings(&mut self) -> bool {
        if self.scenario.listing.is_none() {
            return true;
        }
        let remaining = (0..self.queries()).collect();
        let round =
            self.listings.final_round.get_or_insert(FinalRound { remaining, ..FinalRound::default() });
        let (Some(number), None) = (round.remaining.last().copied(), round.call) else {
            return round.remaining.is_empty();
        };
        let nodes = self.serving_nodes();
        if let Some(node) = nodes.get(number as usize % nodes.len().max(1)) {
            // The node may reply at once, so the call must be known before.
            let call = self.next_call();
            self.listings.final_round.get_or_insert_default().call = Some(call);
            self.begin_listing(call, *node, number);
        }
        false
    }

    /// Returns the listings of keys of the final round, each beside what the final reads have found.
    pub(super) fn final_listings(&self) -> Vec<cartwheel_check::Listing> {
        let reads = &self.rest.final_reads;
        // A listing asks one home of each key. If nothing makes the homes agree, it may differ from a get.
        let is_comparable = reads.are_complete() && self.scenario.cluster.converges();
        let Some(round) = self.listings.final_round.as_ref().filter(|_| is_comparable) else {
            return Vec::new();
        };
        let (keys, buckets) = (self.clients.keys(), self.scenario.workload.buckets);
        let compare = |(number, (node, names)): (&u64, &(u32, BTreeSet<Bytes>))| {
            let of_bucket = (*number as usize..keys.len()).step_by(buckets as usize);
            let (found, deleted): (Vec<usize>, Vec<usize>) = of_bucket
                .filter(|key| self.clients.log.is_written(*key))
                .partition(|key| reads.found.contains(key));
            let bucket = keys[*number as usize].bucket();
            cartwheel_check::Listing {
                node: node + 1,
                listed: names.iter().map(|name| Key::new(bucket, name).to_string()).collect(),
                found: found.into_iter().map(|key| keys[key].to_string()).collect(),
                deleted: deleted.len() as u64,
            }
        };
        round.results.range(..u64::from(buckets)).map(compare).collect()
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
