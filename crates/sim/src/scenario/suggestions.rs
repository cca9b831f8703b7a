//! Short answers to unknown keys: the closest known one, or the section where it belongs.

use std::collections::BTreeSet;

use cartwheel_toml::{Problem, ValueError};

use super::file::ScenarioFile;
use super::key_error::{KeyError, KeyErrorKind};
use super::workload::{KINDS, SHARED_KEYS};
use super::{advice, experiment, vocabulary};
use crate::util::words::join;

const SECTIONS: [&str; 9] = [
    "cluster", "", "workload", "network", "disk", "clock", "nemesis", "expiry", "expect",
];

/// A refusal lists all known words only if there are at most this many.
const LISTED_MAX: usize = 16;

/// Returns the keys that a section accepts.
///
/// serde lists the fields of a type when it rejects an unknown one. This function therefore parses the
/// section with the made-up key `?`, and takes the list from the error.
pub(super) fn keys_of(section: &str) -> Vec<&'static str> {
    let tables = match section {
        "" => vec![String::new()],
        "workload" => KINDS.iter().map(|kind| format!("[workload.{kind}]")).collect(),
        _ => vec![format!("[{section}]")],
    };

    let mut keys = if section == "workload" {
        SHARED_KEYS.to_vec()
    } else {
        Vec::new()
    };
    for table in tables {
        let text = format!("{table}\n'?' = 0");
        if let Ok(document) = cartwheel_toml::document(&text)
            && let Err(error) = cartwheel_toml::from_document::<ScenarioFile>(document)
            && let Problem::UnknownKey(known) = error.problem
        {
            keys.extend(known);
        }
    }
    keys
}

/// Returns the sections that have `key`, with `cluster` first. The top level has an empty name.
pub fn sections_with(key: &str) -> Vec<&'static str> {
    if let Some((section, _)) = vocabulary::spellings_of(key) {
        return vec![section];
    }

    let mut sections = Vec::from_iter(
        SECTIONS
            .into_iter()
            .filter(|section| keys_of(section).contains(&key)),
    );
    if experiment::setting_names().contains(key) {
        sections.push("experiment");
    }
    sections
}

/// Returns whether `word` is a misspelling of `key`, or only lacks its last part.
///
/// The test is narrow, because a similar name often means something else: `pw` and `w`, `vnodes` and `nodes`,
/// `availability_max` and `availability_min`.
fn is_meant_as(word: &str, key: &str) -> bool {
    if word == key
        || key
            .strip_prefix(word)
            .is_some_and(|rest| ["_max", "_min", "_ms", "_kib"].contains(&rest))
    {
        return true;
    }
    word.len().max(key.len()) > 3
        && word.chars().next() == key.chars().next()
        && strsim::damerau_levenshtein(word, key) == 1
}

