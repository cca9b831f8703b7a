//! The `QuorumTruth` invariant: a response lists enough distinct nodes, and each of them actually answered.
//!
//! For a put, each listed node durably holds the write or a later version at the time of the response. For a
//! get, each was asked after the get started, and the result contains what they returned and nothing else. A
//! fallback or a recovering home without the key counts only together with an intact home or a node that has
//! a copy, and only after [waiting](patience) for the homes. The nodes' states must justify the outcome of a
//! [conditional put](conditions). A put has [similar rules](put_homes) for its homes.

mod conditions;
mod gets;
pub(crate) mod needs;
mod patience;
mod put_homes;
mod refusals;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

use cartwheel_check::ViolationKind;
use cartwheel_core::bucket::Bucket;
use cartwheel_core::id::{CallId, NodeId, OpId, RequestId};
use cartwheel_core::version::{Digest, Dot, Policy, Siblings};
use cartwheel_core::{Answer, ClientError, ClientOp, ClientRequest, Key, Quorum, Status};

use self::conditions::ConditionOracle;
use self::gets::{PendingGet, find_get_problem};
use self::needs::{QuorumNeeds, default_w, find_quorum_problem, needs_of};
use self::put_homes::PutHomes;
use self::refusals::{Refusals, find_missed_hint};
use super::durable::Claim;
use crate::oracles::Findings;
use crate::oracles::evidence::NodeKnowledge;
use crate::oracles::evidence::facts::Facts;
use crate::oracles::evidence::losses::Losses;
use crate::oracles::evidence::one_value::Missing;
use crate::oracles::findings::found;
use crate::oracles::versions::expiry::ExpiryOracle;
use crate::scenario::invariant::Invariant;
use crate::util::lookup::Lookup;
use crate::util::words::{join, seconds};
use crate::workload::Truth;
use crate::workload::changes::has_seen;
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
pub struct QuorumOracle {
    /// The requests that may have to wait for their node to start, or for clock readings.
    waiting: BTreeMap<(NodeId, CallId), ClientOp>,
    puts: BTreeMap<(NodeId, CallId), PendingPut>,
    /// When each put was first received. A retry may join an attempt that has been running since then.
    first_received: Lookup<RequestId, u64>,
    /// The forwarded puts, by forwarding node and operation.
    forwards: Lookup<(NodeId, OpId), PendingPut>,
    pub put_homes: PutHomes,
    /// The responses already seen for each put, since nodes may forward and resend them.
    responses: Lookup<RequestId, Vec<(Dot, Vec<NodeId>)>>,
    /// The gets, including those with which conditional puts start.
    gets: BTreeMap<(NodeId, CallId), PendingGet>,
    conditions: ConditionOracle,
    /// The `gets` of conditional puts, which any node may run.
    conditional_calls: BTreeSet<(NodeId, CallId)>,
    /// The lowest `n_val` below N with which each running node has received a request for a bucket.
    fewest_homes: BTreeMap<(NodeId, Bucket), u8>,
    refusals: Refusals,
}

impl QuorumOracle {
    /// Registers a request. `id` is unique to it, even if the client reused a request ID.
    /// Returns whether a get of `key` is running, which may hold any version that it has read.
    pub fn is_reading(&self, key: &Key) -> bool {
        self.gets.values().any(|get| get.key == *key)
    }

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

