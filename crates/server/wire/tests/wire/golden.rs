//! Golden tests of the formats. Disks, peers and clients depend on these exact bytes, so never change them.
//! To extend a format, add a field.

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use cartwheel_core::anti_entropy::{Leaf, TreeHash, TreeNode};
use cartwheel_core::bucket::{Bucket, BucketType, Datatype, Props};
use cartwheel_core::datatype::{Count, Counter, DataType, DeferredRemovals, RecentRequest, Set, State};
use cartwheel_core::id::{NodeId, OpId, RequestId, StoreId};
use cartwheel_core::listing::{Entry, EntryPage, ListingMessage, Query, Refusal, Scan, Span};
use cartwheel_core::membership::{
    Change, Cluster, ClusterDigest, Contact, Departure, LastBoot, Member, MemberStatus, MetadataValue,
    Progress, Register, Share,
};
use cartwheel_core::message::{
    AntiEntropyMessage, DotsMessage, ForwardMessage, LinkMessage, LivenessMessage, MembershipMessage,
    Message, ReapMessage, Receipt, ReplicaError, ReplicaMessage, ReportMessage,
};
use cartwheel_core::ring::{Partition, Phase, Ring, RingEpoch, RingVersion};
use cartwheel_core::storage::StorageError;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Actor, Context, Digest, Dot, Expiry, Siblings, Value, Version, VersionVector};
use cartwheel_core::{Answer, ClientError, Key, Needs, Quorum, QuorumKind, Record};
use cartwheel_wire::{
    decode_cluster, decode_context, decode_data_type, decode_key, decode_message, decode_record,
    encode_cluster, encode_context, encode_data_type, encode_key, encode_message, encode_record,
};

pub fn dot(node: u64, counter: u64) -> Dot {
    Dot {
        actor: Actor {
            node: NodeId(node),
            store: StoreId(0xabc),
            boot: 3,
            sequence: 1,
        },
        counter,
    }
}

fn version(dot: Dot, past: &[Dot], value: Value) -> Version {
    Version {
        dot,
        past: past.iter().copied().collect(),
        request: RequestId(0x0102),
        written_at: WallTime(1_000),
        value,
        expiry: Expiry::NEVER,
        removed: Default::default(),
    }
}

pub fn siblings() -> Siblings {
    Siblings::from_versions(vec![
        version(dot(1, 2), &[dot(1, 1)], Value::Data(Bytes::from_static(b"milk"))),
        version(dot(2, 300), &[], Value::Tombstone),
    ])
}

