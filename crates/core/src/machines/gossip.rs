//! Spreads the cluster state by gossip.
//!
//! In every interval, a node sends the digest of its state to one random peer. If the digests differ, the two
//! exchange their full states. Soon after a change, a node also sends its new state to a few peers, which
//! pass it on.
//!
//! Gossip also carries the questions and answers by which a node checks its disk after a
//! [start](crate::env::startup).

mod peers;
mod planted_bugs;
mod receipts;
mod startup_actions;

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use self::peers::Peers;
use crate::env::cx::{Cx, Env};
use crate::env::deadlines::Timer;
use crate::env::invariants::Inspection;
use crate::env::startup::{PEERS_ASKED_MAX, PeerData, Stage, Startup};
use crate::env::waiters::Waiter;
use crate::io::boundary::AdminReply;
use crate::io::boundary::event::Event;
use crate::io::boundary::output::Output;
use crate::io::message::envelope::Message;
use crate::io::message::{DiskCheck, MembershipMessage, Receipt};
use crate::io::storage::request::StorageOp;
use crate::model::flaw::Flaw;
use crate::model::id::{CallId, NodeId};
use crate::model::membership::boots::DiskNote;
use crate::model::membership::cluster::{Cluster, ClusterDigest};
use crate::model::membership::copy_round::CopyRound;
use crate::model::membership::member::{MemberStatus, Progress};
use crate::model::membership::plan::{Plan, PlanError};
use crate::model::membership::store_copies::{StoreMark, StoreMarks};
use crate::model::ring::{Partition, Phase, RingVersion};
use crate::model::time::Instant;

/// The number of peers to which a node sends a new state.
const FAN_OUT: usize = 3;
/// While the node is waiting for something, it gossips this many times as often.
const FAST_GOSSIP_FACTOR: u32 = 8;

pub(crate) fn admin_reply(cx: &mut Cx, call: CallId, result: Result<Option<Plan>, PlanError>) {
    cx.out.push(Output::AdminReply(AdminReply {
        call,
        result,
        unreached: Vec::new(),
    }));
}

pub(crate) fn send_state(cx: &mut Cx, node: NodeId) {
    send_state_with(cx, node, Receipt::None);
}

fn send_state_with(cx: &mut Cx, node: NodeId, receipt: Receipt) {
    let cluster = Arc::clone(&cx.env.cluster);
    cx.send(
        node,
        Message::Membership(MembershipMessage::State {
            cluster,
            ready: is_ready(cx),
            receipt,
            check: Some(cx.startup.disk_check(cx.env, node)),
        }),
    );
}

fn is_ready(cx: &Cx) -> bool {
    cx.startup.is_serving() || cx.startup.holds_requests(cx.env, cx.time())
}

#[derive(Debug, Default)]
pub(crate) struct Gossip {
    peers: Peers,
    /// How much the peers' stores contained, which they ask for after a start.
    marks: StoreMarks,
    timer: Option<Instant>,
    /// Whether the state has changed since it was last sent to a peer.
    has_news: bool,
    saved: SavedState,
    saving: Option<SavedState>,
    has_failed_to_save: bool,
    /// The number of changes to the state since this node started.
    revision: u64,
    /// The revision in which the settings or the turn last changed.
    settings_revision: u64,
    turn_seen_at: Instant,
    /// The peers that wait until the settings are on disk.
    owed_receipts: BTreeSet<NodeId>,
    unanswered_calls: Vec<UnansweredCall>,
    /// Whether this node leaves as soon as its running requests have finished. It rejects new ones, or it
    /// might never be idle.
    is_closing: bool,
    /// When this node, which is leaving, noticed that it is no longer a home.
    relieved_at: Option<Instant>,
    /// The peers that have sent requests, and whose states this node has not seen yet.
    peers_to_greet: BTreeSet<NodeId>,
    /// The peers whose states this node has answered with its own since `answered_since`.
    answered: BTreeSet<NodeId>,
    answered_since: Instant,
}

