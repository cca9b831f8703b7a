use bytes::{Buf, BufMut};
use prost::DecodeError;
use prost::encoding::{self, DecodeContext, WireType};

/// The message `{ repeated T items = 1; }` with at most `MAX` items.
///
/// With the derived code, the limit could be checked only after the whole list was decoded. That would be dangerous,
/// because an empty item of two bytes becomes a struct of up to 200 bytes. This type therefore checks the limit while
/// it decodes. It skips further items and sets [`overflow`](Self::overflow). The conversion to the core's types then
/// refuses the message.
#[derive(Clone, Debug, PartialEq)]
pub struct BoundedList<T, const MAX: usize> {
    pub items: Vec<T>,
    pub overflow: bool,
}

const ITEMS: u32 = 1;

impl<T, const MAX: usize> Default for BoundedList<T, MAX> {
    fn default() -> Self {
        Self { items: Vec::new(), overflow: false }
    }
}

impl<T, const MAX: usize> FromIterator<T> for BoundedList<T, MAX> {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Self {
        Self { items: items.into_iter().collect(), overflow: false }
    }
}

impl<T: prost::Message + Default, const MAX: usize> prost::Message for BoundedList<T, MAX> {
    fn encode_raw(&self, buf: &mut impl BufMut) {
        encoding::message::encode_repeated(ITEMS, &self.items, buf);
    }

    fn merge_field(
        &mut self,
        tag: u32,
        wire_type: WireType,
        buf: &mut impl Buf,
        ctx: DecodeContext,
    ) -> Result<(), DecodeError> {
        if tag == ITEMS && self.items.len() < MAX {
            return encoding::message::merge_repeated(wire_type, &mut self.items, buf, ctx);
        }
        self.overflow |= tag == ITEMS;
        encoding::skip_field(wire_type, tag, buf, ctx)
    }

    fn encoded_len(&self) -> usize {
        encoding::message::encoded_len_repeated(ITEMS, &self.items)
    }

    fn clear(&mut self) {
        *self = Self::default();
    }
}