fn key() -> Key {
    Key::new(b"carts", b"a\0b")
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn assert_message(message: Message, golden: &str) {
    let bytes = encode_message(&message);
    assert_eq!(hex(&bytes), golden, "{message:?}");
    assert_eq!(decode_message(bytes), Ok(message));
}

/// Two versions, each with a dot, a causal history, a request ID, a time and a value.
const SIBLINGS: &str = concat!(
    "0a480a1809010000000000000011bc0a000000000000180320012802",
    "121a0a1809010000000000000011bc0a000000000000180320012801",
    "21020100000000000028e80732046d696c6b",
    "0a2b0a1909020000000000000011bc0a0000000000001803200128ac02",
    "120021020100000000000028e8073a00",
);

#[test]
fn a_record() {
    let record = Record {
        siblings: siblings(),
        last_dot: Some(dot(1, 2)),
        stamp: None,
        hints: vec![NodeId(7), NodeId(8)],
        provenance: None,
    };
    let bytes = encode_record(&record).expect("the value is within the limits");
    assert_eq!(
        hex(&bytes),
        format!(
            "0a77{SIBLINGS}121809010000000000000011bc0a0000000000001803200128021a1007000000000000000800000000000000"
        )
    );
    assert_eq!(decode_record(bytes.into()), Ok(record));
}

#[test]
fn a_disk_key() {
    let bytes = encode_key(&key());
    assert_eq!(
        hex(&bytes),
        "f92601927449585364656661756c740001636172747300016100ff620001"
    );
    assert_eq!(decode_key(&bytes), Ok(key()));
}

#[test]
fn a_context() {
    let context = Context(VersionVector::from_iter([dot(2, 300), dot(1, 2)]));
    let bytes = encode_context(&context);
    assert_eq!(
        hex(&bytes),
        "01961798910a1809010000000000000011bc0a0000000000001803200128020a1909020000000000000011bc0a0000000000001803200128ac02"
    );
    assert_eq!(decode_context(&bytes), Ok(context));
    assert_eq!(hex(&encode_context(&Context::EMPTY)), "0152d016a0");
}

#[test]
fn a_packed_context() {
    let of_boot = |boot| Dot {
        actor: Actor {
            boot,
            sequence: boot << 42,
            ..dot(1, 1).actor
        },
        counter: boot,
    };
    let vector: VersionVector = (1..=32).map(of_boot).chain([dot(2, 300)]).collect();
    let context = Context(vector.with_latest(WallTime(1_700_000_000_000_000)));
    let bytes = encode_context(&context);
    assert_eq!(
        hex(&bytes),
        "0202012f6000401e18240a06000100000000000000bc0a0000000000000401501c0000000080301c0000000000511c000000\
         0080711c0000000000921c0000000080b21c0000000000d31c0000000080f31c0000000000141d0000000080341d00000000\
         00551d0000000080751d0000000000961d0000000080b61d0000000000d71d0000000080f71d0000000000181e0000000080\
         381e0000000000591e0000000080791e00000000009a1e0000000080ba1e0000000000db1e0000000080fb1e00000000001c\
         1f00000000803c1f00000000005d1f00000000807d1f00000000009e1f0000000080be1f0000000000df1f0000000080ff2f\
         0000000000402000000000000000c0ab000000000000300420f900000000004096"
    );
    assert_eq!(decode_context(&bytes), Ok(context));
}

#[test]
fn replica_messages() {
    let op = OpId(5);
    assert_message(
        Message::Replica(ReplicaMessage::Read { op, key: key() }),
        "0a17090500000000000000120c120563617274731a03610062",
    );
    assert_message(
        Message::Replica(ReplicaMessage::ReadDigest {
            op,
            key: key(),
            digest_reply_bytes_min: 4_096,
        }),
        "0a1a090500000000000000120f120563617274731a03610062208020",
    );
    assert_message(
        Message::Replica(ReplicaMessage::DigestReply {
            op,
            digest: Digest(0x0102 << 64 | 3),
        }),
        "0a1d0905000000000000003a12090201000000000000110300000000000000",
    );
    assert_message(
        Message::Replica(ReplicaMessage::ReadReply {
            op,
            result: Ok(siblings()),
            is_behind: false,
        }),
        &format!("0a84010905000000000000001a790a77{SIBLINGS}"),
    );
    assert_message(
        Message::Replica(ReplicaMessage::ReadReply {
            op,
            result: Err(ReplicaError::Overloaded),
            is_behind: false,
        }),
        "0a0d0905000000000000001a021001",
    );
    let key = Key::typed(b"t", b"b", b"k");
    let write = ReplicaMessage::Write {
        op,
        key,
        siblings: Siblings::default(),
        hint_home: Some(NodeId(9)),
        fence: 0,
        is_conditional: false,
    };
    assert_message(
        Message::Replica(write),
        "0a2109050000000000000022160a090a01741201621a016b1200190900000000000000",
    );
    assert_message(
        Message::Replica(ReplicaMessage::WriteReply { op, result: Ok(()) }),
        "0a0d0905000000000000002a020a00",
    );
    let corrupt = Err(ReplicaError::Storage(StorageError::Corrupt));
    assert_message(
        Message::Replica(ReplicaMessage::WriteReply { op, result: corrupt }),
        "0a0d0905000000000000002a021003",
    );
}

#[test]
fn data_types() {
    let clock = || VersionVector::from_iter([dot(1, 2)]);
    let is = |state: State, golden: &str| {
        let value = DataType::from_parts(clock(), state, DeferredRemovals::default());
        let bytes = encode_data_type(&value);
        assert_eq!(hex(&bytes), format!("{CLOCK}{golden}"));
        assert_eq!(decode_data_type(bytes), Ok(value));
    };
    let recent = vec![RecentRequest {
        request: 0x0102,
        amount: 5,
        counter: 0,
    }];
    let count = Count {
        counter: 2,
        increments: 5,
        decrements: 0,
        recent,
        origin: Default::default(),
    };
    let counter = Counter([(dot(1, 2).actor, count)].into());
    is(
        State::Counter(counter),
        "12130a11100220053a08020100000000000042010a",
    );
    let milk = Bytes::from_static(b"milk");
    let set = Set([(milk, [dot(1, 2)].into_iter().collect())].into());
    is(State::Set(set), "1a0c0a0a0a046d696c6b12020002");
}

/// A clock with a single dot.
const CLOCK: &str = "0a1a0a1809010000000000000011bc0a000000000000180320012802";

/// An offer is a request with one more field, which earlier releases skip.
#[test]
fn handshake_of_a_forward() {
    let op = OpId(5);
    let ticket = OpId(6);
    let request = RequestId(0x0102);
    let offer = ForwardMessage::Offer {
        op,
        request,
        key: key(),
        context: Context(VersionVector::from_iter([dot(1, 2)])),
        value: Value::Data(Bytes::from_static(b"milk")).into(),
        needs: Needs {
            n: 3,
            total: 2,
            homes: 0,
            sloppy: true,
        },
        time_left: Duration::from_millis(250),
        expiry: Expiry::NEVER,
        written_at: WallTime(0),
        read_counts: None,
        condition: None,
        keeps_expiry: false,
    };
    for (message, bytes) in [
        (
            offer,
            "124f09050000000000000012441102010000000000001a0c120563617274731a036100622080e59a772a1a0a1809010000000000000011bc0a0000000000001803200128023002380342046d696c6b7001",
        ),
        (
            ForwardMessage::Ready { op, ticket },
            "1212090500000000000000290600000000000000",
        ),
        (
            ForwardMessage::Declined {
                op,
                error: ClientError::StorageFailed,
            },
            "120d09050000000000000032023200",
        ),
        (
            ForwardMessage::Proceed {
                op,
                ticket,
                key: key(),
            },
            "12220905000000000000003a171a0c120563617274731a03610062210600000000000000",
        ),
        (
            ForwardMessage::Withdraw { op, ticket },
            "1212090500000000000000410600000000000000",
        ),
        (
            ForwardMessage::Ended { op, dot: None },
            "120b0905000000000000004a00",
        ),
    ] {
        assert_message(Message::Forward(message), bytes);
    }
}

#[test]
fn forward_messages() {
    let op = OpId(5);
    let request = ForwardMessage::Request {
        op,
        request: RequestId(0x0102),
        key: key(),
        context: Context(VersionVector::from_iter([dot(1, 2)])),
        value: Value::Data(Bytes::from_static(b"milk")).into(),
        needs: Needs {
            n: 3,
            total: 2,
            homes: 0,
            sloppy: true,
        },
        time_left: Duration::from_millis(250),
        expiry: Expiry::NEVER,
        written_at: WallTime(0),
        read_counts: None,
        condition: None,
        keeps_expiry: false,
    };
    assert_message(
        Message::Forward(request),
        "124d09050000000000000012421102010000000000001a0c120563617274731a036100622080e59a772a1a0a1809010000000000000011bc0a0000000000001803200128023002380342046d696c6b",
    );
    assert_message(
        Message::Forward(ForwardMessage::Accepted { op }),
        "120b0905000000000000001a00",
    );
    let answer = Answer {
        siblings: Siblings::default(),
        seen: None,
        dot: Some(dot(1, 2)),
        by: vec![NodeId(1)],
    };
    assert_message(
        Message::Forward(ForwardMessage::Reply {
            op,
            result: Ok(answer),
        }),
        "123309050000000000000022280a260a00121809010000000000000011bc0a0000000000001803200128021a080100000000000000",
    );
    let result = Err(ClientError::QuorumUnmet {
        quorum: QuorumKind::W,
        needed: 2,
        got: 1,
    });
    assert_message(
        Message::Forward(ForwardMessage::Reply { op, result }),
        "1215090500000000000000220a12082a06080210011803",
    );
}

#[test]
fn anti_entropy_messages() {
    let op = OpId(5);
    let partition = Partition(7);
    let node = TreeNode::new(1, 2).expect("the index exists on its level");
    let compare = AntiEntropyMessage::Compare {
        op,
        partition,
        nodes: vec![(node, TreeHash(0x0102 << 64 | 0x0304))],
    };
    assert_message(
        Message::AntiEntropy(compare),
        "2229090500000000000000121e0807121a0a180a0408011002110201000000000000190403000000000000",
    );
    assert_message(
        Message::AntiEntropy(AntiEntropyMessage::Differ {
            op,
            nodes: vec![node],
        }),
        "22110905000000000000001a060a0408011002",
    );
    let keys = vec![(key(), Digest(0x0506))];
    let keys = AntiEntropyMessage::Keys {
        op,
        partition,
        leaves: vec![Leaf(300)],
        keys,
    };
    assert_message(
        Message::AntiEntropy(keys),
        "222c090500000000000000222108071202ac021a190a170a0c120563617274731a03610062190605000000000000",
    );
    assert_message(
        Message::AntiEntropy(AntiEntropyMessage::KeysDiffer {
            op,
            keys: vec![key()],
        }),
        "22190905000000000000002a0e0a0c120563617274731a03610062",
    );
}

#[test]
fn liveness_messages() {
    assert_message(Message::Liveness(LivenessMessage::Ping), "1a020a00");
    assert_message(Message::Liveness(LivenessMessage::Pong), "1a021200");
    assert_message(Message::Swim(Bytes::from_static(b"ping")), "3a0470696e67");
}

#[test]
fn listing_messages() {
    let op = OpId(5);
    let entry = || Entry {
        term: Bytes::from_static(b"7"),
        key: Bytes::from_static(b"k"),
    };
    let span = Span {
        from: Bytes::from_static(b"1"),
        to: Some(Bytes::from_static(b"9")),
    };
    let bucket = Bucket {
        bucket_type: b"t".to_vec(),
        name: b"b".to_vec(),
    };
    let query = Query::Index {
        bucket,
        field: Bytes::from_static(b"n_int"),
        span,
    };
    let partitions: Vec<Partition> = [0, 1, 300].map(Partition).to_vec();
    let scan = Scan::new(query, partitions.clone().into(), Some(entry()), 10);
    assert_message(
        Message::Listing(ListingMessage::Ask {
            op,
            n: 3,
            scan: Box::new(scan),
        }),
        "4238090500000000000000122d080312171a150a0c0a01741201621a013122013912056e5f696e741a060a040000aa0222060a013712016b280a",
    );
    let found = EntryPage {
        entries: vec![entry()],
        next: Some(entry()),
    };
    assert_message(
        Message::Listing(ListingMessage::Answer {
            op,
            result: Ok(found),
        }),
        "421d0905000000000000001a120a080a060a013712016b12060a013712016b",
    );
    let refused = |refusal| {
        Message::Listing(ListingMessage::Answer {
            op,
            result: Err(refusal),
        })
    };
    assert_message(
        refused(Refusal::NotHere(partitions)),
        "421109050000000000000022060a040000aa02",
    );
    assert_message(refused(Refusal::Overloaded), "420b0905000000000000002a00");
    assert_message(refused(Refusal::StorageFailed), "420b0905000000000000003200");
}

/// Returns a cluster state in which every field is set, except for the properties of buckets, which were
/// added later.
pub fn cluster() -> Cluster {
    let a = NodeId(0xa);
    let b = NodeId(0xb);
    let member = Member {
        status: MemberStatus::Leaving,
        contact: Register {
            count: 2,
            by: a,
            value: Contact {
                name: "n1".into(),
                address: "peer=127.0.0.1:8099".into(),
            },
        },
        share: Register {
            count: 1,
            by: NodeId(0),
            value: Share {
                weight: 3,
                zone: "east".into(),
            },
        },
        progress: Progress {
            seen: RingVersion {
                epoch: RingEpoch(4),
                fingerprint: 0x0102,
            },
            received: [Partition(1), Partition(300)].into(),
        },
        boots: [(StoreId(0xabc), LastBoot::new(7, 0x0506))].into(),
        lost: Register {
            count: 1,
            by: a,
            value: true,
        },
    };
    let changes = [
        (
            NodeId(1),
            Change::Join(Share {
                weight: 1,
                zone: String::new(),
            }),
        ),
        (
            NodeId(2),
            Change::Reshare(Share {
                weight: 2,
                zone: "w".into(),
            }),
        ),
        (NodeId(3), Change::Leave),
        (
            NodeId(4),
            Change::Replace {
                with: NodeId(5),
                departure: Departure::Dead,
            },
        ),
        (NodeId(6), Change::Remove),
    ];
    let next = Some((Phase::Copying, vec![b; 8]));
    Cluster {
        members: [(a, member)].into(),
        ring: Ring::from_parts(RingEpoch(4), [a, b].repeat(4), next).expect("a ring"),
        staged: Register {
            count: 9,
            by: b,
            value: changes.into(),
        },
        n: 3,
        founding: Some(0x0304),
        fence: 5,
        props: BTreeMap::new(),
        types: BTreeMap::new(),
        metadata: Default::default(),
    }
}

const CLUSTER: &str = "0a7d0a7b090a0000000000000010031a240802110a000000000000001a026e312213706565723d3132372e302e302e313a38303939220c08011a0808031204656173742a120a0b0804110201000000000000120301ac0232170a1509bc0a00000000000010071a0806050000000000003a0d0801110a000000000000001801122c080412100a000000000000000b000000000000001a080001000100010001220c0801120801010101010101011a600809110b000000000000001a530a0d090100000000000000120208010a100902000000000000001a0508021201770a0b09030000000000000022000a160904000000000000002a0b09050000000000000010020a0b090600000000000000320020032904030000000000003005";

#[test]
fn a_cluster_state() {
    let bytes = encode_cluster(&cluster()).expect("the value is within the limits");
    assert_eq!(hex(&bytes), CLUSTER);
    assert_eq!(decode_cluster(&bytes), Ok(cluster()));
    let state = MembershipMessage::State {
        check: None,
        receipt: Receipt::None,
        cluster: Arc::new(cluster()),
        ready: true,
    };
    assert_message(
        Message::Membership(state),
        &format!("2aa40212a1020a9c02{CLUSTER}1001"),
    );
    let digest = MembershipMessage::Digest {
        check: None,
        digest: ClusterDigest(0x0102 << 64 | 0x0304),
        ready: false,
    };
    assert_message(
        Message::Membership(digest),
        "2a140a12090201000000000000110403000000000000",
    );
}

#[test]
fn a_question_about_a_disk() {
    let digest = MembershipMessage::Digest {
        check: Some(cartwheel_core::message::DiskCheck {
            question: Some(5),
            answer: Some(0),
            is_waiting: true,
            is_confirmed: false,
        }),
        digest: ClusterDigest(0x0102 << 64 | 0x0304),
        ready: false,
    };
    assert_message(
        Message::Membership(digest),
        "2a1c0a1a0902010000000000001104030000000000003a06080510001801",
    );
}

/// The ring lists two primary replicas per partition before the change, and one after it.
#[test]
fn a_ring_that_lists_all_homes() {
    let a = NodeId(0xa);
    let b = NodeId(0xb);
    let next = Some((Phase::Switching, vec![b; 8]));
    let ring = Ring::from_homes(RingEpoch(4), 8, [a, b].repeat(8), next).expect("a ring");
    let state = Cluster {
        members: [].into(),
        ring,
        staged: Register::default(),
        ..cluster()
    };
    let bytes = encode_cluster(&state).expect("the value is within the limits");
    assert_eq!(
        hex(&bytes),
        "0a001236080412100a000000000000000b000000000000001a1000010001000100010001000100010001220c08021208010101010101010128081a021a0020032904030000000000003005"
    );
    assert_eq!(decode_cluster(&bytes), Ok(state));
}

/// Returns a cluster state with the properties of a bucket. Every property is set.
pub fn cluster_with_props() -> Cluster {
    let props = Props {
        n_val: Some(2),
        r: Some(Quorum::One),
        w: Some(Quorum::Majority),
        pr: Some(Quorum::Count(0)),
        pw: Some(Quorum::All),
        dw: Some(Quorum::Count(2)),
        node_confirms: Some(1),
        notfound_ok: Some(false),
        basic_quorum: Some(true),
        allow_mult: Some(false),
        last_write_wins: Some(true),
        ..Props::default()
    };
    let bucket = |bucket_type: &[u8]| Bucket {
        bucket_type: bucket_type.into(),
        name: b"carts".into(),
    };
    let set = |count, value| Register {
        count,
        by: NodeId(0xa),
        value,
    };
    let props = [
        (bucket(b"default"), set(1, Props::default())),
        (bucket(b"t"), set(3, props)),
    ];
    Cluster {
        props: props.into(),
        ..cluster()
    }
}

const PROPS: &str = "3a4d0a12120563617274731801210a000000000000000a370a0174120563617274731803210a00000000000000280230feffffff0f38fdffffff0f400048fcffffff0f500258016000680170007801";

#[test]
fn a_cluster_state_with_properties_of_buckets() {
    let bytes = encode_cluster(&cluster_with_props()).expect("the value is within the limits");
    assert_eq!(hex(&bytes), format!("{CLUSTER}{PROPS}"));
    assert_eq!(decode_cluster(&bytes), Ok(cluster_with_props()));
}

/// Returns a cluster state with two bucket types and with metadata. It sets every field that was added after
/// the first properties.
pub fn cluster_with_types() -> Cluster {
    let set = |count, value| Register {
        count,
        by: NodeId(0xa),
        value,
    };
    let props = Props {
        datatype: Some(Datatype::Hll),
        hll_precision: Some(14),
        write_once: Some(false),
        others: [(b"search_index".to_vec(), b"\"i\"".to_vec())]
            .into_iter()
            .collect(),
        ..Props::default()
    };
    let types = [
        (
            b"hlls".to_vec(),
            BucketType {
                is_active: true,
                props: set(2, props),
            },
        ),
        (
            b"plain".to_vec(),
            BucketType {
                is_active: false,
                props: set(1, Props::default()),
            },
        ),
    ];
    let entry = |value: Option<&[u8]>| Register {
        count: 3,
        by: NodeId(0xa),
        value: value.map(|value| MetadataValue(value.to_vec())),
    };
    let metadata = [
        (b"gone".to_vec(), entry(None)),
        (b"user".to_vec(), entry(Some(b"{}"))),
    ];
    Cluster {
        types: types.into(),
        metadata: metadata.into(),
        ..cluster()
    }
}

const TYPES: &str = "424e0a360a321204686c6c731802210a0000000000000080010588010e9001009a01150a130a0c7365617263685f696e646578120322692210010a140a121205706c61696e1801210a000000000000004a2a0a110a04676f6e651003190a000000000000000a150a04757365721003190a0000000000000022027b7d";

#[test]
fn a_cluster_state_with_bucket_types() {
    let bytes = encode_cluster(&cluster_with_types()).expect("the value is within the limits");
    assert_eq!(hex(&bytes), format!("{CLUSTER}{TYPES}"));
    assert_eq!(decode_cluster(&bytes), Ok(cluster_with_types()));
}

#[test]
fn an_answer_with_a_context_beyond_its_siblings() {
    let seen = Some(Context(VersionVector::from_iter([dot(1, 2)])));
    let answer = Answer {
        siblings: Siblings::default(),
        seen,
        dot: None,
        by: vec![NodeId(1)],
    };
    assert_message(
        Message::Forward(ForwardMessage::Reply {
            op: OpId(5),
            result: Ok(answer),
        }),
        "1235090500000000000000222a0a280a001a080100000000000000221a0a1809010000000000000011bc0a000000000000180320012802",
    );
}

#[test]
fn reap_messages() {
    let op = OpId(5);
    let keys = vec![(key(), Digest(0x0506))];
    assert_message(
        Message::Reap(ReapMessage::Ask {
            op,
            keys: keys.clone(),
            fence: 3,
        }),
        "322609050000000000000012190a170a0c120563617274731a036100621906050000000000002803",
    );
    assert_message(
        Message::Reap(ReapMessage::Agree {
            op,
            keys: vec![key()],
            fence: 3,
        }),
        "321b0905000000000000001a0e0a0c120563617274731a036100622803",
    );
    assert_message(
        Message::Reap(ReapMessage::Drop { keys }),
        "321b22190a170a0c120563617274731a03610062190605000000000000",
    );
}

#[test]
fn messages_of_a_handoff() {
    let op = OpId(5);
    let confirm = ReplicaMessage::Confirm {
        op,
        key: key(),
        digest: Digest(0x0506),
    };
    assert_message(
        Message::Replica(confirm),
        "0a2209050000000000000032170a0c120563617274731a03610062190605000000000000",
    );
    for (error, golden) in [
        (ReplicaError::Recovering, "0a0d0905000000000000002a021004"),
        (ReplicaError::Differs, "0a0d0905000000000000002a021005"),
    ] {
        assert_message(
            Message::Replica(ReplicaMessage::WriteReply {
                op,
                result: Err(error),
            }),
            golden,
        );
    }
    let result = Err(ClientError::NotAMember);
    assert_message(
        Message::Forward(ForwardMessage::Reply { op, result }),
        "120f090500000000000000220412024200",
    );
}

#[test]
fn dots() {
    let op = OpId(5);
    assert_message(
        Message::Dots(DotsMessage::Ask {
            op,
            key: Key::new(b"b", b"k"),
            is_durable: false,
        }),
        "5a1109050000000000000012061201621a016b",
    );
    assert_message(
        Message::Dots(DotsMessage::Reply {
            op,
            dots: Some(VersionVector::EMPTY),
        }),
        "5a0b0905000000000000001a00",
    );
    assert_message(
        Message::Dots(DotsMessage::Reply { op, dots: None }),
        "5a0b0905000000000000002200",
    );
}

#[test]
fn leases() {
    let op = OpId(5);
    assert_message(
        Message::Report(ReportMessage::Ask { op }),
        "4a0b0905000000000000001200",
    );
    let recorded_grant = b"\x4a\x0b\x09\x05\0\0\0\0\0\0\0\x1a\0";
    assert_eq!(
        decode_message(recorded_grant.to_vec().into()),
        Ok(Message::Report(ReportMessage::Report {
            op,
            put_time: Duration::ZERO,
            has_open_delete: true,
            lags: [].into(),
        }))
    );
    let lags = [(NodeId(2), Duration::from_nanos(3))].into();
    assert_message(
        Message::Report(ReportMessage::Report {
            op,
            put_time: Duration::ZERO,
            has_open_delete: true,
            lags,
        }),
        "4a1a090500000000000000220f0801120802000000000000001a0103",
    );
    assert_message(
        Message::Link(LinkMessage::InTransit { ops: vec![op] }),
        "520c0a0a0a080500000000000000",
    );
    assert_message(
        Message::Link(LinkMessage::RoundTrip(Duration::from_nanos(7))),
        "52021007",
    );
    assert_message(Message::Link(LinkMessage::Connected(false)), "52021800");
}