/// An operator's call that waits until the `revision` with its change is on disk.
#[derive(Debug)]
struct UnansweredCall {
    call: CallId,
    plan: Option<Plan>,
    revision: u64,
}

#[derive(Debug, Default, PartialEq, Eq)]
struct SavedState {
    digest: ClusterDigest,
    ring: RingVersion,
    fence: u64,
    reaping_fence: u64,
    copy_round: Option<CopyRound>,
    note: DiskNote,
    revision: u64,
}

/// The work in progress that can delay a change in this node's membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct WorkInProgress {
    /// The oldest version of the ring that a running request uses.
    pub oldest_ring: Option<RingVersion>,
    /// Whether the node is forwarding or coordinating a put. Even one that has responded may still store a
    /// hint.
    pub has_puts: bool,
    /// Whether the node has no data to hand off, no hints to deliver, and no storage work besides its routine
    /// scans.
    pub is_drained: bool,
}

impl Gossip {
    pub fn note_mark(&mut self, node: NodeId, mark: StoreMark) {
        self.marks.note(node, mark);
    }

    /// Returns whether this node serves clients: it has finished starting, and is an active member that is
    /// not about to leave.
    pub fn serves(&self, env: &Env, startup: &Startup) -> bool {
        startup.is_serving() && !self.is_closing && env.cluster.is_active(env.config.node)
    }

    /// Returns whether the state has been sent and saved, no ring change is in progress, and this node has
    /// reported that it uses the current ring. A leaving member that is no longer a home is not idle, because
    /// it has yet to report that it has left.
    pub fn is_idle(&self, cluster: &Cluster, me: NodeId) -> bool {
        let seen = cluster.members.get(&me).map(|member| member.progress.seen);
        !self.has_news
            && self.saving.is_none()
            && cluster.ring.phase().is_none()
            && (cluster.status(me) != Some(MemberStatus::Leaving) || cluster.ring.members().contains(&me))
            && (seen == Some(cluster.ring.version()) || !cluster.is_active(me))
    }

    pub fn start(&mut self, cx: &mut Cx) {
        if cx.env.boot.cluster.is_some() {
            self.saved = self.state_to_save(cx);
            // This boot is not on the disk yet.
            self.saved.note.later_boots.pop();
            let is_lost = cx.env.cluster.is_lost(cx.me());
            cx.env.needs_recovery = is_lost && !cx.has(Flaw::RecoveryForgottenByRestart);
        }

        for (node, member) in cx.env.cluster.members.iter() {
            if *node != cx.env.config.node && !member.contact.value.address.is_empty() {
                cx.out.push(Output::Contact {
                    node: *node,
                    contact: member.contact.value.clone(),
                });
            }
        }

        // A disk with a cluster state may be a stale copy. Do not announce this boot until that has been
        // ruled out.
        if cx.env.boot.cluster.is_none() {
            self.update_own_entry(cx);
        }
        let is_alone = cx.env.cluster.members.keys().all(|node| *node == cx.me());
        if is_alone && cx.env.cluster.is_active(cx.me()) {
            self.serve_if_cleared(cx, None);
        }

        self.send_digest_to_many(cx);
        self.rearm(cx);
    }

    /// Updates this node's entry in the cluster state: its contact, and the current boot of its store.
    fn update_own_entry(&mut self, cx: &mut Cx) {
        let me = cx.me();
        let contact = cx.env.config.contact.with_features();
        if cx.env.cluster.is_gone(me) {
            return;
        }

        let store = cx.env.boot.store;
        let boot = cx.startup.boot().clone();
        self.change(cx, |cluster| {
            cluster.set_contact(me, &contact);
            cluster
                .members
                .update(me, |member| member.boots.entry(store).or_default().merge(&boot));
        });
    }

    /// Changes the cluster state, takes the steps that follow from that, and gossips the result.
    pub fn change<R>(&mut self, cx: &mut Cx, change: impl FnOnce(&mut Cluster) -> R) -> R {
        let mut changed = Cluster::clone(&cx.env.cluster);
        let result = change(&mut changed);
        changed.take_steps();
        self.adopt(cx, changed);
        result
    }

