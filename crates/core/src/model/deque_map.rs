//! An ordered map for keys that are inserted and removed near its ends, like the IDs of in-flight operations.

use alloc::collections::VecDeque;

/// Insertion and removal take time proportional to the distance from the nearer end, so large values should
/// be boxed.
#[derive(Debug)]
pub(crate) struct DequeMap<K, V>(VecDeque<(K, V)>);

impl<K, V> Default for DequeMap<K, V> {
    fn default() -> Self {
        Self(VecDeque::new())
    }
}

impl<K: Ord, V> DequeMap<K, V> {
    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn contains_key(&self, key: &K) -> bool {
        self.position(key).is_ok()
    }

    pub fn get(&self, key: &K) -> Option<&V> {
        self.position(key).ok().map(|index| &self.0[index].1)
    }

    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.position(key).ok().map(|index| &mut self.0[index].1)
    }

    #[inline]
    pub fn insert(&mut self, key: K, value: V) {
        match self.position(&key) {
            Ok(index) => self.0[index].1 = value,
            Err(index) if index == self.len() => self.0.push_back((key, value)),
            Err(index) => self.0.insert(index, (key, value)),
        }
    }

    #[inline]
    pub fn remove(&mut self, key: &K) -> Option<V> {
        let entry = match self.position(key).ok()? {
            0 => self.0.pop_front(),
            index => self.0.remove(index),
        };
        entry.map(|(_, value)| value)
    }

    pub fn retain(&mut self, mut keep: impl FnMut(&V) -> bool) {
        self.0.retain(|(_, value)| keep(value));
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&K, &V)> {
        self.0.iter().map(|(key, value)| (key, value))
    }

    pub fn values(&self) -> impl DoubleEndedIterator<Item = &V> {
        self.0.iter().map(|(_, value)| value)
    }

    #[inline]
    fn position(&self, key: &K) -> Result<usize, usize> {
        match (self.0.front(), self.0.back()) {
            (Some((first, _)), _) if first == key => Ok(0),
            (_, Some((last, _))) if last == key => Ok(self.len() - 1),
            (_, Some((last, _))) if last > key => self.0.binary_search_by(|(other, _)| other.cmp(key)),
            _ => Err(self.len()),
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeMap;
    use alloc::vec::Vec;

    use super::*;

    cartwheel_laws::laws! {
        fn the_map_behaves_like_a_tree(steps: Vec<(u8, Option<u8>)>) -> bool {
            let mut map = DequeMap::default();
            let mut model = BTreeMap::new();
            steps.into_iter().all(|(key, value)| {
                let key = key % 16;
                assert_eq!(map.get(&key), model.get(&key));
                match value {
                    Some(value) => _ = (map.insert(key, value), model.insert(key, value)),
                    None => assert_eq!(map.remove(&key), model.remove(&key)),
                }
                map.iter().eq(&model)
            })
        }
    }
}
