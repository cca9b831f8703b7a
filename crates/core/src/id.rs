use core::fmt;

/// Identifies a node in the ring. A node keeps its id after a restart, and even after the loss of its disk. A
/// [`StoreId`] identifies the data on the disk.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(pub u64);

impl NodeId {
    /// Returns the id of the node that operators call `name`: the xxh3-64 hash of its UTF-8 bytes. This must never
    /// change.
    pub fn from_name(name: &str) -> Self {
        Self(xxhash_rust::xxh3::xxh3_64(name.as_bytes()))
    }
}

impl fmt::Display for NodeId {
    /// Formats small ids, which simulated nodes have, as `n3`, and ids that come from a name in hexadecimal.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0 < 1 << 20 { write!(f, "n{}", self.0) } else { write!(f, "{:016x}", self.0) }
    }
}

impl fmt::Debug for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Identifies the contents of one data directory. It is drawn at random when a store is created, so that a wiped or
/// replaced disk is never mistaken for the previous one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StoreId(pub u64);

/// Distinguishes two clusters that have the same name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClusterId(pub u64);

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// Identifies an operation of a node, such as a read or write that it sends to another node. Each boot of a node counts
/// its operations from a random number. Ids are therefore unique over all boots of the node, and it never mistakes a
/// late reply to an operation of an earlier boot for a reply to one of this boot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OpId(pub u64);

/// The driver chooses an id for each call of a client, and the response to the call contains it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CallId(pub u64);

/// Identifies one logical request of a client. A retry has the same id, so that a coordinator issues at most one dot
/// for the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u128);
