//! Serves the reads and writes that other nodes send to this replica.

use crate::env::cx::Cx;
use crate::env::missed_writes::MissedWrites;
use crate::env::overload::Work;
use crate::env::waiters::{CopyStatus, UpdateWaiter, Waiter};
use crate::io::message::envelope::Message;
use crate::io::message::{ReplicaError, ReplicaMessage};
use crate::io::storage::StorageError;
use crate::io::storage::request::StorageOp;
use crate::model::flaw::{Flaw, UNFENCED};
use crate::model::id::{NodeId, OpId};
use crate::model::key::Key;
use crate::model::record::{Update, Writer};
use crate::model::version::{Digest, Siblings};

/// The handlers for a replica's requests. They need no state, because each pending storage request carries
/// what its reply needs.
#[derive(Debug)]
pub(crate) struct ReplicaServer;

impl ReplicaServer {
    /// Starts reading the local copy of `key` for the coordinator `from`.
    pub fn on_read(cx: &mut Cx, from: NodeId, op: OpId, key: Key, digest_reply_bytes_min: Option<u64>) {
        if !cx.storage_has_room() || !cx.admits_read(&key) {
            Self::refuse_read(cx, from, op, ReplicaError::Overloaded);
            return;
        }

        let read = StorageOp::Read { key: key.clone() };
        let began = cx.copy_status(&key);
        let waiter = Waiter::Read {
            from,
            op,
            key,
            digest_reply_bytes_min,
            began,
        };
        cx.storage(read, waiter);
    }

    /// Replies with the state that the store has read, or only with its digest if it is large and the request
    /// allows that.
    pub fn on_read_done(
        cx: &mut Cx,
        from: NodeId,
        op: OpId,
        digest_reply_bytes_min: Option<u64>,
        began: CopyStatus,
        result: Result<Siblings, ReplicaError>,
    ) {
        let is_behind = began == CopyStatus::Behind;
        let is_large = |held: &Siblings| digest_reply_bytes_min.is_some_and(|min| held.value_bytes() >= min);
        let reply = match result {
            Ok(held) if !held.is_empty() && is_large(&held) && !is_behind => {
                let digest = held.digest();
                ReplicaMessage::DigestReply { op, digest }
            }
            result => ReplicaMessage::ReadReply {
                op,
                result,
                is_behind,
            },
        };
        cx.send(from, Message::Replica(reply));
    }

    /// Turns an empty result into an error if this node was recovering the key's partition during the read,
    /// because it cannot know whether the key exists.
    pub fn unless_recovering(
        cx: &Cx,
        key: &Key,
        began: CopyStatus,
        result: Result<Siblings, StorageError>,
    ) -> Result<Siblings, ReplicaError> {
        let held = result.map_err(ReplicaError::Storage)?;
        let may_be_lost = held.is_empty() && [began, cx.copy_status(key)].contains(&CopyStatus::Recovering);
        if may_be_lost {
            Err(ReplicaError::Recovering)
        } else {
            Ok(held)
        }
    }

    /// Confirms that this node stores exactly the state with this `digest`. The reply waits until that state
    /// is durable.
    pub fn on_confirm(cx: &mut Cx, from: NodeId, op: OpId, key: Key, digest: Digest) {
        if cx.storage_has_room() {
            cx.apply(key, Update::Confirm, UpdateWaiter::Confirm { from, op, digest });
        } else {
            Self::write_reply(cx, from, op, Err(ReplicaError::Overloaded));
        }
    }

    /// Rejects a write that may be older than a reaped tombstone of its key. Returns `true` if it was
    /// rejected. The *fence* is a cluster-wide number that rises before tombstones are *reaped* (removed for
    /// good), and each write carries its sender's.
    pub fn reject_if_fenced(cx: &mut Cx, from: NodeId, op: OpId, key: &Key, fence: u64) -> bool {
        let own = cx.env.cluster.fence;
        // Only a planted bug sends `UNFENCED`.
        let is_unfenced = fence == UNFENCED;
        let is_refused = cx.env.write_barrier.bars(&cx.env.cluster, key, fence)
            || (is_unfenced && !cx.has(Flaw::RepairTreatsMissingAsStale));
        if is_refused {
            Self::write_reply(cx, from, op, Err(ReplicaError::Fenced(own)));
        }
        is_refused
    }

