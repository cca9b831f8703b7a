//! A file of pages. Each is compressed with LZ4, and stands between its length (4 bytes, little-endian) and a crc32c.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use xxhash_rust::xxh3::Xxh3Default;

use super::{Layer, Leaves, Page, PageWriter, leaves};
use crate::database::{with_checksum, without_checksum};
use crate::error::EngineError;

/// A reader holds one page of each layer. LZ4 gains nothing from larger ones.
const PAGE_BYTES: usize = 64 << 10;
const UNFINISHED: &str = "new";
/// No block of LZ4 expands by more.
const LZ4_RATIO_MAX: usize = 255;

/// The hash of a layer's file.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct LayerName(pub u64);

impl LayerName {
    pub fn path(self, folder: &Path) -> PathBuf {
        folder.join(format!("{:016x}", self.0))
    }

    /// Checks that the file at `path` has this hash. The error says why not.
    pub fn check(self, path: &Path) -> Result<(), String> {
        let mut hash = Xxh3Default::new();
        File::open(path)
            .and_then(|file| io::copy(&mut io::BufReader::with_capacity(PAGE_BYTES, file), &mut hash))
            .map_err(|error| error.to_string())?;
        if hash.digest() != self.0 {
            return Err("it fails its checksum".to_owned());
        }
        Ok(())
    }
}

pub fn frame(page: &[u8]) -> Vec<u8> {
    let body = with_checksum(lz4_flex::block::compress_prepend_size(page));
    [&(body.len() as u32).to_le_bytes()[..], &body].concat()
}

fn decompress(body: &[u8]) -> Option<Vec<u8>> {
    let (size, block) = lz4_flex::block::uncompressed_size(body).ok()?;
    (size / LZ4_RATIO_MAX <= block.len()).then(|| lz4_flex::block::decompress(block, size).ok())?
}

/// Returns no leaves for a layer of format 2.
pub fn read_leaves(folder: &Path, layer: &Layer) -> Result<Leaves, EngineError> {
    if layer.leaves_at == 0 {
        return Ok(Leaves::new());
    }
    let mut reader = PageReader::new(layer.name.path(folder));
    reader.offset = layer.leaves_at;
    let page = reader.next_page()?.unwrap_or_default();
    let encoded = page
        .get("")
        .ok_or_else(|| reader.damaged("it lacks its leaves"))?;
    Ok(leaves::decode(encoded).collect())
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
            .and_then(decompress)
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
    /// Created with the first page, because most backups change few partitions.
    file: Option<File>,
    page: PageWriter,
    hash: Xxh3Default,
    layer: Layer,
}

impl LayerWriter {
    pub(super) fn new(folder: &Path) -> Self {
        Self {
            folder: folder.to_owned(),
            file: None,
            page: PageWriter::default(),
            hash: Xxh3Default::new(),
            layer: Layer::default(),
        }
    }

    /// Keys must come in ascending order.
    pub fn add(&mut self, key: &[u8], record: &[u8]) -> io::Result<()> {
        if self.page.bytes() >= PAGE_BYTES {
            self.write_page(true)?;
        }
        self.page.add(key, record);
        self.layer.record_bytes += (key.len() + record.len()) as u64;
        Ok(())
    }

    /// Syncs the file, but not its name. Returns `None` if the layer has no `leaves`.
    pub fn finish(mut self, leaves: &Leaves) -> io::Result<Option<Layer>> {
        if leaves.is_empty() {
            return Ok(None);
        }
        self.write_page(true)?;
        self.layer.leaves_at = self.layer.file_bytes;
        self.page.add(&[], &leaves::encode(leaves));
        self.write_page(false)?.sync_all()?;

        self.layer.name = LayerName(self.hash.digest());
        fs::rename(self.folder.join(UNFINISHED), self.layer.name.path(&self.folder))?;
        Ok(Some(self.layer))
    }

    fn write_page(&mut self, has_more: bool) -> io::Result<&mut File> {
        let frame = frame(&std::mem::take(&mut self.page).finish(has_more));
        self.hash.update(&frame);
        self.layer.file_bytes += frame.len() as u64;

        let file = match self.file.take() {
            Some(file) => file,
            None => File::options()
                .write(true)
                .create(true)
                .truncate(true)
                .mode(0o600)
                .open(self.folder.join(UNFINISHED))?,
        };
        let file = self.file.insert(file);
        file.write_all(&frame)?;
        Ok(file)
    }
}
