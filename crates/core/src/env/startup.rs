//! Decides whether a node can trust its disk after a start.
//!
//! Disks get lost, damaged, cloned and restored from snapshots. A node on such a disk has forgotten writes
//! that it acknowledged, so it must not count towards quorums. It may also have values whose tombstones the
//! cluster has since reaped, which it must not bring back.
//!
//! So a node starts in [`Stage::Checking`], and asks its peers what they remember of it. With a recent disk it waits
//! for them only briefly, and with an older one until they have [confirmed](confirmation) it. If [`detection`] finds
//! that the disk is behind, then or later, the node moves to [`Stage::Stale`]. In both stages, the peers' answers are
//! condensed into [`Evidence`](verdict::Evidence), from which a pure function derives the [`Verdict`]. Its table
//! lists all cases.
//!
//! ```text
//!              Serve               the clock leaps
//!  Checking ---------> Serving <-------------------> Rechecking
//!    |   ^                |                              |
//!    |   | Keep...        | the disk turns out to be stale
//!    v   |                |                              |
//!    Stale <--------------+------------------------------+
//!      |
//!      | Quarantine, after a rescue
//!      v
//!   Stopped
//! ```
//!
//! [`Startup`] owns all of this state, and has no side effects. Gossip passes it the peers' answers, and
//! carries out its verdicts in `machines/gossip/startup_actions.rs`.

mod boot_log;
mod confirmation;
mod detection;
mod founding;
pub(crate) mod replacement;
pub(crate) mod rescue_order;
mod survey;
mod verdict;

use alloc::collections::BTreeSet;
use alloc::sync::Arc;

use self::boot_log::Fork;
use self::confirmation::Confirmation;
pub(crate) use self::survey::{PEERS_ASKED_MAX, PeerData};
use self::survey::{StaleDisk, Survey};
pub(crate) use self::verdict::Verdict;
use crate::env::cx::Env;
use crate::io::config::{Boot, Config};
use crate::io::message::ReplicaError;
use crate::model::flaw::Flaw;
use crate::model::id::NodeId;
use crate::model::membership::boots::DiskNote;
use crate::model::membership::{Cluster, LastBoot, NotReadyReason, StoreMark};
use crate::model::time::{Instant, Now};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// Waiting to hear from enough peers.
    Checking,
    /// Serving, as far as the node's status as a member allows.
    Serving,
    /// The wall clock has leapt, as on a machine that was resumed from a snapshot. Waiting for the members again.
    Rechecking,
    /// The disk is behind, or another process has taken over. Waiting to learn what to do with the data.
    Stale,
    /// The driver has been asked to quarantine the disk. The node ignores all inputs.
    Stopped,
}

/// What the node has concluded about the data on its disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LocalData {
    NoConclusion,
    /// The store is damaged, and cannot tell which of its records were deleted.
    Damaged {
        since: Instant,
    },
    /// See [`Verdict::Keep`]. The node can still learn that tombstones were reaped.
    Kept,
    /// See [`Verdict::KeepDespiteRisk`].
    KeptDespiteRisk,
}

#[derive(Debug)]
pub(crate) struct Startup {
    stage: Stage,
    data: LocalData,
    /// The peers' answers in the current stage.
    survey: Survey,
    /// Empty except in [`Stage::Stale`] and [`Stage::Stopped`].
    stale: StaleDisk,
    /// The last peer that rejected this process because it is connected to another with the same name, and
    /// when.
    rejected_by: Option<(NodeId, Instant)>,
    /// Where a disk that was kept had diverged from its original. The merged cluster state no longer shows
    /// that.
    kept_fork: Option<Fork>,
    /// The peers whose cluster states have shown that a stale disk is safe to keep.
    kept_after_hearing: BTreeSet<NodeId>,
    confirmation: Confirmation,
    has_served: bool,
    /// Whether this boot has acknowledged a write that no other node had yet.
    has_lone_writes: bool,
    has_saved_state: bool,
    /// Whether the node began to serve on a new disk, and had lost another.
    replaces_disk: bool,

    /// This boot, as the other members know it.
    boot: LastBoot,
    /// The members that have shown that they know this boot.
    known_by: BTreeSet<NodeId>,
    /// Whether a majority knows it, so that this disk counts as the latest.
    is_known_to_majority: bool,
    /// How much the store contained at the start, and does now. `None` until the driver has reported it.
    mark_at_start: Option<StoreMark>,
    own_mark: Option<StoreMark>,
    /// The highest fence under which this boot has agreed to reap tombstones.
    agreed_fence: u64,
    /// Whether the store has reported damage. Peers must learn that together with its new ID.
    is_store_damaged: bool,
    /// Whether this boot has seen a ring without this node, so that the cluster's ID may have been settled
    /// without it.
    has_waited_to_join: bool,
    /// When the node started, or was last contacted by a node that treats it as a member.
    quiet_since: Instant,
}

