//! Gives the judges of the guarantees what they may see of a simulated run: the requests, the faults and the final reads.

use cartwheel_check::{
    Delays, Exemption, Failure, Judgement, KeyHistory, KeyKind, Observations, Outage, Part, judge_guarantees,
};
use cartwheel_core::datatype::Refusal;
use cartwheel_core::id::NodeId;
use cartwheel_core::{ClientError, ClientOp, Needs};

use crate::simulator::network::LinkFault;
use crate::simulator::workload::OutgoingRequest;
use crate::simulator::{Call, Simulator};

/// A write without faults takes at most this long: a few messages and syncs, none of which is slow enough to be an outage.
const WRITE_NS: u64 = 600_000_000;

impl Simulator<'_> {
    pub(super) fn judge_guarantees(&mut self) -> Judgement {
        let mut observations = self.observations();
        observations.final_listings = self.final_listings();
        let histories = self.clients.take_key_histories().into_iter().enumerate();
        observations.keys = histories.map(|(key, history)| self.with_kind(key, history)).collect();
        let mut judgement = judge_guarantees(&observations);
        // The rulings on forgotten writes count on a final check of the writes that have replaced them.
        let is_read = self.rest.final_reads.are_complete();
        let mut earlier = std::mem::take(&mut self.checkpoints.judgement);
        earlier.guarantees.retain(|_, ruling| ruling.violations() > 0 || (is_read && ruling.cases() > 0));
        judgement.add(&earlier);
        judgement
    }

    /// `key` is the index of the key if `history` has plain values.
    pub(in crate::simulator) fn with_kind(&self, key: usize, mut history: KeyHistory) -> KeyHistory {
        if history.kind == KeyKind::Siblings
            && let Some(period) = self.oracle.findings.one_value.period(&self.clients.keys()[key])
        {
            history.kind = KeyKind::OneValue(period);
        }
        history
    }

    /// Returns the faults and their effects so far, without any requests.
    pub(in crate::simulator) fn observations(&self) -> Observations {
        let mut observations = Observations::default();
        observations.destroyed = self.oracle.destroyed_writes(&self.clients);
        observations.forgotten = self.oracle.siblings.forgotten().clone();
        observations.revived = self.oracle.siblings.revived.clone();
        observations.expired = self.oracle.expiry.expired.clone();
        observations.has_exact_clocks = self.oracle.undo.has_exact_clocks;
        observations.rollbacks = self.undone_periods();
        observations.delays = self.delays();
        observations.outages = self.oracle.node_outages.until(self.now);
        observations.outages.extend(self.network.outages.iter().map(|outage| Outage {
            part: Part::Link(outage.link.0 + 1, outage.link.1 + 1),
            period: outage.from_ns..=outage.until_ns,
            is_total: outage.fault == Some(LinkFault::Cut),
        }));
        observations
    }

    pub(in crate::simulator) fn delays(&self) -> Delays {
        let cluster = &self.scenario.cluster;
        Delays {
            write_ns: WRITE_NS,
            // A node may be tried as the coordinator, and then as a replica.
            try_ns: 2 * cluster.replica_timeout.ns(),
            // Each node probes one other in each period, and a suspicion takes several periods to become certain.
            detection_ns: (self.processes.len() as u64 + 10) * cluster.swim_interval.ns(),
            recovery_ns: cluster.hint_interval.ns() + cluster.swim_interval.ns(),
        }
    }

    /// Tells the client of a failed write what the write would have needed. Without `error`, the connection broke.
    pub(in crate::simulator) fn explain_failure(&mut self, call: &Call, error: Option<&ClientError>) {
        if let Some(failure) = self.failure_of(call, &self.clients.ask(call.client), error) {
            self.clients.explain_failure(call.client, failure);
        }
    }

    pub(in crate::simulator) fn failure_of(
        &self,
        call: &Call,
        request: &OutgoingRequest,
        error: Option<&ClientError>,
    ) -> Option<Failure> {
        let (ClientOp::Put { options, .. } | ClientOp::Update { options, .. }) = &request.op else {
            return None;
        };
        let statuses = || self.processes.iter().filter_map(|process| process.status());
        let status = self.processes[call.node as usize].status().or_else(|| statuses().next())?;
        let needs = Needs::of_write(options, &status.effective_props_of_key(&request.key)).ok()?;
        // If the properties of the bucket or the ring have changed meanwhile, the node may have used either.
        let needs = [call.needs.unwrap_or(needs), needs];
        let most = |of: fn(&Needs) -> u8| of(&needs[0]).max(of(&needs[1]));
        let cluster = status.cluster();
        // A node that is down is a member with an outage. One that runs without serving has left, or is not ready.
        let is_member = |node: &u32| {
            let (process, id) = (&self.processes[*node as usize - 1], NodeId((*node).into()));
            cluster.is_active(id) && process.status().is_none_or(|status| status.serves())
        };
        let partition = cluster.ring.partition(request.key.token());
        let rings = call.ring.iter().chain([&cluster.ring]);
        let homes = rings.flat_map(|ring| ring.write_home_sets(partition, needs[0].n));
        let homes: Vec<Vec<u32>> =
            homes.map(|homes| homes.iter().map(|home| home.0 as u32).collect()).collect();
        let is_fallback = |node: &u32| !homes.iter().flatten().any(|home| home == node);
        let timeout_ns = request.timeout.unwrap_or(self.scenario.cluster.request_timeout).ns();
        Some(Failure {
            error: error.map_or_else(|| "the connection broke".into(), ToString::to_string),
            limit: match error {
                Some(
                    ClientError::SiblingsTooLarge { .. } | ClientError::Refused(Refusal::TooLarge { .. }),
                ) => Some(Exemption::SizeLimit),
                // A node does not call it a refusal if an earlier attempt may have been done.
                Some(ClientError::Timeout { got: 0, .. }) if call.has_met_size_limit => {
                    Some(Exemption::SizeLimit)
                }
                Some(ClientError::Overloaded { .. }) => Some(Exemption::Overloaded),
                _ => None,
            },
            timeout_ns,
            w: most(|needs| needs.total).into(),
            pw: most(|needs| if needs.sloppy { needs.homes } else { needs.homes.max(needs.total) }).into(),
            members: (1..=self.processes.len() as u32).filter(is_member).collect(),
            offered_to: call.offered_to.clone(),
            full_fallbacks: call.without_room.iter().copied().filter(is_fallback).collect(),
            homes,
        })
    }
}
