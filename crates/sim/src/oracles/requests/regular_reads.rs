//! The `Regular` invariant: a get returns every previously acknowledged write, or a later version.
//!
//! Dynamo guarantees this only if the two quorums overlap in a home that durably acknowledged the write and
//! answers the get. For each home listed in a response, the get must therefore return everything that home
//! had previously acknowledged. This covers all gets and puts that count only homes, with R + W > N.
//!
//! The exceptions are:
//!
//! - Fallbacks are not checked, because they hand their copies off to the homes.
//! - Nor is a home that has lost data, and has replied that it cannot know the key.
//! - If a fault destroyed a home's copy, its earlier acknowledgements do not count.
//! - Gets need not return what the client of a reaped delete had seen.

use std::sync::Arc;

use cartwheel_check::{ViolationKind, WriteId};
use cartwheel_core::id::{CallId, NodeId, RequestId};
use cartwheel_core::{Answer, ClientOp, ClientRequest, Key};

use crate::oracles::Findings;
use crate::oracles::evidence::one_value::Missing;
use crate::oracles::evidence::reaped_tombstones::ReapedTombstones;
use crate::oracles::facts::{Acknowledgement, Forgotten, Reply, Scene, Subscriber};
use crate::oracles::findings::found;
use crate::scenario::invariant::Invariant;
use crate::util::lookup::Lookup;
use crate::util::words::{join, seconds};
use crate::workload::WriteSet;
use crate::world::cluster_snapshot::ClusterSnapshot;

#[derive(Debug, Default)]
pub struct RegularOracle {
    /// For each key, the writes that each home acknowledged, sorted by home.
    acked: Lookup<Key, Vec<(NodeId, Arc<AckedWrites>)>>,
    gets: Lookup<(NodeId, CallId), PendingGet>,
}

#[derive(Clone, Debug, Default)]
struct AckedWrites {
    /// Any one of the writes, for looking up the others in the ground truth.
    example: Option<WriteId>,
    writes: WriteSet,
}

#[derive(Debug)]
struct PendingGet {
    at_ns: u64,
    key: Key,
    /// The writes that each home had acknowledged when the get started.
    acked: Vec<(NodeId, Arc<AckedWrites>)>,
}

impl Subscriber for RegularOracle {
    fn crashed(&mut self, _: Scene<'_>, node: NodeId) {
        self.gets.retain(|(other, _), _| *other != node);
    }

    fn disk_lost(&mut self, _: Scene<'_>, node: NodeId) {
        self.on_copy_lost(node, None);
    }

    fn key_lost(&mut self, _: Scene<'_>, node: NodeId, key: &Key) {
        self.on_copy_lost(node, Some(key));
    }

    fn handed_over(&mut self, _: Scene<'_>, node: NodeId, key: &Key) {
        self.on_copy_lost(node, Some(key));
    }

    fn requested(
        &mut self,
        Scene { snapshot, .. }: Scene<'_>,
        node: NodeId,
        _: RequestId,
        request: &ClientRequest,
    ) {
        if let ClientOp::Get(_) = request.op {
            self.on_get(snapshot.at_ns, node, request.call, &request.key);
        }
    }

    fn write_acknowledged(
        &mut self,
        Scene { snapshot, .. }: Scene<'_>,
        _: NodeId,
        acknowledged: &Acknowledgement<'_>,
    ) {
        self.on_put_acknowledged(snapshot, acknowledged.key, acknowledged.write, acknowledged.by);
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
        let answer = reply.answer_of_voters(&evidence.losses);
        self.on_get_response(
            snapshot,
            (node, reply.call),
            answer.as_deref(),
            &evidence.reaped_tombstones,
            findings,
        );
    }

    fn forgotten(&mut self, _: Scene<'_>, old: &Forgotten<'_>) {
        for &(key, floor) in &old.floors {
            for (_, acked) in self.acked.get_mut(key).into_iter().flatten() {
                Arc::make_mut(acked).writes.forget_before(floor);
            }
        }
    }
}

impl RegularOracle {
    pub fn on_put_acknowledged(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        key: &Key,
        write: WriteId,
        by: &[NodeId],
    ) {
        let Some(place) = snapshot.truth.place(write) else {
            return;
        };

        let homes = snapshot.homes(key);
        let of_key = self.acked.get_or_default(key.clone());
        for home in by.iter().filter(|node| homes.contains(node)) {
            let index = match of_key.binary_search_by_key(home, |(home, _)| *home) {
                Ok(index) => index,
                Err(index) => {
                    of_key.insert(index, (*home, Arc::default()));
                    index
                }
            };

            // Copy on write: a pending get keeps the writes that were acknowledged when it started.
            let acked = Arc::make_mut(&mut of_key[index].1);
            acked.example = acked.example.max(Some(write));
            acked.writes.insert(place);
        }
    }

    pub fn on_get(&mut self, at_ns: u64, node: NodeId, call: CallId, key: &Key) {
        let acked = self.acked.get(key).cloned().unwrap_or_default();
        let key = key.clone();
        self.gets.insert((node, call), PendingGet { at_ns, key, acked });
    }

