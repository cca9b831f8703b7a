//! Reading and writing protobuf one field at a time, for the messages that every request needs. Generated code
//! would copy each of them into a second set of types.

use std::collections::VecDeque;
use std::ops::DerefMut;

use bytes::{BufMut, Bytes};
use prost::encoding::{self, DecodeContext, WireType, decode_key, decode_varint, encode_key, encode_varint};

use crate::error::{DecodeError, check_limit};

type Result<T> = core::result::Result<T, DecodeError>;

/// Cartwheel writes a message in at most two parts.
const PARTS_MAX: usize = 16;

/// A growing buffer whose bytes can still be changed, such as a `Vec<u8>`.
pub trait Buffer: BufMut + DerefMut<Target = [u8]> {}

impl<B: BufMut + DerefMut<Target = [u8]>> Buffer for B {}

/// Appends a field that holds whatever `content` appends, which must be at least `bytes_min`. If the real
/// length needs a longer prefix than that one, the content is moved.
#[inline]
pub fn put_nested<B: Buffer>(out: &mut B, tag: u32, bytes_min: usize, content: impl FnOnce(&mut B)) {
    encode_key(tag, WireType::LengthDelimited, out);
    let prefix_at = out.len();
    encode_varint(bytes_min as u64, out);
    let content_at = out.len();
    content(out);

    let end = out.len();
    let length = (end - content_at) as u64;
    let prefix_end = prefix_at + encoding::encoded_len_varint(length);
    if prefix_end != content_at {
        out.put_bytes(0, prefix_end.strict_sub(content_at));
        out.copy_within(content_at..end, prefix_end);
    }
    crate::write_padded_varint(&mut out[prefix_at..prefix_end], length);
}

#[inline]
pub fn put_slice(out: &mut impl BufMut, tag: u32, bytes: &[u8]) {
    encode_key(tag, WireType::LengthDelimited, out);
    encode_varint(bytes.len() as u64, out);
    out.put_slice(bytes);
}

/// Appends a `uint64`, unless it has the default value.
#[inline]
pub fn put_uint(out: &mut impl BufMut, tag: u32, number: u64) {
    if number != 0 {
        encoding::uint64::encode(tag, &number, out);
    }
}

/// Appends a `fixed64`, unless it has the default value.
#[inline]
pub fn put_fixed(out: &mut impl BufMut, tag: u32, number: u64) {
    if number != 0 {
        encoding::fixed64::encode(tag, &number, out);
    }
}

/// The unread fields of a message. After [`next_tag`](Self::next_tag), the caller must read or skip that field.
///
/// The frequent methods are always inlined, because returning their large `Result`s costs as much as their work.
pub struct Fields<'a> {
    /// The buffer that contains the message.
    source: &'a Bytes,
    rest: &'a [u8],
    /// Protobuf merges the occurrences of a message, which is the same as reading one after the other.
    later_parts: VecDeque<&'a [u8]>,
    wire_type: WireType,
}

impl<'a> Fields<'a> {
    pub fn of(source: &'a Bytes) -> Self {
        Self {
            source,
            rest: source,
            later_parts: VecDeque::new(),
            wire_type: WireType::Varint,
        }
    }

    #[inline(always)]
    pub fn next_tag(&mut self) -> Result<Option<u32>> {
        while self.rest.is_empty() {
            let Some(part) = self.later_parts.pop_front() else {
                return Ok(None);
            };
            self.rest = part;
        }

        let (tag, wire_type) = decode_key(&mut self.rest)?;
        self.wire_type = wire_type;
        Ok(Some(tag))
    }

    pub fn skip(&mut self, tag: u32) -> Result<()> {
        let context = DecodeContext::default();
        Ok(encoding::skip_field(
            self.wire_type,
            tag,
            &mut self.rest,
            context,
        )?)
    }

    #[inline]
    pub fn uint(&mut self) -> Result<u64> {
        encoding::check_wire_type(WireType::Varint, self.wire_type)?;
        Ok(decode_varint(&mut self.rest)?)
    }

