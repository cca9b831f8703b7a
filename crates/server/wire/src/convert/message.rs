use std::sync::Arc;
use std::time::Duration;

use cartwheel_core::Key;
use cartwheel_core::anti_entropy::{LEAVES_PER_STEP, Leaf, TreeHash, TreeNode};
use cartwheel_core::id::{NodeId, OpId, RequestId, StoreId};
use cartwheel_core::membership::{BootConflict, BootId, ClusterDigest, StoreMark};
use cartwheel_core::message::{
    AntiEntropyMessage, DotsMessage, LinkMessage, LivenessMessage, MembershipMessage, ReapMessage, Receipt,
    ReportMessage,
};
use cartwheel_core::ring::Partition;
use cartwheel_core::version::Digest;

use super::{
    Result, checked_items, choice, decode_all, decode_list, encode_all, from_halves, narrow, out_of_range,
    present, required, to_halves, to_nanos,
};
use crate::cluster::{cluster_bytes, decode_cluster};
use crate::error::{DecodeError, check_limit};
use crate::limits::{KEYS_PER_STEP_MAX, NODES_MAX, OPS_IN_TRANSIT_MAX};
use crate::proto;

impl From<&LinkMessage> for proto::Link {
    fn from(message: &LinkMessage) -> Self {
        let body = match message {
            LinkMessage::InTransit { ops } => proto::link::Body::InTransit(proto::InTransit {
                ops: ops.iter().map(|op| op.0).collect(),
            }),
            LinkMessage::RoundTrip(time) => proto::link::Body::RoundTripNs(to_nanos(*time)),
            LinkMessage::Connected(is_connected) => proto::link::Body::Connected(*is_connected),
            LinkMessage::Refused => proto::link::Body::Refused(()),
        };
        Self { body: Some(body) }
    }
}

impl TryFrom<proto::Link> for LinkMessage {
    type Error = DecodeError;
    fn try_from(proto::Link { body }: proto::Link) -> Result<Self> {
        Ok(match choice("link.body", body)? {
            proto::link::Body::InTransit(proto::InTransit { ops }) => {
                check_limit("operations in transit", ops.len(), OPS_IN_TRANSIT_MAX)?;
                Self::InTransit {
                    ops: ops.into_iter().map(OpId).collect(),
                }
            }
            proto::link::Body::RoundTripNs(nanos) => Self::RoundTrip(Duration::from_nanos(nanos)),
            proto::link::Body::Connected(is_connected) => Self::Connected(is_connected),
            proto::link::Body::Refused(()) => Self::Refused,
        })
    }
}

impl From<&DotsMessage> for proto::CopyCheck {
    fn from(message: &DotsMessage) -> Self {
        use proto::copy_check::Body;

        let (op, body) = match message {
            DotsMessage::Ask { op, key, .. } => (op, Body::Ask(key.into())),
            DotsMessage::Recall { op, key, identity } => {
                let (identity_high, identity_low) = to_halves(identity.0);
                let key = Some(key.into());
                (
                    op,
                    Body::Recall(proto::Recall {
                        key,
                        identity_high,
                        identity_low,
                    }),
                )
            }
            DotsMessage::Reply { op, dots: Some(dots) } => (op, Body::Held(dots.into())),
            DotsMessage::Reply { op, dots: None } => (op, Body::Unknown(())),
        };
        Self {
            op: op.0,
            is_durable: matches!(message, DotsMessage::Ask { is_durable: true, .. }),
            body: Some(body),
        }
    }
}

impl TryFrom<proto::CopyCheck> for DotsMessage {
    type Error = DecodeError;
    fn try_from(proto::CopyCheck { op, is_durable, body }: proto::CopyCheck) -> Result<Self> {
        use proto::copy_check::Body;

        let op = OpId(op);
        Ok(match choice("dots.body", body)? {
            Body::Ask(key) => Self::Ask {
                op,
                key: key.try_into()?,
                is_durable,
            },
            Body::Recall(proto::Recall {
                key,
                identity_high,
                identity_low,
            }) => Self::Recall {
                op,
                key: required("recall.key", key)?,
                identity: RequestId(from_halves(identity_high, identity_low)),
            },
            Body::Held(dots) => Self::Reply {
                op,
                dots: Some(dots.try_into()?),
            },
            Body::Unknown(()) => Self::Reply { op, dots: None },
        })
    }
}

