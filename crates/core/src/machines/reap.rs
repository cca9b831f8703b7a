//! Reaping: permanently deletes a tombstone once no older version of its key can come back.
//!
//! Suppose that a cart is deleted while a fallback still has a hint with its old value. If the homes forgot
//! the tombstone now, delivering that hint would bring the cart back.
//!
//! The first home of a key asks **every** member of the cluster, not only the homes, to confirm that:
//!
//! - If it is a home, it stores exactly this tombstone, without a hint.
//! - Otherwise, it stores nothing for the key.
//! - It has no request for the key in progress.
//!
//! All members must agree twice. Each round has a [fence](crate::model::membership::Cluster::fence) that is higher
//! than any that a member had in the previous round. A member saves that fence before it [answers](member),
//! and from then on [rejects](WriteBarrier) writes of these keys with a lower one. So a write that was in
//! flight during the first round, and may be older than the tombstone, is accepted nowhere after the second.
//!
//! Then each home deletes the tombstone, unless the state has changed. A node that is down cannot agree, so
//! nothing is reaped while a member is down. Time only decides when the first home tries
//! ([`Config::reap_after`](crate::Config)), never whether it is safe.
//!
//! With [retention], the members agree three times, the tombstone waits, and they agree three more times.
//!
//! Before a tombstone is deleted, the cluster state records the fence under which that was agreed. Nodes use
//! it to recognize which stale disks may contain reaped values.
//!
//! If a home misses the request to delete its tombstone, anti-entropy spreads the tombstone again, and it is
//! reaped again.

mod member;
mod planted_bugs;
mod retention;
#[cfg(test)]
mod tests;

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;
use core::time::Duration;

use self::member::Question;
pub(crate) use self::retention::replicates_before_reaping;
use crate::env::cx::Cx;
use crate::env::deadlines::Timer;
use crate::env::invariants::Inspection;
use crate::env::waiters::{ReapPremises, UpdateWaiter, Waiter};
use crate::io::message::ReapMessage;
use crate::io::message::envelope::Message;
use crate::io::storage::request::StorageOp;
use crate::io::storage::{Page, StorageError};
use crate::model::flaw::Flaw;
use crate::model::id::{NodeId, OpId};
use crate::model::key::Key;
use crate::model::limits::{ROUNDS_MAX, ReapLimits};
use crate::model::record::{Stamp, Update};
use crate::model::time::{Instant, WallTime};
use crate::model::version::{Digest, Siblings};

/// The number of batches in a page of tombstones or expired values, while there is a backlog.
pub(crate) const PAGE_BATCHES_MAX: u32 = 16;

/// How many times sooner the rounds of a tombstone follow each other while the reaper has a backlog.
const HURRY: u32 = 64;

/// The second round fences out the writes that were in flight during the first.
const AGREEMENTS_WITHOUT_RETENTION: u8 = 2;

#[derive(Debug, Default)]
pub(crate) struct Reaper {
    /// The tombstones that wait for their next round, earliest first.
    candidates: VecDeque<Candidate>,
    /// The keys in `candidates` and in `rounds`. A newer tombstone of such a key waits until a member has
    /// rejected the older one.
    known: BTreeSet<Key>,
    rounds: BTreeMap<OpId, Round>,
    /// When the timer for a hurried candidate fires.
    due_timer: Option<Instant>,
    /// Until when new candidates are hurried, because the queue was half full.
    backlog_until: Instant,
    /// When the timer last started a scan.
    scanned_at: Instant,
    /// The next page of the scan for tombstones. `None` if the last scan has finished.
    scan: Option<Cursor>,
    /// Whether the store is reading a page of tombstones.
    is_reading: bool,
    budget: Budget,
    /// The latest questions from each reaper, including this one, until this node can read their keys.
    questions: BTreeMap<NodeId, Vec<Question>>,
    /// The tombstones that each home has to delete, once this node has saved the fence under which they are
    /// reaped.
    drops: BTreeMap<NodeId, Vec<(Key, Digest)>>,
    /// The deletions and retention timestamps that wait until the store has room for them.
    updates: VecDeque<QueuedUpdate>,
    /// The number of such updates that the store is working on.
    updates_running: usize,
    /// The fence of the last agreement to delete tombstones, until the cluster state records it.
    fence_to_announce: Option<u64>,
    /// The fence of the last round that set retention timestamps, until the cluster state records it.
    stamping_fence: Option<u64>,
    /// The number of tombstones that this node has deleted since it started.
    pub reaped: u64,
}

