//! The `OncePerRequest` invariant: a request that its client sent once gets at most one dot.
//!
//! - A node coordinates a request only if the client sent it there, or if a node that the client contacted
//!   forwarded it without coordinating it.
//! - Even if the client retries, a node issues at most one dot for the request between two restarts, and none
//!   if its record already has the version. The core can guarantee this only while the record remembers the
//!   request: not if a fault removed the key, a fallback handed off its copy, or a causal history was pruned.
//!   A [renewal](is_renewal) gets a dot too.
//!
//! A client may retry at a node that is unaware of the first attempt.  If the
//! client numbered its attempts, no state may hold an earlier attempt after it has seen a later one.

mod subscriptions;

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_check::{Skip, ViolationKind};
use cartwheel_core::id::{NodeId, RequestId};
use cartwheel_core::version::{Dot, RETRIES_MIN, Siblings};
use cartwheel_core::{Key, PUTS_MIN};

use super::dots::IssuedDot;
use crate::oracles::Findings;
use crate::oracles::findings::found;
use crate::scenario::file::ScenarioFile;
use crate::scenario::invariant::Invariant;
use crate::util::index::NodeIndex;
use crate::util::lookup::Lookup;
use crate::util::words::seconds;
use crate::workload::changes::has_seen;

#[derive(Debug, Default)]
pub struct OncePerRequestOracle {
    /// The number of the last attempt to which each node gave a dot, and when it did.
    last_attempts: Lookup<(RequestId, NodeId), (u64, u64)>,
    /// When each node first passed an attempt with this number to its store.
    submitted_ns: Lookup<(RequestId, NodeId, u64), u64>,
    /// The limits, if the scenario lowered them.
    puts_max: Option<u32>,
    retries_max: Option<u32>,
    dots: Lookup<RequestId, Vec<DotRecord>>,
    starts: BTreeMap<NodeIndex, u64>,
    /// The number of puts that each node has applied since it started.
    puts: BTreeMap<NodeId, u64>,
    /// The requests that got two dots under one attempt number.
    pub duplicated: BTreeSet<RequestId>,
    /// The dot and attempt number of each numbered retry that got a dot.
    numbered: Lookup<RequestId, Vec<(Dot, u64)>>,
    /// The nodes that got each request directly from its client.
    by_clients: Lookup<(RequestId, NodeId), ()>,
    /// The nodes that may coordinate each request, with how often clients or other nodes asked them to.
    times_asked: Lookup<(RequestId, NodeId), u64>,
}

#[derive(Clone, Copy, Debug)]
struct DotRecord {
    at_ns: u64,
    node: NodeIndex,
    /// How often the node had started.
    start: u64,
    /// The number of puts that the node had applied since then.
    puts: u64,
    dot: Dot,
}

/// The reason why a node should not have issued a dot.
enum Problem {
    /// It must remember having issued this one for the same request.
    IssuedBefore(DotRecord),
    /// Its record had this version of the same request.
    Held(Dot),
    /// Nobody had asked it to coordinate the request.
    UnknownRequest,
    /// The request already had this dot, and nobody with the right to do so had asked the node.
    NotAsked(DotRecord),
    /// The request already had this dot, and its client sent it only once.
    NotRetried(DotRecord),
}

impl Problem {
    fn kind(&self) -> ViolationKind {
        match self {
            Self::UnknownRequest => ViolationKind::UnknownRequest,
            _ => ViolationKind::DoneTwice,
        }
    }

    /// Returns the end of a sentence about the new dot.
    fn describe(&self) -> String {
        match self {
            Self::IssuedBefore(DotRecord { at_ns, dot, .. }) => {
                let at = seconds(*at_ns);
                format!("although it had issued {dot} for the same request at {at}")
            }
            Self::Held(dot) => format!("although it held {dot} of the same request"),
            Self::UnknownRequest => {
                "although no client had sent a request with this id to it, or to a node that forwarded it"
                    .into()
            }
            Self::NotAsked(DotRecord { node, dot, .. }) => {
                format!("although {node} had issued {dot} for the same request itself")
            }
            Self::NotRetried(DotRecord { node, dot, .. }) => {
                format!("and {node} issued {dot}, although the client had sent the request once")
            }
        }
    }
}

/// Returns whether a record that has the version of attempt number `held` needs a new one for `attempt`.
///
/// For example, a node that holds attempt 1 and receives attempt 3 must write again: attempt 2 may have been
/// applied elsewhere, and only a later attempt supersedes it.
pub fn is_renewal(held: u64, attempt: u64) -> bool {
    held + 1 < attempt
}

