//! Writes the versions of an export again after their key was deleted. Under their own dots, they would lose against the
//! tombstone.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{Actor, Context, Dot, Siblings, Value, Version, VersionVector};
use crate::canonical::digest;
use crate::datatype::MergedValue;
use crate::id::StoreId;
use crate::time::WallTime;

impl Siblings {
    /// Returns the values of this state as new versions, which replace this state and outlive everything in `deleted`.
    ///
    /// The new dots are a hash of both. So they name these versions only, and a repetition gives no further siblings.
    #[must_use]
    pub fn undeleted(&self, deleted: &Context) -> Self {
        let mut past = self.context().0;
        past.join(&deleted.0);
        let past = past.with_latest(WallTime::default());
        let hash = digest(&(self.digest(), &past));
        let mut versions = Vec::new();
        let mut kinds = Vec::new();
        let has_data_type = MergedValue::of_any(self).is_some();
        for (sequence, old) in (0..).zip(self.versions()) {
            let store = StoreId(hash as u64);
            let boot = (hash >> 64) as u64;
            let dot = Dot { actor: Actor { store, boot, sequence, ..old.dot.actor }, counter: 1 };
            let (value, past) = match &old.value {
                // The past of a plain value would remove the elements of a data type beside it.
                Value::Data(_) if has_data_type => (old.value.clone(), VersionVector::EMPTY),
                Value::Data(_) => (old.value.clone(), past.clone()),
                Value::DataType(value) if !kinds.contains(&value.kind()) => {
                    kinds.push(value.kind());
                    let Some(mut merged) = MergedValue::of(self, value.kind()).value else { continue };
                    Arc::make_mut(&mut merged).rewrite(dot);
                    // The tombstone stays, as it does beside a change.
                    (Value::DataType(merged), self.context().0.with_latest(WallTime::default()))
                }
                Value::DataType(_) | Value::Tombstone => continue,
            };
            let written_at = deleted.write_time(old.written_at);
            versions.push(Version { dot, past, written_at, value, ..old.clone() });
        }
        Self::from_versions(versions)
    }
}