    fn adopt(&mut self, cx: &mut Cx, mut changed: Cluster) {
        if cx.startup.is_confirmed() {
            changed.log_boots(cx.me(), cx.env.boot.store, &[]);
        }
        if changed == *cx.env.cluster {
            return;
        }

        cx.env.cluster_digest = changed.digest();
        let before = core::mem::replace(&mut cx.env.cluster, Arc::new(changed));
        let after = Arc::clone(&cx.env.cluster);
        self.on_changed(cx, &before, &after);

        self.revision += 1;
        if !after.has_same_settings(&before) {
            self.settings_revision = self.revision;
        }
        if after.turn() != before.turn() {
            self.turn_seen_at = cx.time();
        }
        self.has_news = true;
        self.gossip_soon(cx);

        // The tombstones cannot be deleted until the fence of their reaping is on disk.
        if after.reaping_fence() > before.reaping_fence() && cx.startup.is_serving() {
            self.save(cx);
        }
    }

    /// Tells the driver and the rest of the node what differs between the states `before` and `after`.
    fn on_changed(&mut self, cx: &mut Cx, before: &Cluster, after: &Cluster) {
        let me = cx.me();
        for (node, known, member) in after.members.changed_since(&before.members) {
            if node != me && known.is_none_or(|known| known.contact.value != member.contact.value) {
                cx.out.push(Output::Contact {
                    node,
                    contact: member.contact.value.clone(),
                });
            }
            if known.is_some_and(|known| known.lost != member.lost) {
                self.marks.forget_earlier_boots(node);
            }
        }

        let mut has_status_changed = false;
        for (node, status) in after.statuses_changed_since(before) {
            cx.event(Event::MemberChanged { node, status });
            has_status_changed = true;
        }
        for bucket in after.newly_last_write_wins(before) {
            cx.event(Event::LastWriteWins { bucket });
        }
        if after.metadata != before.metadata && !after.has_same_driver_metadata(before) {
            cx.event(Event::MetadataChanged);
        }

        if has_status_changed {
            cx.env.members_changed = true;
            cx.env.liveness.set_peers(me, after.remaining_nodes());
        }
        if after.ring.phase() == Some(Phase::Copying) && after.replica_counts() != before.replica_counts() {
            cx.env.replica_counts_changed = true;
        }
        if after.copy_round().is_some() || before.copy_round().is_some() {
            cx.env.copy_round_changed = true;
        }

        if before.ring.version() != after.ring.version() {
            if after.ring.epoch() == before.ring.epoch() {
                cx.event(Event::RingSuperseded {
                    lost: before.ring.version(),
                    by: after.ring.version(),
                });
            }
            cx.event(Event::RingChanged {
                version: after.ring.version(),
                phase: after.ring.phase(),
            });
        }
    }

    pub fn revision(&self) -> u64 {
        self.revision
    }

    pub fn saved_revision(&self) -> u64 {
        self.saved.revision
    }

    /// Returns whether this node would remember `fence` after a crash. Only then may it agree to reap under
    /// it.
    pub fn has_saved_fence(&self, fence: u64) -> bool {
        self.saved.fence >= fence
    }

    /// Returns whether this node would remember the properties of `round` after a crash.
    pub fn has_saved_copy_round(&self, round: CopyRound) -> bool {
        self.saved.copy_round == Some(round)
    }

    /// Records that tombstones are about to be reaped under `fence`, and notifies their `homes`.
    pub fn announce_reaping(&mut self, cx: &mut Cx, fence: u64, homes: BTreeSet<NodeId>) {
        if !cx.env.cluster.has_recorded_reaping(fence) {
            self.change(cx, |cluster| cluster.record_reaping(fence));
            for home in homes {
                if home != cx.me() {
                    send_state(cx, home);
                }
            }
        }
    }