impl OncePerRequestOracle {
    pub fn new(scenario: &ScenarioFile) -> Self {
        let keys = &scenario.cluster;
        Self {
            puts_max: keys.puts_remembered_max,
            retries_max: keys.retries_remembered_max,
            ..Self::default()
        }
    }

    /// After a restart, `node` does not remember earlier requests.
    pub fn on_start(&mut self, node: NodeIndex) {
        *self.starts.entry(node).or_default() += 1;
        self.puts.remove(&node.id());
    }

    pub fn on_client_request(&mut self, node: NodeId, request: RequestId) {
        self.by_clients.insert((request, node), ());
        *self.times_asked.get_or_default((request, node)) += 1;
    }

    /// Called when `node` asks `to` to coordinate the request. If `node` received it several times, it may
    /// also coordinate one attempt itself.
    pub fn on_forward(&mut self, node: NodeId, to: NodeId, request: RequestId) {
        let has_coordinated = self
            .dots_of(request)
            .iter()
            .any(|record| record.node.id() == node);
        let asked = self.times_asked.get(&(request, node)).copied().unwrap_or(0);
        let may_ask = asked > 1 || !has_coordinated;
        if may_ask && self.by_clients.get(&(request, node)).is_some() {
            *self.times_asked.get_or_default((request, to)) += 1;
        }
    }

    /// Checks a newly issued dot. `held` is the dot that the record already contained for the same request.
    /// `is_forgotten` returns whether the record may have lost what it contained at the given time.
    pub fn on_dot_issued(
        &mut self,
        issued: IssuedDot<'_>,
        held: Option<Dot>,
        is_retried: bool,
        is_forgotten: impl Fn(u64) -> bool,
        findings: &mut Findings,
    ) {
        let IssuedDot {
            at_ns,
            node,
            key,
            dot,
            request,
        } = issued;
        let record = DotRecord {
            at_ns,
            node,
            start: self.starts.get(&node).copied().unwrap_or(0),
            puts: self.puts.get(&node.id()).copied().unwrap_or(0),
            dot,
        };

        findings.count(Invariant::OncePerRequest, 1);
        let remembered = self.find_remembered(request, &record, is_forgotten, findings);
        let problem = if let Some(earlier) = remembered {
            Some(Problem::IssuedBefore(earlier))
        } else if let Some(held) = held {
            Some(Problem::Held(held))
        } else {
            self.find_unrequested(request, node.id(), is_retried)
        };

        if let Some(problem) = problem {
            let facts = found(problem.kind(), node.id(), at_ns).key(key);
            findings.add(Invariant::OncePerRequest, facts, || {
                let at = seconds(at_ns);
                format!("{node} issued {dot} for {key} at {at}, {}", problem.describe())
            });
        }

        let dots = self.dots.get_or_insert_with(request, || Vec::with_capacity(1));

        dots.push(record);

        let numbered = self.numbered.get(&request).map_or(&[][..], Vec::as_slice);
        let numbers: BTreeSet<u64> = numbered.iter().map(|(_, number)| *number).collect();
        if dots.len() > numbered.len() + 1 || numbers.len() < numbered.len() {
            self.duplicated.insert(request);
        }
    }

    /// A node may issue a dot only if it was asked to, and a request may get a second only if it was retried.
    fn find_unrequested(&self, request: RequestId, node: NodeId, is_retried: bool) -> Option<Problem> {
        let was_asked = self.times_asked.get(&(request, node)).is_some();
        match (self.dots_of(request).first(), was_asked) {
            (None, false) => Some(Problem::UnknownRequest),
            (None, true) => None,
            (Some(first), false) => Some(Problem::NotAsked(*first)),
            (Some(first), true) => (!is_retried).then_some(Problem::NotRetried(*first)),
        }
    }

    fn dots_of(&self, request: RequestId) -> &[DotRecord] {
        self.dots.get(&request).map_or(&[], Vec::as_slice)
    }

