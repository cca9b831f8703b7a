//! HyperLogLog (Flajolet, Fusy, Gandouet, Meunier, 2007), which estimates the number of distinct elements
//! added.
//!
//! This module has only the registers and the exact operations. The estimate needs floating point, so it is
//! computed outside the core when responding to the client.

use alloc::vec;
use alloc::vec::Vec;
use core::fmt;

use xxhash_rust::xxh3::xxh3_64;

/// The lowest precision: 16 registers.
pub const PRECISION_MIN: u8 = 4;
/// The highest precision: 65,536 registers of one byte each.
pub const PRECISION_MAX: u8 = 16;
/// The same default as in Riak: 16,384 registers, for an error of 0.8 %.
pub const PRECISION_DEFAULT: u8 = 14;

/// The registers of a HyperLogLog. The hash of an element selects one of the 2^precision registers. A
/// register contains the longest run of leading zeros in the remaining bits of any hash, plus one.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Hll {
    precision: u8,
    registers: Vec<u8>,
}

impl Hll {
    /// Creates an empty HyperLogLog. `precision` is clamped to [`PRECISION_MIN`]`..=`[`PRECISION_MAX`].
    pub fn new(precision: u8) -> Self {
        let precision = precision.clamp(PRECISION_MIN, PRECISION_MAX);
        Self {
            precision,
            registers: vec![0; 1 << precision],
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
        fits.then_some(Self { precision, registers })
    }

    /// Returns the number of bits of the hash that select the register.
    pub fn precision(&self) -> u8 {
        self.precision
    }

    pub fn registers(&self) -> &[u8] {
        &self.registers
    }

    /// Adds an element. The first bits of its xxh3-64 hash select the register, and the remaining bits
    /// determine the value. This must never change.
    pub(super) fn add(&mut self, element: &[u8]) {
        let hash = xxh3_64(element);
        let index = (hash >> (64 - self.precision)) as usize;
        let rank = (hash << self.precision)
            .leading_zeros()
            .min(64 - u32::from(self.precision))
            + 1;
        self.registers[index] = self.registers[index].max(rank as u8);
    }

    /// Returns the union of the two, at the lower of their precisions.
    #[must_use]
    pub(super) fn merge(&self, other: &Self) -> Self {
        let precision = self.precision.min(other.precision);
        let mut merged = self.reduced(precision);
        let other = other.reduced(precision);
        for (own, &theirs) in merged.registers.iter_mut().zip(&other.registers) {
            *own = (*own).max(theirs);
        }
        merged
    }

    /// Returns the HyperLogLog that the same elements would have produced with this lower `precision`.
    #[must_use]
    pub(super) fn reduced(&self, precision: u8) -> Self {
        let precision = precision.max(PRECISION_MIN);
        if precision >= self.precision {
            return self.clone();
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

    fn of(precision: u8, elements: &[u32]) -> Hll {
        let mut hll = Hll::new(precision);
        elements
            .iter()
            .for_each(|element| hll.add(&element.to_le_bytes()));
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

        fn order_and_repetition_do_not_matter(one: Vec<u32>, other: Vec<u32>, p: u8, q: u8) -> bool {
            let p = PRECISION_MIN + p % 13;
            let q = PRECISION_MIN + q % 13;
            let merged = of(p, &one).merge(&of(q, &other));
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
