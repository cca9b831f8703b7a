//! Checks the response to a get against the replies that its coordinator actually received.
//!
//! Each node that the response lists must have sent a state that the response contains or supersedes. For
//! example, if n1 replied with a value and n2 with its successor, a response with the old value may not list
//! n2.

use cartwheel_core::id::NodeId;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Digest, Siblings, Version, VersionVector};
use cartwheel_core::{Answer, Key};

use super::needs::{QuorumNeeds, find_quorum_problem};
use crate::oracles::evidence::losses::Losses;
use crate::oracles::requests::durable::covers;
use crate::workload::Truth;

#[derive(Debug)]
pub(super) struct PendingGet {
    pub at_ns: u64,
    pub key: Key,
    pub needs: QuorumNeeds,
    pub notfound_ok: bool,
    pub answers: Vec<(NodeId, Siblings)>,
    /// The nodes that sent only a digest of their state.
    pub digests: Vec<(NodeId, Digest)>,
    /// The nodes that replied that they cannot know whether the key exists.
    pub recovering: Vec<NodeId>,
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
    /// Returns whether `node` has replied with a copy of the key, or with the digest of one.
    fn has_copy(&self, node: NodeId) -> bool {
        self.answers
            .iter()
            .any(|(from, held)| *from == node && !held.is_empty())
            || self.digests.iter().any(|(from, _)| *from == node)
    }

    /// Returns the states that `node` has sent, and those of other nodes that match its digest.
    fn states_of(&self, node: NodeId) -> impl Iterator<Item = &Siblings> {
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
