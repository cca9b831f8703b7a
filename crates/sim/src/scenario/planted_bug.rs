//! Names all planted bugs. The core's [`Flaw`] cannot get further variants, because programs match on it.

use std::fmt;
use std::str::FromStr;

use cartwheel_core::flaw::Flaw;

use crate::internal::Scenario;

/// Only `--flaw` or a program sets a planted bug. No scenario file contains one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum PlantedBug {
    /// The core itself has the switch.
    Core(Flaw),
    /// Nodes admit all work however long their disks' queues are, and answer each late replica with a fallback and a hint. After a
    /// short stall, that extra work keeps all replicas late (Cartwheel's own release a55af26b).
    OverloadFeedsItself,
    /// A link sends each message in one piece, so small ones wait behind a large one (Cartwheel's own release 803ff86f).
    LargeValueBlocksLink,
    /// The queue of a link charges each change of a large set as the whole set, and overflows (Cartwheel's own release 803ff86f).
    DeltasFillQueue,
}

impl PlantedBug {
    /// Returns the bugs that `cartwheel museum` shows.
    pub fn shown() -> impl Iterator<Item = Self> {
        Flaw::ALL.iter().copied().map(Self::Core).chain([
            Self::OverloadFeedsItself,
            Self::LargeValueBlocksLink,
            Self::DeltasFillQueue,
        ])
    }

    /// Returns the name on the command line and in scenario files.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Core(flaw) => flaw.name(),
            Self::OverloadFeedsItself => "overload-feeds-itself",
            Self::LargeValueBlocksLink => "large-value-blocks-link",
            Self::DeltasFillQueue => "deltas-fill-queue",
        }
    }
}

impl fmt::Display for PlantedBug {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for PlantedBug {
    type Err = <Flaw as FromStr>::Err;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        Self::shown().find(|bug| bug.name() == name).map_or_else(|| name.parse().map(Self::Core), Ok)
    }
}

impl Scenario {
    /// Plants a bug in all nodes, or removes it.
    pub fn with_bug(mut self, bug: Option<PlantedBug>) -> Self {
        self.flaw = if let Some(PlantedBug::Core(flaw)) = bug { Some(flaw) } else { None };
        self.further.bug = bug.filter(|_| self.flaw.is_none());
        self
    }

    /// Works like [`Self::with_bug`].
    pub fn with_flaw(self, flaw: Option<Flaw>) -> Self {
        self.with_bug(flaw.map(PlantedBug::Core))
    }

    /// Returns the bug that all nodes of a run have.
    pub fn bug(&self) -> Option<PlantedBug> {
        self.flaw.map(PlantedBug::Core).or(self.further.bug)
    }
}
