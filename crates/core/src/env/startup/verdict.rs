//! What a node does with its disk, decided by a pure function.

/// Everything that the decision depends on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Evidence {
    pub disk: Disk,
    pub answers: Answers,
    pub members: OtherMembers,
    /// Whether deleted keys on this disk may return without asking the operator, or the operator has agreed.
    pub may_revive_keys: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Disk {
    /// Nothing suggests that the disk is behind.
    Current,
    /// The disk is behind, but the cluster still has the tombstone of every deleted value on it.
    Behind,
    /// The disk may contain deleted values whose tombstones are gone, or this node has been displaced or
    /// removed.
    Unsafe,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Answers {
    TooFew,
    Enough,
    /// A peer is connected to another process with this node's name.
    Rejected,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OtherMembers {
    Undecided,
    /// All of them report that they have all the data that they should.
    HaveAllData,
    /// Some of them lack data, but the others can [replace](super::replacement) this disk after a rescue.
    CanReplaceDisk,
    /// The same for some partitions. This disk may have the last copy of the others.
    CanReplacePart,
    /// This disk may have the last copy of an acknowledged write.
    NeedThisDisk,
}

/// What a node does with its disk.
///
/// | disk | peers' answers | other members | verdict |
/// |---|---|---|---|
/// | `Current` | enough | | `Serve` |
/// | `Behind` | enough | | `Keep` |
/// | `Unsafe` | | have all data, or can replace this disk | `Quarantine` |
/// | `Unsafe`, and may revive keys | | can replace a part | `Quarantine` |
/// | `Unsafe`, and may revive keys | | need this disk | `KeepDespiteRisk` |
/// | otherwise | | | `Wait` |
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Wait,
    Serve,
    /// Keep the data, and recover the rest from the other homes.
    Keep,
    /// The same, although deleted keys may return. Losing an acknowledged write would be worse.
    KeepDespiteRisk,
    /// Move the data away, and restart on an empty store.
    Quarantine,
}

impl Evidence {
    /// Returns whether the node could go on only by losing writes or by bringing deleted keys back.
    pub fn needs_operator(self) -> bool {
        let is_needed = matches!(
            self.members,
            OtherMembers::CanReplacePart | OtherMembers::NeedThisDisk
        );
        self.disk == Disk::Unsafe && is_needed && !self.may_revive_keys
    }

    pub fn verdict(self) -> Verdict {
        match (self.disk, self.answers, self.members) {
            _ if self.needs_operator() => Verdict::Wait,
            (Disk::Current, Answers::Enough, _) => Verdict::Serve,
            (Disk::Behind, Answers::Enough, _) => Verdict::Keep,
            (Disk::Unsafe, _, OtherMembers::NeedThisDisk) => Verdict::KeepDespiteRisk,
            (Disk::Unsafe, _, OtherMembers::Undecided) => Verdict::Wait,
            (Disk::Unsafe, ..) => Verdict::Quarantine,
            _ => Verdict::Wait,
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;
    use OtherMembers::{CanReplaceDisk, CanReplacePart, HaveAllData, NeedThisDisk, Undecided};

    fn all_cases() -> Vec<Evidence> {
        let mut cases = Vec::new();
        for disk in [Disk::Current, Disk::Behind, Disk::Unsafe] {
            for answers in [Answers::TooFew, Answers::Enough, Answers::Rejected] {
                for members in [
                    Undecided,
                    HaveAllData,
                    CanReplaceDisk,
                    CanReplacePart,
                    NeedThisDisk,
                ] {
                    cases.extend([false, true].map(|may_revive_keys| Evidence {
                        disk,
                        answers,
                        members,
                        may_revive_keys,
                    }));
                }
            }
        }
        cases
    }

    #[test]
    fn data_is_quarantined_only_if_it_is_unsafe_and_the_others_have_or_get_everything() {
        for case in all_cases() {
            let is_replaced = matches!(case.members, HaveAllData | CanReplaceDisk)
                || (case.members == CanReplacePart && case.may_revive_keys);
            let is_expendable = case.disk == Disk::Unsafe && is_replaced;
            assert_eq!(case.verdict() == Verdict::Quarantine, is_expendable, "{case:?}");
        }
    }

    #[test]
    fn unsafe_data_is_used_only_with_leave_and_to_save_acknowledged_writes() {
        for case in all_cases().into_iter().filter(|case| case.disk == Disk::Unsafe) {
            let is_used = !matches!(case.verdict(), Verdict::Wait | Verdict::Quarantine);
            assert_eq!(
                is_used,
                case.members == NeedThisDisk && case.may_revive_keys,
                "{case:?}"
            );
        }
    }

    #[test]
    fn only_a_current_disk_serves_without_a_recovery() {
        for case in all_cases() {
            let is_cleared = case.disk == Disk::Current && case.answers == Answers::Enough;
            assert_eq!(case.verdict() == Verdict::Serve, is_cleared, "{case:?}");
        }
    }
}
