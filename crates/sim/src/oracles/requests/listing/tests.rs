use cartwheel_core::Update;
use cartwheel_core::storage::Ticket;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Dot, Expiry, Value, Version};

use super::*;
use crate::oracles::test_history::{dot, key, scenario, siblings, version};
use crate::run::{Observers, Simulator};
use crate::scenario::{NetworkSpec, Sites};
use crate::streams::Streams;
use crate::world::network::Network;

fn listing_that_needs_a_first_home(began_ns: u64) -> ActiveListing {
    ActiveListing {
        query: Query::Buckets {
            bucket_type: "default".into(),
        },
        after: None,
        limit: None,
        began_ns,
        required: BTreeSet::new(),
        required_of_first_homes: [key()].into(),
        avoided: BTreeSet::new(),
        asks_for_less: true,
        is_partial: true,
        majority: Majority::default(),
        is_replanned: false,
        permitted: BTreeSet::new(),
        hidden: BTreeSet::new(),
        states: None,
        returned: Vec::new(),
    }
}

/// Returns whether `listing` need not contain its key, if `node` was down from 100 to 150 ms.
fn is_excused_after_restart(node: u64, mut listing: ActiveListing) -> bool {
    let text = format!(
        "duration = '300ms'\ncluster.nodes = 3\nworkload.registers = {{ keys = 1, clients = 1, rate = 100 }}
        [[fault]]\nrestart = {{ at = '100ms', lasts = '50ms', node = {node} }}"
    );
    let scenario = ScenarioFile::parse("test", &text).unwrap();
    let mut simulator = Simulator::new(&scenario, 1, Observers::default());
    simulator.run();

    simulator.inform(|_, snapshot| {
        listing.allow_for_unasked_homes(snapshot, u64::MAX, &mut Findings::default());
    });
    listing.required_of_first_homes.is_empty()
}

#[test]
fn a_stop_excuses_only_the_keys_of_that_first_home_in_the_listings_of_that_time() {
    let excused = |node, began_ns| is_excused_after_restart(node, listing_that_needs_a_first_home(began_ns));

    assert_eq!((1..=3).filter(|node| excused(*node, 120_000_000)).count(), 1);
    assert_eq!((1..=3).filter(|node| excused(*node, 200_000_000)).count(), 0);
}

#[test]
fn a_suspicion_excuses_only_the_keys_of_that_first_home_at_that_coordinator() {
    let call = (NodeId(9), CallId(1));
    let excused = |node, peer| {
        let mut oracle = ListingOracle {
            running: [(call, listing_that_needs_a_first_home(200_000_000))].into(),
            ..ListingOracle::default()
        };
        oracle.on_suspicion(node, NodeId(peer));
        is_excused_after_restart(1, oracle.running.remove(&call).unwrap())
    };

    assert_eq!((1..=3).filter(|peer| excused(call.0, *peer)).count(), 1);
    assert_eq!((1..=3).filter(|peer| excused(NodeId(1), *peer)).count(), 0);
}

#[test]
fn a_lost_message_excuses_the_keys_of_first_homes_only_in_a_partial_listing_of_that_time() {
    let scenario = scenario();
    let mut simulator = Simulator::new(&scenario, 1, Observers::default());
    simulator.run();
    let mut is_excused = |lost_ns, is_partial| {
        let mut listing = ActiveListing {
            is_partial,
            ..listing_that_needs_a_first_home(90_000_000)
        };
        let mut network = Network::new(NetworkSpec::default(), Sites::default(), 3, Streams::new(1));
        network.outages.last_disruption_ns = Some(lost_ns);
        simulator.inform(|_, snapshot| {
            let snapshot = ClusterSnapshot {
                network: &network,
                ..*snapshot
            };
            listing.allow_for_unasked_homes(&snapshot, u64::MAX, &mut Findings::default());
        });
        listing.required_of_first_homes.is_empty()
    };

    assert!(is_excused(90_000_000, true));
    assert!(!is_excused(89_000_000, true));
    assert!(!is_excused(90_000_000, false));
}

