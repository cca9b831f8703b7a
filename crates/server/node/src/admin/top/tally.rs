//! Finds the heaviest names of a stream in bounded memory, by lossy counting (Manku and Motwani, VLDB 2002).
//!
//! A tally is exact until it is full. It then drops its lighter half. A name that comes back starts from
//! zero, so each time it can lose as much as the heaviest name that was dropped.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Name;

pub(crate) const TALLY_BYTES_MAX: usize = 1 << 20;
/// What an entry takes besides its name, in memory or in JSON.
const ENTRY_BYTES: usize = 160;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Counts {
    /// What the names are ranked by.
    pub weight: u64,
    /// A second number that is added up with the weight, such as the keys of a bucket.
    pub detail: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Tally {
    entries: BTreeMap<Name, Counts>,
    bytes: usize,
    losses: Losses,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Losses {
    /// The weight of the heaviest entry that was dropped.
    pub heaviest: u64,
    /// The most weight that any name has lost.
    pub undercount_max: u64,
}

/// The entries of a tally, heaviest first.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Ranking {
    pub rows: Vec<(Name, Counts)>,
    pub losses: Losses,
}

impl Tally {
    pub fn add(&mut self, name: Name, counts: Counts) {
        let sum = self.entries.entry(name).or_insert_with_key(|name| {
            self.bytes += entry_bytes(name);
            Counts::default()
        });
        sum.weight += counts.weight;
        sum.detail += counts.detail;

        if self.bytes > TALLY_BYTES_MAX {
            let kept = std::mem::take(self).into_ranking(TALLY_BYTES_MAX / 2);
            self.merge(kept);
        }
    }

    pub fn merge(&mut self, Ranking { rows, losses }: Ranking) {
        self.losses.add(losses);
        for (name, counts) in rows {
            self.add(name, counts);
        }
    }

    /// Returns the heaviest entries that fit into `bytes_max`.
    pub fn into_ranking(self, bytes_max: usize) -> Ranking {
        let mut rows = Vec::from_iter(self.entries);
        rows.sort_by_key(|(_, counts)| Reverse(counts.weight));

        let mut losses = self.losses;
        let mut bytes = 0;
        for (index, (name, counts)) in rows.iter().enumerate() {
            bytes += entry_bytes(name);
            if bytes > bytes_max {
                losses.add(Losses {
                    heaviest: counts.weight,
                    undercount_max: counts.weight,
                });
                rows.truncate(index);
                break;
            }
        }
        Ranking { rows, losses }
    }
}

impl Losses {
    fn add(&mut self, other: Self) {
        self.heaviest = self.heaviest.max(other.heaviest);
        self.undercount_max += other.undercount_max;
    }
}

impl Ranking {
    /// Returns the first `count` rows, without those that a dropped entry would have outranked.
    pub fn first(self, count: u32) -> impl Iterator<Item = (Name, Counts)> {
        let rows = self.rows.into_iter().take(count as usize);
        rows.filter(move |(_, counts)| counts.weight >= self.losses.heaviest)
    }
}

/// Allows for the escapes of JSON, in which members send their rankings.
fn entry_bytes(name: &Name) -> usize {
    let parts = [&name.bucket_type, &name.bucket].into_iter().chain(&name.key);
    let bytes = parts.flat_map(|part| &part.0);
    let escaped = bytes.map(|byte| if byte.is_ascii_control() { 6 } else { 2 });
    ENTRY_BYTES + escaped.sum::<usize>()
}

#[cfg(test)]
mod tests {
    use cartwheel_core::Key;

    use super::*;

    fn name(number: u64) -> Name {
        Name::of_key(&Key::new(b"b", number.to_string().as_bytes()))
    }

    fn weighing(weight: u64) -> Counts {
        Counts { weight, detail: 0 }
    }

    #[test]
    fn a_name_that_gets_hot_late_is_found_among_more_names_than_fit() {
        let mut tally = Tally::default();
        for number in 1..=40_000 {
            tally.add(name(number), weighing(1));
            if number > 20_000 && number % 100 == 0 {
                tally.add(name(0), weighing(1));
            }
            assert!(tally.bytes <= TALLY_BYTES_MAX);
        }

        let Ranking { rows, losses } = tally.into_ranking(TALLY_BYTES_MAX);
        assert_eq!(rows[0].0, name(0));
        assert!((1..20).contains(&losses.undercount_max), "{losses:?}");
        assert!((200 - losses.undercount_max..=200).contains(&rows[0].1.weight));
    }

    #[test]
    fn the_heaviest_of_distinct_names_are_exact() {
        let mut tally = Tally::default();
        for number in 0..20_011 {
            tally.add(name(number), weighing(number * 7_919 % 20_011));
        }

        let first = tally.into_ranking(TALLY_BYTES_MAX).first(3);
        let weights = Vec::from_iter(first.map(|(_, counts)| counts.weight));
        assert_eq!(weights, [20_010, 20_009, 20_008]);
    }

    #[test]
    fn a_ranking_of_long_unprintable_names_fits_its_limit_as_json() {
        let mut tally = Tally::default();
        for number in 0..200 {
            tally.add(Name::of_key(&Key::new(&[1; 4_000], &[number])), weighing(1));
        }

        let ranking = tally.into_ranking(100_000);
        assert!(!ranking.rows.is_empty());
        assert!(serde_json::to_vec(&ranking).expect("JSON").len() <= 100_000);
    }
}
