//! Shrunk failures saved as files. Each file belongs to one test, which reruns it before any other seed.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use serde::Deserialize;

use super::Settings;
use crate::story::one_line;

const TEST: &str = "# test: ";
const APPLICATION: &str = "# application: ";
pub const INEXACT: &str = "# not deterministic: ";
const NAME_CHARS_MAX: usize = 50;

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
        format!(
            "{TEST}{}\n{APPLICATION}{}\n",
            one_line(&self.test),
            one_line(&self.application)
        )
    }

    /// Returns the owner recorded in the file contents `text`, if it differs from `self`. A file without an
    /// owner, or one written by a script, matches any test.
    pub fn other_in(&self, text: &str) -> Option<String> {
        let test = field(text, TEST).unwrap_or_default();
        let application = field(text, APPLICATION).unwrap_or_default();

        let is_other_test = differs(&self.test, test) && self.as_named_in(text).is_none();
        if !is_other_test && !differs(&self.application, application) {
            return None;
        }
        Some(format!("{test} ({application})").trim_start().into())
    }

    /// Returns this owner under the test name that `text` records, if both name the same test. A name
    /// includes the file's path, which depends on the working directory: `tests/cart.py` may also be
    /// `cart.py`.
    fn as_named_in(&self, text: &str) -> Option<Self> {
        let test = field(text, TEST)?;
        let [own, other] = [&self.test, test].map(|name| Path::new(name.trim_start_matches("../")));
        (own.ends_with(other) || other.ends_with(own)).then(|| Self {
            test: test.into(),
            ..self.clone()
        })
    }

    /// Computes the FNV-1a hash, which is stable across releases.
    fn hash(&self) -> u32 {
        let bytes = [&self.test, &self.application, &self.options]
            .into_iter()
            .flat_map(|text| text.bytes().chain([0]));
        bytes.fold(0x811c_9dc5, |hash, byte| {
            (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193)
        })
    }
}

/// Returns why the failure in `file` did not replay exactly when it was saved.
pub fn why_inexact(file: &Path) -> Option<String> {
    field(&std::fs::read_to_string(file).ok()?, INEXACT).map(String::from)
}

fn field<'a>(text: &'a str, label: &str) -> Option<&'a str> {
    text.lines()
        .find_map(|line| line.strip_prefix(label))
        .map(str::trim_end)
}

/// Returns whether two names differ. An empty name matches any other.
fn differs(own: &str, recorded: &str) -> bool {
    !own.is_empty() && !recorded.is_empty() && recorded != one_line(own).trim_end()
}

fn prefix(settings: &Settings) -> String {
    let letters = settings
        .test
        .chars()
        .map(|letter| if letter.is_alphanumeric() { letter } else { '-' });
    let name: String = letters.take(NAME_CHARS_MAX).collect();
    format!("{}-", name.trim_matches('-'))
}

pub fn path(settings: &Settings, seed: u64) -> PathBuf {
    let prefix = prefix(settings);
    let hash = settings.owner.hash();
    let path = settings.failures.join(format!("{prefix}{hash:08x}-{seed}.toml"));
    std::path::absolute(&path).unwrap_or(path)
}

/// Returns the directories in and above the working directory and the test's own files, innermost first.
pub fn roots(settings: &Settings) -> Vec<PathBuf> {
    let sources = settings.sources.iter().flat_map(|source| source.canonicalize());
    let mut roots = Vec::new();
    for start in sources.chain(std::env::current_dir()) {
        roots.extend(start.ancestors().map(Path::to_owned));
    }
    roots
}

/// Returns this campaign's saved failures by seed. A relative `failures` directory is looked for in all [`roots`].
pub fn find(settings: &Settings) -> BTreeMap<u64, PathBuf> {
    let directories = BTreeSet::from_iter(roots(settings).iter().map(|root| root.join(&settings.failures)));
    let files = directories
        .iter()
        .flat_map(std::fs::read_dir)
        .flatten()
        .flatten()
        .map(|entry| entry.path());
    files
        .filter_map(|file| Some((own_seed(settings, &file)?, file)))
        .collect()
}

/// Returns the seed in the name of `file`, if it belongs to this campaign.
fn own_seed(settings: &Settings, file: &Path) -> Option<u64> {
    let name = file.file_name()?.to_str()?.strip_prefix(&prefix(settings))?;
    let (hash, seed) = name.strip_suffix(".toml")?.split_once('-')?;
    let hash = u32::from_str_radix(hash, 16).ok()?;

    // The test may have saved the file while it ran in another directory, and so had another path.
    if hash != settings.owner.hash() {
        let text = std::fs::read_to_string(file).ok()?;
        if hash != settings.owner.as_named_in(&text)?.hash() {
            return None;
        }
    }
    seed.parse().ok()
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