    /// Finds an earlier dot of `request` that its node must still remember when it issues `new`.
    fn find_remembered(
        &self,
        request: RequestId,
        new: &DotRecord,
        is_forgotten: impl Fn(u64) -> bool,
        findings: &mut Findings,
    ) -> Option<DotRecord> {
        for earlier in self.dots_of(request) {
            if (earlier.node, earlier.start) != (new.node, new.start) {
                continue;
            }

            // Puts that started earlier, or were restarted, also use up slots. That matters when the limit is
            // small.
            let is_in_memory = match self.puts_max {
                Some(max) => 2 * new.puts <= max.into(),
                None => new.puts - earlier.puts <= PUTS_MIN as u64,
            };
            if is_in_memory && !is_forgotten(earlier.at_ns) {
                return Some(*earlier);
            }
            findings.skip(Skip::Retried);
        }
        None
    }

    /// Called when `node` passes an attempt to its store.
    pub fn on_submitted(&mut self, at_ns: u64, node: NodeId, request: RequestId, attempt: u64) {
        if is_renewal(0, attempt) {
            self.submitted_ns
                .get_or_insert_with((request, node, attempt), || at_ns);
        }
    }

    /// Records that `node` gives a dot to `attempt`. Returns whether it had to, because another attempt lies
    /// between this and its last one, which was still queued for the store when this one was submitted.
    pub fn overtakes_an_attempt(
        &mut self,
        at_ns: u64,
        node: NodeId,
        request: RequestId,
        attempt: u64,
    ) -> bool {
        let last = self
            .last_attempts
            .get_or_insert_with((request, node), || (attempt, at_ns));
        let (last_attempt, applied_ns) = std::mem::replace(last, (attempt, at_ns));
        let submitted_ns = self.submitted_ns.get(&(request, node, attempt));
        is_renewal(last_attempt, attempt) && submitted_ns.is_some_and(|ns| *ns <= applied_ns)
    }

    pub fn on_numbered_attempt(&mut self, request: RequestId, dot: Dot, number: u64) {
        self.numbered.get_or_default(request).push((dot, number));
    }

    /// Returns a version in `state`, and a later attempt of the same request that `state` has seen.
    pub fn find_earlier_attempt(
        &self,
        key: &Key,
        state: &Siblings,
        findings: &mut Findings,
    ) -> Option<(Dot, Dot)> {
        if state.versions().len() < 2 {
            return None;
        }

        // Where a write replaces what its client has not read, each version can have replaced a retry of
        // another. One of them must still be shown.
        let versions = state.versions();
        let is_earlier_attempt = |old| versions.iter().any(|new| new.knows_later_attempt_of(old));
        if findings.one_value.contains(key) && versions.iter().all(is_earlier_attempt) {
            findings.skip(Skip::OneValue);
            return None;
        }

        for version in state.versions().iter().filter(|version| !version.has_expired()) {
            let Some(attempts) = self.numbered.get(&version.request) else {
                continue;
            };
            let own = attempts
                .iter()
                .find(|(dot, _)| *dot == version.dot)
                .map_or(0, |(_, number)| *number);

            for &(dot, number) in attempts {
                if number <= own || !has_seen(state, dot) {
                    continue;
                }
                // By its timestamp, the earlier attempt can have replaced the later one. Only one is left then.
                if version.past.contains(dot) && findings.one_value.contains(key) {
                    continue;
                }
                if self.remembers_attempt(state, version.request, dot, number) {
                    return Some((version.dot, dot));
                }
                findings.skip(Skip::Retried);
            }
        }
        None
    }

    /// Returns whether `state` has seen `dot`, and must still know that it was attempt `number` of `request`.
    fn remembers_attempt(&self, state: &Siblings, request: RequestId, dot: Dot, number: u64) -> bool {
        // Any full causal history may have forgotten the attempt. Another can then cover it through a later
        // dot of its actor, without being full itself.
        state.versions().iter().any(|version| {
            let past = &version.past;
            version.dot == dot
                || (past.contains(dot)
                    && (past.attempt_of(request) >= number || !self.has_full_history(state)))
        })
    }

    /// Returns whether `attempt` looks like a [renewal](is_renewal) to `state`, which may have pruned the
    /// number of the attempt before it.
    pub fn may_have_pruned_previous_attempt(
        &self,
        state: &Siblings,
        request: RequestId,
        attempt: u64,
    ) -> bool {
        let mut versions = state.versions().iter();
        versions.all(|version| is_renewal(version.past.attempt_of(request), attempt))
            && self.has_full_history(state)
    }

    fn has_full_history(&self, state: &Siblings) -> bool {
        let capacity = self.retries_max.map_or(RETRIES_MIN, |max| max as usize);
        let mut versions = state.versions().iter();
        versions.any(|version| version.past.attempt_entries().len() >= capacity)
    }
}

