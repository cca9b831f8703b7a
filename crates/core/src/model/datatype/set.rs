//! Sets whose elements can be removed.

use alloc::collections::BTreeMap;

use bytes::Bytes;

use super::dots::{DotSet, DotStore};
use super::op::Refusal;
use crate::model::version::{Dot, VersionVector};

/// An observed-remove set. A remove affects only the adds that its client had seen, so a concurrent add wins.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Set(pub BTreeMap<Bytes, DotSet>);

impl Set {
    pub fn elements(&self) -> impl Iterator<Item = &Bytes> {
        self.0.keys()
    }

    pub(super) fn elements_with_dots(&self) -> impl Iterator<Item = (&[u8], &[Dot])> {
        self.0.iter().map(|(element, dots)| (&element[..], dots.dots()))
    }

    pub(super) fn with_values(&self, convert: &dyn Fn(&Bytes) -> Bytes) -> Self {
        Self(
            self.0
                .iter()
                .map(|(element, dots)| (convert(element), dots.clone()))
                .collect(),
        )
    }

    pub(super) fn add(&mut self, dot: Dot, element: Bytes) {
        self.0.entry(element).or_default().replace(dot);
    }

    pub(super) fn remove(&mut self, element: &Bytes) -> Result<(), Refusal> {
        match self.0.remove(element) {
            Some(_) => Ok(()),
            None => Err(Refusal::NoElement(element.clone())),
        }
    }

    /// Undoes the adds of `element` whose dots are in `seen`.
    pub(super) fn remove_known(&mut self, element: &Bytes, seen: &VersionVector) {
        if let Some(dots) = self.0.get_mut(element) {
            dots.remove_dots(seen);
            if dots.is_empty() {
                self.0.remove(element);
            }
        }
    }
}
