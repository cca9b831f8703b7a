use bytes::Bytes;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

use super::{Field, Number, Result};
use crate::error::{DecodeError, check_limit};

/// The fields below this number are found without a search.
const INDEXED: usize = 12;
/// Cartwheel writes a message in at most two parts.
const PARTS_MAX: usize = 16;

/// One occurrence of a field.
#[derive(Clone, Copy)]
enum Value<'a> {
    Number(WireType, u64),
    Slice(&'a [u8]),
}

/// The fields of a well-formed message, which can be read in any order. Those that nobody asks for are ignored.
pub struct Fields<'a> {
    /// The buffer that contains the message, if values can share it.
    source: Option<&'a Bytes>,
    /// Protobuf merges the occurrences of a message, which is the same as reading one after the other.
    first_part: &'a [u8],
    later_parts: Vec<&'a [u8]>,
    last: [Option<Value<'a>>; INDEXED],
    /// Has a bit for each indexed field that occurs more than once.
    repeated: u16,
}

impl<'a> Fields<'a> {
    #[inline(always)]
    pub fn of(bytes: &'a [u8], source: Option<&'a Bytes>) -> Result<Self> {
        let mut fields = Self {
            source,
            first_part: bytes,
            later_parts: Vec::new(),
            last: [None; INDEXED],
            repeated: 0,
        };
        fields.index(bytes)?;
        Ok(fields)
    }

    fn index(&mut self, mut part: &'a [u8]) -> Result<()> {
        while !part.is_empty() {
            let (tag, value) = take_field(&mut part)?;
            if let Some(last) = self.last.get_mut(tag as usize)
                && let Some(earlier) = last.replace(value)
            {
                self.repeated |= 1 << tag;
                if earlier.wire_type() != value.wire_type() {
                    *last = Some(Value::MIXED);
                }
            }
        }
        Ok(())
    }

    fn all(&self) -> impl Iterator<Item = (u32, Value<'a>)> {
        let mut part = self.first_part;
        let mut later = self.later_parts.iter();
        std::iter::from_fn(move || {
            while part.is_empty() {
                part = later.next()?;
            }
            take_field(&mut part).ok()
        })
    }

    fn occurrences(&self, tag: u32) -> impl Iterator<Item = Value<'a>> {
        let only = self
            .last
            .get(tag as usize)
            .filter(|_| self.repeated >> tag & 1 == 0);
        let mut search = only.is_none().then(|| self.all());
        let mut only = only.copied().flatten();
        std::iter::from_fn(move || match &mut search {
            Some(all) => all.find(|(found, _)| *found == tag).map(|(_, value)| value),
            None => only.take(),
        })
    }

    #[inline]
    fn last(&self, tag: u32) -> Option<Value<'a>> {
        match self.last.get(tag as usize) {
            Some(last) => *last,
            None => self.search_last(tag),
        }
    }

    #[inline(never)]
    fn search_last(&self, tag: u32) -> Option<Value<'a>> {
        self.occurrences(tag).last()
    }

    #[inline]
    pub fn has(&self, tag: u32) -> bool {
        self.last(tag).is_some()
    }

    #[inline]
    pub fn get<T: Field>(&self, tag: u32) -> Result<T> {
        T::read(self, tag)
    }

    /// Returns the number of the last field that has its bit in `oneof`.
    pub fn choice(&self, oneof: u64) -> Option<u32> {
        let tags = self.all().map(|(tag, _)| tag);
        tags.filter(|tag| oneof.unbounded_shr(*tag) & 1 == 1).last()
    }

    #[inline]
    pub fn number<N: Number>(&self, tag: u32) -> Result<N> {
        match self.last(tag) {
            None => N::from_raw(0),
            Some(Value::Number(wire_type, raw)) if wire_type == N::WIRE_TYPE => N::from_raw(raw),
            Some(_) => Err(DecodeError::WrongType { tag }),
        }
    }

    /// Reads a repeated number, whether it is packed or not.
    pub fn numbers<N: Number>(&self, tag: u32) -> Result<Vec<N>> {
        let mut numbers = Vec::new();
        for value in self.occurrences(tag) {
            match value {
                Value::Slice(mut packed) => {
                    while !packed.is_empty() {
                        numbers.push(N::from_raw(take_number(N::WIRE_TYPE, &mut packed)?)?);
                    }
                }
                Value::Number(wire_type, raw) if wire_type == N::WIRE_TYPE => numbers.push(N::from_raw(raw)?),
                Value::Number(..) => return Err(DecodeError::WrongType { tag }),
            }
        }
        Ok(numbers)
    }

    #[inline]
    pub fn slice(&self, tag: u32) -> Result<&'a [u8]> {
        self.last(tag).map_or(Ok(&[]), |value| value.slice(tag))
    }

    pub fn slices(&self, tag: u32) -> impl Iterator<Item = Result<&'a [u8]>> {
        self.occurrences(tag).map(move |value| value.slice(tag))
    }

    /// Returns a slice of this message without copying it, if that is possible.
    pub fn share(&self, slice: &[u8]) -> Bytes {
        match self.source {
            Some(source) => source.slice_ref(slice),
            None => Bytes::copy_from_slice(slice),
        }
    }

    /// Reads a nested message that every version of the format writes.
    #[inline(always)]
    pub fn message(&self, tag: u32, name: &'static str) -> Result<Self> {
        if !self.has(tag) {
            return Err(DecodeError::Missing { field: name });
        }
        self.message_or_empty(tag)
    }

    #[inline(always)]
    pub fn message_or_empty(&self, tag: u32) -> Result<Self> {
        if (tag as usize) < INDEXED && self.repeated >> tag & 1 == 0 {
            Self::of(self.slice(tag)?, self.source)
        } else {
            self.merged(tag)
        }
    }

    fn merged(&self, tag: u32) -> Result<Self> {
        let mut parts = self.slices(tag);
        let mut message = Self::of(parts.next().unwrap_or(Ok(&[]))?, self.source)?;
        for part in parts {
            check_limit("parts of a message", 2 + message.later_parts.len(), PARTS_MAX)?;
            let part = part?;
            message.later_parts.push(part);
            message.index(part)?;
        }
        Ok(message)
    }

    /// Reads a repeated message. The limit applies while reading, because an item of two bytes can become a struct of 200.
    pub fn repeated<T, C: FromIterator<T>>(
        &self,
        tag: u32,
        (what, max): (&'static str, usize),
        mut read: impl FnMut(&Self) -> Result<T>,
    ) -> Result<C> {
        let item = |(count, item): (usize, Result<_>)| {
            check_limit(what, count, max)?;
            read(&Self::of(item?, self.source)?)
        };
        (1..).zip(self.slices(tag)).map(item).collect()
    }
}