        let usual_timeout = snapshot.process(node).config.request_timeout;
        let timeout = request
            .timeout
            .map_or(usual_timeout, |own| own.min(usual_timeout));
        let fewest_homes = self.note_homes(&status, &key);
        if let Some(mut get) = PendingGet::of(at_ns, timeout.as_nanos() as u64, &request.op, &status, &key) {
            get.fewest_homes = fewest_homes;
            if get.condition.is_some() {
                self.conditions.on_attempt((node, request.call), id);
                self.conditional_calls.insert((node, request.call));
            }
            self.gets.insert((node, request.call), get);
        }
        if !matches!(request.op, ClientOp::Get(_)) {
            let (needs, _) = needs_of(&request.op, &status, &key);
            self.first_received.get_or_insert_with(id, || at_ns);
            self.put_homes.on_request(snapshot, (node, id), &key, timeout);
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
    pub fn note_hints(&mut self, snapshot: &ClusterSnapshot<'_>, facts: &Facts, call: (NodeId, CallId)) {
        if let Some(get) = self.gets.get_mut(&call) {
            get.hinted = self.refusals.hinted_states(snapshot, facts, &get.key);
        }
    }

    /// Records the `n_val` that a node has for `key`, and returns the lowest so far if that is below N.
    fn note_homes(&mut self, status: &Status<'_>, key: &Key) -> Option<u8> {
        let cluster = status.cluster();
        if cluster.props.is_empty() || !status.serves() {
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

    /// Checks `node`'s acknowledgement of `put`. If the response is new, returns the put with the time it was
    /// first received.
    pub fn check_put(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        (known, evidence): (&NodeKnowledge, &Facts),
        node: NodeId,
        mut put: PendingPut,
        answer: &Answer,
        findings: &mut Findings,
    ) -> Option<PendingPut> {
        let dot = answer.dot?;
        if !self.note_response(&put, dot, &answer.by) {
            return None;
        }
        if let Some(first_ns) = self.first_received.get(&put.request) {
            put.at_ns = *first_ns;
        }
        findings.count(Invariant::QuorumTruth, 1);

        let key = &put.key;
        let facts = |problem: &str| {
            found(ViolationKind::ShortWriteQuorum, node, snapshot.at_ns)
                .key(key)
                .write(snapshot.truth.of_request(put.request))
                .detail(problem)
        };
        let sentence = |problem: String| describe(snapshot.at_ns, node, key, Some(dot), answer, &problem);

        let homes = snapshot.first_homes(key, put.needs.n);
        let problem = find_quorum_problem(put.needs, &homes, &answer.by).or_else(|| {
            self.put_homes
                .find_problem(snapshot, evidence, node, &put, &answer.by)
        });
        if let Some(problem) = problem {
            findings.add(Invariant::QuorumTruth, facts(&problem), || sentence(problem));
            return Some(put);
        }

        let state = &answer.siblings;
        let problem = find_missing_write(snapshot.truth, put.request, dot, state)
            .or_else(|| find_missing_copy(snapshot, known, node, &put, answer, findings));
        if let Some(problem) = problem {
            let missing = if has_seen(state, dot) {
                Missing::State(state)
            } else {
                Missing::Dot(dot)
            };
            findings.add_missing(Invariant::QuorumTruth, key, missing, facts(&problem), || {
                sentence(problem)
            });
        }
        Some(put)
    }

    /// Records a response to `put`. Returns `false` if it repeats an earlier one, and needs no check.
    fn note_response(&mut self, put: &PendingPut, dot: Dot, by: &[NodeId]) -> bool {
        let earlier = self
            .responses
            .get_or_insert_with(put.request, || Vec::with_capacity(1));

        // A repeated response is not checked again, since its nodes may have changed roles in the meantime.
        // The exception is a retry that needs more nodes than the response lists.
        let is_enough = by.len() >= put.needs.total.max(put.needs.homes);
        if is_enough && earlier.iter().any(|(other, nodes)| *other == dot && nodes == by) {
            return false;
        }

        earlier.push((dot, by.to_vec()));
        true
    }

    /// Returns `answer` without the nodes that only count as fallbacks, if a get has any.
    pub fn without_abstainers(
        &self,
        call: (NodeId, CallId),
        answer: &Answer,
        losses: &Losses,
    ) -> Option<Answer> {
        let get = self.gets.get(&call).filter(|get| !get.recovering.is_empty())?;
        let mut answer = answer.clone();
        answer.by.retain(|node| !get.has_abstained(*node, losses));
        Some(answer)
    }

    /// Checks the response to a get, or to a conditional put, against the replies of the replicas.
    pub fn check_read(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        (node, call): (NodeId, CallId),
        result: &Result<Answer, ClientError>,
        (losses, facts, expiry): (&Losses, &Facts, &ExpiryOracle),
        findings: &mut Findings,
    ) {
        let Some(mut get) = self.gets.remove(&(node, call)) else {
            return;
        };
        if let Some(condition) = get.condition.take() {
            self.conditional_calls.remove(&(node, call));
            for process in snapshot.remaining() {
                let state = process.disk.read(&get.key);
                get.add_state(process.config.node, state);
            }
            let times = expiry.earliest_wall(get.at_ns)..=expiry.latest_wall;
            self.conditions.check(
                snapshot,
                (node, call),
                get,
                (&condition, &times),
                result,
                findings,
            );
            return;
        }
        let Ok(answer) = result else { return };
        findings.count(Invariant::QuorumTruth, 1);

        let early = if get.notfound_ok || !answer.siblings.is_empty() {
            patience::find_early_response(snapshot, facts, node, &get)
        } else {
            snapshot.status(node).and_then(|status| {
                let w = default_w(&status, &get.key, get.needs.n);
                get.find_early_not_found(node, w, &silent_nodes(snapshot, node, get.at_ns))
            })
        };

        get.needs
            .relax_for(snapshot.replicas_of_get(node, &get.key), findings);

        let homes = get.homes(snapshot, node);
        let keeps_one_value = findings.one_value.contains(&get.key);
        let problem = find_get_problem(losses, snapshot.truth, &get, &homes, answer, keeps_one_value);
        let missed = find_missed_hint(snapshot, facts, node, &get, answer).filter(|_| !keeps_one_value);
        if let Some(problem) = problem.or(early).or(missed) {
            let facts = found(ViolationKind::ShortReadQuorum, node, snapshot.at_ns)
                .key(&get.key)
                .detail(&problem);
            findings.add(Invariant::QuorumTruth, facts, || {
                describe(snapshot.at_ns, node, &get.key, None, answer, &problem)
            });
        }
    }

    pub fn forget(&mut self, is_old: impl Fn(RequestId) -> bool) {
        self.first_received.retain(|request, _| !is_old(*request));
        self.forwards.retain(|_, put| !is_old(put.request));
        self.responses.retain(|request, _| !is_old(*request));
        self.put_homes.forget(is_old);
    }

    pub fn on_crash(&mut self, node: NodeId) {
        self.puts.retain(|(other, _), _| *other != node);
        self.gets.retain(|(other, _), _| *other != node);
        self.conditional_calls.retain(|(other, _)| *other != node);
        self.fewest_homes.retain(|(other, _), _| *other != node);
        self.put_homes.on_crash(node);
    }
}

/// Returns the nodes that `node` may regard as silent, if it has waited for them since `asked_ns`.
fn silent_nodes(snapshot: &ClusterSnapshot<'_>, node: NodeId, asked_ns: u64) -> Vec<NodeId> {
    let Some(status) = snapshot.status(node) else {
        return Vec::new();
    };
    let cluster = status.cluster();
    let unavailable = [status.suspected(), status.down()].concat();

    // Half of the timeout allows for a fast clock.
    let is_overdue =
        Duration::from_nanos(snapshot.at_ns - asked_ns) >= snapshot.process(node).config.replica_timeout / 2;
    cluster
        .members
        .keys()
        .copied()
        .filter(|member| is_overdue || unavailable.contains(member) || cluster.is_gone(*member))
        .collect()
}

fn calls_of(node: NodeId) -> RangeInclusive<(NodeId, CallId)> {
    (node, CallId(0))..=(node, CallId(u64::MAX))
}

fn describe(at_ns: u64, node: NodeId, key: &Key, dot: Option<Dot>, answer: &Answer, problem: &str) -> String {
    let what = dot.map_or_else(|| "a read".to_string(), |dot| format!("the write {dot}"));
    let at = seconds(at_ns);
    let by = if answer.by.is_empty() {
        "no node".into()
    } else {
        join(&answer.by, "+")
    };
    format!("{node} responded to {what} of {key} at {at}, with a quorum of {by}, but {problem}")
}

/// Describes the problem if `state` neither contains the write nor has seen it.
fn find_missing_write(truth: &Truth, request: RequestId, dot: Dot, state: &Siblings) -> Option<String> {
    // A numbered retry replaces the earlier attempts without listing their dots.
    let has_seen_retry = state
        .versions()
        .iter()
        .any(|version| version.past.attempt_of(request) > 0);
    if has_seen(state, dot) || has_seen_retry {
        return None;
    }

    // Causal histories are pruned, so the ground truth counts too.
    if let Some(write) = truth.of_request(request)
        && truth.is_among(write, &truth.known_in(state))
    {
        return None;
    }
    Some("the response has neither this write nor a later one".into())
}

/// Describes a node that the response to `put` lists, although it has not confirmed the write to `node`, or
/// does not hold it.
fn find_missing_copy(
    snapshot: &ClusterSnapshot<'_>,
    known: &NodeKnowledge,
    node: NodeId,
    put: &PendingPut,
    answer: &Answer,
    findings: &Findings,
) -> Option<String> {
    let key = &put.key;
    let hides_versions = answer.seen.is_some() && findings.one_value.contains(key);
    let policy = if hides_versions {
        Policy::OneValue
    } else {
        Policy::KeepSiblings
    };

    // A node answers a retry with its first response, even after the write was deleted and reaped.
    let write = snapshot.truth.of_request(put.request);
    let is_reaped =
        write.is_some_and(|write| known.reaped_tombstones.is_optional(snapshot.truth, key, write));

    // Nodes send full states, so a node with the write has everything that its coordinator held at the time.
    let state = &answer.siblings;
    let requests = &known.replica_requests;
    for &by in &answer.by {
        if by != node && !requests.has_acknowledged(node, by, key, state, policy) {
            return Some(format!("{by} has not confirmed it to {node}"));
        }

        let claim = Claim {
            node: by,
            key,
            state,
            since_ns: put.at_ns,
        };
        if !is_reaped && !claim.holds(snapshot, &known.losses) {
            return Some(format!("{by} does not hold it durably"));
        }
    }
    None
}

/// Checks that a put started under a lower N is not acknowledged with that N's W once gets rely on the higher
/// N. Bucket properties can change W while a put runs, so only clusters without them are checked.
pub fn check_n_in_force(
    snapshot: &ClusterSnapshot<'_>,
    node: NodeId,
    key: &Key,
    answer: &Answer,
    findings: &mut Findings,
) {
    let Some(cluster) = snapshot.status(node).map(|status| status.cluster()) else {
        return;
    };

    let w = snapshot.process(node).config.w;
    let n = cluster.homes_per_get();
    let copies = answer.by.len();
    if cluster.props.is_empty() && w.resolve(Quorum::Majority, n).is_ok_and(|w| copies < w.into()) {
        let facts = found(ViolationKind::Other, node, snapshot.at_ns).key(key);
        findings.add(Invariant::QuorumTruth, facts, || {
            let at = seconds(snapshot.at_ns);
            format!("{node} acknowledged a put of {key} with {copies} copies at {at}, when N was {n}")
        });
    }
}

/// Checks that `node` gives `key` the number of homes that its bucket, its type or else the cluster has. The other
/// checks rely on that number.
pub fn check_homes(snapshot: &ClusterSnapshot<'_>, node: NodeId, key: &Key, findings: &mut Findings) {
    let Some(status) = snapshot.status(node) else {
        return;
    };
    let cluster = status.cluster();
    if cluster.props.is_empty() && cluster.types.is_empty() {
        return;
    }

    let of_bucket = cluster.props_of(&Bucket::of(key)).n_val;
    let n_val = of_bucket.or_else(|| cluster.props_of_type(key.bucket_type())?.n_val);
    let expected = n_val.unwrap_or(u8::MAX).min(cluster.homes_per_key());
    let n = status.effective_props_of_key(key).n;
    if n != expected {
        let facts = found(ViolationKind::Other, node, snapshot.at_ns).key(key);
        findings.add(Invariant::QuorumTruth, facts, || {
            let at = seconds(snapshot.at_ns);
            format!("{node} gives {key} {n} homes at {at}, instead of {expected}")
        });
    }
}

#[cfg(test)]
mod tests;
