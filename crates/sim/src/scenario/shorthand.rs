//! Expands what a scenario file leaves out or abbreviates, so that it states only what matters.
//!
//! The rules rewrite the TOML document before serde reads it. For example, a `[fault]` with `kind = "crash"`
//! and `node = "n2"` becomes a `[[fault]]` with `crash = { at = "1s", lasts = "2s", node = 2 }`.

use std::borrow::Cow;

use cartwheel_toml::{Problem, ValueError, value_at};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::file::DEFAULT_DURATION;
use super::key_error::{KeyError, invalid};
use super::workload::{KINDS, SHARED_KEYS};
use super::{suggestions, vocabulary};

/// The settings of a workload whose values can be tables. Apart from these and the shared keys, any table in
/// `[workload]` is taken for the section of a kind, so that a misspelled kind is reported as one.
const WORKLOAD_TABLES: [&str; 4] = ["think", "popularity", "requests", "restart_after"];

/// The keys whose values may name nodes, as in `node = "n2"`.
const NODE_KEYS: [&str; 10] = [
    "node",
    "nodes",
    "side",
    "from",
    "to",
    "pairs",
    "with",
    "empty",
    "dead",
    "avoided_nodes",
];

pub(super) fn unspanned<T>(value: T) -> Spanned<T> {
    Spanned::new(0..0, value)
}

pub(super) fn literal(text: &'static str) -> Spanned<DeValue<'static>> {
    DeValue::parse(text).expect("a default is valid TOML")
}

/// Returns the table `{ key = value }`.
fn wrapped<'i>(key: impl Into<Cow<'i, str>>, value: DeValue<'i>) -> DeValue<'i> {
    DeValue::Table([(unspanned(key.into()), unspanned(value))].into_iter().collect())
}

/// Rewrites the abbreviations that can be recognized by their keys.
pub(super) fn expand(document: &mut DeTable<'_>) -> Result<(), KeyError> {
    refuse_empty(document)?;

    // A single table, such as `[fault]`, stands for a list of one.
    for name in ["fault", "zone", "visit", "disk.slow", "workload.rate_changes"] {
        if let Some(value @ DeValue::Table(_)) = value_at(document, name) {
            *value = DeValue::Array([unspanned(value.clone())].into_iter().collect());
        }
    }

    let default_duration = unspanned(DeValue::String(DEFAULT_DURATION.to_string().into()));
    let duration = document.get("duration").cloned().unwrap_or(default_duration);
    for list in ["fault", "disk.slow"] {
        if let Some(DeValue::Array(faults)) = value_at(document, list) {
            for fault in faults.iter_mut() {
                expand_kind(fault.get_mut());
                expand_forever(fault.get_mut(), duration.get_ref());
            }
        }
    }
    for (key, value) in document.iter_mut() {
        if !["cluster", "experiment"].contains(&&**key.get_ref()) {
            expand_values(key.get_ref(), value.get_mut());
        }
    }

    vocabulary::translate(document)?;

    let workload = document
        .entry(unspanned("workload".into()))
        .or_insert(literal("{}"));
    match workload.get_mut() {
        DeValue::Table(workload) => expand_workload(workload),
        _ => Ok(()),
    }
}

/// Refuses a file without settings, which is more likely a failed export than a wish for all defaults.
pub(super) fn refuse_empty(document: &DeTable<'_>) -> Result<(), KeyError> {
    let problem = if document.is_empty() {
        "is empty"
    } else if document
        .iter()
        .all(|(key, value)| says_nothing(key.get_ref(), value.get_ref()))
    {
        "sets nothing"
    } else {
        return Ok(());
    };
    invalid(
        "",
        format!("the file {problem}; `cartwheel help sim run` has an example"),
    )
}

/// Returns whether an entry at the top of a file is only a label, or an empty section.
fn says_nothing(key: &str, value: &DeValue<'_>) -> bool {
    let is_section = [
        "cluster",
        "network",
        "disk",
        "clock",
        "workload",
        "expect",
        "experiment",
    ]
    .contains(&key);
    ["name", "about"].contains(&key) || (is_section && value.as_table().is_some_and(DeTable::is_empty))
}

/// Turns `kind = "crash"` beside a fault's keys into `crash = { .. }`.
fn expand_kind(value: &mut DeValue<'_>) {
    let DeValue::Table(table) = value else { return };
    for key in ["kind", "type"] {
        if let Some(DeValue::String(kind)) = table.get(key).map(|kind| kind.get_ref().clone()) {
            table.remove(key);
            *value = wrapped(kind, value.clone());
            return;
        }
    }
}

/// Turns `lasts = "forever"` into the run's duration. All faults end with it, so that the cluster can settle.
fn expand_forever<'i>(value: &mut DeValue<'i>, duration: &DeValue<'i>) {
    let DeValue::Table(table) = value else { return };
    for (key, value) in table.iter_mut() {
        if key.get_ref() == "lasts" && value.get_ref().as_str() == Some("forever") {
            *value.get_mut() = duration.clone();
        } else {
            expand_forever(value.get_mut(), duration);
        }
    }
}

