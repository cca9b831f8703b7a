//! Short answers to unknown keys: the closest known one, or the section where it belongs.

use cartwheel_toml::{Problem, ValueError};

use super::FurtherKeys;
use super::file::Scenario;
use super::further_keys::FURTHER_PATHS;
use super::shorthand::WORKLOADS;

const SECTIONS: [&str; 9] = [
    "cluster", "", "workload", "network", "disk", "clock", "nemesis", "expiry", "expect",
];

/// The similarity, between 0 and 1, from which a known key is suggested.
const SIMILARITY_MIN: f64 = 0.6;

/// Words that users know from other systems, each followed by the key that scenario files use for it.
const SYNONYMS: [(&str, &str); 18] = [
    ("type", "of"),
    ("kind", "of"),
    ("workload", "mix"),
    ("delay", "factor"),
    ("replicas", "n"),
    ("replication_factor", "n"),
    ("n_val", "n"),
    ("read_quorum", "r"),
    ("write_quorum", "w"),
    ("size", "nodes"),
    ("description", "about"),
    ("duration", "lasts"),
    ("for", "lasts"),
    ("until", "lasts"),
    ("start", "at"),
    ("time", "at"),
    ("nodes", "side"),
    ("node", "side"),
];

/// Returns the keys that a section accepts.
///
/// serde lists the fields of a type when it rejects an unknown one. This function therefore parses the
/// section with the made-up key `?`, and takes the list from the error.
fn keys_of(section: &str) -> Vec<&'static str> {
    let tables = match section {
        "" => vec![String::new()],
        "workload" => WORKLOADS.map(|kind| format!("[workload.{kind}]")).into(),
        _ => vec![format!("[{section}]")],
    };

    let mut keys = further_keys_of(section);
    for table in tables {
        let text = format!("{table}\n'?' = 0");
        if let Ok(document) = cartwheel_toml::document(&text)
            && let Err(error) = cartwheel_toml::split::<Scenario, FurtherKeys>(document, &[])
            && let Problem::UnknownKey(known) = error.problem
        {
            keys.extend(known);
        }
    }
    keys
}

fn further_keys_of(section: &str) -> Vec<&'static str> {
    FURTHER_PATHS
        .iter()
        .filter(|(of, _)| *of == section)
        .map(|(_, key)| *key)
        .collect()
}

/// Returns the sections that have `key`, with `cluster` first. The top level has an empty name.
pub fn sections_with(key: &str) -> Vec<&'static str> {
    SECTIONS
        .into_iter()
        .filter(|section| keys_of(section).contains(&key))
        .collect()
}

/// Returns how similar `word` is to `key`, between 0 and 1. A part of the key, or a single typo in a short
/// word, is always similar enough.
fn similarity(word: &str, key: &str) -> f64 {
    let similarity = strsim::normalized_damerau_levenshtein(word, key);
    let is_part = word.len() > 3 && key.contains(word);
    let is_typo = word.len() > 1 && strsim::levenshtein(word, key) == 1;
    if is_part || is_typo {
        similarity.max(SIMILARITY_MIN)
    } else {
        similarity
    }
}

fn closest<'a>(word: &str, known: &[&'a str]) -> Option<&'a str> {
    let word = word.to_lowercase();
    // `max_by` picks the last of equal keys, so reverse them to get the first.
    let best = known
        .iter()
        .copied()
        .rev()
        .max_by(|a, b| similarity(&word, a).total_cmp(&similarity(&word, b)));
    best.filter(|key| similarity(&word, key) >= SIMILARITY_MIN)
}

/// Returns the message for `error`. It lists all known keys only if none is close.
pub(super) fn explain(error: &ValueError) -> String {
    let path = error.path();
    let (table, key) = path.rsplit_once('.').unwrap_or(("", &path));
    match &error.problem {
        Problem::UnknownKey(known) => {
            let is_workload = table
                .strip_prefix("workload.")
                .is_some_and(|kind| WORKLOADS.contains(&kind));
            let further = further_keys_of(if is_workload { "workload" } else { table });
            match tip(table, key, &[known, &further[..]].concat()) {
                Some(tip) => format!("unknown field `{key}`; {tip}"),
                None => further
                    .iter()
                    .fold(error.message.clone(), |list, key| format!("{list}, `{key}`")),
            }
        }
        Problem::UnknownVariant(name, known) => match closest(name, known) {
            Some(other) => format!("unknown variant `{name}`; did you mean `{other}`?"),
            None => error.message.clone(),
        },
        _ if path == "cluster.replication" => format!("{}; the number of replicas is `n`", error.message),
        _ => error.message.clone(),
    }
}

/// Returns advice for an unknown `key` in `table`: a synonym, a unit, another section, or a similar key.
fn tip(table: &str, key: &str, known: &[&str]) -> Option<String> {
    let question = |other: &str| format!("did you mean `{other}`?");
    for (theirs, ours) in SYNONYMS {
        if theirs == key && known.contains(&ours) {
            return Some(question(ours));
        }
    }
    if let Some(stem) = key.strip_suffix("_ms").filter(|stem| known.contains(stem)) {
        return Some(format!("write `{stem}` with a unit, such as \"250ms\""));
    }

    // In a fault, `nodes` is more likely a typo than a setting of the cluster.
    let is_inline = table.contains("].");
    let sections = sections_with(key)
        .into_iter()
        .filter(|section| !is_inline && (section.is_empty() || !table.starts_with(section)));
    let places = Vec::from_iter(sections.map(|section| match section {
        "" => "at the top of the file, before any section".into(),
        _ => format!("in [{section}]"),
    }));

    if places.is_empty() {
        closest(key, known).map(question)
    } else {
        Some(format!("it belongs {}", places.join(" or ")))
    }
}
