//! What a node does with its disk, decided by a pure function.

/// Everything that the decision depends on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Evidence {
    pub disk: Disk,
    pub answers: Answers,
    pub members: OtherMembers,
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
    /// This disk may have the last copy of an acknowledged write.
    NeedThisDisk,
}

/// What a node does with its disk.
///
/// | disk | peers' answers | other members | verdict |
/// |---|---|---|---|
/// | `Current` | enough | | `Serve` |
/// | `Behind` | enough | | `Keep` |
/// | `Unsafe` | | need this disk | `KeepDespiteRisk` |
/// | `Unsafe` | | have all data, or can replace this disk | `Quarantine` |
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
    pub fn verdict(self) -> Verdict {
        match (self.disk, self.answers, self.members) {
            (Disk::Current, Answers::Enough, _) => Verdict::Serve,
            (Disk::Behind, Answers::Enough, _) => Verdict::Keep,
            (Disk::Unsafe, _, OtherMembers::NeedThisDisk) => Verdict::KeepDespiteRisk,
            (Disk::Unsafe, _, OtherMembers::HaveAllData | OtherMembers::CanReplaceDisk) => {
                Verdict::Quarantine
            }
            _ => Verdict::Wait,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all_cases() -> impl Iterator<Item = Evidence> {
        [Disk::Current, Disk::Behind, Disk::Unsafe]
            .into_iter()
            .flat_map(|disk| {
                [Answers::TooFew, Answers::Enough, Answers::Rejected]
                    .into_iter()
                    .flat_map(move |answers| {
                        [
                            OtherMembers::Undecided,
                            OtherMembers::HaveAllData,
                            OtherMembers::CanReplaceDisk,
                            OtherMembers::NeedThisDisk,
                        ]
                        .map(|members| Evidence {
                            disk,
                            answers,
                            members,
                        })
                    })
            })
    }

    #[test]
    fn data_is_quarantined_only_if_it_is_unsafe_and_the_others_have_everything() {
        for case in all_cases() {
            let is_expendable = case.disk == Disk::Unsafe
                && matches!(
                    case.members,
                    OtherMembers::HaveAllData | OtherMembers::CanReplaceDisk
                );
            assert_eq!(case.verdict() == Verdict::Quarantine, is_expendable, "{case:?}");
        }
    }

    #[test]
    fn unsafe_data_is_used_only_to_save_acknowledged_writes() {
        for case in all_cases().filter(|case| case.disk == Disk::Unsafe) {
            let is_used = !matches!(case.verdict(), Verdict::Wait | Verdict::Quarantine);
            assert_eq!(is_used, case.members == OtherMembers::NeedThisDisk, "{case:?}");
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
