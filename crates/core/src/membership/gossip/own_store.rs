//! Compares what peers know of this node with its disk, and acts on the decisions of
//! [`StartupCheck`](crate::membership::startup::StartupCheck).

use alloc::sync::Arc;

use super::Gossip;
use crate::cx::{Cx, Env};
use crate::flaw::Flaw;
use crate::id::NodeId;
use crate::internal::{Event, Output};
use crate::membership::lone_writes::LoneBoots;
use crate::membership::startup::{
    RemainingData, StartupState, find_fork, has_remaining_data, has_single_homes,
};
use crate::membership::{BootConflict, Cluster, Feature, LastBoot};
use crate::replica::{RescueOrder, WriteBarrier};
use crate::ring::RingVersion;
use crate::time::WallTime;

/// Returns a time such that no write since then can have been deleted and reaped, if one is known. Each reaping raises the
/// fence first.
fn unreaped_since(cx: &Cx, cluster: &Cluster) -> Option<WallTime> {
    if cluster.fence == 0 {
        return Some(WallTime(0));
    }
    let retention =
        cx.env.config.tombstone_retention.filter(|_| cluster.has_feature(Feature::RetainedTombstones))?;
    Some(WallTime(cx.cluster_time().for_writes.0.saturating_sub(retention.as_micros() as u64)))
}

impl Gossip {
    /// Starts to yield if `theirs` shows that the disk is an old copy, or holds the rest of a damaged store.
    pub(super) fn check_own_store(&mut self, cx: &mut Cx, theirs: &Cluster) {
        if let Some(seen) = self.newer_boot(cx, theirs) {
            if self.is_established(cx) || self.keeps_old_data() {
                self.keep_boot_valid(cx, theirs);
            } else {
                self.start_yielding(cx, seen);
            }
        }
        // A former member has to pass on what it has acknowledged since it was last heard of.
        let has_served_unseen = || {
            let fork = find_fork(cx.env, theirs, &theirs.boot_log(cx.env.boot.store));
            fork.is_some_and(|fork| fork.fence.is_some())
        };
        let has_stranded_writes = theirs.is_gone(cx.me())
            && cx.env.cluster.is_active(cx.me())
            && (cx.env.lone_writes.to_save().is_some() || has_served_unseen());
        if has_stranded_writes || self.has_forgotten_its_consent(cx, theirs) {
            self.start_yielding(cx, cx.env.boot.number);
        }
        if self.startup.remaining_data == RemainingData::Unknown
            && has_remaining_data(cx.env)
            && Self::last_boot_of_unknown_store(cx, theirs).is_some()
        {
            self.startup.remaining_data = RemainingData::Untrusted { since: cx.time() };
            self.start_yielding(cx, cx.env.boot.number);
        }
    }

    /// A damaged store is used like any other, unless it `may_hold_reaped` values. Without a saved state of the cluster, the
    /// node first has to learn whether it has peers.
    pub fn on_store_damaged(&mut self, cx: &mut Cx, may_hold_reaped: bool) {
        self.is_store_damaged = true;
        // The dots of these boots name the old id.
        cx.env.lone_writes.boots = None;
        let has_peers = cx.env.boot.cluster.is_some() && cx.env.cluster.active().any(|node| node != cx.me());
        if self.is_ready() {
            self.set_lost(cx, true);
        } else if may_hold_reaped && has_peers && !cx.has(Flaw::RemainsTakenForLatest) {
            self.startup.remaining_data = RemainingData::Untrusted { since: cx.time() };
            self.start_yielding(cx, cx.env.boot.number);
        }
    }

    /// Checks whether the cluster has relied on something that this node had saved, and that its disk lacks: a ring, or
    /// the fence of a reaping. A node that was joining when it saved its state may not have been asked for the fence.
    fn has_forgotten_its_consent(&self, cx: &Cx, theirs: &Cluster) -> bool {
        let Some(saved) = &cx.env.boot.cluster else {
            return false;
        };
        let Some(own) = theirs.members.get(&cx.me()) else {
            return false;
        };
        let was_asked = own.status.is_active() && saved.is_active(cx.me()) && saved.ring.phase().is_none();
        let has_missed = |fence| was_asked && fence > self.agreed_fence.max(saved.fence);
        let is_noticed = !cx.has(Flaw::ReapingForgottenByRestart) && !cx.has(Flaw::CopyTakenForLatest);
        let has_forgotten = match self.startup.remaining_data {
            RemainingData::Used => false,
            RemainingData::Stale => has_missed(theirs.reaping_fence()),
            _ => has_missed(theirs.fence_saved_by_all()) || own.progress.seen > self.saved.ring,
        };
        is_noticed && !cx.env.cluster.is_gone(cx.me()) && has_forgotten
    }