    /// Returns whether the fence of the last reaping is on disk. Until then the tombstones must stay, because
    /// after a power failure nothing else would keep a stale disk from bringing their keys back.
    pub fn has_saved_reaping(&self, env: &Env) -> bool {
        self.saved.reaping_fence >= env.cluster.reaping_fence()
    }

    /// Adopts the fence that a peer's request carries, unless this node's disk may be stale.
    ///
    /// A stale disk is recognized by a fence that is lower than that of a reaping, so raising the fence could
    /// hide it. Comparing states with the sender is not enough: it may have been rolled back since it sent
    /// the request, and no longer know of those reapings.
    pub fn adopt_fence_of_request(&mut self, cx: &mut Cx, from: NodeId, fence: u64) {
        if fence <= cx.env.cluster.fence {
            return;
        }

        // Even with an untrusted disk, start the comparison, which brings the fence instead.
        let is_compared = self.ensure_compared_with(cx, from);
        if is_compared && cx.startup.trusts_disk(cx.env) {
            self.raise_fence(cx, fence);
        }
    }

    /// Adopts the fence with which `from` has rejected a write.
    pub fn adopt_fence(&mut self, cx: &mut Cx, from: NodeId, fence: u64) {
        if fence > cx.env.cluster.fence && self.ensure_compared_with(cx, from) {
            self.raise_fence(cx, fence);
        }
    }

    /// Raises the fence, unless it is already as high. Gossip spreads it to the other nodes.
    pub fn raise_fence(&mut self, cx: &mut Cx, fence: u64) {
        if fence > cx.env.cluster.fence {
            self.change(cx, |cluster| cluster.fence = cluster.fence.max(fence));
        }
    }

    /// Answers an operator's call once the changed state is on disk.
    pub fn answer_when_saved(&mut self, cx: &mut Cx, call: CallId, plan: Option<Plan>) {
        if self.saved == self.state_to_save(cx) {
            admin_reply(cx, call, Ok(plan));
            return;
        }

        self.unanswered_calls.push(UnansweredCall {
            call,
            plan,
            revision: self.revision,
        });
        self.save(cx);
    }

    /// Reports to the other members that this node has durably stored `partition`, as its saved ring
    /// requires.
    pub fn report_received(&mut self, cx: &mut Cx, partition: Partition) {
        let me = cx.me();
        cx.event(Event::PartitionReceived { partition });
        self.change(cx, |cluster| {
            cluster
                .members
                .update(me, |member| _ = member.progress.received.insert(partition));
        });
    }

    pub fn on_message(&mut self, cx: &mut Cx, from: NodeId, message: MembershipMessage) {
        if cx.env.cluster.is_gone(from) {
            // The sender may not know that it has left, or may have been restarted. Send it the current
            // state.
            if let MembershipMessage::Digest { digest, ready, .. }
            | MembershipMessage::Greeting { digest, ready, .. } = message
                && (digest != cx.env.cluster_digest || !ready)
            {
                send_state(cx, from);
            }
            return;
        }

        match message {
            MembershipMessage::Digest { digest, ready, check } => {
                cx.startup.note_question(from, check);
                // A node sends its first digests before its store has reported a mark.
                if !ready {
                    self.marks.note_restart(from);
                }
                self.tell_starting_peer(cx, from, ready, check);

                // This message does not say whether the peer has all its data, but the cluster state does.
                let is_lost = cx.startup.latest_cluster(cx.env).is_lost(from);
                self.on_digest(
                    cx,
                    from,
                    digest,
                    PeerData::reported(ready, !is_lost, check),
                    None,
                    check,
                );
            }
            MembershipMessage::Greeting {
                digest,
                ready,
                whole,
                mine,
                yours,
                check,
            } => {
                cx.startup.note_question(from, check);
                self.marks.note_boot(from, mine);
                self.tell_starting_peer(cx, from, ready, check);

                self.marks.note(from, mine);
                if let Some(seen) = cx.startup.boot_that_had_more(cx.env, yours) {
                    self.declare_stale(cx, seen);
                }
                let data = PeerData::reported(ready, whole, check);
                self.on_digest(cx, from, digest, data, Some(mine.boot), check);
            }
            MembershipMessage::State {
                cluster,
                ready,
                receipt,
                check,
            } => {
                cx.startup.note_question(from, check);
                self.on_state(cx, from, &cluster, ready, check);
                if receipt == Receipt::Wanted {
                    self.owe_receipt(cx, from);
                }
            }
            MembershipMessage::Occupied(conflict) => {
                let must_yield = cx
                    .startup
                    .note_rejection(cx.env, cx.now.monotonic, from, conflict);
                if must_yield {
                    self.declare_stale(cx, cx.env.boot.number);
                }
            }
        }
    }

