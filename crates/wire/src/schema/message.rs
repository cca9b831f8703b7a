use cartwheel_core::anti_entropy::NODES_PER_STEP;
use cartwheel_core::replica::REAP_BATCH_MAX;

use super::coverage::Coverage;
use super::datatype::{DataType, Mutation, Refusal};
use super::version::{Dot, Siblings, Vector};
use super::{BoundedList, Halves12, Halves23, Key, NoData};
use crate::limits::{KEYS_DIFFERING_MAX, KEYS_PER_STEP_MAX};

schema! {
    message Envelope {
        conversation: oneof Conversation {
            Replica(Replica) = 1,
            Forward(Forward) = 2,
            Liveness(Liveness) = 3,
            AntiEntropy(AntiEntropy) = 4,
            Membership(Membership) = 5,
            Reap(Reap) = 6,
            /// A failure-detection message, which the core has already encoded.
            Swim: bytes = 7,
            Coverage(Coverage) = 8,
        },
    }

    message Replica {
        op: fixed64 = 1,
        body: oneof ReplicaBody {
            Read(Read) = 2,
            ReadReply(ReadReply) = 3,
            Write(Write) = 4,
            WriteReply(WriteReply) = 5,
            Confirm(NamedKey) = 6,
            /// The digest of the sender's versions. Earlier releases never get this, because they never set
            /// `digest_reply_bytes_min`.
            DigestReply(Halves12) = 7,
        },
    }

    message Read {
        key: flat(1, 2, 3) Key,
        /// If this is set, the receiver may reply with a digest. Earlier releases ignore it, and reply with their versions.
        digest_reply_bytes_min: optional uint64 = 4,
    }

    message ReadReply {
        result: oneof ReadResult {
            Siblings(Siblings) = 1,
            /// The code of the error.
            Error: uint32 = 2,
        },
    }

    message Write {
        key: Option<Key> = 1,
        siblings: Option<Siblings> = 2,
        owed: optional fixed64 = 3,
        fence: uint64 = 4,
    }

    message WriteReply {
        result: oneof WriteResult {
            /// The mark of the sender's store, if it is known.
            Held(StoreMark) = 1,
            /// The code of the error.
            Error: uint32 = 2,
            /// The write was refused because it was sent before this fence.
            Fenced: uint64 = 3,
        },
    }

    message Forward {
        op: fixed64 = 1,
        body: oneof ForwardBody {
            Request(Request) = 2,
            Accepted(NoData) = 3,
            Reply(Reply) = 4,
            /// The ticket. Earlier releases never get this or a later variant, because they neither make nor answer offers.
            Ready: fixed64 = 5,
            Declined(ClientError) = 6,
            Proceed(Proceed) = 7,
            /// The ticket.
            Withdraw: fixed64 = 8,
            Ended(Ended) = 9,
        },
    }

    message Proceed { key: Option<Key> = 3, ticket: fixed64 = 4 }

    message Ended { dot: Option<Dot> = 1 }

    message Request {
        request: flat(1, 2) Halves12,
        key: Option<Key> = 3,
        time_left_ns: uint64 = 4,
        context: Option<Vector> = 5,
        /// The number of distinct nodes that must store the write.
        w: uint32 = 6,
        n: uint32 = 7,
        /// The number of homes that must be among these nodes.
        pw: uint32 = 10,
        /// This is true if fallbacks must not take the place of homes.
        strict: bool = 11,
        /// This is true if the receiver must wait for `Proceed`. Earlier releases ignore it.
        is_offer: bool = 14,
        expiry: optional uint64 = 15,
        value: oneof PutValue {
            Data: bytes = 8,
            Tombstone(NoData) = 9,
            DataType(DataType) = 12,
            /// An operation that changes the stored value.
            Changed(Mutation) = 13,
        },
    }

    message Reply {
        result: oneof ReplyResult { Answer(Answer) = 1, Error(ClientError) = 2 },
    }

    message Answer {
        siblings: Option<Siblings> = 1,
        dot: Option<Dot> = 2,
        by: repeated fixed64 = 3,
        /// If this is absent, the context of the siblings applies.
        seen: Option<Vector> = 4,
    }

    message ClientError {
        kind: oneof ClientErrorKind {
            InvalidQuorum(InvalidCount) = 1,
            InvalidReplicas(InvalidCount) = 2,
            /// The maximum number of requests.
            Overloaded: uint32 = 3,
            Timeout(Tally) = 4,
            QuorumUnmet(UnmetQuorum) = 5,
            StorageFailed(NoData) = 6,
            /// The code of the condition that does not hold.
            Unfit: uint32 = 7,
            NotAMember(NoData) = 8,
            NoType(NoData) = 9,
            OneValue(NoData) = 10,
            Refused(Refusal) = 11,
        },
        /// The details of an error that `kind` cannot express. Older releases ignore this field and use `kind`.
        siblings_too_large: Option<SiblingsOverflow> = 12,
    }

    message SiblingsOverflow { key: Option<Key> = 1, bytes: uint64 = 2, limit: uint64 = 3 }

    message UnmetQuorum {
        needed: uint32 = 1,
        got: uint32 = 2,
        /// The code of the quorum.
        quorum: uint32 = 3,
    }

    message InvalidCount { asked: uint32 = 1, n: uint32 = 2 }

    message Tally { needed: uint32 = 1, got: uint32 = 2 }

    message Liveness {
        body: oneof LivenessBody { Ping(NoData) = 1, Pong(NoData) = 2 },
    }

    message AntiEntropy {
        op: fixed64 = 1,
        body: oneof AntiEntropyBody {
            Compare(Comparison) = 2,
            Differ(BoundedList<TreeNode, NODES_PER_STEP>) = 3,
            Keys(Keys) = 4,
            KeysDiffer(BoundedList<Key, KEYS_DIFFERING_MAX>) = 5,
        },
    }

    message Comparison { partition: uint32 = 1, nodes: Option<BoundedList<HashedNode, NODES_PER_STEP>> = 2 }

    message TreeNode { level: uint32 = 1, index: uint32 = 2 }

    message HashedNode { node: Option<TreeNode> = 1, hash: flat(2, 3) Halves23 }

    message Keys {
        partition: uint32 = 1,
        leaves: repeated uint32 = 2,
        keys: Option<BoundedList<NamedKey, KEYS_PER_STEP_MAX>> = 3,
    }

    message NamedKey { key: Option<Key> = 1, digest: flat(2, 3) Halves23 }

    message Membership {
        body: oneof MembershipBody {
            Digest(ClusterDigest) = 1,
            State(State) = 2,
            /// Peers never send this message. A node passes it to its own core, and recordings contain it.
            Occupied(BootConflict) = 3,
        },
    }

    message ClusterDigest {
        digest: flat(1, 2) Halves12,
        ready: bool = 3,
        whole: bool = 4,
        /// The mark of the sender's store, if it is known.
        mine: Option<StoreMark> = 5,
        yours: Option<StoreMark> = 6,
    }

    /// The number of commits that a store held during one of its boots. Boots are counted from 1; 0 means that nothing is known.
    message StoreMark { store: fixed64 = 1, boot: uint64 = 2, commits: uint64 = 3 }

    message BootConflict { store: fixed64 = 1, life: fixed64 = 2, is_proven: bool = 3 }

    message State {
        /// An encoded `Cluster`. Its length is checked before it is decoded.
        cluster: bytes = 1,
        ready: bool = 2,
    }

    message Reap {
        /// This is 0 if the sender expects no reply.
        op: fixed64 = 1,
        body: oneof ReapBody {
            Ask(BoundedList<NamedKey, REAP_BATCH_MAX>) = 2,
            Agree(BoundedList<Key, REAP_BATCH_MAX>) = 3,
            Drop(BoundedList<NamedKey, REAP_BATCH_MAX>) = 4,
        },
        fence: uint64 = 5,
    }
}
