use std::collections::BTreeMap;

use cartwheel_core::version::Policy;

use super::Promise;
use crate::views::report::Violations;

/// Has an entry only for the promises that apply to the run.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Findings(BTreeMap<Promise, Violations>);

impl Findings {
    pub fn new(policy: Policy) -> Self {
        let applicable = Promise::ALL.into_iter().filter(|promise| promise.applies_under(policy));
        Self(applicable.map(|promise| (promise, Violations::default())).collect())
    }

    pub fn add_promise(&mut self, promise: Promise) {
        self.0.entry(promise).or_default();
    }

    pub fn remove_promise(&mut self, promise: Promise) {
        self.0.remove(&promise);
    }

    /// Does nothing if the promise does not apply to this run.
    pub fn add(&mut self, promise: Promise, what: impl FnOnce() -> String) {
        let Some(broken) = self.0.get_mut(&promise) else { return };
        broken.count += 1;
        if broken.examples.len() < Violations::EXAMPLES_MAX {
            broken.examples.push(what());
        }
    }

    /// Call this if the run turned out to make `promise` impossible to keep.
    pub fn clear(&mut self, promise: Promise) {
        if let Some(broken) = self.0.get_mut(&promise) {
            *broken = Violations::default();
        }
    }

    pub fn into_inner(self) -> BTreeMap<Promise, Violations> {
        self.0
    }

    #[cfg(test)]
    pub fn examples(&self, promise: Promise) -> &[String] {
        &self.0[&promise].examples
    }
}
