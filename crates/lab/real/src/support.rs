//! Scenario features that real nodes do not support. These are either rejected, or reported as having no
//! effect.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};

use cartwheel_node::{ConfigFile, Settings};
use cartwheel_sim::ScenarioFile;
use cartwheel_sim::scenario::{KindSpec, ReadPolicySpec, Routing};

use crate::node::Machine;
use crate::{PlayError, places, settings};

pub const NODES_MAX: u32 = 32;
pub const UNCHECKED: &str = "only the simulator checks it";

/// The keys that had no effect, each with the reason.
pub type Ignored = BTreeMap<String, &'static str>;

struct Section {
    name: &'static str,
    /// The supported keys, separated by spaces.
    keys: &'static str,
    /// The reason why all other keys are ignored.
    why: &'static str,
}

/// The partly supported sections. A new key is reported as ignored until it is listed here.
const PARTLY_SUPPORTED: [Section; 5] = [
    Section {
        name: "cluster",
        keys: "defaults nodes spares partitions n old_ring zones weights homes r w read_policy hedge_after replication",
        why: "only the simulator has this setting",
    },
    Section {
        name: "network",
        keys: "loss between_zones",
        why: "the nodes use the machine's network",
    },
    Section {
        name: "disk",
        keys: "",
        why: "the nodes use the machine's disk",
    },
    Section {
        name: "clock",
        keys: "offset_max",
        why: "the nodes use the machine's clock",
    },
    Section {
        name: "expect",
        keys: "availability_min happened nonlinearizable_keys_max",
        why: UNCHECKED,
    },
];

/// Returns an error if the scenario cannot run on real nodes.
pub fn check(scenario: &ScenarioFile) -> Result<(), PlayError> {
    let nodes = scenario.cluster.nodes + scenario.cluster.spares;
    if nodes > NODES_MAX {
        let what = format!("{nodes} with spares; allowed on real nodes: at most {NODES_MAX}");
        return unplayable("cluster.nodes", &what);
    }
    check_features(scenario)?;

    if let Err(why) = Settings::new(settings::of(scenario, any_addresses).swap_remove(0)) {
        return unplayable("cluster", &format!("real nodes reject these settings: {why}"));
    }
    places::check(scenario)
}

fn check_features(scenario: &ScenarioFile) -> Result<(), PlayError> {
    if scenario.has_leader() {
        return unplayable(
            "cluster.replication",
            "only the simulator supports leader-based replication",
        );
    }
    if scenario.expiry.is_some() {
        return unplayable("expiry", "real runs do not support expiry; leave it out");
    }
    if scenario.listing.is_some() {
        return unplayable("listing", "real runs do not support listings; leave it out");
    }
    if matches!(scenario.workload.kind, KindSpec::DataTypes { .. }) {
        return unplayable(
            "workload.data_types",
            "real runs do not support data types; choose another workload",
        );
    }
    if scenario.cluster.last_write_wins {
        return unplayable(
            "cluster.last_write_wins",
            "true; only the simulator can set it for all buckets; leave it out",
        );
    }
    if scenario.cluster.allow_mult == Some(false) {
        return unplayable(
            "cluster.allow_mult",
            "false; only the simulator can set it for all buckets; leave it out",
        );
    }
    if scenario.custom_read_policy.is_some() {
        return unplayable("custom_read_policy", "only the simulator can run a custom policy");
    }
    if matches!(scenario.cluster.read_policy, ReadPolicySpec::Own(_)) {
        return unplayable(
            "cluster.read_policy",
            "only the simulator can run a custom policy",
        );
    }
    Ok(())
}

fn unplayable(key: &'static str, what: &str) -> Result<(), PlayError> {
    Err(PlayError::Unplayable {
        key,
        what: what.to_owned(),
    })
}

/// Returns placeholder addresses for a configuration that is only validated.
pub fn any_addresses(node: u32) -> (SocketAddr, SocketAddr) {
    [1, 2]
        .map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port + 2 * node as u16)))
        .into()
}

