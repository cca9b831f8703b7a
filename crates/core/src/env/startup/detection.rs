//! The signs by which a node learns from a peer that its own disk is stale, lost or damaged.
//!
//! Boot counts alone cannot distinguish a copy of a disk from its original, because the copy may have been
//! started more often. So peers also remember [how much a store contained](StoreMark), and the cluster state
//! records a fence that every member has saved.

use super::boot_log::find_fork;
use super::{LocalData, Stage, Startup, last_known_boot};
use crate::env::cx::Env;
use crate::model::flaw::Flaw;
use crate::model::membership::{Cluster, LastBoot, MemberStatus, StoreMark};
use crate::model::ring::RingVersion;

impl Startup {
    /// Returns the boot in which this store contained more than at the start of this one, according to the
    /// mark that a peer `remembered`.
    pub fn boot_that_had_more(&self, env: &Env, remembered: Option<StoreMark>) -> Option<u64> {
        let remembered = remembered?;
        let own = self.mark_at_start?;
        if env.config.flaw == Some(Flaw::CopyTakenForLatest) || self.keeps_stale_data() {
            return None;
        }

        remembered.lacks(&own).then_some(remembered.boot)
    }

    /// Returns the boot of this store that peers know, if it supersedes this one: it is later, it has the
    /// same number, or this node has since run on another store.
    pub fn newer_boot(&self, env: &Env, theirs: &Cluster) -> Option<u64> {
        let seen = last_known_boot(env, theirs)?;
        let has_moved_on = env.boot.cluster.is_some()
            && last_boot_of_unknown_store(env, theirs).is_some_and(|boot| boot > 0);
        (has_moved_on || seen.outdates(&self.boot)).then_some(seen.number)
    }

    /// Returns whether this boot continues even if a copy of its disk was started later.
    pub fn outranks_copies(&self, env: &Env) -> bool {
        (self.has_served && self.stage != Stage::Stale && self.has_majority(env)) || self.keeps_stale_data()
    }

    /// Adopts the number of a later boot of this store that the members know, so that they accept both.
    /// Returns `false` if there is none.
    pub fn adopt_boot_number(&mut self, env: &Env, theirs: &Cluster) -> bool {
        let Some(seen) = last_known_boot(env, theirs) else {
            return false;
        };
        if seen.number < self.boot.number {
            return false;
        }

        self.boot.number = seen.number;
        self.boot.nonces.extend(&seen.nonces);
        true
    }

    /// Returns whether this node was removed without knowing it, and may have acknowledged writes since. It
    /// must pass those on.
    pub fn has_stranded_writes(&self, env: &Env, theirs: &Cluster) -> bool {
        let was_removed_unawares = theirs.is_gone(env.config.node) && env.cluster.is_active(env.config.node);
        if !was_removed_unawares {
            return false;
        }

        let fork = find_fork(env, theirs, &theirs.boot_log(env.boot.store));
        let has_unknown_boot = fork.is_some_and(|fork| fork.fence.is_some());
        has_unknown_boot || self.first_unconfirmed_boot(env, theirs).is_some()
    }

    /// Returns whether the cluster has relied on this node having saved something that its disk lacks: a
    /// ring, or the fence of a reaping. A node that was still joining may not have been asked for the fence.
    pub fn has_forgotten_saved_state(&self, env: &Env, theirs: &Cluster, saved_ring: RingVersion) -> bool {
        let Some(saved) = &env.boot.cluster else {
            return self.has_missed_reaping_on_new_disk(env, theirs);
        };
        let Some(own) = theirs.members.get(&env.config.node) else {
            return false;
        };
        let has_planted_bug = matches!(
            env.config.flaw,
            Some(Flaw::ReapingForgottenByRestart | Flaw::CopyTakenForLatest)
        );
        if has_planted_bug || env.cluster.is_gone(env.config.node) {
            return false;
        }

        let was_asked =
            own.status.is_active() && saved.is_active(env.config.node) && saved.ring.phase().is_none();
        let has_missed = |fence| was_asked && fence > self.agreed_fence.max(saved.fence);
        let has_forgotten = match self.data {
            LocalData::KeptDespiteRisk => false,
            LocalData::Kept => has_missed(theirs.reaping_fence()),
            _ => has_missed(theirs.fence_saved_by_all()) || own.progress.seen > saved_ring,
        };

        // A node leaves only once it has no hints. This evidence survives a restore, unlike its reports.
        let predates_leave = own.status == MemberStatus::Left && env.hint_totals.homes().next().is_some();
        has_forgotten || predates_leave
    }

    /// Returns whether the cluster has reaped without this boot, which began on a new disk. It may have fetched
    /// deleted values from stale peers, or have been resumed from a snapshot.
    fn has_missed_reaping_on_new_disk(&self, env: &Env, theirs: &Cluster) -> bool {
        let fence = env.cluster.fence;
        self.has_served
            && env.cluster.is_active(env.config.node)
            && self.data == LocalData::NoConclusion
            && theirs.is_active(env.config.node)
            && theirs.fence_saved_by_all() > fence
            && theirs.has_reaped_since(fence)
    }

