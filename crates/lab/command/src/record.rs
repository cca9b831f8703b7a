//! Export of run traces in formats for other tools.

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use anyhow::{Result, anyhow};
use cartwheel_cli::files::{NewFile, Readers, cannot_write, fill};
use cartwheel_cli::output::print_progress;
use cartwheel_sim::trace::{Format, Recording, SHIVIZ_PARSER, TraceWriter};
use clap::builder::{PossibleValuesParser, TypedValueParser};

#[derive(clap::Args, Clone, Debug, Default)]
pub struct TraceArgs {
    /// Write a trace of all events to this file; does not affect the run.
    #[arg(long, value_name = "FILE")]
    pub trace: Option<PathBuf>,
    /// Trace format. Inferred from the extension by default: .jsonl, .json (chrome), .shiviz or .log
    /// (shiviz).
    #[arg(long, value_name = "FORMAT", requires = "trace", value_parser = formats())]
    trace_format: Option<Format>,
}

#[derive(Clone, Copy, Debug)]
pub struct Trace<'a> {
    path: &'a Path,
    format: Format,
}

impl TraceArgs {
    pub fn requested(&self) -> Result<Option<Trace<'_>>> {
        let Some(path) = self.trace.as_deref() else {
            return Ok(None);
        };
        match self.trace_format.or_else(|| Format::of_file(path)) {
            Some(format) => Ok(Some(Trace { path, format })),
            None => Err(anyhow!(
                "--trace {}: unknown file extension; use .jsonl, .json, .shiviz or .log, or pass \
                 --trace-format",
                path.display()
            )),
        }
    }
}

impl<'a> Trace<'a> {
    pub fn write(self, recording: &Recording, readers: Readers) -> Result<()> {
        let mut file = self.begin(NewFile::create(self.path, readers))?;
        file.write(recording)?;
        file.finish()
    }

    /// Creates the file in place, so that it can be read during the run and after an interruption.
    pub fn create(self) -> Result<TraceFile<'a>> {
        self.begin(NewFile::in_place(self.path.into(), Readers::Anyone))
    }

    fn begin(self, file: io::Result<NewFile>) -> Result<TraceFile<'a>> {
        let file = file.map_err(|error| cannot_write(self.path, &error))?;
        Ok(TraceFile {
            trace: self,
            writer: TraceWriter::new(self.format),
            file,
        })
    }
}

/// A trace file to which the parts of a recording are written as they arrive.
pub struct TraceFile<'a> {
    trace: Trace<'a>,
    writer: TraceWriter,
    file: NewFile,
}

impl TraceFile<'_> {
    pub fn write(&mut self, part: &Recording) -> Result<()> {
        self.writer
            .write(part, &mut self.file.out)
            .map_err(|error| cannot_write(self.trace.path, &error))
    }

    pub fn finish(mut self) -> Result<()> {
        let Trace { path, format } = self.trace;
        self.writer
            .finish(&mut self.file.out)
            .and_then(|()| self.file.finish())
            .map_err(|error| cannot_write(path, &error))?;

        let hint = match format {
            Format::JsonLines => String::new(),
            Format::Chrome => "; open it at ui.perfetto.dev".to_owned(),
            Format::Shiviz => format!("; ShiViz parses it with {SHIVIZ_PARSER}"),
        };
        print_progress(&format!(
            "trace         {} steps in {}{hint}",
            self.writer.steps(),
            path.display()
        ));
        Ok(())
    }
}

pub fn write_file(path: &Path, write: impl FnOnce(&mut dyn Write) -> io::Result<()>) -> Result<()> {
    fill(path, Readers::Anyone, write)
}

fn formats() -> impl TypedValueParser<Value = Format> {
    let names = Format::ALL.iter().map(|format| format.name());
    PossibleValuesParser::new(names).try_map(|name| name.parse().map_err(|_| "no such format"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_name_determines_the_format_unless_one_is_given() {
        let requested_format = |path: &str, trace_format| {
            let args = TraceArgs {
                trace: Some(path.into()),
                trace_format,
            };
            args.requested().map(|trace| trace.map(|trace| trace.format))
        };
        for (path, format) in [
            ("a.jsonl", Format::JsonLines),
            ("a.json", Format::Chrome),
            ("a.shiviz", Format::Shiviz),
            ("a.log", Format::Shiviz),
        ] {
            assert_eq!(requested_format(path, None).unwrap(), Some(format));
        }
        assert_eq!(
            requested_format("a.txt", Some(Format::Chrome)).unwrap(),
            Some(Format::Chrome)
        );
        assert!(
            requested_format("a.txt", None).is_err_and(
                |error| error.to_string().contains("a.txt") && error.to_string().contains(".shiviz")
            )
        );
    }
}
