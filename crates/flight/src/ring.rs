//! Manages the segments in a directory. Only the newest ones are kept, in a limited space.

use std::collections::VecDeque;
use std::fs;
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Instant;

use crate::recorder::Limits;

/// This limit applies however small the segments are. A node that starts again and again leaves a segment each time.
const SEGMENTS_MAX: usize = 10_000;
const FREE_STEP_BYTES: u64 = 4 << 20;

/// Returns the default limit for the size of the recordings in `dir`: one GiB, or a sixteenth of a smaller disk.
pub fn default_bytes_max(dir: &Path) -> u64 {
    // The recorder may not have created the directory yet.
    let disk = dir.ancestors().find_map(|dir| rustix::fs::statvfs(dir).ok());
    let bytes = disk.map_or(u64::MAX, |disk| disk.f_blocks.saturating_mul(disk.f_frsize));
    (bytes / 16).min(1 << 30)
}

pub(crate) fn file_name(number: u64) -> String {
    format!("{number:06}.rec")
}

/// `None`: the file name is not that of a segment.
pub(crate) fn number_of(path: &Path) -> Option<u64> {
    path.file_name()?.to_str()?.strip_suffix(".rec")?.parse().ok()
}

/// Returns all segments in `dir`, oldest first.
pub(crate) fn segments(dir: &Path) -> io::Result<Vec<(u64, PathBuf)>> {
    let entries = fs::read_dir(dir)?.collect::<io::Result<Vec<_>>>()?;
    let paths = entries.into_iter().map(|entry| entry.path());
    let mut found: Vec<(u64, PathBuf)> =
        paths.filter_map(|path| number_of(&path).map(|number| (number, path))).collect();
    found.sort_unstable();
    Ok(found)
}

/// The segments that this node has written, in all its boots.
#[derive(Debug)]
pub(crate) struct Ring {
    dir: PathBuf,
    limits: Limits,
    /// The number and the size of each segment, oldest first.
    segments: VecDeque<(u64, u64)>,
    next: u64,
}

impl Ring {
    /// Finds the segments in `dir`, which is created if it is missing.
    pub fn open(dir: &Path, limits: Limits) -> io::Result<Self> {
        // Only the owner may access the directory, because recordings contain the clients' values and hashes of
        // passwords.
        fs::DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
        let found = segments(dir)?;
        let next = found.last().map_or(0, |(number, _)| number + 1);
        let size = |(number, path): (u64, PathBuf)| Ok((number, fs::metadata(path)?.len()));
        let segments = found.into_iter().map(size).collect::<io::Result<_>>()?;
        Ok(Self { dir: dir.to_owned(), limits, segments, next })
    }

    /// Creates a new segment for at most `bytes`. The function deletes the oldest segments until there is enough space
    /// for it.
    pub fn begin(&mut self, bytes: u64) -> io::Result<fs::File> {
        self.free_space()?;
        while self.bytes() + bytes > self.limits.bytes_max || self.segments.len() >= SEGMENTS_MAX {
            let Some((oldest, _)) = self.segments.pop_front() else { break };
            self.delete(oldest)?;
        }
        let path = self.dir.join(file_name(self.next));
        let file = fs::File::options().write(true).create_new(true).mode(0o600).open(path)?;
        self.segments.push_back((self.next, 0));
        self.next += 1;
        Ok(file)
    }

    /// Records that the last segment has `bytes` now. A large input can make it larger than planned. Then the oldest
    /// segments are deleted.
    pub fn set_last_size(&mut self, bytes: u64) -> io::Result<()> {
        if let Some((_, size)) = self.segments.back_mut() {
            *size = bytes;
        }
        while self.bytes() > self.limits.bytes_max && self.segments.len() > 1 {
            let Some((oldest, _)) = self.segments.pop_front() else { break };
            self.delete(oldest)?;
        }
        Ok(())
    }

    pub fn keep_free(&mut self, bytes: u64) {
        self.limits.free_min = bytes;
    }

    /// Deletes the oldest segments while the disk has too little free space, because the store needs it more. It
    /// returns an error if this is not enough.
    pub fn free_space(&mut self) -> io::Result<()> {
        while self.lacks_space() {
            match self.segments.pop_front() {
                Some((oldest, _)) if !self.segments.is_empty() => self.delete(oldest)?,
                last => {
                    // The current segment keeps its space.
                    self.segments.extend(last);
                    let min = self.limits.free_min;
                    return Err(io::Error::other(format!("less than {min} bytes are left on the disk")));
                }
            }
        }
        Ok(())
    }

    /// Returns true if the disk has too little free space, and false if the operating system does not report it. In
    /// that case, a write to a full disk fails.
    fn lacks_space(&self) -> bool {
        let free_min = self.limits.free_min;
        let free = || {
            let disk = rustix::fs::statvfs(&self.dir).ok()?;
            Some(disk.f_bavail.saturating_mul(disk.f_frsize))
        };
        free_min > 0 && free().is_some_and(|free| free < free_min)
    }

    fn delete(&self, number: u64) -> io::Result<()> {
        let path = self.dir.join(file_name(number));
        let file = fs::File::options().write(true).open(&path);
        match fs::remove_file(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            removed => removed?,
        }
        // After an error, the rest of the space is freed at once, when the file is closed.
        drop(file.and_then(|file| shrink_if_deleted(&file)));
        Ok(())
    }

    pub fn bytes(&self) -> u64 {
        self.segments.iter().map(|(_, bytes)| bytes).sum()
    }
}

/// Frees the space of a file in small steps, because the store's syncs wait while the disk discards blocks. A file that
/// has another name stays whole.
fn shrink_if_deleted(file: &fs::File) -> io::Result<()> {
    let metadata = file.metadata()?;
    if metadata.nlink() > 0 {
        return Ok(());
    }
    for step in (1..metadata.len().div_ceil(FREE_STEP_BYTES)).rev() {
        let began = Instant::now();
        file.set_len(step * FREE_STEP_BYTES)?;
        thread::sleep(began.elapsed());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deleted_segment_is_shrunk_unless_it_has_another_name() {
        let dir = tempfile::tempdir().expect("a directory");
        let bytes = 3 * FREE_STEP_BYTES;
        let mut ring = Ring::open(dir.path(), Limits { bytes_max: bytes, free_min: 0 }).expect("opened");
        let files = [(); 2].map(|()| ring.begin(0).expect("a segment"));
        files.iter().for_each(|file| file.set_len(bytes).expect("a length"));
        fs::hard_link(dir.path().join(file_name(1)), dir.path().join("kept")).expect("a link");

        (0..2).for_each(|number| ring.delete(number).expect("deleted"));
        assert_eq!(files.map(|file| file.metadata().expect("a length").len()), [FREE_STEP_BYTES, bytes]);
    }
}