#[test]
fn an_expired_sibling_excuses_a_missing_key_only_if_a_disk_has_deleted_the_other() {
    let is_excused = |expires_at, deleted: &[Dot]| {
        let scenario = scenario();
        let mut simulator = Simulator::new(&scenario, 1, Observers::default());
        simulator.run();
        let merge = Update::Merge {
            siblings: siblings(&[version(dot(3, 1), deleted, 3)]),
            hint_home: None,
            policy: Policy::KeepSiblings,
            writer: None,
        };
        let disk = &mut simulator.nodes[NodeIndex::FIRST].disk;
        disk.apply(Ticket(1 << 40), &key(), &merge).unwrap();

        let value = |node, expiry| Version {
            value: Value::Data("milk".into()),
            expiry,
            ..version(dot(node, 1), &[], node.into())
        };
        let held = siblings(&[value(1, Expiry(WallTime(expires_at))), value(2, Expiry::NEVER)]);
        let mut listing = ActiveListing {
            required: [key()].into(),
            states: Some(vec![(key(), held)]),
            ..listing_that_needs_a_first_home(0)
        };
        let mut expiry = Clocks::default();
        expiry.latest_wall = WallTime(10);
        simulator.inform(|_, snapshot| listing.allow_for_expiry(snapshot, &expiry, &Findings::default()));
        listing.required.is_empty()
    };

    assert!(is_excused(10, &[dot(2, 1)]));
    assert!(!is_excused(11, &[dot(2, 1)]));
    assert!(!is_excused(10, &[dot(1, 1)]));
}

#[test]
fn nothing_excuses_the_keys_of_first_homes_in_a_listing_without_the_mark() {
    for node in 1..=3 {
        let listing = ActiveListing {
            avoided: [NodeId(node)].into(),
            is_partial: false,
            is_replanned: true,
            ..listing_that_needs_a_first_home(120_000_000)
        };
        assert!(!is_excused_after_restart(node, listing));
    }
}

#[test]
fn the_keys_of_first_homes_are_required_once_a_change_of_properties_has_replaced_n_val() {
    let required_after = |change| {
        let text = format!(
            "name = 'test'\nabout = ''\nduration = '300ms'\nsettle = '60s'\ncluster.nodes = 3
            workload.registers = {{ keys = 1, clients = 1, rate = 100 }}
            [[fault]]\nset_props = {{ at = '100ms', node = 1, bucket = 0, n_val = 2 }}
            [[fault]]\nset_props = {{ at = '200ms', node = 1, bucket = 0, {change} }}"
        );
        let scenario = ScenarioFile::parse("test", &text).unwrap();
        let mut simulator = Simulator::new(&scenario, 1, Observers::default());
        simulator.run();

        let mut required = BTreeSet::new();
        simulator.inform(|_, snapshot| {
            let keys: BTreeSet<Key> = snapshot.disks().flat_map(|disk| disk.keys()).cloned().collect();
            let durable = DurableKeys::of(snapshot);
            let untouched = keys.iter().map(|key| (key.clone(), 2)).collect();
            required = keys_of_first_homes(snapshot, NodeId(1), &keys, &durable, &untouched);
        });
        required.len()
    };

    assert_eq!(required_after("n_val = 3"), 1);
    assert_eq!(required_after("n_val = 2, node_confirms = 1"), 0);
}

#[test]
fn only_a_tombstone_that_replaces_a_value_excuses_its_absence() {
    let held = siblings(&[Version {
        value: Value::Data("milk".into()),
        ..version(dot(1, 1), &[], 1)
    }]);
    let tombstone = |past| siblings(&[version(dot(2, 1), past, 2)]);
    let seen = [dot(1, 1)];
    assert!(deletes(&tombstone(&seen), &held, Policy::KeepSiblings));
    assert!(!deletes(&tombstone(&[]), &held, Policy::KeepSiblings));
    assert!(!deletes(&Siblings::default(), &held, Policy::KeepSiblings));
}

#[test]
fn only_a_partial_listing_that_asked_for_less_may_lack_the_key_of_a_majority_but_not_of_all_homes() {
    let problems = |asks_for_less: bool, is_partial: bool, required: BTreeSet<Key>| {
        let listing = ActiveListing {
            query: Query::Buckets {
                bucket_type: "default".into(),
            },
            after: None,
            limit: None,
            began_ns: 0,
            required,
            required_of_first_homes: BTreeSet::new(),
            avoided: BTreeSet::new(),
            asks_for_less,
            is_partial: false,
            majority: Majority {
                present: [key()].into(),
                ..Majority::default()
            },
            is_replanned: false,
            permitted: [key()].into(),
            hidden: BTreeSet::new(),
            states: None,
            returned: Vec::new(),
        };
        let call = (NodeId(1), CallId(1));
        let mut oracle = ListingOracle {
            running: [(call, listing)].into(),
            ..ListingOracle::default()
        };
        if is_partial {
            oracle.on_partial(0, call.0, call.1, &mut Findings::default());
        }

        let mut count = 0;
        oracle.running[&call].check(&BTreeMap::new(), |_, _| count += 1);
        count
    };
    assert_eq!(problems(true, false, BTreeSet::new()), 1);
    assert_eq!(problems(false, true, BTreeSet::new()), 1);
    assert_eq!(problems(true, true, BTreeSet::new()), 0);
    assert_eq!(problems(true, true, [key()].into()), 1);
}