impl From<&ReportMessage> for proto::Lease {
    fn from(message: &ReportMessage) -> Self {
        use proto::lease::Body;

        let (op, body) = match *message {
            ReportMessage::Ask { op } => (op, Body::Ask(())),
            ReportMessage::Report {
                op,
                has_open_delete,
                ref lags,
                put_time,
            } => {
                let nodes = lags.keys().map(|node| node.0).collect();
                let lags_ns = lags.values().copied().map(to_nanos).collect();
                let report = proto::LagReport {
                    has_open_delete,
                    nodes,
                    lags_ns,
                    put_time_ns: to_nanos(put_time),
                };
                (op, Body::Report(report))
            }
        };

        Self {
            op: op.0,
            body: Some(body),
        }
    }
}

impl TryFrom<proto::Lease> for ReportMessage {
    type Error = DecodeError;
    fn try_from(proto::Lease { op, body }: proto::Lease) -> Result<Self> {
        Ok(match choice("lease.body", body)? {
            proto::lease::Body::Ask(()) => Self::Ask { op: OpId(op) },
            // Recordings contain this answer of release 0.1.2, which does not rule out a missed delete.
            proto::lease::Body::Grant(()) => Self::Report {
                op: OpId(op),
                has_open_delete: true,
                lags: [].into(),
                put_time: Duration::ZERO,
            },
            proto::lease::Body::Report(proto::LagReport {
                has_open_delete,
                nodes,
                lags_ns,
                put_time_ns,
            }) => {
                check_limit("nodes that lag", nodes.len(), NODES_MAX)?;
                let lags = nodes
                    .into_iter()
                    .map(NodeId)
                    .zip(lags_ns.into_iter().map(Duration::from_nanos));
                Self::Report {
                    op: OpId(op),
                    has_open_delete,
                    lags: lags.collect(),
                    put_time: Duration::from_nanos(put_time_ns),
                }
            }
        })
    }
}

impl From<&(Key, Digest)> for proto::NamedKey {
    fn from((key, digest): &(Key, Digest)) -> Self {
        let (digest_high, digest_low) = to_halves(digest.0);
        Self {
            key: Some(key.into()),
            digest_high,
            digest_low,
        }
    }
}

impl TryFrom<proto::NamedKey> for (Key, Digest) {
    type Error = DecodeError;
    fn try_from(named: proto::NamedKey) -> Result<Self> {
        let proto::NamedKey {
            key,
            digest_high,
            digest_low,
        } = named;

        Ok((
            required("named_key.key", key)?,
            Digest(from_halves(digest_high, digest_low)),
        ))
    }
}

impl From<&LivenessMessage> for proto::Liveness {
    fn from(message: &LivenessMessage) -> Self {
        let body = match message {
            LivenessMessage::Ping => proto::liveness::Body::Ping(()),
            LivenessMessage::Pong => proto::liveness::Body::Pong(()),
        };
        Self { body: Some(body) }
    }
}

impl TryFrom<proto::Liveness> for LivenessMessage {
    type Error = DecodeError;
    fn try_from(proto::Liveness { body }: proto::Liveness) -> Result<Self> {
        Ok(match choice("liveness.body", body)? {
            proto::liveness::Body::Ping(()) => Self::Ping,
            proto::liveness::Body::Pong(()) => Self::Pong,
        })
    }
}

const _: () = assert!(
    KEYS_PER_STEP_MAX >= LEAVES_PER_STEP,
    "a step lists at least a key for each leaf"
);

