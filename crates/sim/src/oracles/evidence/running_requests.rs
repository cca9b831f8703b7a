//! The clients' requests that nodes are working on: what each needs, and which replies it has received.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

use cartwheel_core::bucket::Bucket;
use cartwheel_core::id::{CallId, NodeId, OpId, RequestId};
use cartwheel_core::version::{Digest, Dot, Siblings};
use cartwheel_core::{Answer, ClientOp, ClientRequest, Key, Status};

use crate::oracles::Findings;
use crate::oracles::evidence::excuses::Excuses;
use crate::oracles::requests::may_have_props;
use crate::oracles::requests::quorum::gets::PendingGet;
use crate::oracles::requests::quorum::needs::{QuorumNeeds, needs_of};
use crate::oracles::requests::quorum::refusals::Refusals;
use crate::util::lookup::Lookup;
use crate::world::cluster_snapshot::ClusterSnapshot;

#[derive(Clone, Debug)]
pub struct PendingPut {
    /// When the coordinator, or the forwarding node, received the put.
    pub at_ns: u64,
    pub request: RequestId,
    pub key: Key,
    pub needs: QuorumNeeds,
}

#[derive(Clone, Copy, Debug)]
pub enum ReplicaReply<'a> {
    State(&'a Siblings),
    Digest(Digest),
    Recovering,
    Error,
}

#[derive(Debug, Default)]
pub struct RunningRequests {
    /// The requests that may have to wait for their node to start, or for clock readings.
    waiting: BTreeMap<(NodeId, CallId), ClientOp>,
    puts: BTreeMap<(NodeId, CallId), PendingPut>,
    /// When each put was first received. A retry may join an attempt that has been running since then.
    first_received: Lookup<RequestId, u64>,
    /// The forwarded puts, by forwarding node and operation.
    forwards: Lookup<(NodeId, OpId), PendingPut>,

    /// The responses already seen for each put, since nodes may forward and resend them.
    responses: Lookup<RequestId, Vec<(Dot, Vec<NodeId>)>>,
    /// The gets, including those with which conditional puts start.
    gets: BTreeMap<(NodeId, CallId), PendingGet>,

    /// The `gets` of conditional puts, which any node may run.
    conditional_calls: BTreeSet<(NodeId, CallId)>,
    /// The lowest `n_val` below N with which each running node has received a request for a bucket.
    fewest_homes: BTreeMap<(NodeId, Bucket), u8>,
    refusals: Refusals,
}

impl RunningRequests {
    /// Returns whether a get of `key` is running, which may hold any version that it has read.
    pub fn is_reading(&self, key: &Key) -> bool {
        self.gets.values().any(|get| get.key == *key)
    }

    /// Registers a request. `id` is unique to it, even if the client reused a request ID.
    pub fn on_request(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeId,
        id: RequestId,
        request: &ClientRequest,
    ) {
        let at_ns = snapshot.at_ns;
        let key = request.key.clone();
        let Some(status) = snapshot.status(node) else {
            return;
        };
        if !status.serves() || snapshot.process(node).config.compares_clocks {
            self.waiting.insert((node, request.call), request.op.clone());
        }

        let timeout = timeout_of(snapshot, node, request);
        let fewest_homes = self.note_homes(&status, &key);
        if let Some(mut get) = PendingGet::of(at_ns, timeout.as_nanos() as u64, &request.op, &status, &key) {
            get.fewest_homes = fewest_homes;
            if get.condition.is_some() {
                self.conditional_calls.insert((node, request.call));
            }
            self.gets.insert((node, request.call), get);
        }
        if !matches!(request.op, ClientOp::Get(_)) {
            let (needs, _) = needs_of(&request.op, &status, &key);
            self.first_received.get_or_insert_with(id, || at_ns);

            let put = PendingPut {
                at_ns,
                request: id,
                key,
                needs,
            };
            self.puts.insert((node, request.call), put);
        }
    }

    /// Called when `node` refuses to store `state`.
    pub fn on_write_refused(&mut self, node: NodeId, key: &Key, state: &Siblings) {
        self.refusals.record(node, key, state);
    }

    /// Records the refused writes that the get of `call` has to find. Call this after [`Self::on_request`].
    pub fn note_hints(&mut self, snapshot: &ClusterSnapshot<'_>, excuses: &Excuses, call: (NodeId, CallId)) {
        if let Some(get) = self.gets.get_mut(&call) {
            get.hinted = self.refusals.hinted_states(snapshot, excuses, &get.key);
        }
    }

    /// Records the `n_val` that a node has for `key`, and returns the lowest so far if that is below N.
    fn note_homes(&mut self, status: &Status<'_>, key: &Key) -> Option<u8> {
        let cluster = status.cluster();
        if !may_have_props(cluster, key) || !status.serves() {
            return None;
        }

        let n = status.effective_props_of_key(key).n;
        let bucket = (status.node(), Bucket::of(key));
        if n < cluster.homes_per_get() {
            let fewest = self.fewest_homes.entry(bucket.clone()).or_insert(n);
            *fewest = n.min(*fewest);
        }
        self.fewest_homes
            .get(&bucket)
            .copied()
            .filter(|fewest| *fewest < n)
    }

