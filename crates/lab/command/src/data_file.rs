//! Atomic output of tables as Parquet or CSV, depending on the file extension.

use std::io;
use std::path::{Path, PathBuf};

use anyhow::{Error, Result, anyhow, ensure};
use cartwheel_cli::files::{
    Readers, cannot_write, check_is_not_input, directory, resolve_links, temporary_for,
};
pub use cartwheel_tables::frame;
use cartwheel_tables::{csv_file, parquet_file};
use tempfile::NamedTempFile;

use self::frame::{Cell, Column, Frame, Metadata};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Format {
    Parquet,
    Csv,
}

impl Format {
    fn of(path: &Path) -> Result<Self> {
        match path.extension().and_then(|extension| extension.to_str()) {
            Some("parquet") => Ok(Self::Parquet),
            Some("csv") => Ok(Self::Csv),
            _ => Err(anyhow!(
                "{}: unknown file extension; expected .parquet or .csv",
                path.display()
            )),
        }
    }
}

/// Validates the path before any runs. An existing file is an error unless `force` is set.
pub fn check(path: &Path, force: bool) -> Result<()> {
    if Format::of(path)? == Format::Parquet {
        parquet_file::library().map_err(|error| cannot_write(path, &error))?;
    }
    check_is_not_input(path).map_err(|error| cannot_write(path, &error))?;
    if !force && path.exists() {
        return Err(already_exists(path));
    }
    if path.is_dir() {
        return Err(cannot_write(path, &io::ErrorKind::IsADirectory.into()));
    }

    let directory = directory(path);
    ensure!(
        directory.is_dir(),
        "{}: there is no directory {}",
        path.display(),
        directory.display()
    );
    Ok(())
}

pub fn write(frame: &Frame, path: &Path, force: bool) -> Result<()> {
    let mut file = TableFile::create(path, &frame.columns, &frame.metadata)?;
    for row in &frame.rows {
        file.push(row.clone())?;
    }
    file.finish(force)
}

/// A table that is being written. Rows go to a temporary file in the same directory, which finally replaces
/// the file at `path`.
pub struct TableFile {
    path: PathBuf,
    file: NamedTempFile,
    writer: Writer,
    pub rows: u64,
}

enum Writer {
    Parquet(Box<dyn parquet_file::Writer>),
    Csv(Box<csv_file::Writer>),
}

impl TableFile {
    pub fn create(path: &Path, columns: &[Column], metadata: &Metadata) -> Result<Self> {
        check(path, true)?;
        let format = Format::of(path)?;
        Self::open_temporary(path, format, columns, metadata).map_err(|error| cannot_write(path, &error))
    }

    fn open_temporary(
        path: &Path,
        format: Format,
        columns: &[Column],
        metadata: &Metadata,
    ) -> io::Result<Self> {
        let file = temporary_for(&resolve_links(path), Readers::Anyone)?;
        let out = file.as_file().try_clone()?;
        let writer = match format {
            Format::Parquet => Writer::Parquet((parquet_file::library()?.create)(out, columns, metadata)?),
            Format::Csv => Writer::Csv(Box::new(csv_file::Writer::new(out, columns)?)),
        };
        Ok(Self {
            path: path.to_owned(),
            file,
            writer,
            rows: 0,
        })
    }

    pub fn push(&mut self, row: Vec<Cell>) -> Result<()> {
        self.rows += 1;
        let written = match &mut self.writer {
            Writer::Parquet(writer) => writer.push(row),
            Writer::Csv(writer) => writer.push(&row),
        };
        written.map_err(|error| cannot_write(&self.path, &error))
    }

    pub fn finish(self, force: bool) -> Result<()> {
        let Self {
            path, file, writer, ..
        } = self;
        let written = match writer {
            Writer::Parquet(writer) => writer.finish(),
            Writer::Csv(writer) => writer.finish(),
        };
        written
            .and_then(|()| cartwheel_cli::files::sync(file.as_file()))
            .map_err(|error| cannot_write(&path, &error))?;

        let target = resolve_links(&path);
        let persisted = if force {
            file.persist(target)
        } else {
            // Some shares have neither of the system calls that refuse to replace a file.
            file.persist_noclobber(&target)
                .or_else(|failed| match target.symlink_metadata() {
                    Ok(_) => Err(failed),
                    Err(_) => failed.file.persist(&target),
                })
        };
        match persisted {
            Ok(_) => Ok(()),
            Err(failed) if failed.error.kind() == io::ErrorKind::AlreadyExists => Err(already_exists(&path)),
            Err(failed) => Err(cannot_write(&path, &failed.error)),
        }
    }
}

fn already_exists(path: &Path) -> Error {
    anyhow!(
        "{}: the file already exists; use --force to overwrite it",
        path.display()
    )
}
