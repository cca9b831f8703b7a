//! A record of what was written to a journal, for checking what the journal returns and reports when it is
//! opened.

use std::collections::VecDeque;

use cartwheel_journal::DamageReport;

/// A journal batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Batch {
    pub sequence: u64,
    /// The hash of the payload.
    pub hash: u64,
}

/// The batches that are not in tables yet.
#[derive(Clone, Debug, Default)]
pub struct WrittenBatches {
    /// Each batch, with whether an earlier start failed to find it.
    batches: VecDeque<(Batch, bool)>,
    /// The sequence number of the last durable batch.
    pub synced: u64,
    /// Whether a fault has damaged the journal, and the store has not yet acknowledged the loss.
    pub is_damaged: bool,
}

impl WrittenBatches {
    pub fn push(&mut self, batch: Batch) {
        self.batches.push_back((batch, false));
    }

    pub fn forget_through(&mut self, sequence: u64) {
        self.batches.retain(|(batch, _)| batch.sequence > sequence);
    }

    /// Checks the batches that a start replayed, and its damage report, against what was written.
    pub fn check_replay(&mut self, replayed: &[Batch], report: &DamageReport) -> Result<(), String> {
        let result = self.find_error(replayed, report);
        for (batch, is_missing) in &mut self.batches {
            *is_missing = !replayed.contains(batch);
        }
        result.map_or(Ok(()), Err)
    }

    fn find_error(&self, replayed: &[Batch], report: &DamageReport) -> Option<String> {
        let is_reported = |batch: &Batch| {
            report
                .damaged
                .iter()
                .any(|(first, last)| (*first..=*last).contains(&batch.sequence))
        };
        if let Some(pair) = replayed
            .windows(2)
            .find(|pair| pair[0].sequence >= pair[1].sequence)
        {
            return Some(format!(
                "returned batch {} after batch {}",
                pair[1].sequence, pair[0].sequence
            ));
        }
        if let Some(batch) = replayed
            .iter()
            .find(|batch| self.batches.iter().all(|(own, _)| own != *batch))
        {
            return Some(format!(
                "returned other bytes for batch {} than were written",
                batch.sequence
            ));
        }
        if let Some(batch) = replayed.iter().find(|batch| is_reported(batch)) {
            return Some(format!(
                "returned batch {}, and reported it as damaged",
                batch.sequence
            ));
        }
        if report.is_loss() && !self.is_damaged {
            return Some(format!("reported a loss although nothing was damaged: {report}"));
        }
        // Damage to the very last batch is indistinguishable from a write torn by the power cut.
        let must_be_accounted_for = |(batch, was_missing): &&(Batch, bool)| {
            !was_missing && batch.sequence + u64::from(self.is_damaged) <= self.synced
        };
        let (lost, _) = self
            .batches
            .iter()
            .filter(must_be_accounted_for)
            .find(|(batch, _)| {
                !replayed.contains(batch) && !is_reported(batch) && report.lost_segments.is_empty()
            })?;
        Some(format!(
            "has lost the synced batch {} without reporting it",
            lost.sequence
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(sequence: u64) -> Batch {
        Batch {
            sequence,
            hash: sequence,
        }
    }

    /// Checks a replay after three batches were synced and a fourth was written.
    fn check(is_damaged: bool, replayed: &[Batch], damaged: &[(u64, u64)]) -> Result<(), String> {
        let mut written = WrittenBatches {
            synced: 3,
            is_damaged,
            ..WrittenBatches::default()
        };
        (1..=4).for_each(|sequence| written.push(batch(sequence)));
        written.check_replay(
            replayed,
            &DamageReport {
                damaged: damaged.to_vec(),
                ..DamageReport::default()
            },
        )
    }

    #[test]
    fn a_replay_may_lack_unsynced_and_reported_batches() {
        assert_eq!(check(false, &[1, 2, 3].map(batch), &[]), Ok(()));
        assert_eq!(check(true, &[1, 3, 4].map(batch), &[(2, 2)]), Ok(()));
        assert_eq!(check(true, &[1, 2].map(batch), &[]), Ok(()));
    }

    #[test]
    fn a_wrong_replay_or_report_is_found() {
        let changed = [batch(1), Batch { sequence: 2, hash: 0 }, batch(3)];
        for (result, problem) in [
            (check(false, &[1, 2].map(batch), &[]), "synced batch 3"),
            (check(true, &[1, 3].map(batch), &[]), "synced batch 2"),
            (check(true, &changed, &[]), "other bytes"),
            (check(false, &[1, 2, 3, 3].map(batch), &[]), "after batch 3"),
            (
                check(true, &[1, 3].map(batch), &[(2, 3)]),
                "reported it as damaged",
            ),
            (check(false, &[1, 3].map(batch), &[(2, 2)]), "nothing was damaged"),
        ] {
            assert!(
                result.as_ref().is_err_and(|error| error.contains(problem)),
                "{problem}: {result:?}"
            );
        }
    }
}