#[derive(Debug)]
struct Cursor {
    /// The key after which the page starts. `None` for the first page.
    after: Option<Key>,
}

#[derive(Debug)]
struct QueuedUpdate {
    key: Key,
    update: Update,
    waiter: UpdateWaiter,
}

/// The state of the reaper's request to the background budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
enum Budget {
    #[default]
    Unasked,
    Awaited,
    Granted,
}

#[derive(Debug)]
struct Candidate {
    key: Key,
    digest: Digest,
    due: Instant,
    /// The time between two of its rounds.
    pause: Duration,
    /// The number of rounds in which all members have agreed.
    agreements: u8,
    /// The highest fence of any member in the last of these rounds.
    highest_fence: Option<u64>,
}

#[derive(Debug)]
struct Round {
    op: OpId,
    premises: ReapPremises,
    /// The members that have not replied yet. At first, this includes this node.
    unanswered: BTreeSet<NodeId>,
    /// The tombstones on which all replies so far agree.
    candidates: Vec<Candidate>,
    /// The minimum fence that the members must have in order to agree.
    fence: u64,
    /// The highest fence of the members that have replied.
    highest_fence: u64,
    started_at: Instant,
    asked_at: Instant,
}

fn premises(cx: &Cx) -> ReapPremises {
    ReapPremises {
        ring: cx.env.cluster.ring.version(),
        stamps_valid_from: cx.env.cluster.stamps_valid_from(),
        questions: cx.startup.questions_heard(),
    }
}

impl Reaper {
    pub fn schedule_scan(cx: &mut Cx) {
        if let Some(reap_after) = cx.env.config.reap_after {
            cx.arm(cx.time() + reap_after / 2, Timer::Reap);
        }
    }

    /// Resends an overdue question, and starts the next scan for tombstones. A round has no timeout, because
    /// a slow disk would exceed it every time.
    pub fn on_timer(&mut self, cx: &mut Cx) {
        Self::schedule_scan(cx);
        self.retry_overdue_rounds(cx);

        // With a backlog, frequent scans would read each tombstone many times before it is old enough.
        let reap_after = cx.env.config.reap_after.unwrap_or_default();
        let scan_at = self.backlog_until.min(self.scanned_at + reap_after * 2);
        if cx.time() >= scan_at {
            self.scanned_at = cx.time();
            if self.scan.is_none() {
                self.scan = Some(Cursor { after: None });
            }
        }
        self.proceed(cx);
    }

    fn retry_overdue_rounds(&mut self, cx: &mut Cx) {
        let is_overdue =
            |_: &OpId, round: &mut Round| cx.time().since(round.asked_at) >= cx.env.config.request_timeout;
        for (_, round) in self.rounds.extract_if(.., is_overdue).collect::<Vec<_>>() {
            let has_same_voters = round.unanswered.is_subset(&Self::voters(cx));
            if has_same_voters && round.premises == premises(cx) && Self::can_ask(cx) {
                self.ask(cx, round);
            } else {
                self.abandon(round);
            }
        }
    }

    pub fn on_budget(&mut self, cx: &mut Cx) {
        self.budget = Budget::Granted;
        self.proceed(cx);
    }

    pub fn on_due(&mut self, cx: &mut Cx) {
        self.due_timer = None;
        self.proceed(cx);
    }

    /// Starts rounds for the tombstones that are due, and reads the next page of tombstones, as far as the
    /// background budget allows. Rounds come first, because only they reduce the number of tombstones.
    fn proceed(&mut self, cx: &mut Cx) {
        if !self.store_keeps_up(cx) {
            return;
        }

        while self.has_due_round(cx) && Self::can_ask(cx) && self.take_budget(cx) {
            self.start_round(cx);
        }

        // A hurried candidate cannot wait for the regular timer.
        if let Some(next) = self.candidates.front()
            && Some(next.pause) != cx.env.config.reap_after
            && next.due > cx.time()
            && self.due_timer.is_none()
        {
            cx.rearm(&mut self.due_timer, next.due, Timer::ReapDue);
        }

        let has_room = self.known.len() < cx.env.config.reap_limits.candidates_max as usize;
        if self.scan.is_some() && !self.is_reading && has_room && self.take_budget(cx) {
            self.read_page(cx);
        }
    }

