//! Bucket types, and the metadata that drivers store in the cluster state.

use cartwheel_core::bucket::{Bucket, Datatype, Props};
use cartwheel_core::datatype::{Op, Refusal, SetOp};
use cartwheel_core::id::CallId;
use cartwheel_core::membership::MetadataValue;
use cartwheel_core::version::Value;
use cartwheel_core::{AdminOp, ClientError, ClientOp, Event, Key, Quorum, ReadOptions, WriteOptions};

use crate::lab::{TestCluster, key, key_in};
use crate::{LONG, SHORT};

fn create(cluster: &mut TestCluster, node: u64) {
    cluster.administer(
        node,
        AdminOp::CreateType {
            name: b"carts".to_vec(),
            props: Props::default(),
        },
    );
}

fn activate(cluster: &mut TestCluster, node: u64) {
    cluster.administer(
        node,
        AdminOp::ActivateType {
            name: b"carts".to_vec(),
        },
    );
}

fn get(cluster: &mut TestCluster, node: u64) -> CallId {
    let key = Key::typed(b"carts", b"alice", b"today");
    cluster.ask_for(node, 1, key, ClientOp::Get(ReadOptions::default()))
}

#[test]
fn requests_for_a_bucket_type_are_refused_until_it_is_active() {
    let mut cluster = TestCluster::new(5);
    let refused = Some(&Err(ClientError::NoType));
    let unknown = get(&mut cluster, 1);
    assert_eq!(cluster.reply(unknown), refused);
    create(&mut cluster, 4);
    cluster.advance(LONG);
    let inactive = get(&mut cluster, 1);
    assert_eq!(cluster.reply(inactive), refused, "created but not activated");
    activate(&mut cluster, 2);
    cluster.advance(LONG);
    for node in 1..=5 {
        let found = get(&mut cluster, node);
        assert!(
            cluster.reply(found).unwrap().is_ok(),
            "n{node} has learned of the type"
        );
    }
    cluster.restart(3);
    cluster.advance(LONG);
    let found = get(&mut cluster, 3);
    assert!(
        cluster.reply(found).unwrap().is_ok(),
        "the bucket type is on the node's disk"
    );
}

#[test]
fn a_new_node_learns_the_bucket_types() {
    let mut cluster = TestCluster::new(5);
    create(&mut cluster, 1);
    activate(&mut cluster, 1);
    cluster.start_new_node(6);
    cluster.advance(LONG);
    let knows = |cluster: &TestCluster, node| cluster.status(node).cluster().has_type(b"carts");
    assert!(knows(&cluster, 6));
}

fn change(cluster: &mut TestCluster, key: &Key, op: Op) {
    let update = ClientOp::Update {
        op,
        context: None,
        options: WriteOptions::default(),
    };
    let changed = cluster.ask_key(1, key.clone(), update);
    cluster.advance(SHORT);
    assert!(cluster.reply(changed).unwrap().is_ok());
}

fn add_element(cluster: &mut TestCluster, key: &Key, element: &'static str) {
    change(
        cluster,
        key,
        Op::Set(SetOp {
            adds: vec![element.into()],
            removes: vec![],
        }),
    );
}

/// Writes with the context of a get.
fn replace_value(cluster: &mut TestCluster, key: &Key, value: Value) {
    let read = cluster.get_key(1, key.clone());
    let context = cluster.reply(read).unwrap().as_ref().unwrap().context();
    let put = ClientOp::Put {
        context,
        value,
        options: WriteOptions::default(),
    };
    let done = cluster.ask_key(1, key.clone(), put);
    assert!(cluster.reply(done).unwrap().is_ok());
}

/// Restarts the first home, so that it writes as a new actor.
fn restart_home(cluster: &mut TestCluster) {
    cluster.advance(SHORT);
    cluster.restart_with_silent_peers(1);
}

fn cluster_with_type(datatype: Datatype) -> TestCluster {
    let mut cluster = TestCluster::new(5);
    let props = Props {
        datatype: Some(datatype),
        ..Props::default()
    };
    cluster.administer(
        1,
        AdminOp::CreateType {
            name: b"carts".to_vec(),
            props,
        },
    );
    activate(&mut cluster, 1);
    cluster.advance(LONG);
    cluster
}

