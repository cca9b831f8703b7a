//! Checks that the load generator measures the store: against theory, and under settings that must not matter.

use cartwheel_sim::{Observers, Report, ScenarioFile};

fn run(text: &str) -> Report {
    let report = text.parse::<ScenarioFile>().unwrap().run(1);
    assert!(report.expectations_hold, "{report}");
    report
}

#[track_caller]
fn assert_near(measured: f64, theory: f64, tolerance: f64) {
    assert!(
        (measured / theory - 1.0).abs() < tolerance,
        "{measured} instead of {theory}"
    );
}

#[test]
fn settings_that_should_not_matter_move_no_figure() {
    let figures = |setting: &str| {
        let report = run(&format!(
            "duration = '1s'\nnetwork.client = '20ms'\n[workload]\nrate = 150\nkeys = 500\n{setting}"
        ));
        assert_eq!(report.measurements.queued_visits, 0, "{setting}");
        (report.gets, report.puts, report.measurements.throughput_per_s)
    };
    let usual = figures("");
    for setting in [
        "clients = 60",
        "clients = 3000",
        "clients_max = 99",
        "retries = 9\nbackoff = '1s'",
    ] {
        assert_eq!(figures(setting), usual, "{setting}");
    }
}

/// One node, whose gets take only the time that `tables` give them.
fn single_node(tables: &str) -> Report {
    run(&format!(
        "duration = '20s'\ncluster = {{ nodes = 1, n = 1 }}\nnetwork.latency = '0s'\n{tables}\nread = 1\nkeys = 500"
    ))
}

#[test]
fn two_busy_clients_queue_as_erlang_predicts_and_the_report_says_so() {
    let report =
        single_node("disk.read.exponential.mean = '2ms'\n[workload.registers]\nclients = 2\nrate = 500");

    // In an M/M/2 queue at half load, a third of the arrivals wait, and the mean time is 4/3 of the service time.
    let measured = &report.measurements;
    assert_near(
        measured.queued_visits as f64 / measured.visits as f64,
        1.0 / 3.0,
        0.1,
    );
    assert_near(measured.get_mean_us.unwrap() as f64, 2_000.0 * 4.0 / 3.0, 0.08);
    assert!(format!("{}", report.brief()).contains("TOO FEW"));
}

#[test]
fn a_disk_queues_as_pollaczek_and_khinchine_predict() {
    let report = single_node(
        "disk = { read = '2ms', device = { scanned = '0s', kib = '0s' } }\n[workload.registers]\nrate = 250",
    );
    assert_near(report.measurements.get_mean_us.unwrap() as f64, 3_000.0, 0.08);
    assert_eq!(report.measurements.queued_visits, 0);
}

#[test]
fn a_quorum_waits_for_an_order_statistic() {
    let mut theory_us = 0.0;
    for r in 1..=3 {
        let report = run(&format!(
            "duration = '1s'\ncluster = {{ nodes = 3, r = {r} }}\nnetwork.latency = '0s'\n\
             disk.read.exponential.mean = '3ms'\nworkload.registers = {{ rate = 1500, read = 1, keys = 500 }}"
        ));
        theory_us += 3_000.0 / f64::from(4 - r);
        assert_near(report.measurements.get_mean_us.unwrap() as f64, theory_us, 0.08);
    }
}

#[test]
fn a_zone_that_is_cut_off_keeps_its_share_of_the_load() {
    let report = run("duration = '2s'\ncluster = { nodes = 3, sloppy_quorum = false }
        zone = [{ name = 'east', nodes = [1, 2] }, { name = 'west', nodes = [3] }]
        workload.registers = { rate = 200, read = 1, retries = 0 }
        fault.partition = { at = '1ms', lasts = '2s', side = [3] }");
    let [east, west] = [0..2, 2..3].map(|nodes| {
        report.measurements.nodes[nodes]
            .iter()
            .map(|node| node.client_requests as f64)
            .sum()
    });
    assert_near(west, east, 0.25);
}

#[test]
fn clients_follow_the_members_and_their_run_can_be_listed() {
    for routing in ["random", "sticky", "ring"] {
        let text = format!(
            "duration = '6s'\ncluster = {{ nodes = 1, n = 1, partitions = 8 }}\nnetwork.client = '100ms'\n\
             workload = {{ rate = 20, preload = 4, routing = '{routing}' }}\n\
             fault = [{{ join = {{ at = '100ms', node = 2 }} }}, {{ leave = {{ at = '2s', node = 1 }} }}]"
        );
        let (report, listed) = text.parse::<ScenarioFile>().unwrap().run_and_spell_out(1);
        assert!(
            report.availability > 0.99 && !report.measurements.nodes[0].is_member,
            "{report}"
        );
        assert!(report.measurements.clients > 5);
        assert_eq!(listed.check_copy(&listed.to_file(), &report), Ok(()));
    }
}

#[test]
fn keys_are_loaded_before_time_zero_in_both_designs() {
    for replication in ["leaderless", "leader"] {
        let text = format!(
            "duration = '200ms'\ncluster.replication = '{replication}'\nworkload.ycsb = {{ mix = 'c', keys = 400, rate = 500 }}"
        );
        let scenario: ScenarioFile = text.parse().unwrap();
        let mut check = |row: &cartwheel_sim::OperationRow<'_>| assert_eq!(row.versions, Some(1));
        let mut observers = Observers::default();
        observers.on_operation = Some(&mut check);
        let report = scenario.run_observed(1, observers);

        assert!(report.expectations_hold && report.gets.succeeded > 70, "{report}");
        assert_eq!((report.measurements.loaded_keys, report.puts.attempted), (400, 0));
        assert_eq!(
            report.timeline.iter().map(|entry| entry.requests).sum::<u64>(),
            report.gets.succeeded
        );
    }
}

#[test]
fn a_preloaded_key_can_be_lost() {
    let text =
        "duration = '2s'\ncluster = { nodes = 2, n = 1 }\nworkload.ycsb.mix = 'c'\nfault.wipe_disk.node = 2";
    assert!(text.parse::<ScenarioFile>().unwrap().run(1).lost_writes > 0);
}

#[test]
fn a_restore_to_time_zero_does_not_excuse_the_loss_of_preloaded_keys() {
    let text = "duration = '1s'\ncluster.nodes = 3\nworkload.ycsb = { mix = 'c', keys = 10, rate = 10 }\n\
        [[fault]]\nrestore_cluster = { at = '200ms', back = '200ms', lasts = '10ms' }\n";
    assert_eq!(run(text).lost_writes, 0);

    let wiped = format!("{text}[[fault]]\nwipe_disk = {{ at = '800ms', lasts = '10ms', nodes = [1, 2, 3] }}");
    assert_eq!(wiped.parse::<ScenarioFile>().unwrap().run(1).lost_writes, 10);
}

#[test]
fn a_saved_open_loop_leaves_its_clients_unstated() {
    let scenario: ScenarioFile = "duration = '200ms'\nworkload.rate = 1000".parse().unwrap();
    let file = scenario.to_file();
    assert!(!file.contains("clients"), "{file}");
    assert_eq!(scenario.check_copy(&file, &scenario.run(1)), Ok(()));
}