    /// Sends a `peer` that is not serving what this node remembers of its store. That must arrive before the cluster
    /// state, with which the peer may start to serve.
    fn tell_starting_peer(&self, cx: &mut Cx, peer: NodeId, ready: bool, check: Option<DiskCheck>) {
        let is_rechecking = check.is_some_and(|check| check.is_waiting) && cx.startup.is_safe();
        if cx.startup.is_serving() && (!ready || is_rechecking) {
            self.send_digest(cx, peer);
        }
    }

    fn on_digest(
        &mut self,
        cx: &mut Cx,
        from: NodeId,
        digest: ClusterDigest,
        data: PeerData,
        boot: Option<u64>,
        check: Option<DiskCheck>,
    ) {
        cx.startup.note_answer(cx.env, cx.now.monotonic, from, data, boot);

        let ready = data.is_serving();
        if !ready {
            cx.env.liveness.note_starting(from, cx.now.monotonic);
        }

        if digest != cx.env.cluster_digest {
            // A node that is starting on an empty disk has only assumptions about the cluster. A serving peer
            // knows better, and sends its state as soon as it hears from this node.
            let is_assumed = cx.startup.is_checking_new_disk(cx.env);
            if !(is_assumed && ready) {
                send_state(cx, from);
            } else if !self.all_peers(cx).contains(&from) {
                // The peer joined after the bootstrap, so this node does not know it, and has sent it
                // nothing. All peers that this node knows may have left.
                self.send_digest(cx, from);
            }
        } else {
            cx.startup.note_compared(cx.env, from, &cx.env.cluster);
            cx.startup.note_judgement(from, &cx.env.cluster, ready, check);
        }

        if digest == cx.env.cluster_digest || cx.env.boot.cluster.is_some() {
            self.serve_if_cleared(cx, Some(data));
        }
    }

    fn on_state(
        &mut self,
        cx: &mut Cx,
        from: NodeId,
        theirs: &Cluster,
        ready: bool,
        check: Option<DiskCheck>,
    ) {
        cx.startup.note_if_waiting_to_join(cx.env);
        if !cx.env.cluster.is_same_cluster(theirs) {
            if !cx.startup.has_assumed_wrong_cluster(cx.env, theirs, ready) {
                cx.event(Event::Foreign { node: from });
                return;
            }
            cx.env.forget_assumed_founding();
        }

        self.check_own_store(cx, theirs);
        let is_complete = theirs.members.get(&from).is_some_and(|member| !member.lost.value);
        let data = PeerData::reported(ready, is_complete, check);
        cx.startup.note_judgement(from, theirs, ready, check);
        if cx.startup.stage() == Stage::Stale {
            cx.startup.note_answer(cx.env, cx.now.monotonic, from, data, None);
            Self::note_state_while_stale(cx, from, theirs);
            return;
        }

        let is_lost = cx.startup.lacks_data(cx.env, theirs);
        let was_lost = cx.env.cluster.is_lost(cx.me());
        let is_recovering_stale_disk = cx.startup.keeps_stale_data() && was_lost;
        cx.startup.note_compared(cx.env, from, theirs);

        let differs = *theirs != *cx.env.cluster;
        if differs {
            self.merge_state(cx, theirs);
        }

        if is_recovering_stale_disk {
            self.change(cx, Cluster::void_stamps);
        }
        if is_lost || is_recovering_stale_disk {
            // This must come after the merge. The peers' state may contain this node's earlier contact, with
            // a higher count than this node had. That must not replace the new one.
            self.update_own_entry(cx);
            cx.env.needs_recovery |= is_lost;
        }
        // Only this process knows when it has recovered. Any peer may still bring the report of an earlier one.
        if (is_lost || was_lost) && !cx.env.cluster.is_lost(cx.me()) {
            self.set_lost(cx, true);
        }

        // A serving node answers one that is still starting. Two starting nodes must not answer each other,
        // because they would never stop.
        let is_awaited = !ready && cx.startup.is_serving();
        let is_news =
            (differs || is_lost) && *cx.env.cluster != *theirs && !cx.has(Flaw::MetadataTiePrefersLocal);
        let shares_news = is_news && (is_lost || self.try_spend_answer(cx, from));
        if shares_news || is_awaited {
            send_state(cx, from);
        }
        self.serve_if_cleared(cx, Some(data));
    }

