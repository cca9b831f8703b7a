//! The settings of a changed protocol, for scenarios that a program generates, as the swarm and the drills do.

use std::fmt;

use toml::{Table, Value};

use super::ReadPolicySpec;
use super::experiment::setting_names;
use super::file::ScenarioFile;
use crate::util::words::join;

/// The keys that a fork can set outside `[experiment]`, each with its section. Any other could contradict what
/// the generator has chosen.
const KEYS: [(&str, &str); 3] = [
    ("cluster", "read_policy"),
    ("expect", "oracles_off"),
    ("expect", "lost_writes_max"),
];

/// The settings that select a changed protocol, and the checks that do not apply to it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Fork {
    experiment: Table,
    read_policy: Option<ReadPolicySpec>,
    oracles_off: Option<Vec<String>>,
    lost_writes_max: Option<u64>,
    /// Each setting as `PATH = VALUE`.
    stated: Vec<String>,
}

impl Fork {
    /// Validates `settings`, in which a key needs no section. `source` says where they come from, for errors.
    pub fn of_table(source: &str, settings: &Table) -> Result<Self, String> {
        let mut stated = Vec::new();
        for (key, value) in settings {
            match value {
                Value::Table(section) => {
                    for (inner, value) in section {
                        stated.push(assignment(source, Some(key), inner, value)?);
                    }
                }
                _ => stated.push(assignment(source, None, key, value)?),
            }
        }

        let text = format!("name = 'fork'\nduration = '1s'\n{}", stated.join("\n"));
        let scenario =
            ScenarioFile::parse(source, &text).map_err(|error| error.without_line().to_string())?;
        let has_policy = settings.contains_key("read_policy")
            || settings
                .get("cluster")
                .is_some_and(|cluster| cluster.get("read_policy").is_some());
        Ok(Self {
            experiment: scenario.experiment,
            read_policy: has_policy.then_some(scenario.cluster.read_policy),
            oracles_off: scenario.expect.oracles_off,
            lost_writes_max: scenario.expect.lost_writes_max,
            stated,
        })
    }

    /// Like [`Self::of_table`], for comma-separated settings in TOML, such as `fanout = 3, wait = "5ms"`.
    pub fn parse(source: &str, text: &str) -> Result<Self, String> {
        match format!("{{ {text} }}").parse() {
            Ok(Value::Table(settings)) => Self::of_table(source, &settings),
            _ => Err(format!(
                "{source}: expected settings in TOML, such as `fanout = 3, oracles_off = [\"Regular\"]`"
            )),
        }
    }

    /// Returns whether the fork has no setting.
    pub fn is_empty(&self) -> bool {
        self.stated.is_empty()
    }

    /// Returns `scenario` with these settings.
    pub fn apply(&self, mut scenario: ScenarioFile) -> ScenarioFile {
        scenario.experiment.extend(self.experiment.clone());
        if let Some(policy) = self.read_policy {
            scenario.cluster.read_policy = policy;
        }

        let expect = &mut scenario.expect;
        if self.oracles_off.is_some() {
            expect.oracles_off.clone_from(&self.oracles_off);
        }
        // A scenario that allows more losses does so because of its own faults.
        let allows_any_loss = expect.lost_writes_min > 0 && expect.lost_writes_max.is_none();
        if !allows_any_loss {
            expect.lost_writes_max = expect.lost_writes_max.max(self.lost_writes_max);
        }
        scenario
    }
}

/// Writes the form that [`Fork::parse`] reads.
impl fmt::Display for Fork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.stated.join(", "))
    }
}

fn assignment(source: &str, section: Option<&str>, key: &str, value: &Value) -> Result<String, String> {
    let own = setting_names().into_iter().map(|name| ("experiment", name));
    let allowed = Vec::from_iter(own.chain(KEYS));
    let is_meant = |(its_section, name): &&(&str, &str)| {
        *name == key && section.is_none_or(|section| section == *its_section)
    };

    match allowed.iter().find(is_meant) {
        Some((section, name)) => Ok(format!("{section}.{name} = {value}")),
        None => Err(format!(
            "{source}: `{key}` is not a setting of a fork in this build; allowed: {}",
            join(
                allowed.iter().map(|(section, name)| format!("{section}.{name}")),
                ", "
            )
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fork_changes_only_what_it_states_and_can_be_read_again() {
        let text = "duration = '1s'\ncluster.read_policy = 'hedged'\nexpect.lost_writes_max = 9";
        let scenario: ScenarioFile = text.parse().unwrap();
        assert_eq!(Fork::parse("test", "").unwrap().apply(scenario.clone()), scenario);

        let fork = Fork::parse("test", "oracles_off=['Regular'], expect.lost_writes_max=2").unwrap();
        let mut expected = scenario.clone();
        expected.expect.oracles_off = Some(vec!["Regular".into()]);
        assert_eq!(fork.apply(scenario.clone()), expected);
        let copy = Fork::parse("test", &fork.to_string()).unwrap();
        assert_eq!(copy.apply(scenario.clone()), expected);

        let fork = Fork::parse("test", "read_policy='all_at_once'").unwrap();
        assert_eq!(
            fork.apply(scenario).cluster.read_policy,
            ReadPolicySpec::AllAtOnce
        );
    }

    #[test]
    fn other_settings_and_wrong_values_are_refused() {
        for text in [
            "w=1",
            "experiment.typo=1",
            "oracles_off=['Kept']",
            "cluster.oracles_off=[]",
            "x",
        ] {
            assert!(Fork::parse("test", text).is_err(), "{text}");
        }
    }
}
