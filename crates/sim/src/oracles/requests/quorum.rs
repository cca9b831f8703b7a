//! The `QuorumTruth` invariant: a response lists enough distinct nodes, and each of them actually answered.
//!
//! For a put, each listed node durably holds the write or a later version at the time of the response. For a
//! get, each was asked after the get started, and the result contains what they returned and nothing else. A
//! fallback without the key counts only together with a home or a node that has a copy.

use std::collections::BTreeMap;

use cartwheel_check::{Skip, ViolationKind};
use cartwheel_core::bucket::EffectiveProps;
use cartwheel_core::id::{CallId, NodeId, OpId, RequestId};
use cartwheel_core::version::{Digest, Dot, Policy, Siblings};
use cartwheel_core::{Answer, ClientOp, ClientRequest, Key, Needs, Quorum, ReadOptions};

use super::durable::{Claim, covers};
use crate::oracles::Findings;
use crate::oracles::evidence::losses::Losses;
use crate::oracles::evidence::one_value::Missing;
use crate::oracles::evidence::replica_requests::ReplicaRequests;
use crate::oracles::findings::found;
use crate::oracles::versions::reaped_tombstones::ReapedTombstones;
use crate::scenario::promise::Promise;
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

/// Facts about the nodes collected by other oracles.
#[derive(Debug, Default)]
pub struct NodeKnowledge {
    pub losses: Losses,
    pub replica_requests: ReplicaRequests,
    pub reaped_tombstones: ReapedTombstones,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuorumNeeds {
    /// The number of homes that the key has for this request.
    pub n: u8,
    /// The minimum number of nodes.
    pub total: usize,
    /// The minimum number of homes among these nodes.
    pub homes: usize,
    /// Whether fallbacks count towards the quorum.
    pub sloppy: bool,
}

#[derive(Debug)]
struct PendingGet {
    at_ns: u64,
    key: Key,
    needs: QuorumNeeds,
    notfound_ok: bool,
    answers: Vec<(NodeId, Siblings)>,
    /// The nodes that sent only a digest of their state.
    digests: Vec<(NodeId, Digest)>,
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
    /// The responses already seen for each put, since nodes may forward and resend them.
    responses: Lookup<RequestId, Vec<(Dot, Vec<NodeId>)>>,
    gets: BTreeMap<(NodeId, CallId), PendingGet>,
}

impl QuorumOracle {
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
        let (needs, notfound_ok) = needs_of(&request.op, &props_of(&request.op, &status, &key));
        if let ClientOp::Get(_) = request.op {
            self.gets.insert(
                (node, request.call),
                PendingGet {
                    at_ns,
                    key,
                    needs,
                    notfound_ok,
                    answers: Vec::new(),
                    digests: Vec::new(),
                },
            );
        } else {
            self.first_received.get_or_insert_with(id, || at_ns);
            self.puts.insert(
                (node, request.call),
                PendingPut {
                    at_ns,
                    request: id,
                    key,
                    needs,
                },
            );
        }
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
        for (call, op) in self
            .waiting
            .extract_if((node, CallId(0))..=(node, CallId(u64::MAX)), |(_, call), _| {
                !status.is_waiting(*call)
            })
        {
            let needs_now = |key: &Key| needs_of(&op, &props_of(&op, &status, key));
            if let Some(put) = self.puts.get_mut(&call) {
                put.needs = needs_now(&put.key).0;
            } else if let Some(get) = self.gets.get_mut(&call) {
                (get.needs, get.notfound_ok) = needs_now(&get.key);
            }
        }
    }

    pub fn on_forward(&mut self, node: NodeId, op: OpId, put: PendingPut) {
        self.forwards.get_or_insert_with((node, op), || put);
    }

