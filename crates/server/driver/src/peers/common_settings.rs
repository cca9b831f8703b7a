//! The settings that must agree between members, because they decide who has access, what a request returns
//! or what is kept. The handshake checks those without which nodes cannot work together at all.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// One node's values of these settings, by name.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct CommonSettings(pub BTreeMap<String, Value>);

impl CommonSettings {
    /// Describes each difference from the settings of `peer`. Skips settings that only one side reports.
    pub fn differences(&self, peer: &str, other: &Self) -> Vec<String> {
        let mut differences = Vec::new();
        for (name, ours) in &self.0 {
            if let Some(theirs) = other.0.get(name)
                && theirs != ours
            {
                differences.push(format!("{name} is {ours} here, but {theirs} on {peer}"));
            }
        }
        differences
    }
}