impl From<&AntiEntropyMessage> for proto::AntiEntropy {
    fn from(message: &AntiEntropyMessage) -> Self {
        use proto::anti_entropy::Body;

        let (op, body) = match message {
            AntiEntropyMessage::Compare { op, partition, nodes } => {
                let comparison = proto::Comparison {
                    partition: partition.0,
                    nodes: Some(encode_all(nodes)),
                };
                (op, Body::Compare(comparison))
            }
            AntiEntropyMessage::Differ { op, nodes } => (op, Body::Differ(encode_all(nodes))),
            AntiEntropyMessage::Keys {
                op,
                partition,
                leaves,
                keys,
            } => {
                let comparison = proto::KeyComparison {
                    partition: partition.0,
                    leaves: leaves.iter().map(|leaf| leaf.0.into()).collect(),
                    keys: Some(encode_all(keys)),
                };
                (op, Body::Keys(comparison))
            }
            AntiEntropyMessage::KeysDiffer { op, keys } => (op, Body::KeysDiffer(encode_all(keys))),
        };

        Self {
            op: op.0,
            body: Some(body),
        }
    }
}

impl TryFrom<proto::AntiEntropy> for AntiEntropyMessage {
    type Error = DecodeError;
    fn try_from(proto::AntiEntropy { op, body }: proto::AntiEntropy) -> Result<Self> {
        use proto::anti_entropy::Body;

        let op = OpId(op);
        Ok(match choice("anti_entropy.body", body)? {
            Body::Compare(proto::Comparison { partition, nodes }) => {
                let nodes = checked_items("nodes of a comparison", present("compare.nodes", nodes)?)?;
                Self::Compare {
                    op,
                    partition: Partition(partition),
                    nodes: decode_all(nodes)?,
                }
            }
            Body::Differ(nodes) => Self::Differ {
                op,
                nodes: decode_list("nodes that differ", nodes, TreeNode::try_from)?,
            },
            Body::Keys(proto::KeyComparison {
                partition,
                leaves,
                keys,
            }) => {
                let keys = checked_items("keys of an exchange", present("keys.keys", keys)?)?;
                check_limit("leaves of an exchange", leaves.len(), LEAVES_PER_STEP)?;
                let leaves = leaves
                    .into_iter()
                    .map(|leaf| narrow("leaf", leaf).map(Leaf))
                    .collect::<Result<_>>()?;
                Self::Keys {
                    op,
                    partition: Partition(partition),
                    leaves,
                    keys: decode_all(keys)?,
                }
            }
            Body::KeysDiffer(keys) => Self::KeysDiffer {
                op,
                keys: decode_list("keys that differ", keys, Key::try_from)?,
            },
        })
    }
}

impl From<&(TreeNode, TreeHash)> for proto::HashedNode {
    fn from((node, hash): &(TreeNode, TreeHash)) -> Self {
        let (hash_high, hash_low) = to_halves(hash.0);
        Self {
            node: Some(node.into()),
            hash_high,
            hash_low,
        }
    }
}

impl TryFrom<proto::HashedNode> for (TreeNode, TreeHash) {
    type Error = DecodeError;
    fn try_from(hashed: proto::HashedNode) -> Result<Self> {
        let proto::HashedNode {
            node,
            hash_high,
            hash_low,
        } = hashed;

        Ok((
            required("hashed_node.node", node)?,
            TreeHash(from_halves(hash_high, hash_low)),
        ))
    }
}

impl From<&TreeNode> for proto::TreeNode {
    fn from(node: &TreeNode) -> Self {
        Self {
            level: node.level().into(),
            index: node.index().into(),
        }
    }
}

impl TryFrom<proto::TreeNode> for TreeNode {
    type Error = DecodeError;
    fn try_from(proto::TreeNode { level, index }: proto::TreeNode) -> Result<Self> {
        Self::new(narrow("level", level)?, narrow("index", index)?)
            .ok_or_else(|| out_of_range("index", index))
    }
}