/// Replaces the printed names of nodes and clients with their numbers.
fn expand_values(key: &str, value: &mut DeValue<'_>) {
    match value {
        DeValue::Table(table) => {
            for (key, value) in table.iter_mut() {
                expand_values(key.get_ref(), value.get_mut());
            }
        }
        DeValue::Array(items) => {
            for item in items.iter_mut() {
                expand_values(key, item.get_mut());
            }
        }
        DeValue::String(Cow::Borrowed(name)) => {
            let digits = match key {
                "client" | "clients" => name.strip_prefix('c'),
                _ if NODE_KEYS.contains(&key) => name.strip_prefix('n'),
                _ => None,
            };
            if let Some(digits) = digits
                && digits.parse::<u32>().is_ok()
                && let Ok(number) = DeValue::parse(digits)
            {
                *value = number.into_inner();
            }
        }
        _ => {}
    }
}

/// Returns whether an entry of `[workload]` is the section of a kind, which may be misspelled.
fn is_kind_section(key: &str, value: &DeValue<'_>) -> bool {
    value.is_table() && !WORKLOAD_TABLES.contains(&key) && !SHARED_KEYS.contains(&key)
}

/// Rewrites `[workload]` so that it holds only the shared keys and the section of its kind.
fn expand_workload(workload: &mut DeTable<'_>) -> Result<(), KeyError> {
    let named = workload
        .get("kind")
        .and_then(|kind| kind.get_ref().as_str().map(str::to_owned));
    if let Some(kind) = named {
        workload.remove("kind");
        workload.entry(unspanned(kind.into())).or_insert(literal("{}"));
    }

    let kind = kind_of(workload)?;
    let section = workload.remove(kind).unwrap_or_else(|| literal("{}"));
    let DeValue::Table(stated) = section.into_inner() else {
        // Only the default kind gets here, because any other was recognized by being a table.
        return invalid("workload.cart", "expected a table");
    };
    let mut own = distribute_keys(kind, workload, stated)?;

    if workload.contains_key("file") {
        add_request_file_defaults(kind, &mut own)?;
    }
    if !own.contains_key("rate") {
        own.entry(unspanned("think".into()))
            .or_insert(literal("{ exponential = { mean = '100ms' } }"));
    }

    workload.insert(unspanned(kind.into()), unspanned(DeValue::Table(own)));
    Ok(())
}

/// Returns the kind whose section `workload` has, or else the default kind.
fn kind_of(workload: &DeTable<'_>) -> Result<&'static str, KeyError> {
    let mut known = Vec::new();
    let mut unknown = Vec::new();
    for (key, value) in workload {
        if is_kind_section(key.get_ref(), value.get_ref()) {
            match KINDS.iter().find(|kind| **kind == key.get_ref()) {
                Some(kind) => known.push(*kind),
                None => unknown.push(key.get_ref()),
            }
        }
    }

    match (&known[..], &unknown[..]) {
        ([], []) => Ok("cart"),
        ([kind], []) => Ok(kind),
        (_, []) => Err(KeyError::new("workload", "several kinds; allowed: one of them")),
        ([], [name, ..]) => Err(suggestions::unknown_variant("workload", name, KINDS)),
        ([kind, ..], [name, ..]) => Err(KeyError::new(
            format!("workload.{name}"),
            format!("not allowed beside `{kind}`; move it into that table, or to its own section"),
        )),
    }
}

/// Sorts the keys of `workload` and of its kind's section `stated`, wherever the user wrote them. The shared
/// keys end up in `workload`, and the rest are returned.
fn distribute_keys<'i>(
    kind: &str,
    workload: &mut DeTable<'i>,
    stated: DeTable<'i>,
) -> Result<DeTable<'i>, KeyError> {
    let mut own = DeTable::new();
    for (mut key, mut value) in std::mem::take(workload).into_iter().chain(stated) {
        if kind == "cart" && key.get_ref() == "keys" {
            key = unspanned("carts".into());
        }
        // These settings are probabilities, so `true` means always and `false` never.
        if let ("strict" | "primary", DeValue::Boolean(is_on)) = (&**key.get_ref(), value.get_ref()) {
            value = literal(if *is_on { "1" } else { "0" });
        }

        let section = if SHARED_KEYS.contains(&&**key.get_ref()) {
            &mut *workload
        } else {
            &mut own
        };
        if section.insert(key.clone(), value).is_some() {
            return Err(KeyError::new(
                format!("workload.{kind}.{key}"),
                "stated twice; remove one",
            ));
        }
    }
    Ok(own)
}

