//! Checks the response to a get against the replies that its coordinator actually received.
//!
//! Each node that the response lists must have sent a state that the response contains or supersedes. For
//! example, if n1 replied with a value and n2 with its successor, a response with the old value may not list
//! n2.

use std::borrow::Cow;
use std::collections::BTreeSet;

use cartwheel_core::id::{NodeId, RequestId};
use cartwheel_core::ring::RingVersion;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Digest, Siblings, Value, Version, VersionVector};
use cartwheel_core::{Answer, ClientOp, Condition, Key, Quorum, ReadOptions, Status};

use super::needs::{QuorumNeeds, find_quorum_problem, needs_of};
use super::refusals::HintedState;
use crate::oracles::evidence::losses::Losses;
use crate::oracles::requests::durable::covers;
use crate::workload::Truth;
use crate::world::cluster_snapshot::ClusterSnapshot;

#[derive(Clone, Debug)]
pub struct PendingGet {
    pub at_ns: u64,
    /// The request's timeout, or the node's if that is shorter.
    pub timeout_ns: u64,
    /// The node's ring when the get started.
    pub ring: RingVersion,
    /// The lowest `n_val` that the node had known for the key's bucket by then, if that is below N.
    pub fewest_homes: Option<u8>,
    pub key: Key,
    pub needs: QuorumNeeds,
    pub notfound_ok: bool,
    pub basic_quorum: bool,
    /// The condition of the put that waits for this get.
    pub condition: Option<Condition>,
    /// The value of that put.
    pub value: Option<Value>,
    /// The request of that put, if its client has sent it more than once.
    pub retried: Option<RequestId>,
    pub answers: Vec<(NodeId, Siblings)>,
    /// The nodes that sent only a digest of their state.
    pub digests: Vec<(NodeId, Digest)>,
    /// The nodes that replied that they cannot know whether the key exists.
    pub recovering: Vec<NodeId>,
    /// The nodes that replied with another error.
    pub failed: Vec<NodeId>,
    /// The refused writes that other nodes held for the homes when the get started, if it may ask fallbacks.
    pub hinted: Vec<HintedState>,
}

/// Describes what is wrong with the response to a get. If the bucket `keeps_one_value`, the response may
/// contain a later version instead of the one a node sent.
pub(super) fn find_get_problem(
    losses: &Losses,
    truth: &Truth,
    get: &PendingGet,
    homes: &[NodeId],
    answer: &Answer,
    keeps_one_value: bool,
) -> Option<String> {
    // Without `notfound_ok`, the homes may all have nothing. The response is then empty, and R does not
    // matter.
    let mut needs = get.needs;
    if !get.notfound_ok && answer.siblings.is_empty() {
        needs.total = 0;
        needs.homes = 0;
    }

    let is_contained = |held: &Siblings| {
        let needed = losses.without_spent(truth, &get.key, held);
        covers(truth, &answer.siblings, &needed) || (keeps_one_value && get.is_outranked(held, answer))
    };
    // A recovering node may have sent a state later, or to another get of the key. That does not undo its
    // refusal.
    let abstainers: Vec<NodeId> = get
        .recovering
        .iter()
        .copied()
        .filter(|node| !get.states_of(*node).any(is_contained))
        .collect();
    let homes: Vec<NodeId> = homes
        .iter()
        .copied()
        .filter(|home| !abstainers.contains(home))
        .collect();
    if let Some(problem) = find_quorum_problem(needs, &homes, &answer.by) {
        return Some(problem);
    }

    // A fallback without the key counts only together with a home or a node that has a copy.
    let has_witness = answer
        .by
        .iter()
        .any(|by| homes.contains(by) || (get.has_copy(*by) && !abstainers.contains(by)));
    let counts_empty = get.notfound_ok && has_witness;
    for &by in &answer.by {
        if counts_empty && abstainers.contains(&by) {
            continue;
        }

        let mut replies = get.states_of(by).filter(|held| counts_empty || !held.is_empty());
        if !replies.any(is_contained) {
            return Some(format!("{by} has sent no reply that the response contains"));
        }
    }

    for version in answer.siblings.versions() {
        if !get.received_versions().any(|sent| sent.dot == version.dot) {
            return Some(format!("no node has sent it {}", version.dot));
        }
    }
    None
}

impl PendingGet {
    /// Returns the get that `op` is or starts with, if its result decides the response.
    pub fn of(at_ns: u64, timeout_ns: u64, op: &ClientOp, status: &Status<'_>, key: &Key) -> Option<Self> {
        let (options, condition, value) = match op {
            ClientOp::Get(options) => (*options, None, None),
            ClientOp::Put { options, value, .. } => {
                let condition = options.condition.clone()?;
                let (write, _) = needs_of(op, status, key);
                let n = write.n.min(status.cluster().homes_per_get());
                let options = ReadOptions {
                    n: options.n,
                    r: Quorum::Count(write.total.max(write.homes).min(usize::from(n) / 2 + 1) as u8),
                    node_confirms: Some(0),
                    notfound_ok: Some(true),
                    ..ReadOptions::default()
                };
                (options, Some(condition), Some(value.clone()))
            }
            ClientOp::Update { .. } | ClientOp::Touch(_) | ClientOp::Merge { .. } => return None,
        };

        let (needs, notfound_ok) = needs_of(&ClientOp::Get(options), status, key);
        let basic_quorum = !notfound_ok
            && options
                .basic_quorum
                .unwrap_or_else(|| status.effective_props_of_key(key).basic_quorum);
        Some(Self {
            at_ns,
            timeout_ns,
            ring: status.cluster().ring.version(),
            fewest_homes: None,
            key: key.clone(),
            needs,
            notfound_ok,
            basic_quorum,
            condition,
            value,
            retried: None,
            answers: Vec::new(),
            digests: Vec::new(),
            recovering: Vec::new(),
            failed: Vec::new(),
            hinted: Vec::new(),
        })
    }

