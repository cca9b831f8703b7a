//! Tests that drive a node as a program written for an older release would: with the frozen types and a
//! custom store.

use std::collections::{BTreeMap, VecDeque};
use std::hash::Hash;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cartwheel_core::canonical::CanonicalBytes;
use cartwheel_core::id::{CallId, NodeId, RequestId, StoreId};
use cartwheel_core::internal::{self, Frozen, Stamp};
use cartwheel_core::replica::{LastHintAction, Record, Update, Write};
use cartwheel_core::ring::Ring;
use cartwheel_core::storage::{StorageCompletion, StorageOp, StorageRequest, Ticket};
use cartwheel_core::time::{Now, WallTime};
use cartwheel_core::version::{Actor, Context, Dot, Expiry, Policy, Siblings, Value};
use cartwheel_core::{
    Answer, Boot, ClientOp, ClientRequest, Config, Input, Key, Node, Outbox, Output, Quorum, ReadOptions,
    WriteOptions,
};

struct Driver {
    node: Node,
    records: BTreeMap<Key, Record>,
    calls: u64,
}

impl Driver {
    fn ask(&mut self, op: ClientOp) -> Answer {
        self.calls += 1;
        let request = ClientRequest {
            call: CallId(self.calls),
            request: RequestId(self.calls.into()),
            key: Key::new(b"carts", b"alice"),
            op,
            timeout: Some(Duration::from_secs(1)),
        };
        let mut inputs = VecDeque::from([Input::Client(request)]);
        let mut out = Outbox::new();
        let mut answer = None;
        while let Some(input) = inputs.pop_front() {
            self.node.handle(Now::default(), input, &mut out);
            self.node.check_invariants();
            for output in out.drain() {
                match output {
                    Output::Reply(reply) => answer = Some(reply.result),
                    Output::Storage(request) => {
                        inputs.extend(self.execute(request).into_iter().map(Input::Storage));
                    }
                    _ => {}
                }
            }
        }
        answer.expect("a response").expect("success")
    }

    fn execute(&mut self, StorageRequest { ticket, op }: StorageRequest) -> Vec<StorageCompletion> {
        match op {
            StorageOp::Read { key } => {
                let siblings = self
                    .records
                    .get(&key)
                    .map(|record| record.siblings.clone())
                    .unwrap_or_default();
                vec![StorageCompletion::Read {
                    ticket,
                    result: Ok(siblings),
                }]
            }
            StorageOp::Apply { key, update } => {
                let (record, change) = update.apply(self.records.get(&key)).expect("no refusal");
                self.records.insert(key, record.expect("a record"));
                let applied = StorageCompletion::Applied {
                    ticket,
                    result: Ok(Ok(change)),
                };
                vec![applied, StorageCompletion::Synced { through: ticket }]
            }
            StorageOp::SaveCluster { .. } => vec![StorageCompletion::Saved {
                ticket,
                result: Ok(()),
            }],
            _ => Vec::new(),
        }
    }
}

#[expect(deprecated, reason = "programs for older releases use that constructor")]
fn sole_node() -> Driver {
    let id = NodeId::from_name("n1");
    let mut config = Config::new(id, Ring::new(&[id], 8, 1).unwrap());
    config.n = 1;
    config.r = Quorum::All;
    config.w = Quorum::All;
    let boot = Boot {
        store: StoreId(1),
        number: 1,
        continuous_since: 1,
        owed: vec![],
        cluster: None,
        seed: [7; 32],
    };
    let node = Node::new(config, boot, Now::default(), &mut Outbox::new());
    Driver {
        node,
        records: BTreeMap::new(),
        calls: 0,
    }
}

#[test]
#[should_panic(expected = "storage completion of a request that belongs to None")]
fn a_store_must_not_complete_what_it_was_never_asked() {
    let completion = StorageCompletion::Read {
        ticket: Ticket(1_000),
        result: Ok(Siblings::default()),
    };
    sole_node()
        .node
        .handle(Now::default(), Input::Storage(completion), &mut Outbox::new());
}

#[test]
fn a_node_from_the_deprecated_constructor_serves_puts_and_gets() {
    let mut driver = sole_node();
    let value = Value::Data(Bytes::from_static(b"milk"));
    let put = ClientOp::Put {
        context: Context::default(),
        value: value.clone(),
        options: WriteOptions::default(),
    };
    let written = driver.ask(put).dot;
    let read = driver.ask(ClientOp::Get(ReadOptions::default()));

    let [version] = read.siblings.versions() else {
        panic!("{read:?}")
    };
    assert_eq!((Some(version.dot), &version.value), (written, &value));
}

