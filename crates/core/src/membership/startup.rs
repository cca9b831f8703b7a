//! Decides whether a node takes part after a start: what it must hear from its peers first, and what it does if its
//! disk is an old copy. `gossip.rs` asks the peers, passes their answers to [`StartupCheck`], and acts on its decisions.
//!
//! A node starts as [`StartupState::Waiting`]. It does not answer clients, and has no vote as a replica, because its
//! disk may be older than what it once acknowledged. It asks its peers, which remember how much its store held
//! ([`StoreMark`]), and compares its state with theirs. If nothing is missing, the node becomes [`StartupState::Ready`].
//!
//! Otherwise the node becomes [`StartupState::Yielding`], until it knows what to do with its data:
//!
//! - A copy that is younger than all reaped tombstones is merely stale. The node keeps it, and fetches the rest.
//! - An older one may hold deleted keys, and so may a damaged store that cannot tell which of its records were deleted. The node
//!   puts such data aside if all other members are whole, and hold other copies of it.
//! - If they do not, the node keeps this data too. Deleted keys may then return, but no acknowledged write is lost.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::boot_log::{BootLog, Fork, PeersOfCopy};
use super::cluster::Cluster;
use super::feature::Feature;
use super::store_copies::{NotReadyReason, StoreMark};
use crate::cx::Env;
use crate::flaw::Flaw;
use crate::id::NodeId;
use crate::ring::Phase;
use crate::time::Instant;

/// The number of peers that a node asks after its start, if the cluster has more than that.
pub(super) const PEERS_ASKED_MAX: usize = 8;
/// The number of gossip intervals for which an answer or a rejection of a peer is valid. Peers repeat them.
const ANSWER_VALID_INTERVALS: u32 = 5;
/// The number of gossip intervals for which a node with a damaged store waits until the others can do without its
/// remaining data.
const DAMAGED_STORE_WAIT_INTERVALS: u32 = 60;
/// A peer that takes no part this many gossip intervals after [`Config::start_wait`](crate::Config) waits for others.
const PEER_START_INTERVALS: u32 = 2;
/// The number of gossip intervals between the decision of a node to keep its data, and its return. In this time, the
/// peers that wait with it come to the same decision.
const KEEP_DELAY_INTERVALS: u32 = 2;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum StartupState {
    /// The node has not heard from enough peers since its start.
    #[default]
    Waiting,
    /// The disk is an old copy. The node waits until the other members can do without the data on it.
    Yielding,
    /// The node takes part, as far as its status as a member allows.
    Ready,
}

/// The answers of peers since the start of this node. They decide whether the node takes part or has to start over.
#[derive(Debug, Default)]
pub(super) struct StartupCheck {
    pub state: StartupState,
    started_at: Instant,
    /// The last answer of each peer since the node entered its current state.
    answers: BTreeMap<NodeId, PeerAnswer>,
    rejected_by: Option<(NodeId, Instant)>,
    /// The boot of this store that peers have seen instead of this one. It is valid only in [`StartupState::Yielding`].
    pub seen_boot: u64,
    pub remaining_data: RemainingData,
    /// The time at which this node has found that the other members cannot do without its data.
    needed_since: Option<Instant>,
    /// The fence of each peer that has sent its state while this node yields.
    peers_fences: BTreeMap<NodeId, u64>,
    /// This is true if another process runs as this node, and has precedence.
    pub is_displaced: bool,
    /// The states of the peers, merged with that of this node while it yields.
    merged: Option<Arc<Cluster>>,
    /// The boots of this store, according to the peers that know other members than this node does.
    original_boots: Option<BootLog>,
    /// The fork of a copy that this boot has kept. Its state no longer shows it, but the copy may still turn out to be too old.
    kept_fork: Option<Fork>,
    /// The highest fence that all members have saved, according to the peers alone.
    peers_saved_fence: u64,
    /// The peers whose state does not show that this disk is an old copy.
    pub compared_with: BTreeSet<NodeId>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum RemainingData {
    /// There is no such data, or the node does not know yet that its store was damaged.
    #[default]
    Unknown,
    /// The node puts the data aside once the others can do without it. It has waited for that `since` this time.
    Untrusted { since: Instant },
    /// The node uses the data of its damaged store or old copy.
    Used,
    /// The node uses an old copy, unless it learns that tombstones were reaped since.
    Stale,
}

#[derive(Clone, Copy, Debug)]
struct PeerAnswer {
    at: Instant,
    data: PeerData,
    /// The boot of the peer, if it has named it.
    boot: Option<u64>,
    /// The time since which this boot has given the same answer without a pause.
    since: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PeerData {
    /// The peer takes part and holds all the data that it should.
    Whole,
    /// The peer has put its data aside or lost it. It fetches the data from the other homes.
    Recovering,
    /// The peer does not take part yet. It may want to put its data aside.
    Undecided,
}

impl PeerData {
    pub fn reported(is_ready: bool, is_whole: bool) -> Self {
        match (is_ready, is_whole) {
            (false, _) => Self::Undecided,
            (true, false) => Self::Recovering,
            (true, true) => Self::Whole,
        }
    }
}

impl StartupCheck {
    pub fn new(now: Instant) -> Self {
        Self { started_at: now, ..Self::default() }
    }

