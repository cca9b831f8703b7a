//! The types that identify the nodes, clients and keys of a run, so that none can be taken for another.

use std::fmt;

use cartwheel_core::id::NodeId;

macro_rules! index_type {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(u32);

        impl $name {
            pub const FIRST: Self = Self(0);

            pub const fn new(index: u32) -> Self {
                Self(index)
            }

            pub const fn from_position(position: usize) -> Self {
                Self(position as u32)
            }

            pub fn all(count: usize) -> impl Iterator<Item = Self> {
                (0..count).map(Self::from_position)
            }

            /// Returns the zero-based index, as used in digests, seeds and recordings.
            pub const fn index(self) -> u32 {
                self.0
            }

            /// Returns the index into a list with one entry for each.
            pub const fn position(self) -> usize {
                self.0 as usize
            }
        }
    };
}

index_type! {
    /// A node. Scenarios and checkers use its one-based number, and the core uses its ID.
    NodeIndex
}

index_type! {
    /// A client. Scenarios and checkers use its one-based number.
    ClientIndex
}

index_type! {
    /// One of the [keys of the workload](crate::workload::Clients::keys).
    KeyIndex
}

impl NodeIndex {
    pub const fn from_number(number: u32) -> Self {
        Self(number - 1)
    }

    pub const fn from_id(id: NodeId) -> Self {
        Self::from_number(id.0 as u32)
    }

    /// Returns this node's entry in a list that grows as needed.
    pub(crate) fn entry_in<T: Default>(self, list: &mut Vec<T>) -> &mut T {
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

impl ClientIndex {
    pub const fn from_number(number: u32) -> Self {
        Self(number - 1)
    }

    pub const fn number(self) -> u32 {
        self.0 + 1
    }
}
