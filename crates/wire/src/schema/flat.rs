use bytes::{Buf, BufMut};
use prost::encoding::{DecodeContext, WireType};
use prost::{DecodeError, Message};

/// Contains a message whose fields belong to the surrounding message. For `prost`, this is a `oneof`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct FlatMessage<M>(pub M);

impl<M: Message + Default> FlatMessage<M> {
    pub fn encode(&self, buf: &mut impl BufMut) {
        self.0.encode_raw(buf);
    }

    pub fn encoded_len(&self) -> usize {
        self.0.encoded_len()
    }

    pub fn merge(
        message: &mut Option<Self>,
        tag: u32,
        wire_type: WireType,
        buf: &mut impl Buf,
        ctx: DecodeContext,
    ) -> Result<(), DecodeError> {
        message.get_or_insert_default().0.merge_field(tag, wire_type, buf, ctx)
    }
}
