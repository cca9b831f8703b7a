//! Tests of messages and records whose large sets are encoded as deltas.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use cartwheel_core::datatype::{DataType, FieldOp, MapOp, MergedValue, Mutation, Op, SetOp};
use cartwheel_core::id::{NodeId, OpId, RequestId, StoreId};
use cartwheel_core::message::{Message, ReplicaMessage};
use cartwheel_core::replica::{Write, WriteContent};
use cartwheel_core::storage::{StorageCompletion, Ticket};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Actor, Context, Dot, Expiry, Policy, Pruning, Value, Version};
use cartwheel_core::{Input, KeptIds, Key, Record, Update};
use cartwheel_wire::{
    DecodeError, DeltaReader, DeltaWriter, decode_message, decode_record, decode_record_with_delta,
    encode_record, encode_record_delta,
};

const SMALL_BYTES: usize = 500;

/// Returns `record` after `node` has added elements to it.
fn with_elements(record: &Record, node: u64, numbers: std::ops::Range<u32>) -> Record {
    let request = RequestId(u128::from(node) << 32 | u128::from(numbers.start));
    let adds = numbers.map(|number| Bytes::from(number.to_string())).collect();
    changed(
        record,
        node,
        request,
        Op::Set(SetOp {
            adds,
            removes: Vec::new(),
        }),
    )
}

fn changed(record: &Record, node: u64, request: RequestId, op: Op) -> Record {
    let mutation = Mutation { op, context: None };
    let actor = Actor {
        node: NodeId(node),
        store: StoreId(node),
        boot: 1,
        sequence: 1,
    };
    let dot = Dot {
        actor,
        counter: record.siblings.counter(actor) + 1,
    };
    let held = MergedValue::of_any(&record.siblings);
    let mut value = held.map_or_else(|| DataType::new(mutation.op.kind()), Arc::unwrap_or_clone);
    value.apply(&mutation, dot, request).expect("accepted");
    let version = Version {
        dot,
        past: record.siblings.context().0.entries().iter().copied().collect(),
        request,
        written_at: WallTime(1),
        value: Value::DataType(Arc::new(value)),
        expiry: Expiry::NEVER,
        removed: Default::default(),
    };
    Record {
        siblings: record.siblings.with(version, Policy::KeepSiblings),
        last_dot: Some(dot),
        ..record.clone()
    }
}

fn large_set(node: u64) -> Record {
    with_elements(&Record::default(), node, 0..1_000)
}

fn message(record: &Record) -> Message {
    let key = Key::new(b"b", b"k");
    let siblings = record.siblings.clone();
    Message::Replica(ReplicaMessage::Write {
        op: OpId(1),
        key,
        siblings,
        hint_home: None,
        fence: 0,
        is_conditional: false,
    })
}

fn encode(writer: &mut DeltaWriter, record: &Record) -> Bytes {
    let mut bytes = BytesMut::new();
    writer.put_message(&mut bytes, &message(record), |_| false);
    bytes.freeze()
}

/// Sends the records over one connection, and returns whether each message was small.
fn send(mut writer: DeltaWriter, records: &[&Record]) -> Vec<bool> {
    let mut reader = DeltaReader::default();
    let send = |record: &&Record| {
        let bytes = encode(&mut writer, record);
        assert!(reader.decode_message(bytes.clone()) == Ok(message(record)));
        bytes.len() < SMALL_BYTES
    };
    records.iter().map(send).collect()
}

#[test]
fn a_connection_carries_a_large_value_in_full_only_once() {
    let first = large_set(1);
    let [left, right] =
        [2, 3].map(|node| with_elements(&first, node, 1_000 * node as u32..1_000 * node as u32 + 1));
    let both = Record {
        siblings: left.siblings.merge(&right.siblings, Policy::KeepSiblings),
        ..left.clone()
    };
    let sent = send(
        DeltaWriter::default(),
        &[&first, &large_set(9), &left, &right, &first, &both],
    );
    assert_eq!(sent[..5], [false, false, true, true, true]);
    assert!(encode_record_delta(&left, &both).is_some_and(|bytes| bytes.len() < 2 * SMALL_BYTES));
}

