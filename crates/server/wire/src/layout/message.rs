use std::sync::Arc;
use std::time::Duration;

use cartwheel_core::Key;
use cartwheel_core::anti_entropy::{LEAVES_PER_STEP, NODES_PER_STEP, TreeHash, TreeNode};
use cartwheel_core::id::NodeId;
use cartwheel_core::membership::{BootConflict, BootId, StoreMark};
use cartwheel_core::message::{
    AntiEntropyMessage, DiskCheck, DotsMessage, LinkMessage, LivenessMessage, MembershipMessage, Message,
    ReapMessage, Receipt, ReportMessage,
};
use cartwheel_core::replica::REAP_BATCH_MAX;
use cartwheel_core::version::Digest;

use crate::cluster::{cluster_bytes, decode_cluster};
use crate::codec::{FIXED, Fields, Layout, List, NUMBERS, Packed, Result, Short, Writer, out_of_range};
use crate::limits::{KEYS_DIFFERING_MAX, KEYS_PER_STEP_MAX, NODES_MAX, OPS_IN_TRANSIT_MAX, SWIM_BYTES_MAX};

const SWIM: Short = Short(("bytes of a failure-detection message", SWIM_BYTES_MAX));

choice!(Message, {
    1 message => Self::Replica(message),
    2 message => Self::Forward(message),
    3 message => Self::Liveness(message),
    4 message => Self::AntiEntropy(message),
    5 message => Self::Membership(message),
    6 message => Self::Reap(message),
    7 payload as SWIM => Self::Swim(payload),
    8 message => Self::Listing(message),
    9 message => Self::Report(message),
    10 message => Self::Link(message),
    11 message => Self::Dots(message),
});

choice!(LivenessMessage, {
    1 {} => Self::Ping,
    2 {} => Self::Pong,
});

const IN_TRANSIT: Packed = Packed(("operations in transit", OPS_IN_TRANSIT_MAX));

choice!(LinkMessage, {
    1 { 1 ops as IN_TRANSIT } => Self::InTransit { ops },
    2 time => Self::RoundTrip(time),
    3 is_connected => Self::Connected(is_connected),
    4 {} => Self::Refused,
});

choice!(DotsMessage, beside [1, 5], {
    1 op, 2 key, 5 is_durable => Self::Ask { op, key, is_durable },
    1 op, 3 dots => Self::Reply { op, dots: Some(dots) },
    1 op, 4 {} => Self::Reply { op, dots: None },
    1 op, 6 { 1 key, 2 identity } => Self::Recall { op, key, identity },
});

const LAGGING: Packed = Packed(("nodes that lag", NODES_MAX));

choice!(ReportMessage, beside [1], {
    1 op, 2 {} => Self::Ask { op },
} put |out| {
    Self::Report { op, has_open_delete, lags, put_time } => {
        let (nodes, lags): &(Vec<NodeId>, Vec<Duration>) = &lags.iter().unzip();
        put_fields!(out, 1 op, 4 { 1 has_open_delete, 2 nodes as LAGGING, 3 lags as NUMBERS, 4 put_time });
    },
} read |fields| {
    // Recordings contain this answer of release 0.1.2, which does not rule out a missed delete.
    3 => Ok(Self::Report { op: fields.get(1)?, has_open_delete: true, lags: [].into(), put_time: Duration::ZERO }),
    4 => {
        read_fields!(fields, 1 op, 4 { 1 has_open_delete, 2 nodes as LAGGING, 3 lags as NUMBERS, 4 put_time });
        let (nodes, lags): (Vec<NodeId>, Vec<Duration>) = (nodes, lags);
        Ok(Self::Report { op, has_open_delete, lags: nodes.into_iter().zip(lags).collect(), put_time })
    },
});

const COMPARED: List = List(("nodes of a comparison", NODES_PER_STEP));
const DIFFERING_NODES: List = List(("nodes that differ", NODES_PER_STEP));
const LEAVES: Packed = Packed(("leaves of an exchange", LEAVES_PER_STEP));
const EXCHANGED: List = List(("keys of an exchange", KEYS_PER_STEP_MAX));
const DIFFERING_KEYS: List = List(("keys that differ", KEYS_DIFFERING_MAX));
const _: () = assert!(
    KEYS_PER_STEP_MAX >= LEAVES_PER_STEP,
    "a step lists at least a key for each leaf"
);

choice!(AntiEntropyMessage, beside [1], {
    1 op, 2 { 1 partition, 2 nodes as COMPARED } => Self::Compare { op, partition, nodes },
    1 op, 3 nodes as DIFFERING_NODES => Self::Differ { op, nodes },
    1 op, 4 { 1 partition, 2 leaves as LEAVES, 3 keys as EXCHANGED } => Self::Keys { op, partition, leaves, keys },
    1 op, 5 keys as DIFFERING_KEYS => Self::KeysDiffer { op, keys },
});

message!((Key, Digest): 1 key, 2 digest => (key, digest));
message!((TreeNode, TreeHash): 1 node, 2 hash => (node, hash));

impl Layout for TreeNode {
    fn put_fields(&self, out: &mut Writer) {
        out.field(1, &self.level());
        out.field(2, &self.index());
    }

    fn read_fields(fields: &Fields) -> Result<Self> {
        read_fields!(fields, 1 level, 2 index);
        Self::new(level, index).ok_or_else(|| out_of_range("index", index))
    }
}

const REAPED: List = List(("keys to reap", REAP_BATCH_MAX));

choice!(ReapMessage, beside [1, 5], {
    1 op, 2 keys as REAPED, 5 fence => Self::Ask { op, keys, fence },
    1 op, 3 keys as REAPED, 5 fence => Self::Agree { op, keys, fence },
    4 keys as REAPED => Self::Drop { keys },
});

message!(StoreMark { 1 store, 2 boot, 3 commits });

message!(DiskCheck { 1 question, 2 answer, 3 is_waiting, 4 is_confirmed });

choice!(MembershipMessage, {
    3 { 1 store, 2 nonce as FIXED, 3 is_proven } => Self::Occupied(BootConflict { by: BootId { store, nonce }, is_proven }),
} put |out| {
    Self::Digest { digest, ready, check } => put_fields!(out, 1 { 1 digest, 3 ready, 7 check }),
    Self::Greeting { digest, ready, whole, mine, yours, check } => {
        put_fields!(out, 1 { 1 digest, 3 ready, 4 whole, 5 mine, 6 yours, 7 check });
    },
    Self::State { cluster, ready, receipt, check } => out.nested(2, |out| {
        out.field(1, &cluster_bytes(cluster));
        out.field(2, ready);
        out.field(3, &(*receipt == Receipt::Wanted));
        out.field(4, &(*receipt == Receipt::Given));
        out.field(5, check);
    }),
} read |fields| {
    1 => {
        read_fields!(fields, 1 { 1 digest, 3 ready, 4 whole, 5 mine, 6 yours, 7 check });
        Ok(match mine {
            None => Self::Digest { digest, ready, check },
            Some(mine) => Self::Greeting { digest, ready, whole, mine, yours, check },
        })
    },
    2 => read_state(&fields.message_or_empty(2)?),
});

fn read_state(fields: &Fields) -> Result<MembershipMessage> {
    Ok(MembershipMessage::State {
        cluster: Arc::new(decode_cluster(fields.slice(1)?)?),
        ready: fields.get(2)?,
        receipt: match (fields.get(3)?, fields.get(4)?) {
            (true, _) => Receipt::Wanted,
            (false, true) => Receipt::Given,
            (false, false) => Receipt::None,
        },
        check: fields.get(5)?,
    })
}
