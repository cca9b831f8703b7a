//! The responding side of an anti-entropy exchange.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::exchange::{LEAVES_PER_STEP, NODES_PER_STEP};
use crate::env::cx::Cx;
use crate::env::waiters::Waiter;
use crate::io::message::AntiEntropyMessage;
use crate::io::message::envelope::Message;
use crate::io::storage::StorageError;
use crate::io::storage::request::StorageOp;
use crate::model::id::{NodeId, OpId};
use crate::model::key::Key;
use crate::model::merkle_tree::{TreeHash, TreeNode};
use crate::model::ring::Partition;
use crate::model::version::Digest;

/// Stateless, because each request carries everything needed to answer it.
#[derive(Debug)]
pub(crate) struct ExchangeServer;

impl ExchangeServer {
    /// Asks the store for its side of the comparison. A request that this node cannot serve gets no reply.
    pub fn on_question(cx: &mut Cx, from: NodeId, question: AntiEntropyMessage) {
        match question {
            AntiEntropyMessage::Compare {
                op,
                partition,
                nodes: theirs,
            } if can_read(cx, partition) && theirs.len() <= NODES_PER_STEP => {
                cx.background_done(1);
                let nodes = theirs.iter().map(|(node, _)| *node).collect();
                let waiter = Waiter::AnswerHashes { from, op, theirs };
                cx.storage(StorageOp::TreeHashes { partition, nodes }, waiter);
            }
            AntiEntropyMessage::Keys {
                op,
                partition,
                leaves,
                keys: theirs,
            } if can_read(cx, partition) && leaves.len() <= LEAVES_PER_STEP => {
                cx.background_done(leaves.len());
                let waiter = Waiter::AnswerKeys { from, op, theirs };
                cx.storage(StorageOp::LeafKeys { partition, leaves }, waiter);
            }
            _ => {}
        }
    }

    /// Compares the store's hashes with those of the leader, and replies with the tree nodes that differ.
    pub fn on_hashes(
        cx: &mut Cx,
        from: NodeId,
        op: OpId,
        theirs: &[(TreeNode, TreeHash)],
        result: Result<Vec<TreeHash>, StorageError>,
    ) {
        let Ok(ours) = result else { return };

        let differing = theirs
            .iter()
            .zip(ours)
            .filter(|((_, theirs), ours)| theirs != ours);
        let nodes = differing.map(|((node, _), _)| *node).collect();
        cx.send(
            from,
            Message::AntiEntropy(AntiEntropyMessage::Differ { op, nodes }),
        );
    }

    /// Compares the store's keys with those of the leader, and replies with the keys that differ.
    pub fn on_leaf_keys(
        cx: &mut Cx,
        from: NodeId,
        op: OpId,
        theirs: Vec<(Key, Digest)>,
        result: Result<Vec<(Key, Digest)>, StorageError>,
    ) {
        let Ok(ours) = result else { return };

        cx.background_done(ours.len());
        let keys = differing_keys(theirs, ours);
        cx.send(
            from,
            Message::AntiEntropy(AntiEntropyMessage::KeysDiffer { op, keys }),
        );
    }
}

fn can_read(cx: &Cx, partition: Partition) -> bool {
    let ring = &cx.env.cluster.ring;
    cx.storage_has_room() && partition.0 < ring.partitions() && ring.is_home_of(cx.me(), partition, cx.n())
}

/// Returns the keys that only one side has, or whose digests differ.
fn differing_keys(theirs: Vec<(Key, Digest)>, ours: Vec<(Key, Digest)>) -> Vec<Key> {
    let mut only_theirs: BTreeMap<Key, Digest> = theirs.into_iter().collect();
    let mut keys = Vec::new();
    for (key, digest) in ours {
        if only_theirs.remove(&key) != Some(digest) {
            keys.push(key);
        }
    }
    keys.extend(only_theirs.into_keys());
    keys
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_differ_if_one_side_lacks_them_or_has_other_versions() {
        let entry = |name: &str, digest| (Key::new(b"b", name.as_bytes()), Digest(digest));
        let theirs = alloc::vec![entry("same", 1), entry("other", 2), entry("theirs", 3)];
        let ours = alloc::vec![entry("same", 1), entry("other", 4), entry("ours", 5)];
        let mut names: Vec<&[u8]> = Vec::new();
        let keys = differing_keys(theirs, ours);
        names.extend(keys.iter().map(Key::key));
        names.sort_unstable();
        assert_eq!(names, [&b"other"[..], b"ours", b"theirs"]);
    }
}
