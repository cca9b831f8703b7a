//! Asks what would have happened if a request had ended differently.

use cartwheel_core::{ClientError, UnmetCondition};

use super::writes::Write;
use super::{Finding, Inquiry, SUSPECTS_MAX};
use crate::gateway::{Change, Changes, Position};
use crate::run::Variation;
use crate::story::Access;

/// The longest time that a write waits for a substituted error.
const ERROR_DELAY_NS_MAX: u64 = 10_000_000_000;

/// A change to one request, and the finding if it makes the run pass.
pub(super) struct Experiment {
    pub position: Position,
    pub change: Change,
    /// The change in words, such as `that read succeeds`.
    pub condition: &'static str,
    pub finding: Finding,
}

impl<'a> Inquiry<'a> {
    /// Returns the finding of the latest experiment that makes the run pass. A run that could not be shrunk may
    /// have one mistake several times, so they are also tried together.
    pub(super) fn try_each(&self, mut experiments: Vec<Experiment>) -> Option<Finding> {
        let passes = |experiments: &[Experiment]| {
            let changes = experiments.iter().map(|one| (one.position, one.change.clone()));
            self.passes(Variation::Requests(Changes::from_iter(changes)))
        };

        let mut latest = (0..experiments.len()).rev().take(SUSPECTS_MAX);
        let (index, others) = match latest.find(|index| passes(&experiments[*index..=*index])) {
            Some(index) => (index, ""),
            None if experiments.len() > 1 && passes(&experiments) => {
                // The shortest prefix that suffices needs its last change.
                let counts = Vec::from_iter(1..experiments.len());
                let index = counts.partition_point(|count| !passes(&experiments[..*count]));
                let others = if index == 0 {
                    ""
                } else {
                    ", and likewise the earlier ones of its kind"
                };
                (index, others)
            }
            None => return None,
        };

        let Experiment {
            condition,
            mut finding,
            ..
        } = experiments.swap_remove(index);
        finding.say(format!("If {condition}{others}, the run passes"));
        Some(finding)
    }

    /// Tests whether the failure depends on a read or a listing that has ended with an error.
    pub(super) fn failed_read(&self) -> Option<Finding> {
        let story = &self.failed.story;
        let lesson = "An error does not mean that there is no data";

        let mut experiments = Vec::new();
        for (index, read) in self.accesses.iter().enumerate() {
            if !read.is_read() || read.answer().is_some() {
                continue;
            }
            if !story.given_up.contains(&read.position) && !self.is_abandoned(index) {
                continue;
            }

            let failed = format!("{}, and got an error: {}", read.in_words(), read.error_in_words());
            let mut finding = Finding::new(&read.key, [failed]).blaming(read);
            if let Some(next) = self.later_accesses(index).find(|next| !next.is_read()) {
                finding.say(format!("Then {}. {lesson}", next.in_words()));
            }
            experiments.push(Experiment {
                position: read.position,
                change: Change::Succeed,
                condition: "that read succeeds",
                finding,
            });
        }

        for listed in story.unanswered_listings.values() {
            if story.given_up.contains(&listed.position) {
                let mut finding = Finding::default().blaming(listed);
                finding.say(format!(
                    "{}, and got an error. {lesson}",
                    listed.request_in_words()
                ));
                experiments.push(Experiment {
                    position: listed.position,
                    change: Change::Succeed,
                    condition: "that query succeeds",
                    finding,
                });
            }
        }
        self.try_each(experiments)
    }

