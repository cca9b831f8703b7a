//! Synced updates must survive every kind of stop, and reads must see all applied updates.

use cartwheel_core::Update;
use cartwheel_core::id::{NodeId, RequestId, StoreId};
use cartwheel_core::storage::{StorageCompletion, StorageOp, Ticket};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{
    Actor, Dot, Expiry, Policy, SIBLINGS_MAX, Siblings, Value, Version, VersionVector,
};

use crate::support::{key, new_store, put, start, values};

#[test]
fn a_write_survives_clean_and_unclean_stops() {
    let (dir, store) = new_store();
    store.write(&key("alice"), put(1, "milk"));
    store.close();
    let store = start(dir.path());
    assert_eq!(values(&store.read(&key("alice")).expect("readable")), ["milk"]);
    store.write(&key("alice"), put(2, "bread"));
    drop(store);
    let store = start(dir.path());
    assert_eq!(
        values(&store.read(&key("alice")).expect("readable")),
        ["bread", "milk"]
    );
    assert!(
        store.read(&key("bob")).expect("readable").is_empty(),
        "nothing was ever written there"
    );
}

/// Checks point 1 of the storage contract. The test needs many rounds, because the threads race.
#[test]
fn a_read_sees_every_completed_update() {
    let (_dir, store) = new_store();
    for n in 1..=200 {
        let cart = key("alice");
        let before = usize::try_from(n).expect("the number fits");
        let ticket = store.submit(StorageOp::Apply {
            key: cart.clone(),
            update: put(n, &n.to_string()),
        });
        // The `Applied` completion comes first. The test does not wait for the sync.
        let applied = store.receive();
        assert!(matches!(applied[..], [StorageCompletion::Applied { ticket: of, .. }] if of == ticket));
        let read = store.submit(StorageOp::Read { key: cart });
        let mut synced = false;
        let mut seen = None;
        while !synced || seen.is_none() {
            for completion in store.receive() {
                match completion {
                    StorageCompletion::Synced { through } => synced = through == ticket,
                    StorageCompletion::Read { ticket, result } if ticket == read => seen = Some(result),
                    other => panic!("unexpected {other:?}"),
                }
            }
        }
        assert_eq!(
            seen.expect("answered").expect("readable").versions().len(),
            before
        );
    }
}

/// Checks points 2 and 3 of the storage contract.
#[test]
fn each_update_completes_once_and_synced_tickets_rise_to_the_last() {
    let (_dir, store) = new_store();
    let last = (1..=2_000)
        .map(|n| {
            store.submit(StorageOp::Apply {
                key: key(&(n % 300).to_string()),
                update: put(n, "milk"),
            })
        })
        .last();
    let mut applied: Vec<Ticket> = Vec::new();
    let mut through = Ticket(0);
    while Some(through) != last {
        for completion in store.receive() {
            match completion {
                StorageCompletion::Applied { ticket, result } => {
                    result.expect("stored").expect("applied");
                    applied.push(ticket);
                }
                StorageCompletion::Synced { through: now } => {
                    assert!(now > through, "the watermark rises");
                    assert_eq!(applied.last(), Some(&now), "it covers exactly what was applied");
                    through = now;
                }
                other => panic!("unexpected {other:?}"),
            }
        }
    }
    assert!(
        applied.iter().copied().eq((1..=2_000).map(Ticket)),
        "each once, in order"
    );
}

#[test]
fn a_clean_stop_executes_all_queued_updates() {
    let (dir, store) = new_store();
    for n in 1..=1_000 {
        store.submit(StorageOp::Apply {
            key: key(&n.to_string()),
            update: put(n, "milk"),
        });
    }
    store.close();
    let store = start(dir.path());
    for n in 1..=1_000 {
        assert!(
            store.read(&key(&n.to_string())).expect("readable").is_found(),
            "{n}"
        );
    }
}

/// Returns as many siblings as the coordinator `node` accepts.
fn siblings_of(node: u64) -> Siblings {
    let version = |counter| Version {
        dot: Dot {
            actor: Actor {
                node: NodeId(node),
                store: StoreId(1),
                boot: 1,
                sequence: 1,
            },
            counter,
        },
        past: VersionVector::EMPTY,
        request: RequestId(u128::from(node) << 64 | u128::from(counter)),
        written_at: WallTime(0),
        value: Value::Data("milk".into()),
        expiry: Expiry::NEVER,
        removed: Default::default(),
    };
    Siblings::from_versions((1..=SIBLINGS_MAX as u64).map(version).collect())
}

/// If a primary replica could not store the siblings that the others have accepted, they would never
/// converge.
#[test]
#[ignore = "second tier: slow"]
fn the_siblings_of_many_coordinators_fit_into_one_record() {
    let (dir, store) = new_store();
    for node in 1..=10 {
        let siblings = siblings_of(node);
        let hint_home = None;
        let policy = Policy::KeepSiblings;
        store
            .apply(
                &key("alice"),
                Update::Merge {
                    siblings,
                    hint_home,
                    policy,
                    writer: None,
                },
            )
            .expect("stored")
            .expect("merged");
    }
    store.close();
    let read = start(dir.path()).read(&key("alice")).expect("readable");
    assert_eq!(read.versions().len(), 10 * SIBLINGS_MAX);
}
