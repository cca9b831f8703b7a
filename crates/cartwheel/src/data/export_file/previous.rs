//! Keeps the file that an export replaces, if that may be the better one.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use serde::Deserialize;
use serde_json::Value;
use tempfile::TempPath;

use crate::common::duration::date;

/// Enough for a header, and for a trailer.
const END_BYTES_MAX: u64 = 256 << 10;

/// The cluster that an export is from.
#[derive(Clone, PartialEq, Eq, Deserialize)]
pub struct Source {
    pub cluster: String,
    /// Earlier releases state none, and a new cluster has none yet.
    pub identity: Option<String>,
}

/// What is known about a file. Plain data shows only its size.
#[derive(Default)]
pub struct Contents {
    pub bytes: u64,
    pub source: Option<Source>,
    pub keys: Option<u64>,
    pub copied_until_ms: Option<u64>,
    pub has_doubts: bool,
}

/// Returns why the file at `path` may be better than the `new` one.
pub fn why_keep(path: &Path, new: &Contents) -> Option<&'static str> {
    match Contents::of(path) {
        Ok(old) if old.bytes == 0 => None,
        Ok(old) => old.why_better_than(new),
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(_) => Some("it cannot be read to compare them"),
    }
}

impl Contents {
    fn of(path: &Path) -> io::Result<Self> {
        let file = File::open(path)?;
        let bytes = file.metadata()?.len();
        let read_at = |offset| {
            let mut text = vec![0; bytes.min(END_BYTES_MAX) as usize];
            file.read_exact_at(&mut text, offset).map(|()| text)
        };
        let parse = |line: Option<&[u8]>| {
            serde_json::from_slice::<Value>(line.unwrap_or_default()).unwrap_or_default()
        };
        let header = parse(read_at(0)?.split(|byte| *byte == b'\n').next());
        let end = read_at(bytes.saturating_sub(END_BYTES_MAX))?;
        let trailer = parse(end.trim_ascii_end().rsplit(|byte| *byte == b'\n').next());

        Ok(Self {
            bytes,
            source: Source::deserialize(&header).ok(),
            keys: trailer["exported_keys"].as_u64(),
            copied_until_ms: trailer["times"]["copied_until_ms"].as_u64(),
            has_doubts: trailer.get("exported_keys").is_some() && trailer.get("doubts").is_some(),
        })
    }

    fn why_better_than(&self, new: &Self) -> Option<&'static str> {
        let (old_size, new_size) = self.keys.zip(new.keys).unwrap_or((self.bytes, new.bytes));
        if new.has_doubts && (!self.has_doubts || old_size > new_size) {
            return Some("the new one may lack keys");
        }
        if self.keys == Some(0) {
            return None;
        }

        if let Some((old, new)) = self.source.as_ref().zip(new.source.as_ref()) {
            let is_other = match old.identity.as_ref().zip(new.identity.as_ref()) {
                Some((old, new)) => old != new,
                None => old_size > new_size,
            };
            if is_other || old.cluster != new.cluster {
                return Some("it may be from another cluster, such as one whose disks are gone");
            }
        }

        let has_become_empty = new.keys == Some(0) && old_size > new_size;
        if has_become_empty
            || old_size / 2 > new_size
            || (self.bytes / 2 > new.bytes && self.bytes > END_BYTES_MAX)
        {
            return Some("it is much larger");
        }
        let is_newer = self
            .copied_until_ms
            .zip(new.copied_until_ms)
            .is_some_and(|(old, new)| old > new);
        is_newer.then_some("its keys are more recent")
    }
}

/// Moves `new` to `path`, and returns the name of the file that was there, such as `shop.20261128T093000Z.jsonl`.
pub fn replace_and_keep(new: TempPath, path: &Path) -> io::Result<PathBuf> {
    let dated = dated_name(path)?;

    // A link leaves no moment without a file at `path`, but not every file system has links.
    let is_linked = fs::hard_link(path, &dated).is_ok();
    if !is_linked {
        fs::rename(path, &dated)?;
    }

    let Err(failed) = new.persist(path) else {
        return Ok(dated);
    };
    let undone = if is_linked {
        fs::remove_file(&dated)
    } else {
        fs::rename(&dated, path)
    };
    Err(match undone {
        Ok(()) => failed.error,
        Err(_) => io::Error::other(format!(
            "{}; the earlier file is now {}",
            failed.error,
            dated.display()
        )),
    })
}

/// Returns an unused name with the time at which `path` was written.
fn dated_name(path: &Path) -> io::Result<PathBuf> {
    let modified = fs::metadata(path)?.modified()?;
    let mut written = modified.duration_since(UNIX_EPOCH).unwrap_or_default();
    loop {
        let mut extension = OsString::from(date(written.as_millis() as u64).replace(['-', ':'], ""));
        if let Some(own) = path.extension() {
            extension.push(".");
            extension.push(own);
        }

        let dated = path.with_extension(extension);
        if fs::symlink_metadata(&dated).is_err() {
            return Ok(dated);
        }
        written += Duration::from_secs(1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn export(identity: Option<&str>, keys: u64) -> Contents {
        Contents {
            bytes: 200 + 100 * keys,
            source: Some(Source {
                cluster: "shop".into(),
                identity: identity.map(Into::into),
            }),
            keys: Some(keys),
            copied_until_ms: Some(5),
            has_doubts: false,
        }
    }

    #[test]
    fn a_file_that_cannot_be_read_is_kept() {
        let dir = tempfile::tempdir().unwrap();
        let looping = dir.path().join("looping");
        std::os::unix::fs::symlink(&looping, &looping).unwrap();
        assert!(why_keep(&looping, &export(None, 1)).is_some());
        assert!(why_keep(&dir.path().join("missing"), &export(None, 1)).is_none());
    }

    #[test]
    fn only_a_file_that_may_be_better_is_kept() {
        let own = |keys| export(Some("a"), keys);
        let doubtful = |keys| Contents {
            has_doubts: true,
            ..own(keys)
        };
        let plain = |bytes| Contents {
            bytes,
            ..Contents::default()
        };
        let older = Contents {
            copied_until_ms: Some(4),
            ..own(10)
        };

        for (index, (old, new, is_kept)) in [
            (own(10), own(7), false),
            (own(10), own(4), true),
            (own(1), own(0), true),
            (own(10), older, true),
            (own(10), export(Some("b"), 99), true),
            (export(Some("b"), 0), own(0), false),
            (export(None, 10), own(10), false),
            (export(None, 10), own(9), true),
            (own(10), doubtful(11), true),
            (doubtful(10), doubtful(10), false),
            (doubtful(10), doubtful(9), true),
            (plain(1_000), own(7), false),
            (plain(1_000), own(2), true),
            (plain(230), own(0), true),
        ]
        .into_iter()
        .enumerate()
        {
            assert_eq!(old.why_better_than(&new).is_some(), is_kept, "{index}");
        }
    }
}
