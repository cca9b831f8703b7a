//! What the result of an update inherits from the values that it replaces. Python's `_inherit.py` has the
//! same rules.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cartwheel_riak::pb::message::{RpbContent, RpbPair};

use crate::content::{BINARY, Content, Format};
use crate::error::Error;
use crate::object::Object;

/// Returns `new` with everything of the values in `old` that it does not set itself.
pub(super) fn inherit(mut new: Content, old: &Object) -> Result<Content, Error> {
    let siblings: Vec<&RpbContent> = old.values().map(|sibling| &sibling.message).collect();
    let own = &mut new.message;
    inherit_meta(own, &siblings)?;
    if new.format != Format::Stated {
        inherit_format(own, new.format, &siblings)?;
    }
    if !new.replaces_indexes {
        inherit_indexes(own, &siblings);
    }
    if own.links.is_empty() {
        let mut seen = BTreeSet::new();
        for link in siblings.iter().flat_map(|sibling| &sibling.links) {
            if seen.insert((&link.bucket, &link.key, &link.tag)) {
                own.links.push(link.clone());
            }
        }
    }

    // The new value stands for all siblings, so it must last as long as any of them. If one of them never
    // expires, `collect` yields `None`.
    let expiries: Option<Vec<u64>> = siblings.iter().map(|sibling| sibling.expires_at).collect();
    own.expires_at = own.expires_at.or(expiries.into_iter().flatten().max());
    Ok(new)
}

fn inherit_meta(own: &mut RpbContent, siblings: &[&RpbContent]) -> Result<(), Error> {
    let own_names: BTreeSet<Bytes> = own.usermeta.iter().map(|pair| pair.key.clone()).collect();
    let mut inherited = BTreeMap::new();
    for sibling in siblings {
        // A value can have several fields of one name.
        let mut fields: BTreeMap<&Bytes, Vec<&RpbPair>> = BTreeMap::new();
        for pair in sibling
            .usermeta
            .iter()
            .filter(|pair| !own_names.contains(&pair.key))
        {
            fields.entry(&pair.key).or_default().push(pair);
        }

        for (name, pairs) in fields {
            if *inherited.entry(name).or_insert_with(|| pairs.clone()) != pairs {
                let what = format!("the metadata field \"{}\"", name.escape_ascii());
                return Err(Error::SiblingsDisagree { what });
            }
        }
    }
    own.usermeta.extend(inherited.into_values().flatten().cloned());
    Ok(())
}

fn inherit_indexes(own: &mut RpbContent, siblings: &[&RpbContent]) {
    // Nodes store index names in lower case.
    let own_names: BTreeSet<Vec<u8>> = own
        .indexes
        .iter()
        .map(|pair| pair.key.to_ascii_lowercase())
        .collect();
    let mut seen = BTreeSet::new();
    for pair in siblings.iter().flat_map(|sibling| &sibling.indexes) {
        if !own_names.contains(&pair.key[..]) && seen.insert((&pair.key, &pair.value)) {
            own.indexes.push(pair.clone());
        }
    }
}

fn inherit_format(own: &mut RpbContent, format: Format, siblings: &[&RpbContent]) -> Result<(), Error> {
    let is_text = format == Format::Text;

    // Text shows that the function has understood the siblings of an unknown type.
    let mut types = distinct(siblings.iter().filter_map(|sibling| sibling.content_type.clone()));
    if is_text && types.len() > 1 {
        types.retain(|name| name != BINARY);
    }
    if let Some(content_type) = agreed("the content type", types)? {
        own.content_type = Some(content_type);
    }

    let mut charsets = Vec::from_iter(siblings.iter().filter_map(|sibling| sibling.charset.clone()));
    charsets.dedup_by(|one, other| one.eq_ignore_ascii_case(other));
    own.charset = agreed("the charset", charsets)?;
    if let Some(charset) = &own.charset
        && is_text
        && !is_same_in_charset(&own.value, charset)
    {
        return Err(unfit("charset", charset));
    }

    if own.content_encoding.is_none() {
        let encodings = siblings.iter().map(|sibling| {
            let encoding = sibling.content_encoding.clone();
            encoding.filter(|name| name != "identity")
        });
        own.content_encoding = agreed("the content encoding", encodings)?.flatten();
        if let Some(encoding) = &own.content_encoding
            && !may_be_encoded(&own.value, format, encoding)
        {
            return Err(unfit("content encoding", encoding));
        }
    }
    Ok(())
}

/// Returns whether `text`, which is UTF-8, has the same bytes in `charset`.
fn is_same_in_charset(text: &[u8], charset: &[u8]) -> bool {
    let mut name = charset.to_ascii_lowercase();
    name.retain(u8::is_ascii_alphanumeric);
    let is_wide = [&b"utf16"[..], b"utf32", b"ucs"]
        .iter()
        .any(|wide| name.starts_with(wide));
    name == b"utf8" || (text.is_ascii() && !is_wide)
}

/// Returns `false` if `value` is certainly not compressed as `encoding` says.
fn may_be_encoded(value: &[u8], format: Format, encoding: &[u8]) -> bool {
    match &encoding.to_ascii_lowercase()[..] {
        b"gzip" | b"x-gzip" => value.starts_with(b"\x1f\x8b"),
        b"zstd" => value.starts_with(b"\x28\xb5\x2f\xfd"),
        b"deflate" | b"br" | b"compress" => format != Format::Text && str::from_utf8(value).is_err(),
        _ => true,
    }
}

fn unfit(what: &str, name: &[u8]) -> Error {
    Error::InvalidUpdate(format!(
        "the result is not in the key's {what}, {}; encode it and return the bytes, or return a `Content` with \
         its own type",
        name.escape_ascii()
    ))
}

/// Returns the only one of `options`, if there is any.
fn agreed<T: PartialEq>(what: &str, options: impl IntoIterator<Item = T>) -> Result<Option<T>, Error> {
    let mut options = distinct(options);
    if options.len() > 1 {
        return Err(Error::SiblingsDisagree {
            what: what.to_owned(),
        });
    }
    Ok(options.pop())
}

fn distinct<T: PartialEq>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut distinct = Vec::new();
    for item in items {
        if !distinct.contains(&item) {
            distinct.push(item);
        }
    }
    distinct
}
