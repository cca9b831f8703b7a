//! Expands what a scenario file leaves out or abbreviates, so that it states only what matters.

use cartwheel_toml::{Problem, ValueError, value_at};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::Span;
use super::faults::Fault;
use super::file::Scenario;
use super::further_keys::FURTHER_PATHS;

pub(super) const WORKLOADS: [&str; 5] = ["cart", "registers", "counters", "data_types", "ycsb"];

/// The keys of a workload whose values can be tables, unlike a misspelled kind of workload.
const WORKLOAD_TABLES: [&str; 4] = ["think", "popularity", "requests", "restart_after"];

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

/// The values of missing keys, by the first word of their table's path.
const DEFAULTS: [(&str, &str, &str); 15] = [
    ("", "name", "''"),
    ("", "about", "''"),
    ("", "duration", "'10s'"),
    ("", "settle", "'1m'"),
    ("", "cluster", "{}"),
    ("cluster", "nodes", "5"),
    ("workload", "clients", "5"),
    ("workload", "carts", "10"),
    ("workload", "keys", "10"),
    ("workload", "of", "'counter'"),
    ("workload", "mix", "'a'"),
    ("nemesis", "every", "'2s'"),
    ("nemesis", "lasts", "'1s'"),
    ("fault", "at", "'1s'"),
    ("fault", "lasts", "'2s'"),
];

/// How long clients continue after the last fault or visit, if the file has no `duration`.
const TAIL: Span = Span::from_ms(2_000);

fn unspanned<T>(value: T) -> Spanned<T> {
    Spanned::new(0..0, value)
}

