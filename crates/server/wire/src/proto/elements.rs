//! The element list of a set. A set can have a million elements, so the encoder does not build a message for
//! each.

use bytes::{Buf, BufMut};
use prost::DecodeError;
use prost::encoding::{DecodeContext, WireType, encode_key, encode_varint, encoded_len_varint};

use super::{BoundedList, Element, tags};
use crate::limits::ELEMENTS_MAX;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct ElementList {
    /// Filled by the decoder.
    pub decoded: BoundedList<Element, ELEMENTS_MAX>,
    /// Filled by [`push`](Self::push).
    encoded: Vec<u8>,
}

impl ElementList {
    /// Appends the encoding of an [`Element`] with these fields.
    pub fn push(&mut self, value: &[u8], dots: impl Iterator<Item = u64> + Clone) {
        let dots_bytes = dots.clone().map(encoded_len_varint).sum();
        self.begin_field(
            tags::LIST_ITEMS,
            field_bytes(value.len()) + field_bytes(dots_bytes),
        );

        if !value.is_empty() {
            self.begin_field(tags::ELEMENT_VALUE, value.len());
            self.encoded.extend_from_slice(value);
        }
        if dots_bytes > 0 {
            self.begin_field(tags::ELEMENT_DOTS, dots_bytes);
            for number in dots {
                encode_varint(number, &mut self.encoded);
            }
        }
    }

    fn begin_field(&mut self, tag: u32, bytes: usize) {
        encode_key(tag, WireType::LengthDelimited, &mut self.encoded);
        encode_varint(bytes as u64, &mut self.encoded);
    }
}

/// Returns the size of a field with `bytes` of content, plus its key and length. An empty one is omitted.
fn field_bytes(bytes: usize) -> usize {
    if bytes == 0 {
        0
    } else {
        1 + encoded_len_varint(bytes as u64) + bytes
    }
}

impl prost::Message for ElementList {
    fn encode_raw(&self, buf: &mut impl BufMut) {
        self.decoded.encode_raw(buf);
        buf.put_slice(&self.encoded);
    }

    fn merge_field(
        &mut self,
        tag: u32,
        wire_type: WireType,
        buf: &mut impl Buf,
        ctx: DecodeContext,
    ) -> Result<(), DecodeError> {
        self.decoded.merge_field(tag, wire_type, buf, ctx)
    }

    fn encoded_len(&self) -> usize {
        self.decoded.encoded_len() + self.encoded.len()
    }

    fn clear(&mut self) {
        *self = Self::default();
    }
}

#[cfg(test)]
mod tests {
    use prost::Message as _;

    use super::*;

    cartwheel_laws::laws! {
        fn elements_have_the_bytes_of_the_generated_code(elements: Vec<(Vec<u8>, Vec<u64>)>) -> bool {
            let mut pushed = ElementList::default();
            elements.iter().for_each(|(value, dots)| pushed.push(value, dots.iter().copied()));
            let decoded =
                elements.into_iter().map(|(value, dots)| Element { value: value.into(), dots }).collect();
            pushed.encode_to_vec() == ElementList { decoded, encoded: Vec::new() }.encode_to_vec()
        }
    }
}