    pub fn note_answer(&mut self, env: &Env, now: Instant, from: NodeId, data: PeerData, boot: Option<u64>) {
        if self.state == StartupState::Ready {
            return;
        }
        let continued = self.answers.get(&from).filter(|last| {
            let is_same_boot = boot.is_none() || boot == last.boot;
            last.data == data && is_same_boot && now.since(last.at) <= env.config.gossip_interval
        });
        let (boot, since) = continued.map_or((boot, now), |last| (last.boot, last.since));
        self.answers.insert(from, PeerAnswer { at: now, data, boot, since });
    }

    /// Notes the state of a peer while this node yields.
    pub fn note_state(&mut self, env: &Env, from: NodeId, theirs: &Cluster) {
        if env.config.flaw != Some(Flaw::OldCopyWaitsForFormerMembers) {
            Arc::make_mut(self.merged.get_or_insert_with(|| Arc::clone(&env.cluster))).merge(theirs);
        }
        let fence = self.peers_fences.entry(from).or_default();
        *fence = theirs.fence.max(*fence);
        self.peers_saved_fence = self.peers_saved_fence.max(theirs.fence_saved_by_all());
        if knows_other_members(env, theirs) {
            self.original_boots.get_or_insert_default().merge(&theirs.boot_log(env.boot.store));
        }
    }

    /// Returns the point at which this copy was made, if the members have changed since.
    pub fn fork(&self, env: &Env) -> Option<Fork> {
        self.kept_fork.or_else(|| find_fork(env, self.latest_cluster(env), self.original_boots.as_ref()?))
    }

    /// Returns the state that says who the members are. An old copy may know members that have gone, and lack new ones.
    pub fn latest_cluster<'a>(&'a self, env: &'a Env) -> &'a Arc<Cluster> {
        self.merged.as_ref().unwrap_or(&env.cluster)
    }

    /// Returns the other members that have recently answered that they take part.
    pub fn ready_members(&self, env: &Env, now: Instant) -> Vec<NodeId> {
        let is_ready = |answer: &PeerAnswer| answer.data != PeerData::Undecided;
        let members = self.latest_cluster(env).active();
        members.filter(|node| self.valid_answer(env, now, *node).is_some_and(is_ready)).collect()
    }

    pub fn note_rejection(&mut self, now: Instant, by: NodeId) {
        self.rejected_by = Some((by, now));
    }

    /// Returns the peer that listens to another boot of this node, if there is one.
    pub fn rejecting_peer(&self, env: &Env, now: Instant) -> Option<NodeId> {
        let (peer, at) = self.rejected_by?;
        let is_valid = now.since(at) < env.config.gossip_interval * ANSWER_VALID_INTERVALS;
        is_valid.then_some(peer)
    }

    /// Checks whether every reachable member has reported what it remembers of this store and of the cluster, or the
    /// time to wait for them is up. In a large cluster, [`PEERS_ASKED_MAX`] members are enough.
    pub fn has_heard_enough(&self, env: &Env, now: Instant) -> bool {
        let is_awaited = |node: &NodeId| *node != env.config.node && !env.is_unavailable(*node);
        let needed = env.cluster.active().filter(is_awaited).take(PEERS_ASKED_MAX).count();
        let compared = self.answers.keys().filter(|node| self.compared_with.contains(node));
        let answered = compared.filter(|node| env.cluster.is_active(**node) && is_awaited(node)).count();
        answered >= needed || self.is_time_up(env, now)
    }

