//! The layers of one range, as the index lists them.

use bytes::{Buf, BufMut, Bytes};

use super::{LayerName, PageWriter, StoredRecord, Summary};
use crate::database::Tokens;

/// A stack with more layers merges its highest ones.
const LAYERS_MAX: usize = 10;
/// That merge also takes each layer that is at most this many times as large as those above it.
const SIZE_RATIO: u64 = 4;

/// In format 2, only the name is known, and the other fields are 0.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Layer {
    pub name: LayerName,
    pub file_bytes: u64,
    /// The offset of the page with its leaves.
    pub leaves_at: u64,
    /// The size of its records before compression.
    pub record_bytes: u64,
}

#[derive(Clone)]
pub struct Stack {
    pub tokens: Tokens,
    /// From the lowest.
    pub layers: Vec<Layer>,
    /// Describes the records that no layer hides.
    pub summary: Summary,
    /// The time of the last erasure. No layer has a record that was replaced before it.
    pub erased_ms: u64,
}

impl Stack {
    pub fn empty(tokens: Tokens, erased_ms: u64) -> Self {
        Self {
            tokens,
            layers: Vec::new(),
            summary: Summary::default(),
            erased_ms,
        }
    }

    /// Returns the lowest of the layers that should become one, given the time of the last erasure.
    pub fn merge_start(&self, erased_ms: u64) -> Option<usize> {
        let bytes_from = |start: usize| {
            let sizes = self.layers[start..].iter().map(|layer| layer.record_bytes);
            sizes.fold(0, u64::saturating_add)
        };
        let is_wasteful = bytes_from(0) / 2 > self.summary.bytes;
        if self.layers.len() > 1 && (is_wasteful || erased_ms != self.erased_ms) {
            return Some(0);
        }
        if self.layers.len() <= LAYERS_MAX {
            return None;
        }

        let mut start = self.layers.len() - 2;
        while start > 0 && self.layers[start - 1].record_bytes / SIZE_RATIO <= bytes_from(start) {
            start -= 1;
        }
        Some(start)
    }

    pub(super) fn to_page(&self) -> Vec<u8> {
        let mut head = Vec::new();
        for number in [*self.tokens.start(), *self.tokens.end(), self.erased_ms] {
            head.put_u64(number);
        }
        self.summary.write(&mut head);

        let mut layers = Vec::new();
        for layer in &self.layers {
            for number in [
                layer.name.0,
                layer.file_bytes,
                layer.leaves_at,
                layer.record_bytes,
            ] {
                layers.put_u64(number);
            }
        }

        let mut page = PageWriter::default();
        page.add(&head, &layers);
        page.finish(true)
    }

    pub(super) fn from_entry((mut head, mut layers): StoredRecord, has_leaves: bool) -> Option<Self> {
        let number = |bytes: &mut Bytes| bytes.try_get_u64().ok();
        let mut stack = Self::empty(number(&mut head)?..=number(&mut head)?, 0);
        if has_leaves {
            stack.erased_ms = number(&mut head)?;
            stack.summary = Summary::read(&mut head)?;
        }

        while let Some(name) = number(&mut layers) {
            let mut detail = || if has_leaves { number(&mut layers) } else { Some(0) };
            stack.layers.push(Layer {
                name: LayerName(name),
                file_bytes: detail()?,
                leaves_at: detail()?,
                record_bytes: detail()?,
            });
        }
        Some(stack)
    }
}
