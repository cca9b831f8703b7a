//! Converts between the core's types and the protobuf messages in [`schema`](crate::schema). The conversions check
//! everything that was decoded.

use core::time::Duration;
use std::sync::Arc;

use bytes::Bytes;
use cartwheel_core::Key;
use cartwheel_core::anti_entropy::{Leaf, TreeHash};
use cartwheel_core::id::{CallId, NodeId, OpId, RequestId, StoreId};
use cartwheel_core::membership::ClusterDigest;
use cartwheel_core::ring::{Partition, RingEpoch};
use cartwheel_core::storage::Ticket;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::Digest;

use crate::error::{DecodeError, check_limit};
use crate::key::check_parts;
use crate::limits::NODES_MAX;
use crate::schema::{self, BoundedList, FlatMessage, Halves12, Halves23, Halves34};

/// Converts a value of the core to the type `S` of a protobuf field, and back.
trait Wire<S>: Sized {
    fn to_wire(&self) -> S;
    /// Checks the field. Errors refer to the field as `name`.
    fn from_wire(wire: S, name: &'static str) -> Result<Self, DecodeError>;
}

/// Defines both directions of a conversion. In each row, the two patterns in braces stand for each other:
///
/// ```text
/// [from, message: "peer.message"] {Input::Peer { from, message }} = {InputKind::Peer(Peer { from, message })}
/// ```
///
/// The values in brackets are converted by [`Wire`]. In errors, they have their own name or the given one. The code after
/// `encode` and `decode` converts the other values. `unknown` contains the errors for messages that have no row. The word before
/// the type chooses the error for a missing message: see `wire`.
macro_rules! convert {
    ($required:ident $core:ty = $wire:ty {
        $([$($value:ident $(: $name:literal)?),*] {$($core_form:tt)*} = {$($wire_form:tt)*}
            $(encode {$($encode:tt)*})? $(decode {$($decode:tt)*})?)*
        $(unknown {$($other:pat => $error:expr),* $(,)?})?
    }) => {
        impl From<&$core> for $wire {
            fn from(core: &$core) -> Self {
                match core {
                    $($($core_form)* => {
                        $(let $value = $crate::convert::Wire::to_wire($value);)*
                        $($($encode)*)?
                        $($wire_form)*
                    })*
                }
            }
        }

        impl TryFrom<$wire> for $core {
            type Error = $crate::error::DecodeError;
            fn try_from(wire: $wire) -> Result<Self, $crate::error::DecodeError> {
                Ok(match wire {
                    $($($wire_form)* => {
                        $(let $value =
                            $crate::convert::Wire::from_wire($value, [$($name,)? stringify!($value)][0])?;)*
                        $($($decode)*)?
                        $($core_form)*
                    })*
                    $($($other => return Err($error),)*)?
                })
            }
        }

        wire!($required $core = $wire);
    };
}

/// Converts a struct to a message with the same fields, and back. The list and `decode` are as in `convert`.
macro_rules! same_fields {
    ($core:ident = $wire:path [$($field:ident $(: $name:literal)?),*] $(decode $checks:tt)?) => {
        convert! {
            required $core = $wire {
                [$($field $(: $name)?),*] {$core { $($field),* }} = {$wire { $($field),* }} $(decode $checks)?
            }
        }
    };
}

/// Makes a message or a choice the type of a field, based on `From` and `TryFrom`. The function [`required`] or
/// [`required_choice`] returns the error for a missing one.
macro_rules! wire {
    ($required:ident $core:ty = $wire:ty) => {
        impl $crate::convert::Wire<$wire> for $core {
            fn to_wire(&self) -> $wire {
                <$wire>::from(self)
            }
            fn from_wire(wire: $wire, _: &'static str) -> Result<Self, $crate::error::DecodeError> {
                Self::try_from(wire)
            }
        }

        impl $crate::convert::Wire<Option<$wire>> for $core {
            fn to_wire(&self) -> Option<$wire> {
                Some(<$wire>::from(self))
            }
            fn from_wire(
                wire: Option<$wire>,
                name: &'static str,
            ) -> Result<Self, $crate::error::DecodeError> {
                Self::try_from($crate::convert::$required(name, wire)?)
            }
        }
    };
}

/// Encodes the variants of an enum as their positions in this list, counted from 1. The order must never change.
macro_rules! codes {
    ($what:literal, $type:ident: $($variant:ident),*) => {
        impl $crate::convert::Wire<u32> for $type {
            fn to_wire(&self) -> u32 {
                $crate::convert::to_code(&[$(Self::$variant),*], *self)
            }
            fn from_wire(code: u32, _: &'static str) -> Result<Self, $crate::error::DecodeError> {
                $crate::convert::from_code($what, &[$(Self::$variant),*], code)
            }
        }
    };
}

mod cluster;
mod coverage;
mod datatype;
mod forward;
mod input;
mod message;
mod startup;
mod version;

/// Returns the value of a field that is present in every version of the format.
fn required<T>(field: &'static str, value: Option<T>) -> Result<T, DecodeError> {
    value.ok_or(DecodeError::Missing { field })
}

/// Returns the value of a choice. It is missing if the sender has used a variant that this version does not know.
fn required_choice<T>(choice: &'static str, value: Option<T>) -> Result<T, DecodeError> {
    value.ok_or(unknown(choice))
}

fn unknown(choice: &'static str) -> DecodeError {
    DecodeError::UnknownMessage { choice }
}

fn checked_items<T, const MAX: usize>(
    what: &'static str,
    list: BoundedList<T, MAX>,
) -> Result<Vec<T>, DecodeError> {
    if list.overflow { Err(DecodeError::TooMany { what, max: MAX }) } else { Ok(list.items) }
}

fn decode_list<S, T, L: FromIterator<T>, const MAX: usize>(
    what: &'static str,
    list: BoundedList<S, MAX>,
    decode: impl FnMut(S) -> Result<T, DecodeError>,
) -> Result<L, DecodeError> {
    checked_items(what, list)?.into_iter().map(decode).collect()
}

fn out_of_range(field: &'static str, got: impl TryInto<u64>) -> DecodeError {
    DecodeError::OutOfRange { field, got: got.try_into().unwrap_or(u64::MAX) }
}

/// The codes are the positions in `codes`, counted from 1. The order must never change.
fn to_code<T: PartialEq + Copy>(codes: &[T], of: T) -> u32 {
    codes.iter().zip(1..).find(|(known, _)| **known == of).map_or(0, |(_, code)| code)
}

fn from_code<T: Copy>(what: &'static str, codes: &[T], code: u32) -> Result<T, DecodeError> {
    let at = usize::try_from(code).ok().and_then(|code| code.checked_sub(1));
    at.and_then(|at| codes.get(at)).copied().ok_or(DecodeError::UnknownCode { what, code })
}

fn nodes(ids: Vec<u64>) -> Result<Vec<NodeId>, DecodeError> {
    check_limit("nodes", ids.len(), NODES_MAX)?;
    Ok(ids.into_iter().map(NodeId).collect())
}

/// Returns the high half first.
fn to_halves(whole: u128) -> (u64, u64) {
    ((whole >> 64) as u64, whole as u64)
}

fn from_halves(high: u64, low: u64) -> u128 {
    u128::from(high) << 64 | u128::from(low)
}

macro_rules! same_type {
    ($($type:ty),*) => {$(
        impl Wire<$type> for $type {
            fn to_wire(&self) -> $type {
                self.clone()
            }
            fn from_wire(wire: $type, _: &'static str) -> Result<Self, DecodeError> {
                Ok(wire)
            }
        }
    )*};
}
same_type!(bool, i64, u32, u64, Bytes, String);

macro_rules! wrapped {
    ($($type:ident($number:ty)),*) => {$(
        impl Wire<$number> for $type {
            fn to_wire(&self) -> $number {
                self.0.to_wire()
            }
            fn from_wire(wire: $number, name: &'static str) -> Result<Self, DecodeError> {
                Wire::from_wire(wire, name).map(Self)
            }
        }
    )*};
}
wrapped!(CallId(u64), NodeId(u64), OpId(u64), StoreId(u64), Ticket(u64), WallTime(u64), RingEpoch(u64));
wrapped!(Partition(u32), Leaf(u32));

macro_rules! in_halves {
    ($($type:ident: $halves:ident),*) => {$(
        impl Wire<Option<FlatMessage<$halves>>> for $type {
            fn to_wire(&self) -> Option<FlatMessage<$halves>> {
                let (high, low) = to_halves(self.0);
                Some(FlatMessage($halves { high, low }))
            }
            fn from_wire(wire: Option<FlatMessage<$halves>>, _: &'static str) -> Result<Self, DecodeError> {
                let FlatMessage($halves { high, low }) = wire.unwrap_or_default();
                Ok(Self(from_halves(high, low)))
            }
        }
    )*};
}
in_halves!(RequestId: Halves12, RequestId: Halves23, RequestId: Halves34);
in_halves!(ClusterDigest: Halves12, Digest: Halves23, TreeHash: Halves23);

macro_rules! smaller {
    ($($type:ty: $number:ty),*) => {$(
        impl Wire<$number> for $type {
            fn to_wire(&self) -> $number {
                *self as $number
            }
            fn from_wire(wire: $number, field: &'static str) -> Result<Self, DecodeError> {
                Self::try_from(wire).map_err(|_| out_of_range(field, wire))
            }
        }
    )*};
}
smaller!(u8: u32, u16: u32, usize: u64);

impl Wire<u64> for Duration {
    fn to_wire(&self) -> u64 {
        u64::try_from(self.as_nanos()).unwrap_or(u64::MAX)
    }
    fn from_wire(nanos: u64, _: &'static str) -> Result<Self, DecodeError> {
        Ok(Self::from_nanos(nanos))
    }
}

impl Wire<Bytes> for Vec<u8> {
    fn to_wire(&self) -> Bytes {
        Bytes::copy_from_slice(self)
    }
    fn from_wire(wire: Bytes, _: &'static str) -> Result<Self, DecodeError> {
        Ok(wire.into())
    }
}

impl<S, T: Wire<S>> Wire<S> for Arc<T> {
    fn to_wire(&self) -> S {
        T::to_wire(self)
    }
    fn from_wire(wire: S, name: &'static str) -> Result<Self, DecodeError> {
        T::from_wire(wire, name).map(Self::new)
    }
}

impl<S, T: Wire<S>> Wire<Option<S>> for Option<T> {
    fn to_wire(&self) -> Option<S> {
        self.as_ref().map(T::to_wire)
    }
    fn from_wire(wire: Option<S>, name: &'static str) -> Result<Self, DecodeError> {
        wire.map(|wire| T::from_wire(wire, name)).transpose()
    }
}

impl<S, T: Wire<S>> Wire<Vec<S>> for Vec<T> {
    fn to_wire(&self) -> Vec<S> {
        self.iter().map(T::to_wire).collect()
    }
    fn from_wire(wire: Vec<S>, name: &'static str) -> Result<Self, DecodeError> {
        wire.into_iter().map(|item| T::from_wire(item, name)).collect()
    }
}

impl<S, T: Wire<S>, const MAX: usize> Wire<BoundedList<S, MAX>> for Vec<T> {
    fn to_wire(&self) -> BoundedList<S, MAX> {
        self.iter().map(T::to_wire).collect()
    }
    fn from_wire(wire: BoundedList<S, MAX>, name: &'static str) -> Result<Self, DecodeError> {
        decode_list(name, wire, |item| T::from_wire(item, name))
    }
}

impl From<&Key> for schema::Key {
    fn from(key: &Key) -> Self {
        let bucket_type = (key.bucket_type() != Key::DEFAULT_TYPE).then(|| key.bucket_type());
        // One buffer for all names takes fewer allocations.
        let mut names = Bytes::from([bucket_type.unwrap_or_default(), key.bucket(), key.key()].concat());
        let bucket_type = bucket_type.map(|name| names.split_to(name.len()));
        Self { bucket_type, bucket: names.split_to(key.bucket().len()), key: names }
    }
}

impl TryFrom<schema::Key> for Key {
    type Error = DecodeError;
    fn try_from(key: schema::Key) -> Result<Self, DecodeError> {
        let bucket_type = key.bucket_type.as_deref().unwrap_or(Self::DEFAULT_TYPE);
        check_parts([bucket_type, &key.bucket, &key.key])?;
        Ok(Self::typed(bucket_type, &key.bucket, &key.key))
    }
}

wire!(required Key = schema::Key);

impl Wire<Option<FlatMessage<schema::Key>>> for Key {
    fn to_wire(&self) -> Option<FlatMessage<schema::Key>> {
        Some(FlatMessage(self.into()))
    }
    fn from_wire(wire: Option<FlatMessage<schema::Key>>, _: &'static str) -> Result<Self, DecodeError> {
        wire.unwrap_or_default().0.try_into()
    }
}

convert! {
    required (Key, Digest) = schema::message::NamedKey {
        [key: "named_key.key", digest] {(key, digest)} = {schema::message::NamedKey { key, digest }}
    }
}
