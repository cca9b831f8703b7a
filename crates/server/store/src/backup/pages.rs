//! The [pages](Page) in which a store sends a backup to another machine.
//!
//! Each page comes from its own snapshot. One snapshot for the whole backup would keep every table that a
//! merge replaces in the meantime, which can double the store's size.
//!
//! The *header* is a page with the store's small files, by name.

use std::ops::Bound;
use std::{fs, io};

use cartwheel_core::anti_entropy::{Leaf, TreeNode};
use cartwheel_core::ring::Token;

use super::question::Question;
use super::{BackupError, FILES};
use crate::database::{Gaps, Keyspace, Tokens, token_of};
use crate::directory::boot::BootFile;
use crate::engine::{Engine, token_range};
use crate::layers::{Page, PageWriter, partitions_of};

/// A page is full once it reaches this size.
const PAGE_BYTES: usize = 1 << 20;

/// The header's entry that identifies the store and its boot.
pub const SOURCE: &str = "source";
pub const COMMITS: &str = "commits";
/// The header's entry with the time of the last erasure. A store of 0.2.0 lacks it, and cannot answer a [`Question`].
pub const ERASED: &str = "erased";

impl Page {
    /// Returns the store and the boot that have sent a header, as requests for pages must name them.
    pub fn source(&self) -> Option<String> {
        String::from_utf8(self.get(SOURCE)?.to_vec()).ok()
    }

    /// Returns the time of the last erasure in a header, or 0.
    pub fn erased_ms(&self) -> u64 {
        self.get(ERASED)
            .and_then(|time| time.try_into().ok())
            .map_or(0, u64::from_le_bytes)
    }
}

pub fn source_of(boot: BootFile) -> String {
    format!("{:016x}-{}", boot.store.0, boot.number)
}

impl Engine {
    pub fn backup_header(&self) -> Result<Vec<u8>, BackupError> {
        let mut page = PageWriter::default();
        page.add(SOURCE.as_bytes(), self.backup_source()?.as_bytes());
        page.add(ERASED.as_bytes(), &self.erased_ms().to_le_bytes());

        let _unchanged = self.saved_cluster.lock();
        for name in FILES {
            match fs::read(self.data_directory().join(name)) {
                Ok(content) => page.add(name.as_bytes(), &content),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(_) => return Err(BackupError::Damaged),
            }
        }

        page.add(COMMITS.as_bytes(), &self.commits().to_be_bytes());
        Ok(page.finish(false))
    }

    /// Returns the records within `tokens` that follow the disk key `after`, or answers a `question` about them.
    ///
    /// All pages must come from the boot of their header. A restored store would otherwise take the dots of a
    /// later boot for its own, and continue them.
    pub fn backup_page(
        &self,
        source: &str,
        tokens: &Tokens,
        after: &[u8],
        question: Option<&[u8]>,
    ) -> Result<Vec<u8>, BackupError> {
        if self.backup_source()? != source {
            return Err(BackupError::Restarted);
        }

        let first = Token(*tokens.start());
        let Some(question) = question else {
            return self.page_of_records([(first, Token(*tokens.end()))], after);
        };
        let partitions = partitions_of(tokens);
        match Question::decode(question).ok_or(BackupError::Question)? {
            Question::Hashes(parents) => Ok(self.page_of_hashes(tokens, &parents)),
            Question::Records(leaves) => {
                let tokens_of = |leaf| Leaf(leaf).tokens(first.partition(partitions), partitions);
                self.page_of_records(leaves.into_iter().map(tokens_of), after)
            }
        }
    }

    fn page_of_records(
        &self,
        ranges: impl IntoIterator<Item = (Token, Token)>,
        after: &[u8],
    ) -> Result<Vec<u8>, BackupError> {
        let snapshot = self.db.snapshot();
        let mut page = PageWriter::default();
        for (first, last) in ranges {
            if last.0 < token_of(after) {
                continue;
            }
            let mut range = token_range(first, last);
            if *after >= first.0.to_be_bytes()[..] {
                range.0 = Bound::Excluded(after.to_vec());
            }

            for entry in snapshot.range(Keyspace::Records, range) {
                let (key, record) = entry.map_err(|error| {
                    self.read_failed(&error);
                    BackupError::Damaged
                })?;
                page.add(&key, &record);
                if page.bytes() >= PAGE_BYTES {
                    return Ok(page.finish(true));
                }
            }
        }
        Ok(page.finish(false))
    }

    fn page_of_hashes(&self, tokens: &Tokens, parents: &[TreeNode]) -> Vec<u8> {
        let partition = Token(*tokens.start()).partition(partitions_of(tokens));
        let mut page = PageWriter::default();
        let mut bytes = Vec::new();
        // One parent at a time, because commits wait for the tree meanwhile.
        for parent in parents {
            let Ok(hashes) = self.tree_hashes(partition, &Vec::from_iter(parent.children())) else {
                return page.finish(false);
            };
            bytes.extend(hashes.iter().flat_map(|hash| (hash.0 as u64).to_le_bytes()));
        }
        page.add(&[], &bytes);
        page.finish(false)
    }

    fn backup_source(&self) -> Result<String, BackupError> {
        if self.is_fenced() {
            return Err(BackupError::Closed);
        }
        match BootFile::read(self.data_directory()) {
            Ok(Some(boot)) if Gaps::read(self.path()).is_none() => Ok(source_of(boot)),
            _ => Err(BackupError::Damaged),
        }
    }
}