/// Fills in placeholders for the keys and the times, which the request file supplies.
fn add_request_file_defaults(kind: &str, own: &mut DeTable<'_>) -> Result<(), KeyError> {
    if kind != "registers" || own.contains_key("think") {
        let message = "allowed: only with [workload.registers], and without `think`";
        return invalid("workload.file", message);
    }

    // Until the file is read, faults may refer to any key.
    own.entry(unspanned("keys".into()))
        .or_insert(literal("1_000_000"));
    // Any rate makes the workload an open loop.
    own.entry(unspanned("rate".into())).or_insert(literal("1"));
    Ok(())
}

/// Removes the cause of `error` if it is a fault without its times, a duration in place of a distribution, a
/// distribution without its parameters, several nodes in place of one, or one in place of several. Returns `false`
/// for any other error.
pub(super) fn try_repair(document: &mut DeTable<'_>, error: &ValueError) -> bool {
    let path = error.path();
    match &error.problem {
        Problem::MissingKey("at") => insert_time(document, &path, "at", "'1s'"),
        Problem::MissingKey("lasts") => insert_time(document, &path, "lasts", "'2s'"),
        Problem::UnknownVariant(name, known)
            if known.contains(&"fixed") && name.starts_with(char::is_numeric) =>
        {
            let Some(value @ DeValue::String(_)) = value_at(document, &path) else {
                return false;
            };
            *value = wrapped("fixed", wrapped("value", value.clone()));
            true
        }
        Problem::NotAVariant(known) if known.contains(&"fixed") => match value_at(document, &path) {
            Some(value) if value.as_integer().is_some_and(|number| number.as_str() == "0") => {
                *value = wrapped("fixed", wrapped("value", value.clone()));
                true
            }
            _ => false,
        },
        Problem::BareVariant => {
            let Some(value) = value_at(document, &path) else {
                return false;
            };
            let DeValue::String(name) = value.clone() else {
                return false;
            };
            *value = wrapped(name, DeValue::Table(DeTable::new()));
            true
        }
        Problem::NotAList if NODE_KEYS.iter().any(|key| path.ends_with(&format!(".{key}"))) => {
            let Some(value @ DeValue::Integer(_)) = value_at(document, &path) else {
                return false;
            };
            *value = DeValue::Array([unspanned(value.clone())].into_iter().collect());
            true
        }
        Problem::UnknownKey(known) if known.contains(&"node") => path
            .strip_suffix(".nodes")
            .is_some_and(|fault| repeat_for_each_node(document, fault).is_some()),
        _ => false,
    }
}

/// Replaces an entry of a list that has `nodes`, at a path such as `fault[0].crash` or `disk.slow[0]`, with one
/// entry for each of them.
fn repeat_for_each_node(document: &mut DeTable<'_>, path: &str) -> Option<()> {
    let (list, _) = path.rsplit_once('[')?;
    let entry = &path[..=path.rfind(']')?];
    let DeValue::Table(table) = value_at(document, path)? else {
        return None;
    };
    if table.contains_key("node") {
        return None;
    }
    let nodes = table.remove("nodes")?.into_inner();
    let nodes = nodes
        .as_array()
        .map_or_else(|| vec![unspanned(nodes.clone())], |nodes| nodes.to_vec());
    let (first, others) = nodes.split_first()?;

    // The copies go last, so that the other entries keep their numbers in errors.
    for node in others {
        set_node(document, path, node)?;
        let copy = unspanned(value_at(document, entry)?.clone());
        let DeValue::Array(entries) = value_at(document, list)? else {
            return None;
        };
        entries.push(copy);
    }
    set_node(document, path, first)
}

fn set_node<'i>(document: &mut DeTable<'i>, path: &str, node: &Spanned<DeValue<'i>>) -> Option<()> {
    let DeValue::Table(table) = value_at(document, path)? else {
        return None;
    };
    table.insert(unspanned("node".into()), node.clone());
    Some(())
}

/// Adds `key` to the table at `path` if that is a fault. Returns whether the table has gained a key.
///
/// As serde defaults, the two times would have to be repeated in every variant of `Fault`.
fn insert_time(document: &mut DeTable<'_>, path: &str, key: &'static str, value: &'static str) -> bool {
    match value_at(document, path) {
        Some(DeValue::Table(fault)) if path.starts_with("fault[") => {
            fault.insert(unspanned(key.into()), literal(value)).is_none()
        }
        _ => false,
    }
}
