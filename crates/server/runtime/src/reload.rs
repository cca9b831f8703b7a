//! Hot reloading of files that may change while the node runs: certificates, and users with their grants.
//!
//! Valid new content replaces the old. If it is invalid, the node keeps the old content and logs the error
//! once. An operator may replace several files one by one, so invalid content is only logged if it is
//! unchanged at the next check.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use tokio::time::{Instant, timeout};
use xxhash_rust::xxh3::xxh3_64;

use crate::FileError;
use crate::blocking;

pub const RELOAD_INTERVAL: Duration = Duration::from_secs(2);
/// A reload that takes this long counts as failed.
pub const READ_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug)]
pub struct FileContent {
    pub path: PathBuf,
    pub bytes: Vec<u8>,
}

impl FileContent {
    pub fn read<E>(path: &Path) -> Result<Self, FileError<E>> {
        let bytes = cartwheel_toml::file::read(path).map_err(|error| FileError::Unreadable {
            path: path.to_owned(),
            error,
        })?;
        Ok(Self {
            path: path.to_owned(),
            bytes,
        })
    }

    /// Attributes `error` to this file.
    pub fn invalid<E>(&self, error: E) -> FileError<E> {
        FileError::invalid(&self.path, error)
    }
}

/// The problems of the certificates and the users file. Sets, because peers and clients often share files.
#[derive(Clone, Debug, Default)]
pub struct FileFacts {
    pub invalid: BTreeSet<String>,
    pub expiring: BTreeSet<String>,
    pub not_reloaded: BTreeSet<String>,
}

type Parser<T, E> = Box<dyn Fn(&[FileContent], Option<&T>) -> Result<T, FileError<E>> + Send + Sync>;

/// A value that is parsed from a set of files, and replaced when they change.
pub struct ReloadedFiles<T, E> {
    /// What the files contain, for the log, such as `certificates`.
    subject: &'static str,
    paths: Vec<PathBuf>,
    parse: Parser<T, E>,
    present: RwLock<Arc<T>>,
    hashes: Mutex<ContentHashes>,
    /// Separate from `hashes`, which stays locked while the files are parsed.
    error: Mutex<Option<String>>,
    reading_since: Mutex<Option<Instant>>,
}

struct ContentHashes {
    valid: u64,
    /// The last invalid content, until the files are valid again.
    invalid: Option<InvalidContent>,
}

struct InvalidContent {
    hash: u64,
    is_logged: bool,
}

impl<T, E> std::fmt::Debug for ReloadedFiles<T, E> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // Omit the content, which may include private keys or password hashes.
        f.debug_struct("ReloadedFiles")
            .field("what", &self.subject)
            .field("paths", &self.paths)
            .finish_non_exhaustive()
    }
}

impl<T: Send + Sync + 'static, E: Display + Send + 'static> ReloadedFiles<T, E> {
    /// Loads the files for the first time. `parse` receives their contents in the order of `paths` and, on a
    /// reload, the value being replaced. Errors give the file and the problem.
    pub fn open(
        subject: &'static str,
        paths: Vec<PathBuf>,
        parse: impl Fn(&[FileContent], Option<&T>) -> Result<T, FileError<E>> + Send + Sync + 'static,
    ) -> Result<Arc<Self>, FileError<E>> {
        let files = read(&paths)?;
        let present = RwLock::new(Arc::new(parse(&files, None)?));
        let hashes = Mutex::new(ContentHashes {
            valid: fingerprint(&files),
            invalid: None,
        });
        Ok(Arc::new(Self {
            subject,
            paths,
            parse: Box::new(parse),
            present,
            hashes,
            error: Mutex::default(),
            reading_since: Mutex::default(),
        }))
    }

    pub fn present(&self) -> Arc<T> {
        Arc::clone(&self.present.read())
    }

    /// Returns why the files' current content is not in use, if it is invalid or cannot be read.
    pub fn error(&self) -> Option<String> {
        if self
            .reading_since
            .lock()
            .is_some_and(|since| since.elapsed() >= READ_TIMEOUT)
        {
            let paths: Vec<_> = self.paths.iter().map(|path| path.to_string_lossy()).collect();
            return Some(format!(
                "the previous {} are still in use: reading {} hangs; check the mount",
                self.subject,
                paths.join(" or ")
            ));
        }
        self.error.lock().clone()
    }