    /// Checks whether `theirs` shows that this node has to fetch all its partitions, although it keeps its data. It has
    /// had another store, or the ring has taken steps without it, as after a restore from backups of different times.
    pub(super) fn lacks_data(&self, cx: &Cx, theirs: &Cluster) -> bool {
        let Some(_) = cx.env.boot.cluster else { return self.has_lost_disk(cx, theirs) };
        let me = cx.me();
        let own = &cx.env.cluster;
        // Only a restore counts, because a cancel or a series of changes skips epochs too. Earlier releases leave no other trace of
        // a restore than the forgotten boots.
        let is_forgotten = theirs
            .members
            .get(&me)
            .is_some_and(|it| it.boots.get(&cx.env.boot.store) == Some(&LastBoot::default()));
        let restored = if is_forgotten { theirs.ring.epoch().0 } else { theirs.restored_epoch() };
        let has_missed_steps = own.is_active(me) && restored > own.ring.epoch().0.saturating_add(1);
        theirs.is_active(me) && (has_missed_steps || Self::last_boot_of_unknown_store(cx, theirs).is_some())
    }

    pub(super) fn keeps_old_data(&self) -> bool {
        matches!(self.startup.remaining_data, RemainingData::Used | RemainingData::Stale)
    }

    /// Lets this node go on with its data if that is merely stale, or if the other members cannot do without it. It has no
    /// vote on what it lacks until it has fetched that.
    pub(super) fn keep_data_if_needed(&mut self, cx: &mut Cx) {
        let latest = Arc::clone(self.startup.latest_cluster(cx.env));
        if self.startup.decide_to_keep_data(cx.env, cx.time()) {
            if self.startup.remaining_data == RemainingData::Used {
                cx.event(Event::OldDataKept);
            }
            cx.env.lone_writes.on_copy_kept();
            if self.newer_boot(cx, &latest).is_some() {
                self.keep_boot_valid(cx, &latest);
            }
            // By the ring of the copy, the node would fetch the wrong partitions, and wait for the wrong members.
            self.change(cx, |cluster| {
                cluster.merge(&latest);
                cluster.void_stamps();
            });
            cx.env.needs_recovery = true;
            self.set_lost(cx, true);
        }
    }

    /// Checks whether this node may show its data to `peer`, and take over its fence. A node that has started beside
    /// silent members may be an old copy, so it first compares states with each that turns up.
    pub fn has_compared_with(&mut self, cx: &mut Cx, peer: NodeId) -> bool {
        let has_compared = self.is_compared_with(cx.env, peer);
        if !has_compared && self.is_ready() && self.peers_to_greet.insert(peer) {
            self.send_digest(cx, peer);
            self.gossip_soon(cx);
        }
        has_compared
    }

    pub fn is_compared_with(&self, env: &Env, peer: NodeId) -> bool {
        self.is_known_to_majority || env.boot.cluster.is_none() || self.startup.compared_with.contains(&peer)
    }

    /// Handles a rejection by `from`, which listens to another boot of this node. A node that already takes part
    /// continues, unless the other boot certainly runs and has the lower random ID. In that case, this node yields.
    pub(super) fn on_occupied(
        &mut self,
        cx: &mut Cx,
        from: NodeId,
        BootConflict { by, is_proven }: BootConflict,
    ) {
        self.startup.note_rejection(cx.time(), from);
        if self.is_ready() && is_proven && by.life < cx.env.boot.life() {
            self.startup.is_displaced = true;
            self.start_yielding(cx, cx.env.boot.number);
        }
    }

    /// Starts to yield, because this node must not rely on its data: the disk is an old copy, another boot has
    /// precedence, or the store was damaged. `seen` is the number of the boot that peers have seen, or the number of this
    /// boot if that one is not known.
    pub(super) fn start_yielding(&mut self, cx: &mut Cx, seen: u64) {
        if self.startup_state() != StartupState::Yielding {
            cx.env.lone_writes.on_old_copy();
            // Another boot has answered rounds of reaping that this one does not know.
            cx.env.write_barrier = WriteBarrier::new(cx.time());
            // Other changes of the state must not be saved, because they could hide that the disk is old.
            if self.saved.digest == cx.env.cluster_digest
                && self.saved.lone_boots != cx.env.lone_writes.to_save()
            {
                self.save(cx);
            }
            self.startup.start_yielding(cx.time(), seen);
            self.is_known_to_majority = false;
            self.send_digest_to_all(cx);
            cx.event(Event::OldCopy { seen, number: cx.env.boot.number });
        }
    }

