//! Golden values for the hashes that nodes exchange or store on disk, taken from release 91872ac.
//!
//! Most of them depend on `std::hash::Hash`, so a new field, a different order of fields or variants, or a
//! different compiler can change them. Nodes of two releases would then never agree. Never change a value
//! here: hash a new field only if it is non-empty, as `Cluster` does.

use std::collections::BTreeMap;
use std::hash::Hash;
use std::time::Duration;

use cartwheel_core::anti_entropy::{MerkleTree, TreeNode};
use cartwheel_core::bucket::{Bucket, Datatype, Props, UnknownProps};
use cartwheel_core::canonical::CanonicalBytes;
use cartwheel_core::id::{NodeId, RequestId, StoreId};
use cartwheel_core::membership::{
    Change, Cluster, Contact, Departure, LastBoot, MemberStatus, MetadataValue, Plan, Register, Share,
};
use cartwheel_core::ring::{Partition, Ring, RingEpoch};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Actor, Dot, Expiry, Siblings, Value, Version, VersionVector};
use cartwheel_core::{Key, Quorum};

const FOUNDERS: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

fn canonical(value: &impl Hash) -> Vec<u8> {
    let mut bytes = CanonicalBytes::default();
    value.hash(&mut bytes);
    bytes.as_slice().to_vec()
}

fn assert_hashes<const COUNT: usize>(hashes: [u128; COUNT], golden: [&str; COUNT]) {
    assert_eq!(hashes.map(|hash| format!("{hash:x}")), golden);
}

/// Lists the homes explicitly, because a later release may choose different ones.
fn homes(first: usize) -> Vec<NodeId> {
    (0..16)
        .map(|index| FOUNDERS[(first + index / 2 + index % 2) % 3])
        .collect()
}

fn ring() -> Ring {
    Ring::from_homes(RingEpoch(4), 8, homes(0), None).expect("valid")
}

fn founded() -> Cluster {
    Cluster::founded(&FOUNDERS, ring(), 2, &BTreeMap::new())
}

fn share() -> Share {
    Share {
        weight: 3,
        zone: "east".into(),
    }
}

fn changes() -> BTreeMap<NodeId, Change> {
    let replace = |departure| Change::Replace {
        with: NodeId(9),
        departure,
    };
    let all = [
        Change::Join(share()),
        Change::Reshare(share()),
        Change::Leave,
        Change::Remove,
    ];
    (1..)
        .map(NodeId)
        .zip(
            all.into_iter()
                .chain([Departure::Alive, Departure::Dead].map(replace)),
        )
        .collect()
}

fn state(versions: u64) -> Siblings {
    let version = |number| Version {
        dot: Dot {
            actor: Actor {
                node: NodeId(1),
                store: StoreId(2),
                boot: 3,
                sequence: number,
            },
            counter: 5,
        },
        past: VersionVector::default(),
        request: RequestId(6),
        written_at: WallTime(7),
        value: Value::Tombstone,
        expiry: Expiry::NEVER,
        removed: Default::default(),
    };
    Siblings::from_versions((0..versions).map(version).collect())
}

#[test]
fn the_standard_library_feeds_hashers_as_before() {
    let length = |count: u64| count.to_le_bytes().to_vec();
    assert_eq!(canonical(&(1_u8, 2_u16, 3_u32, true)), [1, 2, 0, 3, 0, 0, 0, 1]);
    assert_eq!(canonical(&"ab"), *b"ab\xff");
    assert_eq!(canonical(&vec![7_u8, 8]), [length(2), vec![7, 8]].concat());
    assert_eq!(canonical(&[7_u16]), [length(1), vec![7, 0]].concat());
    assert_eq!(
        canonical(&(None::<u8>, Some(7_u8))),
        [length(0), length(1), vec![7]].concat()
    );
    assert_eq!(canonical(&Err::<u8, u8>(7)), [length(1), vec![7]].concat());
    assert_eq!(
        canonical(&BTreeMap::from([(7_u8, 8_u8)])),
        [length(1), vec![7, 8]].concat()
    );
    assert_eq!(
        canonical(&Duration::new(7, 8)),
        [length(7), vec![8, 0, 0, 0]].concat()
    );
}

#[test]
fn keys_states_and_trees_have_the_hashes_of_earlier_releases() {
    let key = Key::typed(b"sets", b"carts", b"alice");
    let mut tree = MerkleTree::default();
    tree.replace(&key, &Siblings::default(), &state(2), 8);
    let [one, few, many] = [1, 2, 7].map(|versions| state(versions).digest().0);
    let hashes = [
        key.token().0.into(),
        xxhash_rust::xxh3::xxh3_128(&canonical(&key)),
        one,
        few,
        many,
        tree.hash(TreeNode::ROOT).0,
    ];
    assert_hashes(
        hashes,
        [
            "5df3446bbdec3c96",
            "52dd5eaad423e32548732fc0d3dcd407",
            "fa61aff880591805d70fd3ec0fa526a6",
            "fb7904aaf59b4e8dd3cd1c38095174eb",
            "da791f64d1c2aff4ac525505ff7fa145",
            "1ec03343534dbdf930c302796c0939ca",
        ],
    );
}

