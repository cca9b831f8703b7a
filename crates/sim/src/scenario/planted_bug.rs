//! All planted bugs. The core's [`Flaw`] cannot gain variants, because callers match on it exhaustively.

use std::fmt;
use std::str::FromStr;

use cartwheel_core::flaw::Flaw;

use crate::scenario::file::ScenarioFile;

/// A bug that tests switch on deliberately. Only `--flaw` or a program enables one, never a scenario file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum PlantedBug {
    /// A bug implemented in the core.
    Core(Flaw),
    /// Nodes admit all work however long their disk queues are, and respond to each slow replica with a
    /// fallback and a hint. After a short stall, that extra work keeps all replicas slow. Cartwheel had this
    /// bug in release a55af26b.
    OverloadFeedsItself,
    /// A link sends each message in one piece, so small ones wait behind a large one. Cartwheel had this bug
    /// in release 803ff86f.
    LargeValueBlocksLink,
    /// A link's queue charges each delta of a large set at the size of the full set, and overflows. Cartwheel
    /// had this bug in release 803ff86f.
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

    /// Returns the name used on the command line and in scenario files.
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
        match Self::shown().find(|bug| bug.name() == name) {
            Some(bug) => Ok(bug),
            None => name.parse().map(Self::Core),
        }
    }
}

impl ScenarioFile {
    /// Enables a planted bug on all nodes, or disables it with `None`.
    pub fn with_bug(mut self, bug: Option<PlantedBug>) -> Self {
        self.flaw = None;
        self.bug = None;
        match bug {
            Some(PlantedBug::Core(flaw)) => self.flaw = Some(flaw),
            other => self.bug = other,
        }
        self
    }

    /// Like [`Self::with_bug`], for a planted bug in the core.
    pub fn with_flaw(self, flaw: Option<Flaw>) -> Self {
        self.with_bug(flaw.map(PlantedBug::Core))
    }

    /// Returns the planted bug that is enabled, if any.
    pub fn bug(&self) -> Option<PlantedBug> {
        self.flaw.map(PlantedBug::Core).or(self.bug)
    }
}
