//! The exact effect of an update on a record, which lets a failure be traced back to its cause.

use cartwheel_check::WriteId;
use cartwheel_core::id::NodeId;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Dot, Policy, Siblings, Value, Version, VersionVector};
use cartwheel_core::{Change, Key, Update};

use crate::util::words::join;
use crate::workload::changes::has_seen;
use crate::workload::entries::{self, Entries};
use crate::workload::{Truth, WriteSet};

/// A record before and after an update, and which versions replaced which.
#[derive(Clone, Debug)]
pub(crate) struct RecordChange {
    pub before: State,
    /// The state that another node sent.
    pub incoming: State,
    pub after: State,
    /// The dot that a coordinator issued, for a plain write or a data type update.
    pub dot: Option<Dot>,
    pub issued: Option<Issued>,
    pub replacements: Vec<Replacement>,
    /// The homes for which the record has hints after the update.
    pub hints: Vec<NodeId>,
    pub keeps_siblings: bool,
    /// The key's homes according to this node's ring.
    pub homes: Vec<NodeId>,
}

/// The versions of a key, each with the client write that created it.
#[derive(Clone, Debug, Default)]
pub(crate) struct State {
    siblings: Siblings,
    writes: Vec<Option<WriteId>>,
    /// These writes, and every write that their clients had seen.
    pub known: WriteSet,
}

/// A change to a copy that was not an update. Traces do not show it as a step.
#[derive(Clone, Debug)]
pub(crate) struct DiskChange {
    /// The number of earlier steps in the same part of the recording.
    pub steps_before: usize,
    pub at_ns: u64,
    /// The node's index, starting at 0.
    pub node: u32,
    pub key: Key,
    pub after: State,
    pub occasion: Occasion,
    /// Whether the most recent fault in the recording caused the change.
    pub is_in_fault: bool,
}

/// The cause of a [`DiskChange`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Occasion {
    /// The node stopped, and its disk lost updates.
    Stop {
        was_synced: bool,
    },
    Start,
    /// The node quarantined its store as stale.
    StartOver,
    Destruction,
    /// A fault changed or replaced the disk.
    Fault,
}

/// A dot that a coordinator assigned to a write.
#[derive(Clone, Debug)]
pub(crate) struct Issued {
    pub write: WriteId,
    /// The index of the write among the writes to its key.
    pub place: Option<usize>,
    pub dot: Dot,
    pub context: VersionVector,
    pub written_at: WallTime,
}

/// The removal of one write's version in favour of another's.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Replacement {
    pub old: WriteId,
    pub new: WriteId,
    /// Whether the writer of the new version had read the old one, directly or through an intermediate
    /// version.
    pub is_justified: bool,
    pub reason: Reason,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reason {
    /// The vector clock of the new version covers the old one.
    Covered,
    SameDot,
    /// The bucket keeps only one value, and the timestamps decided.
    Time,
}

impl State {
    pub fn of(siblings: &Siblings, truth: &Truth) -> Self {
        let writes = siblings
            .versions()
            .iter()
            .map(|version| truth.of_version(version))
            .collect();
        Self {
            siblings: siblings.clone(),
            writes,
            known: truth.known_in(siblings),
        }
    }

    pub fn siblings(&self) -> &Siblings {
        &self.siblings
    }

    pub fn has_seen(&self, dot: Dot) -> bool {
        has_seen(&self.siblings, dot)
    }

    pub fn versions(&self) -> impl Iterator<Item = (WriteId, &Version)> {
        self.writes
            .iter()
            .zip(self.siblings.versions())
            .filter_map(|(write, version)| Some(((*write)?, version)))
    }

    pub fn version(&self, write: WriteId) -> Option<&Version> {
        self.versions()
            .find(|(of, _)| *of == write)
            .map(|(_, version)| version)
    }

    pub fn has(&self, write: WriteId) -> bool {
        self.writes.contains(&Some(write))
    }

    pub fn is_empty(&self) -> bool {
        self.siblings.is_empty()
    }

    pub fn is_deleted(&self) -> bool {
        !self.is_empty() && !self.siblings.is_found()
    }

    pub fn is_same(&self, other: &Self) -> bool {
        self.siblings.is_same_set(&other.siblings)
    }

    /// Returns the versions in the order of [`Self::names`], including those without a known write.
    pub fn all_versions(&self) -> &[Version] {
        self.siblings.versions()
    }

    pub fn dots(&self) -> Vec<Dot> {
        self.siblings
            .versions()
            .iter()
            .map(|version| version.dot)
            .collect()
    }

