//! Estimates the memory that a decoded message needs in addition to its encoded bytes. Each list element
//! becomes a separate struct, although its encoding can be as short as two bytes.

use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

use super::code;
use super::frame::Frame;

/// The maximum size of a list element that is a message, in bytes.
const MESSAGE_BYTES: usize = 256;
/// The maximum size of a list element that is a string, in bytes.
const STRING_BYTES: usize = 48;
const DEPTH_MAX: u32 = 100;

/// The kinds of messages that contain lists.
#[derive(Clone, Copy)]
enum MessageKind {
    Put,
    Content,
    Update,
    Op,
    Set,
    Map,
    MapUpdate,
}

impl MessageKind {
    /// Returns the size of the field `tag` if it is an element of a list, and its kind if it is a message
    /// that contains lists.
    fn field(self, tag: u32) -> (usize, Option<Self>) {
        match (self, tag) {
            (Self::Put, 4) => (0, Some(Self::Content)),
            (Self::Content, 6 | 9 | 10) | (Self::Map, 1) => (MESSAGE_BYTES, None),
            (Self::Update, 5) => (0, Some(Self::Op)),
            // Sets, HyperLogLogs and grow-only sets have lists of strings in the same fields.
            (Self::Op, 2 | 4 | 5) | (Self::MapUpdate, 3) => (0, Some(Self::Set)),
            (Self::Op, 3) | (Self::MapUpdate, 6) => (0, Some(Self::Map)),
            (Self::Set, 1 | 2) => (STRING_BYTES, None),
            (Self::Map, 2) => (MESSAGE_BYTES, Some(Self::MapUpdate)),
            _ => (0, None),
        }
    }

    /// Returns the size of all lists in a message. Stops at the first invalid field, as the decoder does.
    fn list_bytes(self, mut bytes: &[u8], depth: u32) -> usize {
        let mut total = 0;
        while !bytes.is_empty() && depth <= DEPTH_MAX {
            let Ok((tag, wire_type)) = decode_key(&mut bytes) else {
                break;
            };
            if wire_type != WireType::LengthDelimited {
                if skip_field(wire_type, tag, &mut bytes, DecodeContext::default()).is_err() {
                    break;
                }
                continue;
            }

            let length = decode_varint(&mut bytes)
                .ok()
                .and_then(|length| usize::try_from(length).ok());
            let Some((field, rest)) = length.and_then(|length| bytes.split_at_checked(length)) else {
                break;
            };
            bytes = rest;

            let (element_bytes, kind) = self.field(tag);
            total += element_bytes;
            if let Some(kind) = kind {
                total += kind.list_bytes(field, depth + 1);
            }
        }
        total
    }
}

/// Returns the approximate size of all lists in a request, in bytes.
pub fn list_memory(frame: &Frame) -> usize {
    match frame.code {
        code::PUT_REQ => MessageKind::Put.list_bytes(&frame.body, 0),
        code::DT_UPDATE_REQ => MessageKind::Update.list_bytes(&frame.body, 0),
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use std::mem::size_of;

    use bytes::Bytes;
    use prost::Message;

    use super::super::message::{DtOp, DtUpdateReq, MapOp, MapUpdate, RpbContent, RpbLink, RpbPutReq, SetOp};
    use super::*;

    fn weight_of(code: u8, message: &impl Message) -> usize {
        list_memory(&Frame {
            code,
            body: message.encode_to_vec().into(),
        })
    }

    #[test]
    fn nested_list_elements_are_counted() {
        let empty = |elements| vec![Bytes::new(); elements];
        let inner = MapOp {
            updates: vec![MapUpdate::default(); 10],
            ..MapOp::default()
        };
        let set = SetOp {
            adds: empty(3),
            removes: empty(4),
        };
        let outer = MapUpdate {
            map_op: Some(inner),
            set_op: Some(set),
            register_op: Some("x".into()),
            ..MapUpdate::default()
        };
        let op = MapOp {
            updates: vec![outer],
            ..MapOp::default()
        };
        let op = DtOp {
            map_op: Some(op),
            ..DtOp::default()
        };
        let update = DtUpdateReq {
            op,
            ..DtUpdateReq::default()
        };
        let expected = 11 * MESSAGE_BYTES + 7 * STRING_BYTES;
        assert_eq!(weight_of(code::DT_UPDATE_REQ, &update), expected);
        assert!(size_of::<MapUpdate>() <= MESSAGE_BYTES && size_of::<Bytes>() <= STRING_BYTES);

        let links = vec![RpbLink::default(); 5];
        let content = RpbContent {
            links,
            value: vec![0x32; 100].into(),
            ..RpbContent::default()
        };
        let put = RpbPutReq {
            content,
            ..RpbPutReq::default()
        };
        assert_eq!(weight_of(code::PUT_REQ, &put), 5 * MESSAGE_BYTES);
        assert!(size_of::<RpbLink>() <= MESSAGE_BYTES);
        assert_eq!(weight_of(code::GET_REQ, &put), 0);
    }

    #[test]
    fn invalid_messages_are_counted_up_to_the_error() {
        for cut in [
            &[0x2a][..],
            &[0x2a, 0x05, 0x1a],
            &[0x2a, 0x02, 0x1a, 0xff],
            &[0xff; 40],
        ] {
            assert_eq!(
                list_memory(&Frame {
                    code: code::DT_UPDATE_REQ,
                    body: Bytes::copy_from_slice(cut)
                }),
                0
            );
        }
    }
}
