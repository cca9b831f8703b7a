//! Vector clocks in the short form of the Dynamo paper, such as `n1:2 n2:1`.

use std::collections::BTreeMap;

use cartwheel_core::Key;
use cartwheel_core::id::NodeId;
use cartwheel_core::version::{Actor, Dot, Version};

use crate::trace::Step;
use crate::trace::recording::Detail;

/// The actors with which each node has written each key, in order of appearance.
#[derive(Default)]
pub struct Clocks(BTreeMap<(Key, NodeId), Vec<Actor>>);

impl Clocks {
    /// Returns the clocks of the versions that `step` stores, separated by `+`.
    pub fn after(&mut self, step: &Step) -> Option<String> {
        let Detail::Record(change) = step.detail.as_deref()? else {
            return None;
        };
        let key = step.keys.first()?;

        let mut clocks = Vec::new();
        for version in change.after.all_versions() {
            clocks.push(self.clock(key, version));
        }
        Some(clocks.join("+"))
    }

    /// Puts the version's dot in parentheses if it skips a counter, because a plain entry would claim to have
    /// seen the skipped write.
    fn clock(&mut self, key: &Key, Version { dot, past, .. }: &Version) -> String {
        let mut clock = past.clone();
        let skips = dot.counter.saturating_sub(past.counter(dot.actor)) > 1;
        if !skips {
            clock.insert(*dot);
        }

        let mut entries = Vec::new();
        for entry in clock.entries() {
            entries.push(self.entry(key, *entry));
        }
        if skips {
            entries.push(format!("({})", self.entry(key, *dot)));
        }
        entries.join(" ")
    }

    /// Marks each later actor of a node with one more prime, because its counter starts again.
    fn entry(&mut self, key: &Key, Dot { actor, counter }: Dot) -> String {
        let actors = self.0.entry((key.clone(), actor.node)).or_default();
        let earlier = actors.iter().take_while(|known| **known != actor).count();
        if earlier == actors.len() {
            actors.push(actor);
        }
        format!("{}{}:{counter}", actor.node, "′".repeat(earlier))
    }
}