    fn merge_state(&mut self, cx: &mut Cx, theirs: &Cluster) {
        let mut merged = Cluster::clone(&cx.env.cluster);
        merged.merge_with_staged(theirs);
        if cx.has(Flaw::MetadataTiePrefersLocal) {
            merged.keep_own_props_on_tie(&cx.env.cluster);
        }
        self.adopt(cx, merged);
    }

    /// Allows one answer per peer and interval. While the state changes faster than a round trip, every
    /// answer is outdated on arrival and would be answered in turn, until the link is saturated.
    fn try_spend_answer(&mut self, cx: &Cx, from: NodeId) -> bool {
        if cx.time().since(self.answered_since) >= cx.env.config.gossip_interval {
            self.answered_since = cx.time();
            self.answered.clear();
        }
        self.answered.insert(from)
    }

    pub fn on_timer(&mut self, cx: &mut Cx, work: WorkInProgress) {
        self.timer = None;
        self.judge_disk(cx);
        if cx.startup.stage() == Stage::Stale {
            self.keep_data_if_cleared(cx);
            assert!(
                cx.startup.stage() == Stage::Stale || cx.env.needs_recovery,
                "a node keeps a stale disk without fetching the rest"
            );
            self.send_digest_to_all(cx);
            self.rearm(cx);
            return;
        }

        if !cx.startup.is_serving() {
            self.serve_if_cleared(cx, None);
            if cx.startup.is_waiting(cx.env) {
                self.send_digest_to_all(cx);
            } else {
                self.send_digest_to_many(cx);
            }
        } else if self.has_news {
            self.has_news = false;
            for node in self.random_peers(cx, FAN_OUT) {
                send_state(cx, node);
            }
        } else if let Some(node) = self.random_peers(cx, 1).pop() {
            self.send_digest(cx, node);
        }

        self.greet_waiting_peers(cx);

        let has_recovered = cx.env.recovering.is_empty() && !cx.env.needs_recovery;
        if cx.env.cluster.is_lost(cx.me()) && has_recovered && cx.startup.is_serving() {
            self.set_lost(cx, false);
        }

        self.save(cx);
        self.report_progress(cx, work);
        self.rearm(cx);
    }

    fn greet_waiting_peers(&mut self, cx: &mut Cx) {
        for node in core::mem::take(&mut self.peers_to_greet) {
            // A serving peer does not answer a digest that equals its own, so the comparison would never end.
            let is_compared = cx.startup.is_compared_with(cx.env, node);
            let digest = if is_compared {
                cx.env.cluster_digest
            } else {
                ClusterDigest::default()
            };
            self.greet(cx, node, digest);
        }
    }

    fn state_to_save(&self, cx: &Cx) -> SavedState {
        SavedState {
            digest: cx.env.cluster_digest,
            ring: cx.env.cluster.ring.version(),
            fence: cx.startup.fence_to_save(cx.env, self.saved.fence),
            reaping_fence: cx.env.cluster.reaping_fence(),
            copy_round: cx.env.cluster.copy_round(),
            note: cx.startup.disk_note().clone(),
            revision: self.revision,
        }
    }

