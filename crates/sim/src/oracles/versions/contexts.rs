//! The `ContextTruth` invariant: a context covers the versions in its response, what they superseded, and
//! nothing more.
//!
//! If a context covered any other write, the client's next put would replace a version that the client never
//! saw. The oracle has the ground truth: which write each dot identifies, and what each write's client had
//! seen.
//!
//! A context may also cover [spent](crate::oracles::evidence::issued_writes) tombstones.

use cartwheel_check::{Skip, ViolationKind, WriteId};
use cartwheel_core::id::{CallId, NodeId, RequestId};
use cartwheel_core::version::Dot;
use cartwheel_core::{Answer, ClientRequest, Key};

use super::client_view;
use crate::oracles::evidence::Evidence;
use crate::oracles::evidence::issued_writes::IssuedWrite;
use crate::oracles::facts::{Reply, Scene, Subscriber};
use crate::oracles::findings::found;
use crate::scenario::invariant::Invariant;
use crate::util::lookup::Lookup;
use crate::util::words::seconds;
use crate::workload::Truth;

#[derive(Debug, Default)]
pub struct ContextOracle {
    calls: Lookup<(NodeId, CallId), Key>,
}

impl Subscriber for ContextOracle {
    fn requested(&mut self, scene: Scene<'_>, node: NodeId, _: RequestId, request: &ClientRequest) {
        // This check gets slower with each write, and application runs never forget writes.
        if !scene.evidence.is_of_application {
            self.calls.insert((node, request.call), request.key.clone());
        }
    }

    fn crashed(&mut self, _: Scene<'_>, node: NodeId) {
        self.calls.retain(|(other, _), _| *other != node);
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
        let Some(key) = self.calls.remove(&(node, reply.call)) else {
            return;
        };
        let Some(answer) = reply.answer() else { return };
        client_view::check(snapshot.at_ns, node, &key, answer, findings);
        if evidence.issued.writes.get(&key).is_none() {
            return;
        }

        findings.count(Invariant::ContextTruth, 1);
        let mut unknown = find_unknown_write(evidence, snapshot.truth, &key, answer, |_| true);

        // The context of a single-value bucket is meant to cover the versions it hides.
        if unknown.is_some() && findings.one_value.contains(&key) {
            findings.skip(Skip::OneValue);
            let safe = findings.one_value.safe_writes(&key);
            unknown = find_unknown_write(evidence, snapshot.truth, &key, answer, |write| {
                safe.contains(&write)
            });
        }

        if let Some((dot, write)) = unknown {
            let facts = found(ViolationKind::Other, node, snapshot.at_ns)
                .key(&key)
                .write(write);
            findings.add(Invariant::ContextTruth, facts, || {
                let at = seconds(snapshot.at_ns);
                format!(
                    "{node} answered a request for {key} at {at} with a context that covers {write} \
                     ({dot}), which the answer neither shows nor replaces"
                )
            });
        }
    }
}

/// Finds a write that `is_checked` and that the context covers, although the response contains neither it nor a
/// version that superseded it.
fn find_unknown_write(
    evidence: &Evidence,
    truth: &Truth,
    key: &Key,
    answer: &Answer,
    is_checked: impl Fn(WriteId) -> bool,
) -> Option<(Dot, WriteId)> {
    let writes = evidence.issued.writes.get(key)?;
    let mut known = truth.known_in(&answer.siblings);
    if let Some(spent) = evidence.losses.spent.get(key) {
        known.join(spent);
    }

    for covered in answer.context().0.entries() {
        let Some(of_actor) = writes.get(&covered.actor) else {
            continue;
        };
        for &IssuedWrite { counter, id, place } in of_actor {
            if counter <= covered.counter && !known.contains(place) && is_checked(id) {
                return Some((Dot { counter, ..*covered }, id));
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use cartwheel_core::version::Context;

    use super::*;
    use crate::oracles::test_history::{TestHistory, dot, found_after, key, siblings, version};

    /// Checks a response that contains the second of three writes, and whose context covers `seen`. The
    /// second write superseded the first.
    fn check_context(seen: &[Dot]) -> Vec<String> {
        let mut history = TestHistory::new(3);
        let first = history.write(&[]);
        let writes = [first, history.write(&[first]), history.write(&[first])];
        let mut oracle = ContextOracle::default();
        let mut evidence = Evidence::default();
        let dots = [dot(1, 1), dot(1, 2), dot(2, 1)];
        for (dot, write) in dots.into_iter().zip(writes) {
            evidence
                .issued
                .on_dot_issued(history.snapshot(0).truth, &key(), dot, write);
        }
        oracle.calls.insert((NodeId(3), CallId(1)), key());
        let siblings = siblings(&[version(dot(1, 2), &[dot(1, 1)], 2)]);
        let seen = Some(Context(seen.iter().copied().collect()));
        let answer = Answer {
            siblings,
            seen,
            dot: None,
            by: Vec::new(),
        };
        let reply = Reply {
            call: CallId(1),
            result: &Ok(answer),
            put: None,
            get: None,
        };
        found_after(
            Invariant::ContextTruth,
            &history.snapshot(2_000_000),
            &evidence,
            |scene| oracle.replied(scene, NodeId(3), &reply),
        )
    }

    #[test]
    fn a_context_covers_only_the_returned_versions_and_what_they_superseded() {
        assert_eq!(check_context(&[dot(1, 2)]), [] as [&str; 0]);
        assert_eq!(
            check_context(&[dot(1, 2), dot(2, 1)]),
            [
                "n3 answered a request for b/k at 0.002 s with a context that covers w3 (n2.1.1:1), which \
              the answer neither shows nor replaces"
            ]
        );
    }
}
