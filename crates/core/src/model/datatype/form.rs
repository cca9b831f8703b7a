//! The in-memory representation of a value's state. It depends only on the state, so equal states have equal
//! representations.

use alloc::borrow::Cow;
use core::hash::{Hash, Hasher};
use core::{fmt, mem};

use super::large::{LargeState, Selection};
use super::size::of_state;
use super::{Counter, Field, Kind, Set, State};
use crate::model::version::VersionVector;

/// A set or a map is [large](super::DataType::is_large) if its [size](super::DataType::size_bytes) exceeds
/// this many bytes.
pub const SMALL_BYTES_MAX: u64 = 16 << 10;

#[derive(Clone)]
pub(super) enum Form {
    Small(State),
    Large(LargeState),
}

impl Form {
    pub fn of(state: State) -> Self {
        let mut form = Self::Small(state);
        form.adapt();
        form
    }

    pub fn kind(&self) -> Kind {
        match self {
            Self::Small(state) => state.kind(),
            Self::Large(large) => large.kind,
        }
    }

    pub fn to_state(&self) -> Cow<'_, State> {
        match self {
            Self::Small(state) => Cow::Borrowed(state),
            Self::Large(large) => Cow::Owned(large.to_state()),
        }
    }

    /// Returns the counter at `path`, which is empty unless this is a map.
    pub fn counter(&self, path: &[Field]) -> Option<&Counter> {
        match self {
            Self::Small(State::Map(map)) => map.counter(path),
            Self::Small(State::Counter(counter)) if path.is_empty() => Some(counter),
            Self::Small(_) => None,
            Self::Large(large) => large.counter(path),
        }
    }

    /// Returns whether this is a map with a counter that remembers request IDs itself.
    pub fn has_ids_in_counts(&self) -> bool {
        match self {
            Self::Small(State::Map(map)) => map.has_ids_in_counts(),
            Self::Small(_) => false,
            Self::Large(large) => large.totals().has_ids_in_counts,
        }
    }

    /// Runs `change` on the state. `select` must cover everything that it reads or modifies.
    pub fn change<R>(
        &mut self,
        select: impl FnOnce(&mut Selection),
        change: impl FnOnce(&mut State) -> R,
    ) -> R {
        let result = match self {
            Self::Small(state) => change(state),
            Self::Large(large) => large.change(select, change),
        };
        self.adapt();
        result
    }

    /// Merges two states, which must be of the same kind.
    #[must_use]
    pub fn merge(&self, clock: &VersionVector, other: &Self, other_clock: &VersionVector) -> Self {
        let merge = |own: &State, other: &State| own.merge(clock, other, other_clock);
        let mut merged = match (self, other) {
            (Self::Small(own), Self::Small(other)) => Self::Small(merge(own, other)),
            _ => Self::Large(self.to_large().merge(&other.to_large(), merge)),
        };
        merged.adapt();
        merged
    }

    fn to_large(&self) -> Cow<'_, LargeState> {
        match self {
            Self::Small(state) => Cow::Owned(LargeState::new(state.clone())),
            Self::Large(large) => Cow::Borrowed(large),
        }
    }

    /// Switches to the representation that the size of the state calls for. Must follow every change, because
    /// a small state never compares equal to a large one.
    pub fn adapt(&mut self) {
        match self {
            Self::Small(State::Counter(_) | State::Hll(_)) => {}
            Self::Small(state) if of_state(state) > SMALL_BYTES_MAX => {
                let state = mem::replace(state, State::Set(Set::default()));
                *self = Self::Large(LargeState::new(state));
            }
            Self::Large(large) if large.totals().size_bytes <= SMALL_BYTES_MAX => {
                *self = Self::Small(large.to_state());
            }
            Self::Small(_) | Self::Large(_) => {}
        }
    }
}

impl PartialEq for Form {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Small(own), Self::Small(other)) => own == other,
            (Self::Large(own), Self::Large(other)) => {
                (own.kind, own.digest(), own.dots_digest())
                    == (other.kind, other.digest(), other.dots_digest())
            }
            _ => false,
        }
    }
}

impl Eq for Form {}

impl Hash for Form {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        // `State` uses the discriminants 0 to 4.
        const LARGE: isize = 5;
        match self {
            Self::Small(state) => state.hash(hasher),
            Self::Large(large) => (LARGE, large.kind, large.digest()).hash(hasher),
        }
    }
}

impl fmt::Debug for Form {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_state().fmt(f)
    }
}
