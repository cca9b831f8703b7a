//! HyperLogLog (Flajolet, Fusy, Gandouet, Meunier, 2007), which estimates the number of distinct elements
//! added.
//!
//! This module has only the registers and the exact operations. The estimate needs floating point, so it is
//! computed outside the core when responding to the client.

mod recent_adds;

use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::vec;
use alloc::vec::Vec;
use core::fmt;
use core::hash::{Hash, Hasher};

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

pub use self::recent_adds::{RecentAdd, RecentAdds};
use crate::model::version::{Dot, VersionVector};

/// The lowest precision: 16 registers.
pub const PRECISION_MIN: u8 = 4;
/// The highest precision: 65,536 registers of one byte each.
pub const PRECISION_MAX: u8 = 16;
/// The same default as in Riak: 16,384 registers, for an error of 0.8 %.
pub const PRECISION_DEFAULT: u8 = 14;

/// The registers of a HyperLogLog. The hash of an element selects one of the 2^precision registers. A
/// register contains the longest run of leading zeros in the remaining bits of any hash, plus one.
#[derive(Clone, PartialEq, Eq)]
pub struct Hll {
    precision: u8,
    registers: Vec<u8>,
    /// `None` if all adds in the value's clock are forgotten.
    recent: Option<Box<RecentAdds>>,
}

impl Hll {
    /// Creates an empty HyperLogLog. `precision` is clamped to [`PRECISION_MIN`]`..=`[`PRECISION_MAX`].
    pub fn new(precision: u8) -> Self {
        let precision = precision.clamp(PRECISION_MIN, PRECISION_MAX);
        Self {
            precision,
            registers: vec![0; 1 << precision],
            recent: None,
        }
    }

    /// Creates a HyperLogLog from its registers. Returns `None` if their number or any of their values is
    /// invalid.
    pub fn from_registers(registers: Vec<u8>) -> Option<Self> {
        let precision = u8::try_from(registers.len().checked_ilog2()?).ok()?;
        // The highest rank is that of a hash whose remaining `64 - precision` bits are all zero.
        let fits = registers.len() == 1 << precision
            && (PRECISION_MIN..=PRECISION_MAX).contains(&precision)
            && registers.iter().all(|&rank| rank <= 65 - precision);
        fits.then_some(Self {
            precision,
            registers,
            recent: None,
        })
    }

    /// Returns the number of bits of the hash that select the register.
    pub fn precision(&self) -> u8 {
        self.precision
    }

    pub fn registers(&self) -> &[u8] {
        &self.registers
    }

    pub fn recent_adds(&self) -> Option<&RecentAdds> {
        self.recent.as_deref()
    }

    /// Replaces the list of recent adds. The value's clock must cover all its dots.
    #[must_use]
    pub fn with_recent_adds(self, recent: Option<RecentAdds>) -> Self {
        let recent = recent.map(Box::new);
        Self { recent, ..self }
    }

    /// Returns a copy whose registers are all listed as recent adds of the update `dot`, so that a delete which has
    /// not seen that update can still remove other content.
    #[must_use]
    pub(crate) fn listed_under(&self, dot: Dot) -> Self {
        let rest_bits = 64 - self.precision;
        let used = (0_u64..).zip(&self.registers).filter(|(_, rank)| **rank > 0);
        let hashes: Vec<u64> = used
            .map(|(register, rank)| (register << rest_bits) | (1 << rest_bits >> rank))
            .collect();

        let mut recent = RecentAdds::default();
        recent.record(dot, &hashes, self.precision);
        self.clone().with_recent_adds(Some(recent))
    }

    fn recent_mut(&mut self, clock: &VersionVector) -> &mut RecentAdds {
        self.recent
            .get_or_insert_with(|| Box::new(RecentAdds::all_forgotten(clock)))
    }