impl From<&MembershipMessage> for proto::Membership {
    fn from(message: &MembershipMessage) -> Self {
        use proto::membership::Body;

        let body = match message {
            &MembershipMessage::Digest { digest, ready } => {
                let (digest_high, digest_low) = to_halves(digest.0);
                Body::Digest(proto::ClusterDigest {
                    digest_high,
                    digest_low,
                    ready,
                    whole: false,
                    mine: None,
                    yours: None,
                })
            }
            &MembershipMessage::Greeting {
                digest,
                ready,
                whole,
                ref mine,
                ref yours,
            } => {
                let (digest_high, digest_low) = to_halves(digest.0);
                Body::Digest(proto::ClusterDigest {
                    digest_high,
                    digest_low,
                    ready,
                    whole,
                    mine: Some(mine.into()),
                    yours: yours.as_ref().map(Into::into),
                })
            }
            &MembershipMessage::Occupied(BootConflict {
                by: BootId { store, nonce },
                is_proven,
            }) => Body::Occupied(proto::BootConflict {
                store: store.0,
                nonce,
                is_proven,
            }),
            MembershipMessage::State {
                cluster,
                ready,
                receipt,
            } => Body::State(proto::ClusterState {
                cluster: cluster_bytes(cluster),
                ready: *ready,
                wants_receipt: *receipt == Receipt::Wanted,
                is_receipt: *receipt == Receipt::Given,
            }),
        };
        Self { body: Some(body) }
    }
}

impl TryFrom<proto::Membership> for MembershipMessage {
    type Error = DecodeError;
    fn try_from(proto::Membership { body }: proto::Membership) -> Result<Self> {
        use proto::membership::Body;

        Ok(match choice("membership.body", body)? {
            Body::Digest(proto::ClusterDigest {
                digest_high,
                digest_low,
                ready,
                whole,
                mine,
                yours,
            }) => {
                let digest = ClusterDigest(from_halves(digest_high, digest_low));
                match mine.map(Into::into) {
                    None => Self::Digest { digest, ready },
                    Some(mine) => Self::Greeting {
                        digest,
                        ready,
                        whole,
                        mine,
                        yours: yours.map(Into::into),
                    },
                }
            }
            Body::Occupied(proto::BootConflict {
                store,
                nonce,
                is_proven,
            }) => Self::Occupied(BootConflict {
                by: BootId {
                    store: StoreId(store),
                    nonce,
                },
                is_proven,
            }),
            Body::State(proto::ClusterState {
                cluster,
                ready,
                wants_receipt,
                is_receipt,
            }) => Self::State {
                cluster: Arc::new(decode_cluster(&cluster)?),
                ready,
                receipt: match (wants_receipt, is_receipt) {
                    (true, _) => Receipt::Wanted,
                    (false, true) => Receipt::Given,
                    (false, false) => Receipt::None,
                },
            },
        })
    }
}

impl From<&StoreMark> for proto::StoreMark {
    fn from(&StoreMark { store, boot, commits }: &StoreMark) -> Self {
        Self {
            store: store.0,
            boot,
            commits,
        }
    }
}

impl From<proto::StoreMark> for StoreMark {
    fn from(proto::StoreMark { store, boot, commits }: proto::StoreMark) -> Self {
        Self {
            store: StoreId(store),
            boot,
            commits,
        }
    }
}

impl From<&ReapMessage> for proto::Reap {
    fn from(message: &ReapMessage) -> Self {
        use proto::reap::Body;

        match message {
            ReapMessage::Ask { op, keys, fence } => Self {
                op: op.0,
                fence: *fence,
                body: Some(Body::Ask(encode_all(keys))),
            },
            ReapMessage::Agree { op, keys, fence } => Self {
                op: op.0,
                fence: *fence,
                body: Some(Body::Agree(encode_all(keys))),
            },
            // A drop expects no reply, so it has no `op`.
            ReapMessage::Drop { keys } => Self {
                op: 0,
                fence: 0,
                body: Some(Body::Drop(encode_all(keys))),
            },
        }
    }
}

impl TryFrom<proto::Reap> for ReapMessage {
    type Error = DecodeError;
    fn try_from(proto::Reap { op, fence, body }: proto::Reap) -> Result<Self> {
        use proto::reap::Body;

        let op = OpId(op);
        let what = "keys to reap";
        Ok(match choice("reap.body", body)? {
            Body::Ask(keys) => Self::Ask {
                op,
                keys: decode_list(what, keys, TryInto::try_into)?,
                fence,
            },
            Body::Agree(keys) => Self::Agree {
                op,
                keys: decode_list(what, keys, TryInto::try_into)?,
                fence,
            },
            Body::Drop(keys) => Self::Drop {
                keys: decode_list(what, keys, TryInto::try_into)?,
            },
        })
    }
}
