//! Formatting of values as Erlang terms, as `riak admin` prints properties.

use serde_json::Value;

/// Formats `value` as a term. Strings become atoms, and functions become pairs.
pub fn term(value: &Value) -> String {
    match value {
        Value::String(text) => atom(text),
        Value::Array(items) => list(items.iter().map(term)),
        Value::Object(fields) => match (fields.get("mod"), fields.get("fun")) {
            (Some(module), Some(function)) if fields.len() == 2 => {
                format!("{{{},{}}}", term(module), term(function))
            }
            _ => list(fields.iter().map(|(name, value)| property(name, value))),
        },
        plain => plain.to_string(),
    }
}

fn list(terms: impl Iterator<Item = String>) -> String {
    let terms: Vec<_> = terms.collect();
    format!("[{}]", terms.join(","))
}

/// Formats an entry of a property list, such as `{<<"open">>,true}`.
fn property(name: &str, value: &Value) -> String {
    format!("{{<<{name:?}>>,{}}}", term(value))
}

fn atom(text: &str) -> String {
    let is_plain = text.starts_with(|c: char| c.is_ascii_lowercase())
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '@'));
    if is_plain {
        text.to_owned()
    } else {
        let escaped = text.replace('\\', "\\\\").replace('\'', "\\'");
        format!("'{escaped}'")
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn properties_have_the_format_of_riaks_console() {
        let cases = [
            (json!(20), "20"),
            (json!(true), "true"),
            (json!("quorum"), "quorum"),
            (json!("riak@127.0.0.1"), "'riak@127.0.0.1'"),
            (json!([]), "[]"),
            (
                json!({ "mod": "riak_core_util", "fun": "chash_std_keyfun" }),
                "{riak_core_util,chash_std_keyfun}",
            ),
        ];
        for (value, expected) in cases {
            assert_eq!(term(&value), expected);
        }
    }
}
