//! Fetches the changed leaves of one partition into a layer.

use std::collections::BTreeSet;

use bytes::Bytes;
use cartwheel_core::anti_entropy::TreeNode;

use super::download::{DownloadError, damaged};
use super::question::Question;
use crate::database::token_of;
use crate::layers::leaves::hash_of;
use crate::layers::{LayerWriter, Layers, Leaves, Page, Stack, StoredRecord, Summary, leaf_of};

/// Bounds the work of one request.
const LEAVES_PER_QUESTION: usize = 1_024;

/// Returns the page that follows a disk key, or the answer to a question about the records after it. It is not
/// generic, because the command is compiled without optimization.
pub type Fetch<'a> = dyn FnMut(&[u8], Option<Vec<u8>>) -> Result<Bytes, String> + 'a;

pub struct RangeCopy<'a, 'f> {
    pub folder: &'a Layers,
    pub fetch: &'a mut Fetch<'f>,
    pub has_tree: bool,
}

impl RangeCopy<'_, '_> {
    /// Gives `stack`, whose layers are in the folder, the store's records. Fails with [`DownloadError::Engine`] if
    /// one of those layers is damaged.
    pub fn update(&mut self, stack: &mut Stack) -> Result<(), DownloadError> {
        let mut top = None;
        if self.has_tree && !stack.layers.is_empty() {
            top = self.hashes(&[TreeNode::ROOT])?;
        }
        if top
            .as_ref()
            .is_some_and(|top| top.iter().fold(0, |all, one| all ^ one) == stack.summary.hash)
        {
            return Ok(());
        }

        let mut leaves = self.folder.leaves(&stack.layers)?;
        let differing = match top {
            Some(top) => self.differing_leaves(&leaves, top)?,
            None => None,
        };
        let mut overlay = Overlay {
            layer: self.folder.new_layer(),
            known: &leaves,
            changed: Leaves::new(),
        };
        // One scan is cheaper than a search for each of many leaves.
        match differing.filter(|differing| differing.len() <= LEAVES_PER_QUESTION.max(leaves.len() / 4)) {
            Some(differing) => {
                for wanted in differing.chunks(LEAVES_PER_QUESTION) {
                    self.copy(stack, Some(wanted), &mut overlay)?;
                }
            }
            None => self.copy(stack, None, &mut overlay)?,
        }

        let Overlay { layer, changed, .. } = overlay;
        stack.layers.extend(layer.finish(&changed)?);
        leaves.extend(changed);
        stack.summary = leaves.into_values().sum();
        Ok(())
    }

    /// Descends the tree, whose first level has the `hashes`. Returns `None` if the store has no tree any more.
    fn differing_leaves(
        &mut self,
        leaves: &Leaves,
        mut hashes: Vec<u64>,
    ) -> Result<Option<Vec<u16>>, DownloadError> {
        let mut nodes = vec![TreeNode::ROOT];
        loop {
            let children = nodes.iter().flat_map(|node| node.children()).zip(hashes);
            let differing = children.filter(|(child, hash)| hash_of(*child, leaves) != *hash);
            nodes = differing.map(|(child, _)| child).collect();
            if nodes.iter().all(|node| node.leaf().is_some()) {
                return Ok(Some(nodes.iter().map(|node| node.index()).collect()));
            }

            let Some(lower) = self.hashes(&nodes)? else {
                return Ok(None);
            };
            hashes = lower;
        }
    }

    /// Returns the hashes of the children of `parents`, or `None` while the store is building its tree.
    fn hashes(&mut self, parents: &[TreeNode]) -> Result<Option<Vec<u64>>, DownloadError> {
        let page = self.ask(&[], Some(&Question::Hashes(parents.to_vec())))?;
        let Some((hashes, _)) = page.get("").map(<[u8]>::as_chunks) else {
            return Ok(None);
        };
        if hashes.len() != parents.iter().flat_map(|parent| parent.children()).count() {
            return Err(damaged());
        }
        Ok(Some(hashes.iter().copied().map(u64::from_le_bytes).collect()))
    }

    /// Fetches the `wanted` leaves, or all.
    fn copy(
        &mut self,
        stack: &Stack,
        wanted: Option<&[u16]>,
        overlay: &mut Overlay,
    ) -> Result<(), DownloadError> {
        let question = wanted.map(|leaves| Question::Records(leaves.to_vec()));
        let mut unseen: BTreeSet<u16> = match wanted {
            Some(leaves) => leaves.iter().copied().collect(),
            None => overlay.known.keys().copied().collect(),
        };

        let mut after = Bytes::new();
        let mut current = 0;
        let mut records = Vec::new();
        let mut has_more = true;
        while has_more {
            let page = self.ask(&after, question.as_ref())?;
            has_more = page.has_more;
            if has_more && page.entries.is_empty() {
                return Err(damaged());
            }

            for (key, record) in page.entries {
                let leaf = leaf_of(&key, &stack.tokens);
                let is_wanted = wanted.is_none_or(|leaves| leaves.binary_search(&leaf).is_ok());
                if key <= after || !stack.tokens.contains(&token_of(&key)) || !is_wanted {
                    return Err(damaged());
                }
                if leaf != current && !records.is_empty() {
                    overlay.set(current, &std::mem::take(&mut records))?;
                }
                current = leaf;
                unseen.remove(&leaf);
                after.clone_from(&key);
                records.push((key, record));
            }
        }

        if !records.is_empty() {
            overlay.set(current, &records)?;
        }
        unseen.into_iter().try_for_each(|leaf| overlay.set(leaf, &[]))
    }

    fn ask(&mut self, after: &[u8], question: Option<&Question>) -> Result<Page, DownloadError> {
        let encoded = (self.fetch)(after, question.map(Question::encode)).map_err(DownloadError::Source)?;
        Page::decode(&encoded).ok_or_else(damaged)
    }
}

/// A layer with the leaves that differ from the `known` ones.
struct Overlay<'a> {
    layer: LayerWriter,
    known: &'a Leaves,
    changed: Leaves,
}

impl Overlay<'_> {
    /// The hash comes from the `records`, because the store's tree may have moved on since it was asked.
    fn set(&mut self, leaf: u16, records: &[StoredRecord]) -> Result<(), DownloadError> {
        let summary: Summary = records.iter().map(Summary::of).sum();
        let known = self.known.get(&leaf).copied().unwrap_or_default();
        if (summary.hash, summary.records) != (known.hash, known.records) {
            for (key, record) in records {
                self.layer.add(key, record)?;
            }
            self.changed.insert(leaf, summary);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