/// A set was changed by many actors, and one home still has an old version of it. The set is then deleted or
/// replaced by a plain value, and deleted again. The old version must not return.
#[test]
fn a_deleted_set_does_not_return_after_changes_by_many_actors() {
    for value in [Value::Tombstone, Value::Data("plain".into())] {
        let mut cluster = cluster_with_type(Datatype::Set);
        let key = key_in(b"carts", b"alice");
        add_element(&mut cluster, &key, "milk");
        cluster.cut.insert(3);
        for _ in 0..12 {
            restart_home(&mut cluster);
            add_element(&mut cluster, &key, "bread");
        }
        for value in [value.clone(), Value::Tombstone] {
            restart_home(&mut cluster);
            replace_value(&mut cluster, &key, value);
        }
        cluster.cut.clear();
        cluster.advance(LONG);
        let read = cluster.get_key(3, key.clone());
        assert_eq!(cluster.values(read), ["deleted"], "{value:?} first");
    }
}

/// The elements of a gset have no dots, so only the causal histories of later versions show that an old
/// version was deleted.
#[test]
fn the_elements_of_a_deleted_gset_do_not_return_after_changes_by_many_actors() {
    let mut cluster = cluster_with_type(Datatype::Gset);
    let key = key_in(b"carts", b"alice");
    change(&mut cluster, &key, Op::GSet(vec!["milk".into()]));
    cluster.cut.insert(3);
    replace_value(&mut cluster, &key, Value::Tombstone);
    for _ in 0..12 {
        restart_home(&mut cluster);
        change(&mut cluster, &key, Op::GSet(vec!["bread".into()]));
    }
    cluster.cut.clear();
    cluster.advance(LONG);
    let read = cluster.get_key(3, key);
    assert_eq!(cluster.values(read), ["deleted", "GSet({b\"bread\"})"]);
    let shown = cluster
        .reply(read)
        .unwrap()
        .clone()
        .unwrap()
        .shown_to_client(cartwheel_core::id::RequestId(0));
    assert_eq!(
        shown.siblings.versions().len(),
        1,
        "the client does not get the tombstone"
    );
}

#[test]
fn a_deleted_value_does_not_return_after_writes_by_many_actors() {
    let mut cluster = TestCluster::new(5);
    let key = key_in(Key::DEFAULT_TYPE, b"alice");
    replace_value(&mut cluster, &key, Value::Data("milk".into()));
    cluster.cut.insert(3);
    for _ in 0..12 {
        restart_home(&mut cluster);
        replace_value(&mut cluster, &key, Value::Data("bread".into()));
    }
    replace_value(&mut cluster, &key, Value::Tombstone);
    cluster.cut.clear();
    cluster.advance(LONG);
    let read = cluster.get_key(3, key);
    assert_eq!(cluster.values(read), ["deleted"]);
}

/// A home that was down has missed an element. A remove without a context must still find it.
#[test]
fn an_element_can_be_removed_at_a_home_that_has_missed_it() {
    let mut cluster = cluster_with_type(Datatype::Set);
    let key = key_in(b"carts", b"alice");
    let change = |cluster: &mut TestCluster, node, op| {
        let update = ClientOp::Update {
            op: Op::Set(op),
            context: None,
            options: WriteOptions::default(),
        };
        let changed = cluster.ask_key(node, key.clone(), update);
        if cluster.reply(changed).is_none() {
            cluster.advance(SHORT);
        }
        cluster.reply(changed).cloned().unwrap().map(drop)
    };
    cluster.cut.insert(1);
    let add = SetOp {
        adds: vec!["milk".into()],
        removes: vec![],
    };
    assert_eq!(change(&mut cluster, 2, add), Ok(()));
    cluster.cut.clear();
    let remove = SetOp {
        adds: vec![],
        removes: vec!["milk".into()],
    };
    assert_eq!(change(&mut cluster, 1, remove.clone()), Ok(()));
    let refused = Err(ClientError::Refused(Refusal::NoElement("milk".into())));
    assert_eq!(
        change(&mut cluster, 1, remove),
        refused,
        "no home has the element"
    );
}

