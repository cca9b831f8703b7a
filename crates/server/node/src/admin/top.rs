//! The largest buckets and keys, and the hottest keys: what `GET /top` takes and returns.

pub(crate) mod tally;

use std::collections::BTreeMap;

use cartwheel_core::Key;
use serde::{Deserialize, Serialize};

use crate::admin::data::UserBytes;
use crate::admin::error::AdminError;

pub const SECONDS_DEFAULT: u32 = 3;
pub const SECONDS_MAX: u32 = 300;
pub const ROWS_DEFAULT: u32 = 10;
pub const ROWS_MAX: u32 = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TopRequest {
    pub seconds: u32,
    pub rows: u32,
}

impl TopRequest {
    pub fn parse(query: Option<&str>) -> Result<Self, AdminError> {
        let mut request = Self {
            seconds: SECONDS_DEFAULT,
            rows: ROWS_DEFAULT,
        };
        for pair in query.unwrap_or_default().split_terminator('&') {
            let parsed = pair.split_once('=').map(|(name, value)| (name, value.parse()));
            match parsed {
                Some(("seconds", Ok(seconds @ 1..=SECONDS_MAX))) => request.seconds = seconds,
                Some(("rows", Ok(rows @ 1..=ROWS_MAX))) => request.rows = rows,
                _ => {
                    return Err(AdminError::invalid(format!(
                        "the parameters are `seconds`, from 1 to {SECONDS_MAX}, and `rows`, from 1 to {ROWS_MAX}"
                    )));
                }
            }
        }
        Ok(request)
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TopReport {
    pub sizes: Sizes,
    pub traffic: Traffic,
    /// The members whose disks and requests are not included, with the reasons.
    pub missing: BTreeMap<String, String>,
}

/// The sizes of the values on one replica of each key, with all siblings.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Sizes {
    /// Whether a part of the ring was not read. `buckets` then has estimates, and `keys` only keys that were
    /// read.
    pub is_sample: bool,
    /// The part of the ring that was read, from 0 to 1.
    pub share: f64,
    pub keys_read: u64,
    pub damaged_records: u64,
    pub partitions: u32,
    /// The partitions that were not assigned to their first home, which alone has keys with an `n_val` of 1.
    pub partitions_without_first_home: u32,
    /// The partitions that were assigned to a home that is known to lack writes, for want of another.
    pub partitions_behind: u32,
    /// The most bytes that a bucket's size may lack, because there were too many buckets to count them all.
    pub undercount_max: u64,
    pub buckets: Vec<LargeBucket>,
    pub keys: Vec<LargeKey>,
}

/// The reads and writes of single keys that the members received during the request.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Traffic {
    pub seconds: u32,
    pub members: Vec<String>,
    pub requests: u64,
    /// The most requests that a key's count may lack, because there were too many keys to count them all.
    pub undercount_max: u64,
    pub keys: Vec<HotKey>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LargeBucket {
    #[serde(flatten)]
    pub name: Name,
    pub bytes: u64,
    pub keys: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LargeKey {
    #[serde(flatten)]
    pub name: Name,
    pub bytes: u64,
    pub has_siblings: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct HotKey {
    #[serde(flatten)]
    pub name: Name,
    pub reads: u64,
    pub writes: u64,
}

/// The name of a key, or of a bucket.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Name {
    #[serde(rename = "type")]
    pub bucket_type: UserBytes,
    pub bucket: UserBytes,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<UserBytes>,
}

impl Name {
    pub(crate) fn of_bucket(key: &Key) -> Self {
        Self {
            bucket_type: key.bucket_type().into(),
            bucket: key.bucket().into(),
            key: None,
        }
    }

    pub(crate) fn of_key(key: &Key) -> Self {
        Self {
            key: Some(key.key().into()),
            ..Self::of_bucket(key)
        }
    }
}
