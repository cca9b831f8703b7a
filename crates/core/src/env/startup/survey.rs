//! Collects the peers' answers, and condenses them into [`Evidence`].

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::boot_log::{Fork, find_fork};
use super::verdict::{Answers, Disk, Evidence, OtherMembers, Verdict};
use super::{LocalData, Stage, Startup, last_known_boot};
use crate::env::cx::Env;
use crate::io::message::DiskCheck;
use crate::model::flaw::Flaw;
use crate::model::id::NodeId;
use crate::model::membership::boots::BootLog;
use crate::model::membership::{BootConflict, Cluster, Feature};
use crate::model::ring::Phase;
use crate::model::time::Instant;

/// The maximum number of peers that a node asks after a start.
pub(crate) const PEERS_ASKED_MAX: usize = 8;
/// How many gossip intervals an answer or a rejection stays valid. Peers keep repeating them.
const ANSWER_VALID_INTERVALS: u32 = 5;
/// How many gossip intervals a node with a damaged store waits for the others to have all data, if the cluster has
/// never reaped.
const DAMAGED_STORE_WAIT_INTERVALS: u32 = 60;
/// A peer that is not serving this many gossip intervals after [`Config::start_wait`](crate::Config) has a
/// stale disk too.
const PEER_START_INTERVALS: u32 = 2;
/// How many gossip intervals a node waits before it keeps suspect data, so that peers in the same situation
/// reach the same verdict.
const KEEP_DELAY_INTERVALS: u32 = 2;

#[derive(Debug)]
pub(super) struct Survey {
    pub started_at: Instant,
    answers: BTreeMap<NodeId, PeerAnswer>,
    /// The peers whose cluster state gives no reason to doubt this disk.
    compared_with: BTreeSet<NodeId>,
}

/// What a node learns in [`Stage::Stale`].
#[derive(Debug, Default)]
pub(super) struct StaleDisk {
    /// The boot of this store that peers know instead of this one.
    pub seen_boot: u64,
    /// Whether another process has taken over this node's identity.
    pub is_displaced: bool,
    /// Whether the node was serving when it found out.
    pub was_serving: bool,
    /// Whether an operator has told the node to go on without the absent members, although deleted keys may return.
    pub is_forced: bool,
    /// When the other members turned out to need this disk.
    pub needed_since: Option<Instant>,
    /// The fence of each peer that has sent its cluster state.
    pub peers_fences: BTreeMap<NodeId, u64>,
    /// The highest fence that all members have saved, according to the peers alone.
    peers_saved_fence: u64,
    /// The peers' cluster states, merged with this node's.
    merged: Option<Arc<Cluster>>,
    /// The boots of this store, according to peers that know different members than this node.
    original_boots: Option<BootLog>,
}

#[derive(Clone, Copy, Debug)]
struct PeerAnswer {
    at: Instant,
    data: PeerData,
    boot: Option<u64>,
    /// Since when this boot of the peer has continuously given the same answer.
    since: Instant,
}

/// What a peer reports about its own data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PeerData {
    /// It is serving, and has all the data that it should.
    Complete,
    /// It is serving, but has lost or quarantined data and is fetching it from other homes.
    Recovering,
    /// It is not serving yet, and may have to quarantine its data.
    Undecided,
    /// It waits for an absent member, and has no reason to think that it lacks data.
    Waiting,
}

impl PeerData {
    pub fn is_serving(self) -> bool {
        matches!(self, Self::Complete | Self::Recovering)
    }

    pub fn reported(is_serving: bool, is_complete: bool, check: Option<DiskCheck>) -> Self {
        match (is_serving, is_complete) {
            (false, _) if check.is_some_and(|check| check.is_waiting) => Self::Waiting,
            (false, _) => Self::Undecided,
            (true, false) => Self::Recovering,
            (true, true) => Self::Complete,
        }
    }
}

impl PeerAnswer {
    /// Returns whether the peer is recovering, or has been undecided for so long that its disk is stale too.
    fn lacks_data(&self, env: &Env) -> bool {
        let start_time = env.config.start_wait + env.config.gossip_interval * PEER_START_INTERVALS;
        match self.data {
            PeerData::Complete | PeerData::Waiting => false,
            PeerData::Recovering => true,
            PeerData::Undecided => self.at.since(self.since) >= start_time,
        }
    }
}

