//! Accounting for puts without a read. In buckets that keep a single value, such a put replaces all earlier
//! values.
//!
//! The checker reports a missing write as lost unless a later client had seen it. In these buckets that is
//! too strict: a write acknowledged before such a put started is overwritten, as both clients expect, even if
//! the nodes had already dropped it in favour of a concurrent write.
//!
//! A client that reads before it writes replaces only what it has read.

use cartwheel_check::{LostWrite, WriteId};
use cartwheel_core::Key;

use super::Clients;

impl Clients {
    /// Removes from `lost` the writes that later puts have overwritten. `replacement` returns the write in
    /// favour of which the nodes dropped a lost one, and `one_value_since` the time since which a key has
    /// kept a single value.
    pub(crate) fn remove_overwritten(
        &self,
        lost: &mut Vec<LostWrite>,
        replacement: impl Fn(WriteId) -> Option<(WriteId, u64)>,
        one_value_since: impl Fn(&Key) -> Option<u64>,
    ) {
        lost.retain(|LostWrite { write, .. }| {
            let Some((by, dropped_ns)) = replacement(write.id) else { return true };
            let Some(key) = self.truth.key_of(write.id) else { return true };
            // An unacknowledged put has also taken effect if it replaced the write.
            let began_ns = self.overwrites.get(&by).max(self.last_overwrite_ns.get(&key));
            let is_overwritten = began_ns.is_some_and(|began_ns| *began_ns >= write.ended_ns);
            !(is_overwritten && one_value_since(&self.keys()[key]).is_some_and(|ns| ns <= dropped_ns))
        });
    }

    pub(super) fn acknowledge_overwrite(&mut self, write: WriteId) {
        if let Some((key, began_ns)) = self.truth.key_of(write).zip(self.overwrites.get(&write)) {
            let last_ns = self.last_overwrite_ns.entry(key).or_default();
            *last_ns = (*began_ns).max(*last_ns);
        }
    }

    /// Returns the writes that the next put without a read will overwrite, on keys that receive such puts.
    /// Their fate is still undecided.
    pub(crate) fn not_yet_overwritten(&self) -> impl Iterator<Item = (&Key, WriteId)> {
        self.history.acked().filter_map(|write| {
            let key = self.truth.key_of(write.id)?;
            (*self.last_overwrite_ns.get(&key)? < write.ended_ns).then(|| (&self.keys()[key], write.id))
        })
    }
}
