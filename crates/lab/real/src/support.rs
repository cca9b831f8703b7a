//! Scenario features that real nodes do not support. These are either rejected, or reported as having no
//! effect.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};

use cartwheel_node::Settings;
use cartwheel_sim::internal::Scenario;
use cartwheel_sim::scenario::{KindSpec, ReadPolicySpec, Routing};

use crate::node::Machine;
use crate::{PlayError, places, settings};

pub const NODES_MAX: u32 = 32;
pub const UNCHECKED: &str = "only the simulator checks it";

/// The keys that had no effect, each with the reason.
pub type Ignored = BTreeMap<String, &'static str>;

/// Partly supported sections: the section, its supported keys, and the reason why all others are ignored. A
/// new key is reported as ignored until it is listed here.
const PLAYED: [(&str, &str, &str); 5] = [
    (
        "cluster",
        "defaults nodes spares partitions n old_ring zones weights homes r w read_policy hedge_after \
         request_timeout replica_timeout fallbacks_fill_reads founding_wait storage_wait_max \
         suspect_after hint_interval hint_bytes_max siblings_bytes_max past_entries_max \
         anti_entropy_interval swim_interval gossip_interval reap_after tombstone_retention replication \
         background_latency_target background_window background_rate_min background_rate_max \
         background_pause_factor",
        "only the simulator has this setting",
    ),
    (
        "network",
        "loss between_zones",
        "the nodes use the machine's network",
    ),
    ("disk", "", "the nodes use the machine's disk"),
    ("clock", "offset_max", "the nodes use the machine's clock"),
    (
        "expect",
        "availability_min happened nonlinearizable_keys_max",
        UNCHECKED,
    ),
];

/// Returns an error if the scenario cannot run on real nodes.
pub fn check(scenario: &Scenario) -> Result<(), PlayError> {
    let unplayable = |key, what: String| Err(PlayError::Unplayable { key, what });
    let nodes = scenario.cluster.nodes + scenario.cluster.spares;
    if nodes > NODES_MAX {
        let what = format!("{nodes} with spares; allowed on real nodes: at most {NODES_MAX}");
        return unplayable("cluster.nodes", what);
    }
    let has_data_types = matches!(scenario.workload.kind, KindSpec::DataTypes { .. });
    let refusals = [
        (
            scenario.has_leader(),
            "cluster.replication",
            "only the simulator supports leader-based replication",
        ),
        (
            scenario.expiry.is_some(),
            "expiry",
            "real runs do not support expiry; leave it out",
        ),
        (
            scenario.listing.is_some(),
            "listing",
            "real runs do not support listings; leave it out",
        ),
        (
            has_data_types,
            "workload.data_types",
            "real runs do not support data types; choose another workload",
        ),
        (
            scenario.cluster.last_write_wins,
            "cluster.last_write_wins",
            "true; only the simulator can set it for all buckets; leave it out",
        ),
        (
            scenario.custom_read_policy.is_some(),
            "custom_read_policy",
            "only the simulator can run a custom policy",
        ),
        (
            matches!(scenario.cluster.read_policy, ReadPolicySpec::Own(_)),
            "cluster.read_policy",
            "only the simulator can run a custom policy",
        ),
    ];
    if let Some((_, key, what)) = refusals.into_iter().find(|(applies, ..)| *applies) {
        return unplayable(key, what.to_owned());
    }
    if let Err(why) = Settings::new(settings::of(scenario, any_addresses).swap_remove(0)) {
        return unplayable("cluster", format!("real nodes reject these settings: {why}"));
    }
    places::check(scenario)
}

/// Returns placeholder addresses for a configuration that is only validated.
pub fn any_addresses(node: u32) -> (SocketAddr, SocketAddr) {
    [1, 2]
        .map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port + 2 * node as u16)))
        .into()
}

/// Returns the keys that differ from their defaults, but have no effect.
pub fn ignored_keys(scenario: &Scenario) -> Ignored {
    let file: toml::Table = scenario.to_file().parse().expect("a scenario is written as TOML");
    let mut ignored = Ignored::new();
    for (section, played, why) in PLAYED {
        let keys = file
            .get(section)
            .and_then(toml::Value::as_table)
            .into_iter()
            .flat_map(toml::Table::keys);
        let others = keys.filter(|key| !played.split(' ').any(|name| name == *key));
        ignored.extend(others.map(|key| (format!("{section}.{key}"), why)));
    }
    let workload = &scenario.further.workload;
    let lacks_clocks = !scenario.clock.offset_max.is_zero() && !Machine::can_set_clocks();
    let has_old_ring = workload.routing == Some(Routing::Ring) && settings::can_members_change(scenario);
    let others = [
        (
            has_old_ring,
            "workload.routing",
            "the clients know only the first ring",
        ),
        (!scenario.rest.is_zero(), "rest", UNCHECKED),
        (
            !scenario.app_visit.is_empty(),
            "app_visit",
            "only the simulator runs applications",
        ),
        (lacks_clocks, "clock.offset_max", "libfaketime is not installed"),
        (
            workload.conditional_every > Some(0),
            "workload.conditional_every",
            "the clients do not send conditional requests",
        ),
        (
            workload.ledger_every.is_some_and(|every| !every.is_zero()),
            "workload.ledger_every",
            "only the simulator has the ledger",
        ),
    ];
    ignored.extend(
        others
            .into_iter()
            .filter(|(is_set, ..)| *is_set)
            .map(|(_, key, why)| (key.to_owned(), why)),
    );
    ignored
}

#[cfg(test)]
pub mod tests {
    use super::*;

    pub fn scenario(sections: &str) -> Scenario {
        let head = "name = 't'\nabout = 't'\nduration = '1s'\nsettle = '1s'\n";
        let text = format!("{head}{sections}\n[workload.cart]\nclients = 1\ncarts = 1\nrate = 1");
        Scenario::parse("t.toml", &text).expect("a scenario")
    }

    #[test]
    fn an_error_names_its_key() {
        let path = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../../sim-scenarios/datatypes/set.toml"
        );
        for (scenario, start) in [
            (
                Scenario::load(path.as_ref()).expect("a scenario"),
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
