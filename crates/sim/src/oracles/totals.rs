//! Sums up what the checkers find on the disks, at each checkpoint and at the end, and explains the losses.

use cartwheel_check::{Exemption, LostWrite, Verdict, Violation, ViolationKind, WriteCounts, WriteId};
use cartwheel_core::Key;

use super::Oracle;
use crate::report::{NO_LOST_ACK, Violations};
use crate::scenario::invariant::Invariant;

/// The plain writes whose fate is decided.
#[derive(Debug, Default)]
pub(crate) struct Totals {
    pub acked: u64,
    pub deletes: u64,
    pub lost: u64,
    pub first_lost: Vec<Violation>,
}

impl Oracle {
    pub fn count_writes(&mut self, writes: WriteCounts) {
        self.totals.acked += writes.acked;
        self.totals.deletes += writes.deletes;
        self.findings
            .count(Invariant::NoResurrect, writes.replacing as usize);
        self.findings
            .count(Invariant::SiblingBound, writes.replacing as usize);
        self.findings
            .count(Invariant::RefusedNotDone, writes.refused as usize);
    }

    /// Records the writes that a check at `at_ns` found to be lost.
    pub fn count_lost<'a>(
        &mut self,
        at_ns: u64,
        lost: &[LostWrite],
        key_of: impl Fn(WriteId) -> Option<&'a Key>,
    ) {
        self.totals.lost += lost.len() as u64;
        for lost in lost {
            self.evidence.destroyed.on_lost(lost);
        }

        for lost in lost
            .iter()
            .take(Violations::EXAMPLES_MAX - self.totals.first_lost.len())
        {
            let is_destroyed = self.evidence.destroyed.writes().contains(&lost.write);
            let exemption = if is_destroyed {
                Some(Exemption::LastCopyDestroyed)
            } else {
                let has_one_value =
                    key_of(lost.write).is_some_and(|key| self.findings.one_value.contains(key));
                has_one_value.then_some(Exemption::OneValueBucket)
            };
            let cause = self.evidence.version_drops.explain(lost.write);
            let cause =
                cause.or_else(|| is_destroyed.then(|| "is gone: faults destroyed all its copies".into()));

            let facts = Violation::of(ViolationKind::Lost)
                .key(&lost.key)
                .write(lost.write)
                .at_ns(at_ns);
            self.totals.first_lost.push(
                facts
                    .exemption(exemption)
                    .found_by(NO_LOST_ACK, lost.describe(cause)),
            );
        }
    }

    pub fn add_wrong_versions(&mut self, stored: &Verdict) {
        for (invariant, found) in [
            (Invariant::NoResurrect, &stored.resurrected),
            (Invariant::SiblingBound, &stored.false_siblings),
            (Invariant::RefusedNotDone, &stored.refused_but_done),
        ] {
            for violation in found {
                self.findings
                    .add(invariant, violation.clone(), || violation.sentence.clone());
            }
        }
    }
}