    pub fn add_state(&mut self, node: NodeId, state: &Siblings) {
        if !self
            .answers
            .iter()
            .any(|(from, held)| *from == node && held == state)
        {
            self.answers.push((node, state.clone()));
        }
    }

    /// Returns the nodes that may count as homes. Unless the ring of `node` has changed during the get, they
    /// include no future home, which may still lack its data, and no former one.
    pub fn homes<'a>(&self, snapshot: &ClusterSnapshot<'a>, node: NodeId) -> Cow<'a, [NodeId]> {
        match snapshot.ring(node).filter(|ring| ring.version() == self.ring) {
            Some(ring) => Cow::Borrowed(ring.read_homes(ring.partition(self.key.token()), self.needs.n)),
            None => snapshot.first_homes(&self.key, self.needs.n),
        }
    }

    /// Describes the problem if a get without `notfound_ok` finds nothing, although it has to await more
    /// replies. The errors of its own `node` are not recorded, so that one always counts as having replied.
    pub fn find_early_not_found(&self, node: NodeId, w: usize, silent: &[NodeId]) -> Option<String> {
        let n = usize::from(self.needs.n);
        let mut nodes: BTreeSet<NodeId> = self.answers.iter().map(|(node, _)| *node).collect();
        let replies = nodes.len();
        if self.basic_quorum && replies > n / 2 {
            return None;
        }

        nodes.extend(self.recovering.iter().chain(&self.failed));
        // Silent homes can be ignored if they are too few to have acknowledged a write.
        let may_ignore_silence = replies.saturating_add(w) > n;
        if may_ignore_silence {
            nodes.extend(silent);
        }
        nodes.insert(node);
        (replies == 0 || nodes.len() < n)
            .then(|| format!("notfound_ok is off, and only {replies} of {n} homes have replied"))
    }

    /// Returns whether `state` has the version of another attempt of the put that waits for this get.
    pub fn finds_own_attempt(&self, state: &Siblings) -> bool {
        state.versions().iter().any(|version| {
            self.retried == Some(version.request)
                && self.value.as_ref() == Some(&version.value)
                && !version.has_expired()
        })
    }

    /// Returns whether `node` has replied that it cannot know the key, and a fault has given it a reason to.
    pub fn has_abstained(&self, node: NodeId, losses: &Losses) -> bool {
        self.recovering.contains(&node) && losses.has_lost(node)
    }

    /// Returns whether `node` has replied with a copy of the key, or with the digest of one.
    fn has_copy(&self, node: NodeId) -> bool {
        self.answers
            .iter()
            .any(|(from, held)| *from == node && !held.is_empty())
            || self.digests.iter().any(|(from, _)| *from == node)
    }

    /// Returns the states that `node` has sent, and those of other nodes that match its digest.
    pub fn states_of(&self, node: NodeId) -> impl Iterator<Item = &Siblings> {
        self.answers
            .iter()
            .filter(move |(from, held)| *from == node || self.has_sent_digest(node, held))
            .map(|(_, held)| held)
    }

    fn has_sent_digest(&self, node: NodeId, state: &Siblings) -> bool {
        self.digests
            .iter()
            .any(|(from, digest)| *from == node && *digest == state.digest())
    }

    fn received_versions(&self) -> impl Iterator<Item = &Version> {
        self.answers.iter().flat_map(|(_, held)| held.versions())
    }

    /// Returns whether `answer` has a timestamp at least as late as those in the reply `held`.
    fn is_outranked(&self, held: &Siblings, answer: &Answer) -> bool {
        // A version that another reply supersedes does not count, although the response may hide its
        // successor.
        let current = held
            .versions()
            .iter()
            .filter(|old| !self.received_versions().any(|new| new.past.contains(old.dot)));
        let current = Siblings::from_versions(current.cloned().collect());

        let seen = answer.context().0;
        latest_timestamp(&answer.siblings, &seen) >= latest_timestamp(&current, &seen)
    }
}

/// Returns the latest timestamp in `state`. A version is ignored if `seen` includes a later attempt of the
/// same request.
fn latest_timestamp(state: &Siblings, seen: &VersionVector) -> Option<WallTime> {
    state
        .versions()
        .iter()
        .filter(|version| seen.attempt_of(version.request) <= version.past.attempt_of(version.request))
        .map(|version| version.written_at)
        .max()
}
