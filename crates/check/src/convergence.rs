//! The `Converge` invariant: after the last fault, all replicas of a key return the same versions.

use crate::history::Copies;
use crate::verdict::DivergedKey;

/// Returns the keys for which two replicas hold different sets of versions, in key order.
pub fn diverged(copies: &Copies) -> Vec<DivergedKey> {
    copies
        .iter()
        .filter(|(_, copies)| copies.windows(2).any(|pair| pair[0].versions != pair[1].versions))
        .map(|(key, copies)| DivergedKey {
            key: key.clone(),
            copies: copies.clone(),
        })
        .collect()
}
