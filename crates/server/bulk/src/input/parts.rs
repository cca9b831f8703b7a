//! The files of a Parquet table that Spark, pandas or DuckDB has written as a folder. A folder named `NAME=VALUE`
//! stands for a column of the files in it, as in Hive.

use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use anyhow::{Result, anyhow, bail};
use percent_encoding::percent_decode_str;

const NULL: &str = "__HIVE_DEFAULT_PARTITION__";

/// Returns the files in and below `dir`, in the order of their names.
pub fn find(dir: &Path) -> Result<Vec<PathBuf>> {
    let unreadable = |path: &Path, error| anyhow!("{}: cannot read: {error}", path.display());
    let entries = fs::read_dir(dir).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut paths: Vec<PathBuf> = entries.map_err(|error| unreadable(dir, error))?;
    // Shorter names come first, so that part-2 precedes part-10.
    paths.sort_by_key(|path| (path.as_os_str().len(), path.clone()));

    let mut parts = Vec::new();
    for path in paths {
        let found = path.metadata().map_err(|error| unreadable(&path, error))?;
        let is_marker = matches!(path.file_name().unwrap_or_default().as_bytes(), [b'_' | b'.', ..]);
        if !found.is_dir() {
            // Object stores stand for a folder with an empty file. An empty part is what a failed copy leaves.
            let is_part = found.len() > 0 || path.extension().is_some_and(|ending| ending == "parquet");
            parts.extend((!is_marker && is_part).then_some(path));
        } else if column_of(&path).is_some() {
            parts.extend(find(&path)?);
        } else {
            // The log of a Delta, Hudi or Iceberg table says which of its files are outdated.
            bail!(
                "{} is not a backup, and as a folder of Parquet files it may only have folders named NAME=VALUE, unlike \
                 {}; for a Delta, Hudi or Iceberg table, write a plain copy first",
                dir.display(),
                path.display()
            );
        }
    }
    Ok(parts)
}

/// Returns the columns that the folders directly above `part` name, from the outermost.
pub fn columns_of(part: &Path) -> Vec<(String, Option<String>)> {
    let path = std::path::absolute(part).unwrap_or_default();
    let mut columns = Vec::from_iter(path.ancestors().skip(1).map_while(column_of));
    columns.reverse();
    columns
}

fn column_of(folder: &Path) -> Option<(String, Option<String>)> {
    let (name, value) = folder.file_name()?.to_str()?.split_once('=')?;
    let decoded = |text| Some(percent_decode_str(text).decode_utf8().ok()?.into_owned());
    Some((
        decoded(name)?,
        Some(decoded(value)?).filter(|value| value != NULL),
    ))
}
