//! Resolution of bucket and key names given on the command line.
//!
//! Commands print names as `TYPE/BUCKET` and with escapes, but a name can itself contain slashes and
//! backslashes. A name is therefore taken literally, unless the cluster has nothing with that literal name
//! and does have something that prints that way.
//!
//! For example, `sets/carts` is the bucket `carts` of the type `sets` if that exists and no untyped bucket is
//! named `sets/carts`.

use std::ffi::OsString;
use std::fmt;
use std::os::unix::ffi::OsStringExt;
use std::sync::atomic::Ordering;

use anyhow::{Result, anyhow};
use cartwheel_cli::output::as_text;
use cartwheel_node::data::{PARTIAL_QUERY, Page, PageRequest, PropsLine, UserBytes};
use clap::builder::{OsStringValueParser, TypedValueParser};
use http::Method;
use serde_json::json;

use crate::common::advice::next_command;
use crate::common::client::Client;

#[derive(Clone, clap::Args)]
pub struct NameArgs {
    /// Bucket type, if not the default type.
    #[arg(long = "type", short = 't', value_name = "TYPE", value_parser = name())]
    pub bucket_type: Option<UserBytes>,
    /// How to interpret names. By default, `sets/carts` means the bucket `carts` of the type `sets` if that exists and
    /// no bucket has the literal name, and likewise for escapes.
    #[arg(long = "names", value_name = "HOW")]
    pub reading: Option<Reading>,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Reading {
    /// Take names byte for byte.
    Literal,
    /// Parse names as commands print them, with TYPE/BUCKET and escapes such as \n and \xff.
    Printed,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Bucket {
    pub bucket_type: UserBytes,
    pub name: UserBytes,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Presence {
    Present,
    Absent,
    NoType,
    /// Not in a listing that is partial.
    Unlisted,
    /// The user lacks permission to check.
    Hidden,
}

impl NameArgs {
    pub fn literal(&self, name: &UserBytes) -> Bucket {
        let bucket_type = self.bucket_type.clone().unwrap_or_else(UserBytes::default_type);
        Bucket {
            bucket_type,
            name: name.clone(),
        }
    }

    /// Returns the buckets that `name` could refer to. The first one that exists wins, with the first entry
    /// as the default.
    pub fn buckets(&self, name: &UserBytes) -> Vec<Bucket> {
        let literal = self.literal(name);
        let whole = Bucket {
            bucket_type: unescaped(&literal.bucket_type),
            name: unescaped(name),
        };
        let split = if self.bucket_type.is_none() {
            split_at_escaped_type(name).or_else(|| whole.split())
        } else {
            None
        };
        self.narrow([literal, whole].into_iter().chain(split).collect())
    }

    /// Like [`Self::buckets`], for any other kind of name.
    pub fn meanings(&self, name: &UserBytes) -> Vec<UserBytes> {
        self.narrow(vec![name.clone(), unescaped(name)])
    }

    /// Like [`Self::meanings`], for a key prefix. Even a fully printable prefix is unescaped, because it may
    /// have been copied from a key that was printed with escapes for the sake of a later byte.
    pub fn prefixes(&self, prefix: &UserBytes) -> Vec<UserBytes> {
        let printed = str::from_utf8(&prefix.0).ok().and_then(unescape).map(UserBytes);
        self.narrow([prefix.clone()].into_iter().chain(printed).collect())
    }

    /// Narrows `meanings`, which run from the literal one to the printed one, as `--names` asks.
    fn narrow<T: PartialEq>(&self, mut meanings: Vec<T>) -> Vec<T> {
        match self.reading {
            None => meanings.dedup(),
            Some(Reading::Literal) => meanings.truncate(1),
            Some(Reading::Printed) => return Vec::from_iter(meanings.pop()),
        }
        meanings
    }

    /// Resolves the name of a bucket that need not exist yet. It is split if it starts with one of the types in
    /// `props`, unless the literal bucket has keys.
    pub async fn bucket_among_types(
        &self,
        name: &UserBytes,
        props: &[PropsLine],
        has_keys: impl AsyncFn(&Bucket) -> Result<bool>,
    ) -> Result<Bucket> {
        let mut meanings = self.buckets(name);
        let has_known_type = |bucket: &Bucket| {
            bucket.is_typed() && props.iter().any(|line| line.bucket_type == bucket.bucket_type)
        };
        let index = match meanings.iter().position(has_known_type) {
            Some(index) if index > 0 && !has_keys(&meanings[0]).await? => index,
            _ => 0,
        };
        Ok(meanings.swap_remove(index))
    }

    /// Like [`Self::bucket_among_types`], for a cluster. A user who may not list keys gets the bucket of the type.
    pub async fn bucket_to_fill(
        &self,
        client: &Client,
        name: &UserBytes,
        props: &[PropsLine],
    ) -> Result<Bucket> {
        let has_keys = async |bucket: &Bucket| Ok(bucket.presence(client).await? == Presence::Present);
        self.bucket_among_types(name, props, has_keys).await
    }

    pub async fn find_bucket(&self, client: &Client, name: &UserBytes) -> Result<Bucket> {
        choose(self.buckets(name), async |bucket| bucket.presence(client).await).await
    }

    pub async fn find_type(&self, client: &Client) -> Result<Option<UserBytes>> {
        let Some(name) = &self.bucket_type else {
            return Ok(None);
        };
        let presence = async |name: &UserBytes| presence_of_type(client, name).await;
        choose(self.meanings(name), presence).await.map(Some)
    }
}

async fn presence_of_type(client: &Client, name: &UserBytes) -> Result<Presence> {
    match listed(client, "buckets", &PageRequest::first(name.clone(), None)).await? {
        // A type exists even if it has no buckets.
        Presence::Absent | Presence::Unlisted => Ok(Presence::Present),
        other => Ok(other),
    }
}

/// Chooses among the interpretations of a name, of which the first is the literal one. Fails if the cluster
/// cannot tell which of them exists.
pub async fn choose<T>(mut meanings: Vec<T>, presence: impl AsyncFn(&T) -> Result<Presence>) -> Result<T> {
    let index = index_of_intended(&meanings, presence).await.map_err(|why| {
        anyhow!(
            "a name can be read in two ways, and the lookup failed: {why}; choose with --names literal or \
             --names printed"
        )
    })?;
    Ok(meanings.swap_remove(index))
}

async fn index_of_intended<T>(
    meanings: &[T],
    presence: impl AsyncFn(&T) -> Result<Presence>,
) -> Result<usize> {
    // Check the literal name only if another interpretation exists. That usually saves a listing, because a
    // node rejects a query for an unknown bucket type without running one.
    for (index, printed) in meanings.iter().enumerate().skip(1) {
        if presence(printed).await? == Presence::Present {
            let is_free = matches!(
                presence(&meanings[0]).await?,
                Presence::Absent | Presence::Unlisted | Presence::NoType
            );
            return Ok(if is_free { index } else { 0 });
        }
    }
    Ok(0)
}

/// Checks whether a listing is non-empty. `what` is `keys` or `buckets`.
pub async fn listed(client: &Client, what: &str, request: &PageRequest) -> Result<Presence> {
    // One key is proof enough, whichever replica has it.
    let path = format!("/cartwheel/data/{what}?{PARTIAL_QUERY}");
    let body = json!(request).to_string();
    let response = client.send(Method::POST, &path, body.into()).await?;

    let page = match response.status().as_u16() {
        403 => return Ok(Presence::Hidden),
        404 => return Ok(Presence::NoType),
        _ => client.decode::<Page<Vec<UserBytes>>>(&response),
    };

    match page {
        Ok(page) if !page.found.is_empty() => Ok(Presence::Present),
        Ok(page) if !page.partial => Ok(Presence::Absent),
        // The command may now take the name for another bucket, so its result is in doubt.
        doubtful => {
            client.saw_partial_listing.store(true, Ordering::Relaxed);
            doubtful.map(|_| Presence::Unlisted)
        }
    }
}

impl Bucket {
    /// Splits the name at the first slash. Returns `None` for the default type or an empty name, which no
    /// command prints.
    fn split(&self) -> Option<Self> {
        let slash = self.name.0.iter().position(|byte| *byte == b'/')?;
        let split = Self {
            bucket_type: self.name.0[..slash].into(),
            name: self.name.0[slash + 1..].into(),
        };
        (slash > 0 && split.is_typed() && !split.name.0.is_empty()).then_some(split)
    }

    pub fn is_typed(&self) -> bool {
        self.bucket_type != UserBytes::default_type()
    }

    pub fn request(&self) -> PageRequest {
        PageRequest::first(self.bucket_type.clone(), Some(self.name.clone()))
    }

    /// Checks whether the bucket has keys or properties. Only administrators can list the latter.
    pub async fn presence(&self, client: &Client) -> Result<Presence> {
        let found = listed(client, "keys", &self.request()).await?;
        if found != Presence::Absent {
            return Ok(found);
        }

        let response = client
            .send(Method::GET, "/cartwheel/props", bytes::Bytes::new())
            .await?;
        if response.status() == 403 {
            return Ok(found);
        }

        let props: Vec<PropsLine> = client.decode(&response)?;
        let has_props = props
            .iter()
            .any(|line| line.bucket_type == self.bucket_type && line.bucket.as_ref() == Some(&self.name));
        Ok(if has_props { Presence::Present } else { found })
    }

    /// Describes the bucket unambiguously. Unlike the printed name, this distinguishes the type from a part
    /// of the name.
    pub fn in_words(&self) -> String {
        format!("bucket {} of type {}", self.name, self.bucket_type)
    }

    pub fn no_keys(&self) -> String {
        format!(
            "there is no bucket {self} with keys; `{}` lists the buckets of a --type",
            next_command("bucket list")
        )
    }
}

impl fmt::Display for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&bucket_name(&self.bucket_type, &self.name))
    }
}

