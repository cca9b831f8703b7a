use std::collections::BTreeMap;

use cartwheel_core::id::{NodeId, RequestId, StoreId};
use cartwheel_core::ring::Partition;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Actor, Dot, Expiry, Siblings, Value, Version, VersionVector};
use cartwheel_core::{Key, Record};
use xxhash_rust::xxh3::xxh3_64;

use super::*;
use crate::database::record::encode_with_checksum;
use crate::engine::{Engine, TreeBuilder};
use crate::testing::{directory, open};

const PARTITIONS: u32 = 2;
const KEYS: u64 = 6_000;

type Records = BTreeMap<Vec<u8>, Vec<u8>>;

fn disk_key(number: u64) -> Vec<u8> {
    cartwheel_wire::encode_key(&Key::typed(b"default", b"b", &number.to_le_bytes())).to_vec()
}

fn write(records: &mut Records, number: u64, turn: u64, bytes: usize) {
    let actor = Actor {
        node: NodeId(1),
        store: StoreId(1),
        boot: 1,
        sequence: 0,
    };
    let version = Version {
        dot: Dot {
            actor,
            counter: turn + 1,
        },
        past: VersionVector::EMPTY,
        request: RequestId(1),
        written_at: WallTime(turn),
        value: Value::Data(vec![7; bytes].into()),
        expiry: Expiry::NEVER,
        removed: Default::default(),
    };
    let record = Record {
        siblings: Siblings::from_versions(vec![version]),
        ..Record::default()
    };
    let encoded = encode_with_checksum(&disk_key(number), &record).unwrap();
    records.insert(disk_key(number), encoded);
}

fn change(records: &mut Records, turn: u64) {
    let drawn = |count: u64| (0..count).map(move |draw| xxh3_64(&(turn << 32 | draw).to_le_bytes()) % KEYS);
    match turn {
        0 | 17 => (0..KEYS).for_each(|number| write(records, number, turn, 20)),
        3 => drawn(5).for_each(|number| write(records, number, turn, 1 << 20)),
        5 => drawn(3).for_each(|number| _ = records.insert(disk_key(number), b"damaged".to_vec())),
        7 => {}
        16 => records.retain(|key, _| key[7] % 8 == 0),
        29 => records.clear(),
        _ => {
            drawn(20).for_each(|number| _ = records.remove(&disk_key(number)));
            drawn(10).for_each(|number| write(records, number, turn, 30));
        }
    }
}

fn build_trees(engine: &Engine) {
    let mut builder = TreeBuilder::default();
    while builder.step(engine, 1_000).unwrap() {}
}

#[test]
fn the_layers_of_each_backup_have_exactly_the_records_of_the_store() {
    let dir = directory();
    Layers::create(dir.path(), &[]).unwrap();
    let folder = Layers::resume(dir.path()).unwrap();
    let tokens = 1 << 63..=u64::MAX;
    let mut stack = Stack::empty(tokens.clone(), 0);

    for turn in 0..30 {
        let opened = open(&dir.path().join("data"));
        let mut expected = Records::new();
        opened.tamper("records", |records| {
            change(records, turn);
            expected.clone_from(records);
        });
        expected.retain(|key, _| tokens.contains(&token_of(key)));

        let engine = &opened.engine;
        engine.create_trees(PARTITIONS);
        let has_tree = turn % 6 != 2;
        if has_tree {
            build_trees(engine);
        }
        assert_eq!(engine.tree_hashes(Partition(1), &[]).is_ok(), has_tree);

        let source = Page::decode(&engine.backup_header().unwrap().into()).unwrap();
        let source = source.source().unwrap();
        let mut fetched_bytes = 0;
        let fetch: &mut Fetch = &mut |after, question| {
            let page = engine
                .backup_page(&source, &tokens, after, question.as_deref())
                .unwrap();
            fetched_bytes += page.len();
            Ok(page.into())
        };
        let layers_before = stack.layers.len();
        let mut copy = RangeCopy {
            folder: &folder,
            fetch,
            has_tree: true,
        };
        copy.update(&mut stack).unwrap();
        assert_eq!(
            stack.layers.len() == layers_before,
            turn == 7,
            "only a change takes a layer"
        );
        if has_tree && turn > 17 && turn < 29 {
            assert!(
                fetched_bytes < 10_000,
                "turn {turn} fetches {fetched_bytes} bytes"
            );
        }

        if let Some(start) = stack.merge_start(0) {
            folder.merge(&mut stack, start).unwrap();
        }
        let found = folder.merged(&stack, 0).map(Result::unwrap);
        let found = Records::from_iter(found.map(|(key, record)| (key.to_vec(), record.to_vec())));
        assert!(found == expected, "turn {turn}");
        assert_eq!(stack.summary.records, expected.len() as u64);
        assert!(stack.layers.len() <= 10);
    }
    assert!(stack.layers.is_empty());
}
