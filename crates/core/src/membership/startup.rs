//! Decides whether a node takes part after a start: what it must hear from its peers first, and what it does if its
//! disk is an old copy. `gossip.rs` asks the peers, passes their answers to [`StartupCheck`], and acts on its decisions.
//!
//! A node starts as [`StartupState::Waiting`]. It does not answer clients, and has no vote as a replica, because its
//! disk may be older than what it once acknowledged. It asks its peers, which remember how much its store held
//! ([`StoreMark`]), and compares its state with theirs. If nothing is missing, the node becomes [`StartupState::Ready`].
//!
//! Otherwise the node becomes [`StartupState::Yielding`]. The data of such a store should not be used, because the
//! cluster may have deleted some of it since, and removed the tombstones too. But the node puts this data aside only
//! while enough other members hold all the data that they should. The same applies to a damaged store that cannot
//! tell which of its records were deleted.
//!
//! If the other members cannot do without the data, the node keeps it, and fetches the rest. Deleted keys may then
//! return, but no acknowledged write is lost that any node still holds.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::cluster::Cluster;
use super::store_copies::{NotReadyReason, StoreMark};
use crate::boundary::Quorum;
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
    /// The highest fence of the peers that take part, as they have reported it to this node while it yields.
    peers_fence: Option<u64>,
    /// The states of the peers, merged with that of this node while it yields.
    merged: Option<Arc<Cluster>>,
    /// This is true if another member has kept an old copy since this disk was saved.
    has_peer_kept_copy: bool,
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

    /// Notes the state of a peer while this node yields. `ready` tells whether that peer takes part.
    pub fn note_state(&mut self, env: &Env, theirs: &Cluster, ready: bool) {
        if env.config.flaw != Some(Flaw::OldCopyWaitsForFormerMembers) {
            Arc::make_mut(self.merged.get_or_insert_with(|| Arc::clone(&env.cluster))).merge(theirs);
        }
        if ready {
            self.peers_fence = self.peers_fence.max(Some(theirs.fence));
            self.has_peer_kept_copy |=
                env.boot.cluster.is_some() && theirs.kept_copies() > env.cluster.kept_copies();
        }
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
        let others =
            env.cluster.active().filter(|node| *node != env.config.node && !env.is_unavailable(*node));
        let (mut others_count, mut answered) = (0, 0);
        for node in others {
            others_count += 1;
            answered += usize::from(self.answers.contains_key(&node) && self.compared_with.contains(&node));
        }
        answered >= others_count.min(PEERS_ASKED_MAX) || self.is_time_up(env, now)
    }

    pub fn is_time_up(&self, env: &Env, now: Instant) -> bool {
        now.since(self.started_at) >= env.config.start_wait
    }

    /// Notes that the disk is an old copy. `seen` is a boot of this store that peers have seen, and that this disk does
    /// not know or that held more.
    pub fn start_yielding(&mut self, seen: u64) {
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
        let has_given_up = matches!(self.remaining_data,
            RemainingData::Untrusted { since } if waited(since, DAMAGED_STORE_WAIT_INTERVALS));
        let is_due =
            has_given_up || self.needed_since.is_some_and(|since| waited(since, KEEP_DELAY_INTERVALS));
        if is_due {
            let (rejected_by, remaining_data) = (self.rejected_by, RemainingData::Used);
            *self = Self { rejected_by, remaining_data, ..Self::new(now) };
        }
        is_due
    }

    /// Checks whether so many other members lack data that this disk may have the last copy of an acknowledged write.
    /// Members that wait as this one does always count, because none of them could ever go first. So do removed homes,
    /// because their replacement waits for this node. Members that recover
    /// count if no tombstone was reaped since this copy was made, so that it cannot bring a deleted key back. They also
    /// count if they have kept old copies themselves: they may have stopped waiting just before this node began. For a damaged
    /// store they always count, because it holds the latest writes.
    fn is_data_needed(&self, env: &Env, now: Instant) -> bool {
        let Env { config, cluster, .. } = env;
        let is_harmless =
            env.boot.cluster.is_some() && self.peers_fence.is_some_and(|it| it <= cluster.fence);
        let start_time = config.start_wait + config.gossip_interval * PEER_START_INTERVALS;
        let lacks_data = |answer: &&PeerAnswer| match answer.data {
            PeerData::Whole => false,
            PeerData::Recovering => is_harmless || self.has_peer_kept_copy || self.is_damaged(env),
            PeerData::Undecided => answer.at.since(answer.since) >= start_time,
        };
        let latest = self.latest_cluster(env);
        let lacking = latest.active().filter_map(|node| self.valid_answer(env, now, node)).filter(lacks_data);
        lacking.count() + removed_homes(latest, config.node) as usize
            > others_that_may_lack_data(env) as usize
            && self.rejecting_peer(env, now).is_none()
            && config.flaw != Some(Flaw::OldCopiesWaitForEachOther)
    }

    /// Checks whether this node yields because its store is damaged.
    pub fn is_damaged(&self, env: &Env) -> bool {
        matches!(self.remaining_data, RemainingData::Untrusted { .. })
            && env.config.flaw != Some(Flaw::DamageCostsEverything)
    }

    fn valid_answer(&self, env: &Env, now: Instant, node: NodeId) -> Option<&PeerAnswer> {
        let valid_for = env.config.gossip_interval * ANSWER_VALID_INTERVALS;
        self.answers.get(&node).filter(|answer| now.since(answer.at) < valid_for)
    }

    /// Call this after each answer of a peer.
    pub fn decide_to_put_data_aside(&mut self, env: &Env, now: Instant) -> bool {
        if self.state == StartupState::Yielding
            && self.needed_since.is_none()
            && self.is_data_needed(env, now)
        {
            self.needed_since = Some(now);
        }
        self.state == StartupState::Yielding
            && self.needed_since.is_none()
            && self.members_awaited(env, now) == 0
    }

    /// Returns how many more members must report that they hold all their data before this node may put its own data
    /// aside. Acknowledged writes are on W disks, so at most W - 1 nodes may lack their data at the same time,
    /// including this one. If several nodes want to put their data aside, they do it one after the other, and the one
    /// with the lowest ID goes first. A node does not wait until the others have recovered: that can take longer than
    /// [`DAMAGED_STORE_WAIT_INTERVALS`].
    fn members_awaited(&self, env: &Env, now: Instant) -> u32 {
        let (config, cluster) = (&env.config, self.latest_cluster(env));
        let (mut lacking, mut is_first) = (removed_homes(cluster, config.node), true);
        for node in cluster.active().filter(|node| *node != config.node) {
            let data = self.valid_answer(env, now, node).map(|answer| answer.data);
            if data != Some(PeerData::Whole) {
                lacking += 1;
                is_first &= data != Some(PeerData::Undecided) || node > config.node;
            }
        }
        match lacking.saturating_sub(others_that_may_lack_data(env)) {
            0 if !is_first => 1,
            awaited => awaited,
        }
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

/// Counts the homes that have gone, and whose partitions cannot be copied to other members while `me` takes no part.
fn removed_homes(cluster: &Cluster, me: NodeId) -> u32 {
    let is_copying =
        |node: &NodeId| cluster.ring.phase() == Some(Phase::Copying) && cluster.ring.homes().contains(node);
    let is_missed =
        |node: &&NodeId| cluster.awaits_replacement(**node) || (cluster.is_gone(**node) && is_copying(node));
    if cluster.is_active(me) { cluster.members.keys().filter(is_missed).count() as u32 } else { 0 }
}

/// Returns W - 2.
fn others_that_may_lack_data(Env { config, cluster, .. }: &Env) -> u32 {
    let n = cluster.homes_per_get();
    u32::from(config.w.resolve(Quorum::Majority, n).unwrap_or(n).saturating_sub(2))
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
    let (remembered, own) = (remembered?, env.mark_at_start?);
    let is_noticed = env.config.flaw != Some(Flaw::CopyTakenForLatest);
    (is_noticed && remembered.lacks(&own)).then_some(remembered.boot)
}
