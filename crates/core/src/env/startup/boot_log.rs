//! Finds the boot at which a copy of a disk diverged from its original. This module has no side effects.
//!
//! A node on a stale copy waits only for the members that the copy lists. If the cluster has different members by
//! now, their answers prove nothing, and a node that was alone has nobody to ask at all. It then acknowledges
//! writes without suspecting anything. Later, it cannot distinguish them from the writes that the original
//! had too, which may have been deleted since.
//!
//! So each store logs its confirmed boots in the cluster state. Any boot that the current members do not list ran on
//! the copy.
//!
//! A node that runs alone also reaps alone, so a copy is dated by the fence at the start of its first
//! unlisted boot. A sole member reaps nothing while its configuration lists a node that it has never heard
//! from. If it lists only itself and runs on the copy for longer than the retention, the cluster never learns
//! of the deletes that it has reaped. Its fences are no evidence against other nodes' disks.

use crate::env::cx::Env;
use crate::model::id::{NodeId, StoreId};
use crate::model::membership::boots::{BootLog, LoggedBoot};
use crate::model::membership::{Cluster, Register};

/// The maximum length of a log. Older boots are dropped.
pub(super) const BOOTS_MAX: usize = 64;
/// In a larger cluster, too many members would have to be rolled back together. Logs are shorter there, and only a
/// store that has served unconfirmed starts one.
const MEMBERS_MAX: usize = 8;
/// The count of a log is at least this times the ring's epoch. So the log that a copy continues under an old
/// ring never replaces that of the original, however often the copy is started.
const COUNTS_PER_EPOCH: u64 = 1 << 24;

/// The point at which a disk was copied, according to the logs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Fork {
    /// The first boot that the original did not have.
    pub first_boot: u64,
    /// The fence of the copy before it served separately, or `None` if it is not known to have served.
    pub fence: Option<u64>,
}

/// Whether any of the other members that a copy lists are still members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PeersOfCopy {
    /// No boot on the copy was confirmed while one of them was silent.
    SomeRemain,
    /// The copy had no reason to doubt its disk, so every ambiguous boot counts as new.
    NoneRemain,
}

impl BootLog {
    pub fn merge(&mut self, other: &Self) {
        self.0.merge(&other.0);
    }

    pub(super) fn boots(&self) -> &[LoggedBoot] {
        &self.0.value
    }

    /// Compares the log of a copy with that of its `original`. Returns `None` if no boot counts as new.
    fn fork_from(&self, original: &Self, peers: PeersOfCopy) -> Option<Fork> {
        let boots = self.boots();
        let known = original.boots();
        let shared = boots.iter().rposition(|boot| known.contains(boot));
        let next = boots.get(shared.map_or(0, |index| index + 1));

        // The logs can be ambiguous: a boot may have crashed before it saved its entry, or the last shared
        // boot may be in only one of them.
        let first_in_doubt = match (peers, shared) {
            (PeersOfCopy::SomeRemain, None) => return None,
            (PeersOfCopy::SomeRemain, Some(_)) => None,
            (PeersOfCopy::NoneRemain, Some(index)) => Some(boots[index].number.saturating_add(1)),
            (PeersOfCopy::NoneRemain, None) if boots.len() >= BOOTS_MAX => Some(0),
            (PeersOfCopy::NoneRemain, None) => None,
        };

        let first_boot = first_in_doubt
            .into_iter()
            .chain(next.map(|boot| boot.number))
            .min()?;
        Some(Fork {
            first_boot,
            fence: next.map(|boot| boot.fence),
        })
    }
}

impl Cluster {
    pub(crate) fn logs_all_boots_of(&self, store: StoreId) -> bool {
        self.members.roster().active.len() <= MEMBERS_MAX || !self.boot_log(store).boots().is_empty()
    }

    /// Adds the `new` boots to the log of the member's `store`, and marks it as continued under the current ring.
    pub(crate) fn log_boots(&mut self, node: NodeId, store: StoreId, new: &[LoggedBoot]) {
        let BootLog(Register {
            count,
            value: mut boots,
            ..
        }) = self.boot_log(store);
        let count_min = self.ring.epoch().0.saturating_mul(COUNTS_PER_EPOCH);
        if !self.is_active(node) || (new.is_empty() && (count >= count_min || boots.is_empty())) {
            return;
        }

        boots.extend(new);
        let boots_max = (BOOTS_MAX * MEMBERS_MAX / self.members.roster().active.len()).clamp(1, BOOTS_MAX);
        boots.drain(..boots.len().saturating_sub(boots_max));

        let log = BootLog(Register {
            count: count.saturating_add(1).max(count_min),
            by: node,
            value: boots,
        });
        self.set_boot_log(store, &log);
    }
}

/// Compares the boots of this disk with those that the members of `latest` know.
pub(super) fn find_fork(env: &Env, latest: &Cluster, original: &BootLog) -> Option<Fork> {
    let has_remaining_peer = env
        .cluster
        .active()
        .any(|node| node != env.config.node && !latest.is_gone(node));
    let peers = if has_remaining_peer {
        PeersOfCopy::SomeRemain
    } else {
        PeersOfCopy::NoneRemain
    };
    env.cluster.boot_log(env.boot.store).fork_from(original, peers)
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeMap;
    use core::ops::RangeInclusive;

    use super::*;
    use crate::model::ring::Ring;

    const N1: NodeId = NodeId(1);
    const STORE: StoreId = StoreId(7);

    fn alone() -> Cluster {
        Cluster::founded(&[N1], Ring::new(&[N1], 8, 1).unwrap(), 1, &BTreeMap::new())
    }

    fn after_boots(cluster: &Cluster, numbers: RangeInclusive<u64>, machine: u8) -> Cluster {
        let mut cluster = cluster.clone();
        for number in numbers {
            let boot = LoggedBoot {
                number,
                nonce: machine.into(),
                fence: 0,
            };
            cluster.log_boots(N1, STORE, &[boot]);
        }
        cluster
    }

    cartwheel_laws::laws! {
        fn the_fork_is_found_however_often_each_side_has_started(
            shared: u8,
            of_original: u8,
            of_copy: u8,
        ) -> bool {
            let [shared, of_original, of_copy] =
                [shared, of_original, of_copy].map(|count| u64::from(count % 60));
            let at_copy = after_boots(&alone(), 0..=shared, 1);
            let copy = after_boots(&at_copy, shared + 1..=shared + of_copy, 2);
            let mut original = after_boots(&at_copy, shared + 1..=shared + of_original, 1);
            original.ring = original.ring.moving_to([NodeId(2); 8].into());
            let mut merged = original;
            merged.log_boots(N1, STORE, &[]);
            merged.merge(&copy);
            let fork = copy.boot_log(STORE).fork_from(&merged.boot_log(STORE), PeersOfCopy::NoneRemain);
            fork == Some(Fork { first_boot: shared + 1, fence: (of_copy > 0).then_some(0) })
        }
    }

    #[test]
    fn without_a_shared_boot_all_count_as_new_unless_a_peer_remains() {
        let first_boot = |last, peers| {
            let log = after_boots(&alone(), 5..=last, 1).boot_log(STORE);
            assert!(log.boots().len() <= BOOTS_MAX);
            log.fork_from(&BootLog::default(), peers)
                .map(|fork| fork.first_boot)
        };
        assert_eq!(first_boot(10, PeersOfCopy::SomeRemain), None);
        assert_eq!(
            [10, 100].map(|last| first_boot(last, PeersOfCopy::NoneRemain)),
            [Some(5), Some(0)]
        );
    }
}
