//! Decides whether a disk may be too old to serve from, and keeps its [`Lease`].
//!
//! A tombstone is reaped a whole retention after all members have agreed on it, and needs their consent again then.
//! So two things can be known of a disk, each until its process ends or its clock leaps:
//!
//! | the disk is | if | then |
//! |---|---|---|
//! | *safe* | its lease is valid, or a serving member has no higher fence, or all members have answered | it has no reaped value, so the node may serve |
//! | *confirmed* | it is safe, and a confirmed member or all members have answered | no retention began without it, so the node renews the lease |
//!
//! An answer counts only if it repeats this node's [question](DiskCheck), because any other may predate a reaping. If
//! it shows that the disk is stale, [`detection`](super::detection) has the last word.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::time::Duration;

use super::boot_log::BOOTS_MAX;
use super::{Stage, Startup};
use crate::env::cx::Env;
use crate::io::config::{Boot, Config};
use crate::io::import::ConfirmedBy;
use crate::io::message::DiskCheck;
use crate::model::flaw::Flaw;
use crate::model::id::NodeId;
use crate::model::membership::Cluster;
use crate::model::membership::boots::{DiskNote, Lease, LoggedBoot};
use crate::model::time::{Instant, Now, WallTime};

/// Each renewal is a write of the cluster state.
const RENEWAL_INTERVAL_MIN: Duration = Duration::from_secs(1);
/// A node with a shorter lease still takes a shorter pause for no more than that.
const GAP_MIN: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(super) struct Confirmation {
    pub note: DiskNote,
    question: u64,
    /// The fence of the disk when the question was chosen.
    fence: u64,
    /// The members that have answered it.
    answered: BTreeSet<NodeId>,
    has_confirmed_answer: bool,
    is_safe: bool,
    is_confirmed: bool,
    last_input_at: WallTime,
    /// The longest time between two inputs after which the disk is still safe.
    gap_max_us: u64,
    /// The last question of each peer that has one.
    peers_questions: BTreeMap<NodeId, u64>,
    questions_heard: u64,
}

/// Leaves a quarter of the retention as a margin for clocks.
fn lease_length(config: &Config) -> Duration {
    if config.reap_after.is_none()
        || config.has_original_disk
        || config.flaw == Some(Flaw::OldCopyServesFirst)
    {
        return Duration::from_micros(u64::MAX);
    }
    config.tombstone_retention.unwrap_or_default() / 4 * 3
}

impl Confirmation {
    pub fn new(config: &Config, boot: &Boot, mut note: DiskNote, now: Now) -> Self {
        let lasts = lease_length(config);
        let has_lease = note
            .lease
            .is_some_and(|lease| lease.age(now.wall) < lease.lasts.min(lasts));
        let saved = boot.cluster.as_ref();
        let has_no_data = saved.is_some_and(|saved| !saved.is_active(config.node));
        let fence = saved.map_or(0, |saved| saved.fence);

        note.later_boots.push(LoggedBoot {
            number: boot.number,
            nonce: boot.nonce(),
            fence,
        });
        let excess = note.later_boots.len().saturating_sub(BOOTS_MAX);
        note.later_boots.drain(..excess);

        let gap_max = lasts.max(GAP_MIN + config.gossip_interval);
        Self {
            note,
            question: boot.nonce(),
            // A new disk takes its data from the members that it hears.
            fence: saved.map_or(u64::MAX, |saved| saved.fence),
            answered: BTreeSet::new(),
            has_confirmed_answer: false,
            is_safe: has_lease || has_no_data,
            is_confirmed: false,
            last_input_at: now.wall,
            gap_max_us: gap_max.as_micros() as u64,
            peers_questions: BTreeMap::new(),
            questions_heard: 0,
        }
    }

    pub fn assume_safe(&mut self) {
        self.is_safe = true;
    }

    /// Call this when the node founds a cluster.
    pub fn assume_confirmed(&mut self) {
        self.is_safe = true;
        self.has_confirmed_answer = true;
    }

    pub fn on_stale_disk(&mut self) {
        self.is_confirmed = false;
    }
}

impl Startup {
    pub fn is_confirmed(&self) -> bool {
        self.confirmation.is_confirmed
    }

    pub fn is_safe(&self) -> bool {
        self.confirmation.is_safe
    }

    /// Returns whether the node has yet to learn if its disk is too old.
    pub fn is_waiting(&self, env: &Env) -> bool {
        let has_verdict = self.stage == Stage::Stale && !self.is_only_behind(env);
        !self.is_safe() && !has_verdict && !self.is_checking_new_disk(env)
    }

    pub fn disk_note(&self) -> &DiskNote {
        &self.confirmation.note
    }

    pub fn disk_confirmed_by(&self, env: &Env) -> ConfirmedBy {
        if !self.is_serving() || !self.is_trusted_or_has_majority(env) {
            ConfirmedBy::Minority
        } else if self.is_confirmed() {
            ConfirmedBy::All
        } else {
            ConfirmedBy::Majority
        }
    }