    /// Called when `node` receives the state of `key`, or only its digest, from `from` or its own disk. It
    /// asked at `asked_ns`.
    pub fn on_replica_state(
        &mut self,
        node: NodeId,
        from: NodeId,
        asked_ns: u64,
        key: &Key,
        held: Result<&Siblings, Digest>,
    ) {
        let gets = self.gets.range_mut((node, CallId(0))..=(node, CallId(u64::MAX)));
        for (_, get) in gets.filter(|(_, get)| get.at_ns <= asked_ns && get.key == *key) {
            match held {
                Ok(held) => get.answers.push((from, held.clone())),
                Err(digest) => get.digests.push((from, digest)),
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
        let n = snapshot.replicas(node, &put.key);
        findings.skip_if(n != put.needs.n, Skip::ClusterChanged);
        put.needs = put.needs.relaxed_for(n);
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
        NodeKnowledge {
            losses,
            replica_requests,
            reaped_tombstones,
        }: &NodeKnowledge,
        node: NodeId,
        put: PendingPut,
        answer: &Answer,
        findings: &mut Findings,
    ) -> Option<PendingPut> {
        let PendingPut {
            at_ns: received_ns,
            request,
            key,
            needs,
        } = put;
        let at_ns = self.first_received.get(&request).copied().unwrap_or(received_ns);
        let dot = answer.dot?;
        let earlier = self
            .responses
            .get_or_insert_with(request, || Vec::with_capacity(1));
        // Nodes may have changed roles since an earlier response, but there must still be enough of them for
        // a retry.
        let is_enough = answer.by.len() >= needs.total.max(needs.homes);
        if is_enough
            && earlier
                .iter()
                .any(|(first, by)| (*first, by) == (dot, &answer.by))
        {
            return None;
        }
        earlier.push((dot, answer.by.clone()));
        // Nodes send full states, so a node with the write has everything that its coordinator held at the
        // time.
        let state = &answer.siblings;
        let hides_versions = answer.seen.is_some() && findings.one_value.contains(&key);
        let shown = (
            state,
            if hides_versions {
                Policy::OneValue
            } else {
                Policy::KeepSiblings
            },
        );
        let has_acknowledged = |by| replica_requests.has_acknowledged(node, by, &key, shown);
        let homes = snapshot.first_homes(&key, needs.n);
        // A node answers a retry with its first response, even after the write was deleted and reaped.
        let write = snapshot.truth.of_request(request);
        let is_reaped = write.is_some_and(|write| reaped_tombstones.is_optional(snapshot.truth, &key, write));
        let facts = |problem: &str| {
            found(ViolationKind::ShortWriteQuorum, node, snapshot.at_ns)
                .key(&key)
                .write(write)
                .detail(problem)
        };
        let sentence = |problem: String| describe(snapshot.at_ns, node, &key, Some(dot), answer, &problem);
        findings.count(Promise::QuorumTruth, 1);
        if let Some(problem) = find_quorum_problem(needs, &homes, &answer.by) {
            findings.add(Promise::QuorumTruth, facts(&problem), || sentence(problem));
            return Some(PendingPut {
                at_ns,
                request,
                key,
                needs,
            });
        }
        let problem = find_missing_write(snapshot.truth, request, dot, state).or_else(|| {
            answer.by.iter().find_map(|&by| {
                let claim = Claim {
                    node: by,
                    key: &key,
                    state,
                    since_ns: at_ns,
                };
                if by != node && !has_acknowledged(by) {
                    Some(format!("{by} has not confirmed it to {node}"))
                } else if !is_reaped && !claim.holds(snapshot, losses) {
                    Some(format!("{by} does not hold it durably"))
                } else {
                    None
                }
            })
        });
        if let Some(problem) = problem {
            let missing = if has_seen(state, dot) {
                Missing::State(state)
            } else {
                Missing::Dot(dot)
            };
            findings.add_missing(Promise::QuorumTruth, &key, missing, facts(&problem), || {
                sentence(problem)
            });
        }
        Some(PendingPut {
            at_ns,
            request,
            key,
            needs,
        })
    }

    pub fn on_get_response(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        (node, call): (NodeId, CallId),
        answer: Option<&Answer>,
        losses: &Losses,
        findings: &mut Findings,
    ) {
        let Some(mut get) = self.gets.remove(&(node, call)) else {
            return;
        };
        let Some(answer) = answer else { return };
        let n = snapshot.replicas_of_get(node, &get.key);
        findings.skip_if(n != get.needs.n, Skip::ClusterChanged);
        get.needs = get.needs.relaxed_for(n);
        let homes = snapshot.first_homes(&get.key, get.needs.n);
        findings.count(Promise::QuorumTruth, 1);
        let keeps_one_value = findings.one_value.contains(&get.key);
        if let Some(problem) = find_get_problem(losses, snapshot.truth, &get, &homes, answer, keeps_one_value)
        {
            let facts = found(ViolationKind::ShortReadQuorum, node, snapshot.at_ns)
                .key(&get.key)
                .detail(&problem);
            findings.add(Promise::QuorumTruth, facts, || {
                describe(snapshot.at_ns, node, &get.key, None, answer, &problem)
            });
        }
    }

    pub fn forget(&mut self, is_old: impl Fn(RequestId) -> bool) {
        self.first_received.retain(|request, _| !is_old(*request));
        self.forwards.retain(|_, put| !is_old(put.request));
        self.responses.retain(|request, _| !is_old(*request));
    }

    pub fn on_crash(&mut self, node: NodeId) {
        self.puts.retain(|(other, _), _| *other != node);
        self.gets.retain(|(other, _), _| *other != node);
    }
}

/// Returns the quorum of `op`, and whether "not found" counts towards it.
fn needs_of(op: &ClientOp, props: &EffectiveProps) -> (QuorumNeeds, bool) {
    let or =
        |asked: Option<Quorum>, default| asked.filter(|asked| *asked != Quorum::Default).or(Some(default));
    let (mut needs, node_confirms, notfound_ok) = match op {
        ClientOp::Put { options, .. }
        | ClientOp::Update { options, .. }
        | ClientOp::Merge { options, .. } => {
            let n = options.n.unwrap_or(props.n);
            let with = |minimum| quorum_needs(n, options.w, props.w, minimum, options.sloppy);
            let mut needs = with(or(options.pw, props.pw));
            // DW is resolved like PW, but any node counts.
            needs.total = needs.total.max(with(or(options.dw, props.dw)).homes);
            (needs, options.node_confirms, false)
        }
        &ClientOp::Get(ReadOptions {
            n,
            r,
            pr,
            sloppy,
            node_confirms,
            notfound_ok,
            ..
        }) => {
            let needs = quorum_needs(n.unwrap_or(props.n), r, props.r, or(pr, props.pr), sloppy);
            (needs, node_confirms, notfound_ok.unwrap_or(props.notfound_ok))
        }
    };
    needs.total = needs
        .total
        .max(node_confirms.unwrap_or(props.node_confirms.min(needs.n)).into());
    (needs, notfound_ok)
}

/// Returns the quorum of `op` without asking the core, or `None` if it exceeds the number of homes.
pub fn requested_needs(status: &cartwheel_core::Status<'_>, key: &Key, op: &ClientOp) -> Option<Needs> {
    let (
        QuorumNeeds {
            n,
            total,
            homes,
            sloppy,
        },
        _,
    ) = needs_of(op, &props_of(op, status, key));
    (total.max(homes) <= n.into()).then_some(Needs {
        n,
        total: total as u8,
        homes: homes as u8,
        sloppy,
    })
}

/// Returns what a request needs if the key has `n` homes. `default` applies if the request does not set a
/// `quorum`.
fn quorum_needs(n: u8, quorum: Quorum, default: Quorum, homes: Option<Quorum>, sloppy: bool) -> QuorumNeeds {
    let resolve = |quorum: Quorum, default| quorum.resolve(default, n).map_or(usize::MAX, usize::from);
    // If a bucket has fewer homes than the default quorum, all of its homes are enough.
    let default = if let Quorum::Count(count) = default {
        Quorum::Count(count.min(n))
    } else {
        default
    };
    let homes = match homes {
        None | Some(Quorum::Default) => 0,
        Some(Quorum::Count(count)) => count.min(n).into(),
        Some(homes) => resolve(homes, Quorum::Majority),
    };
    QuorumNeeds {
        n,
        total: resolve(quorum, default),
        homes,
        sloppy,
    }
}

/// Returns the properties that apply to `op`. After N is raised, gets do not ask the new homes until those
/// have fetched their data.
fn props_of(op: &ClientOp, status: &cartwheel_core::Status<'_>, key: &Key) -> EffectiveProps {
    let props = status.effective_props_of_key(key);
    let n_max = if let ClientOp::Get(_) = op {
        status.cluster().homes_per_get()
    } else {
        props.n
    };
    EffectiveProps {
        n: props.n.min(n_max),
        ..props
    }
}

impl QuorumNeeds {
    /// Relaxes the requirements if the number of homes has changed in the meantime, because the node may have
    /// used either.
    fn relaxed_for(self, n: u8) -> Self {
        if n == self.n {
            self
        } else {
            Self {
                n: n.max(self.n),
                total: 1,
                homes: 0,
                ..self
            }
        }
    }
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

/// Describes the problem if `by` contains too few nodes, one node twice, or a node with the wrong role.
fn find_quorum_problem(needs: QuorumNeeds, homes: &[NodeId], by: &[NodeId]) -> Option<String> {
    let repeated = by
        .iter()
        .enumerate()
        .find(|(index, node)| by[..*index].contains(node));
    let at_homes = by.iter().filter(|node| homes.contains(node)).count();
    if let Some((_, node)) = repeated {
        Some(format!("{node} is counted twice"))
    } else if by.len() < needs.total {
        Some(format!("the request needs {} nodes", needs.total))
    } else if at_homes < needs.homes {
        Some(format!("the request needs {} homes, not {at_homes}", needs.homes))
    } else if !needs.sloppy && at_homes < by.len() {
        Some("one of them is not a home of the key".into())
    } else {
        None
    }
}

/// Describes the problem if `state` neither contains the write nor has seen it.
fn find_missing_write(truth: &Truth, request: RequestId, dot: Dot, state: &Siblings) -> Option<String> {
    let knows = || {
        truth
            .of_request(request)
            .is_some_and(|write| truth.is_among(write, &truth.known_in(state)))
    };
    (!has_seen(state, dot) && !knows()).then(|| "the response has neither this write nor a later one".into())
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
    if cluster.props.is_empty()
        && w.resolve(cartwheel_core::Quorum::Majority, n)
            .is_ok_and(|w| copies < w.into())
    {
        let facts = found(ViolationKind::Other, node, snapshot.at_ns).key(key);
        findings.add(Promise::QuorumTruth, facts, || {
            format!(
                "{node} acknowledged a put of {key} with {copies} copies at {}, when N was {n}",
                seconds(snapshot.at_ns)
            )
        });
    }
}

/// Describes what is wrong with the response to a get. If the bucket `keeps_one_value`, the response may
/// contain a later version instead of the one a node sent.
fn find_get_problem(
    losses: &Losses,
    truth: &Truth,
    get: &PendingGet,
    homes: &[NodeId],
    answer: &Answer,
    keeps_one_value: bool,
) -> Option<String> {
    let PendingGet {
        needs,
        notfound_ok,
        answers,
        digests,
        ..
    } = get;
    // Without `notfound_ok`, the homes may all have nothing. The response is then empty, and R does not
    // matter.
    let is_last_word = !notfound_ok && answer.siblings.is_empty();
    let needs = if is_last_word {
        QuorumNeeds {
            total: 0,
            homes: 0,
            ..*needs
        }
    } else {
        *needs
    };
    // An attempt's timestamp does not count once a later attempt has superseded it.
    let latest = |state: &Siblings| {
        let seen = answer.context().0;
        let current = state
            .versions()
            .iter()
            .filter(|version| seen.attempt_of(version.request) <= version.past.attempt_of(version.request));
        current.map(|version| version.written_at).max()
    };
    // Nor does that of a version which another reply supersedes, although the response may hide its successor.
    let is_outranked = |held: &Siblings| {
        let received = || answers.iter().flat_map(|(_, other)| other.versions());
        let rest = held
            .versions()
            .iter()
            .filter(|old| !received().any(|new| new.past.contains(old.dot)));
        latest(&answer.siblings) >= latest(&Siblings::from_versions(rest.cloned().collect()))
    };
    let has_copy = |by: &NodeId| {
        answers.iter().any(|(node, held)| node == by && !held.is_empty())
            || digests.iter().any(|(node, _)| node == by)
    };
    let has_witness = answer.by.iter().any(|by| homes.contains(by) || has_copy(by));
    let is_unsupported = |by: &&NodeId| {
        let counts_empty = *notfound_ok && has_witness;
        !answers.iter().any(|(node, held)| {
            let has_digest = || {
                digests
                    .iter()
                    .any(|(node, digest)| node == *by && *digest == held.digest())
            };
            (node == *by || has_digest())
                && (counts_empty || !held.is_empty())
                && (covers(
                    truth,
                    &answer.siblings,
                    &losses.without_spent(truth, &get.key, held),
                ) || (keeps_one_value && is_outranked(held)))
        })
    };
    let is_known = |dot| {
        answers
            .iter()
            .any(|(_, held)| held.versions().iter().any(|held| held.dot == dot))
    };
    let find_invented = || {
        answer
            .siblings
            .versions()
            .iter()
            .find(|version| !is_known(version.dot))
    };
    find_quorum_problem(needs, homes, &answer.by)
        .or_else(|| {
            let by = answer.by.iter().find(is_unsupported)?;
            Some(format!("{by} has sent no reply that the response contains"))
        })
        .or_else(|| Some(format!("no node has sent it {}", find_invented()?.dot)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracles::test_history::{dot, key, siblings, version};

    const HOMES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

    fn needs(total: usize, homes: usize, sloppy: bool) -> QuorumNeeds {
        QuorumNeeds {
            n: 3,
            total,
            homes,
            sloppy,
        }
    }

    #[test]
    fn a_quorum_is_never_larger_than_the_number_of_homes() {
        let needs_for =
            |n| super::quorum_needs(n, Quorum::Default, Quorum::Count(2), Some(Quorum::All), true);
        assert_eq!((needs_for(3).total, needs_for(3).homes), (2, 3));
        assert_eq!((needs_for(1).total, needs_for(1).homes), (1, 1));
    }

    fn problem(needs: QuorumNeeds, by: &[u64]) -> Option<String> {
        let by: Vec<NodeId> = by.iter().copied().map(NodeId).collect();
        find_quorum_problem(needs, &HOMES, &by)
    }

    #[test]
    fn each_node_counts_once_and_fallbacks_do_not_count_as_homes() {
        assert_eq!(problem(needs(2, 0, true), &[1, 4]), None);
        assert_eq!(
            problem(needs(2, 0, true), &[1, 1]).unwrap(),
            "n1 is counted twice"
        );
        assert_eq!(
            problem(needs(2, 0, true), &[1]).unwrap(),
            "the request needs 2 nodes"
        );
        assert_eq!(
            problem(needs(2, 2, true), &[1, 4]).unwrap(),
            "the request needs 2 homes, not 1"
        );
        assert_eq!(
            problem(needs(2, 0, false), &[1, 4]).unwrap(),
            "one of them is not a home of the key"
        );
    }

    fn get(notfound_ok: bool, answers: &[(u64, &Siblings)]) -> PendingGet {
        let answers = answers
            .iter()
            .map(|(node, held)| (NodeId(*node), (*held).clone()))
            .collect();
        let needs = needs(2, 0, true);
        let digests = Vec::new();
        PendingGet {
            at_ns: 0,
            key: key(),
            needs,
            notfound_ok,
            answers,
            digests,
        }
    }

    fn read(get: &PendingGet, siblings: &Siblings, by: &[u64]) -> Option<String> {
        let by = by.iter().copied().map(NodeId).collect();
        find_get_problem(
            &Losses::default(),
            &Truth::default(),
            get,
            &HOMES,
            &Answer {
                siblings: siblings.clone(),
                seen: None,
                dot: None,
                by,
            },
            false,
        )
    }

    #[test]
    fn a_get_must_contain_what_the_listed_nodes_returned() {
        let old = siblings(&[version(dot(1, 1), &[], 1)]);
        let none = Siblings::default();
        let new = siblings(&[version(dot(1, 2), &[dot(1, 1)], 2)]);
        let both = get(true, &[(1, &old), (2, &new)]);
        assert_eq!(read(&both, &new, &[1, 2]), None);
        let hidden = "n2 has sent no reply that the response contains";
        assert_eq!(read(&both, &old, &[1, 2]).unwrap(), hidden);
        let mut one = get(true, &[(1, &new)]);
        one.digests.push((NodeId(2), old.digest()));
        assert_eq!(
            read(&one, &new, &[1, 2]).unwrap(),
            hidden,
            "no node has sent the state with this digest"
        );
        one.digests.push((NodeId(2), new.digest()));
        assert_eq!(read(&one, &new, &[1, 2]), None);
        let invented = get(true, &[(1, &none), (2, &none)]);
        assert_eq!(
            read(&invented, &old, &[1, 2]).unwrap(),
            "no node has sent it n1.1.1:1"
        );
    }

    #[test]
    fn a_single_value_may_be_earlier_only_than_superseded_replies() {
        let shown = version(dot(1, 1), &[], 1);
        let mut later = version(dot(2, 1), &[], 2);
        later.written_at.0 += 1;
        let problem = |past_of_hidden: &[_]| {
            let both = siblings(&[shown.clone(), version(dot(3, 1), past_of_hidden, 3)]);
            let get = get(true, &[(1, &both), (2, &siblings(std::slice::from_ref(&later)))]);
            let siblings = siblings(std::slice::from_ref(&shown));
            let answer = Answer {
                siblings,
                seen: None,
                dot: None,
                by: HOMES[..2].to_vec(),
            };
            find_get_problem(&Losses::default(), &Truth::default(), &get, &HOMES, &answer, true)
        };
        assert_eq!(problem(&[later.dot]), None);
        assert_eq!(
            problem(&[]).unwrap(),
            "n2 has sent no reply that the response contains"
        );
    }

    #[test]
    fn the_response_to_a_put_must_contain_the_write() {
        let state = siblings(&[version(dot(1, 2), &[dot(1, 1)], 2)]);
        let problem = |dot| find_missing_write(&Truth::default(), RequestId(1), dot, &state);
        assert_eq!((problem(dot(1, 2)), problem(dot(1, 1))), (None, None));
        assert_eq!(
            problem(dot(2, 1)).unwrap(),
            "the response has neither this write nor a later one"
        );
    }

    #[test]
    fn an_empty_reply_of_a_fallback_counts_only_with_a_home_or_a_copy() {
        let some = siblings(&[version(dot(1, 1), &[], 1)]);
        let none = Siblings::default();
        let stand_in = get(true, &[(1, &some), (4, &none)]);
        assert_eq!(read(&stand_in, &some, &[1, 4]), None);
        assert!(read(&get(true, &[(4, &none), (5, &none)]), &none, &[4, 5]).is_some());
        let home = get(true, &[(1, &some), (2, &none)]);
        assert_eq!(read(&home, &some, &[1, 2]), None);
        let strict = get(false, &[(1, &some), (2, &none)]);
        assert!(read(&strict, &some, &[1, 2]).is_some(), "notfound_ok is off");
        assert_eq!(
            read(&get(false, &[(1, &none)]), &none, &[]),
            None,
            "no home has the key"
        );
    }
}