    /// Saves the state, unless it is already on disk.
    ///
    /// On a new disk, the node saves nothing until it has heard from the cluster. Otherwise the next start
    /// would find a cluster state, and would not notice that the disk may have replaced a lost one.
    pub fn save(&mut self, cx: &mut Cx) {
        if cx.startup.is_checking_new_disk(cx.env) {
            return;
        }

        let state = self.state_to_save(cx);
        if self.saving.is_none() && state != self.saved && cx.storage_has_room() {
            let mut cluster = Arc::clone(&cx.env.cluster).with_disk_note(cx.me(), &state.note);
            if state.fence < cluster.fence {
                Arc::make_mut(&mut cluster).fence = state.fence;
            }
            self.saving = Some(state);
            cx.storage(StorageOp::SaveCluster { cluster }, Waiter::ClusterSaved);
        }
    }

    pub fn on_saved(&mut self, cx: &mut Cx, is_saved: bool) {
        self.has_failed_to_save = !is_saved;
        if let Some(state) = self.saving.take()
            && is_saved
        {
            cx.startup.on_state_saved();
            self.saved = state;
        }

        let saved = self.saved.revision;
        let decided = self
            .unanswered_calls
            .extract_if(.., |waiting| waiting.revision <= saved || !is_saved);
        for UnansweredCall { call, plan, revision } in decided {
            let result = if revision <= saved {
                Ok(plan)
            } else {
                Err(PlanError::NotKept)
            };
            admin_reply(cx, call, result);
        }

        let is_urgent = !self.has_saved_reaping(cx.env);
        if !self.unanswered_calls.is_empty() || (is_saved && is_urgent) {
            self.save(cx);
        }
        if is_saved {
            self.give_receipts(cx);
        }
        self.gossip_soon(cx);
    }

    /// Reports a version of the ring once it is on disk and no request uses an older one. Reports that this
    /// node has left once it has nothing more to hand off.
    fn report_progress(&mut self, cx: &mut Cx, work: WorkInProgress) {
        let me = cx.me();
        let version = cx.env.cluster.ring.version();
        let Some(member) = cx.env.cluster.members.get(&me) else {
            return;
        };

        let is_new = member.progress.seen < version;
        let is_unreported = member.status.is_active() && (is_new || cx.env.cluster.awaits_step_report(me));
        let is_adopted =
            self.saved.ring == version && work.oldest_ring.is_none_or(|oldest| oldest >= version);
        if cx.startup.is_serving() && is_unreported && is_adopted {
            let store = cx.env.boot.store;
            let is_founder = cx.env.config.founders.contains(&me);
            self.change(cx, |cluster| {
                cluster.report_step(me);
                if !is_new {
                    return;
                }

                if is_founder {
                    cluster.propose_id(me, store);
                }
                let progress = Progress {
                    seen: version,
                    received: BTreeSet::new(),
                };
                cluster.members.update(me, |member| member.progress = progress);
            });
            return;
        }

        let has_reported_ring = member.progress.seen == version;
        let has_handed_off = cx.env.cluster.ring.phase().is_none() && has_reported_ring && work.is_drained;
        self.advance_leaving(cx, work, has_handed_off);
    }

    fn advance_leaving(&mut self, cx: &mut Cx, work: WorkInProgress, has_handed_off: bool) {
        let me = cx.me();
        if !cx.env.cluster.is_relieved(me) {
            self.relieved_at = None;
            self.is_closing = false;
            return;
        }

        let relieved_at = *self.relieved_at.get_or_insert(cx.time());
        self.is_closing |= has_handed_off && cx.time() >= relieved_at + cx.env.config.leave_wait;

        if self.is_closing && has_handed_off && work.oldest_ring.is_none() && !work.has_puts {
            assert!(cx.env.hint_totals.totals().is_empty(), "a node leaves with hints");
            assert!(
                cx.env.pending_storage.busy_since().is_none(),
                "a node leaves while it stores a write"
            );
            self.change(cx, |cluster| cluster.set_status(me, MemberStatus::Left));
        }
    }

