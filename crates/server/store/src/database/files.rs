//! The journal's files, in a directory on a real disk.
//!
//! Writes and syncs of an open file still succeed after it was deleted, moved or hidden by a mount, but the
//! next start looks for it by path. So a sync only counts if the file is still
//! [in place](Directory::check_in_place) afterwards.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use cartwheel_journal::{FileError, Files};

use super::EngineError;
use crate::error::is_disk_full;
use crate::system::file_system::{device_and_inode, sync_directory};

/// The size of a disk block. After a read error, the file is reread block by block.
const BLOCK_BYTES: usize = 4096;

/// The most zeros that are written beyond the end of a growing segment. A sync that overwrites blocks writes no
/// metadata, and costs less than half as much as one that appends.
const AHEAD_BYTES_MAX: u64 = 256 << 10;

/// A journal directory. Files stay open once they have been written to.
#[derive(Debug)]
pub struct Directory {
    path: PathBuf,
    directory: OpenFile,
    open: BTreeMap<String, OpenFile>,
}

#[derive(Debug)]
struct OpenFile {
    file: File,
    /// The device and inode numbers, which no other file can get while this one is open.
    id: (u64, u64),
    /// No write has reached this offset or any later one.
    end: u64,
}

impl OpenFile {
    fn new(file: File) -> io::Result<Self> {
        let metadata = file.metadata()?;
        Ok(Self {
            file,
            id: (metadata.dev(), metadata.ino()),
            end: metadata.len(),
        })
    }

    /// Writes `bytes`, and then up to `ahead` zeros if they have extended the file.
    fn write(&mut self, at: u64, bytes: &[u8], ahead: usize) -> io::Result<()> {
        let end = at + bytes.len() as u64;
        let has_grown = end > self.end;
        self.end = self.end.max(end);
        self.file.write_all_at(bytes, at)?;

        // On a full disk, the batches just extend the file themselves.
        if has_grown
            && ahead > 0
            && let Ok(written) = self.file.write_at(&vec![0; ahead], end)
        {
            self.end += written as u64;
        }
        Ok(())
    }

    fn check_is_at(&self, path: &Path) -> Result<(), EngineError> {
        use io::ErrorKind::{NotADirectory, NotFound};
        match device_and_inode(path) {
            Ok(found) if found == self.id => Ok(()),
            Err(error) if !matches!(error.kind(), NotFound | NotADirectory) => Err(EngineError::Io(error)),
            _ => Err(EngineError::Displaced(path.to_owned())),
        }
    }
}

impl Directory {
    pub fn new(path: &Path) -> io::Result<Self> {
        // A relative path would follow the working directory if that is moved or unmounted.
        let path = std::path::absolute(path)?;
        let directory = OpenFile::new(File::open(&path)?)?;
        Ok(Self {
            path,
            directory,
            open: BTreeMap::new(),
        })
    }

    /// Checks that the paths of the directory and its open segments still lead to them.
    pub fn check_in_place(&self) -> Result<(), EngineError> {
        self.directory.check_is_at(&self.path)?;
        for (name, file) in &self.open {
            if is_segment(name) {
                file.check_is_at(&self.path.join(name))?;
            }
        }
        Ok(())
    }

    /// Returns the path at which to create, rename or remove `name`. Fails unless the journal is in place, so
    /// that it never continues in a directory that has replaced its own.
    fn path_to_change(&self, name: &str) -> io::Result<PathBuf> {
        self.check_in_place().map_err(io::Error::other)?;
        Ok(self.path.join(name))
    }

    fn failed<'a>(&'a self, action: &'a str, name: &'a str) -> impl FnOnce(io::Error) -> FileError + 'a {
        move |error| {
            if is_disk_full(&error) {
                FileError::NoRoom
            } else {
                FileError::Failed(format!(
                    "cannot {action} {}: {error}",
                    self.path.join(name).display()
                ))
            }
        }
    }

    fn writable(&mut self, name: &str) -> io::Result<&mut OpenFile> {
        if !self.open.contains_key(name) {
            let path = self.path_to_change(name)?;
            let file = File::options()
                .write(true)
                .create(true)
                .truncate(false)
                .mode(0o600)
                .open(path)?;
            self.open.insert(name.to_owned(), OpenFile::new(file)?);
        }
        Ok(self.open.get_mut(name).expect("opened above"))
    }
}

