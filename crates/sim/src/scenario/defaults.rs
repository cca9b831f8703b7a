//! `cluster.defaults`, which gives a scenario the settings of a real node.

use cartwheel_core::Config;
use cartwheel_core::id::NodeId;
use cartwheel_core::ring::Ring;
use serde::{Deserialize, Serialize};

use super::ClusterSpec;
use super::node_config::span;
use crate::scenario::file::ScenarioFile;

/// The source of the settings that a scenario does not state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Defaults {
    /// Short timeouts and intervals, so that much happens in a short run.
    Simulator,
    /// The settings and peer links of `cartwheel serve`.
    Real,
}

fn real_node() -> Config {
    let ring = Ring::new(&[NodeId(1)], 64, 1).expect("one node makes a ring");
    Config::new(NodeId(1), ring)
}

impl ClusterSpec {
    /// Replaces the settings whose keys are selected with those of a real node.
    pub(crate) fn adopt_real(&mut self, is_selected: impl Fn(&str) -> bool) {
        self.adopt(&real_node(), &is_selected);
        if is_selected("reap_after") {
            self.reap_after = self.reap_after.max(self.request_timeout);
        }
    }
}

impl ScenarioFile {
    /// Returns whether the settings that the file does not state are those of a real node.
    pub fn has_real_defaults(&self) -> bool {
        self.cluster.defaults == Some(Defaults::Real)
    }

    /// Gives the selected keys a real node's values, unless `text` states them. Also retains tombstones as a
    /// real node does.
    pub(super) fn adopt_real(&mut self, text: &str, is_selected: impl Fn(&str) -> bool) {
        let mut document = cartwheel_toml::document(text).expect("the file has been parsed");
        if !document.is_empty() {
            super::shorthand::expand(&mut document).expect("the file has been expanded before");
        }
        let cluster = document
            .get("cluster")
            .and_then(|cluster| cluster.get_ref().as_table());
        let stated = cluster.cloned().unwrap_or_default();

        self.cluster
            .adopt_real(|key| is_selected(key) && !stated.contains_key(key));

        let retention = real_node().tombstone_retention;
        self.cluster
            .tombstone_retention
            .get_or_insert(span(retention.unwrap_or_default()));
    }

    /// Applies `cluster.defaults` to the scenario that was parsed from `text`.
    pub(crate) fn with_defaults(mut self, text: &str) -> Self {
        if self.has_real_defaults() {
            self.adopt_real(text, |_| true);
            self.cluster
                .founding_wait
                .get_or_insert(span(real_node().founding_wait));
            self.network.connections.get_or_insert(true);
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn parse(cluster: &str) -> ScenarioFile {
        let head = "name = 'a'\nabout = ''\nduration = '1s'\nsettle = '1m'";
        let workload = "workload.cart = { clients = 1, carts = 1, rate = 1 }";
        format!("{head}\n{workload}\n[cluster]\nnodes = 3\n{cluster}")
            .parse()
            .unwrap()
    }

    #[test]
    fn real_defaults_give_every_setting_of_a_real_node() {
        let scenario = parse("defaults = 'real'");
        let mut real = real_node();
        let simulated = scenario.node_config(real.ring.clone());
        real.founders.clone_from(&simulated.founders);
        real.shares.clone_from(&simulated.shares);
        real.leave_wait = Duration::ZERO;
        assert_eq!(format!("{simulated:?}"), format!("{real:?}"));
        assert!(scenario.has_connections());
    }

    #[test]
    fn a_stated_setting_stays_even_if_it_is_the_default_of_the_simulator() {
        let scenario = parse("defaults = 'real'\nrequest_timeout = '1s'\nbackground_pause_factor = 0");
        assert_eq!(
            scenario.cluster.request_timeout,
            parse("").cluster.request_timeout
        );
        for text in [scenario.to_file(), scenario.to_file_with_defaults()] {
            assert_eq!(text.parse::<ScenarioFile>().unwrap(), scenario, "{text}");
        }
    }
}
