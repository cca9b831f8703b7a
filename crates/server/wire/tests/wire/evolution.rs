//! Tests that an older release can read what a newer one writes, because nodes are upgraded one at a time.

use bytes::Bytes;
use cartwheel_core::Key;
use cartwheel_core::id::OpId;
use cartwheel_core::message::{ForwardMessage, Message, ReplicaMessage};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::Context;
use cartwheel_wire::{
    DecodeError, decode_cluster, decode_context, decode_message, encode_cluster, encode_context,
    encode_message,
};
use prost::Message as _;

use crate::golden::{cluster, siblings};

#[derive(Clone, PartialEq, prost::Message)]
struct NewerEnvelope {
    #[prost(message, optional, tag = "1")]
    replica: Option<NewerReplica>,
    #[prost(string, tag = "77")]
    trace: String,
}

#[derive(Clone, PartialEq, prost::Message)]
struct NewerReplica {
    #[prost(fixed64, tag = "1")]
    op: u64,
    #[prost(message, optional, tag = "5")]
    write_reply: Option<NewerWriteReply>,
    #[prost(uint64, tag = "40")]
    queue_len: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct NewerWriteReply {
    #[prost(message, optional, tag = "1")]
    held: Option<EmptyMessage>,
    #[prost(uint32, optional, tag = "2")]
    error: Option<u32>,
    #[prost(message, optional, tag = "4")]
    disk_full: Option<EmptyMessage>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct EmptyMessage {}

/// A context as release 3bf0cfc decodes it, with only the dots.
#[derive(Clone, PartialEq, prost::Message)]
struct OlderContext {
    #[prost(message, repeated, tag = "1")]
    dots: Vec<EmptyMessage>,
}

#[test]
fn older_nodes_ignore_the_time_and_the_receipts_in_a_context() {
    let context = Context(
        siblings()
            .context()
            .0
            .with_latest(WallTime(1_767_225_600_000_000)),
    );
    let bytes = encode_context(&context);
    let decoded = decode_context(&bytes).expect("encoded bytes can be decoded");
    assert_eq!((decoded.0.latest(), &decoded), (context.0.latest(), &context));
    let body = &bytes[5..];
    let older = OlderContext::decode(body).expect("readable");
    assert_eq!(older.dots.len(), context.0.entries().len());
    let from_older = encode_context(&Context(context.0.entries().iter().copied().collect()));
    assert_eq!(
        decode_context(&from_older)
            .expect("encoded bytes can be decoded")
            .0
            .latest(),
        WallTime(0)
    );
    assert!(bytes[5..].starts_with(&from_older[5..]), "the dots come first");
}

#[derive(Clone, PartialEq, prost::Message)]
struct OlderEnvelope {
    #[prost(message, optional, tag = "1")]
    replica: Option<OlderReplica>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct OlderReplica {
    #[prost(fixed64, tag = "1")]
    op: u64,
    #[prost(message, optional, tag = "2")]
    read: Option<OlderKey>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct OlderKey {
    #[prost(bytes = "vec", optional, tag = "1")]
    bucket_type: Option<Vec<u8>>,
    #[prost(bytes = "vec", tag = "2")]
    bucket: Vec<u8>,
    #[prost(bytes = "vec", tag = "3")]
    key: Vec<u8>,
}

#[test]
fn older_nodes_read_a_request_for_a_digest_as_a_read() {
    let op = OpId(5);
    let key = Key::new(b"carts", b"alice");
    let read = ReplicaMessage::Read { op, key: key.clone() };
    let read_digest = ReplicaMessage::ReadDigest {
        op,
        key,
        digest_reply_bytes_min: 1,
    };
    let [read, read_digest] = [read, read_digest]
        .map(|message| OlderEnvelope::decode(encode_message(&Message::Replica(message))).expect("readable"));
    assert!(
        read.replica
            .as_ref()
            .is_some_and(|replica| replica.read.is_some())
    );
    assert_eq!(read, read_digest);
}

fn newer(write_reply: NewerWriteReply) -> Bytes {
    let replica = NewerReplica {
        op: 5,
        write_reply: Some(write_reply),
        queue_len: 12,
    };
    NewerEnvelope {
        replica: Some(replica),
        trace: "t-1".into(),
    }
    .encode_to_vec()
    .into()
}

#[test]
fn added_fields_are_ignored() {
    let bytes = newer(NewerWriteReply {
        held: Some(EmptyMessage {}),
        ..Default::default()
    });
    let expected = Message::Replica(ReplicaMessage::WriteReply {
        op: OpId(5),
        result: Ok(()),
    });
    assert_eq!(decode_message(bytes), Ok(expected));
}

#[test]
fn an_unknown_result_is_not_mistaken_for_an_acknowledgement() {
    let bytes = newer(NewerWriteReply {
        disk_full: Some(EmptyMessage {}),
        ..Default::default()
    });
    assert_eq!(
        decode_message(bytes),
        Err(DecodeError::UnknownMessage {
            choice: "Result<StoreMark, ReplicaError>"
        })
    );
}

#[test]
fn an_unknown_error_code_is_refused() {
    let bytes = newer(NewerWriteReply {
        error: Some(99),
        ..Default::default()
    });
    assert_eq!(
        decode_message(bytes),
        Err(DecodeError::UnknownCode {
            what: "replica error",
            code: 99
        })
    );
}

#[test]
fn an_unknown_conversation_is_refused() {
    // The bytes are an empty, length-delimited field with the number 15.
    let unknown = decode_message(Bytes::from_static(&[0x7a, 0]));
    assert_eq!(unknown, Err(DecodeError::UnknownMessage { choice: "Message" }));
    let none = decode_message(Bytes::new());
    assert_eq!(none, Err(DecodeError::UnknownMessage { choice: "Message" }));
}

/// Adds an unknown field deep inside a message. The reader must ignore it at every depth.
#[test]
fn a_field_added_within_a_version_is_ignored() {
    #[derive(Clone, PartialEq, prost::Message)]
    struct Envelope {
        #[prost(message, optional, tag = "1")]
        replica: Option<Replica>,
    }
    #[derive(Clone, PartialEq, prost::Message)]
    struct Replica {
        #[prost(message, optional, tag = "3")]
        read_reply: Option<ReadReply>,
    }
    #[derive(Clone, PartialEq, prost::Message)]
    struct ReadReply {
        #[prost(message, optional, tag = "1")]
        siblings: Option<Siblings>,
    }
    #[derive(Clone, PartialEq, prost::Message)]
    struct Siblings {
        #[prost(bytes = "bytes", repeated, tag = "1")]
        versions: Vec<Bytes>,
    }
    let reply = Message::Replica(ReplicaMessage::ReadReply {
        op: OpId(0),
        result: Ok(siblings()),
        is_behind: false,
    });
    let mut envelope =
        Envelope::decode(encode_message(&reply)).expect("both releases use the same field numbers");
    let versions = envelope
        .replica
        .as_mut()
        .and_then(|r| r.read_reply.as_mut())
        .and_then(|r| r.siblings.as_mut());
    for version in &mut versions.expect("the message is a read reply").versions {
        // Insert the length-delimited field 60 with the content "new" before the known fields.
        *version = [&[0xe2, 0x03, 3][..], b"new", version].concat().into();
    }
    assert_eq!(decode_message(envelope.encode_to_vec().into()), Ok(reply));
}

#[test]
fn a_request_without_its_required_parts_is_refused() {
    // The bytes are a forward (field 2) with an empty request (field 2).
    let bytes = Bytes::from_static(&[0x12, 2, 0x12, 0]);
    assert_eq!(
        decode_message(bytes),
        Err(DecodeError::Missing {
            field: std::any::type_name::<Key>()
        })
    );
    let accepted = Message::Forward(ForwardMessage::Accepted { op: OpId(0) });
    assert_eq!(
        decode_message(Bytes::from_static(&[0x12, 2, 0x1a, 0])),
        Ok(accepted)
    );
}

/// Adds unknown fields to a member and to the end of the cluster state. The reader must ignore them, because
/// earlier and later releases read each other's disks.
#[test]
fn fields_added_to_a_cluster_state_are_ignored() {
    #[derive(Clone, PartialEq, prost::Message)]
    struct Cluster {
        #[prost(message, optional, tag = "1")]
        members: Option<Members>,
        #[prost(bytes = "bytes", tag = "2")]
        ring: Bytes,
        #[prost(bytes = "bytes", tag = "3")]
        staged: Bytes,
        #[prost(uint32, tag = "4")]
        n: u32,
        #[prost(fixed64, optional, tag = "5")]
        founding: Option<u64>,
        #[prost(uint64, tag = "6")]
        fence: u64,
        #[prost(string, tag = "70")]
        motto: String,
    }
    #[derive(Clone, PartialEq, prost::Message)]
    struct Members {
        #[prost(bytes = "bytes", repeated, tag = "1")]
        members: Vec<Bytes>,
    }
    let bytes = encode_cluster(&cluster()).expect("the value is within the limits");
    let mut newer = Cluster::decode(&bytes[..]).expect("both releases use the same field numbers");
    newer.motto = "always writable".into();
    for member in &mut newer.members.as_mut().expect("members").members {
        *member = [&[0xe2, 0x03, 3][..], b"new", member].concat().into();
    }
    assert_eq!(decode_cluster(&newer.encode_to_vec()), Ok(cluster()));
}
