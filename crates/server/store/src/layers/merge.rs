//! Reads a stack of layers as one sequence of records.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::path::Path;
use std::vec;

use bytes::Bytes;

use super::StoredRecord;
use super::file::{LayerName, PageReader};
use crate::error::EngineError;

/// Ends after the first error.
pub struct Merged {
    /// From the highest layer, each with the rest of its current page.
    layers: Vec<(PageReader, vec::IntoIter<StoredRecord>)>,
    /// The next key of each layer, with the layer's position and its record.
    heads: BinaryHeap<Reverse<(Bytes, usize, Bytes)>>,
    /// The layers that have no entry in `heads`, although they may have more.
    spent: Vec<usize>,
}

impl Merged {
    pub(super) fn new(folder: &Path, names: &[LayerName]) -> Self {
        let open = |name: &LayerName| (PageReader::of_layer(folder, *name), vec::IntoIter::default());
        Self {
            layers: names.iter().rev().map(open).collect(),
            heads: BinaryHeap::new(),
            spent: (0..names.len()).collect(),
        }
    }

    fn advance(&mut self) -> Result<(), EngineError> {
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
            if !record.is_empty() {
                return Some(Ok((key, record)));
            }
        }
    }
}