    pub fn is_time_up(&self, env: &Env, now: Instant) -> bool {
        now.since(self.started_at) >= env.config.start_wait
    }

    /// Notes that the disk is an old copy. `seen` is a boot of this store that peers have seen, and that this disk does
    /// not know or that held more.
    pub fn start_yielding(&mut self, now: Instant, seen: u64) {
        self.started_at = now;
        self.state = StartupState::Yielding;
        self.seen_boot = seen;
        // Peers that have answered before may be yielding too by now.
        self.answers.clear();
        self.compared_with.clear();
    }

    /// Decides whether this node keeps the data that it was to put aside. If so, it waits for its peers as after a start.
    pub fn decide_to_keep_data(&mut self, env: &Env, now: Instant) -> bool {
        let waited =
            |since: Instant, intervals: u32| now.since(since) >= env.config.gossip_interval * intervals;
        // Once all members are whole, only the rescue remains, which takes as long as the store is large.
        let has_given_up = matches!(self.remaining_data,
            RemainingData::Untrusted { since } if waited(since, DAMAGED_STORE_WAIT_INTERVALS))
            && self.members_awaited(env, now) > 0;
        let is_due =
            has_given_up || self.needed_since.is_some_and(|since| waited(since, KEEP_DELAY_INTERVALS));
        let others = || self.latest_cluster(env).active().filter(|node| *node != env.config.node);
        let has_heard_enough = others().all(|node| self.peers_fences.contains_key(&node))
            || (self.is_time_up(env, now) && !self.peers_fences.is_empty());
        let remaining_data = if self.is_merely_stale(env) {
            if !has_heard_enough || self.rejecting_peer(env, now).is_some() {
                return false;
            }
            RemainingData::Stale
        } else if is_due {
            RemainingData::Used
        } else {
            return false;
        };
        let kept_fork = self.fork(env);
        *self = Self { rejected_by: self.rejected_by, remaining_data, kept_fork, ..Self::new(now) };
        true
    }

    /// Checks whether the cluster still has the tombstone of each deleted value on this disk, as far as the peers have told.
    fn is_merely_stale(&self, env: &Env) -> bool {
        let (Some(saved), latest) = (&env.boot.cluster, self.latest_cluster(env)) else { return false };
        // A copy that has served without the present members may have raised its fence by itself.
        let fence = self.fork(env).and_then(|fork| fork.fence).map_or(saved.fence, |it| it.min(saved.fence));
        // Earlier releases reap without a record of it, but not without raising the fence.
        let are_reapings_known = saved.has_feature(Feature::RetainedTombstones) || latest.fence <= fence;
        let has_planted_bug = matches!(
            env.config.flaw,
            Some(
                Flaw::OldCopiesWaitForEachOther
                    | Flaw::OldCopyWaitsForFormerMembers
                    | Flaw::OldCopyDropsNewWrites
            )
        );
        let is_trusted =
            self.remaining_data == RemainingData::Unknown && !self.is_displaced && !has_planted_bug;
        is_trusted
            && are_reapings_known
            && !latest.has_reaped_since(fence)
            && !latest.is_gone(env.config.node)
    }

    /// Checks whether this disk may have the last copy of an acknowledged write: N is 1, or another member lacks
    /// data too. That includes members that wait as this one does, and removed homes whose replacement waits for this node.
    fn is_data_needed(&self, env: &Env, now: Instant) -> bool {
        let config = &env.config;
        let latest = self.latest_cluster(env);
        let start_time = config.start_wait + config.gossip_interval * PEER_START_INTERVALS;
        let lacks_data = |answer: &PeerAnswer| match answer.data {
            PeerData::Whole => false,
            PeerData::Recovering => true,
            PeerData::Undecided => answer.at.since(answer.since) >= start_time,
        };
        let mut answers = latest.active().filter_map(|node| self.valid_answer(env, now, node));
        (latest.homes_per_get() == 1 || has_removed_home(latest) || answers.any(lacks_data))
            && !self.peers_fences.is_empty()
            && !latest.is_gone(config.node)
            && self.rejecting_peer(env, now).is_none()
            && !matches!(config.flaw, Some(Flaw::OldCopiesWaitForEachOther | Flaw::DamageCostsEverything))
    }