    fn read_page(&mut self, cx: &mut Cx) {
        self.is_reading = true;
        let after = self.scan.take().and_then(|cursor| cursor.after);

        let limits = cx.env.config.reap_limits;
        let limit = if cx.time() < self.backlog_until {
            let room = limits.candidates_max - self.known.len() as u32;
            room.clamp(limits.batch_max, PAGE_BATCHES_MAX * limits.batch_max)
        } else {
            limits.batch_max
        };
        cx.storage(StorageOp::ScanTombstones { after, limit }, Waiter::ReapScan);
    }

    /// Returns whether another round should start. While one is running, that takes a full batch of due
    /// tombstones.
    fn has_due_round(&self, cx: &Cx) -> bool {
        let is_due = |candidate: &Candidate| candidate.due <= cx.time();
        if self.rounds.is_empty() {
            return self.candidates.front().is_some_and(is_due);
        }

        let batch_max = cx.env.config.reap_limits.batch_max as usize;
        let is_full = self.candidates.get(batch_max - 1).is_some_and(is_due);
        is_full && self.rounds.len() < ROUNDS_MAX
    }

    /// Returns whether the background budget allows a round or a page now. If not, the reaper continues
    /// later. The tombstones are charged afterwards, so that scans that find none leave the budget to other
    /// work.
    fn take_budget(&mut self, cx: &mut Cx) -> bool {
        match self.budget {
            Budget::Awaited => return false,
            Budget::Granted => {
                self.budget = Budget::Unasked;
                return true;
            }
            Budget::Unasked => {}
        }

        let start = cx.cleanup_start();
        let is_granted = start <= cx.time();
        if !is_granted {
            self.budget = Budget::Awaited;
            // A round or a page uses up the budget for a while. Leave as much time to other background work.
            cx.arm(start + start.since(cx.time()), Timer::ReapMore);
        }
        is_granted
    }

    /// Queues the tombstones whose first home is this node.
    pub fn on_page(&mut self, cx: &mut Cx, result: Result<Page, StorageError>) {
        self.is_reading = false;
        let Ok(page) = result else { return };
        let Some(reap_after) = cx.env.config.reap_after else {
            return;
        };
        self.scan = page.next.map(|key| Cursor { after: Some(key) });
        cx.cleanup_done(page.records.len());

        let mut of_others = Vec::new();
        for (key, siblings) in page.records {
            if cx.read_homes(&key, cx.n()).first() == Some(&cx.me()) {
                self.consider_tombstone(cx, key, &siblings, reap_after);
            } else {
                of_others.push((key, siblings));
            }
        }

        self.leave_to_first_homes(cx, of_others, reap_after);
        self.proceed(cx);
    }

    /// Queues a tombstone for its first round. During a backlog, a young one is left for a later scan.
    fn consider_tombstone(&mut self, cx: &Cx, key: Key, siblings: &Siblings, reap_after: Duration) {
        // A queue of bounded length keeps up with any rate only if tombstones leave it quickly.
        if self.known.len() > cx.env.config.reap_limits.candidates_max as usize / 2 {
            self.backlog_until = cx.time() + 6 * reap_after;
        }
        let has_backlog = cx.time() < self.backlog_until;
        if has_backlog && !is_old(siblings, cx.cluster_time().for_reads, reap_after) {
            return;
        }

        if self.known.insert(key.clone()) {
            let digest = siblings.digest();
            let pause = if has_backlog {
                reap_after / HURRY
            } else {
                reap_after
            };
            let due = cx.time() + pause;
            self.enqueue(Candidate {
                key,
                digest,
                due,
                pause,
                agreements: 0,
                highest_fence: None,
            });
        }
    }

