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
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FeaturePairs(Vec<u64>);

impl FeaturePairs {
    /// Records that each of `these` occurred with each of `those`. Both are sets of [bits](Feature::bit).
    pub(crate) fn meet(&mut self, these: u64, those: u64) {
        self.0.resize(Feature::VARIANTS.len(), 0);
        for (place, partners) in self.0.iter_mut().enumerate() {
            *partners |= ((these >> place & 1) * those) | ((those >> place & 1) * these);
        }
    }

    /// Adds the pairs of another run.
    pub fn add(&mut self, other: &Self) {
        self.0.resize(Feature::VARIANTS.len(), 0);
        self.0
            .iter_mut()
            .zip(&other.0)
            .for_each(|(own, theirs)| *own |= theirs);
    }

    /// Returns the names of the pairs that are possible on a real node but never occurred.
    pub fn missing(&self) -> Vec<[&'static str; 2]> {
        let all = || Feature::VARIANTS.iter().copied();
        let allowed = all().flat_map(|a| {
            all()
                .filter(move |b| a < *b && !a.excludes(*b))
                .map(move |b| [a, b])
        });
        let is_missing = |[a, b]: &[Feature; 2]| {
            self.0
                .get(*a as usize)
                .is_none_or(|partners| partners & b.bit() == 0)
        };
        allowed
            .filter(is_missing)
            .map(|pair| pair.map(Into::into))
            .collect()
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
