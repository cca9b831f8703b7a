//! The `DurableAck` invariant: a node acknowledges a state only if it would survive a crash at that moment.
//!
//! The copy may later be gone for three reasons: a fault destroyed it, the node dropped it because a home has
//! it, or it was a tombstone that was reaped.

use cartwheel_check::ViolationKind;
use cartwheel_core::id::NodeId;
use cartwheel_core::message::{Message, ReplicaMessage};
use cartwheel_core::version::Siblings;
use cartwheel_core::{Key, Output};

use crate::oracles::Findings;
use crate::oracles::evidence::Evidence;
use crate::oracles::evidence::losses::Losses;
use crate::oracles::evidence::one_value::Missing;
use crate::oracles::evidence::replica_requests::ReplicaRequest;
use crate::oracles::facts::{Scene, Subscriber};
use crate::oracles::findings::found;
use crate::scenario::invariant::Invariant;
use crate::util::words::{join, seconds};
use crate::workload::Truth;
use crate::workload::changes::has_seen;
use crate::world::cluster_snapshot::ClusterSnapshot;

#[derive(Debug, Default)]
pub struct DurableOracle;

impl Subscriber for DurableOracle {
    fn emitted(
        &mut self,
        Scene {
            snapshot,
            evidence,
            findings,
        }: Scene<'_>,
        node: NodeId,
        output: &Output,
    ) {
        let Output::Send {
            to,
            message: Message::Replica(message),
        } = output
        else {
            return;
        };
        if let ReplicaMessage::Held { mark, .. } = message {
            check_mark(snapshot, node, mark.commits, findings);
        }

        if let Some(op) = message.acknowledges()
            && let Some(ReplicaRequest {
                at_ns,
                key,
                state: Some(state),
                ..
            }) = evidence.replica_requests.get(*to, op)
            && evidence.is_of_workload(key)
        {
            let claim = Claim {
                node,
                key,
                state,
                since_ns: *at_ns,
            };
            let holds = claim.holds(snapshot, &evidence.losses) || claim.is_reaped(snapshot, evidence);
            check_acknowledgement(snapshot.at_ns, *to, claim, holds, findings);
        }
    }
}

/// Returns whether `held` contains or supersedes every version of `state`. A version supersedes those in its
/// causal history and in its data type's clock. Causal histories are pruned, so the ground truth counts too.
pub fn covers(truth: &Truth, held: &Siblings, state: &Siblings) -> bool {
    let knows = |version| {
        truth
            .of_version(version)
            .is_some_and(|id| truth.is_among(id, &truth.known_in(held)))
    };
    held.is_same_set(state)
        || state
            .versions()
            .iter()
            .all(|version| has_seen(held, version.dot) || knows(version) || version.is_withdrawn())
}

/// A claim that a node durably holds a state.
#[derive(Clone, Copy, Debug)]
pub struct Claim<'a> {
    pub node: NodeId,
    pub key: &'a Key,
    /// The state itself, which a later state may have superseded.
    pub state: &'a Siblings,
    /// The earliest time at which the node may have held the state.
    pub since_ns: u64,
}

impl Claim<'_> {
    /// Returns whether the node holds the state durably, or held it until a fault destroyed it. If it has dropped its copy,
    /// the same goes for a home.
    pub fn holds(&self, snapshot: &ClusterSnapshot<'_>, losses: &Losses) -> bool {
        let Self {
            node,
            key,
            state,
            since_ns,
        } = *self;

        let state = &losses.without_spent(snapshot.truth, key, state);
        let is_held_by = |node| covers(snapshot.truth, snapshot.disk(node).durable(key), state);
        if is_held_by(node) {
            return true;
        }

        // A node that has handed its copy over can only vouch for it as long as the home's disk is intact.
        let heirs = if losses.is_dropped_since(since_ns, node, key) {
            snapshot.homes(key)
        } else {
            &[]
        };
        if heirs.iter().any(|home| is_held_by(*home)) {
            return true;
        }

        let is_lost_by = |holder: &NodeId| {
            let mut destroyed = losses.destroyed_since(since_ns, *holder, key);
            destroyed.any(|held| covers(snapshot.truth, held, state))
        };
        let is_destroyed = is_lost_by(&node) || heirs.iter().any(is_lost_by);
        if is_destroyed {
            losses.excused.update(|count| count + 1);
        }
        is_destroyed
    }

    pub fn is_reaped(&self, snapshot: &ClusterSnapshot<'_>, evidence: &Evidence) -> bool {
        evidence
            .losses
            .is_dropped_since(self.since_ns, self.node, self.key)
            && evidence
                .reaped_tombstones
                .are_optional(snapshot.truth, self.key, self.state)
    }
}