#[test]
fn a_connection_carries_each_request_id_of_a_counter_only_once() {
    let in_map = |fields: u8| {
        Op::Map(MapOp {
            updates: (0..fields)
                .map(|name| (vec![name].into(), FieldOp::Counter(1)))
                .collect(),
            ..MapOp::default()
        })
    };
    // Four counters make the map large.
    for op in [Op::Counter(1), in_map(1), in_map(4)] {
        let increment =
            |record: &Record, number: u64| changed(record, number % 2, RequestId(number.into()), op.clone());
        let first = (0..600).fold(Record::default(), |record, number| increment(&record, number));
        let second = increment(&first, 600);
        let third = increment(&second, 601);
        let writer = DeltaWriter::default().sharing_request_ids();
        assert_eq!(
            send(writer.clone(), &[&first, &second, &third]),
            [false, true, true],
            "{op:?}"
        );
        assert_eq!(send(DeltaWriter::default(), &[&first, &second]), [false, false]);

        let mut writer = writer;
        let [whole, _lost, delta] = [&first, &second, &third].map(|record| encode(&mut writer, record));
        let mut reader = DeltaReader::default();
        reader.decode_message(whole).unwrap();
        assert_eq!(reader.decode_message(delta), Err(DecodeError::NoBase));
    }
}

#[test]
fn a_value_whose_base_was_evicted_is_sent_in_full() {
    let [a, b] = [1, 2].map(large_set);
    assert_eq!(
        send(DeltaWriter::with_limit(0), &[&a, &a, &b, &a]),
        [false, true, false, false]
    );
}

#[test]
fn a_reader_refuses_a_delta_against_another_base() {
    let mut writer = DeltaWriter::default();
    let mut reader = DeltaReader::default();
    let first = large_set(1);
    let second = with_elements(&first, 1, 1_000..1_001);
    let third = with_elements(&second, 1, 1_001..1_002);
    let [full, _lost, last] = [&first, &second, &third].map(|record| encode(&mut writer, record));
    assert_eq!(reader.decode_message(last.clone()), Err(DecodeError::NoBase));
    reader.decode_message(full).expect("a full value");
    assert_eq!(reader.decode_message(last), Err(DecodeError::NoBase));
    let delta = encode_record_delta(&second, &third).expect("a delta").into();
    assert_eq!(decode_record_with_delta(&first, &delta), Err(DecodeError::NoBase));
}

#[test]
fn the_readers_of_earlier_releases_refuse_a_delta() {
    let delta = encode(&mut DeltaWriter::default(), &large_set(1));
    assert!(decode_message(delta.clone()).is_err() && decode_record(delta).is_err());
}

#[test]
fn a_flipped_bit_never_gives_other_elements() {
    let before = large_set(1);
    let now = with_elements(&before, 1, 1_000..1_002);
    let delta = encode_record_delta(&before, &now).expect("a delta");
    for bit in 0..delta.len() * 8 {
        let mut flipped = delta.clone();
        flipped[bit / 8] ^= 1 << (bit % 8);
        let Ok(read) = decode_record_with_delta(&before, &flipped.into()) else {
            continue;
        };
        let expected = &now.siblings.versions()[0].value;
        assert!(
            !read.siblings.is_found() || read.siblings.versions()[0].value == *expected,
            "bit {bit}"
        );
    }
}

/// Journals of format 3 hold such bytes.
#[test]
fn the_format_does_not_change() {
    const GOLDEN: &str = concat!(
        "000a610a450a430a18090100000000000000110100000000000000180120012802121a0a180901000000000000001101",
        "0000000000000018012001280121e80300000100000028013a0012180901000000000000001101000000000000001801",
        "2001280212700a6e0a180901000000000000001101000000000000001801200128021a5209881dc76cee635d1511552f",
        "3c1ff5423e8b194434dabe60fcd9222137ca9609e1e9b46f2a2a0a1a0a18090100000000000000110100000000000000",
        "1801200128021a0c0a0a0a0431303030120200023200",
    );
    let before = decode_record(encode_record(&large_set(1)).expect("small").into()).expect("valid");
    let now = with_elements(&before, 1, 1_000..1_001);
    let delta = encode_record_delta(&before, &now).expect("a delta");
    assert_eq!(
        delta.iter().map(|byte| format!("{byte:02x}")).collect::<String>(),
        GOLDEN
    );
    assert!(decode_record_with_delta(&before, &delta.into()) == Ok(now));
}

