//! Decides whether a node takes part after a start: what it must hear from its peers first, and what it does if its
//! disk is an old copy. `gossip.rs` asks the peers, passes their answers to [`StartupCheck`], and acts on its decisions.
//!
//! A node starts as [`StartupState::Waiting`]. It does not answer clients, and has no vote as a replica, because its
//! disk may be older than what it once acknowledged. It asks its peers, which remember how much its store held
//! ([`StoreMark`]). If the store still holds that much, the node becomes [`StartupState::Ready`].
//!
//! If the store holds less, the node becomes [`StartupState::Yielding`]. The data of such a store cannot be used,
//! because the cluster may have deleted some of it since, and removed the tombstones too. But the node puts this data
//! aside only while enough other members hold all the data that they should. Several nodes never do this at the same
//! time, and a store that its peers listen to never does it.
//!
//! The same applies to a store that has found damage in itself. It continues under a new ID with its remaining data,
//! which may be old too. If the other members cannot do without this data for [`DAMAGED_STORE_WAIT_INTERVALS`], the
//! node uses it after all. Deleted keys may then return, but no acknowledged write is lost that any node still holds.

use alloc::collections::BTreeMap;

use super::store_copies::{NotReadyReason, StoreMark};
use crate::boundary::Quorum;
use crate::cx::Env;
use crate::flaw::Flaw;
use crate::id::NodeId;
use crate::time::Instant;

/// The number of peers that a node asks after its start, if the cluster has more than that.
pub(super) const PEERS_ASKED_MAX: usize = 8;
/// The number of gossip intervals for which an answer or a rejection of a peer is valid. Peers repeat them.
const ANSWER_VALID_INTERVALS: u32 = 5;
/// The number of gossip intervals for which a node with a damaged store waits until the others can do without its
/// remaining data.
const DAMAGED_STORE_WAIT_INTERVALS: u32 = 60;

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
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum RemainingData {
    /// There is no such data, or the node does not know yet that its store was damaged.
    #[default]
    Unknown,
    /// The node puts the data aside once the others can do without it. It has waited for that `since` this time.
    Untrusted { since: Instant },
    /// The node uses the data.
    Used,
}

#[derive(Clone, Copy, Debug)]
struct PeerAnswer {
    at: Instant,
    data: PeerData,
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

    pub fn note_answer(&mut self, now: Instant, from: NodeId, data: PeerData) {
        if self.state != StartupState::Ready {
            self.answers.insert(from, PeerAnswer { at: now, data });
        }
    }

    pub fn note_rejection(&mut self, now: Instant, by: NodeId) {
        self.rejected_by = Some((by, now));
    }

    /// Returns the peer that listens to another boot of this node, if there is one.
    pub fn rejecting_peer(&self, env: &Env, now: Instant) -> Option<NodeId> {
        let (peer, at) = self.rejected_by?;
        let is_valid = now.since(at) < env.config.gossip_interval * ANSWER_VALID_INTERVALS;
        (is_valid && self.state == StartupState::Waiting).then_some(peer)
    }

    /// Checks whether every reachable member has reported what it remembers of this store, or the time to wait for them
    /// is up. In a large cluster, [`PEERS_ASKED_MAX`] members are enough.
    pub fn has_heard_enough(&self, env: &Env, now: Instant) -> bool {
        let others =
            env.cluster.active().filter(|node| *node != env.config.node && !env.is_unavailable(*node));
        let (mut others_count, mut answered) = (0, 0);
        for node in others {
            others_count += 1;
            answered += usize::from(self.answers.contains_key(&node));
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
    }

    /// Decides to use the remaining data of a damaged store, if the node has waited too long for the other members.
    pub fn give_up_waiting(&mut self, env: &Env, now: Instant) {
        if let RemainingData::Untrusted { since } = self.remaining_data
            && now.since(since) >= env.config.gossip_interval * DAMAGED_STORE_WAIT_INTERVALS
        {
            (self.state, self.remaining_data) = (StartupState::Waiting, RemainingData::Used);
        }
    }

    /// Returns how many more members must report that they hold all their data before this node may put its own data
    /// aside. Acknowledged writes are on W disks, so at most W - 1 nodes may lack their data at the same time,
    /// including this one. If several nodes want to put their data aside, they do it one after the other, and the one
    /// with the lowest ID goes first. A node does not wait until the others have recovered: that can take longer than
    /// [`DAMAGED_STORE_WAIT_INTERVALS`].
    pub fn members_awaited(&self, env: &Env, now: Instant) -> u32 {
        let Env { config, cluster, .. } = env;
        let valid_for = config.gossip_interval * ANSWER_VALID_INTERVALS;
        let w = config.w.resolve(Quorum::Majority, config.n).unwrap_or(config.n);
        let may_lack = u32::from(w.saturating_sub(2));
        let (mut lacking, mut is_first) = (0_u32, true);
        for node in cluster.active().filter(|node| *node != config.node) {
            let answer = self.answers.get(&node).filter(|answer| now.since(answer.at) < valid_for);
            let data = answer.map(|answer| answer.data);
            if data != Some(PeerData::Whole) {
                lacking += 1;
                is_first &= data != Some(PeerData::Undecided) || node > config.node;
            }
        }
        match lacking.saturating_sub(may_lack) {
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
