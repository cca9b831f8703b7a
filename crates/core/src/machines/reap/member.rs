//! Every member's part in reaping: it answers the reapers' questions, and deletes the tombstones on which all
//! have agreed.

use alloc::vec::Vec;

use super::{QueuedUpdate, ROUNDS_MAX, Reaper};
use crate::env::cx::Cx;
use crate::env::waiters::{UpdateWaiter, Waiter};
use crate::io::boundary::event::Event;
use crate::io::message::ReapMessage;
use crate::io::message::envelope::Message;
use crate::io::storage::RecordSummary;
use crate::io::storage::request::StorageOp;
use crate::machines::gossip::Gossip;
use crate::model::flaw::Flaw;
use crate::model::id::{NodeId, OpId};
use crate::model::key::Key;
use crate::model::limits::REAP_BATCH_MAX;
use crate::model::record::Update;
use crate::model::version::Digest;

/// A node ignores requests to delete tombstones while this many are queued. It stops answering questions much
/// earlier, so only a faulty peer sends this many.
const QUEUED_DROPS_MAX: usize = 65_536;

#[derive(Debug)]
pub(super) struct Question {
    op: OpId,
    keys: Vec<(Key, Digest)>,
    fence: u64,
}

impl Reaper {
    /// Queues a question, unless it is a retry of one that the store is working on.
    pub fn on_ask(&mut self, cx: &Cx, from: NodeId, op: OpId, keys: Vec<(Key, Digest)>, fence: u64) {
        let is_same = |waiter: &Waiter| match waiter {
            Waiter::ReapAnswer {
                from: asker,
                op: round,
                ..
            } => *asker == from && *round == op,
            _ => false,
        };
        if keys.len() > REAP_BATCH_MAX || cx.env.pending_storage.waiters().any(is_same) {
            return;
        }

        let questions = self.questions.entry(from).or_default();
        questions.retain(|question| question.op != op);
        if questions.len() == ROUNDS_MAX {
            questions.remove(0);
        }
        questions.push(Question { op, keys, fence });
    }

    /// Queues the deletion of tombstones that another node has reaped.
    pub fn on_drop(&mut self, cx: &Cx, mut keys: Vec<(Key, Digest)>) {
        keys.retain(|(key, _)| cx.is_home(key));
        if self.backlog() < QUEUED_DROPS_MAX {
            self.drops.entry(cx.me()).or_default().extend(keys);
        }
    }

    /// Records the results of rounds in the cluster state, and takes the steps that were waiting for that
    /// state to be saved. Call this after each input.
    pub fn follow_up(&mut self, cx: &mut Cx, gossip: &mut Gossip) {
        if let Some(fence) = self.stamping_fence.take() {
            gossip.change(cx, |cluster| cluster.record_stamping(fence));
        }
        if let Some(fence) = self.fence_to_announce.take() {
            gossip.announce_reaping(cx, fence, self.drops.keys().copied().collect());
        }

        if !self.drops.is_empty() && gossip.has_saved_reaping(cx.env) {
            self.release_drops(cx);
            self.resume(cx);
        }

        if !cx.startup.is_serving() {
            return;
        }
        self.start_updates(cx);

        if self.questions.is_empty() {
            return;
        }
        for own in self.questions.get(&cx.me()).into_iter().flatten() {
            gossip.raise_fence(cx, own.fence);
        }
        if self.store_keeps_up(cx) {
            self.read_for_questions(cx, |fence| gossip.has_saved_fence(fence));
        }
    }

    /// Resumes the work that was waiting for the store.
    fn resume(&mut self, cx: &mut Cx) {
        if cx.startup.is_serving() {
            self.proceed(cx);
        }
    }

    pub(super) fn store_keeps_up(&self, cx: &Cx) -> bool {
        self.backlog() < cx.env.config.reap_limits.waiting_drops_max as usize && cx.storage_has_room()
    }

    /// Returns the number of pending deletions and retention timestamps.
    fn backlog(&self) -> usize {
        self.drops.values().map(Vec::len).sum::<usize>() + self.updates.len() + self.updates_running
    }

