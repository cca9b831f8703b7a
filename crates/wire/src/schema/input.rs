use super::cluster::{Entry, Ring, StagedChange, WrittenProps};
use super::datatype::{Mutation, Refusal};
use super::message::{Envelope, NamedKey, PutValue};
use super::version::{Dot, Siblings, Vector};
use super::{Halves23, Key, NoData};

schema! {
    /// The lists have no limits, so decode this message only from a trusted file.
    message Input {
        kind: oneof InputKind {
            Client(ClientRequest) = 1,
            Peer(Peer) = 2,
            Storage(Completion) = 3,
            Timeout(NoData) = 4,
            Admin(AdminRequest) = 5,
            Coverage(super::coverage::Request) = 6,
        },
    }

    message ClientRequest {
        call: uint64 = 1,
        request: flat(2, 3) Halves23,
        key: Option<Key> = 4,
        timeout_ns: optional uint64 = 5,
        op: oneof ClientOp { Get(ReadOptions) = 6, Put(Put) = 7, Update(Update) = 8, Merge(Merge) = 9 },
    }

    /// The context and the value are not set in `options`.
    message Merge { siblings: Option<Siblings> = 1, options: Option<Put> = 2 }

    message Update {
        mutation: Option<Mutation> = 1,
        /// The context and the value are not set here.
        options: Option<Put> = 2,
    }

    /// Quorums are encoded as Riak's numbers: small numbers are counts, and the highest numbers stand for words.
    message ReadOptions {
        r: uint32 = 1,
        pr: optional uint32 = 2,
        node_confirms: optional uint32 = 3,
        notfound_ok: optional bool = 4,
        basic_quorum: optional bool = 5,
        /// This is true if fallbacks must not take the place of homes.
        strict: bool = 6,
        n: optional uint32 = 7,
    }

    message Put {
        context: Option<Vector> = 1,
        w: uint32 = 2,
        pw: optional uint32 = 3,
        dw: optional uint32 = 4,
        node_confirms: optional uint32 = 5,
        /// This is true if fallbacks must not take the place of homes.
        strict: bool = 6,
        n: optional uint32 = 7,
        value: oneof PutValue(8, 9, 12, 13),
        condition: Option<Condition> = 10,
    }

    message Condition {
        kind: oneof ConditionKind { NoneMatch(NoData) = 1, NotModified(Vector) = 2 },
    }

    message Peer { from: fixed64 = 1, message: Option<Envelope> = 2 }

    message Completion {
        /// The ticket of the operation. For `Synced`, all operations up to this ticket are durable. For other news,
        /// it is 0.
        ticket: uint64 = 1,
        completed: oneof Outcome {
            Read(Siblings) = 2,
            Applied(StateChange) = 3,
            /// The code of the reason why an update was refused.
            Refused: uint32 = 4,
            Hints(Records) = 5,
            TreeHashes(TreeHashes) = 6,
            LeafKeys(LeafKeys) = 7,
            Page(Page) = 8,
            Names(Names) = 9,
            Saved(NoData) = 10,
            Occupied(Partitions) = 11,
            Synced(NoData) = 12,
            SyncFailed(NoData) = 13,
            Failed(Failure) = 14,
            NotChanged(Refusal) = 15,
            Found(super::coverage::EntryPage) = 16,
            /// An update was refused because the siblings would become too large. The number is their size in bytes.
            SiblingsTooLarge: uint64 = 17,
            /// The number of commits that the store holds durably.
            Holds: uint64 = 18,
            /// The partitions in which the store lacks records.
            Gaps(Partitions) = 19,
            /// The same, if the store may also hold values whose tombstones were reaped.
            UncheckedGaps(Partitions) = 20,
        },
    }
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct StateChange {
    #[prost(message, optional, tag = "1")]
    pub siblings: Option<Siblings>,
    #[prost(message, optional, tag = "2")]
    pub dot: Option<Dot>,
    #[prost(fixed64, repeated, packed = "false", tag = "3")]
    pub newly_owed: Vec<u64>,
}

schema! {
    message KeyedRecord { key: Option<Key> = 1, siblings: Option<Siblings> = 2 }

    message Records { records: Vec<KeyedRecord> = 1 }

    /// The hashes, each as a high half followed by a low half.
    message TreeHashes { halves: repeated fixed64 = 1 }

    message LeafKeys { keys: Vec<NamedKey> = 1 }

    message Page { records: Vec<KeyedRecord> = 1, next: Option<Key> = 2 }

    message Name { digest_high: optional fixed64 = 1, digest_low: optional fixed64 = 2, is_owed: bool = 3 }

    message Names { names: Vec<Name> = 1 }

    message Partitions { partitions: repeated uint32 = 1 }

    /// A failed operation: the codes of its kind and of the error.
    message Failure { kind: uint32 = 1, error: uint32 = 2 }

    message AdminRequest {
        call: uint64 = 1,
        op: oneof AdminOp {
            Stage(StagedChange) = 2,
            Clear(NoData) = 3,
            Plan(NoData) = 4,
            Commit(Commit) = 5,
            SetProps(WrittenProps) = 6,
            ResetProps(Bucket) = 7,
            /// The field for the name of the bucket contains the name of the type.
            CreateType(WrittenProps) = 8,
            ActivateType: bytes = 9,
            SetTypeProps(WrittenProps) = 10,
            SetMetadata(Entries) = 11,
        },
    }

    message Entries { changes: Vec<Entry> = 1 }

    message Commit { shown: Option<Plan> = 1 }

    message Plan {
        changes: Vec<StagedChange> = 1,
        before: repeated fixed64 = 2,
        after: repeated fixed64 = 3,
        /// This is absent in recordings of releases whose rings contain only owners.
        ring: Option<Ring> = 4,
    }

    message Bucket { bucket_type: bytes = 1, name: bytes = 2 }
}
