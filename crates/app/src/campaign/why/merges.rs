//! Asks whether the code after a read merges its siblings wrongly.

use std::collections::BTreeSet;

use cartwheel_riak::content::Content;
use serde_json::{Map, Value as Json, json};

use super::dropped::{add_json, content_of};
use super::reads::as_siblings;
use super::{Event, Finding, Inquiry, SUSPECTS_MAX};
use crate::story::{Access, bytes_in_words, shown_values, values_in};

/// Blames a read that has returned siblings.
pub(super) fn merging(read: &Access) -> Event {
    Event::from(read)
        .remark("The code after that read must merge them")
        .blamed()
}

pub(super) fn has_siblings(read: &Access) -> bool {
    read.answer().is_some_and(|answer| shown_values(answer) > 1)
}

impl Inquiry<'_> {
    /// Examines the reads with siblings, those of the failed visit first.
    pub(super) fn wrong_merge(&self) -> Option<Finding> {
        let mut reads = self.reads(has_siblings);
        reads.sort_by_key(|index| self.accesses[*index].who != self.who);
        let mut reads = reads.into_iter().take(SUSPECTS_MAX);
        reads.find_map(|index| {
            self.unmerged_field(index)
                .or_else(|| self.order_of_siblings(index))
        })
    }

    fn order_of_siblings(&self, index: usize) -> Option<Finding> {
        let read = &self.accesses[index];
        let answer = read.answer()?;
        let reversed = as_siblings(values_in(answer).rev(), answer.context().0.latest());
        let proof = "It depends on their order: in the opposite one, the run passes";
        self.passes_with(index, reversed)
            .then(|| self.merge_finding(read, proof.into()))
    }

    /// Tests whether the code after the read at `index` loses a field when it merges JSON siblings.
    fn unmerged_field(&self, index: usize) -> Option<Finding> {
        let read = &self.accesses[index];
        let answer = read.answer()?;
        let contents = answer
            .siblings
            .versions()
            .iter()
            .filter_map(|version| content_of(&version.value));
        let siblings: Vec<(Content, Map<String, Json>)> = contents
            .map(|content| {
                serde_json::from_slice(&content.value)
                    .ok()
                    .map(|fields| (content, fields))
            })
            .collect::<Option<_>>()?;

        let names = BTreeSet::from_iter(siblings.iter().flat_map(|(_, fields)| fields.keys()));
        for name in names.into_iter().take(SUSPECTS_MAX) {
            let mut parts = Vec::new();
            let mut values = Vec::new();
            for (content, fields) in &siblings {
                let mut completed = Json::Object(fields.clone());
                for value in siblings.iter().filter_map(|(_, other)| other.get(name)) {
                    add_json(&mut completed, json!({ name: value }), None, &mut parts);
                }
                values.push(
                    Content {
                        value: completed.to_string().into(),
                        ..content.clone()
                    }
                    .to_value(),
                );
            }

            if !parts.is_empty()
                && self.passes_with(index, as_siblings(values.iter(), answer.context().0.latest()))
            {
                let name = bytes_in_words(name.as_bytes());
                let proof = format!(
                    "It loses a part of `{name}`: if each sibling also has the `{name}` of the others, the run passes"
                );
                return Some(self.merge_finding(read, proof));
            }
        }
        None
    }

    fn merge_finding(&self, read: &Access, proof: String) -> Finding {
        let mut finding = Finding::new(&read.key, [merging(read).remark(proof)]);
        finding.events.extend(
            read.answer()
                .into_iter()
                .flat_map(|answer| self.concurrent_writes(answer, None)),
        );
        finding
    }
}
