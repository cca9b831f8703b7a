//! Writes the files of `cartwheel init`, without ever losing one that exists.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use anyhow::{Result, bail};
use cartwheel_cli::files::{cannot_write, directory};

use crate::common::backup_folder::lock;
use crate::common::duration::{date, now_ms};
use crate::operate::cert::Pair;

/// The folder that receives outdated files, below the time of the change.
pub const PREVIOUS: &str = "previous";
const STAGING_PREFIX: &str = ".init-";

/// The changes to a folder. All paths are relative to it.
pub struct Changes {
    dir: PathBuf,
    written: Vec<(PathBuf, String)>,
    outdated: Vec<PathBuf>,
}

pub fn is_staging(folder: &Path) -> bool {
    folder.to_string_lossy().starts_with(STAGING_PREFIX)
}

impl Changes {
    pub fn new(dir: &Path) -> Self {
        Self {
            dir: dir.to_owned(),
            written: Vec::new(),
            outdated: Vec::new(),
        }
    }

    pub fn dir(&self) -> &Path {
        &self.dir
    }

    pub fn add(&mut self, path: impl AsRef<Path>, text: impl Into<String>) {
        self.written.push((path.as_ref().to_owned(), text.into()));
    }

    /// Adds `STEM.pem` and `STEM.key`.
    pub fn add_pair(&mut self, stem: impl AsRef<Path>, Pair { certificate, key }: Pair) {
        self.add(stem.as_ref().with_added_extension("pem"), certificate);
        self.add(stem.as_ref().with_added_extension("key"), key);
    }

    /// Returns the text that `path` is about to get.
    pub fn new_text(&self, path: &Path) -> Option<String> {
        let (_, text) = self.written.iter().find(|(written, _)| written == path)?;
        Some(text.clone())
    }

    pub fn replace(&mut self, path: impl AsRef<Path>, text: String) {
        self.written.retain(|(written, _)| written != path.as_ref());
        self.remove(&path);
        self.add(path, text);
    }

    pub fn remove(&mut self, path: impl AsRef<Path>) {
        self.outdated.push(path.as_ref().to_owned());
    }

    /// Makes the changes, and returns the folder to which it has moved outdated files, if there were any.
    pub fn apply(self) -> Result<Option<PathBuf>> {
        let dir = &self.dir;
        fs::create_dir_all(dir).map_err(|error| cannot_write(dir, &error))?;
        let _lock = lock(dir)?;
        for (path, _) in &self.written {
            if exists(&dir.join(path)) && !self.outdated.contains(path) {
                bail!("{} exists, and will not be overwritten", dir.join(path).display());
            }
        }

        // Everything is written first, so that a full disk changes nothing.
        let staging = tempfile::Builder::new().prefix(STAGING_PREFIX).tempdir_in(dir);
        let staging = staging.map_err(|error| cannot_write(dir, &error))?;
        for (path, text) in &self.written {
            write(&staging.path().join(path), text).map_err(|error| cannot_write(&dir.join(path), &error))?;
        }

        let previous = self.free_previous();
        for path in self.outdated.iter().filter(|path| exists(&dir.join(path))) {
            rename(&dir.join(path), &previous.join(path))?;
        }
        for (path, _) in &self.written {
            rename(&staging.path().join(path), &dir.join(path))?;
        }
        Ok(previous.exists().then_some(previous))
    }

    fn free_previous(&self) -> PathBuf {
        let time = date(now_ms()).replace(':', "");
        let mut path = self.dir.join(PREVIOUS).join(&time);
        let mut number = 1;
        while exists(&path) {
            number += 1;
            path.set_file_name(format!("{time}-{number}"));
        }
        path
    }
}

fn exists(path: &Path) -> bool {
    path.symlink_metadata().is_ok()
}

fn write(path: &Path, text: &str) -> io::Result<()> {
    fs::create_dir_all(directory(path))?;
    let mut file = File::create_new(path)?;
    file.write_all(text.as_bytes())?;
    cartwheel_cli::files::sync(&file)
}

fn rename(from: &Path, to: &Path) -> Result<()> {
    let moved = fs::create_dir_all(directory(to)).and_then(|()| fs::rename(from, to));
    moved.map_err(|error| cannot_write(to, &error))
}
