use super::*;

fn peer(is_reachable: bool, offset_s: Option<i64>) -> PeerFacts {
    let clock = offset_s.map(|seconds| ClockReport {
        offset_us: seconds * 1_000_000,
        error_us: 100,
    });
    PeerFacts {
        name: "n2".to_owned(),
        is_reachable,
        blocked: None,
        clock,
        differences: None,
    }
}

fn with_free(free_bytes: u64) -> Option<Space> {
    Some(Space {
        disk_bytes: 1_000,
        free_bytes,
        needed_bytes: 50,
    })
}

fn failed_checks(facts: &Facts) -> Vec<Check> {
    Check::ALL
        .into_iter()
        .filter(|check| verdict(*check, facts).is_failed())
        .collect()
}

/// Applies `change` to a healthy node's facts, and returns the checks that fail.
fn failed_after(change: impl FnOnce(&mut NodeFacts, &mut DiskFacts)) -> Vec<Check> {
    let mut node = NodeFacts {
        quorum: 2,
        peers: vec![peer(true, Some(0)); 2],
        ..NodeFacts::default()
    };
    let mut disk = DiskFacts {
        probe_wait: Duration::ZERO,
        write: Some(Ok(())),
        space: with_free(500),
    };
    change(&mut node, &mut disk);
    failed_checks(&Facts::Running {
        node: Some(node),
        disk,
        files: Box::default(),
    })
}

#[test]
fn a_disk_hangs_if_the_probe_or_the_store_waits() {
    assert_eq!(failed_after(|_, disk| disk.probe_wait = DISK_WAIT_MAX / 2), []);
    assert_eq!(
        failed_after(|_, disk| disk.probe_wait = DISK_WAIT_MAX),
        [Check::DiskHung]
    );
    assert_eq!(
        failed_after(|node, _| node.store_wait = DISK_WAIT_MAX),
        [Check::DiskHung]
    );
}

#[test]
fn a_disk_is_nearly_full_before_it_is_full() {
    let failed_with = |free_bytes| failed_after(|_, disk| disk.space = with_free(free_bytes));
    assert_eq!(failed_with(150), []);
    assert_eq!(failed_with(149), [Check::DiskNearlyFull]);
    assert_eq!(failed_with(49), [Check::DiskFull, Check::DiskNearlyFull]);
    assert_eq!(
        failed_after(|_, disk| disk.write = Some(Err(WriteError::NoSpace))),
        [Check::DiskFull]
    );
}

#[test]
fn refused_writes_mean_a_full_disk_or_else_a_failing_one() {
    let failed_with = |free_bytes| {
        failed_after(|node, disk| {
            node.store_failures = 1;
            node.store_wait = DISK_WAIT_MAX;
            disk.space = with_free(free_bytes);
        })
    };
    assert_eq!(failed_with(60), [Check::DiskFull, Check::DiskNearlyFull]);
    assert_eq!(failed_with(500), [Check::DiskFailing]);
    let error = WriteError::Other("Input/output error".to_owned());
    assert_eq!(
        failed_after(|_, disk| disk.write = Some(Err(error))),
        [Check::DiskFailing]
    );
}

#[test]
fn a_quorum_needs_enough_reachable_members() {
    let failed_with = |reachable: &[bool]| {
        failed_after(|node, _| node.peers = reachable.iter().map(|is_up| peer(*is_up, None)).collect())
    };
    assert_eq!(failed_with(&[true, false, false, false]), []);
    assert_eq!(failed_with(&[false, false]), [Check::NoQuorum]);
}

#[test]
fn a_clock_is_off_unless_most_clocks_agree_with_it() {
    let is_off = |offsets: &[i64]| {
        let peers: Vec<_> = offsets.iter().map(|offset| peer(true, Some(*offset))).collect();
        clock_off(&peers).is_failed()
    };
    assert!(!is_off(&[0, 60]) && !is_off(&[0, 0, 60, 60]));
    assert!(is_off(&[60]) && is_off(&[60, 60]) && is_off(&[-60, 60]) && is_off(&[0, 60, 60]));
    assert!(matches!(clock_off(&[peer(true, None)]), Outcome::Unknown(_)));
}

#[test]
fn clocks_differ_only_if_no_delay_of_the_messages_explains_their_times() {
    let measure = |answered_s: u64, round_trip_s| {
        let clock = ClockReport::measure(
            100_000_000,
            answered_s * 1_000_000,
            Duration::from_secs(round_trip_s),
        );
        (clock.offset_us / 1_000_000, differs(clock))
    };
    assert_eq!(
        [measure(102, 0), measure(98, 0), measure(100, 0)],
        [(2, true), (-2, true), (0, false)]
    );
    assert_eq!(
        [measure(100, 6), measure(106, 6), measure(108, 6)],
        [(-3, false), (3, false), (5, true)]
    );
}

#[test]
fn a_node_catches_up_while_it_lacks_data() {
    assert_eq!(
        failed_after(|node, _| node.partitions_recovering = 1),
        [Check::CatchingUp]
    );
    assert_eq!(failed_after(|node, _| node.fetches = 1), [Check::CatchingUp]);
}

#[test]
fn no_check_passes_without_facts() {
    let silent = Facts::Running {
        node: None,
        disk: DiskFacts::default(),
        files: Box::default(),
    };
    let degraded = Facts::Degraded("the store failed".to_owned());
    assert_eq!(
        failed_checks(&Facts::Starting("opening its store")),
        [Check::NotServing]
    );
    assert_eq!(failed_checks(&silent), [Check::NotServing]);
    assert_eq!(failed_checks(&degraded), [Check::NotServing, Check::DiskFailing]);
    for facts in [Facts::Starting("opening its store"), silent, degraded] {
        assert!(
            Check::ALL
                .iter()
                .all(|check| verdict(*check, &facts) != Outcome::Passed),
            "{facts:?}"
        );
    }
}

#[test]
fn settings_only_agree_if_every_member_has_reported_them() {
    let silent = peer(true, None);
    let with = |differences| PeerFacts {
        differences: Some(differences),
        ..silent.clone()
    };
    assert_eq!(settings_differ(&[with(vec![])]), Outcome::Passed);
    assert!(matches!(
        settings_differ(&[with(vec![]), silent.clone()]),
        Outcome::Unknown(_)
    ));
    assert!(settings_differ(&[with(vec!["w".to_owned()]), silent.clone()]).is_failed());
}
