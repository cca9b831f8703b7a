//! The arguments that select a scenario, and `--set`, which changes it without editing its file.

use std::path::{Path, PathBuf};

use anyhow::{Context, Error, Result, anyhow, bail};
use cartwheel_cli::files;
use cartwheel_cli::output::shell_path;
use cartwheel_sim::ScenarioFile;
use cartwheel_sim::scenario::Fork;
use serde::Deserialize;
use toml::de::DeTable;
use toml::{Table, Value};

use crate::scenario::{self, RequestFiles};
use crate::sweep::VariedSetting;

#[derive(clap::Args)]
#[group(id = "any_scenario", multiple = false)]
pub struct ScenarioPath {
    /// Scenario file (TOML), or the name of a built-in scenario (see `cartwheel sim list`).
    scenario: Option<PathBuf>,
    /// The same as the argument SCENARIO.
    #[arg(long = "scenario", value_name = "SCENARIO")]
    option: Option<PathBuf>,
}

impl ScenarioPath {
    pub fn path(&self) -> Option<&Path> {
        self.scenario.as_deref().or(self.option.as_deref())
    }

    pub fn required(&self) -> Result<&Path> {
        let tip = "for example shopping-cart; `cartwheel sim list` shows all built-in scenarios";
        self.path()
            .with_context(|| format!("a scenario is required; tip: {tip}"))
    }
}

#[derive(clap::Args, Clone, Default)]
pub struct Settings {
    /// Change a setting of the scenario, such as w=1 or network.loss=0.01 (can be repeated).
    ///
    /// The swarm takes those of a changed protocol: the keys of `[experiment]`, oracles_off, lost_writes_max and
    /// read_policy.
    #[arg(long, value_name = "KEY=VALUE", value_parser = single)]
    pub set: Vec<VariedSetting>,
}

fn single(text: &str) -> Result<VariedSetting, String> {
    if !text.contains('=') {
        return Err("expected KEY=VALUE, such as w=1 or network.loss=0.01".into());
    }
    let setting: VariedSetting = text.parse()?;
    match setting.values.len() {
        1 => Ok(setting),
        _ => Err(
            "expected one value; a list needs [brackets], and `cartwheel sweep --vary` tries several".into(),
        ),
    }
}

impl Settings {
    /// Returns the options for a printed command, each with a leading space.
    pub fn options(&self) -> String {
        self.set
            .iter()
            .map(|setting| format!(" --set {setting}"))
            .collect()
    }

    /// Returns the arguments that select the changed scenario in a printed command.
    pub fn with_path(&self, path: &Path) -> String {
        shell_path(path) + &self.options()
    }

    /// Returns the settings for the scenarios of the swarm.
    pub fn fork(&self) -> Result<Fork> {
        Fork::of_table("--set", &self.change(Table::new())?).map_err(|problem| {
            anyhow!("{problem}; the swarm draws the rest, and `cartwheel sim swarm --show` prints a scenario to edit")
        })
    }

    pub fn load(&self, path: &Path) -> Result<ScenarioFile> {
        if self.set.is_empty() {
            return scenario::load(path);
        }

        files::protect_input(path, "the scenario");
        let scenario = self.parse(path, &scenario::read(path)?)?;
        RequestFiles::in_folder(files::directory(path)).attach(scenario)
    }

    /// Parses the `text` of a file with these settings.
    pub fn parse(&self, path: &Path, text: &str) -> Result<ScenarioFile> {
        match self.parse_changed(path, text) {
            Ok(scenario) if scenario.app_visit.is_empty() => Ok(scenario),
            other => {
                // Prefer an error in the file itself, which has a line number. This also rejects a file with
                // the visits of an application, which only its own test can run.
                scenario::parse(path, text).map_err(Error::msg)?;
                other
            }
        }
    }

    fn parse_changed(&self, path: &Path, text: &str) -> Result<ScenarioFile> {
        #[derive(Deserialize)]
        struct Seed {
            seed: Option<u64>,
        }

        let settings = Vec::from_iter(
            self.set
                .iter()
                .map(|setting| format!("{} = {}", setting.path(), setting.values[0])),
        );
        let name = format!("{} with {}", path.display(), settings.join(", "));

        let table = self.apply(path, text)?;
        let seed = toml::from_str::<Seed>(text)?.seed;
        Ok(ScenarioFile {
            seed,
            ..ScenarioFile::of_table(&name, &table)?
        })
    }

    /// Returns the changed file without its seed, which can be too large for a `Table`.
    pub fn apply(&self, path: &Path, text: &str) -> Result<Table> {
        let mut document = DeTable::parse(text)?;
        document.get_mut().remove("seed");
        let mut table = Table::deserialize(toml::Deserializer::from(document))
            .map_err(|error| anyhow!("{}: {}", path.display(), error.message()))?;
        let stem = path.file_stem().unwrap_or_default().to_string_lossy();
        table.entry("name").or_insert(stem.as_ref().into());
        self.change(table)
    }

    fn change(&self, table: Table) -> Result<Table> {
        let mut file = Value::Table(table);
        for (index, setting) in self.set.iter().enumerate() {
            if let Some(earlier) = self.set[..index].iter().find(|earlier| setting.replaces(earlier)) {
                bail!("{setting} would replace {earlier}; leave one out");
            }
            setting.apply(0, &mut file)?;
        }

        let Value::Table(table) = file else {
            unreachable!("a setting cannot replace the whole file")
        };
        Ok(table)
    }
}
