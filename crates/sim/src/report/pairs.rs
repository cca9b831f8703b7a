//! Coverage of feature pairs. Two features that each work alone may still lose data in combination.

use strum::{IntoStaticStr, VariantArray};

/// A feature that a run can exercise. Those before [`Self::NodeDown`] apply to a key, the rest to a point in
/// time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
pub(crate) enum Feature {
    PlainValue,
    Counter,
    Set,
    Map,
    Delete,
    Condition,
    RepeatedName,
    SharedName,
    Expiry,
    OneValue,
    FewerHomes,
    Import,
    Undelete,
    BucketDelete,
    Reaping,
    NodeDown,
    Pause,
    BadLink,
    WrongClock,
    DiskErrors,
    Damage,
    LostDisk,
    OldCopy,
    SeveralOldCopies,
    AimedFault,
    RingChange,
    HigherN,
    Cancel,
    PropsChange,
    OkToStop,
    RejoinedName,
    LongTimeouts,
    Listing,
}

impl Feature {
    pub const fn bit(self) -> u64 {
        1 << self as u64
    }

    /// Returns whether the two features cannot be combined: a bucket has one kind of value, and a data type
    /// bucket always keeps siblings.
    fn excludes(self, later: Self) -> bool {
        later <= Self::Map || (later == Self::OneValue && (Self::Counter..=Self::Map).contains(&self))
    }
}

/// The pairs of features that occurred together, on the same key or at the same time.
// For each feature, the bits of the features that it occurred with.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FeaturePairs(Vec<u64>);

impl FeaturePairs {
    /// Records that each of `these` occurred with each of `those`. Both are sets of [bits](Feature::bit).
    pub(crate) fn meet(&mut self, these: u64, those: u64) {
        self.0.resize(Feature::VARIANTS.len(), 0);
        for (place, partners) in self.0.iter_mut().enumerate() {
            if (these >> place) & 1 == 1 {
                *partners |= those;
            }
            if (those >> place) & 1 == 1 {
                *partners |= these;
            }
        }
    }

    /// Adds the pairs of another run.
    pub fn add(&mut self, other: &Self) {
        self.0.resize(Feature::VARIANTS.len(), 0);
        for (own, theirs) in self.0.iter_mut().zip(&other.0) {
            *own |= theirs;
        }
    }

    /// Returns the names of the pairs that are possible on a real node but never occurred.
    pub fn missing(&self) -> Vec<[&'static str; 2]> {
        let mut missing = Vec::new();
        for (index, &first) in Feature::VARIANTS.iter().enumerate() {
            let partners = self.0.get(index).copied().unwrap_or(0);
            for &second in &Feature::VARIANTS[index + 1..] {
                if !first.excludes(second) && partners & second.bit() == 0 {
                    missing.push([first.into(), second.into()]);
                }
            }
        }
        missing
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_features_pair_with_the_moment_but_not_with_each_other() {
        let mut run = FeaturePairs::default();
        let mut campaign = FeaturePairs::default();
        let allowed = campaign.missing();
        run.meet(Feature::Cancel.bit(), Feature::Import.bit() | Feature::Set.bit());
        campaign.add(&run);
        let missing = campaign.missing();
        let met: Vec<_> = allowed
            .iter()
            .copied()
            .filter(|pair| !missing.contains(pair))
            .collect();
        assert_eq!(met, [["set", "cancel"], ["import", "cancel"]]);
        assert!(!allowed.contains(&["set", "one_value"]) && allowed.contains(&["plain_value", "one_value"]));
    }
}
