//! Generators for random values of the core's types. Small numbers are favored, so that actors, dots and
//! causal histories often match.

mod cluster;
mod datatype;
mod inputs;
mod messages;

use cartwheel_core::message::{DotsMessage, ForwardMessage, LinkMessage, Message, ReportMessage};
use cartwheel_core::storage::StorageCompletion;
use cartwheel_core::{Change as RecordChange, ClientError, Input, Overload, Record, Stamp};
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use cartwheel_core::anti_entropy::{Leaf, TreeHash, TreeNode};
use cartwheel_core::bucket::{Bucket, BucketType, Datatype, Props};
use cartwheel_core::datatype::Mutation;
use cartwheel_core::id::{CallId, NodeId, OpId, RequestId, StoreId};
use cartwheel_core::listing::{
    Entry, EntryPage, Listing, ListingMessage, ListingOp, ListingRequest, Query, Refusal as ListingRefusal,
    Scan, Span,
};
use cartwheel_core::membership::{
    Change, Cluster, ClusterDigest, Contact, Departure, LastBoot, Member, MemberStatus, MetadataDigest,
    MetadataValue, Plan, Progress, Register, Share,
};
use cartwheel_core::message::{
    AntiEntropyMessage, LivenessMessage, MembershipMessage, ReapMessage, Receipt, ReplicaError,
    ReplicaMessage,
};
use cartwheel_core::read_policy::ReadPolicy;
use cartwheel_core::replica::{HintTotal, UpdateError, WriteContent};
use cartwheel_core::ring::{Partition, Phase, Ring, RingEpoch, RingVersion};
use cartwheel_core::storage::{Page, RecordSummary, StorageError, Ticket};
use cartwheel_core::time::{Instant, Now, WallTime};
use cartwheel_core::version::{
    Actor, Context, Digest, Dot, Expiry, Policy, Siblings, Value, Version, VersionVector,
};
use cartwheel_core::{
    AdminOp, AdminRequest, Answer, Boot, ClientOp, ClientRequest, ClockReading, Condition, Config,
    InvalidRequest, Key, Needs, Quorum, QuorumKind, ReadOptions, RepairMechanisms, UnmetCondition,
    WriteOptions,
};
use quickcheck::{Arbitrary, Gen};

use self::cluster::{change, cluster, contact, opaque, props_of_bucket, ring, share};
use self::datatype::{data_type, mutation, refusal};
use self::inputs::{boot, config, node_input};
use self::messages::{found, listing_op, message, named_key};

macro_rules! newtypes {
    ($($name:ident($inner:ty) = $make:path;)*) => {$(
        #[derive(Clone, Debug)]
        pub struct $name(pub $inner);
        impl Arbitrary for $name {
            fn arbitrary(g: &mut Gen) -> Self {
                Self($make(g))
            }
        }
    )*};
}

newtypes! {
    AnyMessage(Message) = message;
    AnyRecord(Record) = record;
    AnyContext(Context) = context;
    AnyKey(Key) = key;
    AnyCluster(Cluster) = cluster;
    AnyInput(Input) = node_input;
    AnyConfig(Config) = config;
    AnyBoot(Boot) = boot;
}

fn any<T: Arbitrary>(g: &mut Gen) -> T {
    T::arbitrary(g)
}

fn below(g: &mut Gen, bound: u64) -> u64 {
    any::<u64>(g) % bound
}

fn number(g: &mut Gen) -> u64 {
    if any(g) { below(g, 4) } else { any(g) }
}

fn list<T>(g: &mut Gen, make: fn(&mut Gen) -> T) -> Vec<T> {
    let len = below(g, 5);
    (0..len).map(|_| make(g)).collect()
}

fn option<T>(g: &mut Gen, make: fn(&mut Gen) -> T) -> Option<T> {
    any::<bool>(g).then(|| make(g))
}

fn key(g: &mut Gen) -> Key {
    let bucket = any::<Vec<u8>>(g);
    let key = any::<Vec<u8>>(g);
    if any(g) {
        Key::new(&bucket, &key)
    } else {
        Key::typed(&any::<Vec<u8>>(g), &bucket, &key)
    }
}

fn node(g: &mut Gen) -> NodeId {
    NodeId(number(g))
}

fn request(g: &mut Gen) -> RequestId {
    RequestId(any(g))
}

fn dot(g: &mut Gen) -> Dot {
    let actor = Actor {
        node: node(g),
        store: StoreId(number(g)),
        boot: number(g),
        sequence: number(g),
    };
    Dot {
        actor,
        counter: number(g).clamp(1, Dot::COUNTER_MAX),
    }
}

fn vector(g: &mut Gen) -> VersionVector {
    list(g, dot).into_iter().collect()
}

fn context(g: &mut Gen) -> Context {
    Context(vector(g))
}

fn value(g: &mut Gen) -> Value {
    match below(g, 4) {
        0 => Value::Tombstone,
        1 => Value::Data(Bytes::from(any::<Vec<u8>>(g))),
        // Large values take a different path through the flight recorder.
        2 => Value::Data(Bytes::from(vec![
            any::<u8>(g);
            250 + usize::from(any::<u8>(g) % 16)
        ])),
        _ => Value::DataType(Arc::new(data_type(g))),
    }
}

fn expiry(g: &mut Gen) -> Expiry {
    option(g, number).map_or(Expiry::NEVER, |time| Expiry(WallTime(time)))
}

fn version(g: &mut Gen) -> Version {
    let dot = dot(g);
    let past = vector(g)
        .entries()
        .iter()
        .copied()
        .filter(|seen| seen.actor != dot.actor)
        .collect();
    Version {
        dot,
        past,
        request: request(g),
        written_at: WallTime(number(g)),
        value: value(g),
        expiry: expiry(g),
        removed: datatype::removed_counts(g),
    }
}

fn siblings(g: &mut Gen) -> Siblings {
    Siblings::from_versions(list(g, version))
}

fn stamp(g: &mut Gen) -> Stamp {
    let retention = Duration::from_micros(u64::from(any::<u32>(g)) + 1);
    let mut stamp = Stamp::new(Digest(any(g)), any(g), WallTime(any::<u64>(g) >> 3), retention);
    stamp.since.take_if(|_| below(g, 4) == 0);
    stamp
}

/// Returns a dot whose node ID is not 0. No member has that ID, because its dots encode retention timestamps.
fn dot_of_member(g: &mut Gen) -> Dot {
    let mut dot = dot(g);
    dot.actor.node = dot.actor.node.max(NodeId(1));
    dot
}

fn dot_or_stamp(g: &mut Gen) -> (Option<Dot>, Option<Stamp>) {
    if below(g, 4) == 0 {
        (None, Some(stamp(g)))
    } else {
        (option(g, dot_of_member), None)
    }
}

fn record(g: &mut Gen) -> Record {
    let mut hints = list(g, node);
    hints.sort_unstable();
    hints.dedup();
    Record {
        siblings: siblings(g),
        last_dot: option(g, dot_of_member),
        stamp: option(g, stamp),
        hints,
        provenance: None,
    }
}
