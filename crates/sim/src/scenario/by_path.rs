//! A scenario's settings by their paths, such as `clock.offset_max`, for a reader who changes them one by one.

use std::collections::BTreeMap;

use serde::Serialize;
use toml::{Table, Value};

use super::file::ScenarioFile;
use super::key_error::KeyError;
use super::parse::ScenarioError;
use super::workload::SHARED_KEYS;
use super::{experiment, suggestions};

/// The file name in errors.
const FILE: &str = "the changed scenario";

/// These make a run of another kind, which has no recording or needs a file.
const FIXED: [&str; 2] = ["cluster.replication", "workload.file"];

/// One setting of a scenario.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Setting {
    /// The section and the key, such as `clock.offset_max`.
    pub path: String,
    /// The value as in a file, but without quotes around a word. Empty if the setting is optional and absent.
    pub value: String,
    /// Whether a file can leave the setting out.
    pub is_default: bool,
}

impl ScenarioFile {
    /// Returns the settings that determine a run, apart from its seed and its lists of faults, visits and zones.
    pub fn settings(&self) -> Vec<Setting> {
        let stated = self.written(Self::to_file);
        let all = self.written(Self::to_file_with_defaults);

        let mut paths = Vec::from(["duration", "settle", "standstill", "rest"].map(String::from));
        let kind = format!("workload.{}", self.workload.kind.name());
        for section in ["cluster", "network", "disk", "clock", &kind, "listing", "expiry"] {
            let keys = suggestions::keys_of(section);
            paths.extend(keys.iter().map(|key| format!("{section}.{key}")));
        }
        paths.extend(SHARED_KEYS.iter().map(|key| format!("workload.{key}")));
        let of_fork = experiment::setting_names();
        paths.extend(of_fork.iter().map(|key| format!("experiment.{key}")));
        paths.retain(|path| !FIXED.contains(&path.as_str()));

        let setting = |path: String| Setting {
            value: value_at(&all, &path).map(in_words).unwrap_or_default(),
            is_default: value_at(&stated, &path).is_none(),
            path,
        };
        paths.into_iter().map(setting).collect()
    }

    /// Returns the scenario with other values for some of its [settings](Self::settings), by path. An empty
    /// value restores the default.
    pub fn with_settings(&self, values: &BTreeMap<String, String>) -> Result<Self, ScenarioError> {
        let refuse =
            |path: &str, message: String| ScenarioError::at_key(FILE, "", KeyError::new(path, message));
        let known = self.settings();
        let mut file = self.written(Self::to_file);

        for (path, value) in values {
            if !known.iter().any(|setting| setting.path == *path) {
                return Err(refuse(path, "there is no such setting to change".into()));
            }
            set(&mut file, path, value.trim());
        }
        // These sections turn something on by being there.
        file.retain(|key, value| {
            !["listing", "expiry"].contains(&key) || !value.as_table().is_some_and(Table::is_empty)
        });

        let mut changed = Self {
            seed: self.seed,
            flaw: self.flaw,
            custom_read_policy: self.custom_read_policy,
            ..Self::of_table(FILE, &file)?
        };
        if let Some(requests) = &self.workload.request_file {
            changed
                .set_requests(requests.clone())
                .map_err(|message| refuse("workload.file", message))?;
        }
        Ok(changed)
    }

    /// Returns the file that `write` makes of the scenario, without the seed, which a `Table` may not hold.
    fn written(&self, write: fn(&Self) -> String) -> Table {
        let unseeded = Self {
            seed: None,
            ..self.clone()
        };
        write(&unseeded)
            .parse()
            .expect("a written scenario is valid TOML")
    }
}

fn value_at<'a>(file: &'a Table, path: &str) -> Option<&'a Value> {
    match path.split_once('.') {
        Some((section, rest)) => value_at(file.get(section)?.as_table()?, rest),
        None => file.get(path),
    }
}

fn in_words(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn set(table: &mut Table, path: &str, text: &str) {
    if let Some((section, rest)) = path.split_once('.') {
        if let Value::Table(section) = table.entry(section).or_insert(Table::new().into()) {
            set(section, rest, text);
        }
        return;
    }

    if text.is_empty() {
        table.remove(path);
        return;
    }
    // A workload has only one of these.
    match path {
        "think" => table.remove("rate"),
        "rate" => table.remove("think"),
        _ => None,
    };
    table.insert(path.into(), text.parse().unwrap_or_else(|_| text.into()));
}
