//! Reads a stack of layers as one sequence of records.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap};
use std::path::{Path, PathBuf};
use std::vec;

use bytes::Bytes;

use super::file::{PageReader, read_leaves};
use super::{Layer, StoredRecord, leaf_of};
use crate::database::Tokens;
use crate::error::EngineError;

/// Ends after the first error.
pub struct Merged {
    folder: PathBuf,
    tokens: Tokens,
    /// The layers above the lowest whose leaves have not been read yet, with their positions.
    unopened: Vec<(usize, Layer)>,
    /// The position of the highest of those layers that has a leaf.
    owners: HashMap<u16, usize>,
    /// From the highest layer, each with the rest of its current page.
    layers: Vec<(PageReader, vec::IntoIter<StoredRecord>)>,
    /// The next key of each layer, with the layer's position and its record.
    heads: BinaryHeap<Reverse<(Bytes, usize, Bytes)>>,
    /// The layers that have no entry in `heads`, although they may have more.
    spent: Vec<usize>,
}

impl Merged {
    pub(super) fn new(folder: &Path, tokens: &Tokens, layers: &[Layer]) -> Self {
        let open = |layer: &Layer| (PageReader::of_layer(folder, layer.name), vec::IntoIter::default());
        Self {
            folder: folder.to_owned(),
            tokens: tokens.clone(),
            unopened: layers.iter().skip(1).rev().copied().enumerate().collect(),
            owners: HashMap::new(),
            layers: layers.iter().rev().map(open).collect(),
            heads: BinaryHeap::new(),
            spent: (0..layers.len()).collect(),
        }
    }

    fn advance(&mut self) -> Result<(), EngineError> {
        while let Some((position, layer)) = self.unopened.pop() {
            let leaves = read_leaves(&self.folder, &layer)?;
            self.owners
                .extend(leaves.into_keys().map(|leaf| (leaf, position)));
        }

        while let Some(position) = self.spent.pop() {
            let (reader, rest) = &mut self.layers[position];
            while rest.len() == 0
                && let Some(page) = reader.next_page()?
            {
                *rest = page.entries.into_iter();
            }
            if let Some((key, record)) = rest.next() {
                self.heads.push(Reverse((key, position, record)));
            }
        }
        Ok(())
    }
}

impl Iterator for Merged {
    type Item = Result<StoredRecord, EngineError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Err(error) = self.advance() {
                self.unopened.clear();
                self.spent.clear();
                self.heads.clear();
                return Some(Err(error));
            }

            let Reverse((key, position, record)) = self.heads.pop()?;
            self.spent.push(position);
            while let Some(Reverse((lower_key, position, _))) = self.heads.peek()
                && *lower_key == key
            {
                self.spent.push(*position);
                self.heads.pop();
            }

            let owner = self.owners.get(&leaf_of(&key, &self.tokens));
            // The entry without a key has a layer's leaves.
            if !key.is_empty() && !record.is_empty() && owner.is_none_or(|owner| *owner == position) {
                return Some(Ok((key, record)));
            }
        }
    }
}
