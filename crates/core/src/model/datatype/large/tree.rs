//! A persistent search tree of parts: an edit copies the nodes on the path to its part, and shares all
//! others.
//!
//! The hash of a place determines whether a node starts there (Auvolat and Taïani, "Merkle Search Trees",
//! 2019). Equal parts therefore give equal trees regardless of history, and a comparison can skip nodes with
//! equal digests. Persistent map libraries skip only the nodes that two maps share in memory, and a value
//! from a peer shares none with the one from disk.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::{iter, slice};

use once_cell::race::OnceBox;
use xxhash_rust::xxh3::xxh3_128;

use super::part::{Part, Place, Totals};
use crate::model::version::{Dot, VersionVector};

/// The height of the root's children, each of which holds 65,536 parts on average.
const TOP_HEIGHT: u8 = 4;

#[derive(Clone, Default)]
pub struct Tree(Option<Child>);

#[derive(Clone)]
enum Child {
    Part(Arc<Part>),
    Node(Arc<Node>),
}

struct Node {
    children: Box<[Child]>,
    first: Arc<Part>,
    level: u8,
    digest: u128,
    /// The sum of [`Part::dots_digest`].
    dots_digest: u64,
    totals: Totals,
    /// The earliest dot of each actor in the parts. Computed lazily, because only deletes need it.
    earliest: OnceBox<Vec<Dot>>,
}

pub enum Edit<'a> {
    Put(Arc<Part>),
    Remove(&'a Place),
}

impl Edit<'_> {
    fn place(&self) -> &Place {
        match self {
            Self::Put(part) => &part.place,
            Self::Remove(place) => place,
        }
    }
}

impl Tree {
    /// Applies `edits`. If several target the same place, the first one wins.
    #[must_use]
    pub fn edited<'a>(&self, edits: impl Iterator<Item = Edit<'a>>) -> Self {
        self.with_edits(edits.collect())
    }

    fn with_edits(&self, mut edits: Vec<Edit<'_>>) -> Self {
        edits.sort_by(|a, b| a.place().cmp(b.place()));
        edits.dedup_by(|a, b| a.place() == b.place());

        let children = edit_nodes(self.top(), TOP_HEIGHT, &edits);
        Self((!children.is_empty()).then(|| Child::node(children)))
    }

    pub fn digest(&self) -> u128 {
        self.0.as_ref().map_or(0, Child::digest)
    }

    pub fn dots_digest(&self) -> u64 {
        self.0.as_ref().map_or(0, Child::dots_digest)
    }

    pub fn totals(&self) -> Totals {
        self.0.as_ref().map(Child::totals).unwrap_or_default()
    }

    pub fn get(&self, place: &Place) -> Option<&Part> {
        self.parts_from(place).next().filter(|part| part.place == *place)
    }

    /// Returns the parts from `start` on, in order.
    pub fn parts_from<'a>(&'a self, start: &Place) -> impl Iterator<Item = &'a Part> + use<'a> {
        // Descend towards `start`, and remember the subtrees to the right of the path.
        let mut stack = Vec::with_capacity(usize::from(TOP_HEIGHT) + 1);
        let mut children = self.top();
        while let Some(Child::Node(_)) = children.first() {
            let index = children
                .partition_point(|child| child.first().place <= *start)
                .saturating_sub(1);
            stack.push(children[index + 1..].iter());
            children = children[index].children();
        }

        let skipped = children.partition_point(|child| child.first().place < *start);
        stack.push(children[skipped..].iter());
        walk(stack, |_| true)
    }

    /// Returns the parts that have a dot in `seen`.
    pub fn parts_with_dots<'a>(&'a self, seen: &'a VersionVector) -> impl Iterator<Item = &'a Part> {
        // If `seen` contains a dot, it also contains all earlier ones of that actor. So a subtree has a dot
        // in `seen` exactly if one of its earliest dots is.
        walk(alloc::vec![self.0.as_slice().iter()], |child| {
            let mut has_dot = false;
            child.visit_earliest(&mut |dot| has_dot |= seen.contains(dot));
            has_dot
        })
    }

    /// Returns the parts of this tree that are missing or different in `other`, and vice versa.
    pub fn differences<'a>(&'a self, other: &'a Self) -> [Vec<&'a Part>; 2] {
        // Descend one level at a time, and only into the subtrees whose digests differ.
        let mut sides = [self, other].map(|tree| Vec::from_iter(&tree.0));
        for _ in 0..=TOP_HEIGHT {
            sides = without_common(&sides).map(|side| side.into_iter().flat_map(Child::children).collect());
        }
        without_common(&sides).map(|side| side.into_iter().map(|child| &**child.first()).collect())
    }

    fn top(&self) -> &[Child] {
        self.0.as_ref().map_or(&[], Child::children)
    }
}

impl Child {
    fn node(children: Vec<Self>) -> Self {
        let digests: Vec<[u8; 16]> = children
            .iter()
            .map(|child| child.digest().to_le_bytes())
            .collect();
        Self::Node(Arc::new(Node {
            first: Arc::clone(children[0].first()),
            level: children[0].level(),
            digest: xxh3_128(digests.as_flattened()),
            dots_digest: children.iter().map(Self::dots_digest).fold(0, u64::wrapping_add),
            totals: children
                .iter()
                .map(Self::totals)
                .fold(Totals::default(), Totals::plus),
            earliest: OnceBox::new(),
            children: children.into(),
        }))
    }

    fn children(&self) -> &[Self] {
        match self {
            Self::Part(_) => &[],
            Self::Node(node) => &node.children,
        }
    }

