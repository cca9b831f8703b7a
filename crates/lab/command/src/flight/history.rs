//! Lists of what the recorded nodes did, from the summaries in their recordings.

use std::collections::BTreeMap;

use cartwheel_core::Key;
use cartwheel_flight::Summary;

use super::summary::seconds;

const LATEST_MAX: usize = 50;
const SLOWEST_MAX: usize = 5;
const KEY_TITLE: &str = "Latest summaries of the key";

pub struct History<'a> {
    keys: &'a [Key],
    node: Option<&'a str>,
    since_ns: u64,
    /// The lists by title.
    lists: BTreeMap<&'static str, List>,
}

#[derive(Default)]
struct List {
    /// The number of summaries for this list, including those that were dropped.
    total: usize,
    /// The lines with the highest ranks, by rank and order of arrival.
    lines: BTreeMap<(u128, usize), String>,
}

struct Placement {
    title: &'static str,
    rank: u128,
    lines_max: usize,
}

impl<'a> History<'a> {
    /// Creates a history of `keys` on `node`. If either is absent, it covers all.
    pub fn new(keys: &'a [Key], node: Option<&'a str>, since_ns: u64) -> Self {
        // If a key was asked for, its list is shown even if it stays empty.
        let lists = keys.iter().map(|_| (KEY_TITLE, List::default())).collect();
        Self {
            keys,
            node,
            since_ns,
            lists,
        }
    }

    pub fn add(&mut self, at_ns: u64, node: &str, summary: &Summary) {
        if at_ns < self.since_ns || self.node.is_some_and(|asked| asked != node) {
            return;
        }
        let Some(Placement {
            title,
            rank,
            lines_max,
        }) = self.place(at_ns, summary)
        else {
            return;
        };

        let List { total, lines } = self.lists.entry(title).or_default();
        *total += 1;
        // A full list drops its lowest-ranked line for the new one, unless the new one ranks even lower.
        if lines.len() == lines_max {
            let Some(lowest) = lines.first_entry().filter(|lowest| lowest.key().0 <= rank) else {
                return;
            };
            lowest.remove();
        }

        let key = summary
            .key
            .as_ref()
            .map(|key| format!("{key}  "))
            .unwrap_or_default();
        lines.insert(
            (rank, *total),
            format!("{}  {node}  {key}{summary}", seconds(at_ns)),
        );
    }

    fn place(&self, at_ns: u64, summary: &Summary) -> Option<Placement> {
        let latest = |title| Placement {
            title,
            rank: at_ns.into(),
            lines_max: LATEST_MAX,
        };
        match &summary.key {
            None => Some(latest("Latest membership events")),
            Some(key) if self.keys.contains(key) => Some(latest(KEY_TITLE)),
            _ if !self.keys.is_empty() || !summary.is_request() => None,
            // A request's text is its error.
            _ if !summary.text.is_empty() => Some(latest("Latest failed requests")),
            _ => Some(Placement {
                title: "Slowest successful requests",
                rank: summary.took.as_nanos(),
                lines_max: SLOWEST_MAX,
            }),
        }
    }

    /// Returns the title and the lines of each list. `named` replaces node IDs with names.
    pub fn lists(&self, named: impl Fn(&str) -> String) -> Vec<(String, Vec<String>)> {
        let lists = self.lists.iter().map(|(title, List { total, lines })| {
            (
                format!("{title} ({} of {total})", lines.len()),
                lines.values().map(|line| named(line)).collect(),
            )
        });
        lists.collect()
    }
}
