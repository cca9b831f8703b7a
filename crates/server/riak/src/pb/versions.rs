//! Converts versions to the contents of a response, and a request's vclock to a context.

use bytes::Bytes;
use cartwheel_core::Answer;
use cartwheel_core::version::{Context, Value, Version};

use super::refusal::Refusal;
use crate::content::Content;
use crate::vtag;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Extent {
    Whole,
    /// Only the metadata. The value field is present but empty.
    Head,
}

/// Decodes a context. An empty vclock means that the client has not read the key.
pub(super) fn context_of(vclock: &[u8]) -> Result<Context, Refusal> {
    if vclock.is_empty() {
        return Ok(Context::default());
    }
    cartwheel_wire::decode_context(vclock).map_err(|error| Refusal::Vclock(error.to_string()))
}

pub(super) fn contents(answer: &Answer, extent: Extent) -> Result<Vec<Content>, Refusal> {
    answer
        .siblings
        .versions()
        .iter()
        .map(|version| content(version, extent))
        .collect()
}

fn content(version: &Version, extent: Extent) -> Result<Content, Refusal> {
    let written = match &version.value {
        Value::Data(data) => Content::from_data(data)?,
        Value::DataType(value) => crate::datatype::as_content(value),
        Value::Tombstone => Content::default(),
    };

    // A `u32` of seconds overflows in the year 2106. Later times are omitted, because an error would let one
    // faulty clock make the value unreadable.
    let seconds = u32::try_from(version.written_at.0 / 1_000_000).ok();
    Ok(Content {
        value: match extent {
            Extent::Whole => written.value,
            Extent::Head => Bytes::new(),
        },
        vtag: Some(vtag::of_version(version.dot).into()),
        last_mod: seconds,
        last_mod_usecs: seconds.map(|_| (version.written_at.0 % 1_000_000) as u32),
        deleted: (version.value == Value::Tombstone).then_some(true),
        expires_at: version.expiry.time().map(|time| time.0),
        ..written
    })
}
