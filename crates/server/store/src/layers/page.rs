//! The unit in which records are sent and stored for backups.
//!
//! A page has a flag byte that says whether more follow, then keys and values, each after its length (4
//! bytes, little-endian), then a crc32c.

use bytes::{Buf, BufMut, Bytes};
use cartwheel_core::Record;

use crate::database::record::decode_with_checksum;
use crate::database::{with_checksum, without_checksum};

/// A disk key, and its encoded record.
pub type StoredRecord = (Bytes, Bytes);

#[derive(Default)]
pub struct Page {
    pub entries: Vec<StoredRecord>,
    pub has_more: bool,
}

impl Page {
    /// Returns `None` if the page is damaged.
    pub fn decode(bytes: &Bytes) -> Option<Self> {
        let mut rest = bytes.slice_ref(without_checksum(bytes)?);
        let mut page = Self {
            has_more: rest.try_get_u8().ok()? != 0,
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

pub struct PageWriter(Vec<u8>);

impl Default for PageWriter {
    fn default() -> Self {
        Self(vec![0])
    }
}

impl PageWriter {
    pub fn add(&mut self, key: &[u8], value: &[u8]) {
        for part in [key, value] {
            self.0.put_u32_le(part.len() as u32);
            self.0.put_slice(part);
        }
    }

    pub fn bytes(&self) -> usize {
        self.0.len()
    }

    pub fn finish(mut self, has_more: bool) -> Vec<u8> {
        self.0[0] = has_more.into();
        with_checksum(self.0)
    }
}
