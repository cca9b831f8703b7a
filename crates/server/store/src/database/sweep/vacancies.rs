//! A set of key ranges with bounded memory usage.

use std::collections::BTreeMap;
use std::mem;
use std::ops::Bound;

use cartwheel_core::time::WallTime;

/// The memory limit for one set of vacancies, and for the keys that are set during one sweep.
pub const BYTES_MAX: usize = 4 << 20;

/// A range of keys in which all entries are removed or have expired.
pub struct Vacancy {
    /// The exclusive end of the range.
    pub end: Vec<u8>,
    /// The latest expiry time among the entries. The vacancy is not valid before then.
    pub since: WallTime,
    /// An estimate of the steps saved by skipping the range.
    pub weight: u64,
}

#[derive(Default)]
pub struct Vacancies {
    /// The ranges do not overlap.
    by_start: BTreeMap<Vec<u8>, Vacancy>,
    bytes: usize,
}

impl Vacancies {
    /// Returns the vacancy that contains `key`.
    pub fn around(&self, key: &[u8]) -> Option<&Vacancy> {
        self.last_until(key)
            .map(|(_, last)| last)
            .filter(|last| *key < *last.end)
    }

    /// Returns the last vacancy that starts at or before `key`, with its first key.
    pub fn last_until(&self, key: &[u8]) -> Option<(&Vec<u8>, &Vacancy)> {
        self.by_start
            .range::<[u8], _>((Bound::Unbounded, Bound::Included(key)))
            .next_back()
    }

    /// Adds `vacancy`, joining it with those it overlaps. Any that are not valid at `now`, because the clock
    /// has gone backwards, are replaced.
    pub fn add(&mut self, mut start: Vec<u8>, mut vacancy: Vacancy, now: WallTime) {
        while let Some((other_start, other)) = self.take_overlap(&start, &vacancy.end) {
            if other.since <= now {
                start = start.min(other_start);
                vacancy = Vacancy {
                    end: vacancy.end.max(other.end),
                    since: vacancy.since.max(other.since),
                    weight: vacancy.weight + other.weight,
                };
            }
        }
        self.insert(start, vacancy);
    }

    /// Removes `key` from its vacancy, splitting the vacancy in two.
    pub fn divide(&mut self, key: &[u8]) {
        let mut earlier = self
            .by_start
            .range_mut::<[u8], _>((Bound::Unbounded, Bound::Included(key)));
        let Some((start, before)) = earlier.next_back().filter(|(_, last)| *key < *last.end) else {
            return;
        };

        let end = mem::replace(&mut before.end, key.to_vec());
        self.bytes = self.bytes + key.len() - end.len();
        let mut after = Vacancy { end, ..*before };
        if **start == *key {
            self.remove(key);
        } else {
            before.weight /= 2;
            after.weight -= before.weight;
        }
        self.insert(successor(key), after);
    }

    /// Removes the last vacancy that overlaps the range from `start` to `end`.
    fn take_overlap(&mut self, start: &[u8], end: &[u8]) -> Option<(Vec<u8>, Vacancy)> {
        let mut earlier = self
            .by_start
            .range::<[u8], _>((Bound::Unbounded, Bound::Excluded(end)));
        let (found, _) = earlier.next_back().filter(|(_, last)| *start < *last.end)?;
        self.remove(&found.clone())
    }

    fn remove(&mut self, start: &[u8]) -> Option<(Vec<u8>, Vacancy)> {
        let (start, vacancy) = self.by_start.remove_entry(start)?;
        self.bytes -= vacancy.bytes(&start);
        Some((start, vacancy))
    }

    fn insert(&mut self, start: Vec<u8>, vacancy: Vacancy) {
        if start < vacancy.end {
            self.bytes += vacancy.bytes(&start);
            self.by_start.insert(start, vacancy);
        }
        while self.bytes > BYTES_MAX {
            self.forget_lighter_half();
        }
    }

    fn forget_lighter_half(&mut self) {
        // The index breaks ties, so that half are kept even if all have the same weight.
        let mut ranks: Vec<(u64, usize)> = self
            .by_start
            .values()
            .map(|vacancy| vacancy.weight)
            .zip(0..)
            .collect();
        let (_, &mut median, _) = ranks.select_nth_unstable((self.by_start.len() - 1) / 2);

        let mut index = 0;
        self.by_start.retain(|start, vacancy| {
            let is_kept = (vacancy.weight, index) > median;
            index += 1;
            if !is_kept {
                self.bytes -= vacancy.bytes(start);
            }
            is_kept
        });
    }
}

impl Vacancy {
    fn bytes(&self, start: &[u8]) -> usize {
        memory_of(start) + size_of::<Self>() + self.end.len()
    }
}

/// Returns the least key that is greater than `key`.
pub fn successor(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

/// Estimates the memory that `key` uses in a collection.
pub fn memory_of(key: &[u8]) -> usize {
    size_of::<Vec<u8>>() + key.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn divisions_of_one_vacancy_stay_within_the_limit_and_do_not_displace_another() {
        let mut vacancies = Vacancies::default();
        for (start, weight) in [(1, 1_000), (3, 1_000_000)] {
            vacancies.add(
                vec![start],
                Vacancy {
                    end: vec![start + 1],
                    since: WallTime(0),
                    weight,
                },
                WallTime(0),
            );
        }
        for n in 0..100_000_u64 {
            let key = [&[3][..], &n.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes()].concat();
            vacancies.divide(&key);
            assert!(vacancies.around(&key).is_none());
            assert!(vacancies.bytes <= BYTES_MAX);
        }
        assert_eq!(
            vacancies.bytes,
            vacancies
                .by_start
                .iter()
                .map(|(start, vacancy)| vacancy.bytes(start))
                .sum::<usize>()
        );
        assert!(vacancies.around(&[1, 5]).is_some());
    }
}