impl Startup {
    /// Creates the state machine, and removes its entries from the saved cluster state in `boot`.
    pub fn new(config: &Config, boot: &mut Boot, now: Now) -> Self {
        // Without a saved state, the store counts as one that has lost data, and the node recovers from its
        // peers.
        if boot.cluster.as_ref().is_some_and(|saved| saved.is_only_assumed()) {
            boot.cluster = None;
        }
        let note = match &mut boot.cluster {
            Some(saved) => Cluster::take_disk_note(saved, config.node, boot.number),
            None => DiskNote {
                confirmed_boot: boot.number.saturating_sub(1),
                ..DiskNote::default()
            },
        };

        let number = if config.flaw == Some(Flaw::IncarnationFromClock) {
            now.wall.0
        } else {
            number_among_members(config.node, boot)
        };

        Self {
            stage: Stage::Checking,
            data: LocalData::NoConclusion,
            survey: Survey::new(now.monotonic),
            stale: StaleDisk::default(),
            rejected_by: None,
            kept_fork: None,
            kept_after_hearing: BTreeSet::new(),
            confirmation: Confirmation::new(config, boot, note, now),
            has_served: false,
            has_lone_writes: false,
            has_saved_state: boot.cluster.is_some(),
            replaces_disk: false,
            boot: LastBoot::new(number, boot.nonce()),
            known_by: BTreeSet::new(),
            is_known_to_majority: false,
            mark_at_start: None,
            own_mark: None,
            agreed_fence: 0,
            is_store_damaged: false,
            has_waited_to_join: false,
            quiet_since: now.monotonic,
        }
    }

    pub fn stage(&self) -> Stage {
        self.stage
    }

    pub fn is_serving(&self) -> bool {
        self.stage == Stage::Serving
    }

    pub fn has_stopped(&self) -> bool {
        self.stage == Stage::Stopped
    }

    /// Returns whether the node has started without a cluster state, and has only assumptions about the
    /// cluster so far.
    pub fn is_checking_new_disk(&self, env: &Env) -> bool {
        self.stage == Stage::Checking && env.boot.cluster.is_none()
    }

    /// Returns whether the node continues with a stale disk.
    pub fn keeps_stale_data(&self) -> bool {
        matches!(self.data, LocalData::Kept | LocalData::KeptDespiteRisk)
    }

    pub fn is_store_damaged(&self) -> bool {
        self.is_store_damaged
    }

    pub fn boot(&self) -> &LastBoot {
        &self.boot
    }

    pub fn own_mark(&self) -> Option<StoreMark> {
        self.own_mark
    }

    pub fn not_ready_reason(&self, env: &Env, now: Instant) -> Option<NotReadyReason> {
        if self.is_serving() {
            return None;
        }
        let is_stale = matches!(self.stage, Stage::Stale | Stage::Stopped);
        if !is_stale && let Some(peer) = self.rejecting_peer(env, now) {
            return Some(NotReadyReason::Occupied { peer });
        }

        if self.is_waiting(env) && self.is_time_up(env, now) && self.unanswered(env).next().is_some() {
            let awaited = self.unanswered(env).collect();
            Some(NotReadyReason::Unconfirmed { awaited })
        } else if !is_stale {
            Some(NotReadyReason::Starting)
        } else if self.evidence_on_stale_disk(env, now).needs_operator() {
            Some(NotReadyReason::LastCopy)
        } else if let Some(peer) = self.waiting_member(env, now) {
            Some(NotReadyReason::AfterPeer { peer })
        } else {
            let awaited = self.members_awaited(env, now);
            Some(NotReadyReason::OldCopy { awaited })
        }
    }

    /// Returns whether clients' requests are queued, because this node expects to serve in a moment.
    pub fn is_about_to_serve(&self, env: &Env, now: Instant) -> bool {
        let is_overdue = self.is_waiting(env) && self.is_time_up(env, now);
        matches!(self.stage, Stage::Checking | Stage::Rechecking) && !is_overdue
    }

    /// Returns whether peers' requests are queued too. They do not learn of a short check, so that a wrong clock
    /// fails none of them.
    pub fn holds_requests(&self, env: &Env, now: Instant) -> bool {
        self.stage == Stage::Rechecking && !self.is_time_up(env, now)
    }

