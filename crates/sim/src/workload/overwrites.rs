//! Accounting for puts without a read. In buckets that keep a single value, such a put replaces all earlier
//! values.
//!
//! The checker reports a missing write as lost unless a later client had seen it. In these buckets that is
//! too strict: a write acknowledged before such a put started is overwritten, as both clients expect, even if
//! the nodes had already dropped it in favour of a concurrent write. But that put, or a write that started
//! after it, must survive: a put that has lost to an earlier write, or was destroyed, overwrites nothing, and is
//! itself lost.
//!
//! A client that reads before it writes replaces only what it has read.

use std::collections::BTreeMap;

use cartwheel_check::WriteId;

use super::{Clients, WriteSet};
use crate::util::index::KeyIndex;

impl Clients {
    /// Returns, for each key that receives puts without a read, the time up to which its acknowledged writes
    /// are overwritten, or 0 if none are. `survivors` returns the writes of a key that are not lost.
    pub(crate) fn overwritten_until_ns(
        &self,
        survivors: impl Fn(KeyIndex) -> WriteSet,
    ) -> BTreeMap<KeyIndex, u64> {
        let mut puts: BTreeMap<KeyIndex, Vec<WriteId>> = BTreeMap::new();
        for &put in self.overwrites.keys() {
            if let Some(key) = self.truth.key_of(put) {
                puts.entry(key).or_default().push(put);
            }
        }

        puts.into_iter()
            .map(|(key, puts)| (key, self.last_overwrite_ns(&puts, &survivors(key))))
            .collect()
    }

    /// Returns the start time of the last of `puts` that survives, or that was acknowledged and is older than
    /// a survivor. Returns 0 if there is none.
    fn last_overwrite_ns(&self, puts: &[WriteId], survivors: &WriteSet) -> u64 {
        let newest = survivors.without(&WriteSet::default()).max();
        let has_overwritten = |put: WriteId| {
            self.truth.is_among(put, survivors)
                || (self.truth.acknowledged_ns(put).is_some() && self.truth.place(put) < newest)
        };
        puts.iter()
            .rfind(|put| has_overwritten(**put))
            .map_or(0, |put| self.overwrites[put])
    }
}
