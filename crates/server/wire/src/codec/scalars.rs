//! The protobuf type of each number, ID and string.

use std::time::Duration;

use bytes::Bytes;
use cartwheel_core::Quorum;
use cartwheel_core::anti_entropy::{Leaf, TreeHash};
use cartwheel_core::id::{CallId, NodeId, OpId, RequestId, StoreId};
use cartwheel_core::membership::ClusterDigest;
use cartwheel_core::ring::{Partition, RingEpoch};
use cartwheel_core::storage::Ticket;
use cartwheel_core::time::{Instant, WallTime};
use cartwheel_core::version::Digest;
use prost::encoding::WireType;

use super::{Field, Fields, Result, Writer, out_of_range};
use crate::error::DecodeError;
use crate::layout::common::{decode_quorum, encode_quorum};

pub trait Number: Copy {
    const WIRE_TYPE: WireType;

    fn to_raw(self) -> u64;
    fn from_raw(raw: u64) -> Result<Self>;
}

#[derive(Clone, Copy)]
pub struct Fixed64(pub u64);

#[derive(Clone, Copy)]
pub struct Fixed32(pub u32);

macro_rules! numbers {
    ($($type:ty: $wire_type:ident, |$value:ident| $to_raw:expr, |$raw:ident| $from_raw:expr;)+) => {$(
        impl Number for $type {
            const WIRE_TYPE: WireType = WireType::$wire_type;

            fn to_raw(self) -> u64 {
                let $value = self;
                $to_raw
            }

            fn from_raw($raw: u64) -> Result<Self> {
                Ok($from_raw)
            }
        }

        impl Field for $type {
            #[inline]
            fn put(&self, tag: u32, out: &mut Writer) {
                out.number(tag, *self);
            }

            #[inline]
            fn read(fields: &Fields, tag: u32) -> Result<Self> {
                fields.number(tag)
            }

            fn is_default(&self) -> bool {
                self.to_raw() == 0
            }
        }
    )+};
}

numbers! {
    bool: Varint, |flag| flag.into(), |raw| raw != 0;
    u8: Varint, |number| number.into(), |raw| narrow(raw as u32)?;
    u16: Varint, |number| number.into(), |raw| narrow(raw as u32)?;
    u32: Varint, |number| number.into(), |raw| raw as u32;
    u64: Varint, |number| number, |raw| raw;
    usize: Varint, |number| number as u64, |raw| narrow(raw)?;
    i64: Varint, |signed| (signed << 1 ^ signed >> 63).cast_unsigned(), |raw| (raw >> 1).cast_signed() ^ -(raw & 1).cast_signed();
    Duration: Varint, |span| span.as_nanos().try_into().unwrap_or(u64::MAX), |raw| Self::from_nanos(raw);
    Quorum: Varint, |quorum| encode_quorum(quorum).into(), |raw| decode_quorum("quorum", raw as u32)?;
    CallId: Varint, |id| id.0, |raw| Self(raw);
    Instant: Varint, |time| time.0, |raw| Self(raw);
    Leaf: Varint, |leaf| leaf.0.into(), |raw| Self(narrow(raw as u32)?);
    Partition: Varint, |partition| partition.0.into(), |raw| Self(raw as u32);
    RingEpoch: Varint, |epoch| epoch.0, |raw| Self(raw);
    Ticket: Varint, |ticket| ticket.0, |raw| Self(raw);
    WallTime: Varint, |time| time.0, |raw| Self(raw);
    Fixed32: ThirtyTwoBit, |number| number.0.into(), |raw| Self(raw as u32);
    Fixed64: SixtyFourBit, |number| number.0, |raw| Self(raw);
    NodeId: SixtyFourBit, |id| id.0, |raw| Self(raw);
    OpId: SixtyFourBit, |id| id.0, |raw| Self(raw);
    StoreId: SixtyFourBit, |id| id.0, |raw| Self(raw);
}

fn narrow<R: Copy + Into<u64>, T: TryFrom<R>>(raw: R) -> Result<T> {
    T::try_from(raw).map_err(|_| out_of_range(std::any::type_name::<T>(), raw.into()))
}

/// Splits a number into its high and low halves, in that order.
pub fn to_halves(number: u128) -> [u64; 2] {
    [(number >> 64) as u64, number as u64]
}

pub fn from_halves([high, low]: [u64; 2]) -> u128 {
    u128::from(high) << 64 | u128::from(low)
}

/// Takes two `fixed64` fields: `tag` for the high half, and the next for the low one.
impl Field for u128 {
    fn put(&self, tag: u32, out: &mut Writer) {
        let [high, low] = to_halves(*self);
        out.field(tag, &Fixed64(high));
        out.field(tag + 1, &Fixed64(low));
    }

    fn read(fields: &Fields, tag: u32) -> Result<Self> {
        let (Fixed64(high), Fixed64(low)) = (fields.get(tag)?, fields.get(tag + 1)?);
        Ok(from_halves([high, low]))
    }
}

macro_rules! wide_ids {
    ($($type:ty),+) => {$(
        impl Field for $type {
            fn put(&self, tag: u32, out: &mut Writer) {
                self.0.put(tag, out);
            }

            fn read(fields: &Fields, tag: u32) -> Result<Self> {
                fields.get(tag).map(Self)
            }
        }
    )+};
}

wide_ids!(ClusterDigest, Digest, RequestId, TreeHash);

macro_rules! strings {
    ($($type:ty: |$fields:ident, $slice:ident| $from_slice:expr;)+) => {$(
        impl Field for $type {
            fn put(&self, tag: u32, out: &mut Writer) {
                out.slice(tag, self.as_ref());
            }

            fn read($fields: &Fields, tag: u32) -> Result<Self> {
                let $slice = $fields.slice(tag)?;
                Ok($from_slice)
            }

            fn is_default(&self) -> bool {
                self.is_empty()
            }
        }
    )+};
}

strings! {
    Bytes: |fields, slice| fields.share(slice);
    Vec<u8>: |fields, slice| slice.to_vec();
    String: |fields, slice| str::from_utf8(slice).map_err(|_| DecodeError::NotText)?.to_owned();
}
