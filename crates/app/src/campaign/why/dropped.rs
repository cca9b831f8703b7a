//! Asks what would have happened if a put had kept a part of the value that it replaced.

use std::collections::BTreeMap;

use cartwheel_core::version::{Expiry, Value, Version};
use cartwheel_riak::content::{Content, Pair};
use serde_json::Value as Json;

use super::merges::{has_siblings, merging};
use super::what_if::Experiment;
use super::writes::Write;
use super::{Event, Finding, Inquiry, SUSPECTS_MAX};
use crate::gateway::{Change, Changes};
use crate::run::Variation;
use crate::story::{bytes_in_words, value_beside};

/// How many of the dropped parts a finding names.
const NAMED_MAX: usize = 3;
/// How many of the latest writes are changed in one run.
const CHAIN_MAX: usize = 512;

const PARTS: [Part; 4] = [Part::Indexes, Part::Metadata, Part::Expiry, Part::Json];

#[derive(Clone, Copy)]
enum Part {
    Indexes,
    Metadata,
    Expiry,
    Json,
}

/// A put, with parts of the replaced values added to it.
struct Restored {
    content: Content,
    expiry: Option<Expiry>,
    /// The added parts, in words.
    parts: Vec<String>,
}

impl<'a> Inquiry<'a> {
    /// Tests whether the failure depends on one of `writes` that lacks something that the key had.
    pub(super) fn dropped_part(&self, writes: &[&Write<'a>]) -> Option<Finding> {
        let writes = &writes[writes.len().saturating_sub(2 * SUSPECTS_MAX)..];
        PARTS.into_iter().find_map(|part| {
            self.try_each(
                writes
                    .iter()
                    .filter_map(|write| self.keeping(write, part))
                    .collect(),
            )
        })
    }

    /// Like [`Self::dropped_part`], if later writes would drop again what one has kept.
    pub(super) fn dropped_again(&self, writes: &[&Write<'a>]) -> Option<Finding> {
        let writes = &writes[writes.len().saturating_sub(CHAIN_MAX)..];
        PARTS.into_iter().find_map(|part| {
            let with_start = |start: usize| Some((start, self.keeping(writes[start], part)?));
            let mut drops = Vec::from_iter((0..writes.len()).filter_map(with_start));
            let passes = |(start, _): &(usize, Experiment)| {
                self.passes(Variation::Requests(self.all_keeping(&writes[*start..], part)))
            };
            if !passes(drops.first()?) {
                return None;
            }

            // The shortest chain that suffices needs its first write.
            let (_, mut first) = drops.swap_remove(drops[1..].partition_point(passes));
            let remark = "If this write and the later ones drop nothing, the run passes";
            first.finding.remark_on(first.position, remark.into());
            Some(first.finding)
        })
    }

    /// Returns the changes that make each of `writes` keep `part`, including what the earlier ones have kept.
    fn all_keeping(&self, writes: &[&Write<'a>], part: Part) -> Changes {
        let mut changes = Changes::new();
        let mut changed = BTreeMap::new();
        for write in writes {
            let Some(mut restored) = Restored::unchanged(write) else {
                continue;
            };
            for old in self.replaced_by(write) {
                restored.add(part, changed.get(&(write.key(), old.dot)).unwrap_or(old), write);
            }
            if restored.parts.is_empty() {
                continue;
            }

            let value = restored.content.to_value();
            for version in &write.versions {
                let with_parts = Version {
                    value: value.clone(),
                    expiry: restored.expiry.unwrap_or(version.expiry),
                    ..(*version).clone()
                };
                changed.insert((write.key(), version.dot), with_parts);
            }
            changes.insert(write.first.position, Change::Put(value, restored.expiry));
        }
        changes
    }

    /// Returns the experiment in which `write` keeps `part`, if it has dropped any of that.
    fn keeping(&self, write: &Write<'a>, part: Part) -> Option<Experiment> {
        let mut restored = Restored::unchanged(write)?;

        let mut replaced = Vec::new();
        for old in self.replaced_by(write) {
            let before = restored.parts.len();
            restored.add(part, old, write);
            if restored.parts.len() > before {
                replaced.push(value_beside(&old.value, write.first.value()));
            }
        }
        if replaced.is_empty() {
            return None;
        }

        let Restored {
            content,
            expiry,
            mut parts,
        } = restored;
        if parts.len() > NAMED_MAX {
            let more = format!("{} more", parts.len() - NAMED_MAX);
            parts.splice(NAMED_MAX.., [more]);
        }
        let wrote = Event::from(write)
            .tail(format!("and so replaced {}", replaced.join(" and ")))
            .remark(format!("That dropped {}", parts.join(", and ")));
        let mut finding = Finding::new(write.key(), [wrote.blamed()]);
        if let Some((read, _)) = self.earlier_reads(write.index).pop()
            && has_siblings(read)
        {
            finding.events.push(merging(read));
        }
        Some(Experiment {
            position: write.first.position,
            change: Change::Put(content.to_value(), expiry),
            condition: "the write keeps that",
            finding,
        })
    }

    /// Returns the versions that `write` has replaced directly.
    fn replaced_by(&self, write: &Write<'a>) -> Vec<&'a Version> {
        if !write.has_taken_effect() {
            return Vec::new();
        }

        // In a bucket without siblings, a put needs no context to replace a value.
        let is_earlier = |old: &&Write<'a>| old.index < write.index && old.is_applied();
        let mut replaced = Vec::from_iter(self.writes_of(write.key()).filter(|old| write.replaces(old)));
        if replaced.is_empty() && write.last.keeps_one_value {
            replaced.extend(self.writes_of(write.key()).rfind(is_earlier));
        }

        let is_direct = |old: &&&Write<'a>| {
            !replaced
                .iter()
                .rev()
                .any(|other| other.index != old.index && other.replaces(old))
        };
        let direct = replaced.iter().filter(is_direct);
        direct.filter_map(|old| old.versions.first().copied()).collect()
    }
}

impl Restored {
    fn unchanged(write: &Write<'_>) -> Option<Self> {
        Some(Self {
            content: content_of(write.first.value()?)?,
            expiry: None,
            parts: Vec::new(),
        })
    }

    fn add(&mut self, part: Part, old: &Version, write: &Write<'_>) {
        let Some(before) = content_of(&old.value) else {
            return;
        };

        let Self { content, parts, .. } = self;
        match part {
            Part::Indexes => add_pairs(&mut content.indexes, before.indexes, "entry in the index", parts),
            Part::Metadata => add_pairs(&mut content.usermeta, before.usermeta, "metadata", parts),
            Part::Expiry => {
                if old.expiry != Expiry::NEVER && !write.has_ttl() && self.expiry.is_none() {
                    self.expiry = Some(old.expiry);
                    parts.push("its time to live".into());
                }
            }
            Part::Json => {
                if let Ok(mut new) = serde_json::from_slice(&content.value)
                    && let Ok(old) = serde_json::from_slice(&before.value)
                {
                    add_json(&mut new, old, None, parts);
                    content.value = new.to_string().into();
                }
            }
        }
    }
}

pub(super) fn content_of(value: &Value) -> Option<Content> {
    match value {
        Value::Data(data) => Content::from_data(data).ok(),
        _ => None,
    }
}

/// Adds the pairs whose names `new` lacks. Another value under the same name is a change, not a loss.
fn add_pairs(new: &mut Vec<Pair>, mut old: Vec<Pair>, what: &str, parts: &mut Vec<String>) {
    old.retain(|pair| new.iter().all(|other| other.key != pair.key));
    parts.extend(
        old.iter()
            .map(|pair| format!("its {what} `{}`", bytes_in_words(&pair.key))),
    );
    parts.dedup();
    new.extend(old);
}

/// Adds the fields and items that `new` lacks, at any depth. `field` is the name under which both stand.
pub(super) fn add_json(new: &mut Json, old: Json, field: Option<&str>, parts: &mut Vec<String>) {
    let of = field.map(|name| format!(" of `{name}`")).unwrap_or_default();

    match (new, old) {
        (Json::Object(new), Json::Object(old)) => {
            for (name, value) in old {
                if let Some(own) = new.get_mut(&name) {
                    add_json(own, value, Some(&name), parts);
                } else {
                    parts.push(format!("the field `{}`{of}", bytes_in_words(name.as_bytes())));
                    new.insert(name, value);
                }
            }
        }
        (Json::Array(new), Json::Array(old)) => {
            for item in old {
                if !new.contains(&item) {
                    let words = bytes_in_words(item.to_string().as_bytes());
                    parts.push(format!("the item {words}{of}"));
                    new.push(item);
                }
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn missing_fields_and_items_are_restored_and_changed_ones_stay() {
        let mut new = json!({"name": "Bo", "tags": ["b"], "address": {"city": "Oslo"}});
        let old = json!({"name": "Al", "tags": ["a", "b"], "address": {"zip": 1}});
        let mut parts = Vec::new();
        add_json(&mut new, old, None, &mut parts);

        assert_eq!(
            new,
            json!({"name": "Bo", "tags": ["b", "a"], "address": {"city": "Oslo", "zip": 1}})
        );
        parts.sort();
        assert_eq!(
            parts,
            ["the field `zip` of `address`", "the item \"a\" of `tags`"]
        );
    }
}
