//! Accounts for puts without a read. In buckets that keep a single value, such a put replaces all earlier values.
//!
//! The checker reports every write as lost that no later client had seen. In these buckets that is too strict: a write
//! that was acknowledged before the put began is overwritten, as both clients expect. It is lost only if the put began
//! earlier. Then both were concurrent, or a wrong clock let the older one win.
//!
//! A client that reads before it writes replaces only what it has read. Its writes overwrite nothing else.

use cartwheel_check::{LostWrite, WriteId};

use super::Clients;
use crate::scenario::Scenario;

impl Clients {
    /// Removes the writes from `lost` that later puts have overwritten. `replacement` returns the write for which the
    /// nodes dropped a lost one.
    pub(crate) fn remove_overwritten(
        &self,
        scenario: &Scenario,
        lost: &mut Vec<LostWrite>,
        replacement: impl Fn(WriteId) -> Option<(WriteId, u64)>,
    ) {
        let is_in =
            |key: &str, bucket| key.starts_with(&format!("{}/", scenario.workload.kind.bucket(bucket)));
        lost.retain(|LostWrite { write, .. }| {
            let Some((by, dropped_ns)) = replacement(write.id) else { return true };
            let is_replaced_later =
                self.overwrites.get(&by).is_some_and(|began_ns| *began_ns >= write.ended_ns);
            let mut buckets = 0..scenario.workload.buckets;
            let forgets =
                buckets.any(|bucket| is_in(&write.key, bucket) && scenario.forgets_in(bucket, dropped_ns));
            !(is_replaced_later && forgets)
        });
    }
}