impl Survey {
    pub fn new(now: Instant) -> Self {
        Self {
            started_at: now,
            answers: BTreeMap::new(),
            compared_with: BTreeSet::new(),
        }
    }

    fn valid_answer(&self, env: &Env, now: Instant, node: NodeId) -> Option<&PeerAnswer> {
        let valid_for = env.config.gossip_interval * ANSWER_VALID_INTERVALS;
        self.answers
            .get(&node)
            .filter(|answer| now.since(answer.at) < valid_for)
    }
}

impl Startup {
    /// Returns the verdict in [`Stage::Checking`] and [`Stage::Rechecking`]. `trigger` is what the peer that has
    /// just answered says about its data.
    pub fn verdict_after_start(&self, env: &Env, now: Instant, trigger: Option<PeerData>) -> Verdict {
        if !matches!(self.stage, Stage::Checking | Stage::Rechecking) {
            return Verdict::Wait;
        }

        let has_heard_enough = if self.stage == Stage::Rechecking {
            self.is_safe()
        } else if env.boot.cluster.is_some() {
            self.is_safe() && self.has_compared_enough(env, now)
        } else {
            // The ring may have changed since the cluster was bootstrapped, and any serving peer knows the
            // current one.
            let has_state = trigger.is_some_and(PeerData::is_serving) || self.may_bootstrap(env, now);
            has_state && !self.awaits_current_state(env, now)
        };

        let answers = self.answers(env, now, has_heard_enough);
        Evidence {
            disk: Disk::Current,
            answers,
            members: OtherMembers::Undecided,
            may_revive_keys: false,
        }
        .verdict()
    }

    /// Returns whether a member without a saved cluster state may only have received an outdated one.
    ///
    /// A message that was sent to its previous process can arrive late, and know neither that process nor the
    /// current ring. A state that lists this boot cannot be older than the boot.
    fn awaits_current_state(&self, env: &Env, now: Instant) -> bool {
        let me = env.config.node;
        let has_peers = env.cluster.members.keys().any(|node| *node != me);
        // Only a member can hold up a ring change until this boot has caught up with it.
        let is_known = self.known_by.iter().any(|peer| env.cluster.is_active(*peer));
        env.cluster.is_active(me) && has_peers && !is_known && !self.is_time_up(env, now)
    }

    /// Returns the verdict in [`Stage::Stale`].
    pub fn verdict_on_stale_disk(&self, env: &Env, now: Instant) -> Verdict {
        if self.stage != Stage::Stale {
            return Verdict::Wait;
        }
        self.evidence_on_stale_disk(env, now).verdict()
    }

    pub(super) fn evidence_on_stale_disk(&self, env: &Env, now: Instant) -> Evidence {
        let fences = &self.stale.peers_fences;
        let mut others = self
            .latest_cluster(env)
            .active()
            .filter(|node| *node != env.config.node);
        let has_heard_enough = others.all(|node| fences.contains_key(&node))
            || (self.is_time_up(env, now) && !fences.is_empty());

        let disk = if self.is_only_behind(env) {
            Disk::Behind
        } else {
            Disk::Unsafe
        };
        // Damage is a single fault, which must not need an operator.
        let is_damaged = matches!(self.data, LocalData::Damaged { .. });
        Evidence {
            disk,
            answers: self.answers(env, now, has_heard_enough && self.is_safe()),
            members: self.other_members(env, now),
            may_revive_keys: self.stale.is_forced || is_damaged || !self.may_hold_reaped_values(env),
        }
    }

    /// Asserts the preconditions of `verdict` directly on the peers' answers. Call this before acting on it.
    pub fn assert_justified(&self, env: &Env, now: Instant, verdict: Verdict) {
        let is_stale = self.stage == Stage::Stale;
        assert_eq!(
            is_stale,
            verdict != Verdict::Serve,
            "{verdict:?} in the wrong stage"
        );

        match verdict {
            Verdict::Serve => self.assert_may_serve(env, now),
            Verdict::Keep => self.assert_may_keep(env),
            Verdict::Quarantine => self.assert_may_quarantine(env, now),
            Verdict::KeepDespiteRisk | Verdict::Wait => {}
        }
    }

