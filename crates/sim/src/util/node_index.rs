//! Conversions between the three ways to identify a node: its zero-based index, its one-based number, and its
//! ID.

use std::fmt;

use cartwheel_core::id::NodeId;

/// The index of a node in a run. Scenarios and checkers use its number, and the core uses its ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct NodeIndex(u32);

impl NodeIndex {
    pub const FIRST: Self = Self(0);

    pub const fn new(index: u32) -> Self {
        Self(index)
    }

    pub const fn from_position(position: usize) -> Self {
        Self(position as u32)
    }

    pub const fn from_number(number: u32) -> Self {
        Self(number - 1)
    }

    pub const fn from_id(id: NodeId) -> Self {
        Self::from_number(id.0 as u32)
    }

    pub fn all(count: usize) -> impl Iterator<Item = Self> {
        (0..count).map(Self::from_position)
    }

    /// Returns the zero-based index, as used in digests, seeds and recordings.
    pub const fn index(self) -> u32 {
        self.0
    }

    /// Returns the index into a list with one entry per node.
    pub const fn position(self) -> usize {
        self.0 as usize
    }

    /// Returns this node's entry in a list that grows as needed.
    pub fn entry_in<T: Default>(self, list: &mut Vec<T>) -> &mut T {
        if list.len() <= self.position() {
            list.resize_with(self.position() + 1, T::default);
        }
        &mut list[self.position()]
    }

    pub const fn number(self) -> u32 {
        self.0 + 1
    }

    pub const fn id(self) -> NodeId {
        NodeId(self.number() as u64)
    }
}

impl fmt::Display for NodeIndex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.id().fmt(f)
    }
}
