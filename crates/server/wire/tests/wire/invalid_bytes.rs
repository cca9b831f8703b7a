//! Tests of decoding invalid bytes: random ones, and valid ones that were corrupted on disk or modified by a
//! client.

use bytes::Bytes;
use cartwheel_core::id::OpId;
use cartwheel_core::message::{Message, ReplicaMessage};
use cartwheel_core::version::{Context, Dot, VersionVector};
use cartwheel_core::{Key, Record};
use cartwheel_testkit::arbitrary::{AnyCluster, AnyContext, AnyKey, AnyMessage, AnyRecord};
use cartwheel_wire::{
    DecodeError, decode_cluster, decode_context, decode_key, decode_message, decode_record, encode_cluster,
    encode_context, encode_key, encode_message, encode_record,
};

use crate::golden::{dot, siblings};

fn decode_as_anything(bytes: &[u8]) {
    let shared = Bytes::copy_from_slice(bytes);
    drop(decode_message(shared.clone()));
    drop(decode_record(shared));
    drop(decode_context(bytes));
    drop(decode_cluster(bytes));
    drop(decode_key(bytes));
}

/// Changes one byte of `bytes`, and removes up to three bytes from the end.
fn damage(bytes: &[u8], at: usize, flip: u8, cut: usize) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    if bytes.is_empty() {
        return bytes;
    }
    let len = bytes.len();
    bytes[at % len] ^= flip;
    bytes.truncate(len - cut % len.min(4));
    bytes
}

cartwheel_laws::laws! {
    fn random_bytes_never_panic(bytes: Vec<u8>) -> bool {
        decode_as_anything(&bytes);
        true
    }

    fn damaged_messages_never_panic(message: AnyMessage, at: usize, flip: u8, cut: usize) -> bool {
        decode_as_anything(&damage(&encode_message(&message.0), at, flip, cut));
        true
    }

    fn damaged_records_never_panic(record: AnyRecord, at: usize, flip: u8, cut: usize) -> bool {
        let bytes = encode_record(&record.0).expect("the value is within the limits");
        decode_as_anything(&damage(&bytes, at, flip, cut));
        true
    }

    /// If a damaged state can be decoded, merging it and planning with it must not panic either.
    fn damaged_clusters_never_panic(cluster: AnyCluster, at: usize, flip: u8, cut: usize) -> bool {
        let bytes = encode_cluster(&cluster.0).expect("the value is within the limits");
        if let Ok(mut hostile) = decode_cluster(&damage(&bytes, at, flip, cut)) {
            let ours = cluster.0;
            if ours.is_same_cluster(&hostile) {
                let again = hostile.clone();
                hostile.merge(&ours);
                hostile.merge(&again);
                drop(hostile.plan());
            }
        }
        true
    }

    /// A disk key is accepted only if it is exactly the encoding of its key.
    fn damaged_keys_are_refused(key: AnyKey, at: usize, flip: u8, cut: usize) -> bool {
        let bytes = encode_key(&key.0);
        let damaged = damage(&bytes, at, flip, cut);
        damaged == bytes || decode_key(&damaged).is_err()
    }

    fn damaged_contexts_are_refused(context: AnyContext, at: usize, flip: u8, cut: usize) -> bool {
        let bytes = encode_context(&context.0);
        let damaged = damage(&bytes, at, flip, cut);
        damaged == bytes || decode_context(&damaged).is_err()
    }
}

#[test]
fn invalid_contexts_are_refused_with_specific_errors() {
    let bytes = encode_context(&Context(VersionVector::from_iter([dot(1, 2)])));
    assert_eq!(decode_context(b""), Err(DecodeError::ContextShort { len: 0 }));
    assert_eq!(
        decode_context(&bytes[..4]),
        Err(DecodeError::ContextShort { len: 4 })
    );
    assert_eq!(decode_context(&bytes[..9]), Err(DecodeError::ContextChecksum));
    let mut newer = bytes.to_vec();
    newer[0] = 3;
    assert_eq!(
        decode_context(&newer),
        Err(DecodeError::ContextFormat { found: 3, known: 2 })
    );
}

#[test]
fn a_key_with_a_wrong_token_is_refused() {
    let key = Key::new(b"carts", b"alice");
    let mut bytes = encode_key(&key).to_vec();
    bytes[7] ^= 1;
    let expected = key.token().0;
    assert_eq!(
        decode_key(&bytes),
        Err(DecodeError::Token {
            stored: expected ^ 1,
            expected
        })
    );
}

