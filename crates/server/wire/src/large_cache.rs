//! An LRU cache for large values. Off-the-shelf caches reject a value that exceeds their entire capacity,
//! which is exactly the value whose miss costs most.

use std::collections::BTreeMap;

/// A cache that holds its largest value, plus others up to a limit in bytes.
#[derive(Clone, Debug)]
pub struct LargeCache<K, V> {
    entries: BTreeMap<K, Entry<V>>,
    bytes_max: u64,
    bytes: u64,
    uses: u64,
}

#[derive(Clone, Debug)]
struct Entry<V> {
    value: V,
    bytes: u64,
    last_use: u64,
}

impl<K: Clone + Ord, V> LargeCache<K, V> {
    pub fn new(bytes_max: u64) -> Self {
        Self {
            entries: BTreeMap::new(),
            bytes_max,
            bytes: 0,
            uses: 0,
        }
    }

    /// Returns the total size of the values, including the largest.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns the value of `key`, and marks it as the most recently used.
    pub fn get(&mut self, key: &K) -> Option<&V> {
        let entry = self.entries.get_mut(key)?;
        self.uses += 1;
        entry.last_use = self.uses;
        Some(&entry.value)
    }

    pub fn remove(&mut self, key: &K) -> Option<V> {
        let entry = self.entries.remove(key)?;
        self.bytes -= entry.bytes;
        Some(entry.value)
    }

    pub fn drain(&mut self) -> impl Iterator<Item = V> {
        self.bytes = 0;
        std::mem::take(&mut self.entries)
            .into_values()
            .map(|entry| entry.value)
    }

    /// Inserts an entry and returns the evicted ones, which never include the new entry.
    pub fn insert(&mut self, key: K, value: V, bytes: u64) -> Vec<(K, V)> {
        self.remove(&key);
        self.uses += 1;
        self.bytes += bytes;
        self.entries.insert(
            key,
            Entry {
                value,
                bytes,
                last_use: self.uses,
            },
        );

        let mut evicted = Vec::new();
        while let Some(oldest) = self.next_victim() {
            if let Some(value) = self.remove(&oldest) {
                evicted.push((oldest, value));
            }
        }
        evicted
    }

    /// Returns the least recently used key, if the values exceed the limit even without the largest.
    fn next_victim(&self) -> Option<K> {
        let excess = self.bytes.checked_sub(self.bytes_max)?;
        if self.entries.values().any(|entry| entry.bytes >= excess) {
            return None;
        }

        self.entries
            .iter()
            .min_by_key(|(_, entry)| entry.last_use)
            .map(|(key, _)| key.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_largest_value_does_not_count() {
        let mut cache = LargeCache::new(10);
        assert_eq!(cache.insert('a', (), 100), []);
        assert_eq!(cache.insert('b', (), 5), []);
        assert_eq!(cache.insert('c', (), 5), []);
        cache.get(&'a');
        assert_eq!(cache.insert('d', (), 5), [('b', ())]);
        assert_eq!(cache.insert('e', (), 50), [('c', ()), ('a', ())]);
        assert_eq!(cache.insert('e', (), 500), []);
    }
}
