//! The file formats that a recording can be exported to.

use std::fmt;
use std::io::{self, Write};
use std::path::Path;
use std::str::FromStr;

use super::{Recording, chrome, jsonl, shiviz};

/// A file format that other tools read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// JSON Lines, with one object per event.
    JsonLines,
    /// Chrome's trace event format, which Perfetto reads.
    Chrome,
    /// The ShiViz log format, in which each event has a vector clock.
    Shiviz,
}

impl Format {
    /// All formats.
    pub const ALL: [Self; 3] = [Self::JsonLines, Self::Chrome, Self::Shiviz];

    /// Returns the name of the format on the command line.
    pub const fn name(self) -> &'static str {
        match self {
            Self::JsonLines => "jsonl",
            Self::Chrome => "chrome",
            Self::Shiviz => "shiviz",
        }
    }

    /// Returns the format that a file's extension implies.
    pub fn of_file(path: &Path) -> Option<Self> {
        match path.extension()?.to_str()? {
            "jsonl" | "ndjson" => Some(Self::JsonLines),
            "json" => Some(Self::Chrome),
            "shiviz" | "log" => Some(Self::Shiviz),
            _ => None,
        }
    }
}

impl Recording {
    /// Writes the whole recording to `out` in the given format.
    pub fn write(&self, format: Format, out: &mut dyn Write) -> io::Result<()> {
        let mut writer = TraceWriter::new(format);
        writer.write(self, out)?;
        writer.finish(out)
    }
}

/// Writes the consecutive parts of a recording to one file.
#[derive(Debug)]
pub struct TraceWriter {
    format: Format,
    steps: usize,
    has_begun: bool,
    clocks: shiviz::Clocks,
}

impl TraceWriter {
    /// Creates a writer for `format`.
    pub fn new(format: Format) -> Self {
        Self {
            format,
            steps: 0,
            has_begun: false,
            clocks: shiviz::Clocks::default(),
        }
    }

    /// Writes the next part of the recording.
    pub fn write(&mut self, part: &Recording, out: &mut dyn Write) -> io::Result<()> {
        let is_first = !self.has_begun;
        let steps_before = self.steps;
        self.has_begun = true;
        self.steps += part.steps();

        match self.format {
            Format::JsonLines => jsonl::write(part, steps_before, out),
            Format::Chrome => {
                if is_first {
                    chrome::begin(part, out)?;
                }
                chrome::write(part, out)
            }
            Format::Shiviz => shiviz::write(part, &mut self.clocks, out),
        }
    }

    /// Returns the number of steps in all parts so far.
    pub fn steps(&self) -> usize {
        self.steps
    }

    /// Completes the file. Call this after the last part.
    pub fn finish(&self, out: &mut dyn Write) -> io::Result<()> {
        if self.format == Format::Chrome {
            chrome::finish(out)
        } else {
            Ok(())
        }
    }
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The error for a string that is not the name of a [`Format`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnknownFormat;

impl FromStr for Format {
    type Err = UnknownFormat;

    fn from_str(name: &str) -> Result<Self, UnknownFormat> {
        Self::ALL
            .into_iter()
            .find(|format| format.name() == name)
            .ok_or(UnknownFormat)
    }
}
