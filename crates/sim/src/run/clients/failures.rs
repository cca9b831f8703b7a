//! What a failed attempt would have needed to succeed, as input for the availability checkers. The error itself
//! proves nothing to them: its kind can only rule an exemption out.
//!
//! Within the documented limits, a request may fail only if too few of the nodes that it needed were
//! available. For example, a put with W = 2 and a sloppy quorum needs any two members, but with PW = 2 it
//! needs two of the key's homes. This file records the quorum and the nodes that could count towards it. The
//! checkers compare them with the outages.

use cartwheel_check::{Attempt, ErrorKind, Exemption, FailedGet, Failure, Outcome, Violation, ViolationKind};
use cartwheel_core::datatype::{Field, FieldKind, Op, Refusal};
use cartwheel_core::id::NodeId;
use cartwheel_core::ring::{Ring, RingEpoch};
use cartwheel_core::version::{Siblings, Value};
use cartwheel_core::{ClientError, ClientOp, ClientRequest, Key, Needs, Overload, ReadOptions, Status};

use crate::oracles::evidence::disk_queues::Access;
use crate::oracles::evidence::excuses::KeyFact;
use crate::oracles::{Attempts, requested_needs};
use crate::run::Simulator;
use crate::run::clients::calls::Call;
use crate::scenario::Span;
use crate::util::index::NodeIndex;
use crate::workload::OutgoingRequest;
use crate::workload::changes::has_seen;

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
            ClientOp::Update { .. } | ClientOp::Touch(_) => &[Access::Read, Access::Update],
            ClientOp::Put { .. } | ClientOp::Merge { .. } => &[Access::Update],
        };
        for home in ring.read_homes(ring.partition(request.key.token()), needs.n) {
            for access in accesses {
                self.oracle.evidence.excuses.queues.on_demand(
                    self.queue.now(),
                    NodeIndex::from_id(*home),
                    *access,
                );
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
            if self.scenario.workload.settings_every.is_some() {
                call.metadata = Some(status.cluster().metadata_digest());
            }
            // Requests that have been answered can still be waiting for replicas.
            if self.scenario.cluster.requests_max.is_some() {
                let running = self
                    .nodes
                    .iter()
                    .filter_map(|process| Some(process.status()?.requests_running()));
                call.concurrent = running.fold(call.concurrent, usize::max);
            }
        }
    }

    pub fn note_success(&mut self, call: &Call) {
        let service = &mut self.oracle.evidence.excuses.service;
        service.log.gets_succeeded += u64::from(call.is_get);
        service.count(call.sent_ns, Ok(()));

        // Links lose their bandwidth limit when the cluster starts to settle.
        if self.queue.is_fault_phase() || self.scenario.network.bandwidth_kib == 0 {
            self.attempts_like(call).on_success(call.is_delete);
        }
    }

    fn attempts_like(&mut self, call: &Call) -> &mut Attempts {
        let progress = &mut self.oracle.progress;
        if call.is_get {
            &mut progress.gets
        } else {
            &mut progress.writes
        }
    }

    /// Records a failed attempt. `error` is `None` if the connection broke.
    pub fn note_failure(&mut self, call: &Call, error: Option<&ClientError>) {
        self.note_late_messages();
        let request = self.clients.ask(call.client);
        let Some(failure) = self.failure_of(call, &request, error) else {
            return;
        };
        if matches!(&request.op, ClientOp::Put { options, .. } if options.condition.is_some()) {
            self.note_failed_conditional_put(call, failure, error);
            return;
        }

        let is_undisrupted = self
            .network
            .outages
            .last_disruption_ns
            .is_none_or(|at_ns| at_ns < call.sent_ns);
        // A failure says nothing about load if it could also have happened in an idle cluster.
        let mut shows_load = failure.limit != Some(Exemption::SizeLimit)
            && failure.timeout_ns >= self.scenario.cluster.request_timeout.ns()
            && is_undisrupted;
        if let ClientOp::Get(options) = &request.op {
            let homes = failure.homes.concat();
            let get = self.failed_get(call, options, failure);
            shows_load &= homes.iter().all(|home| get.witnesses.contains(home));
            self.oracle.evidence.excuses.service.log.failed_gets.push(get);
        } else {
            let failure = if may_follow_from_missing_versions(error) {
                self.with_homes_for_remove(call, &request, failure)
            } else {
                failure
            };
            self.clients.explain_failure(call.client, failure);
        }

        let facts = Violation::of(ViolationKind::FailedRequest)
            .key(&call.key)
            .client(call.client.number())
            .node(call.node.number())
            .at_ns(self.queue.now());
        self.attempts_like(call).on_failure(call.is_delete, facts.clone());
        if shows_load {
            self.oracle.evidence.excuses.service.log.last_failure = Some(facts);
            self.oracle.evidence.excuses.service.count(call.sent_ns, Err(()));
        }
    }

    /// A coordinator must find the versions that a client has read before it removes a counter or a map from a map.
    /// If it lacks them, the attempt needs a majority of the homes that have them.
    fn with_homes_for_remove(&self, call: &Call, request: &OutgoingRequest, mut failure: Failure) -> Failure {
        let ClientOp::Update {
            op: Op::Map(op),
            context: Some(context),
            ..
        } = &request.op
        else {
            return failure;
        };
        let has_versions = |node: &u32| {
            let held = self.nodes[NodeIndex::from_number(*node)].disk.read(&call.key);
            let mut read = context.0.actor_entries().iter();
            // The coordinator decides by `has_received`, so that alone must not excuse it.
            read.all(|dot| has_seen(held, *dot)) || held.has_received(&context.0)
        };

        let asked = [call.node.number()];
        let coordinators = if failure.offered_to.is_empty() {
            &asked[..]
        } else {
            &failure.offered_to
        };
        let may_have_counts = |field: &Field| matches!(field.kind, FieldKind::Counter | FieldKind::Map);
        if op.removes.iter().any(may_have_counts) && !coordinators.iter().all(has_versions) {
            for homes in &mut failure.homes {
                failure.pw = failure.pw.max(homes.len() / 2 + 1);
                homes.retain(has_versions);
            }
        }
        failure
    }

    /// Records a failed conditional put. It starts with a get that cannot be a sloppy read, so it must
    /// succeed only if all homes can answer that get. Its outcome is unknown if it has met another write, or if an
    /// earlier attempt may have.
    fn note_failed_conditional_put(&mut self, call: &Call, failure: Failure, error: Option<&ClientError>) {
        let truth = self.clients.truth();
        let OutgoingRequest { request, op, .. } = self.clients.ask(call.client);
        let is_retry = matches!(op, ClientOp::Put { value, .. }
            if truth.is_repeated(request) || truth.is_repeated(truth.own_request(request, &value)));
        let is_undecided = match error {
            Some(ClientError::QuorumUnmet { got: 0, .. }) if is_retry => true,
            _ => self
                .oracle
                .evidence
                .excuses
                .has_happened(call.sent_ns, &call.key, KeyFact::Contested),
        };
        if is_undecided
            || !self.can_all_homes_answer(call, &failure)
            || matches!(error, Some(ClientError::Unfit(_)))
        {
            return;
        }

        let all = failure.homes.iter().map(Vec::len).max().unwrap_or(0);
        let failure = Failure {
            w: all,
            pw: all,
            // The get takes as long as the put.
            timeout_ns: failure.timeout_ns / 2,
            ..failure
        };
        self.clients.explain_failure(call.client, failure);
    }

    /// Returns whether the reply of every home counts for the get of a conditional put, even a "not found".
    fn can_all_homes_answer(&self, call: &Call, failure: &Failure) -> bool {
        let options = ReadOptions {
            notfound_ok: Some(true),
            ..ReadOptions::default()
        };
        let get = self.failed_get(call, &options, failure.clone());

        let homes = failure.homes.concat();
        homes.iter().all(|home| get.fillers.contains(home))
    }

    /// Describes what the failed attempt needed. Returns `None` if nothing could have met it, or if that is unknown
    /// because all nodes are down.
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
        let cluster = status.cluster();

        let is_inevitable = match error {
            // A request that waits at a node must be authorized again when the users change.
            Some(ClientError::NotAMember) => call
                .metadata
                .is_some_and(|digest| digest != cluster.metadata_digest()),
            Some(ClientError::NoType) => !cluster.has_type(key.bucket_type()),
            _ => false,
        };
        if is_inevitable {
            return None;
        }

        // If the bucket properties or the ring changed in the meantime, the node may have used either
        // version.
        let needs_now = needs_of(&status, key, &request.op)?;
        let needs_on_arrival = call.needs.unwrap_or(needs_now);
        let homes = possible_homes(call, &cluster.ring, needs_on_arrival.n);

        // A peer that is down counts, because a request may wait for it.
        let members = self.select(|node| {
            cluster.is_active(node.id()) && nodes[node].status().is_none_or(|status| status.serves())
        });
        let kind = kind_of(error);

        Some(Failure {
            error: error.map_or_else(|| "the connection broke".into(), ToString::to_string),
            kind,
            limit: self.reached_limit(call, request, kind),
            timeout_ns: request
                .timeout
                .unwrap_or(self.scenario.cluster.request_timeout)
                .ns(),
            transfer_ns: transfer_ns(
                self.bytes_on_path(call, request),
                request.timeout,
                self.scenario.network.bandwidth_kib,
            ),
            w: needs_on_arrival.total.max(needs_now.total).into(),
            pw: homes_needed(needs_on_arrival).max(homes_needed(needs_now)).into(),
            members,
            offered_to: self.select(|node| self.was_asked_to_coordinate(call, request, node)),
            homes,
        })
    }

    fn was_asked_to_coordinate(&self, call: &Call, request: &OutgoingRequest, node: NodeIndex) -> bool {
        let forwards = &self.oracle.evidence.excuses.forwards;
        !call.is_get && forwards.has_delegated(call.sent_ns, request.request, (call.node, node))
    }

    /// Returns the documented limit that the attempt has reached, if that explains an error of this `kind`.
    fn reached_limit(&self, call: &Call, request: &OutgoingRequest, kind: ErrorKind) -> Option<Exemption> {
        let facts = &self.oracle.evidence.excuses;
        match kind {
            ErrorKind::TooLarge => {
                (facts.too_large.get(&request.request) >= Some(&call.sent_ns)).then_some(Exemption::SizeLimit)
            }
            ErrorKind::StorageFailed | ErrorKind::QuorumUnmet if !call.is_get => facts
                .has_happened(call.sent_ns, &call.key, KeyFact::TooLarge)
                .then_some(Exemption::SizeLimit),
            ErrorKind::Overloaded => {
                // A request occupies both the node that received it and its coordinator.
                let requests_max = self.nodes[call.node].config.requests_max as usize;
                (2 * call.concurrent >= requests_max || facts.store_full_ns >= Some(call.sent_ns))
                    .then_some(Exemption::Overloaded)
            }
            _ => None,
        }
    }

    /// Returns the bytes that must cross links, one after the other, before a write can have two copies. A put
    /// travels to its coordinator, which replicates it together with the siblings that it does not replace.
    fn bytes_on_path(&self, call: &Call, request: &OutgoingRequest) -> u64 {
        let written = bytes_written(&request.op);
        let ClientOp::Put { context, .. } = &request.op else {
            return written;
        };

        let replicated_by = |node: NodeIndex| {
            let mut versions = self.nodes[node].disk.read(&call.key).versions().to_vec();
            versions.retain(|version| !context.0.contains(version.dot));
            Siblings::from_versions(versions).value_bytes()
        };
        let delegates = self
            .nodes
            .indexes()
            .filter(|node| self.was_asked_to_coordinate(call, request, *node));
        match delegates.map(replicated_by).max() {
            Some(replicated) => written + replicated,
            None => written.max(replicated_by(call.node)),
        }
    }

    /// Describes a failed get by its *witnesses*, whose reply would have been authoritative, and its
    /// *fillers*, whose "not found" could have counted towards the quorum.
    fn failed_get(&self, call: &Call, options: &ReadOptions, failure: Failure) -> FailedGet {
        let Call { key, sent_ns, .. } = call;
        let fallbacks_fill_reads = self.nodes[call.node].config.fallbacks_fill_reads;

        let mut witnesses = Vec::new();
        let mut fillers = Vec::new();
        for node in self.possible_responders(call) {
            let is_home = failure.homes.iter().all(|homes| homes.contains(&node.number()));
            let may_lack_key = options.notfound_ok == Some(true) && !self.was_recovering_data(call, node);
            if self.had_copy(call, node) || (is_home && may_lack_key) {
                witnesses.push(node.number());
            }
            if (fallbacks_fill_reads || is_home) && may_lack_key {
                fillers.push(node.number());
            }
        }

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

    /// Returns the nodes of the call's preference list that are running.
    fn possible_responders(&self, call: &Call) -> Vec<NodeIndex> {
        let (Some(ring), Some(needs)) = (&call.ring, call.needs) else {
            return Vec::new();
        };
        let list = ring.preference_list(call.key.token(), needs.n);
        self.nodes
            .indexes()
            .filter(|node| list.nodes().contains(&node.id()) && self.nodes[*node].status().is_some())
            .collect()
    }

    /// A recovery counts only if the node had a reason for it: a ring change, or data that it may lack.
    fn was_recovering_data(&self, call: &Call, node: NodeIndex) -> bool {
        if !self.oracle.evidence.excuses.was_recovering(call.sent_ns, node) {
            return false;
        }
        let has_ring_changed = self.nodes.latest_ring().epoch() > RingEpoch::FIRST;
        has_ring_changed || self.oracle.evidence.may_lack_data(node.id())
    }

    /// Returns whether `node` has an intact copy of the key, and already had one when `call` was sent.
    fn had_copy(&self, call: &Call, node: NodeIndex) -> bool {
        let disk = &self.nodes[node].disk;
        let facts = &self.oracle.evidence.excuses;
        !disk.read(&call.key).is_empty()
            && !disk.is_damaged(&call.key)
            && !facts.has_happened(call.sent_ns, &call.key, KeyFact::NewCopy(node))
    }

    fn select(&self, is_selected: impl Fn(NodeIndex) -> bool) -> Vec<u32> {
        self.nodes
            .indexes()
            .filter(|node| is_selected(*node))
            .map(NodeIndex::number)
            .collect()
    }
}

