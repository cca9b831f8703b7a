//! Tests the leader-based design: its histories, its costs, and the settings it rejects.

use std::collections::BTreeSet;

use cartwheel_sim::report::{CheckResult, Guarantee};
use cartwheel_sim::scenario::{Counter, LeaderReads, Replication};
use cartwheel_sim::{Observers, OperationRow, Report, ScenarioFile};

const CARTS: &str = "[workload.cart]\nclients = 6\ncarts = 2\nthink = { exponential = { mean = '20ms' } }\n";

/// `rest` continues the `[cluster]` section.
fn text(rest: &str) -> String {
    format!(
        "name = 'a'\nabout = ''\nduration = '4s'\nsettle = '30s'\n[cluster]\nnodes = 3\nreplication = \
         'leader'\n{rest}"
    )
}

fn scenario(rest: &str) -> ScenarioFile {
    ScenarioFile::parse("a.toml", &text(rest)).unwrap_or_else(|error| panic!("{error}"))
}

fn green(scenario: &ScenarioFile, seed: u64) -> Report {
    let report = scenario.run(seed);
    assert!(
        report.expectations_hold && report.has_checked(Report::LINEARIZABLE),
        "{report}"
    );
    assert_eq!(report.count(Counter::StaleReads), 0, "{report}");
    report
}

fn under_faults() -> ScenarioFile {
    let text = include_str!("../../../../sim-scenarios/claims/leader-faults.toml");
    ScenarioFile::parse("leader-faults.toml", text).unwrap()
}

/// `ci/sim/fuzz.sh` runs 2,000 seeds.
#[test]
#[ignore = "second tier: slow"]
fn histories_under_random_faults_are_linearizable_and_digests_repeat() {
    let scenario = under_faults();
    let mut digests = BTreeSet::new();
    let mut counters = BTreeSet::new();
    for seed in 0..40 {
        let report = green(&scenario, seed);
        assert_eq!(scenario.run(seed), report);
        counters.extend(report.counters.clone().into_keys());
        digests.insert(report.trace_digest);
    }
    assert_eq!(digests.len(), 40);
    for counter in [
        Counter::UnsyncedUpdatesLost,
        Counter::Pauses,
        Counter::Flappings,
        Counter::ClientCrashes,
    ] {
        assert!(counters.contains(&counter), "{counter}");
    }
}

#[test]
#[ignore = "second tier: slow"]
fn blind_puts_take_effect_once_although_they_are_retried() {
    for workload in [
        "registers]\nread = 0.5\ndelete = 0.1",
        "ycsb]\nmix = 'a'",
        "counters]",
    ] {
        let workload = scenario(&format!(
            "[workload.{workload}\nclients = 30\nkeys = 2\nrate = 100"
        ))
        .workload;
        let mut scenario = under_faults();
        scenario.workload = workload;
        let mut repeated = 0;
        for seed in 0..5 {
            let report = green(&scenario, seed);
            repeated += report.puts.succeeded - report.measurements.puts_first_attempt;
            assert!(
                matches!(
                    report.judgement.guarantees[&Guarantee::Once],
                    CheckResult::Held { .. }
                ),
                "{report}"
            );
        }
        assert!(repeated > 0, "{:?}", scenario.workload.kind);
    }
}

#[test]
fn a_stale_read_of_a_deposed_leader_is_caught() {
    let mut scenario = scenario(&format!(
        "{CARTS}[[fault]]\npartition = {{ at = '1s', lasts = '3s', side = [1] }}"
    ));
    green(&scenario, 1);
    scenario.cluster.leader_reads = Some(LeaderReads::Local);
    let report = scenario.run(1);
    assert!(report.verdict == "red" && !report.expectations_hold, "{report}");
    assert!(
        report.count(Counter::StaleReads) > 0 && report.summary().contains("not linearizable"),
        "{report}"
    );
    assert!(
        report.oracles[Report::LINEARIZABLE].examples()[0].contains(", although client "),
        "{report}"
    );
}

#[test]
fn jitter_alone_causes_no_election_no_retry_and_no_second_entry() {
    let network =
        "[network]\nreordering = 0.2\nduplication = 0.2\nreordering_delay = { fixed = { value = '5ms' } }";
    let report = green(&scenario(&format!("{network}\n{CARTS}")), 1);
    let measured = &report.measurements;
    assert_eq!(
        (measured.elections, measured.gets_first_attempt),
        (Some(0), report.gets.attempted)
    );
    assert!(
        report.availability == 1.0 && measured.gap_us < Some(100_000),
        "{report}"
    );
    let attempts = report.gets.attempted + report.puts.attempted + measured.conflicts;
    assert!(measured.nodes[1].disk_requests <= attempts, "{report}");
}

