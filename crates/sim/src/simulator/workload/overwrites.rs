//! Accounts for puts without a read. In buckets that keep a single value, such a put replaces all earlier values.
//!
//! The checker reports every write as lost that no later client had seen. In these buckets that is too strict: a write
//! that was acknowledged before the put began is overwritten, as both clients expect. It is lost only if the put began
//! earlier. Then both were concurrent, or a wrong clock let the older one win.
//!
//! A client that reads before it writes replaces only what it has read. Its writes overwrite nothing else.

use cartwheel_check::{LostWrite, WriteId};
use cartwheel_core::Key;

use super::Clients;

impl Clients {
    /// Removes the writes from `lost` that later puts have overwritten. `replacement` returns the write for which the
    /// nodes dropped a lost one, and `one_value_since` the time since which a key keeps one value.
    pub(crate) fn remove_overwritten(
        &self,
        lost: &mut Vec<LostWrite>,
        replacement: impl Fn(WriteId) -> Option<(WriteId, u64)>,
        one_value_since: impl Fn(&Key) -> Option<u64>,
    ) {
        lost.retain(|LostWrite { write, .. }| {
            let Some((by, dropped_ns)) = replacement(write.id) else { return true };
            let is_replaced_later =
                self.overwrites.get(&by).is_some_and(|began_ns| *began_ns >= write.ended_ns);
            let since_ns = self.truth.key_of(write.id).and_then(|key| one_value_since(&self.keys()[key]));
            !(is_replaced_later && since_ns.is_some_and(|ns| ns <= dropped_ns))
        });
    }
}