/// Returns the sets of homes in every ring that the attempt may have used.
fn possible_homes(call: &Call, current_ring: &Ring, n: u8) -> Vec<Vec<u32>> {
    let rings = call.ring.iter().chain([current_ring]);
    let partition = current_ring.partition(call.key.token());
    if call.is_get {
        rings.map(|ring| numbers(ring.read_homes(partition, n))).collect()
    } else {
        rings
            .flat_map(|ring| ring.write_home_sets(partition, n))
            .map(numbers)
            .collect()
    }
}

fn kind_of(error: Option<&ClientError>) -> ErrorKind {
    let Some(error) = error else {
        return ErrorKind::Disconnected;
    };
    match error {
        ClientError::Timeout { .. }
        | ClientError::Overloaded {
            cause: Overload::Waited,
            ..
        } => ErrorKind::Timeout,
        ClientError::QuorumUnmet { .. } => ErrorKind::QuorumUnmet,
        ClientError::Overloaded { .. } => ErrorKind::Overloaded,
        ClientError::StorageFailed => ErrorKind::StorageFailed,
        ClientError::NotAMember => ErrorKind::NotServing,
        ClientError::SiblingsTooLarge { .. }
        | ClientError::Refused(Refusal::TooLarge { .. } | Refusal::TooManyDeferred { .. }) => {
            ErrorKind::TooLarge
        }
        ClientError::Invalid(_) | ClientError::Unfit(_) | ClientError::NoType | ClientError::Refused(_) => {
            ErrorKind::Rejected
        }
    }
}

