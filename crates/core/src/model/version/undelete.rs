//! Restores exported versions after their key was deleted. Under their original dots, they would lose to the
//! tombstone.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{Actor, Context, Dot, Siblings, Value, Version, VersionVector};
use crate::model::canonical::digest;
use crate::model::datatype::MergedValue;
use crate::model::id::StoreId;
use crate::model::time::WallTime;

impl Siblings {
    /// Returns the values of this state as new versions, which replace this state and survive everything in
    /// `deleted`.
    ///
    /// The new dots are derived from a hash of both, so they are unique to these versions, and a retry
    /// creates no additional siblings.
    #[must_use]
    pub fn undeleted(&self, deleted: &Context) -> Self {
        let mut past = self.context().0;
        past.join(&deleted.0);
        let past = past.with_latest(WallTime::default());

        let hash = digest(&(self.digest(), &past));
        let store = StoreId(hash as u64);
        let boot = (hash >> 64) as u64;

        let mut versions = Vec::new();
        let mut kinds = Vec::new();
        let has_data_type = MergedValue::of_any(self).is_some();
        for (sequence, old) in (0..).zip(self.versions()) {
            let dot = Dot {
                actor: Actor {
                    store,
                    boot,
                    sequence,
                    ..old.dot.actor
                },
                counter: 1,
            };

            let (value, past) = match &old.value {
                // The causal history of a plain value would remove the elements of a sibling data type.
                Value::Data(_) if has_data_type => (old.value.clone(), VersionVector::EMPTY),
                Value::Data(_) => (old.value.clone(), past.clone()),
                // All siblings of one kind are restored as a single version.
                Value::DataType(value) if !kinds.contains(&value.kind()) => {
                    kinds.push(value.kind());
                    let Some(mut merged) = MergedValue::of(self, value.kind()).value else {
                        continue;
                    };
                    Arc::make_mut(&mut merged).rewrite(dot);
                    // The tombstone stays as a sibling, as it does after a data type operation.
                    (
                        Value::DataType(merged),
                        self.context().0.with_latest(WallTime::default()),
                    )
                }
                Value::DataType(_) | Value::Tombstone => continue,
            };

            let written_at = deleted.write_time(old.written_at);
            versions.push(Version {
                dot,
                past,
                written_at,
                value,
                ..old.clone()
            });
        }

        Self::from_versions(versions)
    }
}