    /// Prepares an update at `second` by a node that will soon learn of every delete.
    pub(super) fn age_recent_adds(&mut self, clock: &VersionVector, second: u64) {
        self.recent_mut(clock).advance(clock, second);
    }

    /// Prepares an update at `second` by a node that may be missing a delete.
    pub(super) fn keep_recent_adds(&mut self, clock: &VersionVector, second: u64) {
        self.recent_mut(clock).postpone(second);
    }

    /// Reduces the precision to at most `precision`, and adds `elements` under `dot`. Returns the dots of the
    /// recent adds that they have displaced.
    pub(super) fn add_all(&mut self, dot: Dot, precision: u8, elements: &[Bytes]) -> Vec<Dot> {
        let mut recent = self.recent.take();
        *self = self.reduced(precision);

        let hashes: Vec<u64> = elements.iter().map(|element| xxh3_64(element)).collect();
        for &hash in &hashes {
            self.add_hash(hash);
        }
        let displaced = recent
            .as_mut()
            .map(|recent| recent.record(dot, &hashes, self.precision));
        self.recent = recent;
        displaced.unwrap_or_default()
    }

    fn add_hash(&mut self, hash: u64) {
        let (register, rank) = locate(hash, self.precision);
        self.registers[register] = self.registers[register].max(rank);
    }

    fn is_raised_by(&self, hash: u64) -> bool {
        let (register, rank) = locate(hash, self.precision);
        rank > self.registers[register]
    }

    /// Removes the adds in `seen`, provided that it has all forgotten ones.
    pub(super) fn remove_dots(&mut self, seen: &VersionVector) {
        self.rebuild(seen, |recent| recent.remove_dots(seen));
    }

    /// Removes the adds of `attempts`, provided that all forgotten ones are `deleted`.
    pub(super) fn remove_attempts(&mut self, attempts: &BTreeSet<Dot>, deleted: &VersionVector) {
        self.rebuild(deleted, |recent| recent.retain(|dot, _| !attempts.contains(&dot)));
    }

    /// Sets the registers to the recent adds that `remove` leaves, provided that all forgotten ones are `deleted`.
    fn rebuild(&mut self, deleted: &VersionVector, remove: impl FnOnce(&mut RecentAdds)) {
        let Some(mut recent) = self.recent.take_if(|recent| deleted.covers(&recent.forgotten)) else {
            return;
        };

        remove(&mut recent);
        self.registers.fill(0);
        for add in recent.by_actor.values().flatten() {
            self.add_hash(add.hash());
        }
        self.recent = Some(recent);
    }

    /// Returns the union of the two, at the lower of their precisions. The clocks are those of their values.
    #[must_use]
    pub(super) fn merge(&self, clock: &VersionVector, other: &Self, other_clock: &VersionVector) -> Self {
        let precision = self.precision.min(other.precision);
        let mut merged = self.reduced(precision);
        for (own, theirs) in merged
            .registers
            .iter_mut()
            .zip(other.reduced(precision).registers)
        {
            *own = (*own).max(theirs);
        }
        if self.recent.is_none() && other.recent.is_none() {
            return merged;
        }

        let [own, theirs] = [(self, clock), (other, other_clock)].map(|(hll, clock)| {
            let all_forgotten = || Cow::Owned(RecentAdds::all_forgotten(clock));
            hll.recent_adds().map_or_else(all_forgotten, Cow::Borrowed)
        });
        merged.with_recent_adds(Some(own.merge(clock, &theirs, other_clock)))
    }

    /// Returns the registers that the same elements would have produced with this lower `precision`.
    #[must_use]
    fn reduced(&self, precision: u8) -> Self {
        let precision = precision.max(PRECISION_MIN);
        if precision >= self.precision {
            return Self {
                precision: self.precision,
                registers: self.registers.clone(),
                recent: None,
            };
        }

        let spare = self.precision - precision;
        let mut reduced = Self::new(precision);
        for (index, &rank) in self.registers.iter().enumerate().filter(|(_, rank)| **rank > 0) {
            // Several registers collapse into one. The bits that distinguished them become the first of the
            // remaining bits.
            let rest = (index & ((1 << spare) - 1)) as u32;
            let leading = rest.leading_zeros() - (32 - u32::from(spare));
            let rank = if rest == 0 {
                spare + rank
            } else {
                leading as u8 + 1
            };

            let register = &mut reduced.registers[index >> spare];
            *register = (*register).max(rank);
        }
        reduced
    }
}