/// Returns whether a coordinator can report `error` because its get has failed, or has not found a context's versions.
fn may_follow_from_missing_versions(error: Option<&ClientError>) -> bool {
    matches!(error, Some(ClientError::Refused(Refusal::Unseen)))
        || matches!(kind_of(error), ErrorKind::Timeout | ErrorKind::QuorumUnmet)
}

fn bytes_written(op: &ClientOp) -> u64 {
    match op {
        ClientOp::Put {
            value: Value::Data(data),
            ..
        } => data.len() as u64,
        ClientOp::Update { op, .. } => op.value_bytes(),
        _ => 0,
    }
}

/// Returns how much of the client's own `timeout` an idle link needs for `bytes`. The default timeout is extended while
/// a transfer makes progress.
fn transfer_ns(bytes: u64, timeout: Option<Span>, bandwidth_kib: u64) -> u64 {
    let takes_ns = (bytes * 1_000_000_000).checked_div(bandwidth_kib * 1_024);
    timeout.and(takes_ns).unwrap_or(0)
}

/// Returns the size of the values that `request` must move to or from a home that holds `state`.
fn bytes_to_transfer(request: &ClientRequest, state: &Siblings) -> u64 {
    /// A generous size for the delta of a large data type.
    const DELTA_BYTES: u64 = 4_096;

    let written = bytes_written(&request.op);

    // Sending the base of a delta extends only the default timeout.
    let needs_only_delta = request.timeout.is_none()
        && state
            .versions()
            .iter()
            .all(|version| matches!(version.value, Value::DataType(_)));
    if needs_only_delta {
        written + state.value_bytes().min(DELTA_BYTES)
    } else {
        written + state.value_bytes()
    }
}

/// Returns how many replies must come from homes. Without a sloppy quorum, all must.
fn homes_needed(needs: Needs) -> u8 {
    if needs.sloppy {
        needs.homes
    } else {
        needs.homes.max(needs.total)
    }
}

fn numbers(nodes: &[NodeId]) -> Vec<u32> {
    nodes
        .iter()
        .map(|node| NodeIndex::from_id(*node).number())
        .collect()
}

fn needs_of(status: &Status<'_>, key: &Key, op: &ClientOp) -> Option<Needs> {
    match op {
        ClientOp::Touch(_) | ClientOp::Merge { .. } => None,
        _ => requested_needs(status, key, op),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transfer_uses_up_only_an_explicit_timeout() {
        let timeout = Some(Span::from_ms(500));
        assert_eq!(transfer_ns(100 << 10, timeout, 100), 1_000_000_000);
        assert_eq!(transfer_ns(100 << 10, None, 100), 0);
        assert_eq!(transfer_ns(100 << 10, timeout, 0), 0);
    }
}