impl Files for Directory {
    fn list(&self) -> Result<Vec<String>, FileError> {
        let names = fs::read_dir(&self.path).and_then(|entries| {
            entries
                .map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()))
                .collect()
        });
        names.map_err(self.failed("list", ""))
    }

    fn read(&self, name: &str, bytes: Range<u64>) -> Result<Vec<u8>, FileError> {
        read(&self.path.join(name), bytes).map_err(self.failed("read", name))
    }

    fn write(&mut self, name: &str, at: u64, bytes: &[u8]) -> Result<(), FileError> {
        let ahead = if is_segment(name) {
            bytes_ahead(at, bytes.len())
        } else {
            0
        };
        let written = self.writable(name).and_then(|file| file.write(at, bytes, ahead));
        written.map_err(self.failed("write", name))
    }

    fn sync(&mut self, name: &str) -> Result<(), FileError> {
        let synced = self.writable(name).and_then(|open| open.file.sync_data());
        synced.map_err(self.failed("sync", name))
    }

    fn rename(&mut self, from: &str, to: &str) -> Result<(), FileError> {
        let renamed = self
            .path_to_change(from)
            .and_then(|from| fs::rename(from, self.path.join(to)));
        renamed.map_err(self.failed("rename", from))?;

        self.open.remove(to);
        if let Some(file) = self.open.remove(from) {
            self.open.insert(to.to_owned(), file);
        }
        Ok(())
    }

    fn remove(&mut self, name: &str) -> Result<(), FileError> {
        self.open.remove(name);
        self.path_to_change(name)
            .and_then(fs::remove_file)
            .map_err(self.failed("remove", name))
    }

    fn sync_directory(&mut self) -> Result<(), FileError> {
        sync_directory(&self.path).map_err(self.failed("sync", ""))
    }
}

/// Returns how many zeros are worth writing after `bytes` at the offset `at`. A segment that is hardly used stays
/// small, and a batch that would use the zeros up at once would only be written twice.
fn bytes_ahead(at: u64, bytes: usize) -> usize {
    let ahead = (at / 8).min(AHEAD_BYTES_MAX) as usize / BLOCK_BYTES * BLOCK_BYTES;
    if ahead >= 2 * bytes { ahead } else { 0 }
}

fn is_segment(name: &str) -> bool {
    Path::new(name)
        .extension()
        .is_some_and(|extension| extension == "wal")
}

fn read(path: &Path, bytes: Range<u64>) -> io::Result<Vec<u8>> {
    let file = File::open(path)?;
    let end = bytes.end.min(file.metadata()?.len());
    let len = usize::try_from(end.saturating_sub(bytes.start)).map_err(io::Error::other)?;

    let mut content = vec![0; len];
    if let Err(error) = file.read_exact_at(&mut content, bytes.start) {
        let path = path.display();
        tracing::error!(%path, %error, "part of a journal file is unreadable");
        read_chunks(&file, bytes.start, &mut content);
    }
    Ok(content)
}

/// Reads chunk by chunk, zeroing the unreadable ones.
fn read_chunks(file: &File, from: u64, content: &mut [u8]) {
    let offsets = (from..).step_by(BLOCK_BYTES);
    for (at, chunk) in offsets.zip(content.chunks_mut(BLOCK_BYTES)) {
        if file.read_exact_at(chunk, at).is_err() {
            chunk.fill(0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_growing_segment_is_rarely_extended_and_keeps_all_that_was_written() {
        let dir = tempfile::tempdir().expect("a directory");
        let mut files = Directory::new(dir.path()).expect("opened");
        let length = || fs::metadata(dir.path().join("1.wal")).expect("exists").len();

        let mut expected = Vec::new();
        let mut lengths = Vec::new();
        for number in 0..1_000 {
            if number == 500 {
                files = Directory::new(dir.path()).expect("reopened");
            }
            let page = [(number % 255 + 1) as u8; BLOCK_BYTES];
            files
                .write("1.wal", expected.len() as u64, &page)
                .expect("written");
            // The journal also rewrites its header.
            files.write("1.wal", 0, &[1; BLOCK_BYTES]).expect("written");
            expected.extend(page);
            lengths.push(length());
        }

        lengths.dedup();
        assert!(lengths.len() < 70, "{} writes have extended it", lengths.len());
        assert!(length() <= expected.len() as u64 + AHEAD_BYTES_MAX);
        expected.resize(length() as usize, 0);
        assert!(files.read("1.wal", 0..u64::MAX).expect("readable") == expected);
    }
}
