//! Framing for messages between the processes. A message consists of the length of the rest (`u32`), its kind
//! (`u8`), the request ID (`u64`), the key length (`u16`), the key, and the value.

use bytes::{Buf, BufMut, Bytes, BytesMut};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Put = 1,
    Get = 2,
    Stored = 3,
    /// The value is empty if the sender has no copy.
    Found = 4,
}

pub struct Frame {
    pub kind: Kind,
    /// Chosen by the process that started the request.
    pub id: u64,
    pub key: Bytes,
    pub value: Bytes,
}

const LENGTH_BYTES: usize = 4;
/// The size of the kind, ID and key length.
const HEAD_BYTES: usize = 11;

/// Appends a message. The key must be shorter than 64 KiB.
pub fn put(out: &mut BytesMut, kind: Kind, id: u64, key: &[u8], value: &[u8]) {
    out.put_u32((HEAD_BYTES + key.len() + value.len()) as u32);
    out.put_u8(kind as u8);
    out.put_u64(id);
    out.put_u16(key.len() as u16);
    out.put_slice(key);
    out.put_slice(value);
}

/// Removes the first message from `incoming`, or returns `None` if it is still incomplete.
pub fn take(incoming: &mut BytesMut) -> Option<Frame> {
    let length = u32::from_be_bytes(*incoming.first_chunk::<LENGTH_BYTES>()?) as usize;
    let frame_bytes = LENGTH_BYTES + length;
    if incoming.len() < frame_bytes {
        incoming.reserve(frame_bytes - incoming.len());
        return None;
    }

    let mut frame = incoming.split_to(frame_bytes).freeze();
    frame.advance(LENGTH_BYTES);
    let kind = match frame.get_u8() {
        1 => Kind::Put,
        2 => Kind::Get,
        3 => Kind::Stored,
        _ => Kind::Found,
    };
    let id = frame.get_u64();
    let key_bytes = usize::from(frame.get_u16());
    let key = frame.split_to(key_bytes);
    Some(Frame {
        kind,
        id,
        key,
        value: frame,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decodes_messages_byte_by_byte() {
        let mut bytes = BytesMut::new();
        put(&mut bytes, Kind::Put, 7, b"key", b"value");
        put(&mut bytes, Kind::Stored, 8, b"", b"");
        let mut incoming = BytesMut::new();
        let mut seen = Vec::new();
        for byte in bytes {
            incoming.put_u8(byte);
            seen.extend(take(&mut incoming).map(|frame| (frame.kind, frame.id, frame.key, frame.value)));
        }
        let put = (
            Kind::Put,
            7,
            Bytes::from_static(b"key"),
            Bytes::from_static(b"value"),
        );
        assert_eq!(seen, [put, (Kind::Stored, 8, Bytes::new(), Bytes::new())]);
    }
}
