use std::sync::Arc;

use cartwheel_core::time::WallTime;
use cartwheel_core::version::Expiry;
use cartwheel_core::{OldContent, Provenance, Record};

use super::stamp::{join_dot_and_stamp, split_dot_and_stamp};
use super::{Result, decode_nodes, encode_nodes, optional, required};
use crate::error::DecodeError;
use crate::proto;
use crate::siblings::required_siblings;

impl proto::Record {
    /// Returns all fields of `record` that follow its siblings.
    pub(crate) fn without_siblings(record: &Record) -> Self {
        // Earlier releases expect a tombstone's stamp in the field `last_dot`, encoded as a dot. If there is
        // a stamp, the real last dot therefore moves to `dot_beside_stamp`. The stamp's time is stored
        // separately, in `stamped_at`.
        let mut stamp = record.stamp;
        let stamped_at = match &mut stamp {
            Some(stamp) => stamp.since.take(),
            None => None,
        };

        Self {
            siblings: None,
            last_dot: join_dot_and_stamp(record.last_dot, stamp)
                .as_ref()
                .map(Into::into),
            hints: encode_nodes(&record.hints),
            dot_beside_stamp: stamp.and(record.last_dot).as_ref().map(Into::into),
            stamped_at: stamped_at.map(|time| time.0),
            old_content: record.old_content.as_deref().map(Into::into),
            fence: record.provenance.map(|provenance| provenance.fence),
            import_boot: record.provenance.map_or(0, |provenance| provenance.import_boot),
        }
    }
}

impl From<&OldContent> for proto::OldContent {
    fn from(old: &OldContent) -> Self {
        Self {
            first_boot: old.first_boot,
            dots: Some((&old.dots).into()),
            written_at: old.written_at.0,
        }
    }
}

impl TryFrom<proto::OldContent> for OldContent {
    type Error = DecodeError;
    fn try_from(old: proto::OldContent) -> Result<Self> {
        Ok(Self {
            first_boot: old.first_boot,
            dots: required("old_content.dots", old.dots)?,
            written_at: WallTime(old.written_at),
        })
    }
}

impl TryFrom<proto::Record> for Record {
    type Error = DecodeError;
    fn try_from(record: proto::Record) -> Result<Self> {
        let proto::Record {
            siblings,
            last_dot,
            hints,
            dot_beside_stamp,
            stamped_at,
            old_content,
            fence,
            import_boot,
        } = record;
        let siblings = required_siblings("record.siblings", siblings)?;

        // If `last_dot` holds a stamp, the dot itself is in `dot_beside_stamp`.
        let (mut last_dot, mut stamp) = split_dot_and_stamp(optional(last_dot)?);
        if let Some(stamp) = &mut stamp {
            stamp.since = stamped_at.map(WallTime);
            last_dot = optional(dot_beside_stamp)?;
        }

        let mut hints = decode_nodes(hints)?;
        hints.sort_unstable();
        hints.dedup();

        Ok(Self {
            siblings,
            last_dot,
            stamp,
            hints,
            old_content: optional(old_content)?.map(Arc::new),
            provenance: fence.map(|fence| Provenance { fence, import_boot }),
        })
    }
}

pub fn encode_expiry(expiry: Expiry) -> Option<u64> {
    expiry.time().map(|time| time.0)
}

pub fn decode_expiry(time: Option<u64>) -> Expiry {
    time.map_or(Expiry::NEVER, |time| Expiry(WallTime(time)))
}