/// Checks that an acknowledgement reports all synced commits. Otherwise their loss would go unnoticed.
fn check_mark(snapshot: &ClusterSnapshot<'_>, node: NodeId, commits: u64, findings: &mut Findings) {
    let synced = snapshot.disk(node).log.known_synced();
    if commits < synced {
        let facts = found(ViolationKind::Other, node, snapshot.at_ns);
        findings.add(Invariant::DurableAck, facts, || {
            let at = seconds(snapshot.at_ns);
            format!("{node} reported {commits} of its {synced} commits at {at}")
        });
    }
}

fn check_acknowledgement(at_ns: u64, to: NodeId, claim: Claim<'_>, holds: bool, findings: &mut Findings) {
    findings.count(Invariant::DurableAck, 1);
    if holds {
        return;
    }

    let Claim {
        node,
        key,
        state,
        since_ns,
    } = claim;
    let facts = found(ViolationKind::Other, node, at_ns);
    findings.add_missing(Invariant::DurableAck, key, Missing::State(state), facts, || {
        let dots = join(state.versions().iter().map(|version| version.dot), " ");
        let at = seconds(at_ns);
        let sent = seconds(since_ns);
        format!(
            "{node} acknowledged [{dots}] of {key} to {to} at {at} (sent at {sent}), but did not \
             hold it durably"
        )
    });
}

#[cfg(test)]
mod tests {
    use cartwheel_core::Update;
    use cartwheel_core::id::StoreId;
    use cartwheel_core::storage::Ticket;
    use cartwheel_core::version::Policy;

    use super::*;
    use crate::oracles::test_history::{TestHistory, dot, key, siblings, version};
    use crate::world::disk::Disk;

    #[test]
    fn a_state_covers_what_it_has_superseded() {
        let old = siblings(&[version(dot(1, 1), &[], 1)]);
        let new = siblings(&[version(dot(2, 1), &[dot(1, 1)], 2)]);
        let covers = |held: &Siblings, state: &Siblings| covers(&Truth::default(), held, state);
        assert!(covers(&new, &old) && covers(&old, &old) && covers(&old, &Siblings::default()));
        assert!(!covers(&old, &new));
    }

    #[test]
    fn a_version_with_a_pruned_history_still_covers_what_its_client_had_seen() {
        let mut history = TestHistory::new(3);
        let first = history.write(&[]);
        history.write(&[first]);
        let old = siblings(&[version(dot(1, 1), &[], 1)]);
        let pruned = siblings(&[version(dot(2, 1), &[], 2)]);
        let truth = history.snapshot(0).truth;
        assert!(covers(truth, &pruned, &old) && !covers(truth, &old, &pruned));
    }

    #[test]
    fn an_acknowledgement_before_the_sync_is_reported() {
        let state = siblings(&[version(dot(1, 1), &[], 1)]);
        let mut disk = Disk::new(StoreId(1), 8);
        let merge = Update::Merge {
            siblings: state.clone(),
            hint_home: None,
            policy: Policy::KeepSiblings,
            writer: None,
        };
        disk.apply(Ticket(1), &key(), &merge).unwrap();
        let mut findings = Findings::new(Policy::KeepSiblings);
        let key = key();
        let claim = Claim {
            node: NodeId(2),
            key: &key,
            state: &state,
            since_ns: 1_000_000,
        };
        let holds = |disk: &Disk| covers(&Truth::default(), disk.durable(&key), &state);
        check_acknowledgement(2_000_000, NodeId(1), claim, holds(&disk), &mut findings);
        assert_eq!(
            findings.examples(Invariant::DurableAck),
            [
                "n2 acknowledged [n1.1.1:1] of b/k to n1 at 0.002 s (sent at 0.001 s), but did not \
                 hold it durably"
            ]
        );
        assert!(disk.log.write(8).unwrap());
        disk.log.sync(false).unwrap();
        assert!(holds(&disk));
    }
}