    #[inline]
    pub fn fixed(&mut self) -> Result<u64> {
        let mut number = 0;
        encoding::fixed64::merge(
            self.wire_type,
            &mut number,
            &mut self.rest,
            DecodeContext::default(),
        )?;
        Ok(number)
    }

    #[inline(always)]
    pub fn slice(&mut self) -> Result<&'a [u8]> {
        encoding::check_wire_type(WireType::LengthDelimited, self.wire_type)?;
        let length = usize::try_from(decode_varint(&mut self.rest)?).unwrap_or(usize::MAX);
        self.rest.split_off(..length).ok_or(DecodeError::Truncated)
    }

    /// Reads a field of bytes without copying it.
    pub fn bytes(&mut self) -> Result<Bytes> {
        Ok(self.source.slice_ref(self.slice()?))
    }

    /// Reads a generated message. Its fields of bytes are copied.
    pub fn message<M: prost::Message + Default>(&mut self) -> Result<M> {
        Ok(M::decode(self.slice()?)?)
    }

    #[inline(always)]
    pub fn nested(&mut self) -> Result<Self> {
        Ok(Self {
            rest: self.slice()?,
            ..Self::of(self.source)
        })
    }

    /// Reads a nested message that may have occurred before.
    #[inline(always)]
    pub fn merge_into(&mut self, message: &mut Option<Self>) -> Result<()> {
        let Some(earlier) = message else {
            *message = Some(self.nested()?);
            return Ok(());
        };
        earlier.later_parts.push_back(self.slice()?);
        check_limit("parts of a message", 1 + earlier.later_parts.len(), PARTS_MAX)
    }

    /// Returns the content of a field that has bytes instead of fields. Its last occurrence counts.
    pub fn into_bytes(self) -> Bytes {
        self.source
            .slice_ref(self.later_parts.back().unwrap_or(&self.rest))
    }

    /// Decodes all fields into a generated message, without copying its fields of bytes.
    pub fn decode<M: prost::Message + Default>(self) -> Result<M> {
        let mut message = M::decode(self.source.slice_ref(self.rest))?;
        for part in self.later_parts {
            message.merge(self.source.slice_ref(part))?;
        }
        Ok(message)
    }
}

/// A `oneof` whose variants are all length-delimited.
#[derive(Default)]
pub struct Choice<'a> {
    tag: u32,
    fields: Option<Fields<'a>>,
}

impl<'a> Choice<'a> {
    /// Reads the variant `tag`, which replaces any other.
    #[inline(always)]
    pub fn read(&mut self, tag: u32, from: &mut Fields<'a>) -> Result<()> {
        if tag != self.tag {
            *self = Self { tag, fields: None };
        }
        from.merge_into(&mut self.fields)
    }

    /// Returns the variant's tag and content. Fails, naming `choice`, if there is none.
    #[inline(always)]
    pub fn finish(self, choice: &'static str) -> Result<(u32, Fields<'a>)> {
        let fields = self.fields.ok_or(DecodeError::UnknownMessage { choice })?;
        Ok((self.tag, fields))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_nested_field_is_the_same_for_every_estimate() {
        for length in [0, 1, 127, 128, 16_383, 16_384, 1 << 21] {
            let content: Vec<u8> = (0..length).map(|index| index as u8).collect();
            let mut expected = vec![9];
            put_slice(&mut expected, 3, &content);

            for bytes_min in [0, length / 2, length] {
                let mut bytes = vec![9];
                put_nested(&mut bytes, 3, bytes_min, |out| out.extend_from_slice(&content));
                assert!(bytes == expected, "{length} bytes, estimated as {bytes_min}");
            }
        }
    }

    #[test]
    fn a_message_in_too_many_parts_is_refused() {
        let bytes = Bytes::from([0x0a, 0].repeat(PARTS_MAX + 1));
        let mut fields = Fields::of(&bytes);
        let mut message = None;
        let mut results = Vec::new();
        while fields.next_tag().unwrap().is_some() {
            results.push(fields.merge_into(&mut message).is_ok());
        }
        assert_eq!(results.iter().position(|is_ok| !is_ok), Some(PARTS_MAX));
    }
}
