//! Oracle support for applications and the ledger's shared keys, which get arbitrary requests.

use std::ops::RangeInclusive;

use cartwheel_check::{Exemption, Violation, ViolationKind};
use cartwheel_core::id::RequestId;
use cartwheel_core::listing::Indexer;
use cartwheel_core::replica::{Write, WriteContent};
use cartwheel_core::version::{Siblings, Version};
use cartwheel_core::{Answer, Key};

use super::Oracle;
use super::updates::coordinator_time;
use super::versions::change_log::ChangeLog;
use crate::scenario::invariant::Invariant;

impl Oracle {
    pub fn serve_application(&mut self, indexer: Indexer) {
        self.data_types.is_of_application = true;
        self.expiry.serve_application();
        self.listing.serve_application(indexer);
    }

    /// Records that a coordinator holding `before` created `version` for `write`.
    pub(super) fn log_version(
        &mut self,
        at_ns: u64,
        key: &Key,
        write: &Write,
        before: &Siblings,
        version: &Version,
    ) {
        match &write.value {
            WriteContent::Changed(_) if self.data_types.is_of_application || self.ledger.is_shared(key) => {
                let now = coordinator_time(write);
                self.expiry.on_change(key, before, now, &mut self.findings);
                let log = self.change_logs.entry(key.clone()).or_default();
                log.note_expired(&before.expired(now));
                log.on_version(at_ns, write, before, version);
            }
            WriteContent::Value(_) if let Some(log) = self.change_logs.get_mut(key) => {
                log.on_version(at_ns, write, before, version);
            }
            _ => {}
        }
    }

    /// Records that a write to `key` has succeeded.
    pub fn log_acknowledgement(&mut self, key: &Key, answer: &Answer) {
        if let Some((log, dot)) = self.change_logs.get_mut(key).zip(answer.dot) {
            log.on_acknowledged(dot);
        }
    }

    /// Checks the final states against the change logs. `undone` lists the periods whose writes an operator
    /// rolled back.
    pub fn check_change_logs<'a>(
        &mut self,
        final_states: impl Iterator<Item = (&'a Key, &'a Siblings)>,
        undone: &[RangeInclusive<u64>],
    ) {
        for (key, state) in final_states {
            let Some(log) = self.change_logs.get_mut(key) else {
                continue;
            };

            log.note_expired(state);
            let mut history = log.history(&self.data_types.settings, state, undone);
            let mut problems = log.check(key, &history, state);
            if !problems.is_empty() && log.excuse_undone_deletes() {
                history = log.history(&self.data_types.settings, state, undone);
                problems = log.check(key, &history, state);
                if problems.is_empty() {
                    self.findings.exempt(Exemption::OldDataKept);
                }
            }

            let certain = history.writes().iter().filter(|write| write.is_certain);
            self.findings.count(Invariant::Merged, certain.count());
            self.data_types.recounted.extend(log.recounted(&history));

            for problem in problems {
                // Only a counter without a bucket type can lose its siblings through a change of bucket
                // properties.
                if key.bucket_type() == Key::DEFAULT_TYPE && self.findings.one_value.contains(key) {
                    self.findings.exempt(Exemption::OneValueBucket);
                } else {
                    let facts = Violation::of(ViolationKind::Other).key(key);
                    self.findings.add(Invariant::Merged, facts, || problem);
                }
            }
        }
    }

    /// Returns the requests of the logged writes to `key` that `state` has seen.
    pub fn updates_in(&self, key: &Key, state: &Siblings) -> Vec<RequestId> {
        self.change_logs
            .get(key)
            .map(|log| log.requests_in(state))
            .unwrap_or_default()
    }

    /// Returns whether a version of the data type at `key` has expired on any node.
    pub fn has_expired(&self, key: &Key) -> bool {
        self.change_logs.get(key).is_some_and(ChangeLog::has_expired)
    }
}