fn delete() -> Update {
    let write = Write {
        request: RequestId(1),
        context: Context::default(),
        value: Value::Tombstone.into(),
        written_at: WallTime(5),
        expiry: Expiry::NEVER,
    };
    Update::Coordinate {
        write: Arc::new(write),
        made: None,
        mint: Actor {
            node: NodeId(1),
            store: StoreId(2),
            boot: 3,
            sequence: 4,
        },
        continuous_since: 1,
        past_entries_max: 10,
        owed: None,
        policy: Policy::KeepSiblings,
        flaw: None,
    }
}

fn tombstone() -> Record {
    delete().apply(None).unwrap().0.unwrap()
}

#[test]
fn a_custom_store_keeps_retention_timestamps() {
    let stamp = Stamp::new(
        tombstone().siblings.digest(),
        7,
        WallTime(80),
        Duration::from_micros(10),
    );
    let update = Update::from_open(internal::Update::Stamp { stamp, valid_from: 1 }).unwrap();
    assert!(update.is_stamp() && matches!(update, Update::Merge { .. }));

    let (stamped, change) = update.apply(Some(&tombstone())).unwrap();
    let stamped = stamped.unwrap();
    assert_eq!(change.into_open().stamp, Some(stamp));
    assert!(stamped.is_stamped() && !stamped.is_reapable());
    assert_eq!(stamped.next_expiry(), Expiry(WallTime(90)));

    let expire = Update::Expire {
        now: WallTime(90),
        policy: Policy::KeepSiblings,
    };
    let woken = expire.apply(Some(&stamped)).unwrap().0.unwrap();
    assert!(woken.is_reapable());

    let Update::Coordinate {
        write,
        made,
        mint,
        continuous_since,
        past_entries_max,
        owed,
        policy,
        flaw,
    } = delete()
    else {
        panic!("a delete is coordinated");
    };
    let write = Arc::new(Write {
        request: RequestId(write.request.0 + 1),
        ..Write::clone(&write)
    });
    let mint = Actor {
        sequence: mint.sequence + 1,
        ..mint
    };
    let again = Update::Coordinate {
        write,
        made,
        mint,
        continuous_since,
        past_entries_max,
        owed,
        policy,
        flaw,
    };
    let next_dot = tombstone().last_dot.map(|dot| Dot {
        counter: dot.counter + 1,
        ..dot
    });
    assert_eq!(
        again.apply(Some(&woken)).unwrap().1.dot,
        next_dot,
        "the actor continues"
    );
}

#[test]
fn updates_and_changes_have_the_hashes_of_their_released_forms() {
    fn bytes(value: &impl Hash) -> Vec<u8> {
        let mut bytes = CanonicalBytes::default();
        value.hash(&mut bytes);
        bytes.as_slice().to_vec()
    }
    let record = tombstone();
    let digest = record.siblings.digest();
    let home = NodeId(9);
    let policy = Policy::OneValue;
    let stamp = internal::Update::Stamp {
        stamp: Stamp::new(digest, 7, WallTime(80), Duration::from_micros(10)),
        valid_from: 1,
    };
    for update in [
        delete(),
        Update::Merge {
            siblings: record.siblings.clone(),
            owed: Some(home),
            policy,
        },
        Update::Owe { home },
        Update::Redirect {
            home,
            to: vec![NodeId(8)],
        },
        Update::Confirm,
        Update::Drop { held: digest },
        Update::Settle {
            home,
            delivered: digest,
            settled: LastHintAction::DropRecord,
        },
        Update::Salvage {
            siblings: record.siblings.clone(),
            policy,
        },
        Update::CoordinateWithin {
            siblings_bytes_max: 99,
            coordinate: Box::new(delete()),
        },
        Update::Expire {
            now: WallTime(6),
            policy,
        },
        Update::from_open(stamp).unwrap(),
    ] {
        assert_eq!(bytes(&update.clone().into_open()), bytes(&update), "{update:?}");
        if let Ok((_, change)) = update.apply(Some(&record)) {
            assert_eq!(bytes(&change.clone().into_open()), bytes(&change), "{update:?}");
        }
    }
}
