//! The rows of a Parquet file, or of a folder of them.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::vec;

use anyhow::{Error, Result, anyhow};
use cartwheel_parquet::JsonRows;

use super::{Options, ROW_BYTES_MAX};
use crate::input::{Input, parts};

pub struct ParquetRows {
    current: JsonRows,
    /// The path of the current file, if it is one of a folder.
    part: Option<PathBuf>,
    later_parts: vec::IntoIter<PathBuf>,
    options: Options,
    /// The number of rows in all files.
    pub rows: u64,
    /// Those of the current file.
    pub binary_columns: Vec<String>,
}

impl ParquetRows {
    /// Fails before the first row if any of the files has a column that cannot be read.
    pub fn open(input: &mut Input, options: &Options) -> Result<Self> {
        let mut later_parts = input.parts.clone().into_iter();
        let part = later_parts.next();
        let current = match &part {
            Some(path) => open_part(path, options)?,
            None => {
                rows_of(input.seekable()?, &input.path, options).map_err(|why| input.error_in_file(why))?
            }
        };

        let mut rows = current.rows();
        for path in later_parts.as_slice() {
            rows = rows.saturating_add(open_part(path, options)?.rows());
        }
        Ok(Self {
            binary_columns: current.binary_columns(),
            current,
            part,
            later_parts,
            options: options.clone(),
            rows,
        })
    }

    pub fn next_row(&mut self) -> Result<Option<Vec<u8>>> {
        loop {
            let row = self.current.next_row().map_err(|why| match &self.part {
                Some(path) => anyhow!("{}, row {}: {why}", path.display(), self.current.row),
                None => Error::msg(why),
            })?;
            if row.is_some() {
                return Ok(row);
            }

            let Some(path) = self.later_parts.next() else {
                return Ok(None);
            };
            self.current = open_part(&path, &self.options)?;
            self.binary_columns = self.current.binary_columns();
            self.part = Some(path);
        }
    }
}

fn open_part(path: &Path, options: &Options) -> Result<JsonRows> {
    let rows = File::open(path).map_err(|error| format!("cannot read: {error}"));
    rows.and_then(|file| rows_of(file, path, options))
        .map_err(|why| anyhow!("{}: {why}", path.display()))
}

fn rows_of(file: File, path: &Path, options: &Options) -> Result<JsonRows, String> {
    let mut rows = JsonRows::new(file, ROW_BYTES_MAX, &|column| options.needs(column))?;
    if path.is_file() {
        for (name, value) in parts::columns_of(path) {
            rows.add_constant(&name, value.as_deref());
        }
    }
    Ok(rows)
}
