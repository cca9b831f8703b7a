//! Discovery of recordings: the boots of one or more nodes, each with its segments.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use cartwheel_core::time::{Now, WallTime};

use crate::entry::{BootStart, Head, Origin};
use crate::read::read_head;
use crate::ring::{number_of, segments};

/// The maximum search depth. Enough for a cluster directory with a data directory per node, each with a
/// recording.
const DEPTH_MAX: usize = 4;

/// The remaining segments of one run of a node's process.
#[derive(Clone, Debug)]
pub struct BootRecording {
    pub origin: Origin,
    /// The start of the boot, or `None` if it was deleted, in which case the boot cannot be replayed.
    pub birth: Option<BootStart>,
    /// The time at which the remaining recording starts.
    pub since: Now,
    /// The number of the first remaining input.
    pub first: u64,
    pub segments: Vec<PathBuf>,
}

impl BootRecording {
    pub fn directory(&self) -> Option<&Path> {
        self.segments.first()?.parent()
    }

    /// Returns whether the segment at `path` belongs to this boot, whose latest segment has the position
    /// `last_place`.
    fn is_continued_by(&self, path: &Path, head: &Head, last_place: u64) -> bool {
        let is_same_directory = self.segments.last().and_then(|last| last.parent()) == path.parent();
        // Consecutive boots can have the same number if the node was started from a stale copy of its disk.
        self.origin == head.origin && head.place > last_place && is_same_directory
    }
}

#[derive(Debug, Default)]
pub struct RecordingSet {
    /// The boots, sorted by node. Within a directory they are in recording order, even if the clock was set
    /// back between them.
    pub boots: Vec<BootRecording>,
    /// A one-line description of each unreadable segment or subdirectory.
    pub unreadable: Vec<String>,
}

#[derive(Debug, thiserror::Error)]
pub enum FindError {
    #[error("{}: cannot be read: {error}", path.display())]
    Io { path: PathBuf, error: io::Error },
    #[error("{}: no flight recording is here (files NNNNNN.rec, in a data directory's flight/)", path.display())]
    Nothing { path: PathBuf },
}

/// Finds all recordings in `dirs` and their subdirectories. An unreadable subdirectory, such as `lost+found`,
/// is an error only if its directory in `dirs` has no recording.
pub fn find(dirs: &[PathBuf]) -> Result<RecordingSet, FindError> {
    let mut files = Vec::new();
    let mut found = RecordingSet::default();
    for dir in dirs {
        let before = files.len();
        let mut skipped = Vec::new();
        search(dir, DEPTH_MAX, &mut files, &mut skipped).map_err(|error| FindError::Io {
            path: dir.clone(),
            error,
        })?;
        if files.len() == before {
            return Err(skipped.pop().unwrap_or(FindError::Nothing { path: dir.clone() }));
        }
        found.unreadable.extend(skipped.iter().map(ToString::to_string));
    }
    files.sort_by_cached_key(|path| (path.parent().map(Path::to_owned), number_of(path)));
    files.dedup();

    // The position of the previous segment in its boot.
    let mut last_place = 0;
    for path in files {
        let head = match read_head(&path) {
            Ok(head) => head,
            Err(error) => {
                found.unreadable.push(error.to_string());
                continue;
            }
        };

        match found.boots.last_mut() {
            Some(boot) if boot.is_continued_by(&path, &head, last_place) => boot.segments.push(path),
            _ => found.boots.push(BootRecording {
                origin: head.origin,
                birth: head.birth,
                since: head.since,
                first: head.first,
                segments: vec![path],
            }),
        }
        last_place = head.place;
    }

    sort_boots(&mut found.boots);
    Ok(found)
}

/// Sorts boots by node, and a node's directories by the time of their first boots. The boots within a
/// directory keep their order.
fn sort_boots(boots: &mut [BootRecording]) {
    let mut first_times: BTreeMap<PathBuf, WallTime> = BTreeMap::new();
    for boot in boots.iter() {
        let directory = boot.directory().map(Path::to_owned).unwrap_or_default();
        first_times.entry(directory).or_insert(boot.since.wall);
    }

    boots.sort_by_cached_key(|boot| {
        let directory = boot.directory().map(Path::to_owned).unwrap_or_default();
        (
            boot.origin.name.clone(),
            first_times.get(&directory).copied(),
            directory,
        )
    });
}

/// Adds the segments up to `depth` levels below `dir` to `files`, and unreadable subdirectories to `skipped`.
fn search(
    dir: &Path,
    depth: usize,
    files: &mut Vec<PathBuf>,
    skipped: &mut Vec<FindError>,
) -> io::Result<()> {
    files.extend(segments(dir)?.into_iter().map(|(_, path)| path));
    if depth == 0 {
        return Ok(());
    }

    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        if !path.is_dir() || number_of(&path).is_some() {
            continue;
        }
        if let Err(error) = search(&path, depth - 1, files, skipped) {
            skipped.push(FindError::Io { path, error });
        }
    }
    Ok(())
}
