//! Builds a backup from the [pages](super::pages) of a store on another machine.
//!
//! The result has the small files of a data directory, and [layers](crate::layers) instead of an engine.

use std::io;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use cartwheel_core::id::StoreId;
use cartwheel_core::membership::Cluster;

use super::check::BackupChecker;
use super::range::{Fetch, RangeCopy};
use super::{FILES, PARTIAL, pages};
use crate::backup::verify::VerifiedBackup;
use crate::database::Tokens;
use crate::directory::boot::BootFile;
use crate::directory::cluster_file;
use crate::directory::identity::Identity;
use crate::error::{EngineError, OpenError};
use crate::layers::{Layers, Page, Stack};
use crate::system::file_system::{parent_of, remove_directory, rename, replace, with_suffix};
use crate::system::permissions::create_private_directory;

/// A member's part of an earlier backup, whose layers a new one can share.
pub struct EarlierBackup {
    layers: Layers,
    pub cluster: Cluster,
    store: StoreId,
}

impl EarlierBackup {
    /// Returns `None` if there is no such part, or if it is from a release that did not record its leaves.
    pub fn open(path: &Path) -> Result<Option<Self>, DownloadError> {
        if !Layers::exist(path) {
            return Ok(None);
        }
        let layers = Layers::open(path)?;
        let state = cluster_file::read(path)?.zip(BootFile::read(path)?);
        Ok(state.filter(|_| layers.has_leaves).map(|(cluster, boot)| Self {
            layers,
            cluster,
            store: boot.store,
        }))
    }

    /// Returns whether this was copied from the store that has sent `header`.
    pub fn is_from_store_of(&self, header: &Bytes) -> bool {
        let source = Page::decode(header).and_then(|page| page.source());
        source.is_some_and(|source| source.starts_with(&format!("{:016x}-", self.store.0)))
    }

    pub fn records_in(&self, tokens: &Tokens) -> u64 {
        self.stack(tokens).map_or(0, |stack| stack.summary.records)
    }

    pub fn file_bytes(&self) -> u64 {
        let layers = self.layers.stacks.iter().flat_map(|stack| &stack.layers);
        layers.map(|layer| layer.file_bytes).sum()
    }

    fn stack(&self, tokens: &Tokens) -> Option<&Stack> {
        let stacks = &self.layers.stacks;
        let position = stacks.partition_point(|stack| stack.tokens.start() < tokens.start());
        stacks.get(position).filter(|stack| stack.tokens == *tokens)
    }
}

/// Says how to copy a partition.
pub struct RangePlan<'a> {
    pub tokens: Tokens,
    /// The time of the last erasure in it, or 0.
    pub erased_ms: u64,
    pub earlier: Option<&'a EarlierBackup>,
    /// Whether to read the earlier layers, and so find damage that has not changed their size.
    pub rereads: bool,
    pub checker: &'a BackupChecker,
}

/// An unfinished backup, in a directory whose name ends in `.partial`.
pub struct Download {
    to: PathBuf,
    partial: PathBuf,
    layers: Layers,
    /// Whether the store answers questions about its Merkle trees.
    has_tree: bool,
    /// Identifies the store and the boot from which all pages must come.
    pub source: String,
    pub cluster: Cluster,
}

