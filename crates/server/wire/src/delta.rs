//! *Deltas*: messages, inputs and records whose large sets and maps are encoded as [differences](Difference)
//! from values that the reader already has. A reader gets exactly what the writer had, or an error.
//!
//! Without them, adding one element to a large set would send and log the entire set. A delta has two parts:
//! the ordinary encoding, with tombstones in place of the large values, and a list of those values. Each is
//! either whole or a difference from its *base*. The reader rebuilds the values, and puts them back by dot.

mod record;
mod request_ids;
mod request_log;
mod stream;

use std::sync::Arc;

use bytes::{BufMut, Bytes};
use cartwheel_core::datatype::{DataType, Difference};
use cartwheel_core::version::{Dot, Siblings, Value, Version};

pub use self::record::{decode_record_with_delta, encode_record_delta};
pub use self::stream::{BASES_BYTES_MAX, DeltaPlan, DeltaReader, DeltaWriter};
use crate::codec::{self, FIXED, Inline, List, NUMBERS};
use crate::error::{DecodeError, check_limit};
use crate::limits::{DEFERRED_REMOVALS_MAX, MESSAGE_BYTES_MAX, SIBLINGS_MAX};

/// The first byte of a delta. No protobuf message or stored record starts with it.
const MARK: u8 = 0;

struct Delta {
    rest: Bytes,
    values: Vec<LargeValue>,
}

struct LargeValue {
    dot: Dot,
    form: ValueForm,
    /// Where a stream keeps the value's base, and then the value.
    slot: u64,
    free_slots: Vec<u64>,
    shared_requests: Option<Runs>,
}

enum ValueForm {
    Whole(Arc<DataType>),
    Difference(Box<Difference>),
    SharedIds(Box<SharedIds>),
}

/// What to copy from a base with this checksum.
struct Runs {
    base_checksum: u64,
    runs: Vec<u32>,
}

struct SharedIds {
    rest: DataType,
    base_checksum: u64,
    runs: Vec<u32>,
}

const VALUES: List = List(("large values", SIBLINGS_MAX));

message!(Delta { 1 rest, 2 values as VALUES });
message!(LargeValue { 1 dot, 2 form as Inline, 4 slot, 5 free_slots as NUMBERS, 7 shared_requests });
message!(Runs { 1 base_checksum as FIXED, 2 runs as NUMBERS });
message!(SharedIds { 1 rest, 2 base_checksum as FIXED, 3 runs as NUMBERS });
choice!(ValueForm, {
    2 value => Self::Whole(value),
    3 difference => Self::Difference(difference),
    6 shared => Self::SharedIds(shared),
});

pub fn is_delta(bytes: &[u8]) -> bool {
    bytes.first() == Some(&MARK)
}

/// Returns whether any sibling is a large set or map.
pub fn has_large_value(state: &Siblings) -> bool {
    values(state, DataType::is_large).next().is_some()
}

/// Decides which values are encoded as deltas.
type Selector = fn(&DataType) -> bool;

fn values(state: &Siblings, is_selected: Selector) -> impl Iterator<Item = (Dot, &Arc<DataType>)> {
    state
        .versions()
        .iter()
        .filter_map(move |version| match &version.value {
            Value::DataType(value) if is_selected(value) => Some((version.dot, value)),
            _ => None,
        })
}

fn with_values(state: &Siblings, value_of: impl Fn(&Version) -> Option<Value>) -> Siblings {
    let replace = |version: &Version| Version {
        value: value_of(version).unwrap_or_else(|| version.value.clone()),
        ..version.clone()
    };
    Siblings::from_versions(state.versions().iter().map(replace).collect())
}

/// Replaces the selected values with tombstones, as placeholders.
fn without_values(state: &Siblings, is_selected: Selector) -> Siblings {
    with_values(state, |version| {
        matches!(&version.value, Value::DataType(value) if is_selected(value)).then_some(Value::Tombstone)
    })
}

/// Reverses [`without_values`].
fn with_large_values(state: &Siblings, values: &[(Dot, Arc<DataType>)]) -> Siblings {
    with_values(state, |version| {
        let (_, value) = values.iter().find(|(dot, _)| *dot == version.dot)?;
        Some(Value::DataType(Arc::clone(value)))
    })
}

fn encode_difference(value: &DataType, base: &DataType) -> Option<ValueForm> {
    let difference = value.difference_from(base)?;
    // The reader would reject a longer list.
    if difference.removed.len() > DEFERRED_REMOVALS_MAX {
        return None;
    }
    Some(ValueForm::Difference(Box::new(difference)))
}

/// Decodes a large value. If it is a difference, its base must be among `bases`.
fn decode_value<'a>(
    value: LargeValue,
    bases: impl IntoIterator<Item = &'a Arc<DataType>>,
) -> Result<(Dot, Arc<DataType>), DecodeError> {
    let bases: Vec<_> = bases.into_iter().collect();
    let mut decoded = match value.form {
        ValueForm::Whole(whole) => Arc::unwrap_or_clone(whole),
        ValueForm::SharedIds(shared) => {
            request_ids::decode(&shared, bases.first().ok_or(DecodeError::NoBase)?)?
        }
        ValueForm::Difference(difference) => {
            let value = bases.iter().find_map(|base| base.with_difference(&difference));
            value.ok_or(DecodeError::NoBase)?
        }
    };
    if let Some(shared) = &value.shared_requests {
        decoded = request_log::join(decoded, shared, &bases)?;
    }
    Ok((value.dot, Arc::new(decoded)))
}

fn put_delta(out: &mut impl BufMut, rest: Bytes, values: Vec<LargeValue>) {
    out.put_u8(MARK);
    out.put_slice(&codec::encode(&Delta { rest, values }));
}

/// Splits a delta into the two parts that [`put_delta`] was given.
fn decode_delta(bytes: &Bytes) -> Result<(Bytes, Vec<LargeValue>), DecodeError> {
    check_limit("bytes of a message", bytes.len(), MESSAGE_BYTES_MAX)?;
    let after_mark = bytes.slice(bytes.len().min(1)..);
    let Delta { rest, values } = codec::decode(&after_mark)?;
    Ok((rest, values))
}
