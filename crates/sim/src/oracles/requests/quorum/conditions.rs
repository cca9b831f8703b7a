//! Checks the condition of a put against the states that the nodes had while it ran.
//!
//! The merged states of a quorum must have met it, or for a rejection, must not. The response does not name those
//! nodes, so any will do. [`OneWinner`](crate::oracles::requests::winners) compares racing puts.
//!
//! A retry that finds its own earlier attempt has succeeded, so such replies justify no rejection. A retry may also
//! be accepted without such replies, unless all other attempts were rejected.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use cartwheel_check::{Skip, ViolationKind};
use cartwheel_core::boundary::UnmetCondition;
use cartwheel_core::id::{CallId, NodeId, RequestId};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Digest, Policy, Siblings};
use cartwheel_core::{Answer, ClientError, Condition};

use super::gets::PendingGet;
use crate::oracles::Findings;
use crate::oracles::findings::found;
use crate::scenario::invariant::Invariant;
use crate::util::lookup::Lookup;
use crate::util::words::seconds;
use crate::world::cluster_snapshot::ClusterSnapshot;

/// The times that the majority's clocks may have shown during a put.
type Times = RangeInclusive<WallTime>;

#[derive(Debug, Default)]
pub(super) struct ConditionOracle {
    requests: Lookup<(NodeId, CallId), RequestId>,
    /// How many attempts of each request have reached a node, and were not rejected.
    unrefuted: Lookup<RequestId, u64>,
}

impl ConditionOracle {
    pub fn on_attempt(&mut self, call: (NodeId, CallId), request: RequestId) {
        self.requests.insert(call, request);
        *self.unrefuted.get_or_default(request) += 1;
    }

    pub fn check(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        (node, call): (NodeId, CallId),
        mut get: PendingGet,
        (condition, times): (&Condition, &Times),
        result: &Result<Answer, ClientError>,
        findings: &mut Findings,
    ) {
        let unmet = match result {
            Ok(_) => None,
            Err(ClientError::Unfit(unmet)) => Some(*unmet),
            Err(_) => return,
        };
        let request = self.requests.get(&(node, call)).copied();
        let other_attempts = request.map_or(0, |request| {
            let attempts = self.unrefuted.get_or_default(request);
            let others = attempts.saturating_sub(1);
            if unmet.is_some() {
                *attempts = others;
            }
            others
        });

        findings.count(Invariant::QuorumTruth, 1);
        get.needs
            .relax_for(snapshot.replicas_of_get(node, &get.key), findings);
        if is_justified(&get, condition, times, unmet) {
            return;
        }
        // The condition of a retry may have been met by another attempt, at any node.
        if unmet.is_none() && get.retried.is_some() && other_attempts > 0 {
            findings.skip(Skip::Retried);
            return;
        }
        let is_justified_by = |policy| is_justified_under(policy, &get, condition, times, unmet);
        if findings.one_value.contains(&get.key)
            && [Policy::OneValue, Policy::LastWriteWins]
                .into_iter()
                .any(is_justified_by)
        {
            return;
        }

        let facts = found(ViolationKind::Other, node, snapshot.at_ns).key(&get.key);
        findings.add(Invariant::QuorumTruth, facts, || {
            let at = seconds(snapshot.at_ns);
            let outcome = unmet.map_or("accepted".into(), |unmet| format!("rejected ({unmet:?})"));
            format!(
                "{node} {outcome} a conditional put of {} at {at}, but no quorum of replies gives that result",
                get.key
            )
        });
    }
}

/// Returns whether some quorum of the replies violates `condition` in this way, or for `None`, meets it.
pub(super) fn is_justified(
    get: &PendingGet,
    condition: &Condition,
    times: &Times,
    unmet: Option<UnmetCondition>,
) -> bool {
    is_justified_under(Policy::KeepSiblings, get, condition, times, unmet)
}

fn is_justified_under(
    policy: Policy,
    get: &PendingGet,
    condition: &Condition,
    times: &Times,
    unmet: Option<UnmetCondition>,
) -> bool {
    let justifies = |merge: &Merge| {
        allows(policy, condition, &merge.state, times, unmet)
            && !get.finds_own_attempt(&merge.state)
            && has_quorum(policy, get, merge)
    };

    // The merges of all subsets of the replies. Few differ, because most replies supersede each other.
    let mut merges = vec![Merge::default()];
    for (_, reply) in &get.answers {
        // More replies cannot undo a justification, and the first one usually gives it.
        if merges.iter().any(justifies) {
            return true;
        }

        let digest = reply.digest();
        for index in 0..merges.len() {
            let state = merges[index].state.merge(reply, policy);
            let mut replies = merges[index].replies.clone();
            replies.insert(digest);

            match merges.iter_mut().find(|known| known.state == state) {
                Some(known) => known.replies.extend(replies),
                None => merges.push(Merge { state, replies }),
            }
        }
    }

    merges.iter().any(justifies)
}

/// The result of merging some replies.
#[derive(Default)]
struct Merge {
    state: Siblings,
    /// A pruned causal history does not show all the replies that `state` has replaced.
    replies: BTreeSet<Digest>,
}

impl Merge {
    fn includes(&self, policy: Policy, reply: &Siblings) -> bool {
        self.replies.contains(&reply.digest()) || self.state.merge(reply, policy).is_same_set(&self.state)
    }
}

/// Returns whether enough nodes have sent a state that adds nothing to `merge`.
fn has_quorum(policy: Policy, get: &PendingGet, merge: &Merge) -> bool {
    let mut nodes: BTreeSet<NodeId> = get.answers.iter().map(|(node, _)| *node).collect();
    nodes.extend(get.digests.iter().map(|(node, _)| *node));
    nodes.retain(|node| get.states_of(*node).any(|held| merge.includes(policy, held)));

    // Without `notfound_ok`, R does not apply to a missing key.
    let needed = if merge.state.is_empty() && !get.notfound_ok {
        1
    } else {
        get.needs.total
    };
    nodes.len() >= needed
}

/// Returns whether a read of `state` can have this outcome, at one of `times`.
fn allows(
    policy: Policy,
    condition: &Condition,
    state: &Siblings,
    times: &Times,
    unmet: Option<UnmetCondition>,
) -> bool {
    let shown = state.visible(policy);
    let may_be_found = shown.expired(*times.start()).is_found();
    let may_be_missing = !shown.expired(*times.end()).is_found();

    match (condition, unmet) {
        (Condition::NoneMatch, None)
        | (Condition::NotModified(_) | Condition::Exists, Some(UnmetCondition::NotFound)) => may_be_missing,
        (Condition::NoneMatch, Some(UnmetCondition::Found)) | (Condition::Exists, None) => may_be_found,
        (Condition::NotModified(seen), None) => {
            may_be_found
                && state
                    .versions()
                    .iter()
                    .all(|version| seen.0.contains(version.dot))
        }
        (Condition::NotModified(seen), Some(UnmetCondition::Modified)) => {
            !state.is_empty() && *seen != state.context()
        }
        _ => false,
    }
}
