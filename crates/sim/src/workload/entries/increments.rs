//! The increments from whose sum one can tell how often a counter has counted each entry.
//!
//! Entry `n` adds 4ⁿ, so its count, up to three, is digit `n` of the sum. Every third entry subtracts instead, so that
//! counters also fall below zero.

use super::ENTRIES_MAX;

const BASE: i64 = 4;

pub fn weight(number: u8) -> i64 {
    BASE.pow(number.into())
}

pub(super) fn of_entry(number: u8) -> i64 {
    sign(number) * weight(number)
}

fn sign(number: u8) -> i64 {
    if number % 3 == 2 { -1 } else { 1 }
}

/// Returns each entry's number, and how often `sum` has counted it.
pub(super) fn counts(mut sum: i128) -> impl Iterator<Item = (u8, i128)> {
    (0..ENTRIES_MAX).map(move |number| {
        let sign = i128::from(sign(number));
        let count = (sign * sum).rem_euclid(BASE.into());
        sum = (sum - sign * count) / i128::from(BASE);
        (number, count)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sum_shows_its_entries_whatever_their_signs() {
        let sum = of_entry(0) + 2 * of_entry(2) + of_entry(3) + 3 * of_entry(29);
        let counted = counts(sum.into()).filter(|(_, count)| *count > 0);
        assert_eq!(Vec::from_iter(counted), [(0, 1), (2, 2), (3, 1), (29, 3)]);
    }
}
