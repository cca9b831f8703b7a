//! Shrunk failures saved as files. Each file belongs to one test, which reruns it before any other seed.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use serde::Deserialize;

use super::Settings;
use crate::story::one_line;

const TEST: &str = "# test: ";
const APPLICATION: &str = "# application: ";

/// Identifies a campaign within a project.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct Owner {
    /// The full name of the test, including its file. Empty outside a test.
    pub test: String,
    pub application: String,
    /// Anything else that distinguishes two campaigns of the same test, such as the scenario.
    pub options: String,
}

impl Owner {
    pub fn comment(&self) -> String {
        format!("{TEST}{}\n{APPLICATION}{}\n", one_line(&self.test), one_line(&self.application))
    }

    /// Returns the owner recorded in the file contents `text`, if it differs from `self`. A file without an
    /// owner, or one written by a script, matches any test.
    pub fn other_in(&self, text: &str) -> Option<String> {
        let field =
            |name| text.lines().find_map(|line| line.strip_prefix(name)).unwrap_or_default().trim_end();
        let differs = |name, own: &str| {
            !own.is_empty() && !field(name).is_empty() && field(name) != one_line(own).trim_end()
        };
        (differs(TEST, &self.test) || differs(APPLICATION, &self.application))
            .then(|| format!("{} ({})", field(TEST), field(APPLICATION)))
    }

    /// Computes the FNV-1a hash, which is stable across releases.
    fn hash(&self) -> u32 {
        let bytes = [&self.test, &self.application, &self.options]
            .into_iter()
            .flat_map(|text| text.bytes().chain([0]));
        bytes.fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193))
    }
}

fn prefix(settings: &Settings) -> String {
    let letters = settings.test.chars().map(|letter| if letter.is_alphanumeric() { letter } else { '-' });
    format!("{}-{:08x}-", letters.take(50).collect::<String>().trim_matches('-'), settings.owner.hash())
}

pub fn path(settings: &Settings, seed: u64) -> PathBuf {
    let path = settings.failures.join(format!("{}{seed}.toml", prefix(settings)));
    std::path::absolute(&path).unwrap_or(path)
}

/// Returns the seeds of this campaign's saved failures, in ascending order.
pub fn seeds(settings: &Settings) -> Vec<u64> {
    let prefix = prefix(settings);
    let seed_of = |entry: std::fs::DirEntry| {
        entry.file_name().to_str()?.strip_prefix(&prefix)?.strip_suffix(".toml")?.parse().ok()
    };
    let mut seeds: Vec<u64> =
        std::fs::read_dir(&settings.failures).into_iter().flatten().flatten().filter_map(seed_of).collect();
    seeds.sort_unstable();
    seeds
}

/// Writes the file atomically, so that a crash cannot leave it partially written.
pub fn write(path: &Path, text: &str) -> io::Result<()> {
    let directory = path.parent().unwrap_or(Path::new("."));
    std::fs::create_dir_all(directory)?;
    let mut file = tempfile::Builder::new().make_in(directory, |path| File::create_new(path))?;
    file.write_all(text.as_bytes())?;
    file.as_file().sync_all()?;
    file.persist(path)?;
    Ok(())
}
