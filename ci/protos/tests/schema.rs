//! Checks that the layouts of `cartwheel-wire` write and read what its .proto files define.

use std::fmt::Debug;

use cartwheel_testkit::arbitrary::{AnyBoot, AnyCluster, AnyConfig, AnyInput, AnyMessage, AnyRecord};
use cartwheel_wire as wire;
use prost::Message as _;
use prost::bytes::Bytes;
use protox::prost_reflect::{DynamicMessage, ReflectMessage as _, Value};
use quickcheck::{Arbitrary, Gen};

const PROTOS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../crates/server/wire/proto");

/// Passes arbitrary values through the message `name` of the schema, and back.
fn check<A: Arbitrary, T: Debug>(name: &str, encode: fn(A) -> Vec<u8>, decode: fn(Bytes) -> T) {
    let mut compiler = protox::Compiler::new([PROTOS]).unwrap();
    compiler.open_files(["input.proto", "startup.proto"]).unwrap();
    let descriptor = compiler
        .descriptor_pool()
        .get_message_by_name(&format!("cartwheel.{name}"))
        .unwrap();

    for seed in 0..3_000 {
        let bytes = Bytes::from(encode(A::arbitrary(&mut Gen::from_size_and_seed(20, seed))));
        let message = DynamicMessage::decode(descriptor.clone(), bytes.clone()).unwrap();
        assert_is_known(&Value::Message(message.clone()));
        let again = Bytes::from(message.encode_to_vec());
        assert_eq!(format!("{:?}", decode(again)), format!("{:?}", decode(bytes)));
    }
}

fn assert_is_known(value: &Value) {
    match value {
        Value::Message(message) => {
            let unknown = Vec::from_iter(message.unknown_fields().map(|field| field.number()));
            assert!(
                unknown.is_empty(),
                "{} lacks the fields {unknown:?}",
                message.descriptor().name()
            );
            message.fields().for_each(|(_, field)| assert_is_known(field));
        }
        Value::List(items) => items.iter().for_each(assert_is_known),
        _ => {}
    }
}

#[test]
fn the_layouts_follow_the_schema() {
    check(
        "Envelope",
        |AnyMessage(message)| wire::encode_message(&message).into(),
        |bytes| wire::decode_message(bytes).unwrap(),
    );
    check(
        "Record",
        |AnyRecord(record)| wire::encode_record(&record).unwrap(),
        |bytes| wire::decode_record(bytes).unwrap(),
    );
    check(
        "Cluster",
        |AnyCluster(cluster)| wire::encode_cluster(&cluster).unwrap(),
        |bytes| wire::decode_cluster(&bytes).unwrap(),
    );
    check(
        "Input",
        |AnyInput(input)| wire::encode_input(&input),
        |bytes| wire::decode_input(bytes).unwrap(),
    );
    check(
        "Config",
        |AnyConfig(config)| wire::encode_config(&config),
        |bytes| wire::decode_config(bytes).unwrap(),
    );
    check(
        "Boot",
        |AnyBoot(boot)| wire::encode_boot(&boot),
        |bytes| wire::decode_boot(bytes).unwrap(),
    );
}
