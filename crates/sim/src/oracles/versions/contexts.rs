//! The `ContextTruth` invariant: a context covers the versions in its response, what they superseded, and
//! nothing more.
//!
//! If a context covered any other write, the client's next put would replace a version that the client never
//! saw. The oracle has the ground truth: which write each dot identifies, and what each write's client had
//! seen.
//!
//! A tombstone is *spent* once it has expired or has a retention timestamp. Any write may replace it, and
//! contexts then cover it and whatever it had replaced.

use std::collections::BTreeMap;

use cartwheel_check::{Skip, ViolationKind, WriteId};
use cartwheel_core::id::{CallId, NodeId};
use cartwheel_core::version::{Actor, Dot, Siblings, Value};
use cartwheel_core::{Answer, Key};

use super::client_view;
use crate::oracles::Findings;
use crate::oracles::findings::found;
use crate::scenario::invariant::Invariant;
use crate::util::lookup::Lookup;
use crate::util::words::seconds;
use crate::workload::{Truth, WriteSet};
use crate::world::cluster_snapshot::ClusterSnapshot;

#[derive(Debug)]
struct IssuedWrite {
    counter: u64,
    id: WriteId,
    /// The write's [position](Truth::place) among those of its key.
    place: usize,
}

#[derive(Debug, Default)]
pub struct ContextOracle {
    writes: Lookup<Key, BTreeMap<Actor, Vec<IssuedWrite>>>,
    calls: Lookup<(NodeId, CallId), Key>,
    /// The tombstones with a retention timestamp, and everything they superseded.
    stamped: Lookup<Key, WriteSet>,
    /// The spent tombstones that writes have replaced, and everything they superseded.
    spent: Lookup<Key, WriteSet>,
}

impl ContextOracle {
    pub fn on_dot_issued(&mut self, truth: &Truth, key: &Key, dot: Dot, write: WriteId) {
        let Some(place) = truth.place(write) else { return };
        let of_key = self.writes.get_or_default(key.clone());
        of_key.entry(dot.actor).or_default().push(IssuedWrite {
            counter: dot.counter,
            id: write,
            place,
        });
    }

    pub fn on_stamped(&mut self, truth: &Truth, key: &Key, tombstones: &Siblings) {
        self.stamped
            .get_or_default(key.clone())
            .join(&truth.known_in(tombstones));
    }

    /// Called when a coordinator turns `before` into `after`. Returns the spent tombstones that this replaced
    /// although the client had not read them, and everything they superseded.
    pub fn on_replaced(
        &mut self,
        truth: &Truth,
        key: &Key,
        before: &Siblings,
        after: &Siblings,
    ) -> Option<WriteSet> {
        let is_stamped = |write| {
            self.stamped
                .get(key)
                .is_some_and(|all| truth.is_among(write, all))
        };

        let gone = before
            .versions()
            .iter()
            .filter(|version| version.value == Value::Tombstone && !after.versions().contains(version));
        let spent = gone.filter_map(|version| {
            truth
                .of_version(version)
                .filter(|write| version.has_expired() || is_stamped(*write))
        });
        let mut unread = spent
            .filter(|write| !truth.is_among(*write, &truth.known_in(after)))
            .peekable();
        unread.peek()?;

        let spent = truth.known_to(unread);
        self.spent.get_or_default(key.clone()).join(&spent);
        Some(spent)
    }

    /// Returns the writes by `last`'s actor with counters above `after`, up to and including `last`.
    pub fn writes_between(&self, key: &Key, after: u64, last: Dot) -> impl Iterator<Item = WriteId> {
        let of_actor = self
            .writes
            .get(key)
            .and_then(|writes| writes.get(&last.actor))
            .into_iter()
            .flatten();
        of_actor
            .rev()
            .take_while(move |write| write.counter > after)
            .filter(move |write| write.counter <= last.counter)
            .map(|write| write.id)
    }

    pub fn on_request(&mut self, node: NodeId, call: CallId, key: &Key) {
        self.calls.insert((node, call), key.clone());
    }

    pub fn forget_before(&mut self, key: &Key, floor: usize) {
        for by_key in [&mut self.stamped, &mut self.spent] {
            if let Some(writes) = by_key.get_mut(key) {
                writes.forget_before(floor);
            }
        }

        if let Some(of_key) = self.writes.get_mut(key) {
            for writes in of_key.values_mut() {
                writes.retain(|write| write.place >= floor);
            }
            of_key.retain(|_, writes| !writes.is_empty());
        }
    }

    pub fn on_crash(&mut self, node: NodeId) {
        self.calls.retain(|(other, _), _| *other != node);
    }

    pub fn on_response(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        (node, call): (NodeId, CallId),
        answer: Option<&Answer>,
        findings: &mut Findings,
    ) {
        let Some(key) = self.calls.remove(&(node, call)) else {
            return;
        };
        let Some(answer) = answer else { return };
        client_view::check(snapshot.at_ns, node, &key, answer, findings);
        if self.writes.get(&key).is_none() {
            return;
        }

        findings.count(Invariant::ContextTruth, 1);
        let mut unknown = self.find_unknown_write(snapshot.truth, &key, answer, |_| true);

        // The context of a single-value bucket is meant to cover the versions it hides.
        if unknown.is_some() && findings.one_value.contains(&key) {
            findings.skip(Skip::OneValue);
            let safe = findings.one_value.safe_writes(&key);
            unknown = self.find_unknown_write(snapshot.truth, &key, answer, |write| safe.contains(&write));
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

    /// Finds a write that `is_checked` and that the context covers, although the response contains neither it nor a
    /// version that superseded it.
    fn find_unknown_write(
        &self,
        truth: &Truth,
        key: &Key,
        answer: &Answer,
        is_checked: impl Fn(WriteId) -> bool,
    ) -> Option<(Dot, WriteId)> {
        let writes = self.writes.get(key)?;
        let mut known = truth.known_in(&answer.siblings);
        if let Some(spent) = self.spent.get(key) {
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
}

#[cfg(test)]
mod tests {
    use cartwheel_core::version::{Context, Policy};

    use super::*;
    use crate::oracles::test_history::{TestHistory, dot, key, siblings, version};

    /// Checks a response that contains the second of three writes, and whose context covers `seen`. The
    /// second write superseded the first.
    fn check_context(seen: &[Dot]) -> Vec<String> {
        let mut history = TestHistory::new(3);
        let first = history.write(&[]);
        let writes = [first, history.write(&[first]), history.write(&[first])];
        let mut oracle = ContextOracle::default();
        let mut findings = Findings::new(Policy::KeepSiblings);
        let dots = [dot(1, 1), dot(1, 2), dot(2, 1)];
        for (dot, write) in dots.into_iter().zip(writes) {
            oracle.on_dot_issued(history.snapshot(0).truth, &key(), dot, write);
        }
        oracle.on_request(NodeId(3), CallId(1), &key());
        let siblings = siblings(&[version(dot(1, 2), &[dot(1, 1)], 2)]);
        let seen = Some(Context(seen.iter().copied().collect()));
        let answer = Answer {
            siblings,
            seen,
            dot: None,
            by: Vec::new(),
        };
        oracle.on_response(
            &history.snapshot(2_000_000),
            (NodeId(3), CallId(1)),
            Some(&answer),
            &mut findings,
        );
        findings.examples(Invariant::ContextTruth).to_vec()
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