fn unsupported_section_keys(scenario: &ScenarioFile) -> Ignored {
    let file: toml::Table = scenario.to_file().parse().expect("a scenario is written as TOML");
    let mut ignored = Ignored::new();
    for Section { name, keys, why } in PARTLY_SUPPORTED {
        let Some(toml::Value::Table(table)) = file.get(name) else {
            continue;
        };
        for key in table.keys() {
            let is_of_node = name == "cluster" && ConfigFile::CORE_SETTINGS.contains(&key.as_str());
            if !is_of_node && !keys.split(' ').any(|supported| supported == key) {
                ignored.insert(format!("{name}.{key}"), why);
            }
        }
    }
    ignored
}

/// Returns the keys that differ from their defaults, but have no effect.
pub fn ignored_keys(scenario: &ScenarioFile) -> Ignored {
    let mut ignored = unsupported_section_keys(scenario);

    let mut ignore = |key: &str, why| ignored.insert(key.to_owned(), why);
    if !scenario.rest.is_zero() {
        ignore("rest", UNCHECKED);
    }
    if !scenario.app_visit.is_empty() {
        ignore("app_visit", "only the simulator runs applications");
    }
    if !scenario.clock.offset_max.is_zero() && !Machine::can_set_clocks() {
        ignore("clock.offset_max", "libfaketime is not installed");
    }

    let workload = &scenario.workload;
    if workload.routing == Some(Routing::Ring) && settings::can_members_change(scenario) {
        ignore("workload.routing", "the clients know only the first ring");
    }
    if workload.conditional_every.is_some_and(|every| every > 0) {
        ignore(
            "workload.conditional_every",
            "the clients do not send conditional requests",
        );
    }
    if workload.ledger_every.is_some_and(|every| !every.is_zero()) {
        ignore("workload.ledger_every", "only the simulator has the ledger");
    }
    if workload.bucket_type.is_some() {
        ignore("workload.bucket_type", "runs on real nodes do not create types");
    }
    if workload.settings_every.is_some_and(|every| !every.is_zero()) {
        ignore(
            "workload.settings_every",
            "runs on real nodes do not set properties",
        );
    }
    ignored
}

#[cfg(test)]
pub mod tests {
    use super::*;

    pub fn scenario(sections: &str) -> ScenarioFile {
        let head = "name = 't'\nabout = 't'\nduration = '1s'\nsettle = '1s'\n";
        let text = format!("{head}{sections}\n[workload.cart]\nclients = 1\ncarts = 1\nrate = 1");
        ScenarioFile::parse("t.toml", &text).expect("a scenario")
    }

    #[test]
    fn an_error_names_its_key() {
        let path = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../../sim-scenarios/datatypes/set.toml"
        );
        for (scenario, start) in [
            (
                ScenarioFile::load(path.as_ref()).expect("a scenario"),
                "workload.data_types: ",
            ),
            (
                scenario("cluster = { nodes = 3, replication = 'leader' }"),
                "cluster.replication: ",
            ),
            (
                scenario("cluster = { nodes = 3, past_entries_max = 5000 }"),
                "cluster: real nodes reject these settings: past_entries_max",
            ),
        ] {
            let why = check(&scenario).expect_err("refused").to_string();
            assert!(why.starts_with(start), "{why}");
        }
    }

    #[test]
    fn keys_without_an_effect_are_reported() {
        let ignored = |sections| Vec::from_iter(ignored_keys(&scenario(sections)).into_keys());
        assert_eq!(
            ignored("cluster = { nodes = 3, w = 3, hints = true }\nnetwork.loss = 0.1"),
            [""; 0]
        );
        assert_eq!(
            ignored(
                "rest = '1s'\ncluster = { nodes = 3, hints = false, reuses_names = true }\n\
                 disk.update_bytes = 9"
            ),
            [
                "cluster.hints",
                "cluster.reuses_names",
                "disk.update_bytes",
                "rest"
            ]
        );
    }
}
