//! The `QuorumTruth` invariant: a response lists enough distinct nodes, and each of them actually answered.
//!
//! For a put, each listed node durably holds the write or a later version at the time of the response. For a
//! get, each was asked after the get started, and the result contains what they returned and nothing else. A
//! fallback or a recovering home without the key counts only together with an intact home or a node that has
//! a copy, and only after [waiting](patience) for the homes. The nodes' states must justify the outcome of a
//! [conditional put](conditions). A put has [similar rules](put_homes) for its homes.

mod conditions;
pub(crate) mod gets;
pub(crate) mod needs;
mod patience;
mod put_homes;
pub(crate) mod refusals;

use std::borrow::Cow;
use std::time::Duration;

use cartwheel_check::ViolationKind;
use cartwheel_core::bucket::Bucket;
use cartwheel_core::id::{NodeId, RequestId};
use cartwheel_core::message::{Message, ReplicaError, ReplicaMessage};
use cartwheel_core::version::{Dot, Policy, Siblings};
use cartwheel_core::{Answer, ClientError, ClientOp, ClientRequest, Input, InvalidRequest, Key, Quorum};

use self::conditions::ConditionOracle;
use self::gets::{PendingGet, find_get_problem};
use self::needs::{default_w, find_quorum_problem};
use self::put_homes::PutHomes;
use self::refusals::find_missed_hint;
use super::durable::Claim;
use crate::oracles::Findings;
use crate::oracles::evidence::Evidence;
use crate::oracles::evidence::one_value::Missing;
use crate::oracles::evidence::running_requests::{PendingPut, timeout_of};
use crate::oracles::facts::{Forgotten, Reply, Scene, Subscriber};
use crate::oracles::findings::found;
use crate::oracles::requests::may_have_props;
use crate::scenario::invariant::Invariant;
use crate::util::words::{join, seconds};
use crate::workload::Truth;
use crate::workload::changes::has_seen;
use crate::world::cluster_snapshot::ClusterSnapshot;

#[derive(Debug, Default)]
pub struct QuorumOracle {
    put_homes: PutHomes,
    conditions: ConditionOracle,
}

impl Subscriber for QuorumOracle {
    fn crashed(&mut self, _: Scene<'_>, node: NodeId) {
        self.put_homes.on_crash(node);
    }

    fn received(
        &mut self,
        Scene {
            snapshot,
            evidence,
            findings,
        }: Scene<'_>,
        node: NodeId,
        input: &Input,
    ) {
        match input {
            Input::Client(request) => check_homes(snapshot, node, &request.key, findings),
            Input::Peer {
                from,
                message:
                    Message::Replica(ReplicaMessage::WriteReply {
                        op,
                        result: Err(error),
                    }),
            } if !matches!(error, ReplicaError::Fenced(_))
                && let Some(write) = evidence.replica_requests.get(node, *op) =>
            {
                self.put_homes
                    .on_rejection(snapshot.at_ns, node, *from, &write.key);
            }
            _ => {}
        }
    }

    fn requested(
        &mut self,
        Scene { snapshot, .. }: Scene<'_>,
        node: NodeId,
        id: RequestId,
        request: &ClientRequest,
    ) {
        match &request.op {
            ClientOp::Get(_) => return,
            ClientOp::Put { options, .. } if options.condition.is_some() => {
                self.conditions.on_attempt((node, request.call), id);
            }
            _ => {}
        }
        self.put_homes.on_request(
            snapshot,
            (node, id),
            &request.key,
            timeout_of(snapshot, node, request),
        );
    }

    fn put_offered(&mut self, scene: Scene<'_>, node: NodeId, id: RequestId, key: &Key, time_left: Duration) {
        self.put_homes
            .on_request(scene.snapshot, (node, id), key, time_left);
    }

    fn forgotten(&mut self, _: Scene<'_>, old: &Forgotten<'_>) {
        self.put_homes.forget(old.is_old);
    }

