//! Asks what would have happened if a request had ended differently.

use cartwheel_core::id::RequestId;
use cartwheel_core::{ClientError, UnmetCondition};

use super::writes::Write;
use super::{Event, Finding, Inquiry, Kind, SUSPECTS_MAX};
use crate::gateway::{Change, Changes, Position};
use crate::run::Variation;
use crate::story::{Access, Story};

/// The longest time that a write waits for a substituted error.
const ERROR_DELAY_NS_MAX: u64 = 10_000_000_000;

/// For more experiments than this, a binary search takes fewer runs than trying each.
const FEW_EXPERIMENTS: usize = 6;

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

        let alone = || {
            let mut latest = (0..experiments.len()).rev().take(SUSPECTS_MAX);
            Some((latest.find(|index| passes(&experiments[*index..=*index]))?, ""))
        };
        let together = || {
            if experiments.len() < 2 || !passes(&experiments) {
                return None;
            }
            // The shortest prefix that suffices needs its last change.
            let counts = Vec::from_iter(1..experiments.len());
            let index = counts.partition_point(|count| !passes(&experiments[..*count]));
            let is_enough = index == 0 || passes(&experiments[index..=index]);
            Some((
                index,
                if is_enough {
                    ""
                } else {
                    ", and likewise the earlier ones of its kind"
                },
            ))
        };
        let (index, others) = if experiments.len() <= FEW_EXPERIMENTS {
            alone().or_else(together)?
        } else {
            together().or_else(alone)?
        };

        let Experiment {
            position,
            condition,
            mut finding,
            ..
        } = experiments.swap_remove(index);
        finding.remark_on(position, format!("If {condition}{others}, the run passes"));
        Some(finding)
    }

    /// Makes each of the failed requests succeed. An outage that has failed one also fails the next, so the rest
    /// of its visit is made to succeed too if that is not enough.
    fn try_successes(&self, experiments: impl Fn() -> Vec<Experiment>) -> Option<Finding> {
        self.try_each(experiments()).or_else(|| {
            let with_rest = |experiment| Experiment {
                change: Change::SucceedFromHere,
                condition: "that request succeeds, and so do the later ones of its visit",
                ..experiment
            };
            self.try_each(experiments().into_iter().map(with_rest).collect())
        })
    }

    /// Tests whether the failure depends on a read or a listing that has ended with an error.
    pub(super) fn failed_read(&self) -> Option<Finding> {
        let story = &self.failed.story;
        let success = |position, condition, finding| Experiment {
            position,
            change: Change::Succeed,
            condition,
            finding,
        };

        self.try_successes(|| {
            let mut experiments = Vec::new();
            for (index, read) in self.accesses.iter().enumerate() {
                if read.is_read()
                    && read.answer().is_none()
                    && let Some(finding) = self.about_failed_read(index)
                {
                    experiments.push(success(read.position, "that read succeeds", finding));
                }
            }

            for listed in story.unanswered_listings.values() {
                if story.given_up.contains(&listed.position) {
                    let events =
                        self.around_failed_read(Event::failed_listing(listed), &listed.who, listed.at_ns);
                    experiments.push(success(
                        listed.position,
                        "that query succeeds",
                        Finding::of(events),
                    ));
                }
            }
            experiments
        })
    }

    /// Returns `None` if the application cannot have noticed that the read at `index` has failed.
    fn about_failed_read(&self, index: usize) -> Option<Finding> {
        let read = &self.accesses[index];
        let noticed = || {
            Finding::new(
                &read.key,
                self.around_failed_read(read.into(), &read.who, read.at_ns),
            )
        };
        if self.failed.story.given_up.contains(&read.position) {
            return Some(noticed());
        }

        // A read without a response may have been ended by a timeout of the application's own.
        if read.result.is_some() || read.ended_ns == u64::MAX {
            return None;
        }
        let next = self.later_accesses(index).next();
        let Some(again) = next.filter(|next| next.is_read() && next.key == read.key) else {
            return Some(noticed());
        };
        again.answer()?;

        let remark =
            "The client or the application then read the key again, so this may only have delayed the visit";
        let mut finding = Finding::new(&read.key, [Event::from(read).remark(remark).blamed()]);
        finding.kind = Kind::Effect;
        Some(finding)
    }

    fn around_failed_read(&self, mut read: Event, who: &str, at_ns: u64) -> Vec<Event> {
        let next = self.writes_after(who, at_ns).next();
        if next.is_some() {
            read = read.remark("An error does not mean that there is no data");
        }
        let mut events = self.around_failure(read, who, at_ns);
        events.extend(next.map(Event::from));
        events
    }

    /// Tells of a failed request of the visit `who`, and of what the visit had done before and did afterwards.
    fn around_failure(&self, mut failed: Event, who: &str, at_ns: u64) -> Vec<Event> {
        let earlier = self.latest_write_before(who, at_ns);
        let later = self
            .writes_after(who, at_ns)
            .find(|write| write.has_taken_effect());
        if earlier.is_some() && later.is_none() {
            failed = failed.remark("That left its update half done");
        }
        if self.failed.story.completed.contains(who) {
            failed = failed.remark(swallowed(who));
        }

        let mut events = vec![failed.blamed()];
        events.extend(
            earlier
                .into_iter()
                .chain(later)
                .map(|write| Event::from(write).blamed()),
        );
        events
    }

    /// Returns the last write that the visit `who` has begun before `at_ns`, and that has taken effect.
    pub(super) fn latest_write_before(&self, who: &str, at_ns: u64) -> Option<&Write<'a>> {
        let mut own = self.writes.iter().filter(|write| write.first.who == who);
        own.rfind(|write| write.first.at_ns < at_ns && write.has_taken_effect())
    }

    fn writes_after(&self, who: &str, at_ns: u64) -> impl Iterator<Item = &Write<'a>> {
        self.writes
            .iter()
            .filter(move |write| write.first.who == who && write.first.at_ns > at_ns)
    }

    /// Returns the accesses that follow the one at `index` in its visit.
    pub(super) fn later_accesses(&self, index: usize) -> impl Iterator<Item = &'a Access> {
        let access = &self.accesses[index];
        let later = self.accesses[index + 1..].iter();
        later.filter(move |other| other.has_same_sender(access))
    }

    /// Returns whether `write` has had no effect, although its visit has had some, or has ended without an error.
    pub(super) fn is_missing(&self, write: &Write<'a>) -> bool {
        let who = &write.first.who;
        let has_effect = self
            .writes
            .iter()
            .any(|other| other.first.who == *who && other.has_taken_effect());
        !write.has_taken_effect()
            && !self.is_redone(write)
            && (has_effect || self.failed.story.completed.contains(who))
    }

    /// Tests whether the failure depends on a write that has ended with an error, and satisfies `is_wanted`.
    pub(super) fn failed_write(&self, is_wanted: impl Fn(&Write<'a>) -> bool) -> Option<Finding> {
        let is_suspect =
            |write: &&Write<'a>| write.has_failed() && !write.has_unmet_condition() && is_wanted(write);
        let success = |write: &Write<'a>| {
            let Access {
                who, at_ns, position, ..
            } = write.first;
            let mut finding = Finding::new(write.key(), self.around_failure(write.into(), who, *at_ns));
            let is_parallel = |other: &&Write<'a>| {
                other.first.who == *who && other.first.at_ns == *at_ns && other.acknowledgement().is_some()
            };
            let parallel = self.writes.iter().find(is_parallel);
            finding.events.extend(parallel.map(|other| {
                Event::from(other)
                    .remark("It did not wait for the result of the other write")
                    .blamed()
            }));
            Experiment {
                position: *position,
                change: Change::Succeed,
                condition: "that write succeeds",
                finding,
            }
        };
        self.try_successes(|| self.writes.iter().filter(is_suspect).map(success).collect())
    }

    /// Tests whether the failure depends on one of `writes` that took effect despite returning an error.
    pub(super) fn unknown_outcome(&self, writes: &[&Write<'a>]) -> Option<Finding> {
        let mut experiments = Vec::new();
        for write in writes {
            if !write.is_in_doubt || write.acknowledgement().is_some() || !write.has_taken_effect() {
                continue;
            }

            let who = &write.first.who;
            let (remark, condition) = if write.has_failed() {
                (
                    "But the write took effect, which can happen",
                    "the failed write has no effect",
                )
            } else {
                (
                    "It had taken effect, but had no response yet",
                    "that write has no effect",
                )
            };
            let failed = Event::from(*write).remark(remark);
            let mut finding = Finding::new(write.key(), [failed.blamed()]);
            let mut retries = self.writes.iter().filter(|later| later.is_retry_of(write));
            if let Some(retry) = retries.find(|retry| retry.has_taken_effect()) {
                let novelty = if retry.key() == write.key() {
                    "request id"
                } else {
                    "request id and a new key"
                };
                let remark = format!("That retry had a new {novelty}, so it took effect too");
                finding.events.push(Event::from(retry).remark(remark).blamed());
            } else {
                let mut later = self.writes_after(who, write.first.at_ns);
                let reaction = later.find(|later| later.has_taken_effect());
                finding
                    .events
                    .extend(reaction.map(|later| Event::from(later).tail("after that error").blamed()));
            }

            experiments.push(Experiment {
                position: write.first.position,
                change: failure_of(write, ClientError::Timeout { needed: 2, got: 0 }),
                condition,
                finding,
            });
        }

        let mut finding = self.try_each(experiments)?;
        if let [failed] = &finding.events[..]
            && let Some(position) = failed.position()
            && let Some(next) = self.write_after_success(position)
        {
            let remark = format!(
                "The error left an update half done: without it, the visit also {next}, and the run passes"
            );
            finding.remark_on(position, remark);
        }
        Some(finding)
    }

    /// Describes the next write of a visit whose failed write at `position` succeeds, if the run then passes.
    fn write_after_success(&self, position: Position) -> Option<String> {
        let variation = Variation::Requests(Changes::from([(position, Change::SucceedFromHere)]));
        let outcome = (self.repeat)(&self.failed.expanded, Story::recording(), variation)?;
        let changed = outcome.story.access_at(position)?;
        let is_next =
            |next: &&Access| next.has_same_sender(changed) && !next.is_read() && next.at_ns > changed.at_ns;
        let next = outcome.story.accesses.iter().find(is_next)?;
        self.has_passed(&outcome).then(|| next.action_in_words())
    }

    /// Tests whether the failure depends on a write with the request ID of another visit's write.
    pub(super) fn reused_id(&self) -> Option<Finding> {
        let mut experiments = Vec::new();
        for write in self
            .writes
            .iter()
            .filter(|write| write.first.who != write.last.who)
        {
            let Write { first, last, .. } = *write;
            let remark = format!(
                "It had the request ID of the write of {}, so it counted as a retry",
                first.who
            );
            let events = [Event::from(first), Event::from(last).remark(remark).blamed()];
            experiments.push(Experiment {
                position: last.position,
                change: Change::Id(RequestId(last.request.0 ^ 1)),
                condition: "it has an ID of its own",
                finding: Finding::new(write.key(), events),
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

            let mut finding = Finding::new(write.key(), self.concurrency(other, write));
            let remark = "Its condition still held. It excludes only other conditional writes, and only with a majority of the homes";
            finding.events.push(Event::from(*write).remark(remark).blamed());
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

/// Says that the error of a request has not ended the visit `who`.
pub(super) fn swallowed(who: &str) -> String {
    format!(
        "The error was caught, and {who} ended without one. If it reported success, it swallowed this failure"
    )
}

/// Returns the change that keeps `write` from the cluster, and lets it fail after about its usual time.
fn failure_of(write: &Write<'_>, error: ClientError) -> Change {
    let ended_ns = write.first.ended_ns.min(write.last.ended_ns);
    let after_ns = ended_ns.saturating_sub(write.first.at_ns).min(ERROR_DELAY_NS_MAX);
    Change::Fail { error, after_ns }
}