#[derive(Debug, thiserror::Error)]
pub enum DownloadError {
    /// The other machine has failed. All other errors are local.
    #[error("{0}")]
    Source(String),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Engine(#[from] EngineError),
    #[error(transparent)]
    Files(#[from] OpenError),
}

pub(super) fn damaged() -> DownloadError {
    DownloadError::Source("the node's response is damaged or incomplete".into())
}

impl Download {
    /// Returns the cluster state in a store's `header`, unless it is missing or damaged.
    pub fn cluster_in(header: &Bytes) -> Option<Cluster> {
        let page = Page::decode(header)?;
        ["cluster", "cluster.copy"]
            .into_iter()
            .find_map(|name| cluster_file::decode(page.get(name)?).ok())
    }

    /// Starts a backup that will replace the directory `to`.
    pub fn start(to: &Path, header: &Bytes) -> Result<Self, DownloadError> {
        let page = Page::decode(header).ok_or_else(damaged)?;
        let partial = with_suffix(to, PARTIAL);
        Self::discard(to)?;
        create_private_directory(&partial)?;
        for name in FILES.into_iter().filter(|name| *name != "boot") {
            if let Some(content) = page.get(name) {
                replace(&partial.join(name), content)?;
            }
        }

        Identity::read(&partial)?.ok_or_else(damaged)?;
        Layers::create(&partial, page.get(pages::COMMITS).ok_or_else(damaged)?)?;

        // This file comes last, because it shows that the backup can be resumed.
        replace(&BootFile::path(&partial), page.get("boot").ok_or_else(damaged)?)?;
        Self::resume(to, header).ok_or_else(damaged)
    }

    /// Continues an interrupted backup. Returns `None` if there is none from the boot that sent `header`.
    pub fn resume(to: &Path, header: &Bytes) -> Option<Self> {
        let page = Page::decode(header)?;
        let download =
            Self::reopen(to).filter(|download| page.source().as_ref() == Some(&download.source))?;
        Some(Self {
            has_tree: page.get(pages::ERASED).is_some(),
            ..download
        })
    }

    /// Opens an interrupted backup, whichever boot it is from.
    pub fn reopen(to: &Path) -> Option<Self> {
        let partial = with_suffix(to, PARTIAL);
        let source = pages::source_of(BootFile::read(&partial).ok()??);
        let cluster = cluster_file::read(&partial).ok()??;
        let layers = Layers::resume(&partial).ok().filter(|layers| layers.has_leaves)?;
        Some(Self {
            to: to.to_owned(),
            partial,
            layers,
            has_tree: false,
            source,
            cluster,
        })
    }

    /// Deletes the unfinished backup for `to`, if there is one.
    pub fn discard(to: &Path) -> io::Result<()> {
        remove_directory(&with_suffix(to, PARTIAL))
    }

    /// Returns whether a resumed backup has these `tokens` already.
    pub fn has(&self, tokens: &Tokens) -> bool {
        let last = self.layers.stacks.last();
        last.is_some_and(|last| last.tokens.end() >= tokens.start())
    }

    /// Durably adds all records of a partition, or none. Partitions must come in ascending order.
    ///
    /// Returns the damage that it has found in the earlier backup, if any. It then shares nothing of this partition.
    pub fn add(
        &mut self,
        plan: &RangePlan<'_>,
        fetch: &mut Fetch<'_>,
    ) -> Result<Option<EngineError>, DownloadError> {
        let (stack, damage) = match self.copy(plan, plan.earlier, fetch) {
            Err(DownloadError::Engine(damage @ EngineError::Damaged(_))) => {
                (self.copy(plan, None, fetch)?, Some(damage))
            }
            copied => (copied?, None),
        };
        self.layers.push(stack)?;
        Ok(damage)
    }

    fn copy(
        &self,
        plan: &RangePlan<'_>,
        earlier: Option<&EarlierBackup>,
        fetch: &mut Fetch<'_>,
    ) -> Result<Stack, DownloadError> {
        let mut stack = Stack::empty(plan.tokens.clone(), plan.erased_ms);
        if let Some(earlier) = earlier
            && let Some(shared) = earlier.stack(&plan.tokens)
        {
            for layer in &shared.layers {
                plan.checker
                    .check_layer(&earlier.layers, layer, &mut |_| plan.rereads)?;
            }
            self.layers.share(&earlier.layers, &shared.layers)?;
            stack = shared.clone();
        }

        let mut copy = RangeCopy {
            folder: &self.layers,
            fetch,
            has_tree: self.has_tree,
        };
        copy.update(&mut stack)?;
        if let Some(start) = stack.merge_start(plan.erased_ms) {
            self.layers.merge(&mut stack, start)?;
        }
        stack.erased_ms = plan.erased_ms;
        Ok(stack)
    }

    /// Reads the files back that no other backup has. A damaged backup is deleted.
    pub fn verify(self, checker: &BackupChecker) -> Result<VerifiedDownload, DownloadError> {
        self.layers.close()?;
        let verified = match checker.check(&self.partial, &mut |file| !file.is_shared) {
            Ok(verified) => verified,
            Err(error) => {
                drop(Self::discard(&self.to));
                return Err(error.into());
            }
        };

        Ok(VerifiedDownload {
            to: self.to,
            partial: self.partial,
            verified,
        })
    }
}

/// A complete backup that still has its `.partial` name.
pub struct VerifiedDownload {
    to: PathBuf,
    partial: PathBuf,
    verified: VerifiedBackup,
}

impl VerifiedDownload {
    /// Gives the backup its final name.
    pub fn finish(self) -> Result<VerifiedBackup, DownloadError> {
        remove_directory(&self.to)?;
        rename(parent_of(&self.to), &self.partial, &self.to)?;
        Ok(self.verified)
    }
}