    /// Notes which members there are now, so that this node asks the right ones. It does not adopt the state: if it saved
    /// the fence of its peers, its disk would pass as the latest one after a restart.
    pub(super) fn note_state_while_yielding(&mut self, cx: &mut Cx, from: NodeId, theirs: &Cluster) {
        let known = Arc::clone(self.startup.latest_cluster(cx.env));
        self.startup.note_state(cx.env, from, theirs);
        for (node, before, member) in
            self.startup.latest_cluster(cx.env).members.changed_since(&known.members)
        {
            if node != cx.env.config.node && before.is_none_or(|it| it.contact.value != member.contact.value)
            {
                cx.out.push(Output::Contact { node, contact: member.contact.value.clone() });
            }
        }
    }

    /// Returns the boot that peers have seen instead of this one, if the other members can do without this node's data.
    pub fn decide_to_start_over(&mut self, cx: &Cx) -> Option<u64> {
        self.startup.decide_to_put_data_aside(cx.env, cx.time()).then_some(self.startup.seen_boot)
    }

    /// Returns `None` if there is nothing to rescue.
    pub fn rescue_order(&self, cx: &Cx) -> Option<RescueOrder> {
        let env = &*cx.env;
        let now = cx.time();
        if self.startup_state() != StartupState::Yielding
            || env.config.flaw == Some(Flaw::OldCopyDropsNewWrites)
        {
            return None;
        }
        let cluster = Arc::clone(self.startup.latest_cluster(env));
        let is_member = !cluster.is_gone(env.config.node);
        let boots = env.lone_writes.boots.filter(|boots| !(boots.are_shared && is_member));
        let has_single_homes = is_member && (has_single_homes(&cluster) || has_single_homes(&env.cluster));
        let is_damaged = is_member && matches!(self.startup.remaining_data, RemainingData::Untrusted { .. });
        let written_since = unreaped_since(cx, &cluster).filter(|_| is_damaged);
        // Other nodes may have got the writes of a boot that they knew, and deleted and reaped them.
        let needs_hint = |boots: &LoneBoots| boots.were_heard && cluster.fence > env.cluster.fence;
        let first_lone_boot = boots.filter(|boots| !needs_hint(boots)).map(|boots| boots.first);
        let first_unseen_boot = self.startup.fork(env).map(|fork| fork.first_boot);
        let first_boot = first_lone_boot.into_iter().chain(first_unseen_boot).min();
        let first_hinted_boot = boots.map(|boots| boots.first).into_iter().chain(first_boot).min();
        (first_hinted_boot.is_some() || has_single_homes || written_since.is_some()).then(|| RescueOrder {
            first_boot,
            first_hinted_boot,
            has_single_homes,
            written_since,
            receivers: self.startup.ready_members(env, now),
            cluster,
        })
    }

    /// Checks whether this node has to adopt the cluster of `theirs`, although its own state says otherwise. `ready`
    /// tells whether that peer takes part.
    ///
    /// A founder that starts on an empty disk assumes the first ring that its own release would create from its list of
    /// members. If an earlier release has founded the cluster, that ring was a different one. The same is true if the
    /// list contains nodes that are only to join a running cluster. This node may be one of them.
    pub(super) fn has_assumed_wrong_founding(&self, cx: &Cx, theirs: &Cluster, ready: bool) -> bool {
        let is_waiting = self.startup_state() == StartupState::Waiting;
        cx.env.boot.cluster.is_none()
            && cx.env.cluster.has_same_settings(theirs)
            && ((is_waiting && ready) || (theirs.is_active(cx.me()) && self.has_lost_disk(cx, theirs)))
    }

    /// Returns the boot of this store that peers have seen, if this disk is an old copy. It is one if peers know a
    /// later boot, another boot with the same number, or another store that this node has run on since.
    fn newer_boot(&self, cx: &Cx, theirs: &Cluster) -> Option<u64> {
        let seen = theirs.members.get(&cx.me())?.boots.get(&cx.env.boot.store)?;
        let has_moved_on = cx.env.boot.cluster.is_some()
            && Self::last_boot_of_unknown_store(cx, theirs).is_some_and(|boot| boot > 0);
        (has_moved_on || seen.outdates(&self.boot)).then_some(seen.number)
    }

    /// Checks whether the other members rely on this boot. It does not give way to a copy that was started later.
    fn is_established(&self, cx: &Cx) -> bool {
        self.is_ready() && cx.env.is_confirmed()
    }

