//! The exact effect of an update on a record, which lets a failure be traced back to its cause.

use cartwheel_check::WriteId;
use cartwheel_core::Key;
use cartwheel_core::id::NodeId;
use cartwheel_core::internal::{Change, Update};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Dot, Policy, Siblings, Value, Version, VersionVector};

use crate::util::words::join;
use crate::workload::changes::has_seen;
use crate::workload::entries::{self, Entries};
use crate::workload::{Truth, WriteSet};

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
            Update::Merge { siblings, .. } | Update::Salvage { siblings, .. } => State::of(siblings, truth),
            _ => State::default(),
        };
        let issued = update.write().zip(change.dot).and_then(|(write, dot)| {
            let request = truth.own_request_of(write.request, &write.value);
            let id = truth.of_request(request)?;
            Some(Issued {
                write: id,
                place: truth.place(id),
                dot,
                context: write.context.0.clone(),
                written_at: write.written_at,
            })
        });
        let before = State::of(before, truth);
        let after = State::of(after, truth);
        let known = before
            .versions()
            .chain(incoming.versions())
            .map(|(write, version)| (write, version.dot));
        let replacement = |(old, dot): (WriteId, Dot)| {
            // A version that wins by timestamp adds the loser to its causal history, so only the history that
            // it arrived with counts.
            let had_covered = |(write, version): &(WriteId, &Version)| match issued
                .as_ref()
                .filter(|issued| issued.write == *write)
            {
                _ if keeps_siblings(update) => version.past.contains(dot),
                Some(issued) if policy(update) != Policy::OneValue => issued.context.contains(dot),
                Some(_) => version.past.contains(dot),
                None => [&before, &incoming]
                    .iter()
                    .any(|state| state.version(*write).is_some_and(|held| held.past.contains(dot))),
            };
            let covering = after
                .versions()
                .find(had_covered)
                .map(|winner| (winner, Reason::Covered));
            let same = after
                .versions()
                .find(|(_, version)| version.dot == dot)
                .map(|winner| (winner, Reason::SameDot));
            let later = after
                .versions()
                .next()
                .filter(|_| !keeps_siblings(update))
                .map(|winner| (winner, Reason::Time));
            let ((new, _), reason) = same.or(covering).or(later).filter(|_| !after.has(old))?;
            Some(Replacement {
                old,
                new,
                is_justified: truth.has_seen(new, old),
                reason,
            })
        };
        let replacements = known
            .chain(issued.iter().map(|issued| (issued.write, issued.dot)))
            .filter_map(replacement)
            .collect();
        Self {
            before,
            incoming,
            after,
            dot: change.dot.filter(|_| update.write().is_some()),
            issued,
            replacements,
            hints: Vec::new(),
            keeps_siblings: keeps_siblings(update),
            homes: Vec::new(),
        }
    }
}

fn keeps_siblings(update: &Update) -> bool {
    policy(update) == Policy::KeepSiblings
}

fn policy(update: &Update) -> Policy {
    match update {
        Update::Coordinate { policy, .. } | Update::Merge { policy, .. } | Update::Salvage { policy, .. } => {
            *policy
        }
        Update::CoordinateWithin { coordinate, .. } | Update::KeepingNames(coordinate, _) => {
            policy(coordinate)
        }
        _ => Policy::KeepSiblings,
    }
}
