//! Writing protobuf messages without copying their large values.

use bytes::Bytes;
use cartwheel_core::version::Dot;
use prost::encoding::{WireType, encode_key, encode_varint};

/// Values of at least this many bytes are not copied.
const VALUE_BYTES_MIN: usize = 256;
/// The size of a length prefix that is filled in after its content. It is a zero-padded varint.
const LENGTH_BYTES: usize = 5;

/// Encoded protobuf with its large values left out. Inserting each value at its position yields an ordinary
/// encoding, because all lengths already include the values.
#[derive(Debug, Default)]
pub struct SplitMessage {
    pub bytes: Vec<u8>,
    values: Vec<LargeValue>,
    value_bytes: usize,
}

/// A value that was left out of a [`SplitMessage`].
#[derive(Debug)]
pub struct LargeValue {
    /// The offset in the [`SplitMessage`] at which to insert the value.
    pub position: usize,
    pub data: Bytes,
    /// The version that has this value, if the value was read from the store.
    pub stored_as: Option<Dot>,
}

/// A placeholder for a length that is not known yet.
#[derive(Clone, Copy, Debug, Default)]
pub struct LengthSlot {
    position: usize,
    /// The total size of the message up to the end of the length.
    begin: usize,
}

impl SplitMessage {
    pub fn with_capacity(bytes: usize, values: usize) -> Self {
        Self {
            bytes: Vec::with_capacity(bytes),
            values: Vec::with_capacity(values),
            value_bytes: 0,
        }
    }

    /// Returns the total size, including the large values that were left out.
    pub fn total_bytes(&self) -> usize {
        self.bytes.len() + self.value_bytes
    }

    /// Returns the large values, ordered by position.
    pub fn values(&self) -> &[LargeValue] {
        &self.values
    }

    /// Reserves space for a length, to be written by [`fill_length`](Self::fill_length).
    pub fn reserve_length(&mut self) -> LengthSlot {
        let position = self.bytes.len();
        self.bytes.extend([0; LENGTH_BYTES]);
        LengthSlot {
            position,
            begin: self.total_bytes(),
        }
    }

    /// Writes the size of everything that was appended since `slot`.
    pub fn fill_length(&mut self, LengthSlot { position, begin }: LengthSlot) {
        let length = self.total_bytes() - begin;
        write_padded_varint(&mut self.bytes[position..position + LENGTH_BYTES], length as u64);
    }

    /// Appends a length-delimited field that holds whatever `content` appends.
    pub fn put_field(&mut self, tag: u32, content: impl FnOnce(&mut Self)) {
        encode_key(tag, WireType::LengthDelimited, &mut self.bytes);
        let slot = self.reserve_length();
        content(self);
        self.fill_length(slot);
    }

    /// Appends a field of bytes, and leaves `data` out if it is large.
    pub(crate) fn put_value(&mut self, tag: u32, data: Bytes, stored_as: Option<Dot>) {
        encode_key(tag, WireType::LengthDelimited, &mut self.bytes);
        encode_varint(data.len() as u64, &mut self.bytes);
        if data.len() >= VALUE_BYTES_MIN {
            self.leave_out(data, stored_as);
        } else {
            self.bytes.extend_from_slice(&data);
        }
    }

    /// Appends `encoded`, except for those large `values` that are slices of it.
    pub(crate) fn put_encoded<'a>(&mut self, encoded: &Bytes, values: impl Iterator<Item = &'a Bytes>) {
        let mut rest = &encoded[..];
        for value in values.filter(|value| value.len() >= VALUE_BYTES_MIN) {
            // The value's address shows whether it is a slice of `rest`, and where.
            let offset = value.as_ptr().addr().checked_sub(rest.as_ptr().addr());
            let Some((before, from_value)) = offset.and_then(|offset| rest.split_at_checked(offset)) else {
                continue;
            };
            let Some(after) = from_value.get(value.len()..) else {
                continue;
            };

            self.bytes.extend_from_slice(before);
            self.leave_out(value.clone(), None);
            rest = after;
        }
        self.bytes.extend_from_slice(rest);
    }

    fn leave_out(&mut self, data: Bytes, stored_as: Option<Dot>) {
        self.value_bytes += data.len();
        self.values.push(LargeValue {
            position: self.bytes.len(),
            data,
            stored_as,
        });
    }
}

/// Writes a varint padded to exactly fill `bytes`. The value must fit.
pub fn write_padded_varint(bytes: &mut [u8], mut value: u64) {
    let last = bytes.len() - 1;
    for byte in &mut bytes[..last] {
        *byte = (value as u8 & 0x7f) | 0x80;
        value >>= 7;
    }
    bytes[last] = value as u8;
}
