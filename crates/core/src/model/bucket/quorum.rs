//! How many replicas a request or a bucket asks for.

use core::hash::Hash;

/// A number of distinct nodes, in the forms that Riak supports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Quorum {
    /// The bucket's setting, or else the node's.
    #[default]
    Default,
    /// One node.
    One,
    /// More than half of N. Riak calls this `quorum`.
    Majority,
    /// All N nodes.
    All,
    /// An explicit number of nodes.
    Count(u8),
}

/// Why a request is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum InvalidRequest {
    /// A quorum is zero or greater than N.
    Quorum {
        /// The requested quorum.
        asked: u8,
        /// The N of the request.
        n: u8,
    },
    /// The requested N is zero or greater than the configured N.
    Replicas {
        /// The requested N.
        asked: u8,
        /// The configured N.
        n: u8,
    },
    /// The request modifies a data type in a bucket that does not keep siblings, which would lose concurrent
    /// changes.
    OneValue,
    /// A touch has no time to live, and neither has its bucket.
    NoTtl,
    /// A member's release would undo a touch.
    OldMembers,
}

impl Quorum {
    /// Returns the number of nodes that this quorum requires of `n` homes. `default` replaces
    /// [`Quorum::Default`].
    pub fn resolve(self, default: Self, n: u8) -> Result<u8, InvalidRequest> {
        let quorum = if self == Self::Default { default } else { self };
        let count = match quorum {
            Self::One => 1,
            Self::Default | Self::Majority => n / 2 + 1,
            Self::All => n,
            Self::Count(count) => count,
        };

        if (1..=n).contains(&count) {
            Ok(count)
        } else {
            Err(InvalidRequest::Quorum { asked: count, n })
        }
    }
}
