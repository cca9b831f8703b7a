//! Decoding must return exactly what was encoded.

use bytes::{Bytes, BytesMut};
use cartwheel_core::id::{CallId, NodeId, OpId, RequestId, StoreId};
use cartwheel_core::message::{Message, ReplicaMessage};
use cartwheel_core::storage::{StorageCompletion, Ticket};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Actor, Context, Dot, Expiry, Siblings, Value, Version, VersionVector};
use cartwheel_core::{Change, ClientOp, ClientRequest, Input, Key, WriteOptions};
use cartwheel_testkit::arbitrary::{
    AnyBoot, AnyCluster, AnyConfig, AnyContext, AnyInput, AnyKey, AnyMessage, AnyRecord,
};
use cartwheel_wire::{
    SplitMessage, decode_boot, decode_cluster, decode_config, decode_context, decode_input, decode_key,
    decode_message, decode_record, encode_boot, encode_cluster, encode_config, encode_context, encode_input,
    encode_key, encode_message, encode_record, put_input, put_message_head,
};

use crate::golden;

/// Encodes `input` without its large values, then reinserts them.
fn join_values(input: &Input, message: Option<&Bytes>) -> Bytes {
    let mut split = SplitMessage::default();
    put_input(&mut split, input, message);
    let mut joined = split.bytes.clone();
    for value in split.values().iter().rev() {
        joined.splice(value.position..value.position, value.data.iter().copied());
    }
    assert_eq!(joined.len(), split.total_bytes());
    joined.into()
}

#[test]
fn the_large_values_of_frequent_inputs_are_not_copied() {
    let value = Value::Data(vec![7; 10_000].into());
    let version = Version {
        dot: Dot {
            actor: Actor {
                node: NodeId(1),
                store: StoreId(1),
                boot: 1,
                sequence: 0,
            },
            counter: 1,
        },
        past: VersionVector::EMPTY,
        request: RequestId(1),
        written_at: WallTime(1),
        value: value.clone(),
        expiry: Expiry::NEVER,
        removed: Default::default(),
    };
    let siblings = Siblings::from_versions(vec![version]);
    let ticket = Ticket(1);
    let reply = ReplicaMessage::ReadReply {
        op: OpId(1),
        result: Ok(siblings.clone()),
        is_behind: false,
    };
    let reply = Message::Replica(reply);
    let bytes = encode_message(&reply);
    assert_eq!(Value::Data(put_message_head(&mut BytesMut::new(), &reply)), value);
    let change = Change {
        siblings: siblings.clone(),
        dot: None,
        stamp: None,
        new_hints: Vec::new(),
    };
    let op = ClientOp::Put {
        context: Context::EMPTY,
        value,
        options: WriteOptions::default(),
    };
    let key = Key::new(b"carts", b"alice");
    for input in [
        Input::Peer {
            from: NodeId(2),
            message: decode_message(bytes.clone()).expect("encoded bytes can be decoded"),
        },
        Input::Storage(StorageCompletion::Read {
            ticket,
            result: Ok(siblings),
        }),
        Input::Storage(StorageCompletion::Applied {
            ticket,
            result: Ok(Ok(change)),
        }),
        Input::Client(ClientRequest {
            call: CallId(1),
            request: RequestId(1),
            key,
            op,
            timeout: None,
        }),
    ] {
        let mut split = SplitMessage::default();
        put_input(&mut split, &input, Some(&bytes));
        assert!(split.bytes.len() < 200 && split.values().len() == 1, "{input:?}");
        assert_eq!(decode_input(join_values(&input, Some(&bytes))), Ok(input));
    }
}

cartwheel_laws::laws! {
    fn messages(message: AnyMessage) -> bool {
        decode_message(encode_message(&message.0)).as_ref() == Ok(&message.0)
    }

    fn messages_whose_last_value_is_not_copied(message: AnyMessage) -> bool {
        let mut bytes = BytesMut::new();
        let end = put_message_head(&mut bytes, &message.0);
        bytes.extend_from_slice(&end);
        decode_message(bytes.freeze()).as_ref() == Ok(&message.0)
    }

    fn records(record: AnyRecord) -> bool {
        let bytes = encode_record(&record.0).expect("the value is within the limits");
        decode_record(bytes.into()).as_ref() == Ok(&record.0)
    }

    fn clusters(cluster: AnyCluster) -> bool {
        let bytes = encode_cluster(&cluster.0).expect("the value is within the limits");
        let decoded = decode_cluster(&bytes).expect("encoded bytes can be decoded");
        decoded == cluster.0 && decoded.digest() == cluster.0.digest()
    }

    fn inputs(input: AnyInput) -> bool {
        decode_input(encode_input(&input.0).into()).as_ref() == Ok(&input.0)
    }

    fn split_inputs(input: AnyInput) -> bool {
        decode_input(join_values(&input.0, None)).as_ref() == Ok(&input.0)
    }

    /// The values of a received message are slices of its bytes, while those of other messages are not.
    fn split_inputs_from_peers(message: AnyMessage) -> bool {
        let bytes = encode_message(&message.0);
        [decode_message(bytes.clone()).expect("encoded bytes can be decoded"), message.0].into_iter().all(
            |message| {
                let input = Input::Peer { from: NodeId(7), message };
                decode_input(join_values(&input, Some(&bytes))) == Ok(input)
            },
        )
    }

    fn boots(boot: AnyBoot) -> bool {
        decode_boot(encode_boot(&boot.0).into()).as_ref() == Ok(&boot.0)
    }

    /// Settings cannot be compared, so compare their debug output.
    fn configs(config: AnyConfig) -> bool {
        let decoded = decode_config(encode_config(&config.0).into()).expect("encoded bytes can be decoded");
        format!("{decoded:?}") == format!("{:?}", config.0)
    }

    fn contexts(context: AnyContext) -> bool {
        decode_context(&encode_context(&context.0)).as_ref() == Ok(&context.0)
    }

    /// The encoding of a context does not depend on the order in which its entries were added.
    fn contexts_are_canonical(context: AnyContext) -> bool {
        let reversed = Context(context.0.0.entries().iter().rev().copied().collect());
        encode_context(&reversed) == encode_context(&context.0)
    }

    fn keys(key: AnyKey) -> bool {
        decode_key(&encode_key(&key.0)).as_ref() == Ok(&key.0)
    }

    fn keys_keep_their_order(a: AnyKey, b: AnyKey) -> bool {
        encode_key(&a.0).cmp(&encode_key(&b.0)) == a.0.cmp(&b.0)
    }

    fn a_disk_key_begins_with_its_token(key: AnyKey) -> bool {
        encode_key(&key.0).starts_with(&key.0.token().0.to_be_bytes())
    }
}

#[test]
fn values_are_slices_of_the_message_they_came_in() {
    let write = ReplicaMessage::Write {
        op: OpId(1),
        key: Key::new(b"carts", b"alice"),
        siblings: golden::siblings(),
        hint_home: None,
        fence: 0,
        is_conditional: false,
    };
    let bytes = encode_message(&Message::Replica(write));
    let frame = bytes.as_ptr_range();
    let Ok(Message::Replica(ReplicaMessage::Write { siblings, .. })) = decode_message(bytes) else {
        panic!("the decoded message is not a write");
    };
    let values: Vec<&Bytes> = siblings
        .versions()
        .iter()
        .filter_map(|version| match &version.value {
            Value::Data(data) => Some(data),
            Value::Tombstone | Value::DataType(_) => None,
        })
        .collect();
    assert!(!values.is_empty());
    assert!(values.iter().all(|value| frame.contains(&value.as_ptr())));
}
