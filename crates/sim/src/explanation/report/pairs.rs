//! Records which features have met in runs. Two features that work alone may still lose data together.

use strum::{IntoStaticStr, VariantArray};

/// The features before [`Self::NodeDown`] belong to a key, and the others to a moment.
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

    /// A bucket has one kind of value, and one with a data type keeps its siblings.
    fn excludes(self, later: Self) -> bool {
        later <= Self::Map || (later == Self::OneValue && (Self::Counter..=Self::Map).contains(&self))
    }
}

/// The pairs of features that have met on one key, or at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FeaturePairs(Vec<u64>);

impl FeaturePairs {
    /// Each of `these` has met each of `those`. Both are sets of [bits](Feature::bit).
    pub(crate) fn meet(&mut self, these: u64, those: u64) {
        self.0.resize(Feature::VARIANTS.len(), 0);
        for (place, partners) in self.0.iter_mut().enumerate() {
            *partners |= ((these >> place & 1) * those) | ((those >> place & 1) * these);
        }
    }

    /// Adds the pairs of another run.
    pub fn add(&mut self, other: &Self) {
        self.0.resize(Feature::VARIANTS.len(), 0);
        self.0.iter_mut().zip(&other.0).for_each(|(own, theirs)| *own |= theirs);
    }

    /// Returns the names of the pairs that a real node allows, and that have never met.
    pub fn missing(&self) -> Vec<[&'static str; 2]> {
        let all = || Feature::VARIANTS.iter().copied();
        let allowed =
            all().flat_map(|a| all().filter(move |b| a < *b && !a.excludes(*b)).map(move |b| [a, b]));
        let is_missing =
            |[a, b]: &[Feature; 2]| self.0.get(*a as usize).is_none_or(|partners| partners & b.bit() == 0);
        allowed.filter(is_missing).map(|pair| pair.map(Into::into)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_keys_meet_their_moment_and_not_each_other() {
        let mut run = FeaturePairs::default();
        let mut campaign = FeaturePairs::default();
        let allowed = campaign.missing();
        run.meet(Feature::Cancel.bit(), Feature::Import.bit() | Feature::Set.bit());
        campaign.add(&run);
        let missing = campaign.missing();
        let met: Vec<_> = allowed.iter().copied().filter(|pair| !missing.contains(pair)).collect();
        assert_eq!(met, [["set", "cancel"], ["import", "cancel"]]);
        assert!(!allowed.contains(&["set", "one_value"]) && allowed.contains(&["plain_value", "one_value"]));
    }
}
