//! The counts of a counter. Generated code measures a message once more for each message around it, and a busy
//! count has hundreds of numbers of variable length. So the encoder turns the counts into bytes first.

use bytes::{Buf, BufMut};
use prost::DecodeError;
use prost::encoding::{DecodeContext, WireType, message};

use super::{BoundedList, Count, tags};
use crate::limits::VECTOR_ENTRIES_MAX;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct CountList {
    /// Filled by the decoder.
    pub decoded: BoundedList<Count, VECTOR_ENTRIES_MAX>,
    encoded: Vec<u8>,
}

impl FromIterator<Count> for CountList {
    fn from_iter<I: IntoIterator<Item = Count>>(counts: I) -> Self {
        /// The typical sizes of a count without its requests, and of a request.
        const COUNT_BYTES: usize = 64;
        const REQUEST_BYTES: usize = 10;

        let mut list = Self::default();
        for count in counts {
            list.encoded
                .reserve(COUNT_BYTES + REQUEST_BYTES * count.requests.len());
            message::encode(tags::LIST_ITEMS, &count, &mut list.encoded);
        }
        list
    }
}

impl prost::Message for CountList {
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