#[test]
fn a_put_takes_one_round_trip_to_a_follower_and_one_sync() {
    let tables = "[network]\nlatency = { fixed = { value = '1ms' } }
        [disk]\nwrite = { fixed = { value = '0s' } }\nsync = { fixed = { value = '10ms' } }
        [workload.registers]\nclients = 1\nkeys = 1\nrate = 1
        [[visit]]\nat = '0s'\nclient = 1\nkey = 0\ndoes = 'add_blindly'\nwrite = { node = 1 }\n";
    assert_eq!(green(&scenario(tables), 1).puts.latency.max_us, 14_000);
    let slow_leader = format!("{tables}[[disk.slow]]\nnode = 1\nfactor = 3");
    assert_eq!(green(&scenario(&slow_leader), 1).puts.latency.max_us, 32_000);
}

#[test]
fn the_gap_after_a_crash_of_the_leader_follows_the_election_timeout() {
    for ms in [200, 1_000] {
        let fault = "[[fault]]\ncrash = { at = '1s', lasts = '3s', node = 1 }";
        let measured = green(
            &scenario(&format!("election_timeout = '{ms}ms'\n{CARTS}{fault}")),
            1,
        )
        .measurements;
        assert_eq!(measured.elections, Some(1));
        assert!(
            (ms * 950..ms * 1_500 + 30_000).contains(&measured.gap_us.unwrap()),
            "{measured:?}"
        );
    }
}

#[test]
#[ignore = "second tier: slow"]
fn conflicts_take_the_place_of_siblings_and_no_removed_item_returns() {
    let mut scenario = scenario(&format!("{CARTS}remove = 0.3\nblind = 0.1"));
    let mut attempts = 0;
    let mut on_operation = |row: &OperationRow<'_>| attempts += u64::from(row.attempts);
    let mut observers = Observers::default();
    observers.on_operation = Some(&mut on_operation);
    let with = scenario.run_observed(1, observers);
    assert_eq!(attempts, with.operations() + with.measurements.conflicts);
    assert!(
        with.measurements.conflicts > 0 && with.availability == 1.0,
        "{with}"
    );
    assert!(
        with.count(Counter::ItemsRemoved) > 0 && with.count(Counter::RemovalsUndone) == 0,
        "{with}"
    );
    scenario.cluster.replication = Some(Replication::Leaderless);
    let without = scenario.run(1);
    assert!(
        without.measurements.conflicts == 0 && without.count(Counter::RemovalsUndone) > 0,
        "{without}"
    );
}

#[test]
fn a_seed_gives_both_designs_the_same_faults_and_visits() {
    let mut scenario = under_faults();
    scenario.workload = self::scenario("[workload.cart]\nclients = 100\ncarts = 3\nrate = 30").workload;
    for seed in 0..3 {
        let [with, without] = [Replication::Leader, Replication::Leaderless].map(|design| {
            scenario.cluster.replication = Some(design);
            scenario.run_and_spell_out(seed).1
        });
        assert!(!with.fault.is_empty() && with.fault == without.fault);
    }
    scenario.nemesis = None;
    let [with, without] = [Replication::Leader, Replication::Leaderless].map(|design| {
        scenario.cluster.replication = Some(design);
        let visits = scenario.run_and_spell_out(1).1.visit;
        Vec::from_iter(
            visits
                .iter()
                .map(|visit| (visit.at, visit.client, visit.cart, visit.does)),
        )
    });
    assert!(with.len() > 50 && with == without);
}

#[test]
fn a_run_that_does_not_converge_claims_nothing_about_its_writes() {
    let mut scenario = scenario(&format!(
        "{CARTS}[[fault]]\npower_cut = {{ at = '3s', lasts = '1s' }}"
    ));
    scenario.settle = cartwheel_sim::scenario::Span::from_ms(1);
    let report = scenario.run(1);
    assert!(
        report.verdict == "red" && !report.has_checked("NoLostAck"),
        "{report}"
    );
    assert!(
        report.acked_writes > 0 && !report.summary().contains("are there"),
        "{report}"
    );
}

#[test]
fn what_the_design_does_not_model_is_refused_by_name() {
    for (setting, start) in [
        ("n = 1", "a.toml:8: cluster.n: 1; allowed with"),
        ("w = 1", "a.toml:8: cluster.w: this is not a majority of 3"),
        (
            "election_timeout = '0s'",
            "a.toml:8: cluster.election_timeout: 0s; allowed: 1ms or more",
        ),
        (
            "last_write_wins = true",
            "a.toml:8: cluster.last_write_wins: the simulator does not model this",
        ),
        (
            "[listing]\nevery = '1s'",
            "a.toml:8: listing: the simulator does not model this",
        ),
        (
            "[[fault]]\nwipe_disk = { at = '1s', lasts = '1s', node = 1 }",
            "a.toml:8: fault[0]: wipe_disk; allowed",
        ),
        (
            "[nemesis]\nevery = '1s'\nlasts = '1s'\njoin = 1",
            "a.toml:11: nemesis.join: join; allowed",
        ),
    ] {
        let text = text(&format!("{setting}\n{CARTS}"));
        let error = ScenarioFile::parse("a.toml", &text).unwrap_err().to_string();
        assert!(error.starts_with(start), "{error}");
    }
    let error = ScenarioFile::parse_for_application("a.toml", &text(CARTS)).unwrap_err();
    assert_eq!(
        error.to_string(),
        "a.toml:7: cluster.replication: leader; allowed for an application: leaderless"
    );
}
