//! A hash map that hides its iteration order, so that the order cannot influence a run. Oracles only need
//! lookups.
//!
//! The hasher is not randomly seeded, so performance is also the same in every run.

#[expect(clippy::disallowed_types, reason = "its iteration order is not exposed")]
type Map<K, V> = std::collections::HashMap<K, V, rustc_hash::FxBuildHasher>;

#[derive(Clone, Debug)]
pub struct Lookup<K, V>(Map<K, V>);

impl<K, V> Default for Lookup<K, V> {
    fn default() -> Self {
        Self(Map::default())
    }
}

impl<K: std::hash::Hash + Eq, V> Lookup<K, V> {
    pub fn get(&self, key: &K) -> Option<&V> {
        self.0.get(key)
    }

    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.0.get_mut(key)
    }

    pub fn get_or_insert_with(&mut self, key: K, value: impl FnOnce() -> V) -> &mut V {
        self.0.entry(key).or_insert_with(value)
    }

    pub fn get_or_default(&mut self, key: K) -> &mut V
    where
        V: Default,
    {
        self.0.entry(key).or_default()
    }

    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        self.0.insert(key, value)
    }

    pub fn remove(&mut self, key: &K) -> Option<V> {
        self.0.remove(key)
    }

    pub fn any(&self, is_wanted: impl Fn(&V) -> bool) -> bool {
        self.0.values().any(is_wanted)
    }

    pub fn clear(&mut self) {
        self.0.clear();
    }

    /// Removes the entries for which `keep` returns `false`. The order is arbitrary, so `keep` must depend
    /// only on its arguments.
    pub fn retain(&mut self, keep: impl FnMut(&K, &mut V) -> bool) {
        self.0.retain(keep);
    }

    /// Updates every value. The order is arbitrary, so `change` must depend only on its argument.
    pub fn change_each(&mut self, mut change: impl FnMut(&mut V)) {
        for value in self.0.values_mut() {
            change(value);
        }
    }
}
