//! Builds a backup from the [pages](super::pages) of a store on another machine.
//!
//! The result is a data directory with only the records. Its first start builds the indexes.

use std::path::{Path, PathBuf};
use std::{io, iter};

use bytes::Bytes;
use cartwheel_core::membership::Cluster;

use super::pages::{self, Page};
use super::{FILES, PARTIAL};
use crate::backup::verify::VerifiedBackup;
use crate::database::record::{decode_with_checksum, encode_with_checksum};
use crate::database::{Builder, Entry, FIRST_SEQUENCE, Keyspace, Slice, Tokens, token_of};
use crate::directory::boot::BootFile;
use crate::directory::cluster_file;
use crate::directory::identity::Identity;
use crate::engine;
use crate::error::{EngineError, OpenError};
use crate::lifecycle::open::Store;
use crate::system::file_system::{parent_of, remove_directory, rename, replace, sync_directory, with_suffix};
use crate::system::permissions::create_private_directory;

/// An unfinished backup, in a directory whose name ends in `.partial`.
pub struct Download {
    to: PathBuf,
    partial: PathBuf,
    builder: Builder,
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

fn damaged() -> DownloadError {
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

        let (owner, store) = Identity::read(&partial)?.ok_or_else(damaged)?;
        let commits = page.get(pages::COMMITS).ok_or_else(damaged)?;
        let mut builder = Builder::new(&engine::directory(&partial))?;
        builder.add(
            Keyspace::Meta,
            engine::meta_without_indexes(&owner, store, commits)
                .into_iter()
                .map(Ok),
        )?;
        drop(builder);
        sync_directory(&engine::directory(&partial))?;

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
        let builder = Builder::resume(&engine::directory(&partial)).ok()?;
        Some(Self {
            to: to.to_owned(),
            partial,
            builder,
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
        let last_added = self.builder.last_key(Keyspace::Records);
        last_added.is_some_and(|last| token_of(&last) >= *tokens.start())
    }

    /// Returns the disk key after which the next page starts, or `None` if `page` is the last or is damaged.
    pub fn continuation(page: &Bytes) -> Option<Bytes> {
        let mut page = Page::decode(page).filter(|page| page.has_more)?;
        page.entries.pop().map(|(key, _)| key)
    }

    /// Durably adds all records within `tokens`, or none. Ranges must come in ascending order. `fetch`
    /// returns the page that follows a disk key. It is not generic, because the command is compiled without
    /// optimization.
    pub fn add(
        &mut self,
        tokens: &Tokens,
        fetch: &mut dyn FnMut(&[u8]) -> Result<Bytes, String>,
    ) -> Result<(), DownloadError> {
        self.add_in_turn(tokens, fetch, &|| Ok(()))
    }

    /// Like [`add`](Self::add), but calls `await_turn` before the records become durable, and adds none if it fails.
    pub fn add_in_turn(
        &mut self,
        tokens: &Tokens,
        fetch: &mut dyn FnMut(&[u8]) -> Result<Bytes, String>,
        await_turn: &dyn Fn() -> io::Result<()>,
    ) -> Result<(), DownloadError> {
        if self.has(tokens) {
            return Ok(());
        }

        let mut reader = RangeReader {
            fetch,
            tokens,
            page: Vec::new().into_iter(),
            has_more: true,
            last_key: Slice::default(),
        };
        let fence = self.cluster.fence;

        // The builder can only pass on an `EngineError`, so the real cause is kept here.
        let mut failure = None;
        let records = iter::from_fn(|| match reader.next_record(fence) {
            Ok(Some(record)) => Some(Ok(record)),
            Ok(None) => await_turn().err().map(|error| Err(EngineError::Io(error))),
            Err(error) => {
                failure = Some(error);
                Some(Err(EngineError::Io(io::ErrorKind::Interrupted.into())))
            }
        });
        let added = self.builder.add(Keyspace::Records, records);
        added.map_err(|error| failure.unwrap_or(error.into()))
    }

    /// Reads the backup back to verify it. A damaged one is deleted.
    pub fn verify(self) -> Result<VerifiedDownload, DownloadError> {
        self.builder.finish()?.secure_removals(self.cluster.fence)?;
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

/// Fetches the records within `tokens` page by page, and rejects any that is out of order or out of range.
struct RangeReader<'a, F> {
    fetch: F,
    tokens: &'a Tokens,
    page: std::vec::IntoIter<(Bytes, Bytes)>,
    has_more: bool,
    last_key: Slice,
}

impl<F: FnMut(&[u8]) -> Result<Bytes, String>> RangeReader<'_, F> {
    fn next_record(&mut self, fence: u64) -> Result<Option<Entry<Slice>>, DownloadError> {
        while self.page.len() == 0 && self.has_more {
            let encoded = (self.fetch)(&self.last_key).map_err(DownloadError::Source)?;
            let next = Page::decode(&encoded).ok_or_else(damaged)?;
            self.has_more = next.has_more;
            self.page = next.entries.into_iter();
        }

        let Some((key, record)) = self.page.next() else {
            return Ok(None);
        };
        if key[..] <= self.last_key[..] || !self.tokens.contains(&token_of(&key)) {
            return Err(damaged());
        }

        // Copy the key. The table's index holds on to some keys, and a slice would keep its entire page in
        // memory.
        self.last_key = Slice::from(&key[..]);
        let record = without_later_stamp(&key, &record, fence).unwrap_or(record);
        Ok(Some(Entry::new(
            self.last_key.clone(),
            FIRST_SEQUENCE,
            record.into(),
        )))
    }
}

/// Removes a retention timestamp that is newer than the backup's `fence`, which a restore could not revoke.
/// Returns `None` if the record stays as it is.
fn without_later_stamp(disk_key: &[u8], encoded: &Bytes, fence: u64) -> Option<Bytes> {
    let mut record = decode_with_checksum(disk_key, encoded).ok()?;
    if record.stamp?.fence <= fence {
        return None;
    }

    record.stamp = None;
    encode_with_checksum(disk_key, &record).ok().map(Bytes::from)
}
