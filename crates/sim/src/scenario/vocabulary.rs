//! Lets scenarios use the names of the manual, the HTTP API and a node's configuration.
//!
//! These names are accepted in `[cluster]` and in the workload alike, because in a real cluster most are both
//! bucket properties and options of a request.

use cartwheel_toml::value_at;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::key_error::{KeyError, invalid};
use super::shorthand::{literal, unspanned};
use super::workload::KINDS;

/// The section and key under which a setting is parsed, with its other names.
const SETTINGS: &[(&str, &str, &[&str])] = &[
    ("cluster", "n", &["n_val", "replicas", "replication_factor"]),
    ("cluster", "r", &["read_quorum"]),
    ("cluster", "w", &["write_quorum"]),
    ("cluster", "partitions", &["ring_size", "ring_creation_size"]),
    ("cluster", "hints", &["hinted_handoff"]),
    ("cluster", "allow_mult", &["riak_defaults"]),
    ("cluster", "last_write_wins", &[]),
    ("workload", "strict", &["sloppy_quorum", "strict_quorum"]),
    ("workload", "primary", &[]),
    ("workload", "pr", &[]),
    ("workload", "pw", &[]),
    ("workload", "dw", &[]),
    ("workload", "node_confirms", &[]),
    ("workload", "notfound_ok", &[]),
    ("workload", "basic_quorum", &[]),
    ("clock", "offset_max", &["clock_skew", "skew"]),
    ("expiry", "bucket_ttl", &["ttl"]),
    ("cluster", "request_timeout", &["request_timeout_ms"]),
    ("cluster", "replica_timeout", &["replica_timeout_ms"]),
    ("cluster", "hedge_after", &["hedge_after_ms"]),
    ("cluster", "hint_interval", &["hint_interval_ms"]),
    ("cluster", "anti_entropy_interval", &["anti_entropy_interval_ms"]),
    ("cluster", "swim_interval", &["swim_interval_ms"]),
    ("cluster", "gossip_interval", &["gossip_interval_ms"]),
    ("cluster", "reap_after", &["reap_after_ms"]),
    ("cluster", "tombstone_retention", &["tombstone_retention_ms"]),
    ("cluster", "storage_wait_max", &["storage_wait_max_ms"]),
    ("cluster", "founding_wait", &["founding_wait_ms"]),
    ("cluster", "background_window", &["background_window_ms"]),
    (
        "cluster",
        "background_latency_target",
        &["background_latency_target_ms"],
    ),
];

/// Returns the section of the setting that `name` stands for, and all its names.
pub fn spellings_of(name: &str) -> Option<(&'static str, Vec<&'static str>)> {
    let (section, key, others) = SETTINGS
        .iter()
        .find(|(_, key, others)| *key == name || others.contains(&name))?;
    Some((section, [&[*key], *others].concat()))
}

pub(super) fn all_names() -> impl Iterator<Item = &'static str> {
    SETTINGS
        .iter()
        .flat_map(|(_, key, others)| others.iter().chain([key]))
        .copied()
}

/// Gives each of these settings its own name and section.
pub(super) fn translate(document: &mut DeTable<'_>) -> Result<(), KeyError> {
    let kinds = Vec::from_iter(KINDS.iter().map(|kind| format!("workload.{kind}")));
    for place in ["cluster", "clock", "expiry", "workload"]
        .into_iter()
        .chain(kinds.iter().map(String::as_str))
    {
        let Some(DeValue::Table(table)) = value_at(document, place) else {
            continue;
        };

        let mut moved = Vec::new();
        for &(section, key, others) in SETTINGS {
            let misplaced = (!place.starts_with(section)).then_some(key);
            for name in others.iter().copied().chain(misplaced) {
                if let Some(value) = table.remove(name) {
                    moved.push((section, key, name, value));
                }
            }
        }

        for (section, key, name, value) in moved {
            let path = format!("{place}.{name}");
            let value = convert(name, value)
                .map_err(|allowed| KeyError::new(path.clone(), format!("allowed: {allowed}")))?;
            let target = document.entry(unspanned(section.into())).or_insert(literal("{}"));
            if let DeValue::Table(target) = target.get_mut()
                && target.insert(unspanned(key.into()), value).is_some()
            {
                return invalid(
                    path,
                    format!("the file also sets `{section}.{key}`, which is the same setting; remove one"),
                );
            }
        }
    }
    Ok(())
}

/// Converts the value of `name` for the key that it stands for. The error says what is allowed.
fn convert<'i>(name: &str, value: Spanned<DeValue<'i>>) -> Result<Spanned<DeValue<'i>>, &'static str> {
    // These say the opposite of their keys.
    if matches!(name, "sloppy_quorum" | "riak_defaults") {
        let is_on = value.get_ref().as_bool().ok_or("true or false")?;
        return Ok(unspanned(DeValue::Boolean(!is_on)));
    }
    if !name.ends_with("_ms") {
        return Ok(value);
    }

    let integer = value.get_ref().as_integer();
    let ms = integer.and_then(|ms| u64::from_str_radix(ms.as_str(), ms.radix()).ok());
    match ms.ok_or("a whole number of milliseconds")? {
        0 if name == "background_latency_target_ms" => Ok(literal("'off'")),
        ms => Ok(unspanned(DeValue::String(format!("{ms}ms").into()))),
    }
}
