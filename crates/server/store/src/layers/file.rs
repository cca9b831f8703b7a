//! A file of pages. Each is compressed with LZ4, and stands between its length (4 bytes, little-endian) and a crc32c.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use xxhash_rust::xxh3::Xxh3Default;

use super::{Page, PageWriter};
use crate::database::{with_checksum, without_checksum};
use crate::error::EngineError;

/// A reader holds one page of each layer. LZ4 gains nothing from larger ones.
const PAGE_BYTES: usize = 64 << 10;
const UNFINISHED: &str = "new";

/// The hash of a layer's file.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct LayerName(pub u64);

impl LayerName {
    pub fn path(self, folder: &Path) -> PathBuf {
        folder.join(format!("{:016x}", self.0))
    }
}

pub fn frame(page: &[u8]) -> Vec<u8> {
    let body = with_checksum(lz4_flex::block::compress_prepend_size(page));
    [&(body.len() as u32).to_le_bytes()[..], &body].concat()
}

/// Opens the file anew for each page, because a merge reads more layers at once than a process may have open.
pub struct PageReader {
    path: PathBuf,
    pub offset: u64,
    /// The name that the file must hash to, if it is a layer.
    name: Option<LayerName>,
    hash: Xxh3Default,
    has_more: bool,
}

impl PageReader {
    pub fn new(path: PathBuf) -> Self {
        Self {
            path,
            offset: 0,
            name: None,
            hash: Xxh3Default::new(),
            has_more: true,
        }
    }

    pub fn of_layer(folder: &Path, name: LayerName) -> Self {
        Self {
            name: Some(name),
            ..Self::new(name.path(folder))
        }
    }

    pub fn next_page(&mut self) -> Result<Option<Page>, EngineError> {
        if !self.has_more {
            return Ok(None);
        }

        let frame = self.read_frame().map_err(|error| self.damaged(error))?;
        let page = without_checksum(&frame[size_of::<u32>()..])
            .and_then(|body| lz4_flex::block::decompress_size_prepended(body).ok())
            .and_then(|page| Page::decode(&page.into()))
            .ok_or_else(|| self.damaged("it fails its checksum"))?;
        self.offset += frame.len() as u64;
        self.hash.update(&frame);
        self.has_more = page.has_more;

        if !page.has_more && self.name.is_some_and(|name| name.0 != self.hash.digest()) {
            return Err(self.damaged("its content does not match its name"));
        }
        Ok(Some(page))
    }

    fn read_frame(&self) -> io::Result<Vec<u8>> {
        let mut file = File::open(&self.path)?;
        file.seek(SeekFrom::Start(self.offset))?;
        let mut length = [0; size_of::<u32>()];
        file.read_exact(&mut length)?;

        // The length may be damaged, so it is not trusted with an allocation.
        let mut frame = Vec::with_capacity(2 * PAGE_BYTES);
        frame.extend(length);
        file.take(u32::from_le_bytes(length).into())
            .read_to_end(&mut frame)?;
        Ok(frame)
    }

    pub fn damaged(&self, reason: impl std::fmt::Display) -> EngineError {
        EngineError::damaged(&self.path, reason)
    }
}

pub struct LayerWriter {
    folder: PathBuf,
    file: File,
    page: PageWriter,
    hash: Xxh3Default,
    is_empty: bool,
}

impl LayerWriter {
    pub(super) fn create(folder: &Path) -> io::Result<Self> {
        let file = File::options()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(folder.join(UNFINISHED))?;
        Ok(Self {
            folder: folder.to_owned(),
            file,
            page: PageWriter::default(),
            hash: Xxh3Default::new(),
            is_empty: true,
        })
    }

    /// Keys must come in ascending order.
    pub fn add(&mut self, key: &[u8], record: &[u8]) -> io::Result<()> {
        if self.page.bytes() >= PAGE_BYTES {
            self.write_page(true)?;
        }
        self.page.add(key, record);
        self.is_empty = false;
        Ok(())
    }

    /// Syncs the file, but not its name. Returns `None` if the layer is empty.
    pub fn finish(mut self) -> io::Result<Option<LayerName>> {
        if self.is_empty {
            return Ok(None);
        }
        self.write_page(false)?;
        self.file.sync_all()?;
        let name = LayerName(self.hash.digest());
        fs::rename(self.folder.join(UNFINISHED), name.path(&self.folder))?;
        Ok(Some(name))
    }

    fn write_page(&mut self, has_more: bool) -> io::Result<()> {
        let frame = frame(&std::mem::take(&mut self.page).finish(has_more));
        self.hash.update(&frame);
        self.file.write_all(&frame)
    }
}
