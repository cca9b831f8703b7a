//! What values print and how they compare. No simulated run needs that.

use std::hash::Hasher;
use std::time::Duration;

use cartwheel_core::canonical::CanonicalBytes;
use cartwheel_core::flaw::Flaw;
use cartwheel_core::id::{NodeId, StoreId};
use cartwheel_core::membership::{METADATA_NAME_BYTES_MAX, Members, MetadataValue};
use cartwheel_core::read_policy::{
    CustomReadPolicy, NamedPolicy, PlannedRead, ReadChoice, ReadPolicy, StatefulReadPolicy,
};
use cartwheel_core::ring::{Ring, Token};
use cartwheel_core::time::{Instant, Now};
use cartwheel_core::{Boot, Config};

use crate::lab::TestCluster;

#[derive(Default)]
struct AsksNobody;

impl StatefulReadPolicy for AsksNobody {
    fn plan(&mut self, _get: &ReadChoice<'_>) -> Vec<PlannedRead> {
        Vec::new()
    }
}

#[test]
fn a_printed_cluster_state_shows_no_secret() {
    let mut state = TestCluster::new(3).status(1).cluster().clone();
    let secret = Some(MetadataValue(vec![201, 202, 203]));
    state
        .set_metadata(NodeId(1), vec![(b"user".to_vec(), secret)])
        .unwrap();

    let printed = format!("{state:?}");
    assert!(printed.contains("Opaque(3 bytes)"), "{printed}");
    assert!(!printed.contains("201, 202"), "{printed}");
}

#[test]
fn a_refused_name_is_told_its_limit() {
    let mut state = TestCluster::new(3).status(1).cluster().clone();
    let name = vec![0; METADATA_NAME_BYTES_MAX + 1];
    let error = state.set_metadata(NodeId(1), vec![(name, None)]).unwrap_err();
    assert_eq!(
        error.to_string(),
        "names are too long: 1025 bytes, the limit is 1024"
    );
}

#[test]
fn a_printed_node_shows_its_failure_detector_and_its_outstanding_reads() {
    let me = NodeId(1);
    let mut config = Config::new(me, Ring::new(&[me, NodeId(2), NodeId(3)], 8, 3).unwrap());
    config.read_policy = ReadPolicy::Stateful(NamedPolicy::of::<AsksNobody>("nobody"));
    let boot = Boot {
        store: StoreId(1),
        number: 1,
        continuous_since: 1,
        hint_totals: vec![],
        cluster: None,
        seed: [7; 32],
    };
    let node = cartwheel_core::Node::start(config, boot, Now::default(), &mut cartwheel_core::Outbox::new());

    let printed = format!("{node:?}");
    assert!(printed.contains("Swim { identity: "), "{printed}");
    assert!(printed.contains("Instance { outstanding: {}, .. }"), "{printed}");
}

#[test]
fn read_policies_are_equal_if_their_names_are() {
    let custom = |name| CustomReadPolicy {
        name,
        plan: |_| Vec::new(),
    };
    assert_eq!(custom("a"), custom("a"));
    assert_ne!(custom("a"), custom("b"));

    let stateful = NamedPolicy::of::<AsksNobody>;
    assert_eq!(stateful("a"), stateful("a"));
    assert_ne!(stateful("a"), stateful("b"));
}

#[test]
fn small_public_items_do_what_their_docs_say() {
    assert_eq!(format!("{:?}", Token(255)), "00000000000000ff");
    assert_eq!(Flaw::TieByArrival.to_string(), "tie-by-arrival");
    assert_eq!(Instant(5) - Instant(3), Duration::from_nanos(2));
    assert_eq!(CanonicalBytes::default().finish(), 0);
    assert!(Members::default().is_empty());
}
