//! The segments in a directory, of which only the newest are kept to stay within a size and an age limit.

use std::collections::VecDeque;
use std::fs;
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Instant;

use cartwheel_core::time::WallTime;

use crate::entry::Values;
use crate::read::read_head;
use crate::recorder::Limits;

/// Applies regardless of size, because a node in a restart loop leaves a small segment each time.
const SEGMENTS_MAX: usize = 10_000;
const FREE_STEP_BYTES: u64 = 4 << 20;

/// Returns the default size limit for the recordings in `dir`: 1 GiB or a sixteenth of the disk, whichever is
/// smaller.
pub fn default_bytes_max(dir: &Path) -> u64 {
    // The recorder may not have created the directory yet.
    let disk = dir.ancestors().find_map(|dir| rustix::fs::statvfs(dir).ok());
    let bytes = disk.map_or(u64::MAX, |disk| disk.f_blocks.saturating_mul(disk.f_frsize));
    (bytes / 16).min(1 << 30)
}

/// Deletes the segments in `dir` that may contain values. No recorder may be writing such a segment there.
pub fn delete_values(dir: &Path) -> io::Result<()> {
    delete_matching(dir, |path| {
        read_head(path).is_ok_and(|head| head.origin.values != Values::None)
    })
}

/// Deletes all segments in `dir`. No recorder may be writing there.
pub fn delete_all(dir: &Path) -> io::Result<()> {
    delete_matching(dir, |_| true)
}

fn delete_matching(dir: &Path, matches: impl Fn(&Path) -> bool) -> io::Result<()> {
    if !dir.exists() {
        return Ok(());
    }

    for (_, path) in segments(dir)? {
        if matches(&path) {
            delete(&path)?;
        }
    }
    Ok(())
}

pub(crate) fn file_name(number: u64) -> String {
    format!("{number:06}.rec")
}

/// Returns the segment number in `path`, or `None` if it is not the name of a segment.
pub(crate) fn number_of(path: &Path) -> Option<u64> {
    path.file_name()?.to_str()?.strip_suffix(".rec")?.parse().ok()
}

/// Returns all segments in `dir`, oldest first.
pub(crate) fn segments(dir: &Path) -> io::Result<Vec<(u64, PathBuf)>> {
    let entries = fs::read_dir(dir)?.collect::<io::Result<Vec<_>>>()?;
    let paths = entries.into_iter().map(|entry| entry.path());
    let mut found: Vec<(u64, PathBuf)> = paths
        .filter_map(|path| number_of(&path).map(|number| (number, path)))
        .collect();
    found.sort_unstable();
    Ok(found)
}

#[derive(Debug)]
struct SegmentFile {
    number: u64,
    bytes: u64,
    began: WallTime,
}

/// The segments that this node has written, across all its boots.
#[derive(Debug)]
pub(crate) struct Ring {
    dir: PathBuf,
    limits: Limits,
    /// The segments, oldest first.
    segments: VecDeque<SegmentFile>,
    next: u64,
}

impl Ring {
    /// Finds the segments in `dir`, creating the directory if needed.
    pub fn open(dir: &Path, limits: Limits) -> io::Result<Self> {
        // Owner-only access, because recordings contain client values and password hashes.
        fs::DirBuilder::new().recursive(true).mode(0o700).create(dir)?;

        let found = segments(dir)?;
        let next = found.last().map_or(0, |(number, _)| number + 1);
        let mut segments = VecDeque::new();
        for (number, path) in found {
            let bytes = fs::metadata(&path)?.len();
            // A segment of unknown age counts as old.
            let began = read_head(&path).map_or(WallTime(0), |head| head.since.wall);
            segments.push_back(SegmentFile { number, bytes, began });
        }

        Ok(Self {
            dir: dir.to_owned(),
            limits,
            segments,
            next,
        })
    }

    /// Creates a segment, first deleting the oldest ones until there is room for `bytes`.
    pub fn begin(&mut self, bytes: u64, now: WallTime) -> io::Result<fs::File> {
        self.free_space()?;
        while self.bytes() + bytes > self.limits.bytes_max || self.segments.len() >= SEGMENTS_MAX {
            if self.segments.is_empty() {
                break;
            }
            self.delete_oldest()?;
        }

        let path = self.dir.join(file_name(self.next));
        let file = fs::File::options()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(path)?;
        self.segments.push_back(SegmentFile {
            number: self.next,
            bytes: 0,
            began: now,
        });
        self.next += 1;
        Ok(file)
    }