    /// Returns the accesses that follow the one at `index` in its visit.
    pub(super) fn later_accesses(&self, index: usize) -> impl Iterator<Item = &'a Access> {
        let access = &self.accesses[index];
        let later = self.accesses[index + 1..].iter();
        later.filter(move |other| other.has_same_sender(access))
    }

    /// Returns whether a timeout of the application's own may have ended the read at `index`: it got no
    /// response, and was not retried.
    fn is_abandoned(&self, index: usize) -> bool {
        let read = &self.accesses[index];
        let next = self.later_accesses(index).next();
        let is_retried =
            next.is_some_and(|next| next.is_read() && next.key == read.key && next.answer().is_none());
        read.result.is_none() && read.ended_ns != u64::MAX && !is_retried
    }

    /// Tests whether the failure depends on a write that has ended with an error.
    pub(super) fn failed_write(&self) -> Option<Finding> {
        let mut experiments = Vec::new();
        for write in &self.writes {
            let has_ended = write.last.ended_ns != u64::MAX;
            if write.acknowledgement().is_some() || write.has_unmet_condition() || !has_ended {
                continue;
            }

            let failed = format!(
                "{}, and got an error: {}",
                write.first.in_words(),
                write.last.error_in_words()
            );
            experiments.push(Experiment {
                position: write.first.position,
                change: Change::Succeed,
                condition: "that write succeeds",
                finding: Finding::new(write.key(), [failed]).blaming(write.first),
            });
        }
        self.try_each(experiments)
    }

    /// Tests whether the failure depends on one of `writes` that took effect despite returning an error.
    pub(super) fn unknown_outcome(&self, writes: &[&Write<'a>]) -> Option<Finding> {
        let mut experiments = Vec::new();
        for write in writes {
            if !write.is_in_doubt || write.acknowledgement().is_some() || !write.has_taken_effect() {
                continue;
            }

            let wrote = write.first.in_words();
            let mut finding = Finding::new(write.key(), []).blaming(write.first);
            finding.say(format!(
                "{wrote}, and got an error. But the write took effect, which can happen"
            ));
            let mut retries = self.writes.iter().filter(|later| later.is_retry_of(write));
            if let Some(retry) = retries.find(|retry| retry.has_taken_effect()) {
                let again = retry.first.in_words();
                let novelty = if retry.key() == write.key() {
                    "request id"
                } else {
                    "request id and a new key"
                };
                finding.say(format!(
                    "Then {again}. That retry had a new {novelty}, so it took effect too"
                ));
                finding = finding.blaming(retry.first);
            }

            experiments.push(Experiment {
                position: write.first.position,
                change: failure_of(write, ClientError::Timeout { needed: 2, got: 0 }),
                condition: "the failed write has no effect",
                finding,
            });
        }
        self.try_each(experiments)
    }

    /// Tests whether the failure depends on one of `writes` whose condition held despite a concurrent write.
    pub(super) fn second_winner(&self, writes: &[&Write<'a>]) -> Option<Finding> {
        let mut experiments = Vec::new();
        for write in writes {
            if !write.is_conditional() || write.acknowledgement().is_none() {
                continue;
            }
            let mut earlier = self
                .writes_of(write.key())
                .rev()
                .filter(|other| other.index < write.index);
            let Some(other) = earlier.find(|other| other.is_concurrent_with(write)) else {
                continue;
            };

            let who = &write.first.who;
            let mut finding =
                Finding::new(write.key(), [self.concurrency_in_words(other, write)]).blaming(write.first);
            finding.say(format!(
                "The condition of {who} still held. A node checks it with a read before the write, so it is not \
                 a lock"
            ));
            experiments.push(Experiment {
                position: write.first.position,
                change: failure_of(write, ClientError::Unfit(UnmetCondition::Found)),
                condition: "that condition fails",
                finding,
            });
        }
        self.try_each(experiments)
    }
}

/// Returns the change that keeps `write` from the cluster, and lets it fail after about its usual time.
fn failure_of(write: &Write<'_>, error: ClientError) -> Change {
    let ended_ns = write.first.ended_ns.min(write.last.ended_ns);
    let after_ns = ended_ns.saturating_sub(write.first.at_ns).min(ERROR_DELAY_NS_MAX);
    Change::Fail { error, after_ns }
}