    /// Returns the reply to reads while this node cannot answer them. One that is only checking will soon
    /// serve all its data, so a recovering home must ask it again instead of continuing without it.
    pub fn reason_against_reads(&self) -> ReplicaError {
        match self.stage {
            Stage::Stale | Stage::Stopped => ReplicaError::Recovering,
            Stage::Checking | Stage::Serving | Stage::Rechecking => ReplicaError::Overloaded,
        }
    }

    /// Carries out [`Verdict::Serve`].
    pub fn start_serving(&mut self, env: &Env, now: Instant) {
        if self.is_checking_new_disk(env) {
            self.replaces_disk = env.cluster.is_lost(env.config.node);
            if !self.replaces_disk && self.may_bootstrap(env, now) {
                self.confirmation.assume_confirmed();
            }
        }
        self.stage = Stage::Serving;
        self.has_served = true;
    }

    pub fn has_served(&self) -> bool {
        self.has_served
    }

    /// Carries out an operator's order to go on, whatever may return. It has no effect unless the node says that it
    /// waits, and none on a later verdict.
    pub fn force(&mut self, env: &Env, now: Instant) {
        if self
            .not_ready_reason(env, now)
            .is_some_and(|reason| reason.can_be_forced())
        {
            self.confirmation.assume_safe();
            self.stale.is_forced = self.stage == Stage::Stale;
        }
    }

    /// Enters [`Stage::Stale`]. `seen_boot` is the boot that peers know instead of this one, or else this
    /// one.
    pub fn declare_stale(&mut self, now: Instant, seen_boot: u64) {
        self.stale.was_serving = self.is_serving();
        self.stage = Stage::Stale;
        self.stale.seen_boot = seen_boot;
        self.is_known_to_majority = false;
        self.kept_after_hearing.clear();
        self.confirmation.on_stale_disk();
        // Peers that have already answered may have become stale too.
        self.survey = Survey::new(now);
    }

    /// Carries out [`Verdict::Keep`] or [`Verdict::KeepDespiteRisk`]. The node then checks with its peers as
    /// after a start. Returns the cluster's state as they know it.
    pub fn keep_data(&mut self, env: &Env, now: Instant, verdict: Verdict) -> Arc<Cluster> {
        let latest = Arc::clone(self.latest_cluster(env));
        self.kept_fork = self.fork(env);
        if verdict == Verdict::Keep {
            self.data = LocalData::Kept;
            self.kept_after_hearing = self.stale.peers_fences.keys().copied().collect();
        } else {
            self.data = LocalData::KeptDespiteRisk;
        }

        self.stage = Stage::Checking;
        self.survey = Survey::new(now);
        self.stale = StaleDisk::default();
        latest
    }

    /// Carries out [`Verdict::Quarantine`]. Returns the boot that peers know instead of this one.
    pub fn stop(&mut self) -> u64 {
        self.stage = Stage::Stopped;
        self.stale.seen_boot
    }

    /// Records how many commits the store contains durably.
    pub fn on_commits(&mut self, boot: &Boot, commits: u64) {
        self.own_mark = Some(StoreMark {
            store: boot.store,
            boot: boot.number,
            commits,
        });
        self.mark_at_start = self.mark_at_start.or(self.own_mark);
    }

    pub fn on_store_damaged(&mut self) {
        self.is_store_damaged = true;
    }

    pub fn note_lone_write(&mut self) {
        self.has_lone_writes = true;
    }

    pub fn has_saved_state(&self) -> bool {
        self.has_saved_state
    }

    pub fn on_state_saved(&mut self) {
        self.has_saved_state = true;
    }

    /// Records that the damaged store may contain deleted values.
    pub fn distrust_data(&mut self, now: Instant) {
        self.data = LocalData::Damaged { since: now };
    }

    pub fn on_fence_agreed(&mut self, fence: u64) {
        self.agreed_fence = self.agreed_fence.max(fence);
    }
}

/// Returns the last boot of this node's current store that `cluster` knows.
fn last_known_boot<'a>(env: &Env, cluster: &'a Cluster) -> Option<&'a LastBoot> {
    cluster.members.get(&env.config.node)?.boots.get(&env.boot.store)
}

/// Returns the number by which the other members know this boot. It is higher than that of every boot that
/// the saved cluster state lists for this store, some of which may have run on a copy.
fn number_among_members(node: NodeId, boot: &Boot) -> u64 {
    let own = boot
        .cluster
        .as_ref()
        .and_then(|cluster| cluster.members.get(&node));
    let last = own
        .and_then(|member| member.boots.get(&boot.store))
        .map_or(0, |last| last.number);
    boot.number.max(last + 1)
}
