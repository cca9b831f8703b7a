//! What a failed attempt would have needed to succeed, as input for the availability checkers. They use the
//! error itself only in their messages.

use cartwheel_check::{Attempt, Exemption, FailedGet, Failure, Outcome, Violation};
use cartwheel_core::id::NodeId;
use cartwheel_core::membership::MemberStatus;
use cartwheel_core::ring::RingEpoch;
use cartwheel_core::version::{Siblings, Value};
use cartwheel_core::{ClientError, ClientOp, ClientRequest, Key, Needs, ReadOptions, Status};

use crate::oracles::evidence::disk_queues::Access;
use crate::oracles::evidence::facts::KeyFact;
use crate::oracles::requested_needs;
use crate::run::Simulator;
use crate::run::clients::calls::Call;
use crate::util::node_index::NodeIndex;
use crate::workload::OutgoingRequest;

impl Simulator<'_> {
    /// Records what a request needs, according to the node at which it has just arrived.
    pub fn note_demand(&mut self, node: NodeIndex, request: &ClientRequest) {
        let Some(status) = self.nodes[node].status() else {
            return;
        };
        let Some(needs) = needs_of(&status, &request.key, &request.op) else {
            return;
        };
        let ring = &status.cluster().ring;
        let accesses: &[Access] = match request.op {
            ClientOp::Get(_) => &[Access::Read],
            // A coordinator reads the key from all homes before it changes a data type.
            ClientOp::Update { .. } => &[Access::Read, Access::Update],
            ClientOp::Put { .. } | ClientOp::Merge { .. } => &[Access::Update],
        };
        for home in ring.read_homes(ring.partition(request.key.token()), needs.n) {
            for access in accesses {
                self.oracle
                    .facts
                    .queues
                    .on_demand(self.queue.now(), NodeIndex::from_id(*home), *access);
            }
        }
        if self.nodes.links.is_some() {
            let states = self.nodes.home_states(ring, &request.key);
            let bytes = states.map(|(_, state)| bytes_to_transfer(request, state)).max();
            self.network.note_demand(self.queue.now(), bytes.unwrap_or(0));
        }
        if let Some(call) = self.calls.get_mut(request.call) {
            call.needs = Some(needs);
            call.ring = Some(ring.clone());
        }
    }

    pub fn note_success(&mut self, call: &Call) {
        let service = &mut self.oracle.facts.service;
        service.log.gets_succeeded += u64::from(call.is_get);
        service.count(call.sent_ns, Ok(()));
    }

    /// Records a failed attempt. `error` is `None` if the connection broke.
    pub fn note_failure(&mut self, call: &Call, error: Option<&ClientError>) {
        self.note_late_messages();
        let request = self.clients.ask(call.client);
        let Some(failure) = self.failure_of(call, &request, error) else {
            return;
        };
        if matches!(&request.op, ClientOp::Put { options, .. } if options.condition.is_some()) {
            return self.note_failed_conditional_put(call, failure, error);
        }
        // A failure says nothing about load if it could also have happened in an idle cluster.
        let mut shows_load = failure.limit != Some(Exemption::SizeLimit)
            && failure.timeout_ns >= self.scenario.cluster.request_timeout.ns()
            && self.network.outages.last_disruption_ns < Some(call.sent_ns);
        if let ClientOp::Get(options) = &request.op {
            let homes = failure.homes.concat();
            let get = self.failed_get(call, options, failure);
            shows_load &= homes.iter().all(|home| get.witnesses.contains(home));
            self.oracle.facts.service.log.failed_gets.push(get);
        } else {
            self.clients.explain_failure(call.client, failure);
        }
        if shows_load {
            let facts = Violation::default()
                .key(&call.key)
                .client(call.client as u32 + 1)
                .node(call.node.number());
            self.oracle.facts.service.log.last_failure = Some(facts.at_ns(self.queue.now()));
            self.oracle.facts.service.count(call.sent_ns, Err(()));
        }
    }

    /// Records a failed conditional put. It starts with a get that cannot be a sloppy read, so it must
    /// succeed only if all homes can answer that get.
    fn note_failed_conditional_put(&mut self, call: &Call, failure: Failure, error: Option<&ClientError>) {
        let notfound_ok = self.nodes[call.node]
            .status()
            .map(|status| status.effective_props_of_key(&call.key).notfound_ok);
        let get = self.failed_get(
            call,
            &ReadOptions {
                notfound_ok,
                ..ReadOptions::default()
            },
            failure.clone(),
        );
        let homes = failure.homes.concat();
        if homes.iter().all(|home| get.fillers.contains(home))
            && !matches!(error, Some(ClientError::Unfit(_)))
        {
            let all = failure.homes.iter().map(Vec::len).max().unwrap_or(0);
            let timeout_ns = failure.timeout_ns / 2;
            self.clients.explain_failure(
                call.client,
                Failure {
                    w: all,
                    pw: all,
                    timeout_ns,
                    ..failure
                },
            );
        }
    }

    pub fn failure_of(
        &self,
        call: &Call,
        request: &OutgoingRequest,
        error: Option<&ClientError>,
    ) -> Option<Failure> {
        let nodes = &self.nodes;
        let key = &request.key;
        let status = nodes[call.node]
            .status()
            .or_else(|| nodes.iter().find_map(|process| process.status()))?;
        let needs = needs_of(&status, key, &request.op)?;
        // If the bucket properties or the ring changed in the meantime, the node may have used either
        // version.
        let needs = [call.needs.unwrap_or(needs), needs];
        let most = |of: fn(&Needs) -> u8| of(&needs[0]).max(of(&needs[1]));
        let cluster = status.cluster();
        // A peer that is down or starting still counts as a member, because a request may wait for it.
        let is_member = |node: NodeIndex| {
            let is_starting = node != call.node && self.oracle.node_outages.is_starting(node);
            cluster.is_active(node.id())
                && (is_starting || nodes[node].status().is_none_or(|status| status.serves()))
        };
        // A member that has handed off everything does not accept new writes on behalf of a failing disk.
        let is_drained = |node: NodeIndex| {
            cluster.status(node.id()) == Some(MemberStatus::Leaving)
                && !cluster
                    .ring
                    .preference_list(key.token(), needs[0].n)
                    .nodes()
                    .contains(&node.id())
                && self.oracle.facts.had_disk_fault(call.sent_ns, call.node)
        };
        let partition = cluster.ring.partition(key.token());
        let has_met = |fact| !call.is_get && self.oracle.facts.has_happened(call.sent_ns, key, fact);
        let is_coordinator = |node| has_met(KeyFact::PassedOn(call.node, node));
        // A coordinator may learn of new homes before the node that received the request.
        let coordinators = nodes
            .indexes()
            .filter(|node| is_coordinator(*node))
            .filter_map(|node| nodes[node].status());
        let rings = call
            .ring
            .iter()
            .chain([&cluster.ring])
            .chain(coordinators.map(|status| &status.cluster().ring));
        let homes: Vec<Vec<u32>> = if call.is_get {
            rings
                .map(|ring| numbers(ring.read_homes(partition, needs[0].n)))
                .collect()
        } else {
            rings
                .flat_map(|ring| ring.write_home_sets(partition, needs[0].n))
                .map(numbers)
                .collect()
        };
        let is_fallback = |node: NodeIndex| !homes.iter().flatten().any(|home| *home == node.number());

        Some(Failure {
            error: error.map_or_else(|| "the connection broke".into(), ToString::to_string),
            limit: self.reached_limit(call, request),
            timeout_ns: request
                .timeout
                .unwrap_or(self.scenario.cluster.request_timeout)
                .ns(),
            w: most(|needs| needs.total).into(),
            pw: most(|needs| {
                if needs.sloppy {
                    needs.homes
                } else {
                    needs.homes.max(needs.total)
                }
            })
            .into(),
            members: self.select(|node| is_member(node) && !is_drained(node)),
            offered_to: self.select(is_coordinator),
            full_fallbacks: self.select(|node| is_fallback(node) && has_met(KeyFact::NoRoom(node))),
            homes,
        })
    }

    fn reached_limit(&self, call: &Call, request: &OutgoingRequest) -> Option<Exemption> {
        let facts = &self.oracle.facts;
        if facts.too_large.get(&request.request) >= Some(&call.sent_ns)
            || (!call.is_get && facts.has_happened(call.sent_ns, &call.key, KeyFact::TooLarge))
        {
            return Some(Exemption::SizeLimit);
        }
        // A request occupies both the node that received it and its coordinator.
        (2 * call.concurrent >= self.nodes[call.node].config.requests_max as usize)
            .then_some(Exemption::Overloaded)
    }

    fn failed_get(&self, call: &Call, options: &ReadOptions, failure: Failure) -> FailedGet {
        let Call { key, sent_ns, .. } = call;
        let facts = &self.oracle.facts;
        let list = call
            .ring
            .as_ref()
            .zip(call.needs)
            .map(|(ring, needs)| ring.preference_list(key.token(), needs.n));
        let may_answer = |node: NodeIndex| {
            list.as_ref()
                .is_some_and(|list| list.nodes().contains(&node.id()))
                && !facts.has_withheld(*sent_ns, node, call.node)
                && self.nodes[node]
                    .status()
                    .is_some_and(|status| !status.cluster().is_gone(call.node.id()))
        };
        let has_copy = |node: NodeIndex| {
            !self.nodes[node].disk.read(key).is_empty()
                && !self.nodes[node].disk.is_damaged(key)
                && !facts.has_happened(*sent_ns, key, KeyFact::NewCopy(node))
        };
        let has_ring_changed = self.nodes.latest_ring().epoch() > RingEpoch::FIRST;
        let recovers = |node| {
            facts.was_recovering(*sent_ns, node) && (has_ring_changed || self.oracle.may_lack_data(node.id()))
        };
        let may_lack_key = |node| options.notfound_ok == Some(true) && !recovers(node);
        let is_home = |node: NodeIndex| failure.homes.iter().all(|homes| homes.contains(&node.number()));
        // Once it has received a digest, the node knows that "not found" would be wrong.
        let needs_copy = facts.has_happened(*sent_ns, key, KeyFact::Digest(call.node));
        let is_witness = |node| has_copy(node) || (!needs_copy && is_home(node) && may_lack_key(node));
        let witnesses = self.select(|node| may_answer(node) && is_witness(node));
        let may_fill = |node| self.nodes[call.node].config.fallbacks_fill_reads || is_home(node);
        let fillers = self.select(|node| may_fill(node) && may_answer(node) && may_lack_key(node));
        let attempt = Attempt {
            node: call.node.number(),
            began_ns: *sent_ns,
            ended_ns: self.queue.now(),
            outcome: Outcome::Refused,
            failure: Some(Box::new(failure)),
        };
        let mut get = FailedGet::new(key.to_string(), attempt);
        get.witnesses = witnesses;
        get.fillers = fillers;
        get
    }

    fn select(&self, is_selected: impl Fn(NodeIndex) -> bool) -> Vec<u32> {
        self.nodes
            .indexes()
            .filter(|node| is_selected(*node))
            .map(NodeIndex::number)
            .collect()
    }
}

/// Returns the size of the values that `request` must move to or from a home that holds `state`.
fn bytes_to_transfer(request: &ClientRequest, state: &Siblings) -> u64 {
    /// A generous size for the delta of a large data type.
    const DELTA_BYTES: u64 = 4_096;
    let written = match &request.op {
        ClientOp::Put {
            value: Value::Data(data),
            ..
        } => data.len() as u64,
        ClientOp::Update { op, .. } => op.value_bytes(),
        _ => 0,
    };
    // Sending the base of a delta extends only the default timeout.
    let needs_only_delta = request.timeout.is_none()
        && state
            .versions()
            .iter()
            .all(|version| matches!(version.value, Value::DataType(_)));
    written
        + state
            .value_bytes()
            .min(if needs_only_delta { DELTA_BYTES } else { u64::MAX })
}

fn numbers(nodes: &[NodeId]) -> Vec<u32> {
    nodes
        .iter()
        .map(|node| NodeIndex::from_id(*node).number())
        .collect()
}

fn needs_of(status: &Status<'_>, key: &Key, op: &ClientOp) -> Option<Needs> {
    requested_needs(status, key, op).filter(|_| !matches!(op, ClientOp::Merge { .. }))
}