#[cfg(test)]
mod tests {
    use cartwheel_core::version::{Context, Policy};

    use super::*;
    use crate::oracles::test_history::{dot, key, siblings, version};

    fn issue(
        oracle: &mut OncePerRequestOracle,
        findings: &mut Findings,
        number: u32,
        counter: u64,
        held: Option<Dot>,
    ) {
        let node = NodeIndex::from_number(number);
        let dot = dot(number.into(), counter);
        let issued = IssuedDot {
            at_ns: counter * 1_000_000,
            node,
            key: &key(),
            dot,
            request: RequestId(9),
        };
        oracle.on_client_request(node.id(), issued.request);
        oracle.on_dot_issued(issued, held, true, |_| false, findings);
    }

    #[test]
    fn a_node_may_not_forward_a_request_that_it_coordinates_itself() {
        let mut oracle = OncePerRequestOracle::default();
        let mut findings = Findings::new(Policy::KeepSiblings);
        let request = RequestId(9);
        let names = [1, 2, 3, 4].map(NodeId);
        let made = |oracle: &mut OncePerRequestOracle, findings: &mut Findings, number: u32| {
            let node = NodeIndex::from_number(number);
            let at_ns = u64::from(number) * 1_000_000;
            let dot = dot(number.into(), 1);
            oracle.on_dot_issued(
                IssuedDot {
                    at_ns,
                    node,
                    key: &key(),
                    dot,
                    request,
                },
                None,
                true,
                |_| false,
                findings,
            );
        };
        oracle.on_client_request(names[0], request);
        oracle.on_forward(names[0], names[1], request);
        made(&mut oracle, &mut findings, 2);
        made(&mut oracle, &mut findings, 1);
        assert_eq!(findings.examples(Invariant::OncePerRequest), [] as [&str; 0]);
        oracle.on_forward(names[0], names[2], request);
        made(&mut oracle, &mut findings, 3);
        let third = "n3 issued n3.1.1:1 for b/k at 0.003 s, although n2 had issued n2.1.1:1 for the same \
             request itself";
        assert_eq!(findings.examples(Invariant::OncePerRequest), [third]);
    }

    #[test]
    fn the_next_attempt_and_an_unnumbered_one_may_not_renew_a_version() {
        let cases = [(0, 0), (0, 1), (1, 2), (2, 0), (0, 2)];
        assert_eq!(
            cases.map(|(held, attempt)| is_renewal(held, attempt)),
            [false, false, false, false, true]
        );
    }

    #[test]
    fn a_small_memory_excuses_a_second_dot_only_when_it_may_be_full() {
        let violations = |puts| {
            let mut oracle = OncePerRequestOracle {
                puts_max: Some(8),
                ..OncePerRequestOracle::default()
            };
            let mut findings = Findings::new(Policy::KeepSiblings);
            issue(&mut oracle, &mut findings, 1, 1, None);
            oracle.puts.insert(NodeId(1), puts);
            issue(&mut oracle, &mut findings, 1, 2, None);
            findings.examples(Invariant::OncePerRequest).len()
        };
        assert_eq!([violations(4), violations(5)], [1, 0]);
    }

    #[test]
    fn a_second_dot_is_reported_only_if_the_same_coordinator_issued_both() {
        let mut oracle = OncePerRequestOracle::default();
        let mut findings = Findings::new(Policy::KeepSiblings);
        issue(&mut oracle, &mut findings, 1, 1, None);

        issue(&mut oracle, &mut findings, 2, 1, None);
        oracle.on_start(NodeIndex::FIRST);
        issue(&mut oracle, &mut findings, 1, 2, None);
        assert_eq!(findings.examples(Invariant::OncePerRequest), [] as [&str; 0]);

        issue(&mut oracle, &mut findings, 1, 3, None);
        assert_eq!(
            findings.examples(Invariant::OncePerRequest),
            [
                "n1 issued n1.1.1:3 for b/k at 0.003 s, although it had issued n1.1.1:2 for the same \
                 request at 0.002 s"
            ]
        );
    }

    #[test]
    fn a_coordinator_that_already_holds_the_version_may_not_issue_another_dot() {
        let mut oracle = OncePerRequestOracle::default();
        let mut findings = Findings::new(Policy::KeepSiblings);
        issue(&mut oracle, &mut findings, 1, 1, Some(dot(2, 7)));
        assert_eq!(
            findings.examples(Invariant::OncePerRequest),
            ["n1 issued n1.1.1:1 for b/k at 0.001 s, although it held n2.1.1:7 of the same request"]
        );
    }

