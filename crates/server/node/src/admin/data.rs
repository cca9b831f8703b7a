//! The requests and responses under `/cartwheel/data/`, and the lines of an export file. This module has no
//! side effects.

mod props;
pub(crate) mod replace;

use std::fmt::{self, Write};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use cartwheel_core::bucket::Bucket;
use cartwheel_core::version::{Siblings, Value};
use cartwheel_core::{Key, Record};
use cartwheel_riak::content::{Content, ContentError};
use cartwheel_riak::index::find_too_long;
use cartwheel_wire::limits::{KEY_BYTES_MAX, MESSAGE_BYTES_MAX};
use cartwheel_wire::{DecodeError, EncodeError, decode_record, encode_record, key_fits};
use serde::{Deserialize, Serialize};
use serde_json::Map;

pub use self::props::own_props;
pub use self::replace::{ReplaceOutcome, ReplaceRequest, Window, shown};
pub use crate::config::VALUE_BYTES_MAX;

/// The maximum number of keys per page and per import request.
pub const KEYS_PER_REQUEST_MAX: usize = 512;
/// Large enough for the largest record in base64.
pub const LINE_BYTES_MAX: usize = MESSAGE_BYTES_MAX / 3 * 4;
/// The limit for a row of plain data: [`VALUE_BYTES_MAX`] in base64, with the other columns.
pub const ROW_BYTES_MAX: usize = 85 << 20;

/// The query with which a request for a page accepts a [partial](Page::partial) one.
pub const PARTIAL_QUERY: &str = "pr=1";

/// Bytes supplied by a client. Serialized to JSON as a string if they are UTF-8, and as `{"base64": "..."}`
/// otherwise.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "JsonBytes", into = "JsonBytes")]
pub struct UserBytes(pub Vec<u8>);

#[derive(Serialize, Deserialize)]
#[serde(untagged, expecting = "a name must be a string, or {\"base64\": \"...\"}")]
enum JsonBytes {
    Text(String),
    Binary { base64: String },
}

impl From<UserBytes> for JsonBytes {
    fn from(UserBytes(bytes): UserBytes) -> Self {
        match String::from_utf8(bytes) {
            Ok(text) => Self::Text(text),
            Err(error) => Self::Binary {
                base64: BASE64_STANDARD.encode(error.as_bytes()),
            },
        }
    }
}

impl TryFrom<JsonBytes> for UserBytes {
    type Error = base64::DecodeError;

    fn try_from(json: JsonBytes) -> Result<Self, Self::Error> {
        match json {
            JsonBytes::Text(text) => Ok(Self(text.into_bytes())),
            JsonBytes::Binary { base64 } => BASE64_STANDARD.decode(base64).map(Self),
        }
    }
}

impl From<&[u8]> for UserBytes {
    fn from(bytes: &[u8]) -> Self {
        Self(bytes.to_vec())
    }
}

impl UserBytes {
    pub fn default_type() -> Self {
        Key::DEFAULT_TYPE.into()
    }
}

/// Escapes control characters and invalid UTF-8, so that the text cannot control a terminal. `{:#}` keeps
/// line feeds and tabs. Without `#`, backslashes are doubled in any text that needs escapes, so that it can
/// be parsed back.
impl fmt::Display for UserBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Ok(text) = str::from_utf8(&self.0)
            && !text.contains(char::is_control)
        {
            return f.write_str(text);
        }

        for chunk in self.0.utf8_chunks() {
            for letter in chunk.valid().chars() {
                if letter == '\\' && !f.alternate() {
                    f.write_str(r"\\")?;
                } else if !letter.is_control() || (f.alternate() && matches!(letter, '\n' | '\t')) {
                    f.write_char(letter)?;
                } else {
                    write!(f, "{}", letter.encode_utf8(&mut [0; 4]).as_bytes().escape_ascii())?;
                }
            }
            write!(f, "{}", chunk.invalid().escape_ascii())?;
        }
        Ok(())
    }
}

/// Selects a page of the keys of a bucket, or of the buckets of a type.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PageRequest {
    #[serde(rename = "type", default = "UserBytes::default_type")]
    pub bucket_type: UserBytes,
    pub bucket: Option<UserBytes>,
    /// Restricts the page to keys with this prefix.
    pub prefix: Option<UserBytes>,
    /// The previous page's `next`.
    pub after: Option<UserBytes>,
}