    fn assert_may_serve(&self, env: &Env, now: Instant) {
        let me = env.config.node;
        let latest = self.latest_cluster(env);
        assert!(
            self.rejecting_peer(env, now).is_none(),
            "a node serves beside its own copy"
        );
        if self.stage == Stage::Rechecking {
            return;
        }

        assert!(
            !self.keeps_stale_data() || latest.is_lost(me),
            "a stale disk passes as complete"
        );
        if env.boot.cluster.is_some() && !self.is_time_up(env, now) {
            let compared = &self.survey.compared_with;
            assert!(
                compared.len() >= PEERS_ASKED_MAX
                    || latest
                        .active()
                        .all(|node| node == me || compared.contains(&node) || env.is_unavailable(node)),
                "a node serves before it has heard the reachable members"
            );
        }
    }

    fn assert_may_keep(&self, env: &Env) {
        let latest = self.latest_cluster(env);
        let fence = env.boot.cluster.as_ref().map_or(0, |saved| saved.fence);
        assert!(
            !latest.has_reaped_since(fence),
            "a disk from before a reaping counts as safe"
        );
        assert_eq!(self.data, LocalData::NoConclusion, "suspect data counts as safe");
        assert!(
            !self.stale.peers_fences.is_empty() || latest.active().all(|node| node == env.config.node),
            "a stale disk counts as safe without any member's state"
        );
    }

    fn assert_may_quarantine(&self, env: &Env, now: Instant) {
        let is_replaced = self.replacement(env, now).is_some();
        assert!(
            self.stale.needed_since.is_none() || is_replaced,
            "a node quarantines data that others need"
        );
        assert!(
            !self.stale.peers_fences.is_empty(),
            "a quarantine without any peer's state"
        );

        let latest = self.latest_cluster(env);
        for node in latest.active().filter(|node| *node != env.config.node) {
            let data = self.survey.valid_answer(env, now, node).map(|answer| answer.data);
            if is_replaced && self.is_lacking(env, now, node) {
                continue;
            }
            assert_eq!(
                data,
                Some(PeerData::Complete),
                "a quarantine while {node} may lack data"
            );
            assert!(
                self.stale.peers_fences.contains_key(&node),
                "a quarantine while {node} may be stale"
            );
        }
    }

    fn answers(&self, env: &Env, now: Instant, has_heard_enough: bool) -> Answers {
        if self.rejecting_peer(env, now).is_some() {
            Answers::Rejected
        } else if has_heard_enough {
            Answers::Enough
        } else {
            Answers::TooFew
        }
    }

    fn other_members(&self, env: &Env, now: Instant) -> OtherMembers {
        let has_waited =
            |since: Instant, intervals: u32| now.since(since) >= env.config.gossip_interval * intervals;
        let have_all_data = self.have_others_all_data(env, now);
        let is_needed = self
            .stale
            .needed_since
            .is_some_and(|since| has_waited(since, KEEP_DELAY_INTERVALS));

        // Once they have all data, only the rescue remains, which takes as long as the store is large.
        let has_given_up = match self.data {
            LocalData::Damaged { since } if !self.latest_cluster(env).has_reaped_since(0) => {
                !have_all_data && has_waited(since, DAMAGED_STORE_WAIT_INTERVALS)
            }
            _ => false,
        };

        if has_given_up {
            OtherMembers::NeedThisDisk
        } else if is_needed {
            self.others_while_some_lack_data(env, now)
        } else if have_all_data && self.stale.needed_since.is_none() {
            let has_unreplaced_keys = self.has_single_homes(env) && self.replacement(env, now).is_none();
            if has_unreplaced_keys {
                OtherMembers::CanReplacePart
            } else {
                OtherMembers::HaveAllData
            }
        } else {
            OtherMembers::Undecided
        }
    }

    /// Records what `from` says about its data, unless this node is already serving.
    pub fn note_answer(&mut self, env: &Env, now: Instant, from: NodeId, data: PeerData, boot: Option<u64>) {
        if self.is_serving() {
            return;
        }

        let mut answer = PeerAnswer {
            at: now,
            data,
            boot,
            since: now,
        };
        if let Some(last) = self.survey.answers.get(&from) {
            // An answer that merely repeats the last one keeps its `since`.
            let is_same_boot = boot.is_none() || boot == last.boot;
            let is_recent = now.since(last.at) <= env.config.gossip_interval;
            if last.data == data && is_same_boot && is_recent {
                answer = PeerAnswer { at: now, ..*last };
            }
        }
        self.survey.answers.insert(from, answer);
    }

