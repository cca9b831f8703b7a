//! Builds a backup from the [pages](super::pages) of a store on another machine.
//!
//! The result has the small files of a data directory, and [layers](crate::layers) instead of an engine.

use std::io;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use cartwheel_core::membership::Cluster;

use super::range::{Fetch, RangeCopy};
use super::{FILES, PARTIAL, pages};
use crate::backup::verify::VerifiedBackup;
use crate::database::Tokens;
use crate::directory::boot::BootFile;
use crate::directory::cluster_file;
use crate::directory::identity::Identity;
use crate::error::{EngineError, OpenError};
use crate::layers::{COMMITS, LayerName, Layers, Page, Stack};
use crate::lifecycle::open::Store;
use crate::system::file_system::{parent_of, remove_directory, rename, replace, with_suffix};
use crate::system::permissions::create_private_directory;

/// A range with this many layers, or up to three times as many, gets a new base. The number depends on the range, so
/// that few get one in the same night.
const LAYERS_MAX: usize = 32;

/// An unfinished backup, in a directory whose name ends in `.partial`.
pub struct Download {
    to: PathBuf,
    partial: PathBuf,
    layers: Layers,
    /// The backup whose layers this one shares.
    earlier: Option<Layers>,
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
        Layers::create(&partial, page.get(COMMITS).ok_or_else(damaged)?)?;

        // This file comes last, because it shows that the backup can be resumed.
        replace(&BootFile::path(&partial), page.get("boot").ok_or_else(damaged)?)?;
        Self::resume(to, header).ok_or_else(damaged)
    }

    /// Continues an interrupted backup. Returns `None` if there is none from the boot that sent `header`.
    pub fn resume(to: &Path, header: &Bytes) -> Option<Self> {
        let page = Page::decode(header)?;
        Self::reopen(to).filter(|download| page.get(pages::SOURCE) == Some(download.source.as_bytes()))
    }

    /// Opens an interrupted backup, whichever boot it is from.
    pub fn reopen(to: &Path) -> Option<Self> {
        let partial = with_suffix(to, PARTIAL);
        let source = pages::source_of(BootFile::read(&partial).ok()??);
        let cluster = cluster_file::read(&partial).ok()??;
        let layers = Layers::resume(&partial).ok()?;
        Some(Self {
            to: to.to_owned(),
            partial,
            layers,
            earlier: None,
            source,
            cluster,
        })
    }

    /// Deletes the unfinished backup for `to`, if there is one.
    pub fn discard(to: &Path) -> io::Result<()> {
        remove_directory(&with_suffix(to, PARTIAL))
    }

    /// Shares the unchanged records with the backup `earlier`, if that has layers. Returns whether it will.
    pub fn share_with(&mut self, earlier: &Path) -> bool {
        self.earlier = Layers::open(earlier).ok();
        self.earlier.is_some()
    }

    /// Returns whether a resumed backup has these `tokens` already.
    pub fn has(&self, tokens: &Tokens) -> bool {
        let last = self.layers.stacks.last();
        last.is_some_and(|last| last.tokens.end() >= tokens.start())
    }

    /// Durably adds all records within `tokens`, or none. Ranges must come in ascending order.
    ///
    /// Returns the damage that it has found in the earlier backup, if any. It then shares nothing of this range.
    pub fn add(
        &mut self,
        tokens: &Tokens,
        fetch: &mut Fetch<'_>,
    ) -> Result<Option<EngineError>, DownloadError> {
        let (shared, damage) = match self.copy_changes(tokens, fetch) {
            Err(DownloadError::Engine(damage)) => (None, Some(damage)),
            copied => (copied?, None),
        };
        let layers = match shared {
            Some(layers) => layers,
            None => self.copy_all(tokens, fetch)?,
        };
        self.layers.push(Stack {
            tokens: tokens.clone(),
            layers,
        })?;
        Ok(damage)
    }

    fn copy_all(&self, tokens: &Tokens, fetch: &mut Fetch<'_>) -> Result<Vec<LayerName>, DownloadError> {
        let mut copy = RangeCopy {
            tokens,
            fetch,
            layer: self.layers.new_layer()?,
            is_base: true,
        };
        copy.copy_all()?;
        Ok(Vec::from_iter(copy.layer.finish()?))
    }

    /// Returns the layers of the range, or `None` if there are no earlier ones.
    fn copy_changes(
        &self,
        tokens: &Tokens,
        fetch: &mut Fetch<'_>,
    ) -> Result<Option<Vec<LayerName>>, DownloadError> {
        let Some(earlier) = &self.earlier else {
            return Ok(None);
        };
        let stack = earlier.stacks.iter().find(|stack| stack.tokens == *tokens);
        let Some(Stack { layers, .. }) = stack.filter(|stack| !stack.layers.is_empty()) else {
            return Ok(None);
        };

        let sizes = layers.iter().map(|layer| earlier.size_of(*layer));
        let sizes = sizes.collect::<Result<Vec<_>, _>>()?;
        let layers_max = LAYERS_MAX + (tokens.start() >> 58) as usize;
        let is_base = layers.len() >= layers_max || sizes[1..].iter().sum::<u64>() > sizes[0];

        let mut copy = RangeCopy {
            tokens,
            fetch,
            layer: self.layers.new_layer()?,
            is_base,
        };
        copy.copy_changes(earlier.merged(layers))?;

        let mut layers = if is_base { Vec::new() } else { layers.clone() };
        self.layers.share(earlier, &layers)?;
        layers.extend(copy.layer.finish()?);
        Ok(Some(layers))
    }

    /// Reads the backup back to verify it. A damaged one is deleted.
    pub fn verify(self) -> Result<VerifiedDownload, DownloadError> {
        self.layers.close()?;
        let verified = match Store::verify(&self.partial, |_| ()) {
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
