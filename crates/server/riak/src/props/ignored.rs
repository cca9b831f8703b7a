//! Warnings about properties that have no effect. Riak accepts any property name, so a typo cannot be an
//! error.

use cartwheel_core::AdminOp;
use cartwheel_core::bucket::Props;
use http::HeaderValue;

use crate::http::Response;

/// The properties that have an effect.
const EFFECTIVE: [&str; 15] = [
    "allow_mult",
    "basic_quorum",
    "datatype",
    "dw",
    "hll_precision",
    "last_write_wins",
    "n_val",
    "node_confirms",
    "notfound_ok",
    "pr",
    "pw",
    "r",
    "ttl",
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

/// Names the properties that have no effect, if any, and what may have been meant.
pub fn describe_ignored_props(props: &Props) -> Option<String> {
    let mut ignored = Vec::new();
    for (name, _) in props.others.iter() {
        let name = String::from_utf8_lossy(name);
        if SHOWN.contains(&name.as_ref()) {
            continue;
        }
        ignored.push(match nearest(&name) {
            Some(nearest) => format!("{name:?} (did you mean {nearest}?)"),
            None => format!("{name:?}"),
        });
    }

    if ignored.is_empty() {
        return None;
    }
    Some(format!("stored, but ignored: {}", ignored.join(", ")))
}

/// Returns the effective property that `name` most resembles, if it is close enough to be a typo.
fn nearest(name: &str) -> Option<&'static str> {
    let name = name.to_lowercase();
    let similarity = |known: &str| strsim::normalized_damerau_levenshtein(&name, known);
    let nearest = EFFECTIVE
        .into_iter()
        .max_by(|a, b| similarity(a).total_cmp(&similarity(b)));
    nearest.filter(|nearest| similarity(nearest) >= 0.5)
}