    /// Reloads at once, and blocks on the disk. For tests.
    pub fn reload(&self) {
        self.adopt(read(&self.paths));
    }

    /// Adopts the content of `files` if it has changed and is valid.
    fn adopt(&self, files: Result<Vec<FileContent>, FileError<E>>) {
        let mut hashes = self.hashes.lock();
        // Treat a read error like any other invalid content.
        let hash = match &files {
            Ok(files) => fingerprint(files),
            Err(why) => xxh3_64(why.to_string().as_bytes()),
        };
        if hash == hashes.valid {
            hashes.invalid = None;
            *self.error.lock() = None;
            return;
        }

        match files.and_then(|files| (self.parse)(&files, Some(&self.present()))) {
            Ok(new) => {
                *self.present.write() = Arc::new(new);
                *hashes = ContentHashes {
                    valid: hash,
                    invalid: None,
                };
                *self.error.lock() = None;
                tracing::info!(
                    what = self.subject,
                    "files have changed; their new content is used"
                );
            }
            Err(why) => self.on_invalid(&mut hashes, hash, &why),
        }
    }

    /// Records invalid content, and reports it when it is seen for the second time in a row.
    fn on_invalid(&self, hashes: &mut ContentHashes, hash: u64, why: &FileError<E>) {
        let Some(seen) = hashes.invalid.as_mut().filter(|seen| seen.hash == hash) else {
            hashes.invalid = Some(InvalidContent {
                hash,
                is_logged: false,
            });
            return;
        };
        if seen.is_logged {
            return;
        }

        tracing::error!(
            what = self.subject,
            error = why.to_string(),
            "files have changed and are invalid; their previous content is still used"
        );
        seen.is_logged = true;
        *self.error.lock() = Some(format!("the previous {} are still in use: {why}", self.subject));
    }

    pub async fn watch(self: Arc<Self>) -> ! {
        loop {
            tokio::time::sleep(RELOAD_INTERVAL).await;
            *self.reading_since.lock() = Some(Instant::now());
            let files = self.read_until_answered().await;
            *self.reading_since.lock() = None;

            let this = Arc::clone(&self);
            blocking(move || this.adopt(files)).await;
        }
    }

    /// Reads the files, and starts over if that hangs, because their mount may have been replaced. Each hung
    /// read costs a thread, so the intervals grow.
    async fn read_until_answered(&self) -> Result<Vec<FileContent>, FileError<E>> {
        let mut patience = READ_TIMEOUT;
        loop {
            let paths = self.paths.clone();
            if let Ok(files) = timeout(patience, blocking(move || read(&paths))).await {
                return files;
            }
            patience *= 2;
        }
    }
}

fn read<E>(paths: &[PathBuf]) -> Result<Vec<FileContent>, FileError<E>> {
    paths.iter().map(|path| FileContent::read(path)).collect()
}

fn fingerprint(files: &[FileContent]) -> u64 {
    let hashes = files.iter().flat_map(|file| xxh3_64(&file.bytes).to_be_bytes());
    xxh3_64(&hashes.collect::<Vec<u8>>())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn number(files: &[FileContent], _: Option<&u32>) -> Result<u32, FileError<std::num::ParseIntError>> {
        let text = String::from_utf8_lossy(&files[0].bytes).into_owned();
        text.parse().map_err(|error| files[0].invalid(error))
    }

    #[test]
    fn valid_content_replaces_the_old_and_invalid_content_does_not() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("number");
        let write = |text: &str| std::fs::write(&path, text).expect("written");
        write("1");
        let numbers = ReloadedFiles::open("number", vec![path.clone()], number).expect("a number");
        for (text, expected) in [("2", 2), ("two", 2), ("3", 3), ("", 3), ("2", 2)] {
            write(text);
            numbers.reload();
            numbers.reload();
            assert_eq!(*numbers.present(), expected, "after {text:?}");
            assert_eq!(
                numbers.error().is_some(),
                text != expected.to_string(),
                "after {text:?}"
            );
        }
        std::fs::remove_file(&path).expect("removed");
        numbers.reload();
        assert_eq!(*numbers.present(), 2);
    }

    #[test]
    fn an_error_on_the_first_read_includes_the_path() {
        let why =
            ReloadedFiles::open("number", vec!["/nowhere/number".into()], number).expect_err("no such file");
        assert!(
            why.to_string().starts_with("/nowhere/number: cannot be read: "),
            "{why}"
        );
    }
}