    /// Returns this node's part of a gossip message to `peer`.
    pub fn disk_check(&self, env: &Env, peer: NodeId) -> DiskCheck {
        let own = &self.confirmation;
        DiskCheck {
            question: (!own.is_confirmed).then_some(own.question),
            answer: own.peers_questions.get(&peer).copied(),
            is_waiting: self.is_waiting(env),
            is_confirmed: own.is_confirmed,
        }
    }

    pub fn note_question(&mut self, from: NodeId, check: Option<DiskCheck>) {
        let own = &mut self.confirmation;
        let Some(question) = check.and_then(|check| check.question) else {
            own.peers_questions.remove(&from);
            return;
        };
        if own.peers_questions.insert(from, question) != Some(question) {
            own.questions_heard += 1;
        }
    }

    pub fn questions_heard(&self) -> u64 {
        self.confirmation.questions_heard
    }

    /// Records the cluster state `theirs` of `from`, and whether that peer `is_serving`.
    pub fn note_judgement(
        &mut self,
        from: NodeId,
        theirs: &Cluster,
        is_serving: bool,
        check: Option<DiskCheck>,
    ) {
        let own = &mut self.confirmation;
        // A node of 0.2.0 repeats no question, and never waits.
        let check = check.unwrap_or(DiskCheck {
            answer: Some(own.question),
            is_confirmed: true,
            ..DiskCheck::default()
        });
        if own.is_confirmed || check.answer != Some(own.question) {
            return;
        }

        own.answered.insert(from);
        if is_serving && !check.is_waiting && theirs.is_active(from) {
            // Its disk is safe, so its fence is above that of every reaping.
            own.is_safe |= theirs.fence <= own.fence;
            own.has_confirmed_answer |= check.is_confirmed;
        }
    }

    /// Returns the nodes that may know of a reaping, and have not answered. The configuration can name some that have
    /// joined since the disk was copied.
    pub(super) fn unanswered<'a>(&'a self, env: &'a Env) -> impl Iterator<Item = NodeId> {
        let latest = self.latest_cluster(env);
        let named = env.config.founders.iter().copied();
        latest
            .active()
            .chain(named.filter(|node| !latest.members.contains_key(node)))
            .filter(|node| *node != env.config.node && !self.confirmation.answered.contains(node))
    }

    /// Draws the conclusions from the answers so far, and renews the lease if that is due. Returns the boots that the
    /// members have just confirmed.
    pub fn judge_disk(&mut self, env: &Env, now: Now) -> Vec<LoggedBoot> {
        let mut confirmed = Vec::new();
        if !self.is_confirmed() {
            let has_all_answers = self.unanswered(env).next().is_none();
            // The members that the disk lists may all be as old, and later ones need time to call.
            if has_all_answers && (self.has_served || self.has_listened(env, now.monotonic)) {
                self.confirmation.assume_confirmed();
            }

            let own = &mut self.confirmation;
            if own.is_safe && (own.has_confirmed_answer || has_all_answers) && self.stage != Stage::Stale {
                own.is_confirmed = true;
                own.note.confirmed_boot = env.boot.number;
                confirmed = core::mem::take(&mut own.note.later_boots);
            }
        }

        if self.is_confirmed() {
            renew(
                &mut self.confirmation.note.lease,
                lease_length(&env.config),
                now.wall,
            );
        }
        confirmed
    }

    /// Returns `true` if the wall clock has passed a whole lease since the last input. The machine may have been
    /// resumed from a snapshot of its memory, so the node asks the members again.
    pub fn detect_gap(&mut self, now: WallTime) -> bool {
        let own = &mut self.confirmation;
        let last = core::mem::replace(&mut own.last_input_at, now);
        now.0.saturating_sub(last.0) > own.gap_max_us
    }

    /// Forgets all answers after a [gap](Self::detect_gap).
    pub fn recheck(&mut self, env: &Env, now: Instant, question: u64) {
        let own = &mut self.confirmation;
        if own.is_safe {
            own.fence = env.cluster.fence;
        }
        own.question = question;
        own.answered.clear();
        own.has_confirmed_answer = false;
        own.is_safe = !env.cluster.is_active(env.config.node);
        own.is_confirmed = false;

        if self.is_serving() {
            self.stage = Stage::Rechecking;
            self.survey.started_at = now;
        }
    }
}

fn renew(lease: &mut Option<Lease>, lasts: Duration, now: WallTime) {
    let interval = (lasts / 8).max(RENEWAL_INTERVAL_MIN);
    if !lease.is_some_and(|lease| lease.lasts == lasts && lease.age(now) < interval) {
        *lease = (!lasts.is_zero()).then_some(Lease {
            confirmed_at: now,
            lasts,
        });
    }
}
