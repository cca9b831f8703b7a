//! Reaping deletes a tombstone once no older version of its key can come back.
//!
//! The first home of a key asks **every** member of the cluster, and not only the homes:
//!
//! - A home must store exactly this tombstone, without a hint.
//! - Any other node must store nothing for the key.
//! - No node may have a request for the key in progress.
//!
//! All members must agree twice. Between the two rounds, every member raises its
//! [fence](crate::membership::Cluster::fence). A write that was already under way in the first round could be older
//! than the tombstone. By the second round, no member accepts such a write any more, because it was sent with a lower
//! fence.
//!
//! Then each home deletes the tombstone, but only if its state is still that tombstone. A node that is down cannot
//! agree, so no tombstones are reaped while a member is down. Time only decides when the first home tries
//! ([`Config::reap_after`](crate::Config)), and never whether it is safe.
//!
//! With a [retention], the tombstone waits after these two rounds, and gets two more before it goes.
//!
//! Before a tombstone goes, the cluster's state records the fence of its second round. Nodes recognise by it which old
//! copies of their disks may hold reaped values.
//!
//! If a home misses the request to delete its tombstone, anti-entropy spreads the tombstone again, and it is reaped
//! again.

mod planted_bugs;
mod retention;
#[cfg(test)]
mod tests;

use alloc::collections::btree_map::Entry;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use super::record::Stamp;
use crate::cx::Cx;
use crate::deadlines::Timer;
use crate::flaw::Flaw;
use crate::id::{NodeId, OpId};
use crate::internal::{Event, Message, StorageOp, Update};
use crate::invariants::Inspection;
use crate::key::Key;
use crate::message::ReapMessage;
use crate::pending_storage::Waiter;
use crate::ring::RingVersion;
use crate::storage::{Page, RecordSummary, StorageError};
use crate::time::Instant;
use crate::version::Digest;

/// The maximum number of keys in one round.
pub const REAP_BATCH_MAX: usize = 64;
/// The maximum number of attempts at the second round. The first attempt can fail, because a member that learns of
/// the new fence only then must save it to disk before it may agree.
const SECOND_ROUNDS_MAX: u8 = 4;

/// The sizes of the reaper's batches and queues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReapLimits {
    /// The number of keys in a round or a page, at most [`REAP_BATCH_MAX`].
    pub batch_max: u32,
    /// The number of tombstones that the reaper remembers. Each one waits twice for
    /// [`Config::reap_after`](crate::Config), so this number limits how many it deletes in a second.
    pub candidates_max: u32,
    /// The number of batches that wait until the cluster's state is saved. Further ones are reaped again later.
    pub waiting_drops_max: u32,
}

