//! Describes requests, responses and values for a failure report.

use std::collections::BTreeSet;

use bytes::Bytes;
use cartwheel_core::datatype::MergedValue;
use cartwheel_core::id::RequestId;
use cartwheel_core::listing::{Entry, Query, Span};
use cartwheel_core::version::Value;
use cartwheel_core::{Answer, ClientOp, Quorum};
use cartwheel_riak::content::Content;
use cartwheel_riak::index::Kind;
use cartwheel_sim::application::AttemptFailure;
use cartwheel_sim::trace::data_type_in_words;

use super::excerpts::{LETTERS_MAX, bytes_beside, bytes_in_words};

const SIBLINGS_MAX: usize = 6;

/// Describes the options that override the bucket's defaults.
pub(super) fn options_in_words(op: &ClientOp) -> String {
    let mut words = Vec::new();
    let mut is_conditional = false;
    let (n, is_sloppy) = match op {
        ClientOp::Get(options) => {
            words.extend(quorum_in_words("r", Some(options.r)));
            words.extend(quorum_in_words("pr", options.pr));
            (options.n, options.sloppy)
        }
        ClientOp::Put { options, .. }
        | ClientOp::Update { options, .. }
        | ClientOp::Touch(options)
        | ClientOp::Merge { options, .. } => {
            words.extend(quorum_in_words("w", Some(options.w)));
            words.extend(quorum_in_words("pw", options.pw));
            is_conditional = options.condition.is_some();
            (options.n, options.sloppy)
        }
    };

    if let Some(n) = n {
        words.push(format!("n_val={n}"));
    }
    if !is_sloppy {
        words.push("sloppy_quorum=false".into());
    }
    if let ClientOp::Put { options, .. } | ClientOp::Update { options, .. } = op
        && let Some(ttl) = options.ttl
    {
        words.push(format!("ttl={ttl}"));
    }
    if is_conditional {
        words.push("on a condition".into());
    }

    if words.is_empty() {
        String::new()
    } else {
        format!(" ({})", words.join(", "))
    }
}

fn quorum_in_words(name: &str, quorum: Option<Quorum>) -> Option<String> {
    match quorum? {
        Quorum::Default => None,
        Quorum::Count(count) => Some(format!("{name}={count}")),
        word => Some(format!("{name}={word:?}").to_lowercase()),
    }
}

/// Returns the number of values that a client sees.
pub fn shown_values(answer: &Answer) -> usize {
    let shown = answer.clone().shown_to_client(RequestId(0));
    shown
        .siblings
        .versions()
        .iter()
        .filter(|version| version.value != Value::Tombstone)
        .count()
}

pub fn answer_in_words(answer: &Answer) -> String {
    if let Some(value) = MergedValue::of_any(&answer.siblings) {
        return data_type_in_words(&value);
    }

    let shown = answer.clone().shown_to_client(RequestId(0));
    let versions = shown.siblings.versions();
    let values = Vec::from_iter(
        values_in(&shown)
            .take(SIBLINGS_MAX)
            .map(|value| value_beside(value, values_in(&shown))),
    );
    match versions.len() {
        _ if !shown.siblings.is_found() => "not found".into(),
        1 => values.concat(),
        count @ ..=SIBLINGS_MAX => format!("{count} siblings, {}", values.join(" and ")),
        count => format!("{count} siblings, such as {}", values.join(" and ")),
    }
}

pub(super) fn failure_in_words(failure: &AttemptFailure) -> String {
    match failure {
        AttemptFailure::Error(error) => error.to_string(),
        AttemptFailure::Unreachable => "the node is down".into(),
        AttemptFailure::Disconnected => "the connection broke".into(),
    }
}

pub(super) fn query_in_words(query: &Query) -> String {
    match query {
        Query::Buckets { .. } => "the buckets".into(),
        Query::Keys { bucket, span } => format!(
            "the keys of {}{}",
            bytes_in_words(&bucket.name),
            span_in_words(b"", span)
        ),
        Query::Index { bucket, field, span } => {
            let range = span_in_words(field, span);
            format!(
                "{} of {}{range}",
                bytes_in_words(field),
                bytes_in_words(&bucket.name)
            )
        }
    }
}

fn span_in_words(field: &[u8], span: &Span) -> String {
    let from = term_in_words(field, &span.from);
    match &span.to {
        None if span.from.is_empty() => String::new(),
        None => format!(" from {from}"),
        Some(to) if *to == span.from => format!(" for {from}"),
        Some(to) => format!(" from {from} to {}", term_in_words(field, to)),
    }
}

pub fn term_in_words(field: &[u8], term: &Bytes) -> String {
    let term = Kind::of(field).unwrap_or(Kind::Bin).decode(term);
    match std::str::from_utf8(&term) {
        Ok("") => "``".into(),
        Ok(_) => format!("`{}`", bytes_in_words(&term)),
        Err(_) => format!("`{}`", term[..term.len().min(LETTERS_MAX)].escape_ascii()),
    }
}

pub fn entries_in_words(entries: &[Entry]) -> String {
    entries_beside(entries, entries)
}

/// Describes `entries` so that a reader can tell them from `others`.
pub fn entries_beside(entries: &[Entry], others: &[Entry]) -> String {
    if entries.is_empty() {
        return "nothing".into();
    }
    let [own, others] = [entries, others]
        .map(|entries| Vec::from_iter(entries.iter().map(|entry| &entry.key[..])).join(&b", "[..]));
    bytes_beside(&own, &[others])
}

pub fn values_in(answer: &Answer) -> impl DoubleEndedIterator<Item = &Value> {
    answer.siblings.versions().iter().map(|version| &version.value)
}

/// Describes `value` so that a reader can tell it from the first few of `others`.
pub fn value_beside<'a>(value: &Value, others: impl IntoIterator<Item = &'a Value>) -> String {
    let body = |data: &Bytes| Content::from_data(data).map_or_else(|_| data.clone(), |content| content.value);
    match value {
        Value::Data(data) => {
            let others = others
                .into_iter()
                .take(SIBLINGS_MAX)
                .filter_map(|other| match other {
                    Value::Data(data) => Some(body(data)),
                    _ => None,
                });
            bytes_beside(&body(data), &Vec::from_iter(others))
        }
        Value::Tombstone => "a delete".into(),
        Value::DataType(value) => data_type_in_words(value),
    }
}

/// Escapes control characters, so that user values can neither break lines nor control the terminal.
pub fn one_line(text: &str) -> String {
    text.chars()
        .map(|letter| {
            if letter.is_control() {
                letter.escape_debug().to_string()
            } else {
                letter.into()
            }
        })
        .collect()
}

/// Splits a text into its alphanumeric tokens, so that texts can be compared without knowing their format.
pub fn tokens(text: &str) -> BTreeSet<String> {
    text.split(|letter: char| !letter.is_alphanumeric())
        .filter(|token| !token.is_empty())
        .map(String::from)
        .collect()
}

pub fn value_tokens(value: &Value) -> BTreeSet<String> {
    match value {
        Value::Data(data) if let Ok(content) = Content::from_data(data) => {
            tokens(&String::from_utf8_lossy(&content.value))
        }
        _ => BTreeSet::new(),
    }
}
