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

impl Batch {
    fn is_damaged_in(&self, report: &DamageReport) -> bool {
        report
            .damaged
            .iter()
            .any(|(first, last)| (*first..=*last).contains(&self.sequence))
    }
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
        let result = self.verify(replayed, report);
        for (batch, is_missing) in &mut self.batches {
            *is_missing = !replayed.contains(batch);
        }
        result
    }

    fn verify(&self, replayed: &[Batch], report: &DamageReport) -> Result<(), String> {
        for pair in replayed.windows(2) {
            let previous = pair[0].sequence;
            let next = pair[1].sequence;
            if previous >= next {
                return Err(format!("returned batch {next} after batch {previous}"));
            }
        }

        if let Some(Batch { sequence, .. }) = replayed.iter().find(|batch| !self.contains(batch)) {
            return Err(format!(
                "returned other bytes for batch {sequence} than were written"
            ));
        }
        if let Some(Batch { sequence, .. }) = replayed.iter().find(|batch| batch.is_damaged_in(report)) {
            return Err(format!("returned batch {sequence}, and reported it as damaged"));
        }
        if report.is_loss() && !self.is_damaged {
            return Err(format!("reported a loss although nothing was damaged: {report}"));
        }

        for (batch, was_missing) in &self.batches {
            let sequence = batch.sequence;
            // Damage to the very last batch is indistinguishable from a write torn by the power cut.
            let must_be_accounted_for = if self.is_damaged {
                sequence < self.synced
            } else {
                sequence <= self.synced
            };
            let is_expected = !was_missing && must_be_accounted_for;
            let is_reported = batch.is_damaged_in(report) || !report.lost_segments.is_empty();
            if is_expected && !is_reported && !replayed.contains(batch) {
                return Err(format!(
                    "has lost the synced batch {sequence} without reporting it"
                ));
            }
        }
        Ok(())
    }

    fn contains(&self, batch: &Batch) -> bool {
        self.batches.iter().any(|(written, _)| written == batch)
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