    /// Records a peer's cluster state in [`Stage::Stale`].
    pub fn note_state(&mut self, env: &Env, from: NodeId, theirs: &Cluster) {
        let stale = &mut self.stale;
        if env.config.flaw != Some(Flaw::OldCopyWaitsForFormerMembers) {
            let merged = stale.merged.get_or_insert_with(|| Arc::clone(&env.cluster));
            Arc::make_mut(merged).merge(theirs);
        }

        let fence = stale.peers_fences.entry(from).or_default();
        *fence = theirs.fence.max(*fence);
        stale.peers_saved_fence = stale.peers_saved_fence.max(theirs.fence_saved_by_all());

        if knows_other_members(env, theirs) {
            stale
                .original_boots
                .get_or_insert_default()
                .merge(&theirs.boot_log(env.boot.store));
        }
    }

    /// Records that the cluster state of `from` gives no new reason to doubt this disk.
    pub fn note_compared(&mut self, env: &Env, from: NodeId, theirs: &Cluster) {
        if self.stage == Stage::Stale {
            self.note_state(env, from, theirs);
            return;
        }

        self.survey.compared_with.insert(from);
        if last_known_boot(env, theirs).is_some_and(|known| known.includes(&self.boot)) {
            self.known_by.insert(from);
            self.is_known_to_majority = self.is_known_to_majority || self.has_majority(env);
        }
    }

    /// Records that `from` is connected to another process with this node's name. Returns `true` if this one
    /// must give way: it is serving, but the other certainly runs and has the lower boot ID.
    pub fn note_rejection(&mut self, env: &Env, now: Instant, from: NodeId, conflict: BootConflict) -> bool {
        self.rejected_by = Some((from, now));
        let is_displaced = self.is_serving() && conflict.is_proven && conflict.by.nonce < env.boot.nonce();
        self.stale.is_displaced |= is_displaced;
        is_displaced
    }

    /// Records whether the other members need this disk. Call this after each answer.
    pub fn note_if_data_is_needed(&mut self, env: &Env, now: Instant) {
        if self.stage != Stage::Stale {
            return;
        }

        if !self.is_only_behind(env) && self.is_data_needed(env, now) {
            self.stale.needed_since.get_or_insert(now);
        } else if self.have_others_all_data(env, now) {
            // A member that falls silent may still need the disk, but not one that has recovered without it.
            self.stale.needed_since = None;
        }
    }

    /// Returns whether this node may show its data to `peer`, and adopt its fence. A node that started while
    /// members were silent may be stale without knowing it, so it first compares states with each that turns
    /// up.
    ///
    /// Stale disks confirm each other, so a majority spares the comparison only in a large cluster. Even there, it
    /// does not extend to a peer whose join this node has missed: the cluster may have grown since the disks of that
    /// majority were copied.
    pub fn is_compared_with(&self, env: &Env, peer: NodeId) -> bool {
        // A new disk may have fetched its data from a stale one.
        let is_new_and_current = env.boot.cluster.is_none() && (self.is_confirmed() || !self.replaces_disk);
        is_new_and_current || self.has_compared(env, peer)
    }

    fn has_compared(&self, env: &Env, peer: NodeId) -> bool {
        let compared = &self.survey.compared_with;
        let is_outvoted =
            self.is_known_to_majority && compared.len() >= PEERS_ASKED_MAX && env.cluster.has_joined(peer);
        is_outvoted || compared.contains(&peer) || self.kept_after_hearing.contains(&peer)
    }

    /// Returns whether the disk is new, or a majority has accepted it.
    pub fn trusts_disk(&self, env: &Env) -> bool {
        self.is_known_to_majority || env.boot.cluster.is_none()
    }

    /// Returns whether the disk is new, or a majority of the earlier or of the current members has accepted it.
    pub(super) fn is_trusted_or_has_majority(&self, env: &Env) -> bool {
        self.trusts_disk(env) || self.has_majority(env)
    }

