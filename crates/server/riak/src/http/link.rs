//! Parses and formats the `Link` header, which holds a value's links to other keys.

use std::fmt;

use crate::content::Link;

use super::refusal::Refusal;
use super::route::{percent_encoded, quote, unquote};

/// The form of the paths that a client uses. The links in the response have the same form.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PathForm {
    /// `/buckets/B/keys/K`.
    Buckets,
    /// `/riak/B/K`, the legacy form.
    Riak,
}

impl PathForm {
    /// Returns the path of a bucket without its name.
    fn prefix(self) -> &'static str {
        match self {
            Self::Buckets => "/buckets/",
            Self::Riak => "/riak/",
        }
    }

    /// Returns the path of a key. The names must be percent-encoded already.
    pub fn key(self, bucket: &str, key: &str) -> String {
        match self {
            Self::Buckets => format!("/buckets/{bucket}/keys/{key}"),
            Self::Riak => format!("/riak/{bucket}/{key}"),
        }
    }
}

/// One of the comma-separated items of a `Link` header.
enum Item {
    Key(Link),
    Bucket,
}

/// Parses a `Link` header, skipping the link to the bucket (`rel="up"`). Every response has one and clients
/// may send it back, but it does not belong to the value.
pub(super) fn parse(header: &str) -> Result<Vec<Link>, Refusal> {
    let mut links = Vec::new();
    for item in header.split(',').map(str::trim).filter(|item| !item.is_empty()) {
        match parse_item(item).ok_or(Refusal::Link)? {
            Item::Key(link) => links.push(link),
            Item::Bucket => {}
        }
    }
    Ok(links)
}

fn parse_item(item: &str) -> Option<Item> {
    let (target, parameter) = item.strip_prefix('<')?.split_once('>')?;
    let (name, value) = parameter.trim_start().strip_prefix(';')?.trim().split_once('=')?;
    let value = value.strip_prefix('"')?.strip_suffix('"')?;

    match (name, target_of(target)?) {
        ("riaktag", (bucket, Some(key))) => Some(Item::Key(Link {
            bucket: Some(unquote(bucket.as_bytes()).into()),
            key: Some(unquote(key.as_bytes()).into()),
            tag: Some(unquote(value.as_bytes()).into()),
        })),
        ("rel", (_, None)) => Some(Item::Bucket),
        _ => None,
    }
}

/// Parses the path `/buckets/B/keys/K` or the legacy `/riak/B/K`. Without a key, it is the path of a bucket.
fn target_of(path: &str) -> Option<(&str, Option<&str>)> {
    let segments: Vec<&str> = path.strip_prefix('/')?.split('/').collect();
    match segments.as_slice() {
        ["buckets" | "riak", bucket] => Some((bucket, None)),
        ["buckets", bucket, "keys", key] | ["riak", bucket, key] => Some((bucket, Some(key))),
        _ => None,
    }
}

pub(super) fn render(links: &[Link], bucket: &[u8], form: PathForm) -> impl fmt::Display {
    fmt::from_fn(move |f| {
        let quoted = |name: &Option<bytes::Bytes>| quote(name.as_deref().unwrap_or_default());
        for Link { bucket, key, tag } in links {
            write!(
                f,
                "<{}>; riaktag=\"{}\", ",
                form.key(&quoted(bucket), &quoted(key)),
                quoted(tag)
            )?;
        }
        write!(f, "<{}{}>; rel=\"up\"", form.prefix(), percent_encoded(bucket))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_are_unchanged_after_encoding_and_parsing() {
        let header = "</buckets/b%20c/keys/a%2Fb>; riaktag=\"next\", </buckets/p1>; rel=\"up\"";
        let links = parse(header).expect("well formed");
        assert_eq!(links.len(), 1);
        assert_eq!(render(&links, b"p1", PathForm::Buckets).to_string(), header);
        let old = "</riak/b%20c/a%2Fb>; riaktag=\"next\", </riak/p1>; rel=\"up\"";
        assert_eq!(render(&links, b"p1", PathForm::Riak).to_string(), old);
        assert_eq!(parse(old), Ok(links));
        assert_eq!(
            parse("</riak/b/k>; riaktag=\"t\"").map(|links| links.len()),
            Ok(1)
        );
    }

    #[test]
    fn malformed_links_are_refused() {
        for bad in [
            "bogus",
            "</buckets/b/keys/k>",
            "</buckets/b/keys/k>; riaktag=t",
            "<b/k>; riaktag=\"t\"",
        ] {
            assert_eq!(parse(bad), Err(Refusal::Link), "{bad}");
        }
    }
}