#[test]
fn a_fallback_does_not_report_that_an_element_of_an_unreachable_home_is_missing() {
    let mut cluster = cluster_with_type(Datatype::Set);
    let change = |cluster: &mut TestCluster, node, adds: &[&'static str], removes: &[&'static str]| {
        let update = ClientOp::Update {
            op: Op::Set(SetOp {
                adds: adds.iter().map(|&element| element.into()).collect(),
                removes: removes.iter().map(|&element| element.into()).collect(),
            }),
            context: None,
            options: WriteOptions {
                n: Some(1),
                ..WriteOptions::default()
            },
        };
        let changed = cluster.ask_key(node, key_in(b"carts", b"alice"), update);
        cluster.advance(LONG);
        cluster.reply(changed).cloned().unwrap()
    };

    let home = change(&mut cluster, 1, &["milk"], &[]).unwrap().by[0].0;
    let fallback = if home == 1 { 2 } else { 1 };
    cluster.cut.insert(home);
    cluster.advance(LONG);
    change(&mut cluster, fallback, &["tea"], &[]).unwrap();

    let removed = change(&mut cluster, fallback, &[], &["milk"]);
    assert!(
        matches!(
            removed,
            Err(ClientError::QuorumUnmet { .. } | ClientError::Timeout { .. })
        ),
        "{removed:?}"
    );
    change(&mut cluster, fallback, &[], &["tea"]).expect("the fallback has this element");
}

#[test]
fn a_driver_is_told_when_the_metadata_has_changed() {
    let mut cluster = TestCluster::new(5);
    let keep = |value: Option<MetadataValue>| AdminOp::SetMetadata {
        base: None,
        changes: vec![(b"user".to_vec(), value)],
    };
    let metadata_changes =
        |cluster: &TestCluster| cluster.count_events(|event| *event == Event::MetadataChanged);
    cluster.administer(2, keep(Some(MetadataValue(b"alice".to_vec()))));
    cluster.advance(LONG);
    assert_eq!(metadata_changes(&cluster), 5, "each node reports the event once");
    for node in 1..=5 {
        assert_eq!(
            cluster.status(node).cluster().metadata_of(b"user"),
            Some(&b"alice"[..])
        );
    }
    let bucket = Bucket::of(&key());
    cluster.administer(3, AdminOp::ResetProps { bucket });
    cluster.advance(LONG);
    assert_eq!(
        metadata_changes(&cluster),
        5,
        "a turn is not the driver's metadata"
    );
    cluster.administer(3, keep(None));
    cluster.advance(LONG);
    assert_eq!(metadata_changes(&cluster), 10);
    assert_eq!(cluster.status(1).cluster().metadata_of(b"user"), None);
}

/// The driver admitted these clients according to the users that it knew of. With a new disk, it knows of
/// none.
#[test]
fn requests_during_a_start_are_refused_if_the_users_have_changed() {
    let mut cluster = TestCluster::new(5);
    let get_during_start_on_new_disk = |cluster: &mut TestCluster| {
        cluster.cut.insert(3);
        cluster.lose_disk(3);
        let early = cluster.get(3, Quorum::Default);
        assert_eq!(cluster.reply(early), None, "n3 has had no message from a peer");
        cluster.cut.clear();
        cluster.advance(LONG);
        early
    };
    let early = get_during_start_on_new_disk(&mut cluster);
    assert!(cluster.reply(early).unwrap().is_ok(), "there are no users");
    let changes = vec![(b"user".to_vec(), Some(MetadataValue(b"alice".to_vec())))];
    cluster.administer(2, AdminOp::SetMetadata { changes, base: None });
    cluster.advance(LONG);
    let early = get_during_start_on_new_disk(&mut cluster);
    assert_eq!(cluster.reply(early), Some(&Err(ClientError::NotAMember)));
    let later = cluster.get(3, Quorum::Default);
    assert!(cluster.reply(later).unwrap().is_ok());
}
