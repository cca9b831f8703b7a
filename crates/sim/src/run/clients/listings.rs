//! Simulated clients that list the keys of a bucket, its index, or all buckets. During the fault phase, listings start
//! at regular intervals. Once the cluster has converged, everything is listed one last time.
//! `oracles/requests/listing.rs` checks the results.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cartwheel_core::id::CallId;
use cartwheel_core::listing::{Entry, Listing, ListingOp, ListingReply, ListingRequest, Part, Query, Span};
use cartwheel_core::{Key, Quorum};

use crate::run::ending::final_reads::FinalReads;
use crate::run::observers::meter::Meter;
use crate::run::operator::settings::bucket_of;
use crate::scenario::counter::Counter;
use crate::scenario::file::ScenarioFile;
use crate::util::index::{KeyIndex, NodeIndex};
use crate::workload::Clients;
use crate::workload::entries::PREFIX;
use crate::world::disk::INDEX;
use crate::world::event_queue::{Event, EventQueue};
use crate::world::nodes::Nodes;

/// How long a client takes to process one part of a listing.
const PART_NS: u64 = 3_000_000;

#[derive(Debug, Default)]
pub(crate) struct Listings {
    begun: u64,
    /// An entry of the latest result, from which a later listing continues.
    cursor: Option<Entry>,
    /// The listings in progress, each with its node and that node's start count.
    running: BTreeMap<CallId, (NodeIndex, u32)>,
    /// The listings in progress that their nodes have marked as partial, also those of an application.
    pub partial: BTreeSet<CallId>,
    /// The listings after convergence, or `None` until the cluster has converged.
    final_round: Option<FinalRound>,
}

/// The final round, which lists each bucket and the buckets themselves, retrying each listing until it
/// succeeds.
#[derive(Debug, Default)]
struct FinalRound {
    /// The numbers of the listings that have not succeeded yet.
    remaining: Vec<u64>,
    /// The running listing, which is the last of `remaining`.
    call: Option<CallId>,
    /// The names that the running listing has returned so far.
    names: BTreeSet<Bytes>,
    /// The node and the names of each successful listing, by its number.
    results: BTreeMap<u64, (NodeIndex, BTreeSet<Bytes>)>,
}

impl FinalRound {
    fn on_reply(&mut self, node: NodeIndex, reply: &ListingReply) {
        if self.call != Some(reply.call) {
            return;
        }
        if let Ok(part) = &reply.result {
            self.names
                .extend(part.entries.iter().map(|entry| entry.key.clone()));
            if !part.is_last {
                return;
            }
        }

        self.call = None;
        let names = std::mem::take(&mut self.names);
        if reply.result.is_err() {
            // The listing stays in `remaining`, and is retried.
            return;
        }
        if let Some(number) = self.remaining.pop() {
            self.results.insert(number, (node, names));
        }
    }
}

impl Listings {
    pub fn begun(&self) -> u64 {
        self.begun
    }

    /// Registers a listing and returns its request, or `None` if the node is down.
    pub fn begin(
        &mut self,
        nodes: &Nodes,
        call: CallId,
        node: NodeIndex,
        query: Query,
        pr: Option<Quorum>,
    ) -> Option<ListingRequest> {
        self.begun += 1;
        nodes[node].node.as_ref()?;
        self.running.insert(call, (node, nodes[node].starts));

        let mut listing = Listing {
            query,
            after: None,
            limit: None,
            timeout: None,
            pr,
        };
        // Two listings in five ask for a page. The final ones are compared with all keys.
        if self.final_round.is_none() && self.begun % 5 >= 3 {
            let has_terms = matches!(listing.query, Query::Index { .. });
            listing.after = self
                .cursor
                .clone()
                .filter(|entry| entry.term.is_empty() != has_terms);
            listing.limit = Some(1 + self.begun as u32 % 7);
        }
        Some(ListingRequest {
            call,
            op: ListingOp::Begin(Box::new(listing)),
        })
    }