/// Returns the register and the rank of an element with this xxh3-64 `hash`. The first bits select the
/// register, and the remaining bits determine the rank. This must never change.
fn locate(hash: u64, precision: u8) -> (usize, u8) {
    let zeros = (hash << precision).leading_zeros().min(64 - u32::from(precision));
    ((hash >> (64 - precision)) as usize, zeros as u8 + 1)
}

/// Leaves out the recent adds, so that digests are those of release 0.1.5.
impl Hash for Hll {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        (self.precision, &self.registers).hash(hasher);
    }
}

/// Prints only the number of used registers, because there can be tens of thousands.
impl fmt::Debug for Hll {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let used = self.registers.iter().filter(|rank| **rank > 0).count();
        write!(f, "Hll {{ {used} of {} registers used }}", self.registers.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::id::{NodeId, StoreId};
    use crate::model::version::Actor;

    fn of(precision: u8, elements: &[u32]) -> Hll {
        let mut hll = Hll::new(precision);
        elements
            .iter()
            .for_each(|element| hll.add_hash(xxh3_64(&element.to_le_bytes())));
        hll
    }

    cartwheel_laws::laws! {
        fn reducing_the_precision_gives_the_same_result_as_starting_with_it(
            elements: Vec<u32>,
            from: u8,
            to: u8,
        ) -> bool {
            let from = PRECISION_MIN + from % 13;
            let to = (PRECISION_MIN + to % 13).min(from);
            of(from, &elements).reduced(to) == of(to, &elements)
        }

        fn a_recent_add_has_the_effect_of_its_element(hash: u64, zeros: u8, precision: u8) -> bool {
            let hash = (hash & !0 << 48) | (hash << 16 >> 16 >> (zeros % 49));
            let precision = PRECISION_MIN + precision % 13;
            locate(RecentAdd::new(1, hash).hash(), precision) == locate(hash, precision)
        }

        fn a_copy_listed_under_a_new_dot_outlives_a_delete_of_other_content(elements: Vec<u32>, p: u8) -> bool {
            let hll = of(PRECISION_MIN + p % 13, &elements);
            let actor = Actor { node: NodeId(1), store: StoreId(1), boot: 1, sequence: 0 };
            let mut copy = hll.listed_under(Dot { actor, counter: 2 });
            copy.add_hash(0);
            copy.remove_dots(&[Dot { actor, counter: 1 }].into_iter().collect());
            copy.registers == hll.registers
        }

        fn order_and_repetition_do_not_matter(one: Vec<u32>, other: Vec<u32>, p: u8, q: u8) -> bool {
            let p = PRECISION_MIN + p % 13;
            let q = PRECISION_MIN + q % 13;
            let none = &VersionVector::EMPTY;
            let merged = of(p, &one).merge(none, &of(q, &other), none);
            let together: Vec<u32> = other.iter().chain(&one).chain(&one).copied().collect();
            merged == of(p.min(q), &together)
        }
    }

    #[test]
    fn registers_that_no_elements_can_produce_are_refused() {
        assert!(Hll::from_registers(of(10, &[1, 2, 3]).registers().to_vec()).is_some());
        assert!(Hll::from_registers(Vec::new()).is_none());
        assert!(Hll::from_registers(vec![0; 17]).is_none());
        assert!(Hll::from_registers(vec![0; 8]).is_none());
        assert!(Hll::from_registers(vec![62; 16]).is_none());
    }
}
