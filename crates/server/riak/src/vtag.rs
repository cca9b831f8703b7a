//! Creates short identifiers: the tags of versions and of sets of siblings, and the keys that the node
//! generates.

use cartwheel_core::id::RequestId;
use cartwheel_core::version::{Dot, Siblings};
use xxhash_rust::xxh3::xxh3_128;

/// Returns the tag of a version. The tag is the same on every node and never changes, because it is computed
/// from the version's dot.
pub fn of_version(dot: Dot) -> String {
    let words = [
        dot.actor.node.0,
        dot.actor.store.0,
        dot.actor.boot,
        dot.actor.sequence,
        dot.counter,
    ];
    base62(xxh3_128(words.map(u64::to_le_bytes).as_flattened()))
}

pub fn of_siblings(siblings: &Siblings) -> String {
    base62(siblings.digest().0)
}

/// Generates the key for a write that has none. The key is derived from the request ID, so a retry gets the
/// same key.
pub fn key_for(request: RequestId) -> String {
    base62(xxh3_128(&request.0.to_le_bytes()))
}

pub(crate) fn base62(mut number: u128) -> String {
    const DIGITS: &[u8; 62] = b"0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    // 128-bit division is slow, so each one splits off ten digits, which fit into 64 bits.
    const TEN_DIGITS: u128 = 62_u128.pow(10);

    let mut digits = [b'0'; 30];
    for group in digits.rchunks_mut(10) {
        let mut rest = (number % TEN_DIGITS) as u64;
        number /= TEN_DIGITS;
        for digit in group.iter_mut().rev() {
            *digit = DIGITS[(rest % 62) as usize];
            rest /= 62;
        }
    }

    let zeros = digits[..digits.len() - 1]
        .iter()
        .take_while(|digit| **digit == b'0')
        .count();
    String::from_utf8_lossy(&digits[zeros..]).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn base62_encodes_numbers() {
        let encoded: Vec<String> = [0, 61, 62, 62 * 62, u128::MAX].into_iter().map(base62).collect();
        assert_eq!(encoded, ["0", "z", "10", "100", "7n42DGM5Tflk9n8mt7Fhc7"]);
    }

    #[test]
    fn retries_get_the_same_key() {
        assert_eq!(key_for(RequestId(7)), key_for(RequestId(7)));
        assert_ne!(key_for(RequestId(7)), key_for(RequestId(8)));
    }
}