    /// Recomputes the quorums of the requests that `node` started after a wait, since it may have learned new
    /// bucket properties in the meantime.
    pub fn end_waits(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId) {
        if self.waiting.is_empty() {
            return;
        }
        let Some(status) = snapshot.status(node).filter(|status| status.serves()) else {
            return;
        };

        let started = self
            .waiting
            .extract_if(calls_of(node), |(_, call), _| !status.is_waiting(*call));
        for (call, op) in started {
            if let Some(put) = self.puts.get_mut(&call) {
                (put.needs, _) = needs_of(&op, &status, &put.key);
            }
            if let Some(get) = self.gets.get_mut(&call)
                && let Some(started) = PendingGet::of(get.at_ns, get.timeout_ns, &op, &status, &get.key)
            {
                *get = started;
            }
        }
    }

    pub fn on_forward(&mut self, node: NodeId, op: OpId, put: PendingPut) {
        self.forwards.get_or_insert_with((node, op), || put);
    }

    /// Called when `node` receives the state of `key`, or only its digest, from `from` or its own disk. It
    /// asked at `asked_ns`.
    pub fn on_replica_reply(
        &mut self,
        node: NodeId,
        from: NodeId,
        asked_ns: u64,
        key: &Key,
        reply: ReplicaReply<'_>,
    ) {
        if let ReplicaReply::State(held) = reply {
            self.on_held(from, key, held);
        }

        let gets = self.gets.range_mut(calls_of(node));
        for (_, get) in gets.filter(|(_, get)| get.at_ns <= asked_ns && get.key == *key) {
            match reply {
                ReplicaReply::State(held) => get.answers.push((from, held.clone())),
                ReplicaReply::Digest(digest) => get.digests.push((from, digest)),
                ReplicaReply::Recovering => get.recovering.push(from),
                ReplicaReply::Error => get.failed.push(from),
            }
        }
    }

    /// Called when `node` has or sends a `state`, by which the coordinator of a conditional put may judge it.
    pub fn on_held(&mut self, node: NodeId, key: &Key, state: &Siblings) {
        for call in &self.conditional_calls {
            if let Some(get) = self.gets.get_mut(call).filter(|get| get.key == *key) {
                get.add_state(node, state);
            }
        }
    }

    pub fn take_put(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeId,
        call: CallId,
        findings: &mut Findings,
    ) -> Option<PendingPut> {
        self.waiting.remove(&(node, call));
        let mut put = self.puts.remove(&(node, call))?;
        if snapshot.truth.is_repeated(put.request)
            && let Some(get) = self.gets.get_mut(&(node, call))
        {
            get.retried = Some(put.request);
        }

        put.needs.relax_for(snapshot.replicas(node, &put.key), findings);
        Some(put)
    }

    pub fn forwarded_put(&self, node: NodeId, op: OpId) -> Option<PendingPut> {
        self.forwards.get(&(node, op)).cloned()
    }

    /// Records a response to `put`, and dates that by its first attempt. Returns `false` if the response needs no check.
    pub fn note_response(&mut self, put: &mut PendingPut, Answer { dot, by, .. }: &Answer) -> bool {
        let Some(dot) = *dot else { return false };
        let earlier = self
            .responses
            .get_or_insert_with(put.request, || Vec::with_capacity(1));

        // A repeated response is not checked again, since its nodes may have changed roles in the meantime.
        // The exception is a retry that needs more nodes than the response lists.
        let is_enough = by.len() >= put.needs.total.max(put.needs.homes);
        if is_enough && earlier.iter().any(|(other, nodes)| *other == dot && nodes == by) {
            return false;
        }

        earlier.push((dot, by.clone()));
        if let Some(first_ns) = self.first_received.get(&put.request) {
            put.at_ns = *first_ns;
        }
        true
    }

    pub fn forget(&mut self, is_old: impl Fn(RequestId) -> bool) {
        self.first_received.retain(|request, _| !is_old(*request));
        self.forwards.retain(|_, put| !is_old(put.request));
        self.responses.retain(|request, _| !is_old(*request));
    }

    pub fn on_crash(&mut self, node: NodeId) {
        self.puts.retain(|(other, _), _| *other != node);
        self.gets.retain(|(other, _), _| *other != node);
        self.conditional_calls.retain(|(other, _)| *other != node);
        self.fewest_homes.retain(|(other, _), _| *other != node);
    }

    pub fn take_get(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeId,
        call: CallId,
    ) -> Option<PendingGet> {
        let mut get = self.gets.remove(&(node, call))?;
        if self.conditional_calls.remove(&(node, call)) {
            for process in snapshot.remaining() {
                let state = process.disk.read(&get.key);
                get.add_state(process.config.node, state);
            }
        }
        Some(get)
    }
}

fn calls_of(node: NodeId) -> RangeInclusive<(NodeId, CallId)> {
    (node, CallId(0))..=(node, CallId(u64::MAX))
}

/// Returns the timeout of `request`, or the node's if that is shorter.
pub fn timeout_of(snapshot: &ClusterSnapshot<'_>, node: NodeId, request: &ClientRequest) -> Duration {
    let usual = snapshot.process(node).config.request_timeout;
    request.timeout.map_or(usual, |own| own.min(usual))
}
