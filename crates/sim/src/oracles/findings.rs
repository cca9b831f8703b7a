//! The cases that the oracles checked, the violations they found, and the exemptions they used.

use std::collections::BTreeMap;

use cartwheel_check::{CheckResult, Exemption, Skip, Violation, ViolationKind};
use cartwheel_core::Key;
use cartwheel_core::id::NodeId;
use cartwheel_core::version::Policy;

use super::evidence::one_value::{Missing, OneValueBuckets};
use crate::report::Violations;
use crate::scenario::invariant::Invariant;
use crate::util::index::NodeIndex;

/// Starts building a violation observed at `node` at `at_ns`.
pub fn found(kind: ViolationKind, node: NodeId, at_ns: u64) -> Violation {
    Violation::of(kind).node(number(node)).at_ns(at_ns)
}

/// Returns the number by which a violation refers to `node`.
pub fn number(node: NodeId) -> u32 {
    NodeIndex::from_id(node).number()
}

#[derive(Clone, Debug, Default)]
pub struct Findings {
    cases: [u64; Invariant::ALL.len()],
    violations: BTreeMap<Invariant, Violations>,
    /// The details of each example in `violations`.
    pub facts: Vec<Violation>,
    pub exemptions: BTreeMap<Exemption, u64>,
    pub skipped: BTreeMap<Skip, u64>,
    pub one_value: OneValueBuckets,
    turned_off: Vec<Invariant>,
}

impl Findings {
    /// `policy` is the cluster's default.
    pub fn new(policy: Policy) -> Self {
        Self {
            one_value: OneValueBuckets::new(policy),
            ..Self::default()
        }
    }

    #[must_use]
    pub fn without(mut self, names: &[String]) -> Self {
        let all = Invariant::ALL.iter().copied();
        self.turned_off = all
            .filter(|invariant| names.contains(&invariant.to_string()))
            .collect();
        self
    }

    /// Counts cases that an oracle checked, whatever the result.
    pub fn count(&mut self, invariant: Invariant, cases: usize) {
        self.cases[invariant as usize] += cases as u64;
    }

    /// Counts a violation. Only the first few of each promise are kept, and described by calling `what`.
    pub fn add(&mut self, invariant: Invariant, facts: Violation, what: impl FnOnce() -> String) {
        if self.turned_off.contains(&invariant) {
            return;
        }

        let broken = self.violations.entry(invariant).or_default();
        broken.count += 1;
        if broken.examples.len() < Violations::EXAMPLES_MAX {
            let violation = self.facts.push_mut(facts.found_by(invariant, what()));
            broken.examples.push(violation.sentence.clone());
        }
    }

    /// Adds a violation for a missing write, unless `key`'s single-value bucket may have dropped it.
    pub fn add_missing(
        &mut self,
        invariant: Invariant,
        key: &Key,
        missing: Missing<'_>,
        facts: Violation,
        what: impl FnOnce() -> String,
    ) {
        if self.one_value.may_have_dropped(key, missing) {
            self.exempt(Exemption::OneValueBucket);
        } else {
            self.add(invariant, facts.key(key), what);
        }
    }

    /// Counts a case that did not meet the premise of its check.
    pub fn skip(&mut self, reason: Skip) {
        *self.skipped.entry(reason).or_default() += 1;
    }

    /// Counts a case that would be a violation without `exemption`.
    pub fn exempt(&mut self, exemption: Exemption) {
        *self.exemptions.entry(exemption).or_default() += 1;
    }

    pub fn violations(&self, invariant: Invariant) -> Violations {
        self.violations.get(&invariant).cloned().unwrap_or_default()
    }

    pub fn result(&self, invariant: Invariant) -> CheckResult {
        if self.turned_off.contains(&invariant) {
            let why = "the scenario turns it off".into();
            return CheckResult::NotChecked { why };
        }
        self.violations(invariant)
            .result(self.cases[invariant as usize], invariant.lack_of_cases())
    }

    #[cfg(test)]
    pub fn examples(&self, invariant: Invariant) -> &[String] {
        self.violations
            .get(&invariant)
            .map_or(&[], |broken| &broken.examples)
    }
}
