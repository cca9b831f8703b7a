//! Serializes scenarios the way people write them, omitting default values.

use toml::{Table, Value};

use crate::scenario::file::ScenarioFile;

/// The keys before the first section, in the order in which they are written.
const TOP_LEVEL_KEYS: [&str; 8] = [
    "name",
    "about",
    "seed",
    "duration",
    "settle",
    "standstill",
    "rest",
    "judge_every",
];

/// The sections in which default values are omitted.
const SECTIONS: [&str; 6] = ["cluster", "network", "disk", "clock", "workload", "expect"];

impl ScenarioFile {
    /// Returns the scenario as TOML. Parsing it yields the same scenario, except for `museum`.
    pub fn to_file(&self) -> String {
        self.text(&self.default_values(&[]))
    }

    /// Like [`Self::to_file`], but includes the settings that have their default value.
    pub fn to_file_with_defaults(&self) -> String {
        self.text(&Table::new())
    }

    /// Returns the scenario as TOML, without the settings that equal those in `defaults`.
    pub(super) fn text(&self, defaults: &Table) -> String {
        let mut settings = self.settings_table();
        // With a written `clients_max`, stating `clients` later would not limit them.
        if !defaults.is_empty()
            && self.has_clients_as_needed()
            && let Some(Value::Table(workload)) = settings.get_mut("workload")
            && let Some(Value::Table(kind)) = workload.get_mut(self.workload.kind.name())
        {
            kind.remove("clients");
            workload.remove("clients_max");
        }

        let mut text = String::new();

        for key in TOP_LEVEL_KEYS {
            if key == "seed"
                && let Some(seed) = self.seed
            {
                text += &format!("seed = {seed}\n");
            } else if let Some(value) = settings.get(key) {
                text += &format!("{key} = {value}\n");
            }
        }

        for section in SECTIONS {
            if let Some(Value::Table(values)) = settings.get(section) {
                write_section(&mut text, section, values, &subtable(defaults, section));
            }
        }
        for section in ["nemesis", "listing", "expiry", "experiment"] {
            if let Some(values) = settings.get(section) {
                write_table(&mut text, &format!("[{section}]"), values);
            }
        }

        for list in ["zone", "visit", "app_visit", "fault"] {
            let Some(Value::Array(entries)) = settings.get(list) else {
                continue;
            };
            for entry in entries {
                write_table(&mut text, &format!("[[{list}]]"), entry);
            }
        }
        text
    }

    /// Returns the settings except the seed.
    fn settings_table(&self) -> Table {
        // A `Table` cannot hold integers of 2^63 or more, so write the seed separately, and cap the limits,
        // which no run reaches anyway.
        let mut scenario = Self {
            seed: None,
            ..self.clone()
        };
        let cluster = &mut scenario.cluster;
        let expect = &mut scenario.expect;
        let limits = [&mut cluster.hint_bytes_max, &mut expect.diverged_keys_max].into_iter();
        let sizes = cluster
            .siblings_bytes_max
            .iter_mut()
            .chain(&mut cluster.data_type_bytes_max);
        for limit in limits.chain(sizes).chain(&mut expect.lost_writes_max) {
            *limit = (*limit).min(i64::MAX as u64);
        }

        let mut whole = table(&scenario);
        if self.has_real_defaults()
            && let Some(Value::Table(cluster)) = whole.get_mut("cluster")
        {
            // The serialized form omits this setting if it is 0. Here, an omitted setting would be read back
            // as a real node's default, which is not 0, so it must be written.
            cluster
                .entry("background_pause_factor")
                .or_insert(Value::Integer(0));
        }
        if !self.limits_diverged_keys()
            && let Some(Value::Table(expect)) = whole.get_mut("expect")
        {
            expect.remove("diverged_keys_max");
        }
        if self.settles_while_progressing() {
            whole.remove("settle");
        }
        whole
    }

    /// Returns the values that a file has if it states nothing. The cluster settings in
    /// `real_keys` get the defaults of a real node even if the scenario uses the simulator's defaults.
    pub(super) fn default_values(&self, real_keys: &[&str]) -> Table {
        let kind = self.workload.kind.name();
        let keys = self.workload.kind.keys_name();
        let minimum = format!("workload.{kind}.rate = 1");
        let Ok(mut minimum) = cartwheel_toml::parse::<Self>(&minimum) else {
            return Table::new();
        };
        // No valid scenario has this many nodes, so `nodes` is always written.
        minimum.cluster.nodes = u32::MAX;
        minimum
            .cluster
            .adopt_real(|key| self.has_real_defaults() || real_keys.contains(&key));

        // These defaults depend on other settings. A value that no scenario has gets the key written.
        if self.default_partitions() != minimum.cluster.partitions {
            minimum.cluster.partitions = 0;
        }
        if !self.cluster.converges() {
            minimum.expect.diverged_keys_max = u32::MAX.into();
        }

        // These describe the workload, so they are always written.
        let mut defaults = table(&minimum);
        let workload = defaults.get_mut("workload").and_then(|kinds| kinds.get_mut(kind));
        if let Some(Value::Table(workload)) = workload {
            for key in ["clients", keys, "rate", "mix", "of"] {
                workload.remove(key);
            }
        }
        defaults
    }
}

fn table(scenario: &ScenarioFile) -> Table {
    Table::try_from(scenario).unwrap_or_default()
}

fn subtable(table: &Table, key: &str) -> Table {
    table
        .get(key)
        .and_then(Value::as_table)
        .cloned()
        .unwrap_or_default()
}

/// Writes the values that differ from `defaults`, and then the subsections. Omits an empty section.
fn write_section(text: &mut String, name: &str, values: &Table, defaults: &Table) {
    let mut lines = String::new();
    let mut inner = String::new();
    for (key, value) in values {
        if defaults.get(key) == Some(value) {
            continue;
        }
        match value {
            Value::Table(values) if name == "workload" || name == "expect" => {
                let defaults = subtable(defaults, key);
                write_section(&mut inner, &format!("{name}.{key}"), values, &defaults);
            }
            _ => lines += &format!("{key} = {value}\n"),
        }
    }

    if !lines.is_empty() {
        *text += &format!("\n[{name}]\n{lines}");
    }
    *text += &inner;
}

fn write_table(text: &mut String, head: &str, values: &Value) {
    *text += &format!("\n{head}\n");
    for (key, value) in values.as_table().into_iter().flatten() {
        *text += &format!("{key} = {value}\n");
    }
}