impl PageRequest {
    pub fn first(bucket_type: UserBytes, bucket: Option<UserBytes>) -> Self {
        Self {
            bucket_type,
            bucket,
            prefix: None,
            after: None,
        }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Page<T> {
    pub found: T,
    /// `None` on the last page.
    pub next: Option<UserBytes>,
    /// Whether the names were listed without a majority of some partition's homes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub partial: bool,
    /// Whether the cluster has lost data, and no operator has accepted that.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub data_lost: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketSize {
    pub keys: u64,
    /// The keys for which a client gets more than one version.
    pub keys_with_siblings: u64,
    /// The total size of the values, excluding metadata and replication.
    pub bytes: u64,
}

impl std::ops::AddAssign for BucketSize {
    fn add_assign(&mut self, other: Self) {
        self.keys += other.keys;
        self.keys_with_siblings += other.keys_with_siblings;
        self.bytes += other.bytes;
    }
}

/// The properties that were set for a bucket type, or for one of its buckets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PropsLine {
    #[serde(rename = "type")]
    pub bucket_type: UserBytes,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bucket: Option<UserBytes>,
    /// Only set for a bucket type.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub active: Option<bool>,
    pub props: Map<String, serde_json::Value>,
}

/// A key with its full state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KeyLine {
    #[serde(rename = "type")]
    pub bucket_type: UserBytes,
    pub bucket: UserBytes,
    pub key: UserBytes,
    /// The versions in the store's encoding, in base64, so that no field is lost.
    pub versions: String,
    /// The checksum of the encoded versions. Replicas compare only dots, so they would never detect a
    /// different value under the same dot.
    pub crc32c: u32,
}

/// Why a key cannot be exported or imported.
#[derive(Debug, thiserror::Error)]
pub enum KeyLineError {
    #[error("{key}: {error}")]
    Encode { key: Key, error: EncodeError },
    #[error("bucket and key must not be empty, and are limited to {KEY_BYTES_MAX} bytes")]
    InvalidKey,
    #[error("the versions of {key} are not valid base64: {error}")]
    Base64 { key: Key, error: base64::DecodeError },
    #[error("the versions of {key} do not match their checksum")]
    Checksum { key: Key },
    #[error("the versions of {key} cannot be decoded: {error}")]
    Record { key: Key, error: DecodeError },
    #[error("the versions of {key} cannot be decoded: {error}")]
    Content { key: Key, error: ContentError },
    #[error("the versions of {key} have fields that this release would lose; upgrade it")]
    UnknownFields { key: Key },
    #[error("{key} has no value")]
    NoValue { key: Key },
    #[error("an index entry of {key} is too long")]
    IndexTooLong { key: Key },
}

impl KeyLine {
    pub fn encode(key: &Key, siblings: Siblings) -> Result<Self, KeyLineError> {
        let record = Record {
            siblings,
            ..Record::default()
        };
        let bytes = encode_record(&record).map_err(|error| KeyLineError::Encode {
            key: key.clone(),
            error,
        })?;

        Ok(Self {
            bucket_type: key.bucket_type().into(),
            bucket: key.bucket().into(),
            key: key.key().into(),
            versions: BASE64_STANDARD.encode(&bytes),
            crc32c: crc32c::crc32c(&bytes),
        })
    }

    /// Decodes the line, rejecting anything that no client could have written.
    pub fn decode(&self) -> Result<(Key, Siblings), KeyLineError> {
        let key = Key::typed(&self.bucket_type.0, &self.bucket.0, &self.key.0);
        if key.bucket().is_empty() || key.key().is_empty() || !key_fits(&key) {
            return Err(KeyLineError::InvalidKey);
        }

        let bytes = BASE64_STANDARD.decode(&self.versions);
        let bytes = bytes.map_err(|error| KeyLineError::Base64 {
            key: key.clone(),
            error,
        })?;
        if crc32c::crc32c(&bytes) != self.crc32c {
            return Err(KeyLineError::Checksum { key });
        }

        let length = bytes.len();
        let record = decode_record(bytes.into()).map_err(|error| KeyLineError::Record {
            key: key.clone(),
            error,
        })?;
        // The decoder skips unknown fields, so a record that had any is shorter when it is encoded again.
        if encode_record(&record).is_ok_and(|known| known.len() < length) {
            return Err(KeyLineError::UnknownFields { key });
        }

        if !record.siblings.is_found() {
            return Err(KeyLineError::NoValue { key });
        }
        for version in record.siblings.versions() {
            let Value::Data(data) = &version.value else {
                continue;
            };
            let content = Content::from_data(data).map_err(|error| KeyLineError::Content {
                key: key.clone(),
                error,
            })?;
            if find_too_long(&content, &key).is_some() {
                return Err(KeyLineError::IndexTooLong { key });
            }
        }

        Ok((key, record.siblings))
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ImportRequest {
    pub lines: Vec<KeyLine>,
    /// Whether to restore keys that were deleted after the export.
    #[serde(default)]
    pub undelete: bool,
    /// Ignored. The command of 0.2.0 sends it.
    #[serde(default, skip_serializing)]
    pub repeats_keys: bool,
}

/// The result of importing one key. The response lists outcomes in order, and stops at the first `Refused`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ImportOutcome {
    Imported,
    /// The cluster already had these versions.
    Unchanged,
    /// Later writes superseded these versions, and are kept.
    Outdated,
    /// The key was deleted later, and stays deleted.
    Deleted,
    Undeleted,
    /// Only returned if the request has the query `expired=true`. Other callers may not understand it, and
    /// get `Deleted` instead.
    Expired,
    Refused(String),
}

pub(crate) fn bucket_of(request: &PageRequest) -> Option<Bucket> {
    Some(Bucket {
        bucket_type: request.bucket_type.0.clone(),
        name: request.bucket.clone()?.0,
    })
}