    pub fn on_get_response(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        (node, call): (NodeId, CallId),
        answer: Option<&Answer>,
        reaped_tombstones: &ReapedTombstones,
        findings: &mut Findings,
    ) {
        let Some(get) = self.gets.remove(&(node, call)) else {
            return;
        };
        let Some(answer) = answer else { return };
        let shown = reaped_tombstones.shown_by(snapshot.truth, &get.key, &answer.siblings);

        // A node that is no longer a home answers like a fallback.
        let asked = snapshot.read_homes(node, &get.key);
        let has_answered = |home: &NodeId| answer.by.contains(home) && asked.contains(home);
        if !get.acked.iter().any(|(home, _)| has_answered(home)) {
            return;
        }

        findings.count(Invariant::Regular, 1);
        let missing = get
            .acked
            .iter()
            .filter(|(home, _)| has_answered(home))
            .find_map(|(home, acked)| {
                let place = acked.writes.without(&shown).next()?;
                Some((snapshot.truth.write_at(acked.example?, place)?, home))
            });
        let Some((write, home)) = missing else { return };

        let facts = found(ViolationKind::StaleRead, node, snapshot.at_ns).write(write);
        findings.add_missing(Invariant::Regular, &get.key, Missing::Write(write), facts, || {
            let began = seconds(get.at_ns);
            let at = seconds(snapshot.at_ns);
            let by = join(&answer.by, "+");
            format!(
                "a read of {} that began at {began} was answered by {node} at {at} on behalf of {by} \
                 without {write}, which {home} had acknowledged before, or anything that had seen it",
                get.key
            )
        });
    }

    /// Called when `node` loses its copy of `key`, or of all keys if `None`. Its earlier acknowledgements no
    /// longer count.
    pub fn on_copy_lost(&mut self, node: NodeId, key: Option<&Key>) {
        let forget = |acked: &mut Vec<(NodeId, _)>| acked.retain(|(home, _)| *home != node);
        match key {
            Some(key) => {
                if let Some(acked) = self.acked.get_mut(key) {
                    forget(acked);
                }
            }
            None => self.acked.change_each(forget),
        }

        self.gets.change_each(|get| {
            if key.is_none_or(|key| *key == get.key) {
                forget(&mut get.acked);
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use cartwheel_core::version::{Policy, Siblings};

    use super::*;
    use crate::oracles::test_history::{TestHistory, dot, key, siblings, version};

    /// Returns the findings for a get that returns `shown` from the nodes in `by`, after nodes 1 and 2
    /// acknowledged the second of two writes. The node `lost` loses its copy before the response.
    fn read(lost: Option<u64>, shown: &[u128], by: &[u64]) -> Vec<String> {
        let mut history = TestHistory::new(3);
        let first = history.write(&[]);
        let second = history.write(&[first]);
        let key = key();
        let mut oracle = RegularOracle::default();
        let mut findings = Findings::new(Policy::KeepSiblings);
        oracle.on_put_acknowledged(&history.snapshot(1), &key, second, &[NodeId(1), NodeId(2)]);
        oracle.on_get(2_000_000, NodeId(3), CallId(1), &key);
        if let Some(node) = lost {
            oracle.on_copy_lost(NodeId(node), Some(&key));
        }
        let versions: Vec<_> = shown
            .iter()
            .map(|request| version(dot(1, *request as u64), &[], *request))
            .collect();
        let siblings = if versions.is_empty() {
            Siblings::default()
        } else {
            siblings(&versions)
        };
        let answer = Answer {
            siblings,
            seen: None,
            dot: None,
            by: by.iter().copied().map(NodeId).collect(),
        };
        let snapshot = history.snapshot(3_000_000);
        oracle.on_get_response(
            &snapshot,
            (NodeId(3), CallId(1)),
            Some(&answer),
            &ReapedTombstones::default(),
            &mut findings,
        );
        findings.examples(Invariant::Regular).to_vec()
    }

    #[test]
    fn a_get_must_return_what_its_homes_had_acknowledged() {
        assert_eq!(read(None, &[2], &[2, 3]), [] as [&str; 0]);
        assert_eq!(
            read(None, &[1], &[2, 3]),
            [
                "a read of b/k that began at 0.002 s was answered by n3 at 0.003 s on behalf of n2+n3 \
              without w2, which n2 had acknowledged before, or anything that had seen it"
            ]
        );
        assert_eq!(read(None, &[], &[2, 3]).len(), 1);
    }

    #[test]
    fn homes_without_an_acknowledgement_or_without_their_copy_are_not_checked() {
        assert_eq!(read(None, &[1], &[3]), [] as [&str; 0]);
        assert_eq!(read(Some(2), &[1], &[2, 3]), [] as [&str; 0]);
        assert_eq!(read(Some(1), &[1], &[2, 3]).len(), 1);
    }
}
