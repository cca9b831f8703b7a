use super::{BoundedList, NoData};
use cartwheel_core::bucket::OTHERS_MAX;

use crate::limits::{BUCKETS_MAX, MEMBERS_MAX, METADATA_MAX, STORES_MAX, TYPES_MAX};

schema! {
    /// Nodes gossip this state, and store it on their disks.
    message Cluster {
        members: Option<BoundedList<Member, MEMBERS_MAX>> = 1,
        ring: Option<Ring> = 2,
        staged: Option<StagedChanges> = 3,
        n: uint32 = 4,
        founding: optional fixed64 = 5,
        fence: uint64 = 6,
        /// This is absent if there are no properties. This is also the encoding of states from before properties
        /// existed.
        props: Option<BoundedList<WrittenProps, BUCKETS_MAX>> = 7,
        /// This is absent if there are no bucket types. The same applies to `metadata`.
        types: Option<BoundedList<WrittenType, TYPES_MAX>> = 8,
        metadata: Option<BoundedList<Entry, METADATA_MAX>> = 9,
    }

    message WrittenType {
        /// The field for the name of the bucket contains the name of the type.
        props: Option<WrittenProps> = 1,
        is_active: bool = 2,
    }

    /// An entry that the cluster stores for the nodes without interpreting it.
    message Entry {
        name: bytes = 1,
        count: uint64 = 2,
        by: fixed64 = 3,
        /// If this is absent, the entry was removed.
        value: optional bytes = 4,
    }

    /// A bucket property that the core stores without interpreting it.
    message OpaqueProperty { name: bytes = 1, value: bytes = 2 }

    /// The properties of a bucket. Quorums are encoded as Riak's numbers: small numbers are counts, and the highest numbers stand
    /// for words.
    message WrittenProps {
        /// If this is absent, the bucket has the default type.
        bucket_type: optional bytes = 1,
        bucket: bytes = 2,
        count: uint64 = 3,
        by: fixed64 = 4,
        n_val: optional uint32 = 5,
        r: optional uint32 = 6,
        w: optional uint32 = 7,
        pr: optional uint32 = 8,
        pw: optional uint32 = 9,
        dw: optional uint32 = 10,
        node_confirms: optional uint32 = 11,
        notfound_ok: optional bool = 12,
        basic_quorum: optional bool = 13,
        allow_mult: optional bool = 14,
        last_write_wins: optional bool = 15,
        /// The code of the data type.
        datatype: optional uint32 = 16,
        hll_precision: optional uint32 = 17,
        write_once: optional bool = 18,
        /// This is absent if the bucket has no uninterpreted properties.
        others: Option<BoundedList<OpaqueProperty, OTHERS_MAX>> = 19,
    }

    message Member {
        node: fixed64 = 1,
        /// The code of the member's status.
        status: uint32 = 2,
        contact: Option<Contact> = 3,
        share: Option<WrittenShare> = 4,
        progress: Option<Progress> = 5,
        boots: Option<BoundedList<Boot, STORES_MAX>> = 6,
        lost: Option<LossRegister> = 7,
    }

    message LossRegister { count: uint64 = 1, by: fixed64 = 2, is_lost: bool = 3 }

    message Contact { count: uint64 = 1, by: fixed64 = 2, name: string = 3, address: string = 4 }

    message WrittenShare { count: uint64 = 1, by: fixed64 = 2, share: Option<Share> = 3 }

    message Share { weight: uint32 = 1, zone: string = 2 }

    message RingVersion { epoch: uint64 = 1, fingerprint: fixed64 = 2 }

    message Progress { seen: Option<RingVersion> = 1, received: repeated uint32 = 2 }

    /// The latest boot of a store.
    message Boot { store: fixed64 = 1, number: uint64 = 2, lives: repeated fixed64 = 3 }

    message Ring {
        epoch: uint64 = 1,
        /// The current and the next owners. Other fields refer to an owner by its position in this list, counted from 0. This saves
        /// space, because a ring has many partitions but few owners.
        nodes: repeated fixed64 = 2,
        owners: repeated uint32 = 3,
        next: Option<NextOwners> = 4,
        /// If this is not 0, it is the number of partitions, and `owners` contains all homes of the first partition, then
        /// those of the second one, and so on. The same applies to the next owners. Otherwise, `owners` contains one node
        /// per partition. Releases that do not know this field conclude that the ring belongs to another cluster.
        partitions: uint32 = 5,
    }

    message NextOwners {
        /// The code of the phase.
        phase: uint32 = 1,
        owners: repeated uint32 = 2,
    }

    message StagedChanges {
        count: uint64 = 1,
        by: fixed64 = 2,
        changes: Option<BoundedList<StagedChange, MEMBERS_MAX>> = 3,
    }

    message StagedChange {
        node: fixed64 = 1,
        change: oneof Change {
            Join(Share) = 2,
            Reshare(Share) = 3,
            Leave(NoData) = 4,
            Replace(Replacement) = 5,
            Remove(NoData) = 6,
        },
    }

    message Replacement {
        with: fixed64 = 1,
        /// The code that tells whether the replaced member is alive or dead.
        departure: uint32 = 2,
    }
}
