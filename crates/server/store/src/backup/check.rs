//! Checks the checksums of backups that share files, and reads each file only once.

use std::collections::HashMap;
use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use parking_lot::Mutex;

use super::verify::{VerifiedBackup, verify_small_files};
use crate::engine;
use crate::error::{EngineError, OpenError};
use crate::layers::{self, Layer, Layers, Summary};
use crate::lifecycle::open::Store;
use crate::system::file_system::size_of_tree;

/// Identifies a file, whatever its names. The time tells it from a later one with the same inode.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct FileId {
    device: u64,
    inode: u64,
    modified: (i64, i64),
}

impl FileId {
    fn of(file: &Metadata) -> Self {
        Self {
            device: file.dev(),
            inode: file.ino(),
            modified: (file.mtime(), file.mtime_nsec()),
        }
    }

    /// Returns the files of a node's `backup` that another one may share.
    pub fn all_in(backup: &Path) -> impl Iterator<Item = Self> + use<> {
        let entries = fs::read_dir(backup.join(layers::FOLDER)).into_iter().flatten();
        entries.filter_map(|entry| Some(Self::of(&entry.ok()?.metadata().ok()?)))
    }
}

/// A file with records that has not been read yet.
pub struct UnreadFile {
    pub id: FileId,
    pub bytes: u64,
    pub is_shared: bool,
}

/// Decides whether to read a file. Of the others, only the size is checked.
pub type Reads<'a> = dyn FnMut(&UnreadFile) -> bool + 'a;

#[derive(Default)]
pub struct BackupChecker {
    results: Mutex<HashMap<FileId, Result<(), String>>>,
}

impl BackupChecker {
    /// Checks the `backup` of one node. Unlike [`Store::verify`], it decodes no record, unless that is the only way.
    pub fn check(&self, backup: &Path, reads: &mut Reads<'_>) -> Result<VerifiedBackup, OpenError> {
        let mut verified = verify_small_files(backup)?;
        let damaged = |source| OpenError::Engine {
            path: backup.to_owned(),
            source: Box::new(source),
        };
        if !Layers::exist(backup) {
            let path = engine::directory(backup);
            let file = UnreadFile {
                id: FileId::of(&path.metadata().map_err(OpenError::io("read", &path))?),
                bytes: size_of_tree(&path),
                is_shared: false,
            };
            verified.unread_bytes = file.bytes;
            return if reads(&file) {
                Store::verify(backup, |_| ())
            } else {
                Ok(verified)
            };
        }

        let layers = Layers::open(backup).map_err(damaged)?;
        for layer in layers.stacks.iter().flat_map(|stack| &stack.layers) {
            verified.unread_bytes += self.check_layer(&layers, layer, reads).map_err(damaged)?;
        }
        if layers.has_leaves {
            let summary: Summary = layers.stacks.iter().map(|stack| stack.summary).sum();
            verified.records = Some(summary.records);
            verified.damaged_records = summary.damaged;
        }
        Ok(verified)
    }

    /// Returns the size of the layer if it has not been read, and otherwise 0.
    pub(super) fn check_layer(
        &self,
        layers: &Layers,
        layer: &Layer,
        reads: &mut Reads<'_>,
    ) -> Result<u64, EngineError> {
        let path = layers.path_of(layer);
        let found = path
            .metadata()
            .map_err(|error| EngineError::damaged(&path, error))?;
        if layers.has_leaves && found.len() != layer.file_bytes {
            return Err(EngineError::damaged(&path, "its size has changed"));
        }

        let file = UnreadFile {
            id: FileId::of(&found),
            bytes: found.len(),
            is_shared: found.nlink() > 1,
        };
        let known = self.results.lock().get(&file.id).cloned();
        let result = match known {
            Some(result) => result,
            None if reads(&file) => layer.name.check(&path),
            None => return Ok(file.bytes),
        };
        self.results.lock().insert(file.id, result.clone());
        result.map(|()| 0).map_err(|why| EngineError::damaged(&path, why))
    }
}
