//! Finds, by experiment, the write whose value a read should have returned.

use std::collections::BTreeSet;

use cartwheel_core::Answer;
use cartwheel_core::id::{NodeId, RequestId, StoreId};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Actor, Dot, Expiry, Policy, Siblings, Value, Version, VersionVector};
use cartwheel_sim::words::counted;

use super::writes::Write;
use super::{Event, Finding, Inquiry};
use crate::gateway::{Change, Changes};
use crate::run::Variation;
use crate::story::{Access, value_beside, value_tokens, values_in};

/// How many of a key's latest writes a search tries.
const WRITES_MAX: usize = 24;

impl<'a> Inquiry<'a> {
    /// Returns whether the failure goes away if the read at `index` returns `siblings`.
    pub(super) fn passes_with(&self, index: usize, siblings: Siblings) -> bool {
        let read = &self.accesses[index];
        let Some(original) = read.answer() else {
            return false;
        };

        // Keep the original context, so that a subsequent write does not refer to dots that were never
        // issued.
        let answer = Answer {
            siblings,
            seen: Some(original.context()),
            ..original.clone()
        };
        self.passes_with_answer(read, answer)
    }

    fn passes_with_answer(&self, read: &Access, answer: Answer) -> bool {
        let changes = Changes::from([(read.position, Change::Answer(answer))]);
        self.passes(Variation::Requests(changes))
    }

    /// Looks for a write that was acknowledged before the read started, but is missing from its result.
    pub(super) fn stale_read(&self, index: usize) -> Option<Finding> {
        let read = &self.accesses[index];
        let answer = read.answer()?;
        let is_missed = |write: &&Write<'_>| {
            write.acknowledgement().is_some()
                && write.last.ended_ns <= read.at_ns
                && !write.is_known_to(answer)
        };
        let missed: Vec<&Write<'_>> = self.writes_of(&read.key).filter(is_missed).collect();
        if missed.is_empty() || !self.passes_after(read, answer, &missed) {
            return None;
        }

