//! The [pages](Page) in which a store sends a backup to another machine.
//!
//! Each page comes from its own snapshot. One snapshot for the whole backup would keep every table that a
//! merge replaces in the meantime, which can double the store's size.
//!
//! The *header* is a page with the store's small files, by name. The answer to a [`Question`] ends with an entry
//! without a key, which has the digests, or a byte for each known record that is 1 if the store has seen it.

use std::ops::Bound;
use std::{fs, io};

use bytes::Bytes;
use cartwheel_core::ring::Token;

use super::comparison::{self, Question};
use super::{BackupError, FILES};
use crate::database::{Gaps, Keyspace, Slice, Tokens};
use crate::directory::boot::BootFile;
use crate::engine::{Engine, token_range};
use crate::layers::{COMMITS, Page, PageWriter};

/// A page is full once it reaches this size.
const PAGE_BYTES: usize = 1 << 20;
/// The digests of a window that has grown beyond this size are given up, so that the request ends in time.
const DIGESTED_BYTES_MAX: usize = 64 << 20;

/// The header's entry that identifies the store and its boot.
pub const SOURCE: &str = "source";
/// The header's entry without which the command of 0.2.0 asks no [`Question`].
const COMPARES: &str = "compares";

impl Page {
    /// Returns the store and the boot that have sent a header, as requests for pages must name them.
    pub fn source(&self) -> Option<String> {
        String::from_utf8(self.get(SOURCE)?.to_vec()).ok()
    }
}

pub fn source_of(boot: BootFile) -> String {
    format!("{:016x}-{}", boot.store.0, boot.number)
}

type Scanned = Result<(Slice, Slice), BackupError>;

impl Engine {
    pub fn backup_header(&self) -> Result<Vec<u8>, BackupError> {
        let mut page = PageWriter::default();
        page.add(SOURCE.as_bytes(), self.backup_source()?.as_bytes());
        page.add(COMPARES.as_bytes(), &[]);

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
        after: Vec<u8>,
        question: Option<Bytes>,
    ) -> Result<Vec<u8>, BackupError> {
        if self.backup_source()? != source {
            return Err(BackupError::Restarted);
        }
        let question = question
            .map(|bytes| Question::decode(&bytes).ok_or(BackupError::Question))
            .transpose()?;

        let mut range = token_range(Token(*tokens.start()), Token(*tokens.end()));
        // For the first page, `after` is empty, and must not move the start of the range backwards.
        if after[..] >= tokens.start().to_be_bytes()[..] {
            range.0 = Bound::Excluded(after);
        }
        let snapshot = self.db.snapshot();
        let records = snapshot.range(Keyspace::Records, range).map(|entry| {
            entry.map_err(|error| {
                self.read_failed(&error);
                BackupError::Damaged
            })
        });

        let Some(question) = question else {
            let (page, has_more) = fill_page(records)?;
            return Ok(page.finish(has_more));
        };
        let window = records.take_while(|entry| !matches!(entry, Ok((key, _)) if !question.covers(key)));
        if question.wants_records() {
            unknown_records(window, &question)
        } else {
            digests(window, &question)
        }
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

/// Returns the page, and whether it is full.
fn fill_page(records: impl Iterator<Item = Scanned>) -> Result<(PageWriter, bool), BackupError> {
    let mut page = PageWriter::default();
    for entry in records {
        let (key, record) = entry?;
        page.add(&key, &record);
        if page.bytes() >= PAGE_BYTES {
            return Ok((page, true));
        }
    }
    Ok((page, false))
}

fn digests(window: impl Iterator<Item = Scanned>, question: &Question) -> Result<Vec<u8>, BackupError> {
    let mut digests = vec![0; question.wanted.len()];
    let mut bytes = 0;
    for entry in window {
        let (key, record) = entry?;
        question.add_to_digests(&mut digests, &key, &record);
        bytes += key.len() + record.len();
        if bytes > DIGESTED_BYTES_MAX {
            break;
        }
    }

    let mut page = PageWriter::default();
    page.add(&[], &comparison::to_bytes(&digests));
    Ok(page.finish(bytes > DIGESTED_BYTES_MAX))
}

fn unknown_records(
    window: impl Iterator<Item = Scanned>,
    question: &Question,
) -> Result<Vec<u8>, BackupError> {
    let positions = question.positions();
    let mut seen = vec![0; question.known.len()];
    let unknown = window.filter(|entry| {
        let Ok((key, record)) = entry else { return true };
        if !question.wants(key) {
            return false;
        }
        let position = positions.get(&question.hash(key, record));
        position.inspect(|position| seen[**position] = 1).is_none()
    });

    let (mut page, has_more) = fill_page(unknown)?;
    page.add(&[], &seen);
    Ok(page.finish(has_more))
}