impl Default for ReapLimits {
    fn default() -> Self {
        Self { batch_max: REAP_BATCH_MAX as u32, candidates_max: 16_384, waiting_drops_max: 1_024 }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Reaper {
    candidates: BTreeMap<Key, Candidate>,
    round: Option<Round>,
    /// The scan for tombstones that is in progress. Its next page starts after this key. `None`: the last scan is over.
    scan: Option<Option<Key>>,
    /// The store reads a page of tombstones.
    is_reading: bool,
    budget: Budget,
    /// The highest fence of all members in the latest first rounds. The members raise their fence above it when no
    /// further round follows at once. All members must save each new fence, and then refuse the writes that are still
    /// in flight.
    fence_to_exceed: Option<u64>,
    /// The tombstones that all members have agreed on twice, for each home that has to delete them.
    drops: Vec<(NodeId, Vec<(Key, Digest)>)>,
    /// The fence of the last second round, until the cluster's state records it.
    fence_to_announce: Option<u64>,
    /// The fence of the last round that has stamped tombstones, until the cluster's state records it.
    pub stamping_fence: Option<u64>,
    /// The number of tombstones that this node has deleted since its start.
    pub reaped: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
enum Budget {
    #[default]
    Unasked,
    Awaited,
    Granted,
}

#[derive(Debug)]
struct Candidate {
    digest: Digest,
    due: Instant,
    /// All members have agreed once. They must agree again with at least this fence.
    fence: Option<u64>,
    /// The number of rounds in which not all members replied.
    failed_rounds: u8,
}

#[derive(Debug)]
struct Round {
    op: OpId,
    ring: RingVersion,
    /// The members that have not replied yet. At first, this includes this node.
    unanswered: BTreeSet<NodeId>,
    /// The tombstones on which all members that have replied agree.
    keys: Vec<(Key, Digest)>,
    /// The minimum fence that the members must have in order to agree.
    fence: u64,
    /// The highest fence of the members that have replied.
    highest_fence: u64,
    deadline: Instant,
}

impl Reaper {
    pub fn schedule_scan(cx: &mut Cx) {
        if let Some(reap_after) = cx.env.config.reap_after {
            cx.arm(cx.time() + reap_after / 2, Timer::Reap);
        }
    }

    /// Abandons the current round if it has timed out, and begins the next scan for tombstones. Tombstones that all
    /// members have agreed on once get a few more rounds. The function returns the same as
    /// [`on_agree`](Self::on_agree).
    pub fn on_timer(&mut self, cx: &mut Cx) -> Option<u64> {
        Self::schedule_scan(cx);
        if let Some(round) = self.round.take_if(|round| round.deadline <= cx.time()) {
            for (key, _) in round.keys {
                self.count_failed_round(key);
            }
        }
        self.scan.get_or_insert(None);
        self.proceed(cx);
        self.take_fence_to_exceed()
    }

    pub fn on_budget(&mut self, cx: &mut Cx) {
        self.budget = Budget::Granted;
        self.proceed(cx);
    }

    /// Starts a round for the tombstones that are due, and reads the next page of tombstones, as far as the background
    /// budget allows it. Rounds come first, because only they make the number of tombstones smaller.
    fn proceed(&mut self, cx: &mut Cx) {
        let has_due = self.candidates.values().any(|candidate| candidate.due <= cx.time());
        if has_due && self.round.is_none() && Self::can_start_round(cx) && self.take_budget(cx) {
            self.start_round(cx);
        }
        let has_room = self.candidates.len() < cx.env.config.reap_limits.candidates_max as usize
            && cx.storage_has_room();
        if self.scan.is_some() && !self.is_reading && has_room && self.take_budget(cx) {
            self.is_reading = true;
            let after = self.scan.take().flatten();
            let op = StorageOp::ScanTombstones { after, limit: cx.env.config.reap_limits.batch_max };
            cx.storage(op, Waiter::ReapScan);
        }
    }

    /// Checks whether the background budget allows a round or a page now. If not, the reaper continues later. Their
    /// tombstones are charged afterwards, so that scans which find none leave the budget to other work.
    fn take_budget(&mut self, cx: &mut Cx) -> bool {
        match self.budget {
            Budget::Awaited => return false,
            Budget::Granted => {
                self.budget = Budget::Unasked;
                return true;
            }
            Budget::Unasked => {}
        }
        let start = cx.background(1);
        let is_granted = start <= cx.time();
        if !is_granted {
            self.budget = Budget::Awaited;
            // A round or a page uses up the budget for a while. Leave as much time to other background work.
            cx.arm(start + start.since(cx.time()), Timer::ReapMore);
        }
        is_granted
    }

    /// The tombstones of the page become candidates if this node is the first home of their key.
    pub fn on_page(&mut self, cx: &mut Cx, result: Result<Page, StorageError>) {
        self.is_reading = false;
        let (Ok(page), Some(reap_after)) = (result, cx.env.config.reap_after) else { return };
        self.scan = page.next.map(Some);
        cx.background_done(page.records.len());
        let mut of_others = Vec::new();
        for (key, siblings) in page.records {
            if cx.read_homes(&key, cx.n()).first() != Some(&cx.me()) {
                of_others.push((key, siblings));
                continue;
            }
            if self.candidates.len() >= cx.env.config.reap_limits.candidates_max as usize {
                continue;
            }
            let digest = siblings.digest();
            let known = self.candidates.get(&key).is_some_and(|candidate| candidate.digest == digest);
            if !known {
                let due = cx.time() + reap_after;
                self.candidates.insert(key, Candidate { digest, due, fence: None, failed_rounds: 0 });
            }
        }
        Self::leave_to_first_homes(cx, of_others, reap_after);
        self.proceed(cx);
    }

    fn voters(cx: &Cx) -> BTreeSet<NodeId> {
        let is_skipped = |member| cx.has(Flaw::ReapWithHomeDown) && cx.env.is_unavailable(member);
        cx.env.cluster.active().filter(|member| !is_skipped(*member)).collect()
    }

    fn can_start_round(cx: &Cx) -> bool {
        cx.env.cluster.ring.phase().is_none()
            && cx.env.cluster.all_have_seen(cx.env.cluster.ring.version())
            && Self::voters(cx).iter().all(|member| !cx.env.is_unavailable(*member))
            && cx.storage_has_room()
            && !cx.env.may_have_unknown_peers()
    }

    fn start_round(&mut self, cx: &mut Cx) {
        let due = self.candidates.iter().filter(|(_, candidate)| candidate.due <= cx.time());
        let batch: Vec<(&Key, &Candidate)> = due.take(cx.env.config.reap_limits.batch_max as usize).collect();
        let Some(fence) = batch.iter().map(|(_, candidate)| candidate.fence.unwrap_or(0)).max() else {
            return;
        };
        let members = Self::voters(cx);
        let keys: Vec<(Key, Digest)> =
            batch.into_iter().map(|(key, candidate)| (key.clone(), candidate.digest)).collect();
        cx.background_done(keys.len());
        let (op, me) = (cx.next_op(), cx.me());
        for member in members.iter().filter(|member| **member != me) {
            cx.send(*member, Message::Reap(ReapMessage::Ask { op, keys: keys.clone(), fence }));
        }
        let names = StorageOp::Names { keys: keys.iter().map(|(key, _)| key.clone()).collect() };
        cx.storage(names, Waiter::ReapNames { op, keys: keys.clone() });
        let ring = cx.env.cluster.ring.version();
        let deadline = cx.time() + cx.env.config.request_timeout;
        self.round =
            Some(Round { op, ring, unanswered: members, keys, fence, highest_fence: fence, deadline });
    }

    /// Returns the minimum fence of the members that agree in round `op`, or `None` if that round is over.
    pub fn required_fence(&self, op: OpId) -> Option<u64> {
        self.round.as_ref().filter(|round| round.op == op).map(|round| round.fence)
    }

    /// Handles the reply of `from`: it agrees to reap these keys, and its fence is `fence`. If this was the last reply, and
    /// all members have agreed on some keys for the first time, the function returns the highest fence of any member.
    /// All members must then raise their fence above it. If another round follows at once, the fence is returned after
    /// that round.
    pub fn on_agree(&mut self, cx: &mut Cx, from: NodeId, op: OpId, keys: &[Key], fence: u64) -> Option<u64> {
        let round = self.round.as_mut().filter(|round| round.op == op)?;
        if fence < round.fence || !round.unanswered.remove(&from) {
            return None;
        }
        round.highest_fence = round.highest_fence.max(fence);
        let disputed = round.keys.extract_if(.., |(key, _)| !keys.contains(key)).collect();
        if cx.has(Flaw::ReapOnQuorum) {
            planted_bugs::end_on_quorum(cx, round);
        }
        let is_over = round.unanswered.is_empty();
        self.remove_candidates(disputed);
        if is_over { self.apply_agreement(cx) } else { None }
    }

    /// Ends the round. Tombstones on which all members have agreed for the first time get a second round. Those with a
    /// second agreement are deleted by all homes. The function returns the same as [`on_agree`](Self::on_agree).
    fn apply_agreement(&mut self, cx: &mut Cx) -> Option<u64> {
        let (Some(round), Some(reap_after)) = (self.round.take(), cx.env.config.reap_after) else {
            return None;
        };
        assert!(round.unanswered.is_empty(), "a round of reaping ends before all members have replied");
        if round.ring != cx.env.cluster.ring.version() {
            self.remove_candidates(round.keys);
            return None;
        }
        let mut drops: BTreeMap<NodeId, Vec<(Key, Digest)>> = BTreeMap::new();
        let retained_until = retention::due_time(cx);
        for (key, held) in round.keys {
            // A scan may have found a newer tombstone since the round began. Nobody has agreed on that one.
            let candidate = self.candidates.get_mut(&key).filter(|candidate| candidate.digest == held);
            let Some(candidate) = candidate else { continue };
            if candidate.fence.is_none() {
                candidate.fence = Some(round.highest_fence + 1);
                candidate.due = cx.time() + reap_after;
                self.fence_to_exceed = self.fence_to_exceed.max(Some(round.highest_fence));
                continue;
            }
            self.candidates.remove(&key);
            if let Some(due) = retained_until {
                Self::stamp(cx, key, Stamp::new(held, round.highest_fence, due), round.ring);
                // Only a disk with a higher fence than the stamp's counts as younger.
                self.fence_to_exceed = self.fence_to_exceed.max(Some(round.highest_fence));
                self.stamping_fence = Some(round.fence).filter(|_| !planted_bugs::skips_members(cx));
                continue;
            }
            for home in cx.read_homes(&key, cx.n()) {
                drops.entry(*home).or_default().push((key.clone(), held));
            }
        }
        if !drops.is_empty() && !planted_bugs::skips_members(cx) {
            self.fence_to_announce = Some(round.fence);
        }
        drops.into_iter().for_each(|(home, keys)| self.queue_drop(cx, home, keys));
        self.proceed(cx);
        self.take_fence_to_exceed()
    }

    pub fn queue_drop(&mut self, cx: &Cx, home: NodeId, keys: Vec<(Key, Digest)>) {
        let batch_max = cx.env.config.reap_limits.batch_max as usize;
        let has_room =
            |(to, batch): &&mut (NodeId, Vec<_>)| *to == home && batch.len() + keys.len() <= batch_max;
        if let Some((_, batch)) = self.drops.iter_mut().rev().find(has_room) {
            batch.extend(keys);
        } else if self.drops.len() < cx.env.config.reap_limits.waiting_drops_max as usize {
            self.drops.push((home, keys));
        }
    }

    pub fn has_drops(&self) -> bool {
        !self.drops.is_empty()
    }

    /// Returns the fence of a second round that has just ended, and the homes of its tombstones.
    pub fn take_announcement(&mut self) -> Option<(u64, BTreeSet<NodeId>)> {
        Some((self.fence_to_announce.take()?, self.drops.iter().map(|(home, _)| *home).collect()))
    }

    /// Lets the homes delete the tombstones. Call this once the fence of their round is on the disk.
    pub fn release_drops(&mut self, cx: &mut Cx) {
        for (home, keys) in core::mem::take(&mut self.drops) {
            if home == cx.me() {
                Self::drop_tombstones(cx, keys);
            } else {
                cx.send(home, Message::Reap(ReapMessage::Drop { keys }));
            }
        }
    }

    fn take_fence_to_exceed(&mut self) -> Option<u64> {
        if self.round.is_none() { self.fence_to_exceed.take() } else { None }
    }

    /// Counts a round in which not all members replied. The function removes the candidate if its first round failed,
    /// or if too many rounds have failed.
    fn count_failed_round(&mut self, key: Key) {
        let Entry::Occupied(mut entry) = self.candidates.entry(key) else { return };
        entry.get_mut().failed_rounds += 1;
        if entry.get().fence.is_none() || entry.get().failed_rounds == SECOND_ROUNDS_MAX {
            entry.remove();
        }
    }

    /// The tombstones start from the beginning when a scan finds them again.
    fn remove_candidates(&mut self, keys: Vec<(Key, Digest)>) {
        for (key, _) in keys {
            self.candidates.remove(&key);
        }
    }

    /// Deletes tombstones from this node's disk, each only if it is still the whole state of its key.
    fn drop_tombstones(cx: &mut Cx, keys: Vec<(Key, Digest)>) {
        for (key, held) in keys.into_iter().take(REAP_BATCH_MAX) {
            if cx.storage_has_room() {
                cx.apply(key, Update::Drop { held }, Waiter::ReapDrop);
            }
        }
    }

    /// Counts a tombstone that the store has durably deleted.
    pub fn on_dropped(&mut self, cx: &mut Cx, key: Key) {
        self.reaped += 1;
        cx.event(Event::Reaped { key });
    }

    /// Asks the store for the state of the keys that another node wants to reap.
    pub fn on_ask(cx: &mut Cx, from: NodeId, op: OpId, keys: Vec<(Key, Digest)>) {
        if keys.len() <= REAP_BATCH_MAX && cx.storage_has_room() {
            let names = StorageOp::Names { keys: keys.iter().map(|(key, _)| key.clone()).collect() };
            cx.storage(names, Waiter::ReapAnswer { from, op, keys });
        }
    }

    /// Returns the keys that this node agrees to reap. If it is a home of the key, it must store exactly the given
    /// tombstone. Otherwise, it must store nothing.
    pub fn agreed(cx: &Cx, asked: &[(Key, Digest)], names: &[RecordSummary]) -> Vec<Key> {
        let agrees = |key: &Key, digest: Digest, name: &RecordSummary| {
            let expected = if cx.is_home(key) { Some(digest) } else { None };
            let is_ignored = cx.has(Flaw::ReapIgnoresFallbacks) && expected.is_none();
            is_ignored || (name.digest == expected && !name.is_owed)
        };
        let agreed = asked.iter().zip(names).filter(|((key, digest), name)| agrees(key, *digest, name));
        agreed.map(|((key, _), _)| key.clone()).collect()
    }

    pub fn check_invariants(&self, node: &Inspection) {
        assert!(
            self.candidates.len() <= node.env.config.reap_limits.candidates_max as usize,
            "the reaper remembers too many tombstones"
        );
        assert!(
            self.drops.len() <= node.env.config.reap_limits.waiting_drops_max as usize,
            "too many tombstones wait for their deletion"
        );
        assert!(self.fence_to_announce.is_none(), "the cluster's state lacks the fence of a reaping");
        if node.env.config.reap_after.is_some() {
            assert!(node.may_have_timer(Timer::Reap), "the reaper has no timer");
        }
        if self.budget == Budget::Awaited {
            assert!(node.may_have_timer(Timer::ReapMore), "the throttled reaper has no timer");
        }
        if self.is_reading {
            assert!(
                node.may_await_store(|waiter| matches!(waiter, Waiter::ReapScan)),
                "the reaper waits for a scan that is not running"
            );
        }
        if let Some(round) = &self.round {
            assert!(round.keys.len() <= REAP_BATCH_MAX, "a round of reaping has too many keys");
            assert!(round.highest_fence >= round.fence, "the fence has fallen during a round of reaping");
        }
    }
}