        // The shortest prefix that suffices needs its last write.
        let counts = Vec::from_iter(1..missed.len());
        let needed =
            missed[counts.partition_point(|count| !self.passes_after(read, answer, &missed[..*count]))];
        let others = match missed.len() - 1 {
            0 => String::new(),
            count => format!(", and it missed {}", counted(count, "other write")),
        };
        let remark = format!(
            "That read was stale, which is possible unless PR + PW > N: the write of {} was acknowledged before \
             it began{others}. With a fresh response, the run passes",
            needed.first.who
        );
        Some(Finding::new(
            &read.key,
            [Event::from(needed), Event::from(read).remark(remark).blamed()],
        ))
    }

    /// Returns whether the failure goes away if `read` has seen the acknowledged `writes`, beside its `answer`.
    fn passes_after(&self, read: &Access, answer: &Answer, writes: &[&Write<'a>]) -> bool {
        let mut state = answer.siblings.clone();
        // A write that follows the read must be able to replace them.
        let mut seen = answer.context();
        for acknowledged in writes.iter().filter_map(|write| write.acknowledgement()) {
            state = state.merge(&acknowledged.siblings, Policy::KeepSiblings);
            seen.0.join(&acknowledged.context().0);
        }

        let policy = if read.keeps_one_value {
            Policy::OneValue
        } else {
            Policy::KeepSiblings
        };
        self.passes_with_answer(
            read,
            Answer {
                siblings: state.visible(policy),
                seen: Some(seen),
                ..answer.clone()
            },
        )
    }

    /// Looks for values that are missing from the read, or that it should have returned without their
    /// siblings.
    pub(super) fn wrong_values(&self, index: usize) -> Option<Finding> {
        let read = &self.accesses[index];
        let answer = read.answer()?;
        let is_earlier_put = |write: &&Write<'_>| write.index < index && write.first.value().is_some();
        let mut puts: Vec<&Write<'_>> = self.writes_of(&read.key).filter(is_earlier_put).collect();
        puts.retain(|write| !self.is_redone(write));
        puts.drain(..puts.len().saturating_sub(WRITES_MAX));

        if let Some((write, proof)) = self.missing_value(index, answer, &puts) {
            return self.explain_write(read, write, &proof);
        }
        self.undone_write(index, answer, &puts)
    }

    /// Looks for a put whose value `answer` lacks. Returns it with the `proof` for [`Self::explain_write`].
    fn missing_value<'w>(
        &self,
        index: usize,
        answer: &Answer,
        puts: &[&'w Write<'a>],
    ) -> Option<(&'w Write<'a>, String)> {
        let written_at = answer.context().0.latest();
        let passes_beside = |added: &[&Write<'a>]| {
            let values = values_in(answer).chain(added.iter().filter_map(|write| write.first.value()));
            self.passes_with(index, as_siblings(values, written_at))
        };
        let mut missing: Vec<&Write<'_>> = puts
            .iter()
            .copied()
            .filter(|write| !shows_value_of(answer, write))
            .collect();
        if !missing.is_empty() && passes_beside(&missing) {
            // A later value may include an earlier one, so the lost value is the latest one that is still
            // needed.
            let firsts = Vec::from_iter(1..missing.len());
            let unneeded = firsts.partition_point(|first| passes_beside(&missing[*first..]));
            missing.drain(..unneeded);
            let more = if missing.len() == 1 {
                ""
            } else {
                " and the later values"
            };
            let proof = format!("also returns {}{more}", text_of(missing[0], answer));
            return Some((missing[0], proof));
        }
        None
    }

    /// Looks for the latest put whose value the read at `index` should have returned instead of `answer`.
    fn undone_write(&self, index: usize, answer: &Answer, puts: &[&Write<'a>]) -> Option<Finding> {
        let read = &self.accesses[index];
        let written_at = answer.context().0.latest();
        for write in puts.iter().rev() {
            // A check can pass with less data even though the key is intact, so passing alone proves nothing.
            if self.is_undone(write, answer)
                && self.may_be_missed(index, write)
                && self.passes_with(index, as_siblings(write.first.value().into_iter(), written_at))
            {
                return self.explain_write(read, write, &format!("returns only {}", text_of(write, answer)));
            }
        }
        None
    }

    /// Returns whether the read at `index` could have needed the value of `write`. That is doubtful if the write
    /// stored nothing: a check for duplicates passes with its value, but also with none at all.
    fn may_be_missed(&self, index: usize, write: &Write<'a>) -> bool {
        let written = tokens_of(write);
        let mut replaced = self.writes_of(write.key()).filter(|old| write.replaces(old));
        let removes = replaced.any(|old| !tokens_of(old).is_subset(&written));
        write.has_taken_effect() || removes || !self.passes_with(index, Siblings::default())
    }

    /// Returns whether `write` stored nothing, and its visit made up for that with another write.
    pub(super) fn is_redone(&self, write: &Write<'_>) -> bool {
        !write.has_taken_effect()
            && self
                .writes_of(write.key())
                .any(|later| later.is_retry_of(write) && later.has_taken_effect())
    }

    /// Returns, as a heuristic, whether `answer` lacks a token that `write` wrote or has one that it removed.
    fn is_undone(&self, write: &Write<'a>, answer: &Answer) -> bool {
        if values_in(answer).eq(write.first.value()) {
            return false;
        }

        let present: BTreeSet<String> = values_in(answer).flat_map(value_tokens).collect();
        let written = tokens_of(write);
        let replaced = self.writes_of(write.key()).filter(|old| write.replaces(old));
        let mut removed = replaced.flat_map(tokens_of).filter(|old| !written.contains(old));
        !written.is_subset(&present) || removed.any(|token| present.contains(&token))
    }
}

/// Returns a dot that no node has issued.
pub fn made_up_dot(number: u64) -> Dot {
    Dot {
        actor: Actor {
            node: NodeId(1),
            store: StoreId(number),
            boot: 1,
            sequence: 1,
        },
        counter: 1,
    }
}

/// Builds concurrent versions with the given values.
pub fn as_siblings<'v>(values: impl Iterator<Item = &'v Value>, written_at: WallTime) -> Siblings {
    let versions = values.zip(1..).map(|(value, number)| Version {
        dot: made_up_dot(number),
        past: VersionVector::default(),
        request: RequestId(number.into()),
        written_at,
        value: value.clone(),
        expiry: Expiry::NEVER,
        removed: Default::default(),
    });
    Siblings::from_versions(versions.collect())
}

pub(super) fn shows_value_of(answer: &Answer, write: &Write<'_>) -> bool {
    values_in(answer).any(|value| Some(value) == write.first.value())
}

/// Describes the value of `write` so that a reader can tell it from those in `answer`.
fn text_of(write: &Write<'_>, answer: &Answer) -> String {
    let value = write.first.value();
    value
        .map(|value| value_beside(value, values_in(answer)))
        .unwrap_or_default()
}

pub(super) fn tokens_of(write: &Write<'_>) -> BTreeSet<String> {
    write.first.value().map(value_tokens).unwrap_or_default()
}