    /// Returns the entries in a ledger key.
    pub fn entries(&self) -> Entries {
        entries::of(&self.siblings)
    }

    pub fn doubled_entries(&self) -> Entries {
        entries::doubled(&self.siblings)
    }

    /// Describes the versions by their writes, such as `w3+w7`.
    pub fn names(&self) -> String {
        let name = |(write, version): (&Option<WriteId>, &Version)| {
            let name = write.map_or_else(|| version.dot.to_string(), |write| write.to_string());
            match version.value {
                Value::Tombstone if version.has_expired() => format!("the expired {name}"),
                Value::Tombstone => format!("the delete {name}"),
                _ => name,
            }
        };
        let names = join(self.writes.iter().zip(self.siblings.versions()).map(name), "+");
        if names.is_empty() { "nothing".into() } else { names }
    }
}

impl RecordChange {
    /// Describes an update. The caller must fill in `hints` and `homes`.
    pub fn new(update: &Update, [before, after]: [&Siblings; 2], change: &Change, truth: &Truth) -> Self {
        let incoming = match update {
            Update::Merge { siblings, .. } | Update::Rebuild { siblings, .. } => State::of(siblings, truth),
            _ => State::default(),
        };
        let mut this = Self {
            before: State::of(before, truth),
            incoming,
            after: State::of(after, truth),
            dot: update.write().and(change.dot),
            issued: Issued::of(update, change, truth),
            replacements: Vec::new(),
            hints: Vec::new(),
            keeps_siblings: policy(update) == Policy::KeepSiblings,
            homes: Vec::new(),
        };

        this.replacements = this.find_replacements(policy(update), truth);
        this
    }

    /// Finds the writes that went into the update, and have lost to another one.
    fn find_replacements(&self, policy: Policy, truth: &Truth) -> Vec<Replacement> {
        let existing = self.before.versions().chain(self.incoming.versions());
        let existing = existing.map(|(write, version)| (write, version.dot));
        let issued = self.issued.iter().map(|issued| (issued.write, issued.dot));

        let mut replacements = Vec::new();
        for (old, dot) in existing.chain(issued) {
            if !self.after.has(old)
                && let Some((new, reason)) = self.winner_over(dot, policy)
            {
                replacements.push(Replacement {
                    old,
                    new,
                    is_justified: truth.has_seen(new, old),
                    reason,
                });
            }
        }
        replacements
    }

    /// Returns the remaining write that has displaced the version with `dot`, and why.
    fn winner_over(&self, dot: Dot, policy: Policy) -> Option<(WriteId, Reason)> {
        for (write, version) in self.after.versions() {
            if version.dot == dot {
                return Some((write, Reason::SameDot));
            }
        }
        for (write, version) in self.after.versions() {
            if self.had_covered(write, version, dot, policy) {
                return Some((write, Reason::Covered));
            }
        }

        if self.keeps_siblings {
            return None;
        }
        let (write, _) = self.after.versions().next()?;
        Some((write, Reason::Time))
    }

    /// Returns whether the causal history of `write`, which remains as `version`, contained `dot`.
    fn had_covered(&self, write: WriteId, version: &Version, dot: Dot, policy: Policy) -> bool {
        if self.keeps_siblings {
            return version.past.contains(dot);
        }

        // A version that wins by timestamp adds the loser to its causal history, so only the history that it
        // arrived with counts.
        if let Some(issued) = &self.issued
            && issued.write == write
        {
            return match policy {
                Policy::OneValue => version.past.contains(dot),
                _ => issued.context.contains(dot),
            };
        }
        [&self.before, &self.incoming]
            .iter()
            .filter_map(|state| state.version(write))
            .any(|earlier| earlier.past.contains(dot))
    }
}

impl Issued {
    /// Returns `None` unless the update has given a dot to a known write.
    fn of(update: &Update, change: &Change, truth: &Truth) -> Option<Self> {
        let write = update.write()?;
        let dot = change.dot?;
        let id = truth.of_request(truth.own_request_of(write.request, &write.value))?;
        Some(Self {
            write: id,
            place: truth.place(id),
            dot,
            context: write.context.0.clone(),
            written_at: write.written_at,
        })
    }
}

fn policy(update: &Update) -> Policy {
    match update {
        Update::Coordinate { policy, .. } | Update::Merge { policy, .. } | Update::Rebuild { policy, .. } => {
            *policy
        }
        _ => Policy::KeepSiblings,
    }
}
