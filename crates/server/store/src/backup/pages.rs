//! The pages in which a store sends a backup to another machine.
//!
//! Each page comes from its own snapshot. One snapshot for the whole backup would keep every table that a
//! merge replaces in the meantime, which can double the store's size.
//!
//! A page has a flag byte that says whether more follow, then keys and values, each after its length (4
//! bytes, little-endian), then a crc32c. The *header* is a page with the store's small files, by name.

use std::ops::Bound;
use std::{fs, io};

use bytes::{Buf, BufMut, Bytes};
use cartwheel_core::Record;
use cartwheel_core::ring::Token;

use super::{BackupError, FILES};
use crate::database::record::decode_with_checksum;
use crate::database::{Gaps, Keyspace, Tokens, with_checksum, without_checksum};
use crate::directory::boot::BootFile;
use crate::engine::{Engine, token_range};

/// A page is full once it reaches this size.
const PAGE_BYTES: usize = 1 << 20;

/// The flag byte of a page that no other follows.
const IS_LAST: u8 = 0;
/// The flag byte of a full page.
const HAS_MORE: u8 = 1;

/// The header's entry with the store's commit count.
pub const COMMITS: &str = "commits";
/// The header's entry that identifies the store and its boot.
pub const SOURCE: &str = "source";

/// A page of a backup, or its header.
#[derive(Default)]
pub struct Page {
    pub entries: Vec<(Bytes, Bytes)>,
    pub has_more: bool,
}

impl Page {
    /// Returns `None` if the page is damaged.
    pub fn decode(bytes: &Bytes) -> Option<Self> {
        let mut rest = bytes.slice_ref(without_checksum(bytes)?);
        let mut page = Self {
            has_more: rest.try_get_u8().ok()? != IS_LAST,
            entries: Vec::new(),
        };
        while !rest.is_empty() {
            page.entries.push((take_part(&mut rest)?, take_part(&mut rest)?));
        }
        Some(page)
    }

    pub fn get(&self, name: &str) -> Option<&[u8]> {
        self.entries
            .iter()
            .find(|(key, _)| key == name)
            .map(|(_, value)| &value[..])
    }

    /// Returns the store and the boot that have sent a header, as requests for pages must name them.
    pub fn source(&self) -> Option<String> {
        String::from_utf8(self.get(SOURCE)?.to_vec()).ok()
    }

    /// Decodes the value of an entry. Returns `None` if it is damaged.
    pub fn record(disk_key: &[u8], value: &Bytes) -> Option<Record> {
        decode_with_checksum(disk_key, value).ok()
    }
}

fn take_part(bytes: &mut Bytes) -> Option<Bytes> {
    let length = bytes.try_get_u32_le().ok()? as usize;
    if length > bytes.len() {
        return None;
    }
    Some(bytes.split_to(length))
}

fn put_entry(page: &mut Vec<u8>, key: &[u8], value: &[u8]) {
    for part in [key, value] {
        page.put_u32_le(part.len() as u32);
        page.put_slice(part);
    }
}

pub fn source_of(boot: BootFile) -> String {
    format!("{:016x}-{}", boot.store.0, boot.number)
}

impl Engine {
    pub fn backup_header(&self) -> Result<Vec<u8>, BackupError> {
        let mut page = vec![IS_LAST];
        put_entry(&mut page, SOURCE.as_bytes(), self.backup_source()?.as_bytes());

        let _unchanged = self.saved_cluster.lock();
        for name in FILES {
            match fs::read(self.data_directory().join(name)) {
                Ok(content) => put_entry(&mut page, name.as_bytes(), &content),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(_) => return Err(BackupError::Damaged),
            }
        }

        put_entry(&mut page, COMMITS.as_bytes(), &self.commits().to_be_bytes());
        Ok(with_checksum(page))
    }

    /// Returns the records within `tokens` that follow the disk key `after`.
    ///
    /// All pages must come from the boot of their header. A restored store would otherwise take the dots of a
    /// later boot for its own, and continue them.
    pub fn backup_page(&self, source: &str, tokens: &Tokens, after: Vec<u8>) -> Result<Vec<u8>, BackupError> {
        if self.backup_source()? != source {
            return Err(BackupError::Restarted);
        }

        let mut range = token_range(Token(*tokens.start()), Token(*tokens.end()));
        // For the first page, `after` is empty, and must not move the start of the range backwards.
        if after[..] >= tokens.start().to_be_bytes()[..] {
            range.0 = Bound::Excluded(after);
        }

        let mut page = vec![IS_LAST];
        for entry in self.db.snapshot().range(Keyspace::Records, range) {
            let (key, value) = entry.map_err(|error| {
                self.read_failed(&error);
                BackupError::Damaged
            })?;
            put_entry(&mut page, &key, &value);
            if page.len() >= PAGE_BYTES {
                page[0] = HAS_MORE;
                break;
            }
        }
        Ok(with_checksum(page))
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
