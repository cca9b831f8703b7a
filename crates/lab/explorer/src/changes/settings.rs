//! Changes of a scenario's settings. To a reader, the planted bug is one of them.

use std::collections::BTreeMap;

use cartwheel_core::Quorum;
use cartwheel_sim::ScenarioFile;
use cartwheel_sim::scenario::Setting;

use super::Changed;
use crate::Error;

const FLAW: &str = "flaw";
const N: &str = "cluster.n";
const R: &str = "cluster.r";
const W: &str = "cluster.w";

/// Returns the settings that a reader can change.
pub fn list(scenario: &ScenarioFile) -> Vec<Setting> {
    let mut settings = vec![Setting {
        path: FLAW.into(),
        value: scenario.flaw.map(|flaw| flaw.to_string()).unwrap_or_default(),
        is_default: scenario.flaw.is_none(),
    }];
    settings.extend(scenario.settings());
    settings
}

/// The latest value that the reader has given to each setting.
#[derive(Default)]
pub struct NewSettings(BTreeMap<String, String>);

impl NewSettings {
    pub fn set(&mut self, path: &str, value: &str) {
        self.0.insert(path.into(), value.trim().into());
    }

    pub fn set_quorums(&mut self, original: &ScenarioFile, n: Option<u8>, r: Option<u8>, w: Option<u8>) {
        if let Some(n) = n {
            self.set(N, &n.to_string());
            for (path, stated) in [(R, original.cluster.r), (W, original.cluster.w)] {
                let count = match (self.0.get(path), stated.0) {
                    (Some(value), _) => value.parse().ok(),
                    (None, Quorum::Count(count)) => Some(count),
                    (None, _) => None,
                };
                if count > Some(n) {
                    self.set(path, &n.to_string());
                }
            }
        }

        for (path, count) in [(R, r), (W, w)] {
            if let Some(count) = count {
                self.set(path, &count.to_string());
            }
        }
    }

    /// Applies the settings, validates the result, and describes the settings that the reader has changed.
    pub fn apply(self, mut scenario: ScenarioFile) -> Result<Changed, Error> {
        let paths = Vec::from_iter(self.0.keys().cloned());
        let mut values = self.0;

        if let Some(name) = values.remove(FLAW) {
            scenario.flaw = match name.as_str() {
                "" => None,
                _ if scenario.has_leader() => return Err(Error::NoSuchBug(name)),
                _ => Some(name.parse().map_err(|_| Error::NoSuchBug(name.clone()))?),
            };
        }
        // Listed homes fit only one N and one number of nodes.
        let differs =
            |path: &str, count: u32| values.get(path).is_some_and(|value| value.parse() != Ok(count));
        if differs(N, scenario.cluster.n.into()) || differs("cluster.nodes", scenario.cluster.nodes) {
            scenario.cluster.homes.clear();
        }
        let scenario = scenario.with_settings(&values).map_err(Error::InvalidChange)?;

        let changed = list(&scenario)
            .into_iter()
            .filter(|setting| paths.contains(&setting.path));
        Ok(Changed {
            descriptions: changed.map(|setting| describe(&setting)).collect(),
            scenario,
        })
    }
}

fn describe(Setting { path, value, .. }: &Setting) -> String {
    match (path.as_str(), value.as_str()) {
        (FLAW, "") => "without the planted bug".into(),
        (FLAW, _) => format!("with the planted bug {value}"),
        (_, "") => format!("without {path}"),
        (N, _) => format!("N = {value}"),
        (R, _) => format!("R = {value}"),
        (W, _) => format!("W = {value}"),
        _ => format!("{path} = {value}"),
    }
}
