use bytes::Bytes;
use cartwheel_core::version::{Siblings, Value, Version, VersionVector};
use cartwheel_core::{Provenance, Record};

use super::common::{EXPIRY, NODES};
use super::stamp::{join_dot_and_stamp, split_dot_and_stamp};
use crate::codec::{Fields, ITEMS, Inline, Layout, OrDefault, Result, Writer};
use crate::error::DecodeError;
use crate::limits::SIBLINGS_MAX;

pub const VERSION_DATA: u32 = 6;

choice!(Value, {
    6 data => Self::Data(data),
    7 {} => Self::Tombstone,
    8 value => Self::DataType(value),
});

impl Layout for Version {
    fn put_fields(&self, out: &mut Writer) {
        put_version(out, self, true);
    }

    fn read_fields(fields: &Fields) -> Result<Self> {
        read_fields! {
            fields, 1 dot, 2 past, 3 request, 5 written_at, 6 value as Inline, 9 expiry as EXPIRY, 10 removed as OrDefault
        }
        if VersionVector::contains(&past, dot) {
            return Err(DecodeError::OwnPast(dot));
        }
        Ok(Self {
            dot,
            past,
            request,
            written_at,
            value,
            expiry,
            removed,
        })
    }
}

/// Without `has_plain_value`, the caller must add that as [`VERSION_DATA`].
pub fn put_version(out: &mut Writer, version: &Version, has_plain_value: bool) {
    let Version {
        dot,
        past,
        request,
        written_at,
        value,
        expiry,
        removed,
    } = version;
    put_fields!(out, 1 dot, 2 past, 3 request, 5 written_at);
    if has_plain_value || plain_value(version).is_none() {
        value.put_fields(out);
    }
    put_fields!(out, 9 expiry as EXPIRY, 10 removed as OrDefault);
}

impl Layout for Siblings {
    fn put_fields(&self, out: &mut Writer) {
        for version in self.versions() {
            let bytes_min = plain_value(version).map_or(0, Bytes::len);
            out.nested_of_at_least(ITEMS, bytes_min, |out| version.put_fields(out));
        }
    }

    fn read_fields(fields: &Fields) -> Result<Self> {
        // Nearly all states have one version, and they are kept in memory.
        let mut versions = Vec::with_capacity(1);
        fields.repeated::<(), ()>(ITEMS, ("siblings", SIBLINGS_MAX), |version| {
            versions.push(Version::read_fields(version)?);
            Ok(())
        })?;
        Ok(Self::from_versions(versions))
    }
}

/// Returns the value of `version`, unless it is a tombstone or a data type.
pub fn plain_value(version: &Version) -> Option<&Bytes> {
    match &version.value {
        Value::Data(data) => Some(data),
        Value::Tombstone | Value::DataType(_) => None,
    }
}

/// Returns the size of the plain values, which is a lower bound for the size of the encoding.
pub fn plain_bytes(versions: &[Version]) -> usize {
    versions.iter().filter_map(plain_value).map(Bytes::len).sum()
}

/// Estimates the size of the encoding, not counting data types.
pub fn usual_bytes(versions: &[Version]) -> usize {
    const VERSION_BYTES: usize = 88;
    const DOT_BYTES: usize = 40;

    let metadata_bytes = |Version { past, .. }: &Version| {
        VERSION_BYTES + DOT_BYTES * past.entries().len() + size_of_val(past.receipts().as_slice())
    };
    plain_bytes(versions) + versions.iter().map(metadata_bytes).sum::<usize>()
}

impl Layout for Record {
    fn put_fields(&self, out: &mut Writer) {
        let bytes_min = plain_bytes(self.siblings.versions());
        out.nested_of_at_least(1, bytes_min, |out| self.siblings.put_fields(out));
        put_after_siblings(out, self);
    }

    fn read_fields(fields: &Fields) -> Result<Self> {
        read_fields!(fields, 1 siblings, 2 joined, 3 hints as NODES, 7 fence, 8 import_boot);
        let (mut last_dot, mut stamp) = split_dot_and_stamp(joined);
        if let Some(stamp) = &mut stamp {
            last_dot = fields.get(4)?;
            stamp.since = fields.get(5)?;
        }

        let mut hints: Vec<_> = hints;
        hints.sort_unstable();
        hints.dedup();
        Ok(Self {
            siblings,
            last_dot,
            stamp,
            hints,
            provenance: Option::map(fence, |fence| Provenance { fence, import_boot }),
        })
    }
}

pub fn put_after_siblings(out: &mut Writer, record: &Record) {
    // Earlier releases expect a tombstone's stamp in the field `last_dot`, encoded as a dot. The real last dot and the
    // stamp's time then have fields of their own.
    let mut stamp = record.stamp;
    let stamped_at = stamp.as_mut().and_then(|stamp| stamp.since.take());
    let hints = &record.hints;

    out.field(2, &join_dot_and_stamp(record.last_dot, stamp));
    put_fields!(out, 3 hints as NODES);
    out.field(4, &stamp.and(record.last_dot));
    out.field(5, &stamped_at);
    if let Some(Provenance { fence, import_boot }) = &record.provenance {
        out.number(7, *fence);
        out.field(8, import_boot);
    }
}