/// Returns `record` after a request has incremented `fields` counters of its map.
fn with_increments(record: &Record, request: RequestId, fields: u32) -> Record {
    let updates = (0..fields).map(|field| (field.to_string().into(), FieldOp::Counter(1)));
    let op = Op::Map(MapOp {
        removes: Vec::new(),
        updates: updates.collect(),
    });
    let write = Write {
        request,
        context: Context::default(),
        value: WriteContent::Changed(Arc::new(Mutation { op, context: None })),
        written_at: WallTime(1),
        expiry: Expiry::NEVER,
        was_forwarded: false,
        expiry_cutoff: None,
        read_counts: None,
        is_exact: false,
        condition: None,
        keeps_expiry: false,
    };
    let update = Update::Coordinate {
        write: Arc::new(write),
        earlier_dot: None,
        new_actor: Actor {
            node: NodeId(1),
            store: StoreId(1),
            boot: 1,
            sequence: 1,
        },
        continuous_since: 1,
        past_entries_max: u32::MAX,
        pruning: Pruning::Always,
        hint_home: None,
        policy: Policy::KeepSiblings,
        flaw: None,
        bytes_max: None,
        kept_ids: Some(KeptIds::Logged(None)),
        writer: None,
    };
    update.apply(Some(record)).expect("accepted").0.expect("a record")
}

#[test]
fn a_map_stores_each_request_once_and_journals_only_the_new_one() {
    for fields in [1, 40] {
        let first = with_increments(&Record::default(), RequestId(0), fields);
        let before = (1..300).fold(first.clone(), |record, id| {
            with_increments(&record, RequestId(id), fields)
        });
        let now = with_increments(&before, RequestId(300), fields);
        let [young, old] = [&first, &now].map(|record| encode_record(record).expect("encoded").len());
        assert!(old < young + 256 * 14, "{young} and {old} bytes");

        let delta = encode_record_delta(&before, &now).expect("a delta");
        assert!(delta.len() < young + SMALL_BYTES);
        assert!(decode_record_with_delta(&before, &delta.into()) == Ok(now.clone()));
        let writer = DeltaWriter::default().sharing_request_ids();
        assert_eq!(send(writer, &[&before, &now]), [false, fields == 1]);
    }
}

#[test]
fn a_recording_has_each_logged_request_only_once() {
    let before = (0..300).fold(Record::default(), |record, id| {
        with_increments(&record, RequestId(id), 1)
    });
    let now = with_increments(&before, RequestId(300), 1);

    let mut writer = DeltaWriter::default().sharing_request_ids();
    let mut reader = DeltaReader::default();
    let is_small = [before, now].map(|record| {
        let input = Input::Storage(StorageCompletion::Read {
            ticket: Ticket(1),
            result: Ok(record.siblings),
        });
        let bytes = writer.encode_input(&input).expect("a delta");
        assert!(reader.decode_input(bytes.clone().into()) == Ok(input));
        bytes.len() < SMALL_BYTES
    });
    assert_eq!(is_small, [false, true]);
}

#[test]
fn a_connection_carries_the_request_ids_of_concurrent_counters_only_once() {
    let increment = |record: &Record, id: u64| changed(record, id % 2, RequestId(id.into()), Op::Counter(1));
    let concurrently = |record: &Record, id: u64| {
        let [left, right] = [id, id + 1].map(|id| increment(record, id).siblings);
        Record {
            siblings: left.merge(&right, Policy::KeepSiblings),
            ..record.clone()
        }
    };
    let busy = (0..600).fold(Record::default(), |record, id| increment(&record, id));
    let first = concurrently(&busy, 600);
    let second = concurrently(&first, 602);

    let mut writer = DeltaWriter::default().sharing_request_ids();
    send(writer.clone(), &[&first, &second]);
    let [_, bytes] = [&first, &second].map(|record| encode(&mut writer, record).len());
    assert!(bytes < 2 * SMALL_BYTES, "{bytes} bytes");
}
