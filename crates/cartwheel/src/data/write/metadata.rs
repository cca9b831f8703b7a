//! The metadata that a put would drop from the values that it replaces.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, bail};
use cartwheel_http::Version;
use http::HeaderMap;

use crate::data::object::header;

const INDEX: &str = "x-riak-index-";
const META: &str = "x-riak-meta-";

/// The content types that `put` gives by default, which say nothing that a user has chosen.
pub const TEXT: &str = "text/plain";
pub const BINARY: &str = "application/octet-stream";

/// The metadata of some values, except what the put sets itself.
#[derive(Default)]
pub struct Metadata {
    /// For each header, its values in the siblings.
    headers: BTreeMap<String, BTreeSet<String>>,
    /// The latest expiry, as a query parameter. `None` if a value has no expiry, or the put sets one.
    pub expires_at: Option<String>,
    /// Whether some of it cannot be written back.
    is_inexact: bool,
}

impl Metadata {
    /// Collects the headers of `values` whose names are not among those of `own`.
    pub fn of(values: &[&Version], own: &[(String, String)]) -> Self {
        let mut metadata = Self::default();
        for Version { headers, .. } in values {
            metadata.add(headers);
        }
        for (name, _) in own {
            metadata.headers.remove(&name.to_lowercase());
        }

        let expiries: Option<Vec<u64>> = values.iter().map(|value| expiry_us(&value.headers)).collect();
        metadata.expires_at = expiries.into_iter().flatten().max().map(|time| time.to_string());
        metadata
    }

    fn add(&mut self, headers: &HeaderMap) {
        for (name, value) in headers {
            let name = name.as_str();
            let text = String::from_utf8_lossy(value.as_bytes());
            let parts = match name {
                "x-cartwheel-omitted" | "x-cartwheel-altered" => {
                    self.is_inexact = true;
                    continue;
                }
                "content-type" if text == BINARY => continue,
                "content-encoding" if text == "identity" => continue,
                "content-type" | "content-encoding" => vec![&*text],
                "link" => text
                    .split(", ")
                    .filter(|link| link.contains("riaktag="))
                    .collect(),
                _ if name.starts_with(INDEX) || name.starts_with(META) => vec![&*text],
                _ => continue,
            };

            self.is_inexact |= str::from_utf8(value.as_bytes()).is_err();
            for part in parts {
                self.headers
                    .entry(name.to_owned())
                    .or_default()
                    .insert(part.to_owned());
            }
        }
    }

    /// Names each part, for a message.
    pub fn in_words(&self) -> Vec<String> {
        let mut words = Vec::new();
        for (name, values) in &self.headers {
            let is_plain_text =
                |value: &String| value.strip_suffix("; charset=utf-8").unwrap_or(value) == TEXT;
            if name != "content-type" || !values.iter().all(is_plain_text) {
                words.push(describe(name));
            }
        }
        if self.is_inexact {
            words.push("fields that HTTP cannot carry".to_owned());
        }
        if self.expires_at.is_some() {
            words.push("the expiry".to_owned());
        }
        words
    }

    /// Returns the headers that keep all of it in a put of `value`. Fails if there are none that do.
    pub fn to_headers(&self, value: &[u8]) -> Result<Vec<(String, String)>> {
        if self.is_inexact {
            bail!("it has fields that HTTP cannot carry");
        }

        let mut headers = Vec::new();
        for (name, values) in &self.headers {
            let is_list = name == "link" || name.starts_with(INDEX);
            if values.len() > 1 && !is_list {
                bail!("its siblings disagree on {}", describe(name));
            }
            let is_gzip = values.contains("gzip") && value.starts_with(b"\x1f\x8b");
            if name == "content-encoding" && !is_gzip {
                bail!("the new value may not have its content encoding");
            }
            headers.extend(values.iter().map(|value| (name.clone(), value.clone())));
        }
        Ok(headers)
    }
}

fn expiry_us(headers: &HeaderMap) -> Option<u64> {
    header(headers, "x-cartwheel-expires-at")?.parse().ok()
}

fn describe(header: &str) -> String {
    if let Some(name) = header.strip_prefix(INDEX) {
        format!("the index {name}")
    } else if let Some(name) = header.strip_prefix(META) {
        format!("the metadata field {name}")
    } else if header == "link" {
        "the links".to_owned()
    } else {
        format!("the {}", header.replace('-', " "))
    }
}