    fn put_answered(
        &mut self,
        Scene {
            snapshot,
            evidence,
            findings,
        }: Scene<'_>,
        node: NodeId,
        put: &PendingPut,
        answer: &Answer,
    ) {
        let Some(dot) = answer.dot else { return };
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
                .find_problem(snapshot, &evidence.excuses, node, put, &answer.by)
        });
        if let Some(problem) = problem {
            findings.add(Invariant::QuorumTruth, facts(&problem), || sentence(problem));
            return;
        }

        let state = &answer.siblings;
        let problem = find_missing_write(snapshot.truth, put.request, dot, state)
            .or_else(|| find_missing_copy(snapshot, evidence, node, put, answer, findings));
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
    }

    fn replied(
        &mut self,
        Scene {
            snapshot,
            evidence,
            findings,
        }: Scene<'_>,
        node: NodeId,
        reply: &Reply<'_>,
    ) {
        // Only an application can ask for a number of homes.
        if !evidence.is_of_application {
            match (reply.result, reply.put) {
                (Ok(answer), Some(put)) if answer.by.len() >= put.needs.total => {
                    check_n_in_force(snapshot, node, &put.key, answer, findings);
                }
                (Err(error @ ClientError::Invalid(InvalidRequest::Replicas { .. })), _) => {
                    let facts = found(ViolationKind::Other, node, snapshot.at_ns);
                    findings.add(Invariant::QuorumTruth, facts, || {
                        format!(
                            "{node} refused a valid request at {}: {error}",
                            seconds(snapshot.at_ns)
                        )
                    });
                }
                _ => {}
            }
        }

        let Some(get) = reply.get else { return };
        if let Some(condition) = &get.condition {
            let times = evidence.clocks.earliest_wall(get.at_ns)..=evidence.clocks.latest_wall;
            self.conditions.check(
                snapshot,
                (node, reply.call),
                get.clone(),
                (condition, &times),
                reply.result,
                findings,
            );
        } else if let Some(answer) = reply.answer() {
            check_get(
                Scene {
                    snapshot,
                    evidence,
                    findings,
                },
                node,
                get,
                answer,
            );
        }
    }
}

/// Checks the response to a get against the replies of the replicas.
fn check_get(
    Scene {
        snapshot,
        evidence,
        findings,
    }: Scene<'_>,
    node: NodeId,
    get: &PendingGet,
    answer: &Answer,
) {
    findings.count(Invariant::QuorumTruth, 1);
    let early = if get.notfound_ok || !answer.siblings.is_empty() {
        patience::find_early_response(snapshot, &evidence.excuses, node, get)
    } else {
        snapshot.status(node).and_then(|status| {
            let w = default_w(&status, &get.key, get.needs.n);
            get.find_early_not_found(node, w, &silent_nodes(snapshot, node, get.at_ns))
        })
    };

    let mut get = Cow::Borrowed(get);
    let n = snapshot.replicas_of_get(node, &get.key);
    if n != get.needs.n {
        get.to_mut().needs.relax_for(n, findings);
    }

    let homes = get.homes(snapshot, node);
    let keeps_one_value = findings.one_value.contains(&get.key);
    let problem = find_get_problem(
        &evidence.losses,
        snapshot.truth,
        &get,
        &homes,
        answer,
        keeps_one_value,
    );
    let missed =
        find_missed_hint(snapshot, &evidence.excuses, node, &get, answer).filter(|_| !keeps_one_value);
    if let Some(problem) = problem.or(early).or(missed) {
        let facts = found(ViolationKind::ShortReadQuorum, node, snapshot.at_ns)
            .key(&get.key)
            .detail(&problem);
        findings.add(Invariant::QuorumTruth, facts, || {
            describe(snapshot.at_ns, node, &get.key, None, answer, &problem)
        });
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
    evidence: &Evidence,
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
        write.is_some_and(|write| evidence.reaped_tombstones.is_optional(snapshot.truth, key, write));

    // Nodes send full states, so a node with the write has everything that its coordinator held at the time.
    let state = &answer.siblings;
    let requests = &evidence.replica_requests;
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
        if !is_reaped && !claim.holds(snapshot, &evidence.losses) {
            return Some(format!("{by} does not hold it durably"));
        }
    }
    None
}

/// Checks that a put started under a lower N is not acknowledged with that N's W once gets rely on the higher
/// N. Bucket properties can change W while a put runs, so only clusters without them are checked.
fn check_n_in_force(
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
    if !may_have_props(cluster, key) && w.resolve(Quorum::Majority, n).is_ok_and(|w| copies < w.into()) {
        let facts = found(ViolationKind::Other, node, snapshot.at_ns).key(key);
        findings.add(Invariant::QuorumTruth, facts, || {
            let at = seconds(snapshot.at_ns);
            format!("{node} acknowledged a put of {key} with {copies} copies at {at}, when N was {n}")
        });
    }
}

/// Checks that `node` gives `key` the number of homes that its bucket, its type or else the cluster has. The other
/// checks rely on that number.
fn check_homes(snapshot: &ClusterSnapshot<'_>, node: NodeId, key: &Key, findings: &mut Findings) {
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
