//! The file name determines the format. A table is written completely or not at all.

use std::fmt::Display;
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::Path;

use super::frame::Frame;
use super::{csv_file, parquet_file};
use crate::files::{cannot_write, directory, temporary_for};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    Parquet,
    Csv,
}

impl Format {
    pub fn of(path: &Path) -> Result<Self, String> {
        match path.extension().and_then(|extension| extension.to_str()) {
            Some("parquet") => Ok(Self::Parquet),
            Some("csv") => Ok(Self::Csv),
            _ => Err(format!("{}: the file extension is unknown; allowed: .parquet, .csv", path.display())),
        }
    }
}

/// Reports a wrong path before the runs. An existing file is wrong, unless `force` is true.
pub fn check(path: &Path, force: bool) -> Result<(), String> {
    Format::of(path)?;
    if !force && path.exists() {
        return Err(already_exists(path));
    }
    let directory = directory(path);
    if !directory.is_dir() {
        return Err(format!("{}: there is no directory {}", path.display(), directory.display()));
    }
    Ok(())
}

/// Writes the table to a temporary file in the same directory, which then replaces the file at `path`.
pub fn write(frame: &Frame, path: &Path, force: bool) -> Result<(), String> {
    let format = Format::of(path)?;
    let error_message = |error| cannot_write(path, &error);
    let mut file = temporary_for(path).map_err(error_message)?;
    let mut out = BufWriter::new(file.as_file_mut());
    match format {
        Format::Parquet => parquet_file::write(frame, &mut out),
        Format::Csv => csv_file::write(frame, &mut out),
    }
    .and_then(|()| out.flush())
    .map_err(error_message)?;
    drop(out);
    file.as_file().sync_all().map_err(error_message)?;
    let persisted = if force { file.persist(path) } else { file.persist_noclobber(path) };
    match persisted {
        Ok(_) => Ok(()),
        Err(failed) if failed.error.kind() == io::ErrorKind::AlreadyExists => Err(already_exists(path)),
        Err(failed) => Err(error_message(failed.error)),
    }
}

pub fn read(path: &Path) -> Result<Frame, String> {
    let format = Format::of(path)?;
    let cannot_read = |error: &dyn Display| format!("{}: cannot read it: {error}", path.display());
    let file = File::open(path).map_err(|error| cannot_read(&error))?;
    match format {
        Format::Parquet => parquet_file::read(file).map_err(|error| cannot_read(&error)),
        Format::Csv => csv_file::read(file).map_err(|error| cannot_read(&error)),
    }
}

fn already_exists(path: &Path) -> String {
    format!("{}: the file already exists; --force replaces it", path.display())
}
