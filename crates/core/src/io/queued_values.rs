//! Accounting for the bytes of the values waiting in a queue.
//!
//! Each change to a [large](DataType::is_large) set or map queues a full new version, but the versions share
//! nearly all of their memory. Such a value is therefore counted once, plus each additional version's delta
//! from the previous one.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::model::datatype::DataType;
use crate::model::version::{Actor, Siblings, Value};

/// The total size of the values in a queue.
#[derive(Debug, Default)]
pub struct QueuedValues {
    bytes: u64,
    large: BTreeMap<Family, Versions>,
    is_by_memory: bool,
}

/// The key under which the versions of one value are grouped. An actor belongs to a single key, so a clock's
/// first actor identifies the value. The number distinguishes copies that share no memory.
type Family = (Actor, usize);

#[derive(Debug)]
struct Versions {
    last: Arc<DataType>,
    count: usize,
}

/// One entry's share of [`QueuedValues`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Charge {
    /// The bytes that belong to this entry alone: its ordinary values, and the deltas of its large ones.
    bytes: u64,
    large: Vec<Family>,
    /// The full size of its large values, which it may share with other entries.
    large_bytes: u64,
}

impl Charge {
    /// Returns the total that remains once all other entries are removed.
    pub fn bytes_alone(&self) -> u64 {
        self.bytes + self.large_bytes
    }
}

impl QueuedValues {
    /// Creates a total in which a copy counts in full if it shares no memory with the others, for example
    /// because it was decoded separately.
    ///
    /// Equal inputs can then give different totals, so the core must not use this: a replay would diverge.
    pub fn by_memory() -> Self {
        Self {
            is_by_memory: true,
            ..Self::default()
        }
    }

    /// Returns the total in bytes.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Adds an entry that shares nothing with the others.
    pub fn add_bytes(&mut self, bytes: u64) -> Charge {
        self.bytes += bytes;
        Charge {
            bytes,
            ..Charge::default()
        }
    }

    /// Adds an entry with the values of `state`.
    pub fn add_state(&mut self, state: &Siblings) -> Charge {
        let mut charge = Charge {
            bytes: state.value_bytes(),
            ..Charge::default()
        };
        for version in state.versions() {
            if let Value::DataType(value) = &version.value
                && value.is_large()
            {
                self.add_large_value(value, version.dot.actor, &mut charge);
            }
        }

        self.bytes += charge.bytes;
        charge
    }

    /// Makes `value` the last version of its family, which is the one that counts in full. Of its size,
    /// `charge.bytes` keeps only the delta from the previous version.
    fn add_large_value(&mut self, value: &Arc<DataType>, writer: Actor, charge: &mut Charge) {
        let actor = value.clock().entries().first().map_or(writer, |dot| dot.actor);
        let family = (actor, if self.is_by_memory { value.origin() } else { 0 });

        let bytes = value.value_bytes();
        charge.bytes -= bytes;
        charge.large.push(family);
        charge.large_bytes += bytes;
        self.bytes += bytes;

        let mut count = 1;
        if let Some(earlier) = self.large.remove(&family) {
            charge.bytes += value.differing_bytes(&earlier.last).min(bytes);
            self.bytes -= earlier.last.value_bytes();
            count += earlier.count;
        }
        let last = Arc::clone(value);
        self.large.insert(family, Versions { last, count });
    }

    /// Removes the entry for which `charge` was returned.
    pub fn remove(&mut self, charge: &Charge) {
        self.bytes -= charge.bytes;
        for family in &charge.large {
            let versions = self.large.get_mut(family).expect("a charge is removed once");
            versions.count -= 1;
            if versions.count == 0 {
                self.bytes -= versions.last.value_bytes();
                self.large.remove(family);
            }
        }
    }

    /// Returns whether the total matches `charges`.
    pub(crate) fn is_sum_of<'a>(&self, charges: impl Iterator<Item = &'a Charge>) -> bool {
        let shared: u64 = self
            .large
            .values()
            .map(|versions| versions.last.value_bytes())
            .sum();
        self.bytes == shared + charges.map(|charge| charge.bytes).sum::<u64>()
    }
}