impl<'a> Value<'a> {
    /// Stands for occurrences of different types, of which only a repeated number accepts both.
    const MIXED: Self = Self::Number(WireType::EndGroup, 0);

    fn wire_type(self) -> WireType {
        match self {
            Self::Number(wire_type, _) => wire_type,
            Self::Slice(_) => WireType::LengthDelimited,
        }
    }

    #[inline]
    fn slice(self, tag: u32) -> Result<&'a [u8]> {
        match self {
            Self::Slice(slice) => Ok(slice),
            Self::Number(..) => Err(DecodeError::WrongType { tag }),
        }
    }
}

#[inline(always)]
fn take_field<'a>(bytes: &mut &'a [u8]) -> Result<(u32, Value<'a>)> {
    let (tag, wire_type) = decode_key(bytes)?;
    let value = match wire_type {
        WireType::LengthDelimited => {
            let length = usize::try_from(decode_varint(bytes)?).unwrap_or(usize::MAX);
            Value::Slice(bytes.split_off(..length).ok_or(DecodeError::Truncated)?)
        }
        WireType::StartGroup | WireType::EndGroup => {
            skip_field(wire_type, tag, bytes, DecodeContext::default())?;
            Value::Number(wire_type, 0)
        }
        _ => Value::Number(wire_type, take_number(wire_type, bytes)?),
    };
    Ok((tag, value))
}

#[inline(always)]
fn take_number(wire_type: WireType, bytes: &mut &[u8]) -> Result<u64> {
    let length = match wire_type {
        WireType::SixtyFourBit => 8,
        WireType::ThirtyTwoBit => 4,
        _ => return Ok(decode_varint(bytes)?),
    };
    let mut number = [0; 8];
    number[..length].copy_from_slice(bytes.split_off(..length).ok_or(DecodeError::Truncated)?);
    Ok(u64::from_le_bytes(number))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_in_too_many_parts_is_refused() {
        for (parts, is_accepted) in [(PARTS_MAX, true), (PARTS_MAX + 1, false)] {
            let bytes = [0x0a, 0].repeat(parts);
            let fields = Fields::of(&bytes, None).unwrap();
            assert_eq!(fields.message(1, "").is_ok(), is_accepted);
        }
    }
}
