//! Bit sets of the writes of one key.

/// A set of writes of one key. Each write is represented by its index among the writes of the key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct WriteSet {
    /// The index before which the run has forgotten all writes. The set says nothing about those, and stores
    /// no words for them.
    floor: usize,
    /// The first words of the bit set, stored inline. Most keys have so few writes that their sets never
    /// allocate.
    first: [u64; WriteSet::FIRST_WORDS],
    rest: Vec<u64>,
}

impl WriteSet {
    const FIRST_WORDS: usize = 4;

    /// Adds the write at `place`, which comes from [`Truth::place`](super::Truth::place).
    pub(crate) fn insert(&mut self, place: usize) {
        self.add_word(place / 64, 1 << (place % 64));
    }

    pub(crate) fn contains(&self, place: usize) -> bool {
        self.word(place / 64) >> (place % 64) & 1 == 1
    }

    /// Adds all writes of `other`, which must belong to the same key.
    pub(crate) fn join(&mut self, other: &Self) {
        self.forget_before(other.floor);
        if self.floor != other.floor {
            for (word_index, word) in other.words() {
                self.add_word(word_index, word);
            }
            return;
        }

        // With equal floors, the stored words line up.
        if self.rest.len() < other.rest.len() {
            self.rest.resize(other.rest.len(), 0);
        }
        for (word, more) in self.first.iter_mut().zip(&other.first) {
            *word |= more;
        }
        for (word, more) in self.rest.iter_mut().zip(&other.rest) {
            *word |= more;
        }
    }

    /// Returns whether this is a subset of `other`, apart from the writes that `other` has forgotten.
    pub(crate) fn is_within(&self, other: &Self) -> bool {
        self.words_without(other).next().is_none()
    }

    /// Returns the writes that `other` neither contains nor has forgotten, in ascending order.
    pub(crate) fn without(&self, other: &Self) -> impl Iterator<Item = usize> {
        self.words_without(other).flat_map(|(word_index, word)| {
            (0..64)
                .filter(move |bit| word >> bit & 1 == 1)
                .map(move |bit| word_index * 64 + bit)
        })
    }

    pub(crate) fn remove(&mut self, place: usize) {
        if self.contains(place) {
            *self.word_mut(place / 64 - self.floor / 64) ^= 1 << (place % 64);
        }
    }

    pub(crate) fn floor(&self) -> usize {
        self.floor
    }

    pub(crate) fn forget_before(&mut self, floor: usize) {
        if floor <= self.floor {
            return;
        }

        let old = std::mem::take(self);
        self.floor = floor;
        for (word_index, word) in old.words() {
            self.add_word(word_index, word);
        }
    }

    fn words_without(&self, other: &Self) -> impl Iterator<Item = (usize, u64)> {
        let left = self.words().map(|(word_index, word)| {
            let missing = !other.word(word_index) & other.remembered(word_index);
            (word_index, word & missing)
        });
        left.filter(|(_, word)| *word != 0)
    }

    /// Returns the mask of the bits in a word that represent remembered writes.
    fn remembered(&self, word_index: usize) -> u64 {
        let forgotten = self.floor.saturating_sub(word_index * 64).min(64);
        u64::MAX.unbounded_shl(forgotten as u32)
    }

    fn add_word(&mut self, word_index: usize, word: u64) {
        let word = word & self.remembered(word_index);
        if word != 0 {
            *self.word_mut(word_index - self.floor / 64) |= word;
        }
    }

    /// Returns a stored word. Unlike a `word_index`, `index` counts from the word that contains the floor.
    fn word_mut(&mut self, index: usize) -> &mut u64 {
        let Some(index) = index.checked_sub(Self::FIRST_WORDS) else {
            return &mut self.first[index];
        };
        if self.rest.len() <= index {
            self.rest.resize(index + 1, 0);
        }
        &mut self.rest[index]
    }

    fn word(&self, word_index: usize) -> u64 {
        let Some(index) = word_index.checked_sub(self.floor / 64) else {
            return 0;
        };
        match index.checked_sub(Self::FIRST_WORDS) {
            None => self.first[index],
            Some(index) => self.rest.get(index).copied().unwrap_or(0),
        }
    }

    fn words(&self) -> impl Iterator<Item = (usize, u64)> {
        (self.floor / 64..).zip(self.first.iter().chain(&self.rest).copied())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    cartwheel_laws::laws! {
        fn a_write_set_behaves_like_a_set_of_numbers(
            a: (Vec<u16>, u16),
            b: (Vec<u16>, u16),
            gone: u16,
        ) -> bool {
            let of = |(places, floor): (Vec<u16>, u16)| {
                let floor = usize::from(floor % 800).saturating_sub(400);
                let mut places: BTreeSet<usize> =
                    places.iter().map(|place| usize::from(place % 600)).collect();
                let mut set = WriteSet::default();
                places.iter().for_each(|place| set.insert(*place));
                set.forget_before(floor);
                set.remove((gone % 600).into());
                places.remove(&(gone % 600).into());
                (set, places.split_off(&floor), floor)
            };
            let (ours, a, our_floor) = of(a);
            let (theirs, b, their_floor) = of(b);
            let floor = our_floor.max(their_floor);
            let mut both = ours.clone();
            both.join(&theirs);
            let left: Vec<usize> = a.difference(&b).copied().filter(|place| *place >= floor).collect();
            (0..700).all(|place| ours.contains(place) == a.contains(&place))
                && (0..700).all(|place| {
                    both.contains(place) == (place >= floor && (a.contains(&place) || b.contains(&place)))
                })
                && ours.without(&theirs).eq(left.iter().copied())
                && (ours.is_within(&theirs), ours.is_within(&both)) == (left.is_empty(), true)
        }
    }
}