    /// Returns the fence to save, if `saved` is the last one that this boot has saved.
    ///
    /// A low fence is what gives a stale disk away. A higher one may have come with a late message, which knows
    /// nothing of the reaping that followed. So it stays off the disk until a majority has accepted that.
    pub fn fence_to_save(&self, env: &Env, saved: u64) -> u64 {
        let is_settled = self.is_trusted_or_has_majority(env) || self.data == LocalData::KeptDespiteRisk;
        match &env.boot.cluster {
            Some(at_start) if !is_settled => saved.max(at_start.fence),
            _ => env.cluster.fence,
        }
    }

    /// Returns whether a majority of the current members knows this boot.
    pub fn has_majority(&self, env: &Env) -> bool {
        let me = env.config.node;
        let cluster = &env.cluster;
        let others = cluster.members.roster().active.len() - usize::from(cluster.is_active(me));

        // This node counts too, both among those that know the boot and in the total.
        let is_majority = |peers: usize| 2 * (peers + 1) > others + 1;
        let active = self
            .known_by
            .iter()
            .filter(|node| **node != me && cluster.is_active(**node));
        // The first test only avoids the cost of counting.
        is_majority(self.known_by.len()) && is_majority(active.count())
    }

    /// Returns the cluster state that lists the current members. A stale disk may list former ones, and lack
    /// new ones.
    pub fn latest_cluster<'a>(&'a self, env: &'a Env) -> &'a Arc<Cluster> {
        self.stale.merged.as_ref().unwrap_or(&env.cluster)
    }

    pub fn is_time_up(&self, env: &Env, now: Instant) -> bool {
        now.since(self.survey.started_at) >= env.config.start_wait
    }

    /// Returns where this disk diverged from its original, if the members have changed since.
    pub(super) fn fork(&self, env: &Env) -> Option<Fork> {
        if self.kept_fork.is_some() {
            return self.kept_fork;
        }
        find_fork(env, self.latest_cluster(env), self.stale.original_boots.as_ref()?)
    }

    /// Returns the other members that have recently reported that they are serving.
    pub(super) fn serving_members(&self, env: &Env, now: Instant) -> Vec<NodeId> {
        let is_serving = |answer: &PeerAnswer| answer.data.is_serving();
        let members = self.latest_cluster(env).active();
        members
            .filter(|node| self.survey.valid_answer(env, now, *node).is_some_and(is_serving))
            .collect()
    }

    /// Returns a member that has recently reported that it waits for others.
    pub(super) fn waiting_member(&self, env: &Env, now: Instant) -> Option<NodeId> {
        let is_waiting = |answer: &PeerAnswer| answer.data == PeerData::Waiting;
        let mut members = self.latest_cluster(env).active();
        members.find(|node| self.survey.valid_answer(env, now, *node).is_some_and(is_waiting))
    }

    /// Returns a peer that is connected to another process with this node's name.
    pub(super) fn rejecting_peer(&self, env: &Env, now: Instant) -> Option<NodeId> {
        let (peer, at) = self.rejected_by?;
        let is_valid = now.since(at) < env.config.gossip_interval * ANSWER_VALID_INTERVALS;
        is_valid.then_some(peer)
    }

    /// Returns whether all reachable members, or [`PEERS_ASKED_MAX`] of them, have reported what they
    /// remember of this store, or the time to wait for them is up.
    fn has_compared_enough(&self, env: &Env, now: Instant) -> bool {
        let is_awaited = |node: &NodeId| *node != env.config.node && !env.is_unavailable(*node);
        let needed = env
            .cluster
            .active()
            .filter(is_awaited)
            .take(PEERS_ASKED_MAX)
            .count();

        let compared = self
            .survey
            .answers
            .keys()
            .filter(|node| self.survey.compared_with.contains(node));
        let answered = compared
            .filter(|node| env.cluster.is_active(**node) && is_awaited(node))
            .count();
        answered >= needed || self.is_time_up(env, now)
    }

    /// Returns whether, as far as the peers have reported, the cluster still has the tombstone of every
    /// deleted value on this disk.
    pub(super) fn is_only_behind(&self, env: &Env) -> bool {
        let has_planted_bug = matches!(
            env.config.flaw,
            Some(
                Flaw::OldCopiesWaitForEachOther
                    | Flaw::OldCopyWaitsForFormerMembers
                    | Flaw::OldCopyDropsNewWrites
            )
        );
        let is_trusted = self.data == LocalData::NoConclusion && !self.stale.is_displaced && !has_planted_bug;
        let is_member = env.boot.cluster.is_some() && !self.latest_cluster(env).is_gone(env.config.node);
        is_trusted && is_member && !self.may_hold_reaped_values(env)
    }

