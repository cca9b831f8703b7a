use prost::encoding::{WireType, encode_key, encode_varint, encoded_len_varint};

use super::{Field, ITEMS, Number};

/// Appends fields to a buffer.
pub struct Writer<'a> {
    bytes: &'a mut Vec<u8>,
    /// Whether the plain value of a put is left out, so that the caller can add it without a copy.
    pub omits_value_of_put: bool,
}

impl<'a> Writer<'a> {
    pub fn new(bytes: &'a mut Vec<u8>) -> Self {
        Self {
            bytes,
            omits_value_of_put: false,
        }
    }

    /// Appends a field, unless it has its default value.
    #[inline]
    pub fn field(&mut self, tag: u32, value: &impl Field) {
        if !value.is_default() {
            value.put(tag, self);
        }
    }

    #[inline]
    pub fn number<N: Number>(&mut self, tag: u32, number: N) {
        encode_key(tag, N::WIRE_TYPE, self.bytes);
        self.bare_number(number);
    }

    #[inline]
    pub fn bare_number<N: Number>(&mut self, number: N) {
        let raw = number.to_raw();
        match N::WIRE_TYPE {
            WireType::SixtyFourBit => self.bytes.extend_from_slice(&raw.to_le_bytes()),
            WireType::ThirtyTwoBit => self.bytes.extend_from_slice(&(raw as u32).to_le_bytes()),
            _ => encode_varint(raw, self.bytes),
        }
    }

    pub fn packed(&mut self, tag: u32, numbers: impl IntoIterator<Item: Number>) {
        let mut numbers = numbers.into_iter().peekable();
        if numbers.peek().is_some() {
            self.nested(tag, |out| numbers.for_each(|number| out.bare_number(number)));
        }
    }

    #[inline]
    pub fn slice(&mut self, tag: u32, bytes: &[u8]) {
        self.header(tag, bytes.len());
        self.bytes.extend_from_slice(bytes);
    }

    pub fn slice_unless_empty(&mut self, tag: u32, bytes: &[u8]) {
        if !bytes.is_empty() {
            self.slice(tag, bytes);
        }
    }

    /// Appends what precedes `length` bytes of content.
    #[inline]
    pub fn header(&mut self, tag: u32, length: usize) {
        encode_key(tag, WireType::LengthDelimited, self.bytes);
        encode_varint(length as u64, self.bytes);
    }

    /// Appends a field that holds whatever `content` appends.
    #[inline]
    pub fn nested(&mut self, tag: u32, content: impl FnOnce(&mut Self)) {
        self.nested_of_at_least(tag, 0, content);
    }

    /// Like [`Self::nested`], but does not move the content if its length takes as many bytes as `bytes_min`.
    #[inline]
    pub fn nested_of_at_least(&mut self, tag: u32, bytes_min: usize, content: impl FnOnce(&mut Self)) {
        self.header(tag, bytes_min);
        let content_at = self.bytes.len();
        content(self);
        self.write_length(content_at - encoded_len_varint(bytes_min as u64), content_at);
    }

    fn write_length(&mut self, prefix_at: usize, content_at: usize) {
        let end = self.bytes.len();
        let length = (end - content_at) as u64;
        let prefix_end = prefix_at + encoded_len_varint(length);
        if prefix_end != content_at {
            self.bytes.resize(end + prefix_end.strict_sub(content_at), 0);
            self.bytes.copy_within(content_at..end, prefix_end);
        }
        crate::write_padded_varint(&mut self.bytes[prefix_at..prefix_end], length);
    }

    /// Appends a list message, in which `put` appends the fields of each item.
    pub fn list<T>(
        &mut self,
        tag: u32,
        items: impl IntoIterator<Item = T>,
        mut put: impl FnMut(&mut Self, T),
    ) {
        self.nested(tag, |out| {
            for item in items {
                out.nested(ITEMS, |out| put(out, item));
            }
        });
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
            Writer::new(&mut expected).slice(3, &content);

            for bytes_min in [0, length / 2, length] {
                let mut bytes = vec![9];
                Writer::new(&mut bytes).nested_of_at_least(3, bytes_min, |out| out.bytes.extend(&content));
                assert!(bytes == expected, "{length} bytes, estimated as {bytes_min}");
            }
        }
    }
}
