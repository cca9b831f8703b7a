//! The column `details`: all that a value has besides its bytes and its content type.

use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context, Result, anyhow, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use cartwheel_core::Key;
use cartwheel_core::datatype::{Hll, Kind, State};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Expiry, Value, Version};
use cartwheel_node::data::UserBytes;
use cartwheel_riak::content::{Content, Link, Pair};
use cartwheel_riak::{JsonSize, index_entry};
use serde::{Deserialize, Serialize};

/// More than the index entries that a value can have.
const ITEMS_MAX: u64 = 3_000_000;
/// The last time that RFC 3339 can state.
const END_OF_9999_US: u64 = 253_402_300_799_000_000;

type Pairs = Vec<(UserBytes, Option<UserBytes>)>;

#[derive(Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Details {
    #[serde(skip_serializing_if = "Option::is_none")]
    charset: Option<UserBytes>,
    #[serde(skip_serializing_if = "Option::is_none")]
    content_encoding: Option<UserBytes>,
    #[serde(skip_serializing_if = "Option::is_none")]
    expires: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    metadata: Pairs,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    indexes: Pairs,
    /// Each has a bucket, a key and a tag.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    links: Vec<[Option<UserBytes>; 3]>,
    /// The registers of a HyperLogLog, in base64.
    #[serde(skip_serializing_if = "Option::is_none")]
    registers: Option<String>,
}

fn stated(bytes: Option<&Bytes>) -> Option<UserBytes> {
    bytes.map(|bytes| bytes[..].into())
}

fn stored(bytes: Option<UserBytes>) -> Option<Bytes> {
    bytes.map(|bytes| bytes.0.into())
}

impl Details {
    pub fn of(version: &Version, content: &Content) -> Self {
        let pairs = |pairs: &[Pair]| {
            let pair = |pair: &Pair| (pair.key[..].into(), stated(pair.value.as_ref()));
            pairs.iter().map(pair).collect()
        };
        let link = |link: &Link| [&link.bucket, &link.key, &link.tag].map(|part| stated(part.as_ref()));
        let time = |time: WallTime| {
            let time = UNIX_EPOCH + Duration::from_micros(time.0.min(END_OF_9999_US));
            humantime::format_rfc3339_micros(time).to_string()
        };
        let registers = match &version.value {
            Value::DataType(value)
                if value.kind() == Kind::Hll
                    && let State::Hll(hll) = &*value.to_state() =>
            {
                Some(BASE64_STANDARD.encode(hll.registers()))
            }
            _ => None,
        };

        Self {
            charset: stated(content.charset.as_ref()),
            content_encoding: stated(content.content_encoding.as_ref()),
            expires: version.expiry.time().map(time),
            metadata: pairs(&content.usermeta),
            indexes: pairs(&content.indexes),
            links: content.links.iter().map(link).collect(),
            registers,
        }
    }

    pub fn parse(json: &str) -> Result<Self> {
        ensure!(
            JsonSize::of(json.as_bytes()).items <= ITEMS_MAX,
            "`details` has more than {ITEMS_MAX} JSON values"
        );
        serde_json::from_str(json).map_err(|error| anyhow!("`details` must be as in an export: {error}"))
    }

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns an empty text if there are none.
    pub fn to_json(&self) -> String {
        if self.is_empty() {
            return String::new();
        }
        // A spreadsheet that splits rows at semicolons could find a formula after one.
        let json = serde_json::to_string(self).expect("details serialize to JSON");
        json.replace(';', r"\u003b")
    }

    pub fn expiry(&self) -> Result<Expiry> {
        let Some(text) = &self.expires else {
            return Ok(Expiry::NEVER);
        };
        let time = humantime::parse_rfc3339(text)
            .ok()
            .and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        let time = time.context("`expires` must be a time such as 2026-11-28T14:00:00Z")?;
        Ok(Expiry(WallTime(time.as_micros().max(1) as u64)))
    }

    pub fn hll(&self) -> Result<Hll> {
        let registers = self.registers.as_ref().context(
            "a HyperLogLog cannot be rebuilt from its estimate; export it again, which adds its registers",
        )?;
        let registers = BASE64_STANDARD.decode(registers).ok();
        registers
            .and_then(Hll::from_registers)
            .context("`registers` must be as in an export")
    }

    /// Returns a content without a value and its type.
    pub fn into_content(self, key: &Key) -> Result<Content> {
        let entries = self.indexes.iter();
        let entries =
            entries.map(|(name, term)| (&name.0[..], term.as_ref().map_or(&[][..], |term| &term.0)));
        let pair = |(name, value): (UserBytes, _)| Pair {
            key: name.0.into(),
            value: stored(value),
        };
        let link = |parts: [Option<UserBytes>; 3]| {
            let [bucket, key, tag] = parts.map(stored);
            Link { bucket, key, tag }
        };

        Ok(Content {
            indexes: index_entry::normalize(key, entries)?,
            charset: stored(self.charset),
            content_encoding: stored(self.content_encoding),
            usermeta: self.metadata.into_iter().map(pair).collect(),
            links: self.links.into_iter().map(link).collect(),
            ..Content::default()
        })
    }
}
