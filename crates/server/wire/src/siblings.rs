//! The encoding of a key's state: the messages `VersionList` and `Version` of record.proto.

use std::sync::Arc;

use bytes::Bytes;
use cartwheel_core::id::RequestId;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Siblings, Value, Version, VersionVector};
use prost::encoding::{message, uint64};

use crate::convert::datatype::encode_removed;
use crate::convert::record::{decode_expiry, encode_expiry};
use crate::convert::{choice, from_halves, optional, present, required, to_halves};
use crate::error::{DecodeError, check_limit};
use crate::fields::{Buffer, Fields, put_fixed, put_nested, put_slice, put_uint};
use crate::limits::SIBLINGS_MAX;
use crate::proto::{self, tags};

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

/// Encodes a state for a generated message, which has a field of bytes in its place.
pub fn encode_siblings(siblings: &Siblings) -> Bytes {
    let mut bytes = Vec::with_capacity(usual_bytes(siblings.versions()));
    put_items(&mut bytes, siblings.versions());
    bytes.into()
}

/// Appends a field with a list of versions.
pub fn put_versions(out: &mut impl Buffer, tag: u32, versions: &[Version]) {
    put_nested(out, tag, plain_bytes(versions), |out| put_items(out, versions));
}

fn put_items(out: &mut impl Buffer, versions: &[Version]) {
    for version in versions {
        let data = plain_value(version);
        put_nested(out, tags::LIST_ITEMS, data.map_or(0, Bytes::len), |out| {
            put_version(out, version, data);
        });
    }
}

/// Appends the fields of `version`, with `data` as its plain value. If that is omitted, the caller must add it.
pub fn put_version(out: &mut impl Buffer, version: &Version, data: Option<&Bytes>) {
    let Version {
        dot,
        past,
        request,
        written_at,
        value,
        expiry,
        removed,
    } = version;

    let (request_high, request_low) = to_halves(request.0);
    message::encode(tags::VERSION_DOT, &proto::Dot::from(dot), out);
    message::encode(tags::VERSION_PAST, &proto::VersionVector::from(past), out);
    put_fixed(out, tags::VERSION_REQUEST_HIGH, request_high);
    put_fixed(out, tags::VERSION_REQUEST_LOW, request_low);
    put_uint(out, tags::VERSION_WRITTEN_AT, written_at.0);

    match (value, data) {
        (Value::Data(_), Some(data)) => put_slice(out, tags::VERSION_DATA, data),
        (Value::Data(_), None) => {}
        (Value::Tombstone, _) => put_slice(out, tags::VERSION_TOMBSTONE, &[]),
        (Value::DataType(value), _) => {
            message::encode(
                tags::VERSION_DATA_TYPE,
                &proto::DataType::from(value.as_ref()),
                out,
            );
        }
    }

    if let Some(expiry) = encode_expiry(*expiry) {
        uint64::encode(tags::VERSION_EXPIRY, &expiry, out);
    }
    if let Some(removed) = encode_removed(removed) {
        message::encode(tags::VERSION_REMOVED, &removed, out);
    }
}

/// Decodes the output of [`encode_siblings`]. Its values are slices of `bytes`.
pub fn decode_siblings(bytes: &Bytes) -> Result<Siblings, DecodeError> {
    read_siblings(Fields::of(bytes))
}

/// Like [`decode_siblings`], for a field that every version of the format writes.
pub fn required_siblings(field: &'static str, bytes: Option<Bytes>) -> Result<Siblings, DecodeError> {
    decode_siblings(&present(field, bytes)?)
}

pub fn read_siblings(mut fields: Fields) -> Result<Siblings, DecodeError> {
    let mut versions = Vec::with_capacity(1);
    while let Some(tag) = fields.next_tag()? {
        if tag == tags::LIST_ITEMS {
            check_limit("siblings", versions.len() + 1, SIBLINGS_MAX)?;
            versions.push(read_version(fields.nested()?)?);
        } else {
            fields.skip(tag)?;
        }
    }
    Ok(Siblings::from_versions(versions))
}

fn read_version(mut fields: Fields) -> Result<Version, DecodeError> {
    let mut dot: Option<proto::Dot> = None;
    let mut past: Option<proto::VersionVector> = None;
    let mut request_high = 0;
    let mut request_low = 0;
    let mut written_at = 0;
    let mut value = None;
    let mut expiry = None;
    let mut removed: Option<proto::RemovedCounts> = None;
    while let Some(tag) = fields.next_tag()? {
        match tag {
            tags::VERSION_DOT => dot = Some(fields.message()?),
            tags::VERSION_PAST => past = Some(fields.message()?),
            tags::VERSION_REQUEST_HIGH => request_high = fields.fixed()?,
            tags::VERSION_REQUEST_LOW => request_low = fields.fixed()?,
            tags::VERSION_WRITTEN_AT => written_at = fields.uint()?,
            tags::VERSION_DATA => value = Some(Value::Data(fields.bytes()?)),
            tags::VERSION_TOMBSTONE => value = Some(fields.message().map(|()| Value::Tombstone)?),
            tags::VERSION_DATA_TYPE => {
                let data_type: proto::DataType = fields.nested()?.decode()?;
                value = Some(Value::DataType(Arc::new(data_type.try_into()?)));
            }
            tags::VERSION_EXPIRY => expiry = Some(fields.uint()?),
            tags::VERSION_REMOVED => removed = Some(fields.nested()?.decode()?),
            _ => fields.skip(tag)?,
        }
    }

    let dot = required("version.dot", dot)?;
    let past: VersionVector = required("version.past", past)?;
    let value = choice("version.value", value)?;
    if past.contains(dot) {
        return Err(DecodeError::OwnPast(dot));
    }

    Ok(Version {
        dot,
        past,
        request: RequestId(from_halves(request_high, request_low)),
        written_at: WallTime(written_at),
        value,
        expiry: decode_expiry(expiry),
        removed: optional(removed)?.unwrap_or_default(),
    })
}