    fn random_peers(&mut self, cx: &mut Cx, count: usize) -> Vec<NodeId> {
        // Refreshes the cached list.
        self.all_peers(cx);
        self.peers.choose(count, || cx.random())
    }

    fn all_peers(&mut self, cx: &Cx) -> &[NodeId] {
        self.peers
            .update(&cx.startup.latest_cluster(cx.env).members, &cx.env.config)
    }

    /// Sends the digest to at most [`PEERS_ASKED_MAX`] random peers. That is enough to reach one that knows
    /// the current state.
    fn send_digest_to_many(&mut self, cx: &mut Cx) {
        if self.all_peers(cx).len() <= PEERS_ASKED_MAX {
            self.send_digest_to_all(cx);
            return;
        }
        for node in self.random_peers(cx, PEERS_ASKED_MAX) {
            self.send_digest(cx, node);
        }
    }

    fn send_digest_to_all(&mut self, cx: &mut Cx) {
        let peers = self.all_peers(cx).to_vec();
        for node in peers {
            self.send_digest(cx, node);
        }
    }

    /// Sends `node` the digest of the cluster state. Once this node knows how much its own store contains, it
    /// adds what it remembers of the store of `node`.
    fn send_digest(&self, cx: &mut Cx, node: NodeId) {
        self.greet(cx, node, cx.env.cluster_digest);
    }

    /// Sends `node` the cluster state, and a digest that matches no state, so that it replies with its own.
    pub fn swap_states(&self, cx: &mut Cx, node: NodeId) {
        send_state(cx, node);
        self.ask_for_state(cx, node);
    }

    fn greet(&self, cx: &mut Cx, node: NodeId, digest: ClusterDigest) {
        let ready = is_ready(cx);
        let check = Some(cx.startup.disk_check(cx.env, node));
        let is_lost = cx.env.cluster.is_lost(cx.me());
        let message = match cx.startup.own_mark() {
            Some(mine) => {
                let is_complete = ready && !is_lost;
                let yours = self.marks.of(node);
                MembershipMessage::Greeting {
                    digest,
                    ready,
                    whole: is_complete,
                    mine,
                    yours,
                    check,
                }
            }
            None => MembershipMessage::Digest { digest, ready, check },
        };
        cx.send(node, Message::Membership(message));
    }

    fn gossip_soon(&mut self, cx: &mut Cx) {
        let soon = cx.time() + cx.env.config.gossip_interval / FAST_GOSSIP_FACTOR;
        if self.timer.is_none_or(|at| at > soon) {
            cx.rearm(&mut self.timer, soon, Timer::Gossip);
        }
    }

    fn rearm(&mut self, cx: &mut Cx) {
        let interval = cx.env.config.gossip_interval;
        let me = cx.me();
        let is_busy = !self.is_idle(&cx.env.cluster, me) || !cx.startup.is_serving();
        let interval = if is_busy {
            interval / FAST_GOSSIP_FACTOR
        } else {
            interval
        };
        cx.rearm(&mut self.timer, cx.time() + interval, Timer::Gossip);
    }

    pub fn check_invariants(&self, node: &Inspection) {
        assert!(node.has_timer(self.timer, Timer::Gossip), "gossip has no timer");
        assert!(
            self.saved.revision <= self.revision,
            "the saved cluster state is newer than the current one"
        );

        if self.saving.is_some() {
            assert!(
                node.may_await_store(|waiter| matches!(waiter, Waiter::ClusterSaved)),
                "gossip waits for a save that is not running"
            );
        }
        if let Some(waiting) = self.unanswered_calls.first() {
            assert!(
                waiting.revision >= self.saved.revision,
                "an operator waits for a change that is saved"
            );
        }
    }
}
