//! The on-disk format of a record:
//!
//! | bytes | content |
//! |---|---|
//! | 1 | format, 1 |
//! | 4 | crc32c of the format byte, the disk key and the payload, little-endian |
//! | rest | payload: the record in protobuf ([`cartwheel_wire::encode_record`]) |
//!
//! The checksum covers the key, so that it also detects a record stored under the wrong key.

use bytes::Bytes;
use cartwheel_core::Record;
use cartwheel_wire::{DecodeError, EncodeError, decode_record, encode_record_after};
use thiserror::Error;

const FORMAT: u8 = 1;
const HEADER_BYTES: usize = 5;

#[derive(Debug, PartialEq, Eq, Error)]
pub enum Damage {
    #[error("it is truncated: {0} bytes")]
    Short(usize),
    #[error("it has format {0}; expected {FORMAT}")]
    Format(u8),
    #[error("it fails its checksum")]
    Checksum,
    #[error("its checksum is valid, but its content is not: {0}")]
    Content(#[from] DecodeError),
}

pub fn encode_with_checksum(disk_key: &[u8], record: &Record) -> Result<Vec<u8>, EncodeError> {
    let mut encoded = encode_record_after(&[FORMAT; HEADER_BYTES], record)?;
    let checksum = checksum(disk_key, &encoded[HEADER_BYTES..]);
    encoded[1..HEADER_BYTES].copy_from_slice(&checksum.to_le_bytes());
    Ok(encoded)
}

/// Verifies and decodes a record. Its values share the memory of `encoded`.
pub fn decode_with_checksum(disk_key: &[u8], encoded: &Bytes) -> Result<Record, Damage> {
    let (header, payload) = encoded
        .split_first_chunk::<HEADER_BYTES>()
        .ok_or(Damage::Short(encoded.len()))?;
    let [format, crc @ ..] = *header;
    if format != FORMAT {
        return Err(Damage::Format(format));
    }
    if u32::from_le_bytes(crc) != checksum(disk_key, payload) {
        return Err(Damage::Checksum);
    }
    Ok(decode_record(encoded.slice(HEADER_BYTES..))?)
}

fn checksum(disk_key: &[u8], payload: &[u8]) -> u32 {
    let header = crc32c::crc32c_append(crc32c::crc32c(&[FORMAT]), disk_key);
    crc32c::crc32c_append(header, payload)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_does_not_change() {
        let record = Record::default();
        let encoded = encode_with_checksum(b"k", &record).expect("the record is within the size limit");
        assert_eq!(encoded, GOLDEN);
        assert_eq!(decode_with_checksum(b"k", &encoded.into()), Ok(record));
    }

    const GOLDEN: [u8; 7] = [1, 0x52, 0x97, 0x2d, 0xdb, 0x0a, 0];

    #[test]
    fn every_flipped_bit_is_detected() {
        let encoded = Bytes::from(
            encode_with_checksum(b"k", &Record::default()).expect("the record is within the size limit"),
        );
        for bit in 0..encoded.len() * 8 {
            let mut flipped = encoded.to_vec();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(decode_with_checksum(b"k", &flipped.into()).is_err(), "bit {bit}");
        }
        for len in 0..encoded.len() {
            assert!(
                decode_with_checksum(b"k", &encoded.slice(..len)).is_err(),
                "cut to {len} bytes"
            );
        }
        assert_eq!(decode_with_checksum(b"l", &encoded), Err(Damage::Checksum));
    }
}
