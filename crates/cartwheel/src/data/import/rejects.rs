//! `--rejects`: the file in which invalid rows are set aside.

use std::fmt::Display;
use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};

use anyhow::{Result, anyhow, ensure};
use cartwheel_bulk::input::is_standard_stream;
use cartwheel_cli::files::{Readers, cannot_write, open_in_place, protect_input};
use cartwheel_cli::output::counted;

use super::batch::Origin;
use super::{Import, Stop};

/// Reasons can name keys, so there can be as many as rows.
const REASONS_MAX: usize = 20;

pub struct Rejects {
    /// `None` in a dry run.
    file: Option<File>,
    path: PathBuf,
    /// The table's header, until it is written. The file stays empty if no row is rejected.
    header: Option<Vec<u8>>,
    /// Each reason, with its first line and its number of rows.
    reasons: Vec<(String, u64, usize)>,
    rows: usize,
}

impl Rejects {
    pub fn create(path: &Path, input: &Path, header: Option<&[u8]>, is_dry_run: bool) -> Result<Self> {
        ensure!(!is_standard_stream(path), "--rejects needs a file");
        let input = if is_standard_stream(input) {
            Path::new("/dev/stdin")
        } else {
            input
        };
        protect_input(input, "the file to import");

        let file = (!is_dry_run)
            .then(|| open_in_place(path, Readers::Owner))
            .transpose();
        Ok(Self {
            file: file.map_err(|error| cannot_write(path, &error))?,
            path: path.to_owned(),
            header: header.map(|header| [header, b"\n"].concat()),
            reasons: Vec::new(),
            rows: 0,
        })
    }

    fn add(&mut self, origin: &Origin, why: String) -> Result<()> {
        if let Some(file) = &mut self.file {
            for text in self.header.take().iter().chain([&origin.text]) {
                file.write_all(text)
                    .map_err(|error| cannot_write(&self.path, &error))?;
            }
        }

        self.rows += 1;
        if let Some((_, _, rows)) = self.reasons.iter_mut().find(|(known, ..)| *known == why) {
            *rows += 1;
        } else if self.reasons.len() < REASONS_MAX {
            self.reasons.push((why, origin.line, 1));
        }
        Ok(())
    }

    pub fn warnings(&self, unit: &str) -> Vec<String> {
        let mut warnings = Vec::new();
        let mut others = self.rows;
        for (why, line, rows) in &self.reasons {
            others -= rows;
            warnings.push(match rows {
                1 => format!("{unit} {line}: set aside: {why}"),
                _ => format!("{unit} {line} and {} more: set aside: {why}", rows - 1),
            });
        }
        if others > 0 {
            warnings.push(format!(
                "{} set aside for other reasons",
                counted(others, "more row")
            ));
        }
        warnings
    }
}

impl Import<'_> {
    /// Sets a row aside. Without `--rejects`, this fails with the message that ends the import.
    pub(super) fn reject(&mut self, origin: &Origin, why: &impl Display) -> Result<()> {
        let Some(rejects) = &mut self.rejects else {
            let is_plain = matches!(self.file, super::File::Plain(_));
            let has_good_rows = self.summary.keys() > 0 || !self.batch.is_empty() || self.in_flight.is_some();
            let advice = if is_plain && has_good_rows {
                "; --rejects FILE sets such rows aside"
            } else {
                ""
            };
            return Err(self.file.input().error_at(origin.line, format!("{why}{advice}")));
        };

        rejects.add(origin, why.to_string())?;
        let replacing = self.summary.replacing.get_or_insert_default();
        replacing.rejected = rejects.rows;
        replacing.rejects_file = rejects.path.display().to_string();
        Ok(())
    }

    /// Fails if no row was valid, which means that the options are wrong.
    pub(super) fn check_not_all_rejected(&self) -> Result<(), Stop> {
        match self.rejects.as_ref().and_then(|rejects| rejects.reasons.first()) {
            Some((why, ..)) if self.summary.keys() == 0 => {
                Err(Stop::BadInput(anyhow!("no row is valid: {why}")))
            }
            _ => Ok(()),
        }
    }
}
