//! Where a request has overwritten which add.
//!
//! An attempt stands for the adds that it has overwritten, but only in those elements, flags and registers. In
//! its other places, a remove can cover it.

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::LoggedRequest;
use crate::model::datatype::{Field, FieldKind};
use crate::model::version::Dot;

/// The most overwrites whose places an entry records.
pub(super) const OVERWRITES_MAX: usize = 64;

/// The hash of the path to an element or field. Logs store it, so it must never change. A collision only makes an
/// attempt stay.
#[derive(Clone, Copy)]
pub(in crate::model::datatype) struct PlaceHash(u64);

impl PlaceHash {
    pub const ROOT: Self = Self(0);

    pub fn of(path: &[Field]) -> Self {
        path.iter().fold(Self::ROOT, Self::field)
    }

    pub fn field(self, field: &Field) -> Self {
        let kind = match field.kind {
            FieldKind::Counter => 1,
            FieldKind::Register => 2,
            FieldKind::Map => 3,
            FieldKind::Flag => 4,
            FieldKind::Set => 5,
        };
        Self(xxh3_64_with_seed(&field.name, self.0 ^ kind))
    }

    pub fn element(self, element: &[u8]) -> Self {
        Self(xxh3_64_with_seed(element, self.0))
    }

    /// Returns the item of [`overwrites`](super::RequestEffect::overwrites) for the replaced dot with `index`.
    pub(super) fn overwrite(self, index: usize) -> u32 {
        (self.0 as u32) << 8 | u32::from(index as u8)
    }
}

impl LoggedRequest {
    /// Returns the dots that this attempt may have overwritten at `place`, or anywhere if that is `None`.
    pub(super) fn overwritten(&self, place: Option<PlaceHash>) -> impl Iterator<Item = Dot> {
        let effect = &self.effect;
        let place = place.filter(|_| !effect.overwrites.is_empty());
        let is_here =
            move |index| place.is_none_or(|place| effect.overwrites.contains(&place.overwrite(index)));
        let latest = effect
            .replaced
            .iter()
            .enumerate()
            .filter(move |(index, _)| is_here(*index));
        latest
            .map(|(_, dot)| dot)
            .chain(effect.replaced_earlier.entries())
            .copied()
    }

    /// Returns whether this attempt may have overwritten `dot` at `place`.
    pub(super) fn has_overwritten(&self, dot: Dot, place: PlaceHash) -> bool {
        self.effect.replaced_earlier.contains(dot) || self.overwritten(Some(place)).any(|other| other == dot)
    }
}