    /// Asks the store for the keys of each question whose fence `is_saved`.
    pub(super) fn read_for_questions(&mut self, cx: &mut Cx, is_saved: impl Fn(u64) -> bool) {
        let mut ready = Vec::new();
        for (&from, questions) in &mut self.questions {
            for question in questions.extract_if(.., |question| is_saved(question.fence)) {
                ready.push((from, question));
            }
        }
        self.questions.retain(|_, questions| !questions.is_empty());

        for (from, Question { op, keys, fence }) in ready {
            cx.startup.on_fence_agreed(fence);
            let names: Vec<Key> = keys.iter().map(|(key, _)| key.clone()).collect();
            cx.env
                .write_barrier
                .raise(&cx.env.cluster, &names, fence, cx.now.monotonic);
            cx.storage(
                StorageOp::Names { keys: names },
                Waiter::ReapAnswer { from, op, keys },
            );
        }
    }

    /// Returns the keys that this node agrees to reap. `stored` has its record of each key in `asked`.
    pub fn agreed(cx: &Cx, asked: &[(Key, Digest)], stored: &[RecordSummary]) -> Vec<Key> {
        asked
            .iter()
            .zip(stored)
            .filter(|((key, digest), record)| may_reap(cx, key, *digest, record))
            .map(|((key, _), _)| key.clone())
            .collect()
    }

    /// Tells the reaper `to` that this node agrees to reap `keys`.
    pub fn answer(&mut self, cx: &mut Cx, to: NodeId, op: OpId, keys: Vec<Key>) {
        let fence = cx.env.cluster.fence;
        if to == cx.me() {
            self.on_agree(cx, to, op, &keys, fence);
        } else {
            cx.send(to, Message::Reap(ReapMessage::Agree { op, keys, fence }));
        }
    }

    /// Has the homes delete the queued tombstones, each only if the state of its key is unchanged.
    pub(super) fn release_drops(&mut self, cx: &mut Cx) {
        for (home, keys) in core::mem::take(&mut self.drops) {
            if home == cx.me() {
                for (key, held) in keys {
                    self.updates.push_back(QueuedUpdate {
                        key,
                        update: Update::Drop { held },
                        waiter: UpdateWaiter::ReapDrop,
                    });
                }
            } else {
                for batch in keys.chunks(REAP_BATCH_MAX) {
                    cx.send(home, Message::Reap(ReapMessage::Drop { keys: batch.to_vec() }));
                }
            }
        }
    }

    /// Passes as many updates to the store as it can take without delaying clients. One always runs, so that
    /// a busy node reaps too.
    pub(super) fn start_updates(&mut self, cx: &mut Cx) {
        while !self.updates.is_empty()
            && cx.storage_has_room()
            && cx.room_for_cleanup(self.updates_running) > 0
            && let Some(QueuedUpdate { key, update, waiter }) = self.updates.pop_front()
        {
            self.updates_running += 1;
            cx.apply(key, update, waiter);
        }
    }

    /// Counts a tombstone that the store has durably deleted.
    pub fn on_dropped(&mut self, cx: &mut Cx, key: Key) {
        self.reaped += 1;
        cx.event(Event::Reaped { key });
    }

    /// Records that the store has finished a deletion or a retention timestamp, successfully or not.
    pub fn on_update_ended(&mut self, cx: &mut Cx) {
        self.updates_running -= 1;
        self.resume(cx);
    }
}

/// Returns whether this node's `record` allows the reaping of `key`. A home must store exactly this
/// `tombstone`, without a hint. Any other node must store nothing.
fn may_reap(cx: &Cx, key: &Key, tombstone: Digest, record: &RecordSummary) -> bool {
    let expected = if cx.is_home(key) { Some(tombstone) } else { None };
    let is_ignored = cx.has(Flaw::ReapIgnoresFallbacks) && expected.is_none();
    is_ignored || (record.digest == expected && !record.is_owed)
}
