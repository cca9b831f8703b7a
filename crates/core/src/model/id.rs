//! The IDs of nodes, stores, clusters and requests.

use core::fmt;

/// The ID of a node in the ring. It survives restarts and even the loss of the disk, whose data is identified
/// by a [`StoreId`].
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(pub u64);

impl NodeId {
    /// Returns the ID of the node called `name`: the xxh3-64 hash of its UTF-8 bytes. This mapping must never
    /// change.
    pub fn from_name(name: &str) -> Self {
        Self(xxhash_rust::xxh3::xxh3_64(name.as_bytes()))
    }
}

impl fmt::Display for NodeId {
    /// Formats small IDs, which simulated nodes have, as `n3`, and IDs derived from a name in hexadecimal.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0 < 1 << 20 {
            write!(f, "n{}", self.0)
        } else {
            write!(f, "{:016x}", self.0)
        }
    }
}

impl fmt::Debug for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The ID of one data directory's contents. Generated at random when a store is created, so that a wiped or
/// replaced disk is never mistaken for the previous one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StoreId(pub u64);

/// The ID of a cluster, which distinguishes it from others with the same name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClusterId(pub u64);

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// The ID of one of a node's operations, such as a read or write that it sends to another node.
///
/// Each run of a node numbers its operations from a random starting point, so that a late reply to an earlier
/// run is never mistaken for a reply to this one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OpId(pub u64);

/// The ID that the driver assigns to a client's call. The response echoes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CallId(pub u64);

/// The ID of one logical client request. Retries reuse it, so that a coordinator issues at most one dot for
/// the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u128);

impl RequestId {
    /// The first 40 bits of anonymous IDs. A reserved range, unlike a flag, survives the messages and
    /// recordings of all releases.
    const ANONYMOUS: u128 = 0xa7_0a70_a70a;

    /// Returns the ID of a request whose client sent none, and so cannot retry it. Uses the low 88 bits of
    /// `unique`.
    pub fn anonymous(unique: u128) -> Self {
        Self((Self::ANONYMOUS << 88) | (unique & ((1 << 88) - 1)))
    }

    /// Returns whether this ID was made by [`anonymous`](Self::anonymous).
    pub fn is_anonymous(self) -> bool {
        self.0 >> 88 == Self::ANONYMOUS
    }
}
