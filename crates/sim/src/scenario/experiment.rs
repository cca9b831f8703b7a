//! The `[experiment]` table, whose settings only changed code reads, and the oracles that a scenario turns off.

use std::collections::{BTreeMap, BTreeSet};

use experiment::{Kind, Run, Value, declarations};

use super::file::ScenarioFile;
use super::invariant::Invariant;
use super::key_error::{KeyError, invalid};
use crate::util::words::join;

impl ScenarioFile {
    /// Lets the code on this thread read the settings, until the result is dropped.
    pub(crate) fn begin_experiment(&self) -> Run {
        let mut settings = BTreeMap::new();
        for (name, value) in &self.experiment {
            settings.extend(convert(value).map(|value| (name.clone(), value)));
        }
        Run::begin(settings)
    }

    /// Returns the names of the oracles that the scenario turns off.
    pub fn oracles_off(&self) -> &[String] {
        self.expect.oracles_off.as_deref().unwrap_or_default()
    }

    /// Returns the settings that this build's code reads, and that the scenario leaves at their defaults.
    pub fn unstated_settings(&self) -> Vec<&'static str> {
        let names = setting_names().into_iter();
        names
            .filter(|name| !self.experiment.contains_key(*name))
            .collect()
    }

    /// Returns the scenario for a build without the researcher's changes.
    #[must_use]
    pub fn without_experiment(mut self) -> Self {
        self.experiment.clear();
        self.expect.oracles_off = None;
        self
    }

    pub(super) fn check_experiment(&self) -> Result<(), KeyError> {
        for (name, value) in &self.experiment {
            check_setting(name, value)
                .map_err(|message| KeyError::new(format!("experiment.{name}"), message))?;
        }

        for counter in declarations().filter(|declared| matches!(declared.kind, Kind::Counter)) {
            let name = counter.name;
            if declarations().any(|other| other.name == name && matches!(other.kind, Kind::Distribution)) {
                return invalid(
                    "experiment",
                    format!("both `count!` and `sample!` use `{name}`; rename one"),
                );
            }
        }

        for name in self.oracles_off() {
            if Invariant::ALL
                .iter()
                .any(|invariant| invariant.to_string() == *name)
            {
                continue;
            }
            let problem = match &**name {
                "Converge" => {
                    "the final reads need it; with `anti_entropy` and `read_repair` off, replicas may differ"
                        .into()
                }
                "NoLostAck" => "it checks what clients were told; `lost_writes_max` allows losses".into(),
                _ if Invariant::oracles().contains(name) => {
                    "it checks what clients were told, and stays on".into()
                }
                _ => format!("allowed: {}", join(Invariant::ALL, ", ")),
            };
            return invalid("expect.oracles_off", format!("{name}; {problem}"));
        }
        Ok(())
    }
}

/// Returns the names of the settings that this build's code reads.
pub(super) fn setting_names() -> BTreeSet<&'static str> {
    let settings = declarations().filter(|declared| matches!(declared.kind, Kind::Setting(_)));
    settings.map(|declared| declared.name).collect()
}

fn check_setting(name: &str, value: &toml::Value) -> Result<(), String> {
    let names = setting_names();
    if names.is_empty() {
        return Err("no code in this build reads it; run the build that has your changes".into());
    }
    if !names.contains(name) {
        return Err(format!(
            "no code in this build reads it; allowed: {}",
            join(names, ", ")
        ));
    }

    let converted = convert(value).ok_or("allowed: a number, a text, true or false")?;
    for declared in declarations().filter(|declared| declared.name == name) {
        if let Kind::Setting(check) = declared.kind {
            check(&converted).map_err(|allowed| format!("{value}; allowed: {allowed}"))?;
        }
    }
    Ok(())
}

fn convert(value: &toml::Value) -> Option<Value> {
    Some(match value {
        toml::Value::Boolean(value) => Value::Bool(*value),
        toml::Value::Integer(value) => Value::Integer(*value),
        toml::Value::Float(value) => Value::Float(*value),
        toml::Value::String(text) => Value::Text(text.clone(), humantime::parse_duration(text).ok()),
        _ => return None,
    })
}