    /// Keeps this boot valid after a copy of its disk was started elsewhere. The members then know a later boot of this
    /// store. This boot takes the same number, and adds its own random ID.
    fn keep_boot_valid(&mut self, cx: &mut Cx, theirs: &Cluster) {
        let me = cx.me();
        let store = cx.env.boot.store;
        let Some(seen) = theirs.members.get(&me).and_then(|member| member.boots.get(&store)) else { return };
        if seen.number < self.boot.number {
            return;
        }
        self.boot.number = seen.number;
        self.boot.lives.extend(&seen.lives);
        let boot = self.boot.clone();
        self.change(cx, |cluster| {
            cluster.members.update(me, |member| member.boots.entry(store).or_default().merge(&boot));
        });
    }

    /// Checks whether this node has lost its disk: it has started on a new one, and peers know another store of this
    /// node. A node usually learns this before it takes part. The exception is the first second of a new cluster, when
    /// its founders may not know each other's stores yet.
    ///
    /// Peers that an earlier release has restored know no stores. But a member has had one if it finds a cluster whose
    /// identity was settled without it.
    fn has_lost_disk(&self, cx: &Cx, theirs: &Cluster) -> bool {
        let me = cx.me();
        let own = &cx.env.cluster;
        let has_reported = own.members.get(&me).is_some_and(|own| own.progress.seen > RingVersion::default());
        let has_missed_founding = theirs.is_active(me)
            && theirs.id().is_some()
            && own.id().is_none()
            && !has_reported
            && !self.has_waited_to_join;
        let other_store = Self::last_boot_of_unknown_store(cx, theirs);
        if cx.has(Flaw::EmptyStoreTakenForFirst) {
            return cx.env.boot.cluster.is_none() && other_store > Some(0);
        }
        // The first peer may have had an old ring, in which this node has fewer partitions than its lost disk had.
        let has_forgotten_a_ring =
            theirs.members.get(&me).is_some_and(|it| it.progress.seen > own.ring.version());
        cx.env.boot.cluster.is_none()
            && (other_store.is_some() || has_missed_founding || has_forgotten_a_ring)
    }

    /// Returns the highest boot number among the stores of this node that `theirs` contains, and this node does not know.
    fn last_boot_of_unknown_store(cx: &Cx, theirs: &Cluster) -> Option<u64> {
        let own = cx.env.cluster.members.get(&cx.me());
        let stores = theirs.members.get(&cx.me())?.boots.iter();
        let unknown = stores.filter(|(store, _)| {
            **store != cx.env.boot.store && own.is_none_or(|member| !member.boots.contains_key(store))
        });
        unknown.map(|(_, boot)| boot.number).max()
    }

    /// Notes that the state `theirs` of `from` has passed the checks, and whether it contains this boot. `None`: both
    /// have the same state.
    pub(super) fn note_compared(&mut self, cx: &mut Cx, from: NodeId, theirs: Option<&Cluster>) {
        if self.startup_state() == StartupState::Yielding {
            return self.startup.note_state(cx.env, from, theirs.unwrap_or(&cx.env.cluster));
        }
        self.startup.compared_with.insert(from);
        let cluster = theirs.unwrap_or(&cx.env.cluster);
        let known = cluster.members.get(&cx.me()).and_then(|me| me.boots.get(&cx.env.boot.store));
        if known.is_some_and(|known| known.includes(&self.boot)) {
            cx.env.confirmed_by.insert(from);
            self.is_known_to_majority = self.is_known_to_majority || cx.env.is_confirmed();
        }
    }

    /// Records whether this node has lost its disk and still lacks data. A restart must not forget this.
    pub(super) fn set_lost(&mut self, cx: &mut Cx, is_lost: bool) {
        let me = cx.me();
        self.change(cx, |cluster| cluster.members.update(me, |own| own.lost.set_if_different(me, is_lost)));
    }

    /// Lets this node take part if it has heard from enough peers. `ready` is true if the peer that answered last takes
    /// part.
    pub(super) fn take_part_if_ready(&mut self, cx: &mut Cx, ready: bool) {
        if self.startup_state() != StartupState::Waiting
            || self.startup.rejecting_peer(cx.env, cx.time()).is_some()
        {
            return;
        }
        let may_begin = match cx.env.boot.cluster {
            Some(_) => self.startup.has_heard_enough(cx.env, cx.time()),
            None => ready || self.may_found(cx),
        };
        if may_begin {
            self.take_part(cx);
        }
    }
}
