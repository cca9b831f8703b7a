//! Finds the fields of a value that HTTP cannot carry as protocol buffers have stored them. A client that wrote
//! back what it had read would change or lose them.

use std::collections::BTreeSet;

use http::{HeaderName, HeaderValue};

use crate::content::{Content, Pair};

/// Returns the number of such fields.
pub(super) fn count(content: &Content) -> usize {
    let mut count = 0;
    for field in [&content.content_type, &content.charset, &content.content_encoding] {
        let is_exact = field
            .as_deref()
            .is_none_or(|text| str::from_utf8(text).is_ok() && is_exact_value(text));
        count += usize::from(!is_exact);
    }

    // Clients join the values of a repeated header.
    let mut names = BTreeSet::new();
    for pair in &content.usermeta {
        count += usize::from(!is_exact_header(pair) || !names.insert(&pair.key));
    }

    for pair in &content.indexes {
        let term = pair.value.as_deref().unwrap_or_default();
        let has_separator = term.windows(2).any(|bytes| matches!(bytes, b", " | b",\t"));
        count += usize::from(!is_exact_header(pair) || has_separator);
    }
    count
}

/// HTTP stores names in lower case.
fn is_exact_header(Pair { key, value }: &Pair) -> bool {
    HeaderName::from_lowercase(key).is_ok() && is_exact_value(value.as_deref().unwrap_or_default())
}

fn is_exact_value(value: &[u8]) -> bool {
    HeaderValue::from_bytes(value).is_ok() && value.trim_ascii() == value
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_fields_that_a_write_over_http_would_change_are_counted() {
        let count_of = |meta: &[(&str, &str)], term: &str| {
            let pair = |(name, value): &(&str, &str)| Pair::new(name.as_bytes(), value.as_bytes());
            count(&Content {
                usermeta: meta.iter().map(pair).collect(),
                indexes: vec![pair(&("city_bin", term))],
                ..Content::default()
            })
        };
        assert_eq!(count_of(&[("owner", "Ann, Bö"), ("empty", "")], "50.1,14.4"), 0);
        for field in [("Owner", "a"), ("a b", "a"), ("a", "a\nb"), ("a", " a")] {
            assert_eq!(count_of(&[field], "oslo"), 1, "{field:?}");
        }
        assert_eq!(count_of(&[("a", "1"), ("a", "2")], "Paris, Texas"), 2);
    }
}
