//! Version vectors, which the Dynamo paper calls vector clocks (section 4.4).

use alloc::vec::Vec;
use core::fmt;
use core::hash::{Hash, Hasher};

use super::dot::{Actor, Dot};
use super::receipts::Receipts;
use crate::model::time::WallTime;

/// A set of dots, stored as the highest dot of each actor.
///
/// The set contains that dot and all earlier ones of the same actor. This is exact because
/// [states](super::Siblings) are closed: one that covers a dot also covers all earlier dots of its actor.
#[derive(Clone, Default)]
pub struct VersionVector {
    /// The highest dot of each actor, ordered by actor.
    dots: Vec<Dot>,
    /// The time of the latest write. It is not part of the set: vectors with the same dots are equal.
    latest: WallTime,
    /// Not part of the set either. Release 0.1.5 drops them, and must still find two contexts equal.
    receipts: Receipts,
}

impl VersionVector {
    /// The empty set.
    pub const EMPTY: Self = Self {
        dots: Vec::new(),
        latest: WallTime(0),
        receipts: Receipts::NONE,
    };

    /// Returns whether the set contains `dot`.
    #[inline]
    pub fn contains(&self, dot: Dot) -> bool {
        self.counter(dot.actor) >= dot.counter
    }

    /// Returns the highest counter of `actor` in the set, or 0 if the set has no dot of `actor`.
    #[inline]
    pub fn counter(&self, actor: Actor) -> u64 {
        // Most vectors are short, and testing two actors for equality is much cheaper than ordering them.
        if self.dots.len() <= 16 {
            return self
                .dots
                .iter()
                .find(|dot| dot.actor == actor)
                .map_or(0, |dot| dot.counter);
        }

        self.dots
            .binary_search_by_key(&actor, |dot| dot.actor)
            .map_or(0, |index| self.dots[index].counter)
    }

    /// Adds `dot` and every earlier dot of its actor.
    pub fn insert(&mut self, dot: Dot) {
        match self.dots.binary_search_by_key(&dot.actor, |entry| entry.actor) {
            Ok(index) => self.dots[index].counter = self.dots[index].counter.max(dot.counter),
            Err(index) => self.dots.insert(index, dot),
        }
    }

    /// Returns the timestamp of the latest write in the set, or 0 if it is unknown.
    ///
    /// Only a client's [`Context`](super::Context) has this time. The causal history of a version does not,
    /// nor does a context from a node on an earlier release.
    pub fn latest(&self) -> WallTime {
        self.latest
    }

    /// Returns this vector with a different [`latest`](Self::latest) time.
    #[must_use]
    pub fn with_latest(self, latest: WallTime) -> Self {
        Self { latest, ..self }
    }

    /// Returns the receipts of the latest writes in the set, by which their retries are recognized.
    pub fn receipts(&self) -> &Receipts {
        &self.receipts
    }

    /// Returns this vector with different [`receipts`](Self::receipts).
    #[must_use]
    pub fn with_receipts(self, receipts: Receipts) -> Self {
        Self { receipts, ..self }
    }

    pub(super) fn join_receipts(&mut self, other: &Self) {
        self.receipts.join(&other.receipts);
    }

    /// Adds all dots and receipts of `other`, and takes the later of the two [`latest`](Self::latest) times.
    pub fn join(&mut self, other: &Self) {
        if self.dots.is_empty() {
            // One more dot usually follows.
            self.dots
                .reserve(other.dots.len() + usize::from(!other.is_empty()));
            self.dots.extend_from_slice(&other.dots);
        } else {
            // Inserting each new actor in its place would be quadratic.
            let known = self.dots.len();
            for &dot in &other.dots {
                match self.dots[..known].binary_search_by_key(&dot.actor, |entry| entry.actor) {
                    Ok(index) => self.dots[index].counter = self.dots[index].counter.max(dot.counter),
                    Err(_) => self.dots.push(dot),
                }
            }
            if self.dots.len() > known {
                self.dots.sort();
            }
        }

        self.latest = self.latest.max(other.latest);
        self.join_receipts(other);
    }

    /// Returns whether this set contains every dot of `other`.
    pub fn covers(&self, other: &Self) -> bool {
        other.dots.iter().all(|&dot| self.contains(dot))
    }

    /// Returns the highest dot of each actor, sorted by actor.
    pub fn entries(&self) -> &[Dot] {
        &self.dots
    }

    /// Returns whether the set has no dots.
    pub fn is_empty(&self) -> bool {
        self.dots.is_empty()
    }
}

impl PartialEq for VersionVector {
    fn eq(&self, other: &Self) -> bool {
        self.dots == other.dots
    }
}

impl Eq for VersionVector {}

impl Hash for VersionVector {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.dots.hash(state);
    }
}

impl FromIterator<Dot> for VersionVector {
    fn from_iter<I: IntoIterator<Item = Dot>>(dots: I) -> Self {
        let mut vector = Self::EMPTY;
        for dot in dots {
            vector.insert(dot);
        }
        vector
    }
}

impl fmt::Debug for VersionVector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(&self.dots).finish()
    }
}
