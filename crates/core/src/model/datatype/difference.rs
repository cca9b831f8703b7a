//! Delta encoding of large values.

use alloc::vec::Vec;

use super::form::Form;
use super::{DataType, DotSet, Removal};
use crate::model::canonical::digest;

/// A compact encoding of a [large](DataType::is_large) value, for a reader that has the *base*. It is not an
/// operation: the reader reconstructs exactly the writer's value, or nothing, so only full states are ever
/// merged.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Difference {
    pub base_digest: u128,
    pub result_digest: u128,
    /// A hash of the result's dots if it is a grow-only set, whose digest leaves them out. 0 if it has none.
    pub dots_digest: u64,
    /// The result's clock and deferred removes, and those of its elements and fields that are new or differ
    /// from the base.
    pub changed: DataType,
    /// The elements and fields of the base that the result lacks.
    pub removed: Vec<Removal>,
}

impl Difference {
    pub fn new(
        [base_digest, result_digest]: [u128; 2],
        dots_digest: u64,
        changed: DataType,
        removed: Vec<Removal>,
    ) -> Self {
        Self {
            base_digest,
            result_digest,
            dots_digest,
            changed,
            removed,
        }
    }
}

impl DataType {
    /// Returns the delta from `base`, or `None` unless both values are large and share most of their content.
    pub fn difference_from(&self, base: &Self) -> Option<Difference> {
        let Form::Large(new) = &self.state else {
            return None;
        };
        let Form::Large(old) = &base.state else {
            return None;
        };
        if new.kind != old.kind {
            return None;
        }

        let (changed, removed) = new.changes_since(old)?;
        let changed = self.with_state(changed);
        Some(Difference::new(
            [base.content_digest(), self.content_digest()],
            new.dots_digest(),
            changed,
            removed,
        ))
    }

    /// Estimates the size of the [delta](Self::difference_from) from `base`, or returns the full size if no
    /// delta is possible.
    pub fn differing_bytes(&self, base: &Self) -> u64 {
        match (&self.state, &base.state) {
            (Form::Large(new), Form::Large(old)) => new.differing_bytes(old),
            _ => self.size_bytes() - self.log.increments_bytes(),
        }
    }

    /// Returns an ID that is equal for large values that share their common content in memory.
    pub(crate) fn origin(&self) -> usize {
        if let Form::Large(large) = &self.state {
            large.origin()
        } else {
            0
        }
    }

    /// Returns the digest without the request log and the removed counts, so that releases without them can apply the same deltas.
    fn content_digest(&self) -> u128 {
        digest(&(&self.clock, &self.state, &self.deferred))
    }

    /// Applies a delta. Returns `None` if this value is not its base, or the delta is corrupt.
    pub fn with_difference(&self, difference: &Difference) -> Option<Self> {
        let Difference {
            base_digest,
            result_digest,
            dots_digest,
            changed,
            removed,
        } = difference;
        let Form::Large(base) = &self.state else {
            return None;
        };
        if self.content_digest() != *base_digest {
            return None;
        }

        let large = base.with_changes(&changed.to_state(), removed)?;
        let has_all_dots = large.dots_digest() == *dots_digest;
        let mut state = Form::Large(large);
        state.adapt();
        let mut result = Self {
            clock: changed.clock.clone(),
            state,
            deferred: changed.deferred.clone(),
            log: changed.log.clone(),
            removed: changed.removed.clone(),
        };
        // Release 0.1.5 has written the base or the delta, so an element may lack the dot of its last add.
        if !has_all_dots {
            result.set_dots(&DotSet::default());
        }
        (result.content_digest() == *result_digest).then_some(result)
    }
}