    fn valid_answer(&self, env: &Env, now: Instant, node: NodeId) -> Option<&PeerAnswer> {
        let valid_for = env.config.gossip_interval * ANSWER_VALID_INTERVALS;
        self.answers.get(&node).filter(|answer| now.since(answer.at) < valid_for)
    }

    /// Call this after each answer of a peer.
    pub fn decide_to_put_data_aside(&mut self, env: &Env, now: Instant) -> bool {
        if self.state != StartupState::Yielding || self.is_merely_stale(env) {
            return false;
        }
        if self.needed_since.is_none() && self.is_data_needed(env, now) {
            self.needed_since = Some(now);
        }
        self.needed_since.is_none() && self.members_awaited(env, now) == 0
    }

    /// Counts the other members that have yet to report that they hold all their data. A member with too low a fence is an old
    /// copy that does not know it yet.
    fn members_awaited(&self, env: &Env, now: Instant) -> u32 {
        let latest = self.latest_cluster(env);
        // The members never take over the fence of a former one.
        let fence_min = if latest.is_gone(env.config.node) {
            self.peers_saved_fence
        } else {
            latest.fence_saved_by_all()
        };
        let is_whole = |node: &NodeId| {
            self.valid_answer(env, now, *node).is_some_and(|answer| answer.data == PeerData::Whole)
                && self.peers_fences.get(node) >= Some(&fence_min)
        };
        latest.active().filter(|node| *node != env.config.node && !is_whole(node)).count() as u32
    }

    pub fn not_ready_reason(&self, env: &Env, now: Instant) -> Option<NotReadyReason> {
        match self.state {
            StartupState::Ready => None,
            StartupState::Yielding => {
                Some(NotReadyReason::OldCopy { awaited: self.members_awaited(env, now) })
            }
            StartupState::Waiting => Some(match self.rejecting_peer(env, now) {
                Some(peer) => NotReadyReason::Occupied { peer },
                None => NotReadyReason::Starting,
            }),
        }
    }
}

/// Checks whether `theirs` has news of a node that has joined or gone.
fn knows_other_members(env: &Env, theirs: &Cluster) -> bool {
    let own = &env.cluster;
    own.active().any(|node| theirs.is_gone(node))
        || theirs.active().any(|node| !own.is_active(node) && !own.is_gone(node))
}

/// Compares the boots of this disk with those that the members of `latest` know.
pub(super) fn find_fork(env: &Env, latest: &Cluster, original: &BootLog) -> Option<Fork> {
    let peers = if env.cluster.active().any(|node| node != env.config.node && !latest.is_gone(node)) {
        PeersOfCopy::SomeRemain
    } else {
        PeersOfCopy::NoneRemain
    };
    env.cluster.boot_log(env.boot.store).fork_from(original, peers)
}

/// Checks whether a home has gone whose partitions have not been copied to other members yet.
fn has_removed_home(cluster: &Cluster) -> bool {
    let is_copying =
        |node| cluster.ring.phase() == Some(Phase::Copying) && cluster.ring.homes().contains(node);
    cluster
        .members
        .keys()
        .any(|node| cluster.awaits_replacement(*node) || (cluster.is_gone(*node) && is_copying(node)))
}

/// Checks whether a bucket or a type has an `n_val` of 1.
pub(super) fn has_single_homes(cluster: &Cluster) -> bool {
    let mut all_props = cluster.props.values().chain(cluster.types.values().map(|it| &it.props));
    all_props.any(|props| props.value.n_val == Some(1))
}

/// Checks whether the disk holds the remaining data of a damaged store: there is data, but no cluster state.
pub(super) fn has_remaining_data(env: &Env) -> bool {
    let is_noticed = env.config.flaw != Some(Flaw::RemainsTakenForLatest);
    let holds_data = env.mark_at_start.is_some_and(|mark| mark.commits > 0);
    is_noticed && env.boot.cluster.is_none() && holds_data
}

/// Returns the boot in which this node's store held more than at the start of the current boot. `remembered` is what a
/// peer remembers of the store. The function returns `None` if the store has lost nothing since.
pub(super) fn boot_that_held_more(remembered: Option<StoreMark>, env: &Env) -> Option<u64> {
    let remembered = remembered?;
    let own = env.mark_at_start?;
    let is_noticed = env.config.flaw != Some(Flaw::CopyTakenForLatest);
    (is_noticed && remembered.lacks(&own)).then_some(remembered.boot)
}
