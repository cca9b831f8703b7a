//! Two invariants about dots:
//!
//! - `DotUnique`: no dot is issued twice.
//! - `ClockMonotone`: an actor's counter for a key starts at 1, and each write in any of its lanes (derived
//!   actors) increments it, or raises it to the time of an assignment. The actor must belong to the node, to
//!   its store, and to a boot since the store's last unclean shutdown.

use std::collections::BTreeMap;

use cartwheel_check::ViolationKind;
use cartwheel_core::Key;
use cartwheel_core::flaw::Flaw;
use cartwheel_core::id::{NodeId, RequestId, StoreId};
use cartwheel_core::replica::WriteContent;
use cartwheel_core::version::{Actor, Dot, first_lane};

use crate::oracles::Findings;
use crate::oracles::facts::{Forgotten, NewDot, Scene, Subscriber};
use crate::oracles::findings::found;
use crate::scenario::file::ScenarioFile;
use crate::scenario::invariant::Invariant;
use crate::util::index::NodeIndex;
use crate::util::lookup::Lookup;
use crate::util::words::seconds;

#[derive(Clone, Copy, Debug)]
pub struct IssuedDot<'a> {
    pub at_ns: u64,
    pub node: NodeIndex,
    pub key: &'a Key,
    pub dot: Dot,
    pub request: RequestId,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeStart {
    pub store: StoreId,
    pub boot: u64,
    /// The oldest boot whose actors the node may still use, because there has been no unclean shutdown since.
    pub continuous_since: u64,
}

impl NodeStart {
    fn owns(&self, actor: Actor) -> bool {
        actor.store == self.store && (self.continuous_since..=self.boot).contains(&actor.boot)
    }

    fn describe(&self) -> String {
        format!(
            ": its store is {:x}, its boots since the last unclean stop are {} to {}",
            self.store.0, self.continuous_since, self.boot
        )
    }
}

#[derive(Debug, Default)]
pub struct DotOracle {
    starts: BTreeMap<NodeIndex, NodeStart>,
    /// The request that first got each dot, and when.
    issued: Lookup<(Key, Dot), (RequestId, u64)>,
    /// The last counter of each actor, in any of its lanes.
    last: Lookup<(Key, Actor), u64>,
    /// Whether to skip checking that an actor belongs to its node. Some planted bugs break that rule, and
    /// other checks must detect them.
    ignores_owners: bool,
}

impl Subscriber for DotOracle {
    /// Forgets old dots. If one is issued again, the counter check still catches it.
    fn forgotten(&mut self, _: Scene<'_>, Forgotten { is_old, .. }: &Forgotten<'_>) {
        self.issued.retain(|_, (request, _)| !is_old(*request));
    }

    fn started(&mut self, _: Scene<'_>, node: NodeId, start: NodeStart) {
        self.on_start(NodeIndex::from_id(node), start);
    }

    fn dot_issued(&mut self, scene: Scene<'_>, NewDot { issued, write, .. }: &NewDot<'_>) {
        // An assignment raises the counter to its timestamp.
        let may_skip =
            matches!(write.value, WriteContent::Changed(_)) && issued.dot.counter == write.written_at.0;
        self.on_dot_issued(*issued, may_skip, scene.findings);
    }
}

impl DotOracle {
    pub fn new(scenario: &ScenarioFile) -> Self {
        Self {
            ignores_owners: matches!(
                scenario.flaw,
                Some(Flaw::AmnesiaReusesActor | Flaw::ActorFromClock)
            ),
            ..Self::default()
        }
    }

    pub fn on_start(&mut self, node: NodeIndex, start: NodeStart) {
        self.starts.insert(node, start);
    }

    /// Checks a new dot. `may_skip` is set if its counter is the time of an assignment.
    pub fn on_dot_issued(&mut self, issued: IssuedDot<'_>, may_skip: bool, findings: &mut Findings) {
        findings.count(Invariant::DotUnique, 1);
        findings.count(Invariant::ClockMonotone, 1);
        self.check_unique(issued, findings);
        self.check_counter(issued, may_skip, findings);
        self.check_owner(issued, findings);
    }

    fn check_unique(&mut self, issued: IssuedDot<'_>, findings: &mut Findings) {
        let IssuedDot {
            at_ns,
            node,
            key,
            dot,
            request,
        } = issued;

        let (first, first_ns) = *self
            .issued
            .get_or_insert_with((key.clone(), dot), || (request, at_ns));
        if first != request {
            let facts = found(ViolationKind::DotReused, node.id(), at_ns).key(key);
            findings.add(Invariant::DotUnique, facts, || {
                let first = seconds(first_ns);
                let second = seconds(at_ns);
                format!(
                    "{node} issued {dot} for {key} at {second}, but it had identified another write \
                     since {first}"
                )
            });
        }
    }

