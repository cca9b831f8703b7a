//! Lets the oracles forget old writes and requests. `run/checkpoints.rs` decides which.

use cartwheel_core::Key;
use cartwheel_core::id::RequestId;

use super::Oracle;
use crate::scenario::invariant::Invariant;
use crate::workload::{Obsolete, Truth};

impl Oracle {
    /// Forgets what is obsolete, which `truth` has already done. `is_old` returns whether all nodes have
    /// finished with a request.
    pub fn forget(
        &mut self,
        truth: &Truth,
        keys: &[Key],
        obsolete: &Obsolete,
        is_old: impl Fn(RequestId) -> bool,
    ) {
        self.fences.forget();

        for (key, floor) in obsolete
            .floors
            .iter()
            .map(|(key, floor)| (&keys[key.position()], *floor))
        {
            self.regular_reads.forget_before(key, floor);
            self.overlap.forget_writes_before(key, floor);
            self.handoff.forget_before(key, floor);
            if let Some(spent) = self.known.losses.spent.get_mut(key) {
                spent.forget_before(floor);
            }
            self.contexts.forget_before(key, floor);
            self.known.reaped_tombstones.forget_before(key, floor);
        }

        let is_remembered = |write: &_| !truth.is_forgotten(*write);
        self.applied.retain(is_remembered);
        self.destroyed.retain(is_remembered);
        self.expiry.retain(is_remembered);
        self.siblings.retain(is_remembered);
        self.version_drops.retain(is_remembered);
        self.hints_suffice.retain(is_remembered);

        self.dots.forget(&is_old);
        self.quorums.forget(&is_old);
        self.overlap.forget_puts(&is_old);
        self.once_per_request
            .forget(&is_old, |request| truth.of_request(request).is_some());

        self.data_types.forget(&obsolete.changes);
        self.findings.count(Invariant::Merged, obsolete.changes.len());
    }
}