fn read_reply_with(siblings: cartwheel_core::version::Siblings) -> Vec<u8> {
    encode_message(&Message::Replica(ReplicaMessage::ReadReply {
        op: OpId(1),
        result: Ok(siblings),
        is_behind: false,
    }))
    .to_vec()
}

fn replace_bytes(bytes: &[u8], from: &[u8], to: &[u8]) -> Bytes {
    assert_eq!(from.len(), to.len(), "the replacement must have the same length");
    let at = bytes
        .windows(from.len())
        .position(|window| window == from)
        .expect("the bytes contain the pattern");
    let mut bytes = bytes.to_vec();
    bytes[at..at + from.len()].copy_from_slice(to);
    bytes.into()
}

/// Returns the last six bytes of an encoded dot: field 3 (boot 3), field 4 (sequence 1) and field 5 (the
/// counter).
fn encoded_tail(dot: Dot) -> [u8; 6] {
    let counter = u8::try_from(dot.counter).expect("the counter fits into one byte");
    [0x18, 3, 0x20, 1, 0x28, counter]
}

#[test]
fn a_dot_with_counter_zero_is_refused() {
    let bytes = read_reply_with(siblings());
    let mut zero = encoded_tail(dot(1, 2));
    zero[5] = 0;
    assert_eq!(
        decode_message(replace_bytes(&bytes, &encoded_tail(dot(1, 2)), &zero)),
        Err(DecodeError::ZeroCounter)
    );
}

/// A dot with a larger counter is rejected no matter who sends it. Otherwise the actor could run out of
/// counters.
#[test]
fn a_dot_with_a_counter_above_the_maximum_is_refused() {
    let context = |counter| Context(VersionVector::from_iter([dot(1, counter)]));
    let last = context(Dot::COUNTER_MAX);
    assert_eq!(decode_context(&encode_context(&last)), Ok(last));
    for got in [Dot::COUNTER_MAX + 1, u64::MAX - 1, u64::MAX] {
        let refused = DecodeError::OutOfRange {
            field: "counter of a dot",
            got,
        };
        assert_eq!(
            decode_context(&encode_context(&context(got))),
            Err(refused.clone())
        );
        let record = Record {
            last_dot: Some(dot(1, got)),
            ..Record::default()
        };
        assert_eq!(
            decode_record(
                encode_record(&record)
                    .expect("the record is within the limits")
                    .into()
            ),
            Err(refused)
        );
    }
}

#[test]
fn a_version_in_its_own_causal_history_is_refused() {
    let bytes = read_reply_with(siblings());
    let claimed = replace_bytes(&bytes, &encoded_tail(dot(1, 1)), &encoded_tail(dot(1, 2)));
    assert_eq!(decode_message(claimed), Err(DecodeError::OwnPast(dot(1, 2))));
}

/// Encodes `bytes` as a length-delimited field.
fn field(number: u8, bytes: &[u8]) -> Vec<u8> {
    let len = u8::try_from(bytes.len()).expect("short");
    [&[number << 3 | 2, len], bytes].concat()
}

/// Decodes a cluster state with the ring `ring`, without members or staged changes.
fn with_ring(ring: &[u8]) -> Result<cartwheel_core::membership::Cluster, DecodeError> {
    decode_cluster(&[field(1, b""), field(2, ring), field(3, &field(3, b""))].concat())
}

#[test]
fn invalid_rings_are_refused() {
    let node = field(2, &7_u64.to_le_bytes());
    let owners = |owners: &[u8]| field(3, owners);
    assert!(with_ring(&[&node[..], &owners(&[0; 8])].concat()).is_ok());
    for ring in [
        vec![],
        owners(&[0; 8]),
        [&node[..], &owners(&[0; 7])].concat(),
        [&node[..], &owners(&[0, 0, 0, 1, 0, 0, 0, 0])].concat(),
    ] {
        assert!(
            matches!(with_ring(&ring), Err(DecodeError::OutOfRange { .. })),
            "{ring:?}"
        );
    }
    // The next owners have a different number of partitions.
    let next = field(4, &[&[8, 1][..], &field(2, &[0; 16])].concat());
    let ring = [&node[..], &owners(&[0; 8]), &next].concat();
    assert!(matches!(with_ring(&ring), Err(DecodeError::OutOfRange { .. })));
    // This release does not know the phase.
    let next = field(4, &[&[8, 3][..], &field(2, &[0; 8])].concat());
    let ring = [&node[..], &owners(&[0; 8]), &next].concat();
    assert_eq!(
        with_ring(&ring),
        Err(DecodeError::UnknownCode {
            what: "phase",
            code: 3
        })
    );
}
