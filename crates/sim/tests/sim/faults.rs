//! Tests that faults are counted only if they were injected, and that the fault budget takes healing into
//! account.

use cartwheel_sim::nemesis::Budget;
use cartwheel_sim::scenario::Counter;
use cartwheel_sim::{Report, ScenarioFile};

/// `rest` continues the `[cluster]` section.
fn scenario(rest: &str) -> ScenarioFile {
    let workload = "workload.cart = { clients = 1, carts = 2, think.fixed.value = '100ms' }";
    let text = format!(
        "name = ''\nabout = ''\nduration = '2s'\nsettle = '30s'\n{workload}\n[cluster]\npartitions = \
         8\n{rest}"
    );
    text.parse().unwrap_or_else(|error| panic!("{error}"))
}

fn with_faults(cluster: &str, faults: &[&str]) -> ScenarioFile {
    scenario(&[&[cluster], faults].concat().join("\n[[fault]]\n"))
}

fn count(report: &Report, counter: Counter) -> u64 {
    report.count(counter)
}

#[test]
fn careful_operators_commit_nothing_while_a_member_is_down() {
    let faults = [
        "crash = { at = '500ms', lasts = '1500ms', node = 3 }",
        "raise_n = { at = '600ms', n = 3 }",
    ];
    let mut file = with_faults("nodes = 3\nn = 2", &faults);
    for is_careful in [false, true] {
        file.cluster.careful_operators = Some(is_careful);
        let report = file.run(1);
        assert_eq!(
            count(&report, Counter::NRaises),
            u64::from(!is_careful),
            "{report}"
        );
        assert!(report.expectations_hold, "{report}");
    }
}

#[test]
fn a_fault_that_cannot_be_injected_is_reported_and_not_counted() {
    let crash = "{ crash = { at = '0s', lasts = '1s', node = 1 } }";
    let aimed = format!("after = {{ at = '1s', event = 'reported_ring', then = [{crash}] }}");
    for (fault, counter, reason) in [
        (
            "leave = { at = '1s', node = 1 }",
            Counter::Leaves,
            "fewer than N members",
        ),
        (
            "remove = { at = '1s', node = 4 }",
            Counter::Removals,
            "not a member",
        ),
        (
            "remove = { at = '1s', node = 1 }",
            Counter::Crashes,
            "fewer than N members",
        ),
        (
            "replace = { at = '1s', node = 1, with = 2 }",
            Counter::Replacements,
            "not an unused spare",
        ),
        (
            "join = { at = '1s', node = 1 }",
            Counter::Joins,
            "not an unused spare",
        ),
        (
            "wipe_disk = { at = '1s', lasts = '1s', node = 4 }",
            Counter::DiskWipes,
            "not been started",
        ),
        (
            "wipe_key = { at = '0s', node = 1, keys = [0] }",
            Counter::KeyWipes,
            "did not hold",
        ),
        (
            "partition = { at = '1s', lasts = '1s', side = [1, 2, 3] }",
            Counter::Partitions,
            "no link",
        ),
        (
            "roll_back = { at = '1s', lasts = '1s' }",
            Counter::Rollbacks,
            "no copy_stopped",
        ),
        (
            "sync_errors = { at = '0s', lasts = '1us', node = 1 }",
            Counter::SyncErrors,
            "no operation",
        ),
        (&aimed, Counter::AimedFaults, "event never came"),
    ] {
        let report = with_faults("nodes = 3\nspares = 1", &[fault]).run(1);
        assert!(
            matches!(&report.missed_faults[..], [only] if only.to_string().contains(reason)),
            "{fault}: {report}"
        );
        assert!(
            count(&report, counter) == 0 && report.expectations_hold,
            "{fault}: {report}"
        );
    }
}

#[test]
fn of_two_equal_changes_only_the_first_counts() {
    let report = with_faults(
        "nodes = 5",
        &[
            "leave = { at = '100ms', node = 1 }",
            "leave = { at = '1900ms', node = 1 }",
        ],
    )
    .run(1);
    assert_eq!(
        (count(&report, Counter::Leaves), report.missed_faults.len()),
        (1, 1),
        "{report}"
    );
}

#[test]
fn a_nemesis_fault_kind_that_the_budget_forbids_is_reported() {
    let report =
        scenario("nodes = 3\nw = 1\n[nemesis]\nevery = '50ms'\nlasts = '10ms'\nwipe_disk = 1\ncrash = 1")
            .run(1);
    let is_named = |only: String| only.starts_with("the nemesis's wipe_disk never struck: the fault budget");
    assert!(
        matches!(&report.missed_faults[..], [only] if is_named(only.to_string())),
        "{report}"
    );
}

#[test]
fn a_second_loss_is_within_the_budget_only_if_it_waits_for_healing() {
    let wipe = |at, node| format!("wipe_disk = {{ at = '{at}', lasts = '10ms', node = {node} }}");
    let after = |event| {
        format!(
            "after = {{ at = '1s', event = '{event}', then = [{{ {} }}] }}",
            wipe("0s", 2)
        )
    };
    let is_covered = |faults: &[&str]| {
        let scenario = with_faults("nodes = 3", faults);
        Budget::of(&scenario).covers(&scenario)
    };
    let first = wipe("100ms", 1);
    assert!(is_covered(&[&first, &after("healed")]));
    assert!(!is_covered(&[&first, &after("started")]));
    assert!(!is_covered(&[&first, &wipe("1s", 2)]));
    assert!(
        !is_covered(&[&first, &after("healed"), &wipe("2s", 1)]),
        "the time at which n2 has healed is unknown"
    );
}

#[test]
fn the_cluster_does_not_heal_while_a_node_cannot_fetch_its_data() {
    let wipe = "wipe_disk = { at = '300ms', lasts = '10ms', node = 1 }";
    let second = "after = \
                  { at = '400ms', event = 'healed', then = [{ wipe_disk = { at = '0s', lasts = '10ms', node = 2 } }] }";
    let cut = "partition = { at = '300ms', lasts = '2s', side = [1] }";
    let wipes = |faults: &[&str]| {
        count(
            &with_faults("nodes = 3\ngossip_interval = '50ms'", faults).run(1),
            Counter::DiskWipes,
        )
    };
    assert_eq!((wipes(&[wipe, second]), wipes(&[wipe, second, cut])), (2, 1));
}