/// The values are those of release 0.1.5.
#[test]
fn expiring_and_mixed_siblings_have_the_digests_of_earlier_releases() {
    let digest = |versions: &[(Expiry, Value)]| {
        let plain = state(versions.len() as u64);
        let pairs = plain.versions().iter().zip(versions.iter().cloned());
        let versions = pairs.map(|(version, (expiry, value))| Version {
            value,
            expiry,
            ..version.clone()
        });
        Siblings::from_versions(versions.collect()).digest().0
    };
    let milk = || Value::Data(b"milk".to_vec().into());
    let lasting = || (Expiry::NEVER, milk());
    let deleted = || (Expiry::NEVER, Value::Tombstone);
    let expiring = |time| (Expiry(WallTime(time)), milk());
    let expired = |time| (Expiry(WallTime(time)), Value::Tombstone);

    assert_hashes(
        [
            digest(&[expiring(8)]),
            digest(&[expired(8)]),
            digest(&[expiring(8), expired(9)]),
            digest(&[lasting(), expiring(8), deleted(), expired(9)]),
        ],
        [
            "d694e25cb61a95487ca4f468e5606b49",
            "f3e829008a503aa1941a40e2dea7e12d",
            "9b52c7069e17d4fc2033d20ae7fd1ae5",
            "b5ef2093697e5b785433522ee299d7af",
        ],
    );
}

#[test]
fn rings_and_plans_have_the_hashes_of_earlier_releases() {
    let copying = ring().moving_to(homes(1));
    let [settled, first, second] =
        [ring(), copying.clone(), copying.advanced()].map(|ring| ring.version().fingerprint.into());
    let plan = Plan {
        changes: changes(),
        before: FOUNDERS.to_vec(),
        after: FOUNDERS[1..].to_vec(),
        ring: copying,
    };
    assert_hashes(
        [
            settled,
            first,
            second,
            xxhash_rust::xxh3::xxh3_128(&canonical(&plan)),
        ],
        [
            "154518ad8f64507b",
            "aabc135e6a3a8506",
            "32725318fab4ac74",
            "fa2e62291cc37b950831b85f53eecff2",
        ],
    );
}

#[test]
fn members_have_the_digests_of_earlier_releases() {
    let mut cluster = founded();
    let first = cluster.digest().0;
    let statuses = [
        MemberStatus::Joining,
        MemberStatus::Member,
        MemberStatus::Leaving,
        MemberStatus::Left,
        MemberStatus::Removed,
    ];
    for (node, status) in (1..).map(NodeId).zip(statuses) {
        cluster.members.update(node, |member| {
            let contact = Contact {
                name: "alpha".into(),
                address: "10.0.0.1:8099,ring=homes".into(),
            };
            member.status = status;
            member.contact = Register {
                count: 1,
                by: node,
                value: contact,
            };
            member.share = Register {
                count: 2,
                by: node,
                value: share(),
            };
            member.progress.seen = ring().version();
            member.progress.received.extend([Partition(1), Partition(5)]);
            member.boots.insert(StoreId(7), LastBoot::new(8, 9));
            member.lost = Register {
                count: 3,
                by: node,
                value: true,
            };
        });
    }
    let with_members = cluster.digest().0;
    cluster.staged = Register {
        count: 4,
        by: NodeId(2),
        value: changes(),
    };
    cluster.fence = 11;
    cluster.ring = ring().moving_to(homes(1));
    assert_hashes(
        [first, with_members, cluster.digest().0],
        [
            "e387dd4b05ca7e6b973184230bf39d22",
            "a2ca5f243535595dcda96803f5aa12fa",
            "b75f1468ebcc848d1e7d0a361f5b00c1",
        ],
    );
}

#[test]
fn properties_types_and_metadata_have_the_digests_of_earlier_releases() {
    let mut others = UnknownProps::default();
    others.insert(b"colour".to_vec(), b"\"red\"".to_vec());
    let props = Props {
        n_val: Some(2),
        r: Some(Quorum::One),
        w: Some(Quorum::Majority),
        pr: Some(Quorum::Count(1)),
        pw: Some(Quorum::All),
        dw: Some(Quorum::Default),
        node_confirms: Some(1),
        notfound_ok: Some(false),
        basic_quorum: Some(true),
        allow_mult: Some(false),
        last_write_wins: Some(true),
        ..Props::default()
    };
    let mut cluster = founded();
    let bucket = Bucket {
        bucket_type: Key::DEFAULT_TYPE.to_vec(),
        name: b"carts".to_vec(),
    };
    cluster.props.insert(
        bucket,
        Register {
            count: 1,
            by: NodeId(1),
            value: props,
        },
    );
    let with_props = cluster.digest().0;
    let datatypes = [
        Datatype::Counter,
        Datatype::Set,
        Datatype::Map,
        Datatype::Gset,
        Datatype::Hll,
    ];
    for (name, datatype) in (b'a'..).zip(datatypes) {
        let datatype = Some(datatype);
        let others = others.clone();
        let value = Props {
            datatype,
            hll_precision: Some(12),
            write_once: Some(false),
            others,
            ..Props::default()
        };
        cluster.types.entry(vec![name]).or_default().props = Register {
            count: 2,
            by: NodeId(2),
            value,
        };
    }
    cluster.activate_type(NodeId(1), b"a").expect("the type exists");
    let with_types = cluster.digest().0;
    let entries = vec![(b"user".to_vec(), Some(MetadataValue(b"alice".to_vec())))];
    cluster
        .set_metadata(NodeId(3), entries)
        .expect("the entry is within the limits");
    assert_hashes(
        [with_props, with_types, cluster.digest().0],
        [
            "da3c2bdbaa0c49cf20ad7213c3d3b71b",
            "31261fc4368f390a989a2c05e2011540",
            "8e6061ab628d4089ca2172f59c8a0e52",
        ],
    );
}
