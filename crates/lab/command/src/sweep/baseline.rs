//! `--baseline`, which repeats a sweep's runs with another build of `cartwheel`.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use anyhow::{Context, Result, anyhow, bail};
use cartwheel_sim::{Report, ScenarioFile};
use parking_lot::Mutex;

use super::measure::Measure;
use crate::data_file::frame::Cell;

pub struct Baseline {
    binary: PathBuf,
    /// The measures of each scenario file and seed. All values of an experiment's setting share them.
    known: Mutex<BTreeMap<(String, u64), Vec<Cell>>>,
    /// The first error, which ends the sweep.
    error: OnceLock<String>,
}

impl Baseline {
    pub fn new(binary: &Path) -> Self {
        // A bare name would be looked up only in PATH.
        let is_here = binary.is_file();
        Self {
            binary: if is_here {
                Path::new(".").join(binary)
            } else {
                binary.to_owned()
            },
            known: Mutex::default(),
            error: OnceLock::new(),
        }
    }

    /// Returns the `measures` of a run, or `None` after an error.
    pub fn measure(&self, scenario: &ScenarioFile, seed: u64, measures: &[Measure]) -> Option<Vec<Cell>> {
        let known = || self.known.lock();
        let run = (scenario.to_file(), seed);
        if let Some(cells) = known().get(&run) {
            return Some(cells.clone());
        }

        match self.run(&run.0, seed) {
            Ok(report) => {
                let cells = Vec::from_iter(measures.iter().map(|measure| measure.cell(&report)));
                known().insert(run, cells.clone());
                Some(cells)
            }
            Err(error) => {
                _ = self
                    .error
                    .set(format!("--baseline {}: {error}", self.binary.display()));
                None
            }
        }
    }

    pub fn has_run(&self) -> bool {
        !self.known.lock().is_empty()
    }

    pub fn check(&self) -> Result<()> {
        self.error.get().map_or(Ok(()), |error| Err(anyhow!("{error}")))
    }

    fn run(&self, scenario: &str, seed: u64) -> Result<Report> {
        let mut file = tempfile::Builder::new().suffix(".toml").tempfile()?;
        file.write_all(scenario.as_bytes())?;

        let output = Command::new(&self.binary)
            .args(["sim", "run", "--json", "--seed", &seed.to_string()])
            .arg(file.path())
            .stdin(Stdio::null())
            .output()
            .map_err(|error| anyhow!("cannot run it: {error}"))?;

        // A run that misses its expectations exits with 1.
        if !matches!(output.status.code(), Some(0 | 1)) {
            let said = String::from_utf8_lossy(&output.stderr);
            bail!("seed {seed} has ended with {}: {}", output.status, said.trim());
        }
        serde_json::from_slice(&output.stdout)
            .context("it has printed no report of this release; name a `cartwheel` binary of 0.2.0 or later")
    }
}
