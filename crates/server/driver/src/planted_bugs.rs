//! Bugs that tests can switch on in the driver. Each one disables the line of code that normally prevents it,
//! and the madsim suite must detect them all.
//!
//! As with the core's `Flaw`, the shipped node has no setting for them.

use std::fmt;
use std::str::FromStr;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum PlantedBug {
    /// The node does not flush a message unless it is part of a batch, so it only goes out with the next
    /// batch.
    LoneFrameUnflushed,
    /// The node never reconnects to a peer that has refused a connection.
    RefusedPeerForgotten,
    /// When the node suspects a peer, it restarts call numbering from the oldest call in flight. A response
    /// can then reach another client whose call has the same number.
    CallsRenumbered,
    /// The node does not scan for stored hints at startup.
    HintScanSkipped,
    /// The link to a peer panics if the address of its last call fails before its host name does.
    DialAwaitedTwice,
}

impl PlantedBug {
    pub const ALL: [Self; 5] = [
        Self::LoneFrameUnflushed,
        Self::RefusedPeerForgotten,
        Self::CallsRenumbered,
        Self::HintScanSkipped,
        Self::DialAwaitedTwice,
    ];

    pub const fn name(self) -> &'static str {
        match self {
            Self::LoneFrameUnflushed => "lone-frame-unflushed",
            Self::RefusedPeerForgotten => "refused-peer-forgotten",
            Self::CallsRenumbered => "calls-renumbered",
            Self::HintScanSkipped => "hint-scan-skipped",
            Self::DialAwaitedTwice => "dial-awaited-twice",
        }
    }
}

impl fmt::Display for PlantedBug {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[derive(Debug, thiserror::Error)]
#[error("{name:?} is not a planted bug; allowed: {}", PlantedBug::ALL.map(PlantedBug::name).join(", "))]
pub struct UnknownPlantedBug {
    name: String,
}

impl FromStr for PlantedBug {
    type Err = UnknownPlantedBug;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let found = Self::ALL
            .into_iter()
            .find(|planted_bug| planted_bug.name() == text);
        found.ok_or_else(|| UnknownPlantedBug {
            name: text.to_owned(),
        })
    }
}
