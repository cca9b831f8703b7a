//! Large sets and maps, stored so that the cost of an operation is proportional to what it changes.
//!
//! The state is a [tree](tree) of [parts](part). The CRDT logic is not duplicated here: an operation
//! [selects](selection) the few parts that it touches, runs on them as on a small [`State`], and writes the
//! result back. A merge selects only the parts that differ, because it leaves identical parts unchanged.

#[cfg(test)]
mod laws;
mod part;
mod selection;
mod tree;

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;
use once_cell::race::OnceBox;

pub use self::part::Totals;
use self::part::{Part, Place, join, split};
pub use self::selection::Selection;
use self::tree::{Edit, Tree};
use super::{Counter, Entry, Field, Kind, Removal, RemovalTarget, State};
use crate::model::version::Dot;

pub struct LargeState {
    pub kind: Kind,
    tree: Tree,
    /// Shared by states that were derived from one another, and so share their common parts.
    origin: Arc<()>,
    /// The materialized state, built only when a caller asks for a reference to it.
    materialized: OnceBox<State>,
}

impl Clone for LargeState {
    fn clone(&self) -> Self {
        self.with_tree(self.tree.clone())
    }
}

impl LargeState {
    /// Splits `state`, which must be a set, a grow-only set or a map, into parts.
    pub fn new(state: State) -> Self {
        let kind = state.kind();
        let tree = Tree::default().edited(split(state).into_iter().map(Edit::Put));
        Self {
            kind,
            tree,
            origin: Arc::new(()),
            materialized: OnceBox::new(),
        }
    }

    pub fn digest(&self) -> u128 {
        self.tree.digest()
    }

    /// Returns a hash of the dots of a grow-only set, which [`digest`](Self::digest) leaves out. 0 if there
    /// are none.
    pub fn dots_digest(&self) -> u64 {
        self.tree.dots_digest()
    }

    pub fn totals(&self) -> Totals {
        self.tree.totals()
    }

    pub fn to_state(&self) -> State {
        join(self.kind, self.tree.parts_from(&Place::field(&[])))
    }

    pub fn elements(&self) -> impl Iterator<Item = (&[u8], &[Dot])> {
        self.elements_at(&[])
    }