    fn enqueue(&mut self, candidate: Candidate) {
        let index = self
            .candidates
            .partition_point(|other| other.due <= candidate.due);
        self.candidates.insert(index, candidate);
    }

    fn voters(cx: &Cx) -> BTreeSet<NodeId> {
        let is_skipped = |member| cx.has(Flaw::ReapWithHomeDown) && cx.env.is_unavailable(member);
        cx.env
            .cluster
            .active()
            .filter(|member| !is_skipped(*member))
            .collect()
    }

    /// Returns whether a round can succeed: all members are known and available, and use the same, settled
    /// ring.
    fn can_ask(cx: &Cx) -> bool {
        cx.env.cluster.ring.phase().is_none()
            && cx.env.cluster.all_have_seen(cx.env.cluster.ring.version())
            && Self::voters(cx)
                .iter()
                .all(|member| !cx.env.is_unavailable(*member))
            && !cx.env.may_have_unknown_peers()
    }

    /// Starts a round. The fence is raised only if it has not been since some candidate's previous round, so
    /// about once per pause, however many nodes reap.
    fn start_round(&mut self, cx: &mut Cx) {
        let now = cx.time();
        let due = self.candidates.partition_point(|candidate| candidate.due <= now);
        let count = due.min(cx.env.config.reap_limits.batch_max as usize);
        let candidates: Vec<Candidate> = self.candidates.drain(..count).collect();

        let to_exceed = candidates.iter().filter_map(|candidate| candidate.highest_fence);
        let fence = to_exceed
            .map(|fence| fence.saturating_add(1))
            .fold(cx.env.cluster.fence, u64::max);

        cx.cleanup_done(count);
        let round = Round {
            op: cx.next_op(),
            premises: premises(cx),
            unanswered: Self::voters(cx),
            candidates,
            fence,
            highest_fence: fence,
            started_at: now,
            asked_at: now,
        };
        self.ask(cx, round);
    }

    /// Sends the question of `round` to the members that have not replied.
    fn ask(&mut self, cx: &mut Cx, mut round: Round) {
        let Round { op, fence, .. } = round;
        let keys: Vec<(Key, Digest)> = round
            .candidates
            .iter()
            .map(|candidate| (candidate.key.clone(), candidate.digest))
            .collect();

        for &member in &round.unanswered {
            let keys = keys.clone();
            if member == cx.me() {
                self.on_ask(cx, member, op, keys, fence);
            } else {
                cx.send(member, Message::Reap(ReapMessage::Ask { op, keys, fence }));
            }
        }

        round.asked_at = cx.time();
        self.rounds.insert(op, round);
    }

    /// Ends a round without a result. Its tombstones keep the agreements of earlier rounds.
    fn abandon(&mut self, round: Round) {
        for candidate in round.candidates {
            self.enqueue(candidate);
        }
    }

    /// Handles the reply of `from`, which has this `fence` and agrees to reap `keys`. The other tombstones of
    /// the round start over when a scan finds them again.
    pub fn on_agree(&mut self, cx: &mut Cx, from: NodeId, op: OpId, keys: &[Key], fence: u64) {
        let Some(round) = self.rounds.get_mut(&op) else {
            return;
        };
        if fence < round.fence {
            return;
        }
        let is_first_reply = round.unanswered.remove(&from);
        if !is_first_reply {
            return;
        }

        round.highest_fence = round.highest_fence.max(fence);
        for disputed in round
            .candidates
            .extract_if(.., |candidate| !keys.contains(&candidate.key))
        {
            self.known.remove(&disputed.key);
        }
        if cx.has(Flaw::ReapOnQuorum) {
            planted_bugs::end_on_quorum(cx, round);
        }

        if !round.unanswered.is_empty() {
            return;
        }
        let Some(round) = self.rounds.remove(&op) else {
            return;
        };
        if round.premises == premises(cx) {
            self.apply_agreement(cx, round);
        } else {
            self.abandon(round);
        }
        self.proceed(cx);
    }

