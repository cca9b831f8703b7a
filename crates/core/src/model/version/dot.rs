//! Dots, which identify writes, and the actors that issue them.

use core::fmt;

use crate::model::id::{NodeId, StoreId};

/// The issuer of a sequence of dots: one store, for one key, during one boot.
///
/// If the store forgets the key, the next write gets a new actor, so a counter is never reused by mistake.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Actor {
    /// The node that coordinated the writes.
    pub node: NodeId,
    /// The node's store, which gets a new ID when the disk is replaced.
    pub store: StoreId,
    /// The boot count of the store when the actor was created. The store increments it at every start, and
    /// syncs it to disk.
    pub boot: u64,
    /// The number of the actor within that boot.
    pub sequence: u64,
}

impl Actor {
    /// The bits of `boot` that a store counts in. An import renames an actor by changing the others.
    pub(crate) const BOOT_BITS: u32 = 32;

    pub(crate) fn before_renaming(self) -> Self {
        Self {
            boot: self.boot % (1 << Self::BOOT_BITS),
            ..self
        }
    }
}

impl fmt::Display for Actor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.node, self.boot, self.sequence)
    }
}

impl fmt::Debug for Actor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}.{:x}.{}.{}",
            self.node, self.store.0, self.boot, self.sequence
        )
    }
}

/// The unique name of a write: no two writes ever have the same dot.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Dot {
    /// The actor that issued the dot.
    pub actor: Actor,
    /// The number of the write among those of its actor, starting at 1.
    pub counter: u64,
}

impl Dot {
    /// The highest valid counter.
    ///
    /// No store gets there by counting, but a context from a client can contain any number. A dot with a
    /// higher counter is invalid, whoever sends it, and an actor issues no more dots once a context claims
    /// that it has reached this one. So counters never overflow, and every stored dot can be read back.
    pub const COUNTER_MAX: u64 = u64::MAX / 2;

    /// Returns the actor's next dot, or `None` if it has reached [`Self::COUNTER_MAX`].
    pub(crate) fn next(self) -> Option<Self> {
        (self.counter < Self::COUNTER_MAX).then(|| Self {
            counter: self.counter + 1,
            ..self
        })
    }

    /// Returns the bytes that are hashed for the digests of states: five little-endian words.
    #[inline]
    pub(crate) fn to_bytes(self) -> [u8; 40] {
        let Self { actor, counter } = self;
        let words = [actor.node.0, actor.store.0, actor.boot, actor.sequence, counter];

        let mut bytes = [0; 40];
        for (index, word) in words.into_iter().enumerate() {
            bytes[8 * index..8 * index + 8].copy_from_slice(&word.to_le_bytes());
        }
        bytes
    }
}

/// Hashes the same bytes as a derived implementation, but with one call instead of five. Dots make up most of
/// the hashed bytes of a state.
impl core::hash::Hash for Dot {
    #[inline]
    fn hash<H: core::hash::Hasher>(&self, state: &mut H) {
        state.write(&self.to_bytes());
    }
}

impl fmt::Display for Dot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.actor, self.counter)
    }
}

impl fmt::Debug for Dot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}:{}", self.actor, self.counter)
    }
}
