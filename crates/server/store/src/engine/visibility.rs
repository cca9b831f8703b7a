//! The value of an index entry, which determines when listings return the entry.

use bytes::Bytes;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::Expiry;

use crate::database::{Filter, Layer};

/// The value of an entry that never expires, and is only visible in buckets that return all siblings.
const HIDDEN: &[u8] = &[1];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Visibility {
    /// The latest expiry among the versions that have the entry.
    pub of_any: Expiry,
    /// The expiry of the key's latest version, or `None` if that version does not have the entry.
    pub of_latest: Option<Expiry>,
}

impl Visibility {
    /// Returns the filter for the entries that any version has at `now`.
    pub fn any_version(now: WallTime) -> Filter {
        Filter {
            layer: Layer::Base,
            expiry: |value| Self::decode(value).of_any,
            now,
        }
    }

    /// Returns the filter for the entries that the latest version of their key has at `now`.
    pub fn latest_version(now: WallTime) -> Filter {
        let expiry = |value: &[u8]| Self::decode(value).of_latest.unwrap_or(Expiry(WallTime(0)));
        Filter {
            layer: Layer::Strict,
            expiry,
            now,
        }
    }

    /// Encodes the value. An entry without an expiry has the same bytes as in releases that predate expiry.
    pub fn encode(self) -> Bytes {
        match (self.of_any, self.of_latest) {
            (Expiry::NEVER, Some(Expiry::NEVER)) => Bytes::new(),
            (Expiry::NEVER, None) => Bytes::from_static(HIDDEN),
            (any, latest) => [any]
                .into_iter()
                .chain(latest)
                .flat_map(|expiry| expiry.0.0.to_be_bytes())
                .collect(),
        }
    }

    pub fn decode(value: &[u8]) -> Self {
        let mut times = value
            .as_chunks()
            .0
            .iter()
            .map(|time| Expiry(WallTime(u64::from_be_bytes(*time))));
        match times.next() {
            Some(of_any) => Self {
                of_any,
                of_latest: times.next(),
            },
            None => Self {
                of_any: Expiry::NEVER,
                of_latest: (value != HIDDEN).then_some(Expiry::NEVER),
            },
        }
    }
}