/// Advice for an unknown word.
enum Tip {
    /// The known words that it may be meant as.
    DidYouMean(Vec<&'static str>),
    Other(String),
}

/// Returns the `known` words that `word` may be meant as, if there are any.
fn did_you_mean(word: &str, known: &[&'static str]) -> Option<Tip> {
    let word = word.to_lowercase().replace(['-', ' '], "_");
    let keys: BTreeSet<_> = known
        .iter()
        .copied()
        .filter(|key| is_meant_as(&word, key))
        .collect();
    (!keys.is_empty()).then(|| Tip::DidYouMean(keys.into_iter().collect()))
}

/// Words `error` for the author of the file. It lists known keys only if none is close.
pub(super) fn explain(error: &ValueError) -> KeyError {
    let path = error.path();
    let (table, key) = path.rsplit_once('.').unwrap_or(("", &path));
    let plain = KeyError::new(&path, &error.message);
    match &error.problem {
        Problem::UnknownKey(known) => {
            let is_workload = table
                .strip_prefix("workload.")
                .is_some_and(|kind| KINDS.contains(&kind));
            let known = [*known, if is_workload { SHARED_KEYS } else { &[] }].concat();
            unknown(
                &path,
                &format!("unknown field `{key}`"),
                tip(table, key, &known),
                &known,
            )
        }
        Problem::UnknownVariant(name, known) => unknown_variant(&path, name, known),
        _ if path == "cluster.replication" => {
            KeyError::new(&path, format!("{}; the number of replicas is `n`", error.message))
        }
        Problem::MissingKey(key) => plain.of_kind(KeyErrorKind::Missing(key)),
        Problem::NoVariant => plain.of_kind(KeyErrorKind::Empty),
        Problem::BareVariant | Problem::NotAVariant(_) | Problem::NotAList | Problem::Other => plain,
    }
}

pub(super) fn unknown_variant(path: &str, name: &str, known: &[&'static str]) -> KeyError {
    let tip = match advice::find(advice::VARIANTS, name, known) {
        Some(explanation) => Some(Tip::Other(explanation.into())),
        None => did_you_mean(name, known),
    };
    unknown(path, &format!("unknown variant `{name}`"), tip, known)
}

fn unknown(path: &str, problem: &str, tip: Option<Tip>, known: &[&str]) -> KeyError {
    match tip {
        Some(Tip::DidYouMean(names)) => {
            let quoted = join(names.iter().map(|name| format!("`{name}`")), " or ");
            KeyError::new(path, format!("{problem}; did you mean {quoted}?"))
                .of_kind(KeyErrorKind::Misspelled(names))
        }
        Some(Tip::Other(tip)) => KeyError::new(path, format!("{problem}; {tip}")),
        None => KeyError::new(path, format!("{problem}{}", choices(known))),
    }
}

fn choices(known: &[&str]) -> String {
    let quoted = |words: &[&str]| join(words.iter().map(|word| format!("`{word}`")), ", ");
    let usual = Vec::from_iter(known.iter().copied().filter(|word| advice::USUAL.contains(word)));
    match known {
        [] => "; there are no settings here".into(),
        [only] => format!(", expected `{only}`"),
        _ if known.len() <= LISTED_MAX || usual.is_empty() => format!(", expected one of {}", quoted(known)),
        _ => format!("; the usual ones are {}", quoted(&usual)),
    }
}

/// Returns advice for an unknown `key` in `table`: a synonym, a unit, another section, or a similar key.
fn tip(table: &str, key: &str, known: &[&'static str]) -> Option<Tip> {
    for (theirs, ours) in advice::SYNONYMS {
        if theirs.contains(&key) && known.contains(ours) {
            return Some(Tip::DidYouMean(vec![ours]));
        }
    }
    if let Some(advice) = advice::find(advice::EXPLANATIONS, key, known) {
        return Some(Tip::Other(advice.into()));
    }
    if let Some(stem) = key.strip_suffix("_ms").filter(|stem| known.contains(stem)) {
        return Some(Tip::Other(format!(
            "write `{stem}` with a unit, such as \"250ms\""
        )));
    }

    // In a fault, `nodes` is more likely a typo than a setting of the cluster.
    let may_move = !table.contains("].") && !advice::AMBIGUOUS.contains(&key);
    let sections = sections_with(key)
        .into_iter()
        .filter(|section| may_move && (section.is_empty() || !table.starts_with(section)));
    let places = Vec::from_iter(sections.map(|section| match section {
        "" => "at the top of the file, before any section".into(),
        _ => format!("in [{section}]"),
    }));

    if !places.is_empty() {
        return Some(Tip::Other(format!("it belongs {}", places.join(" or "))));
    }

    let mut names = known.to_vec();
    if table == "cluster" {
        names.extend(vocabulary::all_names().filter(|name| !name.ends_with("_ms")));
        // An option's bare name is taken for a setting of the cluster.
        names.extend(experiment::setting_names());
    }
    did_you_mean(key, &names)
}
