//! Detection of stale reads: those that miss a write that was acknowledged before they started.

use std::collections::BTreeMap;

use cartwheel_core::version::{Expiry, Policy, Value, Version};
use cartwheel_core::{Answer, Key};

/// For each key, the acknowledged versions that no other acknowledged version has replaced.
#[derive(Default)]
pub struct Acknowledged(BTreeMap<Key, Vec<Version>>);

impl Acknowledged {
    /// Records the response to a write.
    pub fn insert(&mut self, key: &Key, answer: &Answer) {
        let Some(own) = answer.siblings.versions().iter().find(|version| Some(version.dot) == answer.dot)
        else {
            return;
        };
        let versions = self.0.entry(key.clone()).or_default();
        versions.retain(|version| !own.past.contains(version.dot));
        versions.push(own.clone());
    }

    pub fn of(&self, key: &Key) -> Vec<Version> {
        self.0.get(key).cloned().unwrap_or_default()
    }
}

/// Returns whether `read` contains neither `version` nor anything that replaced it.
pub fn lacks(read: &Answer, version: &Version, policy: Policy) -> bool {
    let shown = read.siblings.versions();
    let may_be_reaped = version.value == Value::Tombstone || version.expiry != Expiry::NEVER;
    let has_lost_by_time =
        policy != Policy::KeepSiblings && shown.iter().any(|other| other.written_at >= version.written_at);
    // A write that was applied twice has two dots.
    let is_known =
        read.context().0.contains(version.dot) || shown.iter().any(|other| other.request == version.request);
    !(is_known || has_lost_by_time || may_be_reaped && shown.is_empty())
}
