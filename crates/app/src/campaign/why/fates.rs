//! Tells what became of a write whose value a read lacks: it expired, was refused, was replaced, or has a sibling.

use cartwheel_core::Answer;
use cartwheel_core::version::Value;

use super::merges::merging;
use super::reads::{shows_value_of, tokens_of};
use super::writes::Write;
use super::{Event, Finding, Inquiry, Kind};
use crate::story::{Access, answer_in_words, shown_values};

impl<'a> Inquiry<'a> {
    /// Explains what became of the write `wanted`. `proof` is the change to `read` that makes the run pass.
    pub(super) fn explain_write(&self, read: &Access, wanted: &Write<'a>, proof: &str) -> Option<Finding> {
        let answer = read.answer()?;
        let mut finding = Finding::new(&read.key, []);
        let replacing = self
            .writes_of(&read.key)
            .find(|write| write.first.at_ns < read.ended_ns && write.is_applied() && write.replaces(wanted));

        if wanted.has_unmet_condition() && !wanted.has_taken_effect() {
            finding.kind = Kind::Ordinary;
        }

        let mut fate = None;
        if wanted.is_among(answer) && !shows_value_of(answer, wanted) {
            fate = Some("Its time to live ended before the read, so it had expired");
        } else if wanted.is_among(answer) {
            finding
                .events
                .extend(self.concurrent_writes(answer, Some(wanted)));
            finding
                .events
                .extend((shown_values(answer) > 1).then(|| merging(read)));
        } else if wanted.has_unmet_condition() && !wanted.is_applied() {
            fate = Some("Its condition did not hold. The node refused it, and stored nothing");
        } else if !wanted.is_applied() {
            fate = Some("No read returned that value");
        } else if let Some(replacing) = replacing {
            finding = self.explain_replacement(wanted, replacing, finding)?;
        } else if wanted.has_ttl() {
            fate = Some("No write replaced it, but it had a time to live");
        } else if wanted.is_known_to(answer) {
            fate = Some("Another write replaced it without reading it, as happens in a single-value bucket");
            finding.kind = Kind::Effect;
        } else {
            fate = Some("The read below does not show that yet");
        }

        finding
            .events
            .push(fate.into_iter().fold(wanted.into(), Event::remark));
        finding
            .events
            .push(Event::from(read).remark(format!("If the read {proof}, the run passes")));
        let blamed = match replacing {
            Some(replacing) => vec![replacing],
            None => {
                let is_sibling =
                    |other: &&Write<'a>| other.is_among(answer) && other.is_concurrent_with(wanted);
                Vec::from_iter(
                    self.writes_of(&read.key)
                        .find(is_sibling)
                        .into_iter()
                        .chain([wanted]),
                )
            }
        };
        finding
            .events
            .extend(blamed.into_iter().map(|write| Event::from(write).blamed()));
        Some(finding)
    }

    /// Adds to `finding` how `new` came to replace `old`. Discards the finding if the new value only added to
    /// the old one. Such a key is intact, even if a check passes with less data.
    fn explain_replacement(&self, old: &Write<'a>, new: &Write<'a>, mut finding: Finding) -> Option<Finding> {
        let replaced = format!("and so replaced the value of {}", old.first.who);
        let wrote = Event::from(new);
        match self.earlier_reads(new.index)[..] {
            [(first_read, first), .., (last_read, last)]
                if !old.is_known_to(first) && old.is_known_to(last) =>
            {
                let remark =
                    "It sent the context of a later read, which had a value that its first read lacked";
                finding
                    .events
                    .extend([Event::from(first_read).blamed(), Event::from(last_read).blamed()]);
                finding.events.push(wrote.tail(replaced).remark(remark));
            }
            [.., (read, last)] if last.siblings.versions().len() > 1 => {
                finding.events.extend(self.concurrent_writes(last, Some(old)));
                finding.events.push(merging(read));
                finding.events.push(wrote.tail(format!(
                    "and so replaced all that it had read: {}",
                    answer_in_words(last)
                )));
            }
            _ if new.first.value() != Some(&Value::Tombstone)
                && tokens_of(old).is_subset(&tokens_of(new)) =>
            {
                return None;
            }
            _ => {
                finding.events.push(wrote.tail(replaced));
                finding.kind = Kind::Ordinary;
            }
        }
        Some(finding)
    }

    /// Tells of two concurrent writes that are siblings in `read`, including `preferred` if possible.
    pub(super) fn concurrent_writes(&self, read: &Answer, preferred: Option<&Write<'a>>) -> Vec<Event> {
        let shown = || self.writes.iter().filter(|write| write.is_among(read));
        let one = preferred
            .filter(|write| write.is_among(read))
            .or_else(|| shown().next());
        let pair = one.and_then(|one| Some((one, shown().find(|other| one.is_concurrent_with(other))?)));
        pair.into_iter()
            .flat_map(|(one, other)| self.concurrency(one, other))
            .collect()
    }

    pub(super) fn concurrency(&self, one: &Write<'_>, other: &Write<'_>) -> [Event; 2] {
        let [earlier, later] = if one.index < other.index {
            [one, other]
        } else {
            [other, one]
        };
        let result = if one.last.keeps_one_value || other.last.keeps_one_value {
            "and this bucket shows only one"
        } else {
            "so the store kept both as siblings"
        };
        let reason = if self
            .earlier_answers(later.index)
            .iter()
            .any(|answer| earlier.is_among(answer))
        {
            "It had read that value, but did not send the context of that read"
        } else {
            "Neither had read the other's value"
        };
        let remark = format!(
            "That was concurrent with the write of {}. {reason}, {result}",
            earlier.first.who
        );
        [earlier.into(), Event::from(later).remark(remark)]
    }
}