    /// Handles one part of a listing, and asks for the next unless the listing has ended.
    pub fn on_reply(&mut self, queue: &mut EventQueue, meter: &mut Meter, reply: &ListingReply) {
        let Some((node, start)) = self.running.get(&reply.call).copied() else {
            return;
        };

        if let Some(round) = &mut self.final_round {
            round.on_reply(node, reply);
        }
        if let Ok(Part { entries, .. }) = &reply.result
            && entries.len() > 1
        {
            self.cursor = Some(entries[entries.len() / 3].clone());
        }

        match &reply.result {
            Ok(Part { is_last: false, .. }) => {
                queue.schedule(
                    PART_NS,
                    Event::ContinueListing {
                        node,
                        start,
                        call: reply.call,
                    },
                );
                return;
            }
            Ok(_) => meter.count(Counter::Listings),
            Err(_) => meter.count(Counter::ListingsFailed),
        }

        self.running.remove(&reply.call);
        self.partial.remove(&reply.call);
    }

    /// Returns the number of the next listing of the final round, unless one is running.
    pub fn next_final(&mut self, scenario: &ScenarioFile) -> Option<u64> {
        let remaining = (0..query_count(scenario)).collect();
        let round = self.final_round.get_or_insert(FinalRound {
            remaining,
            ..FinalRound::default()
        });
        if round.call.is_some() {
            return None;
        }
        round.remaining.last().copied()
    }

    pub fn set_final_call(&mut self, call: CallId) {
        self.final_round.get_or_insert_default().call = Some(call);
    }

    pub fn are_complete(&self) -> bool {
        self.final_round
            .as_ref()
            .is_some_and(|round| round.remaining.is_empty())
    }

    /// Returns the key listings of the final round, each paired with what the final reads found.
    pub fn final_listings(
        &self,
        scenario: &ScenarioFile,
        clients: &Clients,
        reads: &FinalReads,
    ) -> Vec<cartwheel_check::Listing> {
        let Some(round) = &self.final_round else {
            return Vec::new();
        };
        // A listing does not query every home, so it may differ from a get if no mechanism makes the
        // homes converge.
        if !reads.are_complete() || !scenario.cluster.converges() {
            return Vec::new();
        }

        let keys = clients.keys();
        let buckets = scenario.workload.buckets;
        let mut listings = Vec::new();
        for (number, (node, names)) in round.results.range(..u64::from(buckets)) {
            // The workload's keys are assigned to its buckets in turn.
            let of_bucket = (*number as usize..keys.len())
                .step_by(buckets as usize)
                .map(KeyIndex::from_position);
            let (found, deleted): (Vec<KeyIndex>, Vec<KeyIndex>) = of_bucket
                .filter(|key| clients.log.is_written(*key))
                .partition(|key| reads.found.contains(key));
            let bucket = keys[*number as usize].bucket();
            listings.push(cartwheel_check::Listing {
                node: node.number(),
                listed: names
                    .iter()
                    .filter(|name| !name.starts_with(PREFIX.as_bytes()))
                    .map(|name| Key::typed(scenario.workload.bucket_type(), bucket, name).to_string())
                    .collect(),
                found: found
                    .into_iter()
                    .map(|key| keys[key.position()].to_string())
                    .collect(),
                deleted: deleted.len() as u64,
            });
        }
        listings
    }
}

/// Returns the query for listing `number`. The queries cycle through the keys of each bucket, and then the
/// buckets.
pub fn query(scenario: &ScenarioFile, number: u64) -> Query {
    let number = number % query_count(scenario);
    if number == u64::from(scenario.workload.buckets) {
        return Query::Buckets {
            bucket_type: Bytes::copy_from_slice(scenario.workload.bucket_type()),
        };
    }
    Query::Keys {
        bucket: bucket_of(scenario, number as u32),
        span: Span::default(),
    }
}

/// Returns the query of the simulator's index that finds the same keys as `query`, if they have plain values.
pub fn by_index(query: Query) -> Query {
    let Query::Keys { bucket, span } = query else {
        return query;
    };
    let field = Bytes::from_static(INDEX);
    Query::Index { bucket, field, span }
}

fn query_count(scenario: &ScenarioFile) -> u64 {
    u64::from(scenario.workload.buckets) + 1
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::disk::indexer;

    #[test]
    fn values_are_indexed_by_their_write() {
        let entry = (Bytes::from_static(b"write"), Bytes::from_static(b"12345678"));
        assert_eq!(indexer(&Bytes::from_static(b"12345678 and more")), [entry]);
        assert_eq!(indexer(&Bytes::from_static(b"short")), []);
    }
}