    fn may_hold_reaped_values(&self, env: &Env) -> bool {
        let saved = env.boot.cluster.as_ref().unwrap_or(&env.cluster);
        let latest = self.latest_cluster(env);

        // A copy that has served without the current members may have raised its fence on its own.
        let fence = self
            .fork(env)
            .and_then(|fork| fork.fence)
            .map_or(saved.fence, |forked| forked.min(saved.fence));
        // Earlier releases do not record when they reap, but they do raise the fence.
        let are_reapings_known = saved.has_feature(Feature::RetainedTombstones) || latest.fence <= fence;
        !are_reapings_known || latest.has_reaped_since(fence)
    }

    /// Returns whether this disk may have the last copy of an acknowledged write: N is 1, or another member
    /// lacks data too. That includes members that are stale themselves, and removed homes whose replacement
    /// waits for this node.
    fn is_data_needed(&self, env: &Env, now: Instant) -> bool {
        let latest = self.latest_cluster(env);
        let has_planted_bug = matches!(
            env.config.flaw,
            Some(Flaw::OldCopiesWaitForEachOther | Flaw::DamageCostsEverything)
        );
        let knows_members = !self.stale.peers_fences.is_empty();
        if has_planted_bug || !knows_members || !self.can_serve_again(env, now) {
            return false;
        }

        latest.homes_per_get() == 1
            || has_removed_home(latest)
            || latest.active().any(|node| self.is_lacking(env, now, node))
    }

    pub(super) fn can_serve_again(&self, env: &Env, now: Instant) -> bool {
        !self.latest_cluster(env).is_gone(env.config.node) && self.rejecting_peer(env, now).is_none()
    }

    /// Returns whether `node` has recently reported that it is recovering, or seems to have a stale disk too.
    /// After a forced start, so does any that is silent.
    pub(super) fn is_lacking(&self, env: &Env, now: Instant, node: NodeId) -> bool {
        let answer = self.survey.valid_answer(env, now, node);
        answer.map_or(self.stale.is_forced && node != env.config.node, |answer| {
            answer.lacks_data(env)
        })
    }

    fn have_others_all_data(&self, env: &Env, now: Instant) -> bool {
        // The disk may list no other member, but some peer has shown that it is stale. Only a peer's state
        // says who the members are now.
        !self.stale.peers_fences.is_empty() && self.members_awaited(env, now).is_empty()
    }

    /// Returns the other members that have yet to report that they have all their data. A member whose fence
    /// is too low is stale without knowing it yet.
    pub(super) fn members_awaited(&self, env: &Env, now: Instant) -> Vec<NodeId> {
        let latest = self.latest_cluster(env);
        // The members never adopt the fence of a former member.
        let fence_min = if latest.is_gone(env.config.node) {
            self.stale.peers_saved_fence
        } else {
            latest.fence_saved_by_all()
        };

        latest
            .active()
            .filter(|node| *node != env.config.node && !self.is_complete(env, now, *node, fence_min))
            .collect()
    }

    /// Returns whether `node` has recently reported that it has all its data, and has sent a cluster state
    /// with a fence of at least `fence_min`.
    pub(super) fn is_complete(&self, env: &Env, now: Instant, node: NodeId, fence_min: u64) -> bool {
        let answer = self.survey.valid_answer(env, now, node);
        answer.is_some_and(|answer| answer.data == PeerData::Complete)
            && self.stale.peers_fences.get(&node) >= Some(&fence_min)
    }
}

/// Returns whether `theirs` knows of a join or a departure that this node does not.
fn knows_other_members(env: &Env, theirs: &Cluster) -> bool {
    let own = &env.cluster;
    own.active().any(|node| theirs.is_gone(node))
        || theirs
            .active()
            .any(|node| !own.is_active(node) && !own.is_gone(node))
}

/// Returns whether a home is gone whose partitions have not been copied to other members yet.
fn has_removed_home(cluster: &Cluster) -> bool {
    let is_copying =
        |node| cluster.ring.phase() == Some(Phase::Copying) && cluster.ring.homes().contains(node);
    cluster
        .members
        .keys()
        .any(|node| cluster.awaits_replacement(*node) || (cluster.is_gone(*node) && is_copying(node)))
}
