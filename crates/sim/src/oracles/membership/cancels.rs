//! Part of `RingConverge`: no other ring shares its epoch with the ring of a cancel. Otherwise fingerprints
//! would decide whether the cancel beats the next step of the ring change.

use std::collections::BTreeSet;

use cartwheel_check::{Skip, ViolationKind};
use cartwheel_core::id::NodeId;
use cartwheel_core::membership::MemberStatus;
use cartwheel_core::ring::RingVersion;

use crate::oracles::Findings;
use crate::oracles::findings::found;
use crate::scenario::promise::Promise;
use crate::util::words::seconds;
use crate::world::cluster_snapshot::ClusterSnapshot;

#[derive(Debug, Default)]
pub struct CancelOracle {
    /// The rings created by cancels.
    rings: BTreeSet<RingVersion>,
}

impl CancelOracle {
    pub fn on_cancel(&mut self, ring: RingVersion) {
        self.rings.insert(ring);
    }

    /// Called when `node` changes its ring. Must not be called while there are rival rings for another
    /// reason.
    pub fn on_ring_changed(&self, snapshot: &ClusterSnapshot<'_>, node: NodeId, findings: &mut Findings) {
        if self.rings.is_empty() {
            return;
        }

        // Members do not wait for a removed node, so they can be any number of steps ahead of it.
        let mut members = snapshot
            .statuses()
            .flat_map(|status| status.cluster().members.values());
        if members.any(|member| member.status == MemberStatus::Removed) {
            findings.skip(Skip::ClusterChanged);
            return;
        }

        let in_use = snapshot
            .statuses()
            .map(|status| status.cluster().ring.version())
            .collect();
        if let Some((cancel, rival)) = self.find_rival(&in_use) {
            let facts = found(ViolationKind::Other, node, snapshot.at_ns);
            findings.add(Promise::RingConverge, facts, || {
                let at = seconds(snapshot.at_ns);
                format!("at {at}, nodes use both {cancel}, which a cancel created, and {rival}")
            });
        }
    }

    /// Returns the ring of a cancel and another with the same epoch, if both are `in_use`.
    fn find_rival(&self, in_use: &BTreeSet<RingVersion>) -> Option<(RingVersion, RingVersion)> {
        self.rings.intersection(in_use).find_map(|cancel| {
            let rival = in_use
                .iter()
                .find(|ring| ring.epoch == cancel.epoch && *ring != cancel)?;
            Some((*cancel, *rival))
        })
    }
}

#[cfg(test)]
mod tests {
    use cartwheel_core::ring::RingEpoch;

    use super::*;

    #[test]
    fn only_a_ring_with_the_epoch_of_a_cancel_is_its_rival() {
        let ring = |epoch, fingerprint| RingVersion {
            epoch: RingEpoch(epoch),
            fingerprint,
        };
        let mut oracle = CancelOracle::default();
        oracle.on_cancel(ring(4, 1));
        assert_eq!(
            oracle.find_rival(&[ring(3, 1), ring(3, 2), ring(4, 1)].into()),
            None
        );
        assert_eq!(
            oracle.find_rival(&[ring(4, 1), ring(4, 2)].into()),
            Some((ring(4, 1), ring(4, 2)))
        );
    }
}
