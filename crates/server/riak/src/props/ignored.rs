//! Properties that have no effect.
//!
//! Riak accepts any name, and applications store their own, so most are kept, with a warning. A name that was
//! probably meant to have an effect is refused: a bucket with `tll` would keep its sessions for ever.

use cartwheel_core::AdminOp;
use cartwheel_core::bucket::{NUMBER_PROPS, Props};
use http::HeaderValue;
use serde_json::{Map, Value};

use super::error::PropertyError;
use crate::http::Response;

/// Those of Riak's properties that have an effect, or that are refused unless they have their default.
const EFFECTIVE: [&str; 17] = [
    "allow_mult",
    "basic_quorum",
    "consistent",
    "datatype",
    "dw",
    "hll_precision",
    "last_write_wins",
    "n_val",
    "node_confirms",
    "notfound_ok",
    "postcommit",
    "pr",
    "precommit",
    "pw",
    "r",
    "w",
    "write_once",
];
/// Properties that every bucket reports. Clients that write back what they read set them unintentionally.
const SHOWN: [&str; 8] = [
    "big_vclock",
    "dvv_enabled",
    "old_vclock",
    "repl",
    "rw",
    "small_vclock",
    "sync_on_write",
    "young_vclock",
];
/// What other stores, Riak's backends and requests call the effective properties, in [`simplified`] form.
const SYNONYMS: [(&str, &[&str]); 7] = [
    ("allow_mult", &["allowmultiple", "allowsiblings", "siblings"]),
    ("last_write_wins", &["lww"]),
    ("n_val", &["n", "nvalue", "replicas", "replicationfactor"]),
    ("pw", &["sloppyquorum"]),
    ("r", &["readquorum", "rval"]),
    ("w", &["writequorum", "wval"]),
    (
        "ttl",
        &[
            "expiration",
            "expire",
            "expires",
            "expiry",
            "maxage",
            "timetolive",
            "ttl",
        ],
    ),
];
/// Words that are added to a name without changing what it asks for, as in `default_ttl` or `expiry_secs`.
const PREFIXES: [&str; 4] = ["default", "bucket", "key", "object"];
const SUFFIXES: [&str; 16] = [
    "",
    "after",
    "afterseconds",
    "at",
    "days",
    "hours",
    "in",
    "millis",
    "minutes",
    "mode",
    "ms",
    "s",
    "sec",
    "seconds",
    "secs",
    "time",
];

/// Fails if the property `name` has no effect, but was probably meant to have one.
pub fn check_name(name: &str) -> Result<(), PropertyError> {
    if effective().any(|known| known == name) || SHOWN.contains(&name) {
        return Ok(());
    }
    if name == "props" {
        return Err(PropertyError::ours(
            name,
            "it would have no effect; the properties are wrapped in props twice",
        ));
    }
    let Some(meant) = meant_by(&simplified(name)) else {
        return Ok(());
    };

    let why = format!(
        "it would have no effect; did you mean {meant}? For a property of your own, use a name such as app_{name}"
    );
    Err(PropertyError::ours(name, why))
}

/// Fails if `fields`, the JSON object around `props`, has a property that belongs inside.
pub fn check_beside_props(fields: &Map<String, Value>) -> Result<(), PropertyError> {
    match fields.keys().find(|name| effective().any(|known| known == *name)) {
        Some(name) => Err(PropertyError::ours(
            name,
            "it would have no effect; move it into props",
        )),
        None => Ok(()),
    }
}

/// Removes case and separators.
fn simplified(name: &str) -> String {
    let letters = name.chars().filter(|letter| letter.is_alphanumeric());
    letters.flat_map(char::to_lowercase).collect()
}

fn meant_by(name: &str) -> Option<&'static str> {
    let name = PREFIXES
        .iter()
        .find_map(|prefix| name.strip_prefix(prefix))
        .unwrap_or(name);
    for (property, synonyms) in SYNONYMS {
        let suffixes = if property == "ttl" { &SUFFIXES[..] } else { &[""] };
        let mut rests = synonyms.iter().filter_map(|synonym| name.strip_prefix(synonym));
        if rests.any(|rest| suffixes.contains(&rest)) {
            return Some(property);
        }
    }

    effective()
        .filter(|known| is_misspelling(name, &simplified(known)))
        .min_by_key(|known| strsim::damerau_levenshtein(name, &simplified(known)))
}

fn is_misspelling(name: &str, known: &str) -> bool {
    match known.len() {
        // One edit turns these into any other short name.
        ..=2 => name == known || name.chars().rev().eq(known.chars()),
        3..=7 => strsim::damerau_levenshtein(name, known) <= 1,
        _ => strsim::damerau_levenshtein(name, known) <= 2,
    }
}

/// Returns a log message if `op` sets a property that has no effect.
pub fn warning(op: &AdminOp) -> Option<String> {
    let (owner, props) = match op {
        AdminOp::SetProps { bucket, props } => (format!("bucket {bucket}"), props),
        AdminOp::CreateType { name, props } | AdminOp::SetTypeProps { name, props } => {
            (format!("bucket type {}", name.escape_ascii()), props)
        }
        _ => return None,
    };
    Some(format!("{owner}: {}", describe_ignored_props(props)?))
}

/// Adds a header to `response` if any of `props` has no effect.
pub fn with_warning(mut response: Response, props: &Props) -> Response {
    if let Some(Ok(warning)) = describe_ignored_props(props).map(HeaderValue::try_from) {
        response.headers_mut().insert("x-cartwheel-warning", warning);
    }
    response
}

/// Names the properties that have no effect, if any.
pub fn describe_ignored_props(props: &Props) -> Option<String> {
    let mut ignored = Vec::new();
    for (name, _) in props.others.iter() {
        let name = String::from_utf8_lossy(name);
        if !SHOWN.contains(&name.as_ref()) {
            ignored.push(format!("{name:?}"));
        }
    }

    if ignored.is_empty() {
        return None;
    }
    Some(format!("stored, but ignored: {}", ignored.join(", ")))
}

fn effective<'a>() -> impl Iterator<Item = &'a str> {
    EFFECTIVE
        .into_iter()
        .chain(NUMBER_PROPS.iter().map(|spec| spec.name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_was_meant_to_have_an_effect_is_refused_with_a_way_on() {
        for (meant, names) in [
            (
                "ttl",
                "tll TTL ttl_ms default_ttl expiry_secs default_time_to_live expiration",
            ),
            ("allow_mult", "alow_mult allowMult allow-multi allow_multiple"),
            ("n_val", "nval n_vals N replicas"),
            ("datatype", "data_type datatpye"),
            ("last_write_wins", "last_writer_wins lww"),
            ("pw", "PW wp sloppy_quorum"),
            ("w", "W write_quorum"),
            ("precommit", "pre_commit"),
        ] {
            for name in names.split(' ') {
                let error = check_name(name).expect_err(name).to_string();
                assert!(error.contains(&format!("did you mean {meant}?")), "{error}");
                assert_eq!(check_name(&format!("app_{name}")), Ok(()));
            }
        }
    }

    #[test]
    fn the_names_of_riak_and_of_applications_are_accepted() {
        let names = "backend search search_index stat_tracked aae_tree_exclude ddl custom my x id url owner \
                     database cache_ttl key default type write_log";
        for name in names.split(' ').chain(effective()).chain(SHOWN) {
            assert_eq!(check_name(name), Ok(()));
        }
    }
}
