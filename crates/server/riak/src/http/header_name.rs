//! The capitalization of header names. HTTP ignores it, but some Riak clients do not: the PHP and Erlang
//! clients only find the context in `X-Riak-Vclock`, not in `x-riak-vclock`.

use super::fields::{INDEX_PREFIX, META_PREFIX};

/// Spells the name of a response header like Riak: `X-Riak-Vclock`, `ETag`, but `x-riak-index-age_int`.
/// `name` is in lower case.
///
/// Riak returns the name of a metadata field as its writer spelled it. Cartwheel stores it in lower case:
/// `X-Riak-Meta-color`.
pub fn spell_header_name(name: &str) -> String {
    if let Some(field) = name.strip_prefix(META_PREFIX) {
        return format!("X-Riak-Meta-{field}");
    }
    match name {
        "etag" => "ETag".to_owned(),
        "www-authenticate" => "WWW-Authenticate".to_owned(),
        _ if name.starts_with(INDEX_PREFIX) => name.to_owned(),
        _ => title_case(name),
    }
}

fn title_case(name: &str) -> String {
    let mut spelled = String::with_capacity(name.len());
    let mut starts_word = true;
    for letter in name.chars() {
        spelled.push(if starts_word {
            letter.to_ascii_uppercase()
        } else {
            letter
        });
        starts_word = letter == '-';
    }
    spelled
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_spelled_like_riaks() {
        for name in [
            "X-Riak-Vclock",
            "ETag",
            "Content-Type",
            "WWW-Authenticate",
            "x-riak-index-a-b_int",
            "X-Riak-Meta-foo-bar",
        ] {
            assert_eq!(spell_header_name(&name.to_ascii_lowercase()), name);
        }
    }
}