    /// Records the current size of the last segment. If a large input made it bigger than planned, deletes
    /// the oldest segments.
    pub fn set_last_size(&mut self, bytes: u64) -> io::Result<()> {
        if let Some(last) = self.segments.back_mut() {
            last.bytes = bytes;
        }

        while self.bytes() > self.limits.bytes_max && self.segments.len() > 1 {
            self.delete_oldest()?;
        }
        Ok(())
    }

    /// Deletes the segments whose first entry is too old, except for the current one.
    pub fn delete_expired(&mut self, now: WallTime) -> io::Result<()> {
        let Some(age_max) = self.limits.age_max else {
            return Ok(());
        };

        let is_expired =
            |segment: &SegmentFile| u128::from(now.0.saturating_sub(segment.began.0)) >= age_max.as_micros();
        while self.segments.len() > 1 && is_expired(&self.segments[0]) {
            self.delete_oldest()?;
        }
        Ok(())
    }

    /// Deletes all segments except the current one, including any that an earlier failure has left behind.
    pub fn delete_earlier(&mut self) -> io::Result<()> {
        self.segments.retain(|segment| segment.number + 1 == self.next);
        delete_matching(&self.dir, |path| number_of(path) != self.next.checked_sub(1))
    }

    pub fn keep_free(&mut self, bytes: u64) {
        self.limits.free_min = bytes;
    }

    /// Deletes the oldest segments while the disk is low on space, which the store needs more. Returns an
    /// error if that is not enough.
    pub fn free_space(&mut self) -> io::Result<()> {
        while self.lacks_space() {
            // Never delete the current segment.
            if self.segments.len() <= 1 {
                let min = self.limits.free_min;
                return Err(io::Error::other(format!(
                    "less than {min} bytes are left on the disk"
                )));
            }
            self.delete_oldest()?;
        }
        Ok(())
    }

    /// Returns `true` if the disk is low on space. Returns `false` if the free space is unknown, in which
    /// case a full disk shows up as a write error.
    fn lacks_space(&self) -> bool {
        if self.limits.free_min == 0 {
            return false;
        }
        let Ok(disk) = rustix::fs::statvfs(&self.dir) else {
            return false;
        };
        disk.f_bavail.saturating_mul(disk.f_frsize) < self.limits.free_min
    }

    fn delete_oldest(&mut self) -> io::Result<()> {
        match self.segments.pop_front() {
            Some(oldest) => delete(&self.dir.join(file_name(oldest.number))),
            None => Ok(()),
        }
    }

    pub fn segment_count(&self) -> u64 {
        self.segments.len() as u64
    }

    pub fn bytes(&self) -> u64 {
        self.segments.iter().map(|segment| segment.bytes).sum()
    }
}

fn delete(path: &Path) -> io::Result<()> {
    // An open file keeps its space after it is removed, so that the space can be freed in steps.
    let file = fs::File::options().write(true).open(path);
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        removed => removed?,
    }

    if let Ok(file) = file {
        // On error, closing the file frees the remaining space in one step.
        _ = shrink_if_deleted(&file);
    }
    Ok(())
}

/// Frees a deleted file's space in small steps, because the store's syncs stall while the disk discards
/// blocks. A file that still has a hard link is left intact.
fn shrink_if_deleted(file: &fs::File) -> io::Result<()> {
    let metadata = file.metadata()?;
    if metadata.nlink() > 0 {
        return Ok(());
    }

    for step in (1..metadata.len().div_ceil(FREE_STEP_BYTES)).rev() {
        let began = Instant::now();
        file.set_len(step * FREE_STEP_BYTES)?;
        // Leave the disk to the store for at least half of the time.
        thread::sleep(began.elapsed());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deleted_segment_is_shrunk_unless_it_is_hard_linked() {
        let dir = tempfile::tempdir().expect("a directory");
        let bytes = 3 * FREE_STEP_BYTES;
        let mut ring = Ring::open(
            dir.path(),
            Limits {
                bytes_max: bytes,
                free_min: 0,
                age_max: None,
            },
        )
        .expect("opened");
        let files = [(); 2].map(|()| ring.begin(0, WallTime(0)).expect("a segment"));
        files
            .iter()
            .for_each(|file| file.set_len(bytes).expect("a length"));
        fs::hard_link(dir.path().join(file_name(1)), dir.path().join("kept")).expect("a link");

        ring.delete_oldest().expect("deleted");
        ring.delete_oldest().expect("deleted");
        assert_eq!(
            files.map(|file| file.metadata().expect("a length").len()),
            [FREE_STEP_BYTES, bytes]
        );
    }
}