    /// Returns the elements of the set at `path`, which must exist.
    pub fn elements_at<'a>(
        &'a self,
        path: &[Field],
    ) -> impl Iterator<Item = (&'a [u8], &'a [Dot])> + use<'a> {
        self.parts_after(path).map_while(Part::element)
    }

    /// Returns the fields of the map at `path`, which must exist, each with its own path.
    pub fn fields_at<'a>(
        &'a self,
        path: &[Field],
    ) -> impl Iterator<Item = (&'a [Field], &'a Entry)> + use<'a> {
        let depth = path.len();
        self.parts_after(path)
            .take_while(move |part| part.place.path.len() > depth)
            .filter(move |part| part.place.path.len() == depth + 1)
            .filter_map(|part| Some((&*part.place.path, part.entry()?)))
    }

    /// Returns the parts that follow the field at `path`, or all if that is empty.
    fn parts_after<'a>(&'a self, path: &[Field]) -> impl Iterator<Item = &'a Part> + use<'a> {
        self.tree
            .parts_from(&Place::field(path))
            .skip(usize::from(!path.is_empty()))
    }

    pub fn counter(&self, path: &[Field]) -> Option<&Counter> {
        self.tree.get(&Place::field(path))?.counter()
    }

    pub fn state(&self) -> &State {
        self.materialized.get_or_init(|| Box::new(self.to_state()))
    }

    /// Runs `change` on a state that consists of the parts chosen by `select`.
    pub fn change<R>(
        &mut self,
        select: impl FnOnce(&mut Selection),
        change: impl FnOnce(&mut State) -> R,
    ) -> R {
        let mut selection = Selection::new(&self.tree);
        select(&mut selection);

        let mut state = self.excerpt(&selection.places);
        let result = change(&mut state);
        *self = self.with_excerpt(&selection.places, state);
        result
    }

    /// Calls `merge` with only the parts in which the two states differ.
    #[must_use]
    pub fn merge(&self, other: &Self, merge: impl FnOnce(&State, &State) -> State) -> Self {
        let mut selection = Selection::new(&self.tree);
        selection.add_parts(self.tree.differences(&other.tree).into_iter().flatten());
        let places = &selection.places;
        self.with_excerpt(places, merge(&self.excerpt(places), &other.excerpt(places)))
    }

    /// Returns the parts that are new or changed since `base`, and removals for those that are gone. Returns
    /// `None` if that would not be much smaller than the full state.
    pub fn changes_since(&self, base: &Self) -> Option<(State, Vec<Removal>)> {
        let [new, mut old] = self.tree.differences(&base.tree);
        old.retain(|part| {
            new.binary_search_by(|other| other.place.cmp(&part.place))
                .is_err()
        });

        let bytes: u64 = new.iter().chain(&old).map(|part| part.totals().size_bytes).sum();
        if bytes > self.totals().size_bytes / 2 {
            return None;
        }

        let mut selection = Selection::new(&self.tree);
        selection.add_parts(new);
        let removed = old.iter().map(|part| removal_of(&part.place)).collect();
        Some((self.excerpt(&selection.places), removed))
    }

    /// Returns the size of the parts that only one of the two states has.
    pub fn differing_bytes(&self, other: &Self) -> u64 {
        self.tree
            .differences(&other.tree)
            .iter()
            .flatten()
            .map(|part| part.totals().size_bytes)
            .sum()
    }

    pub fn origin(&self) -> usize {
        Arc::as_ptr(&self.origin).addr()
    }

    /// The inverse of [`changes_since`](Self::changes_since). Returns `None` if the changes do not yield a
    /// valid state.
    pub fn with_changes(&self, changed: &State, removed: &[Removal]) -> Option<Self> {
        let places: Vec<Place> = removed.iter().map(place_of).collect();
        let puts = split(changed.clone()).into_iter().map(Edit::Put);
        let tree = self.tree.edited(puts.chain(places.iter().map(Edit::Remove)));

        let is_valid = changed.kind() == self.kind && missing_containers(&tree, &places).is_empty();
        is_valid.then(|| self.with_tree(tree))
    }

    fn excerpt(&self, places: &BTreeSet<Place>) -> State {
        join(self.kind, places.iter().filter_map(|place| self.tree.get(place)))
    }

    /// Replaces the parts at `places` with those of `excerpt`.
    fn with_excerpt(&self, places: &BTreeSet<Place>, excerpt: State) -> Self {
        if places.is_empty() {
            return self.clone();
        }

        // The first edit of a place wins, so this removes only the parts that the excerpt no longer has.
        let puts = split(excerpt).into_iter().map(Edit::Put);
        let tree = self.tree.edited(puts.chain(places.iter().map(Edit::Remove)));

        // A field can be empty in the excerpt, and still have content outside it.
        let missing = missing_containers(&tree, places);
        if missing.is_empty() {
            return self.with_tree(tree);
        }
        self.with_tree(tree.edited(missing.into_iter().map(Edit::Put)))
    }

    fn with_tree(&self, tree: Tree) -> Self {
        Self {
            kind: self.kind,
            tree,
            origin: Arc::clone(&self.origin),
            materialized: OnceBox::new(),
        }
    }
}

/// Returns a part for each field among `places` that is missing from `tree` although the field's content is
/// there.
fn missing_containers<'a>(tree: &Tree, places: impl IntoIterator<Item = &'a Place>) -> Vec<Arc<Part>> {
    let is_missing = |place: &&Place| {
        let next = tree.parts_from(place).next();
        next.is_some_and(|next| next.place != **place && next.place.path.starts_with(&place.path))
    };
    let fields = places.into_iter().filter(|place| place.element.is_none());
    fields.filter(is_missing).filter_map(Part::container).collect()
}

fn removal_of(Place { path, element }: &Place) -> Removal {
    let element = element.as_deref().map(Bytes::copy_from_slice);
    Removal {
        path: path.to_vec(),
        removed: element.map_or(RemovalTarget::Field, RemovalTarget::Element),
    }
}

fn place_of(Removal { path, removed }: &Removal) -> Place {
    match removed {
        RemovalTarget::Element(element) => Place::element(&path[..].into(), element),
        RemovalTarget::Field | RemovalTarget::Flag => Place::field(path),
    }
}
