//! Carries out the decisions of [`Startup`](crate::env::startup::Startup) that change or send the cluster state.

use alloc::sync::Arc;

use super::Gossip;
use crate::env::cx::Cx;
use crate::env::missed_writes::MissedWrites;
use crate::env::startup::{PeerData, Stage, Verdict};
use crate::env::write_barrier::WriteBarrier;
use crate::io::boundary::event::Event;
use crate::io::boundary::output::Output;
use crate::io::message::envelope::Message;
use crate::io::message::{DiskCheck, MembershipMessage, Receipt};
use crate::model::flaw::Flaw;
use crate::model::id::NodeId;
use crate::model::membership::Cluster;

impl Gossip {
    /// Draws the conclusions from the members' answers, and publishes the boots that they have confirmed.
    pub(super) fn judge_disk(&mut self, cx: &mut Cx) {
        let boots = cx.startup.judge_disk(cx.env, cx.now);
        if boots.is_empty() {
            return;
        }

        let me = cx.me();
        let store = cx.env.boot.store;
        let may_have_served = cx.startup.has_served() || boots.len() > 1;
        if may_have_served || cx.env.cluster.logs_all_boots_of(store) {
            self.change(cx, |cluster| cluster.log_boots(me, store, &boots));
        }
    }

    /// Asks the members about the disk again, after a gap in time.
    pub fn recheck(&mut self, cx: &mut Cx) {
        let question = cx.random();
        cx.startup.recheck(cx.env, cx.now.monotonic, question);
        self.serve_if_cleared(cx, None);
        self.send_digest_to_all(cx);
        self.gossip_soon(cx);
    }

    pub fn serve_if_cleared(&mut self, cx: &mut Cx, trigger: Option<PeerData>) {
        self.judge_disk(cx);
        if cx.startup.verdict_after_start(cx.env, cx.time(), trigger) != Verdict::Serve {
            return;
        }

        cx.startup.assert_justified(cx.env, cx.time(), Verdict::Serve);
        let has_started = cx.startup.stage() == Stage::Checking;
        cx.startup.start_serving(cx.env, cx.now.monotonic);
        if !has_started {
            return;
        }

        if cx.env.boot.cluster.is_some() {
            self.update_own_entry(cx);
            MissedWrites::on_start(cx);
        }

        // Others must not rely on the remains of a damaged store, even if no peer has heard of it under its
        // former ID.
        let has_remains = cx.startup.has_remains(cx.env);
        cx.env.needs_recovery |= has_remains;
        if has_remains || cx.startup.is_store_damaged() {
            self.set_lost(cx, true);
        }

        // A copy of the disk must name each boot whose writes it has.
        if !cx.startup.is_confirmed() || !cx.startup.has_saved_state() {
            self.save(cx);
        }
    }

    /// Continues with the stale disk, if that is the verdict. The node's "not found" does not count until it
    /// has recovered the rest.
    pub(super) fn keep_data_if_cleared(&mut self, cx: &mut Cx) {
        let verdict = cx.startup.verdict_on_stale_disk(cx.env, cx.time());
        if !matches!(verdict, Verdict::Keep | Verdict::KeepDespiteRisk) {
            return;
        }

        cx.startup.assert_justified(cx.env, cx.time(), verdict);
        let latest = cx.startup.keep_data(cx.env, cx.now.monotonic, verdict);
        if verdict == Verdict::KeepDespiteRisk {
            cx.event(Event::OldDataKept);
        }
        if cx.startup.newer_boot(cx.env, &latest).is_some() {
            self.keep_boot_valid(cx, &latest);
        }

        // Under its stale ring, the node would fetch the wrong partitions and wait for the wrong members.
        self.change(cx, |cluster| {
            cluster.merge(&latest);
            cluster.void_stamps();
        });
        cx.env.needs_recovery = true;
        self.set_lost(cx, true);
    }

    /// Stops serving if `theirs` shows that the disk is stale or damaged.
    pub(super) fn check_own_store(&mut self, cx: &mut Cx, theirs: &Cluster) {
        if let Some(seen) = cx.startup.newer_boot(cx.env, theirs) {
            if cx.startup.outranks_copies(cx.env) {
                self.keep_boot_valid(cx, theirs);
            } else {
                self.declare_stale(cx, seen);
            }
        }

        if cx.startup.has_stranded_writes(cx.env, theirs)
            || cx
                .startup
                .has_forgotten_saved_state(cx.env, theirs, self.saved.ring)
        {
            self.declare_stale(cx, cx.env.boot.number);
        }

        if cx.startup.has_suspect_remains(cx.env, theirs) {
            cx.startup.distrust_data(cx.now.monotonic);
            self.declare_stale(cx, cx.env.boot.number);
        }
    }

