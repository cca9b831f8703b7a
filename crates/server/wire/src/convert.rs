//! Conversions between the core's types and the messages in [`proto`](crate::proto). `From` encodes, and
//! `TryFrom` decodes and validates. Each module corresponds to the .proto file of the same name.
//!
//! Conversions list all fields of a struct, so that the compiler points out where a new field must be added.

mod cluster;
pub mod common;
mod context_time;
pub mod datatype;
mod delta;
mod forward;
mod input;
mod listing;
mod message;
pub mod record;
pub mod stamp;
mod startup;

use core::time::Duration;

use bytes::Bytes;
use cartwheel_core::id::NodeId;

use crate::error::{DecodeError, check_limit};
use crate::limits::NODES_MAX;
use crate::proto::BoundedList;

type Result<T, E = DecodeError> = core::result::Result<T, E>;

/// Unwraps a field that every version of the format writes.
pub fn present<P>(field: &'static str, value: Option<P>) -> Result<P> {
    value.ok_or(DecodeError::Missing { field })
}

/// Converts a field that every version of the format writes.
pub fn required<P, T: TryFrom<P, Error = DecodeError>>(field: &'static str, value: Option<P>) -> Result<T> {
    present(field, value)?.try_into()
}

pub fn optional<P, T: TryFrom<P, Error = DecodeError>>(value: Option<P>) -> Result<Option<T>> {
    value.map(T::try_from).transpose()
}

/// Unwraps a `oneof`, which is empty if the sender used a variant that this release does not know.
pub fn choice<P>(choice: &'static str, value: Option<P>) -> Result<P> {
    value.ok_or(DecodeError::UnknownMessage { choice })
}

fn encode_all<P, L: FromIterator<P>>(items: impl IntoIterator<Item: Into<P>>) -> L {
    items.into_iter().map(Into::into).collect()
}

fn decode_all<P, T: TryFrom<P, Error = DecodeError>>(items: Vec<P>) -> Result<Vec<T>> {
    items.into_iter().map(T::try_from).collect()
}

pub fn checked_items<P, const MAX: usize>(what: &'static str, list: BoundedList<P, MAX>) -> Result<Vec<P>> {
    if list.overflow {
        Err(DecodeError::TooMany { what, max: MAX })
    } else {
        Ok(list.items)
    }
}

fn decode_list<P, T, L: FromIterator<T>, const MAX: usize>(
    what: &'static str,
    list: BoundedList<P, MAX>,
    decode: impl FnMut(P) -> Result<T>,
) -> Result<L> {
    checked_items(what, list)?.into_iter().map(decode).collect()
}

/// Converts a number to the core's narrower type, rejecting it if it does not fit. Protobuf has no types
/// below 32 bits.
fn narrow<P: Copy + Into<u64>, T: TryFrom<P>>(field: &'static str, number: P) -> Result<T> {
    T::try_from(number).map_err(|_| out_of_range(field, number))
}

fn narrow_optional(field: &'static str, number: Option<u32>) -> Result<Option<u8>> {
    number.map(|number| narrow(field, number)).transpose()
}

fn out_of_range(field: &'static str, got: impl TryInto<u64>) -> DecodeError {
    DecodeError::OutOfRange {
        field,
        got: got.try_into().unwrap_or(u64::MAX),
    }
}

/// Pairs each value of a core enum with its value in a protobuf enum.
type Codes<T, P> = [(T, P)];

/// Declares the [`Codes`] of two enums whose variants have the same names.
macro_rules! codes {
    ($name:ident: $core:ty => $proto:ty { $($variant:ident),+ }) => {
        const $name: &[($core, $proto)] = &[$((<$core>::$variant, <$proto>::$variant)),+];
    };
}

use codes;

/// Returns the code of `value`, or 0, which readers reject, if it has none.
fn to_code<T: PartialEq + Copy>(codes: &Codes<T, impl Copy + Into<i32>>, value: T) -> i32 {
    codes
        .iter()
        .find(|(known, _)| *known == value)
        .map_or(0, |&(_, code)| code.into())
}

fn from_code<T: Copy>(what: &'static str, codes: &Codes<T, impl Copy + Into<i32>>, code: i32) -> Result<T> {
    codes
        .iter()
        .find(|&&(_, known)| known.into() == code)
        .map(|&(value, _)| value)
        .ok_or(unknown_code(what, code))
}

pub fn unknown_code(what: &'static str, code: i32) -> DecodeError {
    DecodeError::UnknownCode {
        what,
        code: code.cast_unsigned(),
    }
}

fn encode_nodes(nodes: &[NodeId]) -> Vec<u64> {
    nodes.iter().map(|node| node.0).collect()
}

fn decode_nodes(ids: Vec<u64>) -> Result<Vec<NodeId>> {
    check_limit("nodes", ids.len(), NODES_MAX)?;
    Ok(ids.into_iter().map(NodeId).collect())
}

/// Splits a number into its high and low halves, in that order.
pub fn to_halves(number: u128) -> (u64, u64) {
    ((number >> 64) as u64, number as u64)
}

pub fn from_halves(high: u64, low: u64) -> u128 {
    u128::from(high) << 64 | u128::from(low)
}

fn to_nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

fn copy(bytes: &[u8]) -> Bytes {
    Bytes::copy_from_slice(bytes)
}
