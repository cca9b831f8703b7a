//! Encodes an [`Attempt`] in a version vector, as the dot of a node that does not exist. Every release then
//! stores it, merges it, and carries it from a context into later writes.

use xxhash_rust::xxh3::xxh3_64;

use crate::model::id::{NodeId, RequestId, StoreId};
use crate::model::version::{Actor, Dot, VersionVector};

/// The hash of a [`RequestId`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RequestHash(pub u64);

impl RequestHash {
    pub fn of(request: RequestId) -> Self {
        Self(xxh3_64(&request.0.to_le_bytes()))
    }
}

/// A retry of a request, as recorded in a causal history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Attempt {
    pub request: RequestHash,
    /// The number of earlier attempts.
    pub number: u64,
    /// Increases with each new attempt on the key, so that the oldest can be pruned. 0 until a coordinator
    /// has assigned it.
    pub serial: u64,
}

impl Attempt {
    fn to_dot(self) -> Dot {
        let actor = Actor {
            node: NodeId(0),
            store: StoreId(0),
            boot: self.serial,
            sequence: self.request.0,
        };
        Dot {
            actor,
            counter: self.number,
        }
    }

    /// Decodes an entry of a version vector. Returns `None` if it is a real dot.
    pub(crate) fn of_entry(entry: Dot) -> Option<Self> {
        is_attempt(&entry).then(|| Self::from_dot(&entry))
    }

    fn from_dot(dot: &Dot) -> Self {
        Self {
            request: RequestHash(dot.actor.sequence),
            number: dot.counter,
            serial: dot.actor.boot,
        }
    }
}

#[inline]
fn is_attempt(entry: &Dot) -> bool {
    entry.actor.node == NodeId(0) && entry.actor.store == StoreId(0)
}

/// The attempts in a version vector, oldest first.
#[derive(Clone, Copy, Debug, Default)]
pub struct Attempts<'a>(&'a [Dot]);

impl<'a> Attempts<'a> {
    pub fn iter(self) -> impl DoubleEndedIterator<Item = Attempt> + 'a {
        self.0.iter().map(Attempt::from_dot)
    }
}

impl VersionVector {
    /// Returns the entries that represent retried requests instead of actors, oldest first.
    #[inline]
    pub fn attempt_entries(&self) -> &[Dot] {
        // Their node and store are 0, so they sort before all real actors.
        let count = self.entries().iter().take_while(|dot| is_attempt(dot)).count();
        &self.entries()[..count]
    }

    /// Returns the entries that are real dots.
    pub fn actor_entries(&self) -> &[Dot] {
        &self.entries()[self.attempt_entries().len()..]
    }

    pub(crate) fn attempts(&self) -> Attempts<'_> {
        Attempts(self.attempt_entries())
    }

    pub(crate) fn insert_attempt(&mut self, attempt: Attempt) {
        self.insert(attempt.to_dot());
    }

    /// Returns this vector without the attempt of `request` that has no serial yet.
    pub(crate) fn without_new_attempt(&self, request: RequestHash) -> Self {
        let attempt = Attempt {
            request,
            number: 0,
            serial: 0,
        };
        let actor = attempt.to_dot().actor;

        let others: Self = self
            .entries()
            .iter()
            .copied()
            .filter(|dot| dot.actor != actor)
            .collect();
        others
            .with_latest(self.latest())
            .with_receipts(self.receipts().clone())
    }
}