    /// Advances each tombstone of a completed round: to another round, to a retention timestamp, or to its
    /// deletion.
    fn apply_agreement(&mut self, cx: &Cx, round: Round) {
        assert!(
            round.unanswered.is_empty(),
            "a round of reaping ends before all members agree"
        );
        assert!(
            cx.env.cluster.ring.phase().is_none(),
            "tombstones are reaped while partitions move"
        );

        let retention = cx.env.config.tombstone_retention;
        let agreements_needed = if retention.is_some() {
            retention::AGREEMENTS
        } else {
            AGREEMENTS_WITHOUT_RETENTION
        };

        for mut candidate in round.candidates {
            candidate.agreements += 1;
            let previous_fence = match candidate.highest_fence {
                Some(fence) if candidate.agreements >= agreements_needed => fence,
                _ => {
                    candidate.due = round.started_at + candidate.pause;
                    candidate.highest_fence = Some(round.highest_fence);
                    self.enqueue(candidate);
                    continue;
                }
            };

            assert!(
                round.fence >= previous_fence.saturating_add(1),
                "a reaping does not fence out late writes"
            );
            let Candidate { key, digest, .. } = candidate;
            self.known.remove(&key);
            if let Some(retention) = retention {
                let stamp = Stamp::new(digest, previous_fence, cx.cluster_time().for_writes, retention);
                self.stamp(cx, key, stamp, cx.env.cluster.stamps_valid_from());
                self.stamping_fence = if planted_bugs::skips_members(cx) {
                    None
                } else {
                    Some(round.fence)
                };
            } else {
                self.drop_on_all_homes(cx, &key, digest, round.fence);
            }
        }
    }

    /// Queues the deletion of a tombstone. No disk with a fence above `fence` may have an older version of
    /// its key.
    fn drop_on_all_homes(&mut self, cx: &Cx, key: &Key, digest: Digest, fence: u64) {
        if !planted_bugs::skips_members(cx) {
            self.fence_to_announce = Some(self.fence_to_announce.map_or(fence, |earlier| earlier.max(fence)));
        }
        for home in cx.read_homes(key, cx.n()) {
            self.drops.entry(*home).or_default().push((key.clone(), digest));
        }
    }

    pub fn check_invariants(&self, node: &Inspection) {
        let ReapLimits {
            batch_max,
            candidates_max,
            ..
        } = node.env.config.reap_limits;
        let in_round: usize = self.rounds.values().map(|round| round.candidates.len()).sum();
        assert!(
            self.rounds.len() <= ROUNDS_MAX,
            "the reaper leads too many rounds"
        );
        assert!(
            in_round <= self.rounds.len() * batch_max as usize,
            "a round of reaping has too many keys"
        );
        assert!(
            self.known.len() == self.candidates.len() + in_round,
            "the reaper has lost a tombstone"
        );
        assert!(
            self.known.len() < (candidates_max + batch_max) as usize,
            "the reaper remembers too many tombstones"
        );
        assert!(
            self.fence_to_announce.is_none(),
            "the cluster state lacks the fence of a reaping"
        );

        if node.env.config.reap_after.is_some() {
            assert!(node.may_have_timer(Timer::Reap), "the reaper has no timer");
        }
        if self.budget == Budget::Awaited {
            assert!(
                node.may_have_timer(Timer::ReapMore),
                "the throttled reaper has no timer"
            );
        }

        if self.is_reading {
            assert!(
                node.may_await_store(|waiter| matches!(waiter, Waiter::ReapScan)),
                "the reaper waits for a scan that is not running"
            );
        }
        if self.updates_running > 0 {
            assert!(
                node.may_await_update(|waiter| matches!(
                    waiter,
                    UpdateWaiter::ReapDrop | UpdateWaiter::ReapStamp(_)
                )),
                "the reaper waits for an update that is not running"
            );
        }
    }
}

/// Returns whether the tombstones in `state` have existed for as long as two rounds usually wait. A wrong clock
/// must not hold them up, so a time in the distant future counts too.
fn is_old(state: &Siblings, now: WallTime, reap_after: Duration) -> bool {
    state.versions().iter().all(|version| {
        let deleted_at = version.expiry.time().unwrap_or(version.written_at);
        Duration::from_micros(deleted_at.0.abs_diff(now.0)) >= 2 * reap_after
    })
}