fn literal(text: &'static str) -> Spanned<DeValue<'static>> {
    DeValue::parse(text).expect("a default is valid TOML")
}

fn wrapped<'i>(key: impl Into<std::borrow::Cow<'i, str>>, value: DeValue<'i>) -> DeValue<'i> {
    DeValue::Table([(unspanned(key.into()), unspanned(value))].into_iter().collect())
}

/// Rewrites the abbreviations that can be recognized by their keys. Errors are `(key, message)` pairs.
pub(super) fn expand(document: &mut DeTable<'_>) -> Result<(), (String, String)> {
    // More likely a failed export than a wish for all defaults.
    if document.is_empty() {
        return Err((
            String::new(),
            "the file is empty; `cartwheel help sim run` has an example".into(),
        ));
    }
    for name in ["fault", "zone", "visit"] {
        if let Some(value @ DeValue::Table(_)) = value_at(document, name) {
            *value = DeValue::Array([unspanned(value.clone())].into_iter().collect());
        }
    }
    if let Some(DeValue::Array(faults)) = value_at(document, "fault") {
        faults.iter_mut().for_each(|fault| expand_kind(fault.get_mut()));
    }
    for (key, value) in document.iter_mut().filter(|(key, _)| key.get_ref() != "cluster") {
        expand_values(key.get_ref(), value.get_mut());
    }
    match document
        .entry(unspanned("workload".into()))
        .or_insert(literal("{}"))
        .get_mut()
    {
        DeValue::Table(workload) => expand_workload(workload),
        _ => Ok(()),
    }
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

/// Replaces the printed names of nodes and clients with their numbers.
fn expand_values(key: &str, value: &mut DeValue<'_>) {
    match value {
        DeValue::Table(table) => {
            table
                .iter_mut()
                .for_each(|(key, value)| expand_values(key.get_ref(), value.get_mut()));
        }
        DeValue::Array(items) => items
            .iter_mut()
            .for_each(|item| expand_values(key, item.get_mut())),
        DeValue::String(std::borrow::Cow::Borrowed(name)) => {
            let digits = match key {
                "client" | "clients" => name.strip_prefix('c'),
                _ => name.strip_prefix('n').filter(|_| NODE_KEYS.contains(&key)),
            };
            if let Some(Ok(number)) = digits
                .filter(|digits| digits.parse::<u32>().is_ok())
                .map(DeValue::parse)
            {
                *value = number.into_inner();
            }
        }
        _ => {}
    }
}

/// Moves each key to `[workload]` or to the section of its kind, whichever has it, and adds a pace.
fn expand_workload(workload: &mut DeTable<'_>) -> Result<(), (String, String)> {
    let is_shared = |key: &str| FURTHER_PATHS.contains(&("workload", key));
    let named = workload
        .get("kind")
        .and_then(|kind| kind.get_ref().as_str().map(str::to_owned));
    if let Some(kind) = named {
        workload.remove("kind");
        workload.entry(unspanned(kind.into())).or_insert(literal("{}"));
    }
    let mut kinds = workload.iter().filter(|(key, value)| {
        value.get_ref().is_table()
            && !WORKLOAD_TABLES.contains(&&**key.get_ref())
            && !is_shared(key.get_ref())
    });
    let kind = kinds
        .next()
        .map_or("cart".into(), |(key, _)| key.get_ref().clone());
    if kinds.next().is_some() {
        return Ok(());
    }
    let DeValue::Table(stated) = workload
        .remove(&*kind)
        .unwrap_or_else(|| literal("{}"))
        .into_inner()
    else {
        return Err(("workload.cart".into(), "expected a table".into()));
    };
    let mut own = DeTable::new();
    for (mut key, mut value) in std::mem::take(workload).into_iter().chain(stated) {
        if kind == "cart" && key.get_ref() == "keys" {
            key = unspanned("carts".into());
        }
        if let ("strict" | "primary", DeValue::Boolean(is_on)) = (&**key.get_ref(), value.get_ref()) {
            value = literal(if *is_on { "1" } else { "0" });
        }
        let section = if is_shared(key.get_ref()) {
            &mut *workload
        } else {
            &mut own
        };
        if section.insert(key.clone(), value).is_some() {
            return Err((
                format!("workload.{kind}.{key}"),
                "stated twice; remove one".into(),
            ));
        }
    }
    // The request file supplies the keys and times. Until it is read, faults may refer to any key.
    if workload.contains_key("file") {
        if kind != "registers" || own.contains_key("think") {
            let message = "allowed: only with [workload.registers], and without `think`";
            return Err(("workload.file".into(), message.into()));
        }
        own.entry(unspanned("keys".into()))
            .or_insert(literal("1_000_000"));
        own.entry(unspanned("rate".into())).or_insert(literal("1"));
    }
    if !own.contains_key("rate") {
        own.entry(unspanned("think".into()))
            .or_insert(literal("{ exponential = { mean = '100ms' } }"));
    }
    workload.insert(unspanned(kind), unspanned(DeValue::Table(own)));
    Ok(())
}

/// Removes the cause of `error` if it is a key with a default, or a duration in place of a distribution. Returns
/// `None` for any other error.
pub(super) fn complete(document: &mut DeTable<'_>, error: &ValueError) -> Option<()> {
    let path = error.path();
    match &error.problem {
        Problem::MissingKey(key) => {
            let section = path.split(['.', '[']).next()?;
            let is_nested = section == "workload" && path.matches('.').count() > 1;
            let (.., value) = DEFAULTS
                .iter()
                .find(|entry| (entry.0, entry.1) == (section, key) && !is_nested)?;
            let table = match section {
                "" => document,
                _ => match value_at(document, &path)? {
                    DeValue::Table(table) => table,
                    _ => return None,
                },
            };
            table
                .insert(unspanned((*key).into()), literal(value))
                .is_none()
                .then_some(())
        }
        Problem::UnknownVariant(name, known)
            if known.contains(&"fixed") && name.starts_with(char::is_numeric) =>
        {
            let value = value_at(document, &path).filter(|value| value.is_str())?;
            *value = wrapped("fixed", wrapped("value", value.clone()));
            Some(())
        }
        _ => None,
    }
}

impl Scenario {
    /// Derives the settings that depend on others, unless the document that the user wrote has `stated` them.
    pub(super) fn derive_unstated(&mut self, file: &str, stated: &mut DeTable<'_>) {
        let mut lacks = |path| value_at(stated, path).is_none();
        if lacks("name") {
            self.name = std::path::Path::new(file)
                .file_stem()
                .unwrap_or_default()
                .to_string_lossy()
                .into();
        }
        if lacks("cluster.spares") {
            let joiners = self.all_faults().filter_map(|fault| match fault {
                Fault::Join { node, .. } | Fault::Replace { with: node, .. } => Some(*node),
                _ => None,
            });
            self.cluster.spares = joiners.max().unwrap_or(0).saturating_sub(self.cluster.nodes);
        }
        if lacks("duration") {
            let ends = self
                .fault
                .iter()
                .map(|fault| fault.at().ns().saturating_add(fault.lasts_ns().unwrap_or(0)));
            let last_ns = ends
                .chain(self.visit.iter().map(|visit| visit.at.ns()))
                .max()
                .unwrap_or(0);
            self.duration = self
                .duration
                .max(Span::from_ns(last_ns.saturating_add(TAIL.ns())));
        }
        if lacks("settle") {
            self.settle_while_progressing();
        }
    }
}
