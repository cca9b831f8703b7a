//! The survey: a background search for vacancies in the index, so that even the first listing does not have
//! to read many removed entries.
//!
//! After a start, the survey reads the entire index. From then on, it only looks near a sample of the removed
//! keys, so its work is proportional to the number of removals rather than to the size of the index.

use std::collections::BTreeSet;
use std::mem;
use std::ops::Bound;

use cartwheel_wire::{decode_index_key, index_prefix};
use parking_lot::Mutex;

use super::vacancies::{BYTES_MAX, memory_of};
use super::{Change, DatabaseState, EngineError, Filter, Keyspace, Layer};
use crate::system::yielding::yielding;

/// One in this many removals is sampled. The number is prime, so that the samples do not all land in the same
/// secondary index.
const PERIOD: u64 = 127;
/// The number of entries after which the survey takes a new snapshot, and may stop.
const STEPS_MAX: u64 = 1_024;
/// The survey is skipped if more entries than this were set since the last check. It would have to sort them,
/// which makes writes more expensive.
const BUSY_ADDITIONS: u64 = 1_000;

#[derive(Default)]
pub struct Survey {
    backlog: Mutex<Backlog>,
    /// Held during a round.
    round: Mutex<()>,
}

#[derive(Default)]
struct Backlog {
    /// `None` if the entire index is due: after a start, or because the samples used too much memory.
    samples: Option<Samples>,
    removals: u64,
    /// The number of entries set since the last check.
    additions: u64,
}

#[derive(Default)]
struct Samples {
    keys: BTreeSet<Vec<u8>>,
    bytes: usize,
}

impl Survey {
    pub fn note(&self, changes: &[Change]) {
        let Backlog {
            samples,
            removals,
            additions,
        } = &mut *self.backlog.lock();

        for Change { key, value, .. } in changes.iter().filter(|change| change.keyspace == Keyspace::Index) {
            if value.is_some() {
                *additions += 1;
                continue;
            }

            *removals += 1;
            if removals.is_multiple_of(PERIOD)
                && let Some(sampled) = samples
            {
                sampled.keys.insert(key.to_vec());
                sampled.bytes += memory_of(key);
                if sampled.bytes > BYTES_MAX {
                    *samples = None;
                }
            }
        }
    }

    /// Returns `true` if many entries were set since the last call.
    pub fn take_is_busy(&self) -> bool {
        mem::take(&mut self.backlog.lock().additions) > BUSY_ADDITIONS
    }
}

impl DatabaseState {
    /// Surveys the parts of the index that are due.
    pub fn survey(&self) -> Result<(), EngineError> {
        let Survey { backlog, round } = &self.sweeps.survey;
        let _round = round.lock();
        let samples = backlog.lock().samples.replace(Samples::default());
        let Some(samples) = samples else {
            self.survey_from(Vec::new(), u64::MAX)?;
            return Ok(());
        };

        let starts: BTreeSet<Vec<u8>> = yielding(samples.keys)
            .flat_map(|key| self.starts_near(key))
            .collect();
        let mut reached = Vec::new();
        for key in starts {
            if key > reached {
                // Keys may be removed in any order, so the survey continues past the sample's run, where
                // earlier removals may have formed runs by now.
                let Some(last) = self.survey_from(key, PERIOD)? else {
                    break;
                };
                reached = last;
            }
        }
        Ok(())
    }

    /// Returns the keys at which to start surveying for a sample. Its run may begin earlier and scans only go
    /// forward, so these include the previous vacancy and the start of the sample's index and term, which is
    /// where listings begin.
    fn starts_near(&self, sample: Vec<u8>) -> Vec<Vec<u8>> {
        let mut starts = Vec::new();
        if let Ok(parts) = decode_index_key(&sample) {
            let [bucket_type, bucket, field, term, _] = &parts;
            starts.push(index_prefix(&[bucket_type, bucket, field]).to_vec());
            starts.push(index_prefix(&[bucket_type, bucket, field, term]).to_vec());
        }

        let all = self.sweeps.keyspaces.lock();
        let vacancies = &all[Keyspace::Index as usize].layers[Layer::Base as usize];
        if let Some((start, _)) = vacancies.last_until(&sample) {
            starts.push(start.clone());
        }
        starts.push(sample);
        starts
    }

    /// Sweeps the index from `from` until it has passed `entries` live entries. Returns the last of them, or
    /// `None` if the index has ended or the database is closing.
    fn survey_from(&self, mut from: Vec<u8>, mut entries: u64) -> Result<Option<Vec<u8>>, EngineError> {
        while !self.is_closing() {
            let mut sweep = self.sweep(
                Keyspace::Index,
                (Bound::Included(from.clone()), Bound::Unbounded),
                Filter::NONE,
            );
            for step in yielding(1..=STEPS_MAX) {
                let Some((key, value)) = sweep.step()? else {
                    return Ok(None);
                };
                entries -= u64::from(value.is_some());
                if entries == 0 {
                    return Ok(Some(key.to_vec()));
                }
                if step == STEPS_MAX {
                    // The next sweep rereads this key, so that the two parts of a run overlap and are joined.
                    from = key.to_vec();
                }
            }
        }
        Ok(None)
    }
}