    /// Merges `siblings` into the local record, with a hint if this node stands in for `hint_home`. The reply
    /// waits until that is durable.
    pub fn on_write(
        cx: &mut Cx,
        from: NodeId,
        op: OpId,
        key: Key,
        siblings: Siblings,
        hint_home: Option<NodeId>,
        is_conditional: bool,
    ) {
        if !cx.storage_has_room_for_values() || !cx.admits_update(&key, Work::Replica) {
            MissedWrites::on_refusal(cx, &key);
            Self::write_reply(cx, from, op, Err(ReplicaError::Overloaded));
            return;
        }

        let hint_home = hint_home.filter(|&home| home != cx.me());
        if hint_home.is_some_and(|home| !cx.may_store_hint(home, &key)) {
            Self::write_reply(cx, from, op, Err(ReplicaError::Overloaded));
            return;
        }

        // The vote of a fallback is no home's. A former home is still asked as one, and has given up its copy.
        let is_checked = is_conditional && (hint_home.is_none() || cx.is_home(&key));
        let conditional = (is_checked && !cx.has(Flaw::HomesIgnoreRivals)).then(|| siblings.clone());
        let update = Update::Merge {
            siblings: cx.received(siblings),
            hint_home,
            policy: cx.policy(&key),
            writer: Some(Writer {
                // A sender that is not a home will drop its copy.
                has_imported: !cx.env.cluster.ring.is_home(from, key.token(), cx.n()),
                ..cx.writer()
            }),
        };
        let waiter = UpdateWaiter::Write {
            from,
            op,
            conditional,
        };
        cx.apply(key, update, waiter);
    }

    /// Returns whether this node may have had a rival of the conditional write in `sent`, which has led to `stored`.
    pub fn contests(cx: &Cx, key: &Key, sent: &Siblings, stored: &Siblings) -> bool {
        !cx.is_complete_home(key) || sent.is_contested_by(stored)
    }

    /// Acknowledges a write. Call this only when the state is durable.
    ///
    /// Both replies count towards W. `Held` also says how much this node's store contains (its mark), so that
    /// peers can tell it after a restart if it has lost data.
    pub fn on_write_durable(cx: &mut Cx, from: NodeId, op: OpId) {
        match cx.startup.own_mark() {
            Some(mark) => cx.send(from, Message::Replica(ReplicaMessage::Held { op, mark })),
            None => Self::write_reply(cx, from, op, Ok(())),
        }
    }

    pub fn refuse_read(cx: &mut Cx, to: NodeId, op: OpId, error: ReplicaError) {
        let reply = ReplicaMessage::ReadReply {
            op,
            result: Err(error),
            is_behind: false,
        };
        cx.send(to, Message::Replica(reply));
    }

    pub fn write_reply(cx: &mut Cx, to: NodeId, op: OpId, result: Result<(), ReplicaError>) {
        cx.send(to, Message::Replica(ReplicaMessage::WriteReply { op, result }));
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;
    use alloc::vec::Vec;

    use super::*;
    use crate::env::cx::WAITING_VALUE_BYTES_MAX;
    use crate::machines::test_node::{TestNode, data, state};

    /// The other homes may be faster, so no client waits for this node's disk.
    #[test]
    fn a_home_refuses_writes_while_too_many_values_wait_for_its_disk() {
        let mut node = TestNode::new();
        node.startup.start_serving(&node.env, Default::default());
        let key = node.key([1, 2, 3]);
        let larger_than_the_limit = state(1, data(WAITING_VALUE_BYTES_MAX as usize + 1));
        let mut write = |op, siblings: &Siblings| {
            node.run(|cx| {
                ReplicaServer::on_write(
                    cx,
                    NodeId(2),
                    OpId(op),
                    key.clone(),
                    siblings.clone(),
                    None,
                    false,
                );
            });
            (node.take_updates().len(), node.take_sent())
        };
        assert_eq!(
            write(1, &larger_than_the_limit),
            (1, Vec::new()),
            "one value always has room"
        );
        let refusal = ReplicaMessage::WriteReply {
            op: OpId(2),
            result: Err(ReplicaError::Overloaded),
        };
        assert_eq!(
            write(2, &state(2, data(1))),
            (0, vec![(NodeId(2), Message::Replica(refusal))])
        );
        let applied = node.env.pending_storage.complete(crate::io::storage::Ticket(1));
        assert!(applied.is_some());
        let is_taken = node.run(|cx| cx.storage_has_room_for_values());
        assert!(is_taken);
    }
}