    fn check_counter(&mut self, issued: IssuedDot<'_>, may_skip: bool, findings: &mut Findings) {
        let IssuedDot {
            at_ns,
            node,
            key,
            dot,
            ..
        } = issued;

        let last = self.last.get_or_default((key.clone(), first_lane(dot.actor)));
        let before = std::mem::replace(last, dot.counter);
        let is_next = dot.counter == before + 1 || (may_skip && dot.counter > before);
        if !is_next {
            let facts = found(ViolationKind::Miscounted, node.id(), at_ns)
                .key(key)
                .detail(format!("that actor's counter was at {before}"));
            findings.add(Invariant::ClockMonotone, facts, || {
                let at = seconds(at_ns);
                format!("{node} issued {dot} for {key} at {at}, but that actor's counter was at {before}")
            });
        }
    }

    fn check_owner(&self, issued: IssuedDot<'_>, findings: &mut Findings) {
        let IssuedDot {
            at_ns,
            node,
            key,
            dot,
            ..
        } = issued;

        let start = self.starts.get(&node);
        let is_own = dot.actor.node == node.id() && start.is_some_and(|start| start.owns(dot.actor));
        if !is_own && !self.ignores_owners {
            let facts = found(ViolationKind::Other, node.id(), at_ns).key(key);
            findings.add(Invariant::ClockMonotone, facts, || {
                let at = seconds(at_ns);
                let why = start.map(NodeStart::describe).unwrap_or_default();
                format!("{node} issued {dot:?} for {key} at {at}, but may not use that actor{why}")
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use cartwheel_core::version::Policy;

    use super::*;
    use crate::oracles::test_history::{dot, key};

    /// Counters from this value up represent the times of assignments.
    const TIME: u64 = 1_000;
    const START: NodeStart = NodeStart {
        store: StoreId(1),
        boot: 1,
        continuous_since: 1,
    };

    fn check_dots(start: NodeStart, dots: &[(Dot, u128)]) -> Findings {
        let mut oracle = DotOracle::default();
        let mut findings = Findings::new(Policy::KeepSiblings);
        oracle.on_start(NodeIndex::FIRST, start);
        for &(dot, request) in dots {
            let request = RequestId(request);
            oracle.on_dot_issued(
                IssuedDot {
                    at_ns: 5_000_000,
                    node: NodeIndex::FIRST,
                    key: &key(),
                    dot,
                    request,
                },
                dot.counter >= TIME,
                &mut findings,
            );
        }
        findings
    }

    #[test]
    fn counting_by_one_is_allowed() {
        let findings = check_dots(START, &[(dot(1, 1), 1), (dot(1, 2), 2), (dot(1, 3), 3)]);
        assert!(
            [Invariant::DotUnique, Invariant::ClockMonotone]
                .iter()
                .all(|invariant| findings.examples(*invariant).is_empty())
        );
    }

    #[test]
    fn a_repeated_dot_violates_both_invariants() {
        let findings = check_dots(START, &[(dot(1, 1), 1), (dot(1, 1), 2)]);
        assert_eq!(
            findings.examples(Invariant::DotUnique),
            ["n1 issued n1.1.1:1 for b/k at 0.005 s, but it had identified another write since 0.005 s"]
        );
        assert_eq!(
            findings.examples(Invariant::ClockMonotone),
            ["n1 issued n1.1.1:1 for b/k at 0.005 s, but that actor's counter was at 1"]
        );
    }

    #[test]
    fn gaps_in_the_count_are_reported() {
        let findings = check_dots(START, &[(dot(1, 1), 1), (dot(1, 3), 2)]);
        assert_eq!(findings.examples(Invariant::ClockMonotone).len(), 1);
    }

    #[test]
    fn an_assignment_may_raise_the_count_to_its_time_but_not_lower_it() {
        let violations = |counters: [u64; 2]| {
            let findings = check_dots(START, &[(dot(1, counters[0]), 1), (dot(1, counters[1]), 2)]);
            findings.examples(Invariant::ClockMonotone).len()
        };
        assert_eq!([violations([1, TIME]), violations([TIME + 1, TIME])], [0, 1]);
    }

    #[test]
    fn actors_of_other_nodes_other_disks_and_boots_before_an_unclean_stop_are_reported() {
        assert_eq!(
            check_dots(START, &[(dot(2, 1), 1)])
                .examples(Invariant::ClockMonotone)
                .len(),
            1
        );
        let wiped = NodeStart {
            store: StoreId(2),
            ..START
        };
        assert_eq!(
            check_dots(wiped, &[(dot(1, 1), 1)])
                .examples(Invariant::ClockMonotone)
                .len(),
            1
        );
        let crashed = NodeStart {
            boot: 2,
            continuous_since: 2,
            ..START
        };
        assert_eq!(
            check_dots(crashed, &[(dot(1, 1), 1)]).examples(Invariant::ClockMonotone),
            [
                "n1 issued n1.1.1.1:1 for b/k at 0.005 s, but may not use that actor: its store is 1, its \
              boots since the last unclean stop are 2 to 2"
            ]
        );
        let stopped = NodeStart {
            boot: 2,
            continuous_since: 1,
            ..START
        };
        assert_eq!(
            check_dots(stopped, &[(dot(1, 1), 1)])
                .examples(Invariant::ClockMonotone)
                .len(),
            0
        );
    }
}