    /// Returns whether the disk contains the remains of a damaged store: data, but no cluster state.
    pub fn has_remains(&self, env: &Env) -> bool {
        let has_planted_bug = env.config.flaw == Some(Flaw::RemainsTakenForLatest);
        let has_data = self.mark_at_start.is_some_and(|mark| mark.commits > 0);
        !has_planted_bug && env.boot.cluster.is_none() && has_data
    }

    /// Returns whether `theirs` newly shows that these remains may contain deleted values: they belong to
    /// another store that served in the cluster, or it has reaped. Only the lost state could have shown that
    /// the disk is not older than that reaping.
    pub fn has_suspect_remains(&self, env: &Env, theirs: &Cluster) -> bool {
        if self.data != LocalData::NoConclusion || !self.has_remains(env) {
            return false;
        }

        let may_have_missed_reaping =
            theirs.is_active(env.config.node) && theirs.reaping_fence() > env.cluster.fence;
        may_have_missed_reaping || last_boot_of_unknown_store(env, theirs).is_some()
    }

    /// Returns whether this node must recover all its partitions, although it can keep its data: it has run
    /// on another store, or the ring has moved on without it, as after a restore from backups of different
    /// ages.
    pub fn lacks_data(&self, env: &Env, theirs: &Cluster) -> bool {
        if env.boot.cluster.is_none() {
            return self.has_lost_disk(env, theirs);
        }
        let me = env.config.node;
        let own = &env.cluster;

        // Only a restore counts, because a cancellation or a series of changes skips epochs too. On earlier
        // releases, the forgotten boots are the only trace of a restore.
        let is_forgotten = last_known_boot(env, theirs) == Some(&LastBoot::default());
        let restored = if is_forgotten {
            theirs.ring.epoch().0
        } else {
            theirs.restored_epoch()
        };
        let has_missed_steps = own.is_active(me) && restored > own.ring.epoch().0.saturating_add(1);

        theirs.is_active(me) && (has_missed_steps || last_boot_of_unknown_store(env, theirs).is_some())
    }

    /// Returns whether this node must adopt the cluster of `theirs`, although its own state describes a
    /// different one.
    ///
    /// A founding member on an empty disk assumes the first ring that its own release would create from its
    /// list of members. The real one differs if an earlier release bootstrapped the cluster, or if the list
    /// contains nodes that joined later.
    pub fn has_assumed_wrong_cluster(&self, env: &Env, theirs: &Cluster, is_peer_serving: bool) -> bool {
        if env.boot.cluster.is_some() || !env.cluster.has_same_layout(theirs) {
            return false;
        }

        (self.stage == Stage::Checking && is_peer_serving)
            || (theirs.is_active(env.config.node) && self.has_lost_disk(env, theirs))
    }

    /// Call this before merging a peer's cluster state.
    pub fn note_if_waiting_to_join(&mut self, env: &Env) {
        if !env.cluster.is_active(env.config.node) && env.cluster.ring.epoch().0 > 0 {
            self.has_waited_to_join = true;
        }
    }

    /// Returns whether this node has started on a new disk, although peers know an earlier store of it. It
    /// usually learns that before it serves, except in the first second of a new cluster.
    ///
    /// Peers that an earlier release restored from backups know no stores. But a member has had one if the
    /// cluster's ID was settled without it.
    fn has_lost_disk(&self, env: &Env, theirs: &Cluster) -> bool {
        if env.boot.cluster.is_some() {
            return false;
        }
        let other_store = last_boot_of_unknown_store(env, theirs);
        if env.config.flaw == Some(Flaw::EmptyStoreTakenForFirst) {
            return other_store > Some(0);
        }

        let me = env.config.node;
        let own = &env.cluster;
        let has_reported = own
            .members
            .get(&me)
            .is_some_and(|own| own.progress.seen > RingVersion::default());
        let has_missed_founding = theirs.is_active(me)
            && theirs.id().is_some()
            && own.id().is_none()
            && !has_reported
            && !self.has_waited_to_join;

        // The first peer may have had an old ring, in which this node has fewer partitions than its lost disk
        // had.
        let has_forgotten_a_ring = theirs
            .members
            .get(&me)
            .is_some_and(|member| member.progress.seen > own.ring.version());

        other_store.is_some() || has_missed_founding || has_forgotten_a_ring
    }
}

/// Returns the highest boot number among the stores of this node that `theirs` knows and this node does not.
fn last_boot_of_unknown_store(env: &Env, theirs: &Cluster) -> Option<u64> {
    let own = env.cluster.members.get(&env.config.node);
    let stores = theirs.members.get(&env.config.node)?.boots.iter();
    let unknown = stores.filter(|(store, _)| {
        **store != env.boot.store && own.is_none_or(|member| !member.boots.contains_key(store))
    });
    unknown.map(|(_, boot)| boot.number).max()
}
