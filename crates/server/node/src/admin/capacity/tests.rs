use cartwheel_core::membership::{Change, Contact};

use super::*;
use cartwheel_driver::peers::inquiry::InquiryError;

const PARTITIONS: u64 = 64;
const PARTITION_BYTES: u64 = 1_000;

/// Returns a cluster of five nodes with N = 3, in which the last `leavers` are staged to leave.
fn cluster(leavers: u64) -> Cluster {
    let nodes: Vec<NodeId> = (1..=5).map(NodeId).collect();
    let ring = Ring::new(&nodes, PARTITIONS as u32, 3).expect("a ring");
    let mut cluster = Cluster::founded(&nodes, ring, 3, &BTreeMap::new());
    for node in &nodes {
        cluster.set_contact(
            *node,
            &Contact {
                name: format!("n{}", node.0),
                address: "ring=homes".into(),
            },
        );
    }
    for node in (6 - leavers..=5).map(NodeId) {
        cluster.stage(NodeId(1), node, Change::Leave).expect("staged");
    }
    cluster
}

fn disk(data_bytes: u64, capacity_bytes: u64) -> DiskReport {
    DiskReport {
        data_bytes,
        capacity_bytes,
        ..DiskReport::default()
    }
}

fn answered(report: Option<DiskReport>) -> Result<Option<DiskReport>, InquiryError> {
    Ok(report)
}

fn measured(leavers: u64, capacity_bytes: u64) -> Vec<SpaceReport> {
    let cluster = cluster(leavers);
    let mut reports = SpaceReport::unmeasured(&cluster, &cluster.plan().expect("a plan"));
    for report in &mut reports {
        report.set_disk(answered(Some(disk(
            report.holding.now * PARTITION_BYTES,
            capacity_bytes,
        ))));
    }
    estimate(&mut reports);
    reports
}

fn fits(reports: &[SpaceReport]) -> Vec<Fit> {
    reports.iter().map(SpaceReport::fit).collect()
}

#[test]
fn the_three_nodes_that_remain_need_space_for_all_partitions() {
    let all_bytes = PARTITIONS * PARTITION_BYTES;
    for (capacity_bytes, fit) in [
        (all_bytes - 1, Fit::TooLarge),
        (all_bytes, Fit::NearlyFull),
        (2 * all_bytes, Fit::Fits),
    ] {
        assert_eq!(
            fits(&measured(2, capacity_bytes)),
            [fit, fit, fit, Fit::Fits, Fit::Fits]
        );
    }
    let after = |report: &SpaceReport| report.estimate.expect("an estimate").after_bytes;
    assert_eq!(
        Vec::from_iter(measured(2, 0).iter().map(after)),
        [all_bytes, all_bytes, all_bytes, 0, 0]
    );
}

#[test]
fn a_node_that_does_not_report_its_sizes_has_an_unknown_fit() {
    let mut reports = measured(2, u64::MAX);
    reports[0].set_disk(answered(None));
    reports[1].set_disk(Err(InquiryError::Stopping));
    estimate(&mut reports);
    assert_eq!(fits(&reports)[..3], [Fit::Unknown, Fit::Unknown, Fit::Fits]);
    assert_eq!(reports[1].unknown.as_deref(), Some("it is stopping"));

    reports
        .iter_mut()
        .for_each(|report| report.set_disk(answered(None)));
    estimate(&mut reports);
    assert!(reports.iter().all(|report| report.estimate.is_none()));
}

#[test]
fn a_node_that_has_lost_its_disk_needs_space_for_its_old_partitions_too() {
    let mut reports = measured(2, u64::MAX);
    reports[0].recovering = true;
    reports[0].set_disk(answered(Some(disk(0, u64::MAX))));
    estimate(&mut reports);
    assert_eq!(
        reports[0].estimate.expect("an estimate").growth_bytes,
        PARTITIONS * PARTITION_BYTES
    );
}

#[test]
fn parts_of_partitions_on_a_full_disk_do_not_count_twice() {
    let all_bytes = PARTITIONS * PARTITION_BYTES;
    let mut reports = measured(2, all_bytes);
    for report in &mut reports[..3] {
        report.holding.fetching = report.holding.peak - report.holding.now;
        report.set_disk(answered(Some(disk(all_bytes - 1, all_bytes))));
    }
    estimate(&mut reports);
    assert_eq!(reports[0].estimate.expect("an estimate").peak_bytes, all_bytes);
}

#[test]
fn a_fetched_partition_counts_as_held() {
    let mut cluster = cluster(1);
    cluster.commit(NodeId(1), None, None).expect("committed");
    let before = Holding::of_all(&cluster, &cluster.ring);
    assert_eq!(
        before.values().map(|holding| holding.now).sum::<u64>(),
        3 * PARTITIONS
    );
    assert_eq!(
        before.values().map(|holding| holding.after).sum::<u64>(),
        3 * PARTITIONS
    );

    let seen = cluster.ring.version();
    let (partition, _) = cluster.missing_partitions(NodeId(1))[0];
    cluster.members.update(NodeId(1), |member| {
        member.progress.seen = seen;
        member.progress.received.insert(partition);
    });
    let own = before[&NodeId(1)];
    let expected = Holding {
        now: own.now + 1,
        fetched: 1,
        fetching: own.fetching - 1,
        ..own
    };
    assert_eq!(Holding::of_all(&cluster, &cluster.ring)[&NodeId(1)], expected);
}