    #[test]
    fn the_very_next_attempt_may_not_get_another_dot() {
        let mut oracle = OncePerRequestOracle::default();
        for (attempt, submitted_ns, applied_ns, is_excused) in [
            (2, 0, 10, false),
            (3, 5, 20, false),
            (5, 15, 30, true),
            (7, 35, 40, false),
        ] {
            oracle.on_submitted(submitted_ns, NodeId(1), RequestId(9), attempt);
            assert_eq!(
                oracle.overtakes_an_attempt(applied_ns, NodeId(1), RequestId(9), attempt),
                is_excused
            );
        }
    }

    #[test]
    fn only_a_full_history_that_lacks_the_previous_attempt_excuses_another_dot() {
        let is_excused = |retries_max, remembered, attempt| {
            let oracle = OncePerRequestOracle {
                retries_max: Some(retries_max),
                ..OncePerRequestOracle::default()
            };
            let mut successor = version(dot(2, 2), &[dot(2, 1)], 2);
            successor.past = Context(successor.past).with_attempt(RequestId(remembered), 1).0;
            oracle.may_have_pruned_previous_attempt(&siblings(&[successor]), RequestId(1), attempt)
        };

        assert!(is_excused(1, 9, 2));
        assert!(!is_excused(2, 9, 2), "the history has room");
        assert!(!is_excused(1, 1, 2), "it has the previous attempt");
        assert!(!is_excused(1, 9, 1), "the first attempt needs no number");
    }

    #[test]
    fn an_earlier_attempt_is_reported_unless_a_full_history_may_have_forgotten_its_retry() {
        for (retries_max, remembered, is_reported) in [(1, 9, false), (2, 9, true), (1, 1, true)] {
            let mut oracle = OncePerRequestOracle {
                retries_max: Some(retries_max),
                ..OncePerRequestOracle::default()
            };
            oracle.on_numbered_attempt(RequestId(1), dot(2, 1), 1);
            let mut successor = version(dot(2, 2), &[dot(2, 1)], 2);
            successor.past = Context(successor.past).with_attempt(RequestId(remembered), 1).0;
            let state = siblings(&[
                version(dot(1, 1), &[], 1),
                successor,
                version(dot(3, 1), &[dot(2, 1)], 3),
            ]);
            let mut findings = Findings::default();
            assert_eq!(
                oracle
                    .find_earlier_attempt(&key(), &state, &mut findings)
                    .is_some(),
                is_reported
            );
            assert_eq!(findings.skipped.is_empty(), is_reported);
        }
    }

    #[test]
    fn an_earlier_attempt_may_stay_only_if_it_has_replaced_its_retry_in_a_bucket_with_one_value() {
        let is_reported = |policy, past: &[Dot]| {
            let mut oracle = OncePerRequestOracle::default();
            oracle.on_numbered_attempt(RequestId(1), dot(2, 1), 1);
            let state = siblings(&[version(dot(1, 1), past, 1), version(dot(3, 1), &[dot(2, 1)], 3)]);
            let found = oracle.find_earlier_attempt(&key(), &state, &mut Findings::new(policy));
            found.is_some()
        };

        assert!(!is_reported(Policy::OneValue, &[dot(2, 1)]));
        assert!(is_reported(Policy::OneValue, &[]));
        assert!(is_reported(Policy::KeepSiblings, &[dot(2, 1)]));
    }

    #[test]
    fn earlier_attempts_may_stay_if_each_has_replaced_the_retry_of_the_other_in_a_bucket_with_one_value() {
        let is_reported = |policy, is_mutual| {
            let mut oracle = OncePerRequestOracle::default();
            oracle.on_numbered_attempt(RequestId(1), dot(2, 1), 1);
            let mut first = version(dot(1, 1), &[], 1);
            first.past = Context(first.past)
                .with_attempt(RequestId(3), u32::from(is_mutual))
                .0;
            let mut other = version(dot(3, 1), &[dot(2, 1)], 3);
            other.past = Context(other.past).with_attempt(RequestId(1), 1).0;
            let state = siblings(&[first, other]);
            let found = oracle.find_earlier_attempt(&key(), &state, &mut Findings::new(policy));
            found.is_some()
        };

        assert!(!is_reported(Policy::OneValue, true));
        assert!(is_reported(Policy::OneValue, false));
        assert!(is_reported(Policy::KeepSiblings, true));
    }
}