/// Parses `TYPE/BUCKET` if the type has a slash of its own, which is printed as an escape.
fn split_at_escaped_type(printed: &UserBytes) -> Option<Bucket> {
    let (bucket_type, name) = str::from_utf8(&printed.0).ok()?.split_once('/')?;
    let bucket_type = UserBytes(unescape(bucket_type)?);
    bucket_type.0.contains(&b'/').then(|| Bucket {
        bucket_type,
        name: unescaped(&name.as_bytes().into()),
    })
}

/// Reverses the escaping in a printed name. A name that no command could have printed with escapes is
/// returned unchanged.
fn unescaped(name: &UserBytes) -> UserBytes {
    match str::from_utf8(&name.0).ok().and_then(unescape).map(UserBytes) {
        Some(raw) if is_escaped_as(&raw, name) => raw,
        _ => name.clone(),
    }
}

/// Returns whether `raw` needs escapes, and some command prints it as `printed`.
fn is_escaped_as(raw: &UserBytes, printed: &UserBytes) -> bool {
    if raw.0.contains(&b'/') && with_escaped_slashes(raw).as_bytes() == printed.0 {
        return true;
    }
    if raw.0.iter().all(|byte| matches!(byte, b' '..=b'~')) {
        return false;
    }

    let forms = [
        raw.to_string(),
        raw.0.escape_ascii().to_string(),
        as_text(&String::from_utf8_lossy(&raw.0)),
    ];
    forms.iter().any(|form| form.as_bytes() == printed.0)
}

