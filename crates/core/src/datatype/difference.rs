//! Describes a large value by what distinguishes it from another one.

use alloc::vec::Vec;

use super::form::Form;
use super::{DataType, Removal};
use crate::canonical::digest;

/// A short way to write a [large](DataType::is_large) value for a reader that has the *base*. It has no meaning as a change: the
/// reader gets exactly the writer's value, or nothing. So only whole states are merged.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Difference {
    pub base_digest: u128,
    pub result_digest: u128,
    /// This has the clock and the deferred removes of the result, and those of its elements and fields that the base lacks or has
    /// in another form.
    pub changed: DataType,
    /// The result lacks these elements and fields of the base.
    pub removed: Vec<Removal>,
}

impl Difference {
    pub fn new([base_digest, result_digest]: [u128; 2], changed: DataType, removed: Vec<Removal>) -> Self {
        Self { base_digest, result_digest, changed, removed }
    }
}

impl DataType {
    /// Returns `None` unless both values are large, and have most of their content in common.
    pub fn difference_from(&self, base: &Self) -> Option<Difference> {
        let Form::Large(new) = &self.state else { return None };
        let Form::Large(old) = &base.state else { return None };
        let (changed, removed) = (new.kind == old.kind).then(|| new.changes_since(old))??;
        let changed = Self::from_parts(self.clock.clone(), changed, self.deferred.clone());
        Some(Difference::new([digest(base), digest(self)], changed, removed))
    }

    /// Estimates the size of the [difference](Self::difference_from) from `base`, or returns the whole size if there can be none.
    #[doc(hidden)]
    pub fn differing_bytes(&self, base: &Self) -> u64 {
        match (&self.state, &base.state) {
            (Form::Large(new), Form::Large(old)) => new.differing_bytes(old),
            _ => self.size_bytes(),
        }
    }

    /// Returns a number that large values have in common if they share the memory of their common content.
    pub(crate) fn origin(&self) -> usize {
        if let Form::Large(large) = &self.state { large.origin() } else { 0 }
    }

    /// Returns the value that `difference` describes, or `None` if this value is not its base, or the difference is damaged.
    pub fn with_difference(&self, difference: &Difference) -> Option<Self> {
        let Difference { base_digest, result_digest, changed, removed } = difference;
        let Form::Large(base) = &self.state else { return None };
        if digest(self) != *base_digest {
            return None;
        }
        let mut state = Form::Large(base.with_changes(&changed.to_state(), removed)?);
        state.adapt();
        let result = Self { clock: changed.clock.clone(), state, deferred: changed.deferred.clone() };
        (digest(&result) == *result_digest).then_some(result)
    }
}
