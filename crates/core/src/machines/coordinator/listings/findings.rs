//! Remembers what the gets of an index query have found, so that a key with many disputed entries is read once.
//!
//! The entries of different keys are interleaved, so the terms of every key have to be kept until the query
//! reaches them. If they exceed the limit, the farthest are dropped, and the first of those is the *horizon*. Once
//! the query gets there, it forgets everything, and reads each key again.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use bytes::Bytes;

use crate::model::id::NodeId;
use crate::model::listing::Entry;

/// The memory for the keys of one query, and again for their terms.
const BYTES_MAX: usize = 2 << 20;
/// The approximate memory of a key or a term, besides its bytes.
const OVERHEAD_BYTES: usize = 128;

/// What a get has found, apart from the terms.
#[derive(Clone, Debug)]
pub(super) struct Finding {
    /// The nodes that have replied.
    pub by: Vec<NodeId>,
    /// Whether any of them has a version of the key, if only a tombstone.
    pub has_versions: bool,
}

#[derive(Debug, Default)]
pub(super) struct Findings {
    keys: BTreeMap<Bytes, Finding>,
    key_bytes: usize,
    /// All entries of `keys` from the query's position up to the horizon.
    entries: BTreeSet<Entry>,
    term_bytes: usize,
    horizon: Option<Entry>,
}

impl Findings {
    /// Returns the finding about the key of `entry`, and whether its value has the entry. Calls must be in the order
    /// of the entries.
    pub fn look_up(&mut self, entry: &Entry) -> Option<(&Finding, bool)> {
        if self.is_beyond_horizon(entry) {
            *self = Self::default();
        }
        while self.entries.first().is_some_and(|first| first < entry)
            && let Some(passed) = self.entries.pop_first()
        {
            self.term_bytes -= memory_of(&passed.term);
        }
        Some((self.keys.get(&entry.key)?, self.entries.first() == Some(entry)))
    }

    /// Adds a key that is not known yet. `terms` are those that the query has not passed, in order.
    pub fn insert(&mut self, key: &[u8], finding: Finding, terms: &[Bytes]) {
        if self.key_bytes + memory_of(key) > BYTES_MAX {
            *self = Self::default();
        }

        // These are copies, because a slice would keep a whole page or value in memory.
        let key = Bytes::copy_from_slice(key);
        for term in terms {
            let entry = Entry {
                term: Bytes::copy_from_slice(term),
                key: key.clone(),
            };
            if self.is_beyond_horizon(&entry) {
                break;
            }
            self.term_bytes += memory_of(term);
            self.entries.insert(entry);

            while self.term_bytes > BYTES_MAX
                && let Some(farthest) = self.entries.pop_last()
            {
                self.term_bytes -= memory_of(&farthest.term);
                self.horizon = Some(farthest);
            }
        }

        self.key_bytes += memory_of(&key);
        self.keys.insert(key, finding);
    }

    fn is_beyond_horizon(&self, entry: &Entry) -> bool {
        self.horizon.as_ref().is_some_and(|horizon| horizon <= entry)
    }
}

fn memory_of(name: &[u8]) -> usize {
    OVERHEAD_BYTES + name.len()
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;

    /// Returns a name of which about 16 fit.
    fn long_name(number: u8) -> Bytes {
        vec![number; BYTES_MAX / 16].into()
    }

    cartwheel_laws::laws! {
        /// Each of `disputed` is a term and a key, and whether the key's value has that term.
        fn what_is_remembered_is_true_and_within_the_limits(disputed: Vec<(u8, u8, bool)>) -> bool {
            let disputed: BTreeMap<(u8, u8), bool> =
                disputed.into_iter().map(|(term, key, has)| ((term % 32, key % 20), has)).collect();
            let names: Vec<Bytes> = (0..32).map(long_name).collect();
            let name = |number: u8| names[usize::from(number)].clone();

            let mut findings = Findings::default();
            for (&(term, key), &has_term) in &disputed {
                let entry = Entry { term: name(term), key: name(key) };
                if let Some((_, is_found)) = findings.look_up(&entry) {
                    if is_found != has_term {
                        return false;
                    }
                    continue;
                }

                let of_key = disputed.range((term, key)..).filter(|((_, other), has)| *other == key && **has);
                let terms: Vec<Bytes> = of_key.map(|((term, _), _)| name(*term)).collect();
                findings.insert(&entry.key, Finding { by: Vec::new(), has_versions: true }, &terms);
                if findings.key_bytes.max(findings.term_bytes) > BYTES_MAX {
                    return false;
                }
            }
            true
        }
    }
}