/// Replaces backslash escapes by their bytes. Returns `None` if an escape is invalid.
fn unescape(mut text: &str) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    while let Some((plain, escape)) = text.split_once('\\') {
        bytes.extend(plain.bytes());
        let (kind, rest) = escape.split_at_checked(1)?;
        text = rest;

        match kind {
            "\\" | "'" | "\"" => bytes.extend(kind.bytes()),
            "t" => bytes.push(b'\t'),
            "n" => bytes.push(b'\n'),
            "r" => bytes.push(b'\r'),
            "x" => bytes.push(take_hex(&mut text, 2)? as u8),
            "u" => {
                let letter = char::from_u32(take_hex(&mut text, 4)?)?;
                bytes.extend(letter.to_string().bytes());
            }
            _ => return None,
        }
    }

    bytes.extend(text.bytes());
    Some(bytes)
}

fn take_hex(text: &mut &str, count: usize) -> Option<u32> {
    let (digits, rest) = text.split_at_checked(count)?;
    *text = rest;

    // `from_str_radix` would accept a sign.
    if digits.starts_with('+') {
        return None;
    }
    u32::from_str_radix(digits, 16).ok()
}

/// Returns a parser for bucket and key names, which can be arbitrary bytes.
pub fn name() -> impl TypedValueParser<Value = UserBytes> {
    OsStringValueParser::new().try_map(|name: OsString| match name.into_vec() {
        bytes if bytes.is_empty() => Err("a name must not be empty"),
        bytes => Ok(UserBytes(bytes)),
    })
}

fn with_escaped_slashes(bucket_type: &UserBytes) -> String {
    bucket_type.0.escape_ascii().to_string().replace('/', r"\x2f")
}

/// Formats a bucket name for display.
pub fn bucket_name(bucket_type: &UserBytes, bucket: &UserBytes) -> String {
    if *bucket_type == UserBytes::default_type() {
        bucket.to_string()
    } else if bucket_type.0.contains(&b'/') {
        format!("{}/{bucket}", with_escaped_slashes(bucket_type))
    } else {
        format!("{bucket_type}/{bucket}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slash_in_a_type_does_not_print_like_one_in_a_bucket() {
        let names = NameArgs {
            bucket_type: None,
            reading: Some(Reading::Printed),
        };
        for (bucket_type, name, printed) in [("a/b", "c", r"a\x2fb/c"), ("a", "b/c", "a/b/c")] {
            let bucket = Bucket {
                bucket_type: bucket_type.as_bytes().into(),
                name: name.as_bytes().into(),
            };
            assert_eq!(bucket.to_string(), printed);
            assert!(names.buckets(&printed.as_bytes().into()) == [bucket]);
        }
    }

    #[test]
    fn printed_names_round_trip() {
        for byte in 0..=u8::MAX {
            let name = UserBytes(["C:\\new ä\u{9b}\\".as_bytes(), &[byte], b"0"].concat());
            for printed in [name.to_string(), name.0.escape_ascii().to_string()] {
                assert_eq!(unescape(&printed).as_ref(), Some(&name.0), "{printed}");
            }
        }
        for (given, meant) in [
            (r"\u001b0", "\x1b0"),
            (r"a\\", r"a\\"),
            (r"\x41", r"\x41"),
            (r"\u{85}", r"\u{85}"),
        ] {
            assert_eq!(unescaped(&UserBytes(given.into())).0, meant.as_bytes());
        }
        for text in [r"a\", r"\ä", r"\d", r"\x1", r"\x+1", r"\ud800", r"\u{1"] {
            assert_eq!(unescape(text), None, "{text}");
        }
    }
}
