//! Small text files that are replaced atomically. They consist of `name = value` lines, followed by a
//! checksum of everything before it.
//!
//! The checksum guards against bit rot and manual edits. A changed digit in the boot count, for example, must
//! not go undetected.

use std::fmt::Write;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use crate::error::{OpenError, is_unreadable};
use crate::system::file_system::replace;

/// The data directory format that this release writes, and the newest that it can read. Format 1 uses fjall
/// as its engine, and format 2 has no deltas in its journal (see [`upgrade`](crate::lifecycle::upgrade)).
pub const FORMAT: u64 = 3;

const CHECKSUM: &str = "crc32c = ";

#[derive(Debug)]
pub struct StateFile {
    path: PathBuf,
    text: String,
}

impl StateFile {
    /// Returns `None` if there is no file at `path`.
    pub fn read(path: &Path) -> Result<Option<Self>, OpenError> {
        let bytes = match fs::read(path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) if is_unreadable(&error) => {
                return Err(OpenError::Damaged {
                    path: path.to_owned(),
                    reason: error.to_string(),
                });
            }
            Err(error) => return Err(OpenError::io("read", path)(error)),
        };
        let text = String::from_utf8_lossy(&bytes).into_owned();
        let file = Self {
            path: path.to_owned(),
            text,
        };

        // Check the format first, because a later format may not have this checksum.
        let found = file.number("format")?;
        if found > FORMAT && !file.has_damaged_format(found) {
            return Err(OpenError::NewerFormat {
                path: file.path,
                found,
                known: FORMAT,
            });
        }
        file.verify()?;
        Ok(Some(file))
    }

    pub fn write(path: &Path, comment: &str, fields: &[(&str, String)]) -> Result<(), OpenError> {
        let mut text = format!("# {comment}\nformat = {FORMAT}\n");
        for (name, value) in fields {
            // Writing to a string cannot fail.
            let _ = writeln!(text, "{name} = {value}");
        }

        let checksum = crc32c::crc32c(text.as_bytes());
        let _ = writeln!(text, "{CHECKSUM}{checksum:08x}");
        replace(path, text.as_bytes()).map_err(OpenError::io("write", path))
    }

    pub fn text(&self, name: &str) -> Result<&str, OpenError> {
        self.text
            .lines()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix(" = "))
            .ok_or_else(|| self.damaged(format!("the line \"{name} = ...\" is missing")))
    }

    pub fn number(&self, name: &str) -> Result<u64, OpenError> {
        let text = self.text(name)?;
        text.parse()
            .map_err(|_| self.damaged(format!("{name} = {text} is not a number")))
    }

    pub fn hex(&self, name: &str) -> Result<u64, OpenError> {
        let text = self.text(name)?;
        u64::from_str_radix(text, 16).map_err(|_| self.damaged(format!("{name} = {text} is not hexadecimal")))
    }

    pub fn damaged(&self, reason: String) -> OpenError {
        OpenError::Damaged {
            path: self.path.clone(),
            reason,
        }
    }

    /// Returns whether only the format number is corrupt, that is, whether the checksum matches one of the
    /// known formats.
    fn has_damaged_format(&self, found: u64) -> bool {
        (1..=FORMAT).any(|known| {
            let text = self
                .text
                .replacen(&format!("format = {found}"), &format!("format = {known}"), 1);
            let corrected = Self {
                path: self.path.clone(),
                text,
            };
            corrected.verify().is_ok()
        })
    }

    fn verify(&self) -> Result<(), OpenError> {
        let end = self
            .text
            .rfind(CHECKSUM)
            .ok_or_else(|| self.damaged("its checksum is missing".into()))?;
        let (body, line) = self.text.split_at(end);

        let found = line.strip_prefix(CHECKSUM).map(str::trim_end);
        let is_intact = found == Some(&format!("{:08x}", crc32c::crc32c(body.as_bytes())));
        if is_intact {
            Ok(())
        } else {
            Err(self.damaged("it fails its checksum".into()))
        }
    }
}