    fn first(&self) -> &Arc<Part> {
        match self {
            Self::Part(part) => part,
            Self::Node(node) => &node.first,
        }
    }

    fn level(&self) -> u8 {
        match self {
            Self::Part(part) => part.level,
            Self::Node(node) => node.level,
        }
    }

    fn digest(&self) -> u128 {
        match self {
            Self::Part(part) => part.digest,
            Self::Node(node) => node.digest,
        }
    }

    fn dots_digest(&self) -> u64 {
        match self {
            Self::Part(part) => part.dots_digest,
            Self::Node(node) => node.dots_digest,
        }
    }

    fn totals(&self) -> Totals {
        match self {
            Self::Part(part) => part.totals(),
            Self::Node(node) => node.totals,
        }
    }

    /// Visits all dots of a part, or the earliest dot of each actor below a node.
    fn visit_earliest(&self, visit: &mut dyn FnMut(Dot)) {
        match self {
            Self::Part(part) => part.visit_dots(visit),
            Self::Node(node) => {
                for &dot in node.earliest.get_or_init(|| Box::new(node.find_earliest())) {
                    visit(dot);
                }
            }
        }
    }
}

impl Node {
    fn find_earliest(&self) -> Vec<Dot> {
        let mut counters = BTreeMap::new();
        for child in &self.children {
            child.visit_earliest(&mut |dot| {
                let counter = counters.entry(dot.actor).or_insert(dot.counter);
                *counter = dot.counter.min(*counter);
            });
        }

        counters
            .into_iter()
            .map(|(actor, counter)| Dot { actor, counter })
            .collect()
    }
}

/// Visits the rest of each level in `stack`, deepest first, skipping the subtrees that fail `is_wanted`.
fn walk<'a>(
    mut stack: Vec<slice::Iter<'a, Child>>,
    is_wanted: impl Fn(&Child) -> bool,
) -> impl Iterator<Item = &'a Part> {
    iter::from_fn(move || {
        loop {
            match stack.last_mut()?.find(|child| is_wanted(child)) {
                None => _ = stack.pop(),
                Some(Child::Node(node)) => stack.push(node.children.iter()),
                Some(Child::Part(part)) => return Some(&**part),
            }
        }
    })
}

/// Applies sorted `edits` to adjacent nodes of the given `height`. Parts have height 0.
fn edit_nodes(nodes: &[Child], height: u8, mut edits: &[Edit]) -> Vec<Child> {
    if height == 0 {
        return edit_parts(nodes, edits);
    }

    let mut result = Vec::with_capacity(nodes.len() + 1);
    // An empty tree has no nodes, but needs one pass for the edits that fill it.
    for index in 0..nodes.len().max(1) {
        let count = match nodes.get(index + 1) {
            Some(next) => edits.partition_point(|edit| *edit.place() < next.first().place),
            None => edits.len(),
        };
        let (own, later) = edits.split_at(count);
        edits = later;

        match nodes.get(index) {
            Some(node) if own.is_empty() => append(&mut result, node.clone(), height),
            node => {
                let children = edit_nodes(node.map_or(&[], Child::children), height - 1, own);
                append_as_nodes(&mut result, children, height);
            }
        }
    }
    result
}

fn edit_parts(mut parts: &[Child], edits: &[Edit]) -> Vec<Child> {
    let mut result = Vec::with_capacity(parts.len() + edits.len());
    for edit in edits {
        let found = parts.binary_search_by(|part| part.first().place.cmp(edit.place()));
        let (Ok(index) | Err(index)) = found;
        result.extend_from_slice(&parts[..index]);
        parts = &parts[index + usize::from(found.is_ok())..];
        if let Edit::Put(part) = edit {
            result.push(Child::Part(Arc::clone(part)));
        }
    }
    result.extend_from_slice(parts);
    result
}

/// Groups `children` into nodes of `height`, and appends those. A child whose level reaches that height
/// starts a new node.
fn append_as_nodes(nodes: &mut Vec<Child>, children: Vec<Child>, height: u8) {
    let mut children = children.into_iter().peekable();
    while let Some(first) = children.next() {
        let rest = iter::from_fn(|| children.next_if(|child| child.level() < height));
        let node = Child::node(iter::once(first).chain(rest).collect());
        append(nodes, node, height);
    }
}

/// Appends `node`, or merges it into the preceding node if it has lost the part that started it.
fn append(nodes: &mut Vec<Child>, node: Child, height: u8) {
    if let Some(last) = nodes.last_mut()
        && node.level() < height
    {
        let mut children = last.children().to_vec();
        for child in node.children() {
            append(&mut children, child.clone(), height - 1);
        }
        *last = Child::node(children);
    } else {
        nodes.push(node);
    }
}

/// Removes the children that both sides have. Both must be sorted and of the same height.
fn without_common<'a>(sides: &[Vec<&'a Child>; 2]) -> [Vec<&'a Child>; 2] {
    let mut left = sides[0].iter().copied().peekable();
    let mut right = sides[1].iter().copied().peekable();
    let mut only_left = Vec::new();
    let mut only_right = Vec::new();

    while let (Some(a), Some(b)) = (left.peek(), right.peek()) {
        if a.digest() == b.digest() && a.dots_digest() == b.dots_digest() {
            left.next();
            right.next();
        } else if a.first().place < b.first().place {
            only_left.extend(left.next());
        } else {
            only_right.extend(right.next());
        }
    }

    only_left.extend(left);
    only_right.extend(right);
    [only_left, only_right]
}