    /// Handles a damaged store. It is used like any other, unless it `may_hold_reaped` values. Without a
    /// saved cluster state, the node first has to learn whether it has peers.
    pub fn on_store_damaged(&mut self, cx: &mut Cx, may_hold_reaped: bool) {
        cx.startup.on_store_damaged();
        let has_peers = cx.env.boot.cluster.is_some() && cx.env.cluster.active().any(|node| node != cx.me());
        if cx.startup.is_serving() || cx.startup.stage() == Stage::Rechecking {
            self.set_lost(cx, true);
        } else if may_hold_reaped && has_peers && !cx.has(Flaw::RemainsTakenForLatest) {
            cx.startup.distrust_data(cx.now.monotonic);
            self.declare_stale(cx, cx.env.boot.number);
        }
    }

    pub(super) fn declare_stale(&mut self, cx: &mut Cx, seen: u64) {
        if cx.startup.stage() == Stage::Stale {
            return;
        }

        cx.startup.declare_stale(cx.now.monotonic, seen);
        // Another boot may have agreed to reap keys that this one does not know about.
        cx.env.write_barrier = WriteBarrier::new(cx.time());

        self.send_digest_to_all(cx);
        cx.event(Event::OldCopy {
            seen,
            number: cx.env.boot.number,
        });
    }

    /// Learns who the members are, without adopting their state: if this node saved their fence, its disk
    /// would pass as the latest after a restart.
    pub(super) fn note_state_while_stale(cx: &mut Cx, from: NodeId, theirs: &Cluster) {
        let known = Arc::clone(cx.startup.latest_cluster(cx.env));
        cx.startup.note_state(cx.env, from, theirs);

        // Tell former members that they are gone. One of them may be running on a snapshot as old as
        // this node's, and the current members no longer contact it. Once this node has set its own disk
        // aside, it would take that member for a home, and fetch deleted keys from it.
        let latest = Arc::clone(cx.startup.latest_cluster(cx.env));
        for node in known.active().filter(|node| latest.is_gone(*node)) {
            if node != cx.me() {
                cx.send(
                    node,
                    Message::Membership(MembershipMessage::State {
                        cluster: Arc::clone(&latest),
                        ready: false,
                        receipt: Receipt::None,
                        check: Some(DiskCheck::default()),
                    }),
                );
            }
        }

        for (node, before, member) in latest.members.changed_since(&known.members) {
            if node != cx.env.config.node
                && before.is_none_or(|before| before.contact.value != member.contact.value)
            {
                cx.out.push(Output::Contact {
                    node,
                    contact: member.contact.value.clone(),
                });
            }
        }
    }

    /// Starts to compare cluster states with `peer` unless that
    /// [has been done](crate::env::startup::Startup::is_compared_with). Returns `true` if it has.
    pub fn ensure_compared_with(&mut self, cx: &mut Cx, peer: NodeId) -> bool {
        let has_compared = cx.startup.is_compared_with(cx.env, peer);
        if !has_compared && cx.startup.is_serving() {
            let is_new = self.peers_to_greet.insert(peer);
            if is_new {
                self.send_digest(cx, peer);
                self.gossip_soon(cx);
            }
        }
        has_compared
    }

    pub fn detect_former_peer(&mut self, cx: &mut Cx, from: NodeId, message: &Message) {
        if cx
            .startup
            .detect_former_peer(cx.env, cx.now.monotonic, from, message)
        {
            self.peers_to_greet.insert(from);
        }
    }

    /// Keeps this boot valid after a copy of its disk was started elsewhere.
    fn keep_boot_valid(&mut self, cx: &mut Cx, theirs: &Cluster) {
        if cx.startup.adopt_boot_number(cx.env, theirs) {
            let me = cx.me();
            let store = cx.env.boot.store;
            let boot = cx.startup.boot().clone();
            self.change(cx, |cluster| {
                cluster
                    .members
                    .update(me, |member| member.boots.entry(store).or_default().merge(&boot));
            });
        }
    }

    /// Records in the cluster state whether this node still lacks data, so that a restart does not forget it.
    pub(super) fn set_lost(&mut self, cx: &mut Cx, is_lost: bool) {
        assert!(
            is_lost || cx.env.recovering.is_empty(),
            "a recovering node reports that it has all data"
        );

        let me = cx.me();
        self.change(cx, |cluster| {
            cluster
                .members
                .update(me, |own| own.lost.set_if_different(me, is_lost));
        });
    }
}
