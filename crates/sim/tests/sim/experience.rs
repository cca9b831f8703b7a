//! Tests that a report says what clients experienced, also where no check forbids it.

use cartwheel_sim::report::Service;
use cartwheel_sim::scenario::Counter;
use cartwheel_sim::{Report, ScenarioFile};

fn run(text: &str) -> Report {
    let scenario: ScenarioFile = text.parse().unwrap_or_else(|error| panic!("{error}"));
    scenario.run(1)
}

/// Returns a scenario in which `clients` overwrite one key of a last-write-wins bucket.
fn registers(duration: &str, clients: u32, skew: &str) -> String {
    format!(
        "duration = '{duration}'\njudge_every = '2s'\ncluster = {{ nodes = 3, last_write_wins = true }}
        workload.registers = {{ clients = {clients}, keys = 1, read = 0.3, think = '40ms' }}
        clock.offset_max = '{skew}'\n"
    )
}

#[test]
fn a_write_that_loses_to_an_earlier_one_is_lost_although_later_puts_overwrite_the_key() {
    let exact = run(&registers("10s", 1, "0s"));
    assert!(exact.summary().contains("writes, none lost, all"), "{exact}");

    let skewed = run(&registers("10s", 1, "1s"));
    assert_eq!(skewed.verdict, "red");
    assert!(skewed.count(Counter::Checkpoints) > 0);
    assert!(skewed.lost_writes > skewed.acked_writes / 4, "{skewed}");
    assert!(
        skewed.lost[0].contains("acknowledged before it began"),
        "{skewed}"
    );
    assert!(
        skewed.to_string().contains("clocks are off by up to 1s"),
        "{skewed}"
    );
}

#[test]
fn puts_that_lose_to_concurrent_ones_are_counted_once_with_or_without_checkpoints() {
    let text = registers("10s", 4, "0s") + "expect.lost_writes_max = 9";
    let report = run(&text);
    let displaced = report.measurements.displaced_writes;
    assert!(
        displaced > 0 && report.count(Counter::Checkpoints) > 0,
        "{report}"
    );
    let unchecked = run(&text.replace("judge_every = '2s'", "judge_every = '0s'"));
    assert_eq!(unchecked.measurements.displaced_writes, displaced);
}

#[test]
fn the_writes_that_a_restore_undoes_are_counted() {
    let report = run(
        "duration = '5s'\ncluster.nodes = 3\nworkload = { clients = 1, think = '100ms' }
        fault.restore_cluster = { at = '3s', lasts = '100ms', back = '2s' }",
    );
    let undone = report.measurements.undone_writes;
    assert!((10..40).contains(&undone), "{report}");
    let sentence = format!("{undone} undone by a restore, no other lost");
    assert!(report.summary().contains(&sentence), "{report}");
}

#[test]
fn a_cluster_that_ends_overloaded_says_so_and_counts_resent_reads() {
    let report = run(
        "duration = '3s'\ncluster.nodes = 3\ndisk = { read = '20ms', device = {} }
        workload.ycsb = { mix = 'c', keys = 10, rate = 100 }",
    );
    assert!(
        report.summary().contains("requests FAILED in the last tenth"),
        "{report}"
    );

    let stalled = run(
        "duration = '2s'\ncluster.nodes = 3\ncluster.r = 3\nworkload.clients = 12
        fault.disk_stall = { at = '500ms', lasts = '800ms', node = 1 }",
    );
    assert!(stalled.count(Counter::ReadsResent) > 0, "{stalled}");
    assert_eq!(run("duration = '1s'").count(Counter::ReadsResent), 0);
}

#[test]
fn successful_reads_do_not_hide_that_every_write_fails_at_the_end() {
    let report = run(
        "duration = '4s'\ncluster.nodes = 3\nworkload.registers = { keys = 10, read = 0.95, think = '20ms' }
        fault = [
            { disk_full = { at = '500ms', lasts = 'forever', node = 1 } },
            { disk_full = { at = '500ms', lasts = 'forever', node = 2 } },
        ]",
    );
    let failed = report.measurements.final_failed_writes;
    assert!(
        report
            .summary()
            .ends_with(&format!("but the last {failed} writes FAILED")),
        "{report}"
    );
}

#[test]
fn a_slow_disk_is_a_fault_from_which_the_cluster_must_recover() {
    let report = run(
        "duration = '7s'\ncluster.nodes = 3\nworkload.registers = { keys = 5, rate = 100 }
        disk.slow = { nodes = [1, 2], factor = 3, at = '1500ms', lasts = '500ms' }",
    );
    assert!(
        report.to_string().contains("faults        2 slow disks"),
        "{report}"
    );
    assert_eq!(
        report.judgement.service[&Service::Recovers].cases(),
        1,
        "{report}"
    );
}

#[test]
fn a_queued_disk_at_half_load_is_green_and_quick_with_any_number_of_partitions() {
    let p99_us = |partitions: u32| {
        let report = run(&format!(
            "duration = '2s'\ncluster = {{ nodes = 3, partitions = {partitions} }}
            disk = {{ read = '4ms', device = {{}} }}\nworkload.ycsb = {{ mix = 'c', keys = 100, rate = 120 }}"
        ));
        assert_eq!(report.verdict, "green", "{report}");
        report.gets.latency.p99_us
    };
    assert!(p99_us(64) < 2 * p99_us(8));
}

#[test]
fn a_pause_has_a_detection_time_unless_it_ends_first() {
    let detection_us = |lasts: &str| {
        let text = format!("duration = '4s'\nfault.pause = {{ at = '1s', lasts = '{lasts}', node = 2 }}");
        run(&text).measurements.detect_first_us
    };
    assert!(detection_us("3s").is_some_and(|us| us < 3_000_000));
    assert_eq!(detection_us("1ms"), None);
}

#[test]
fn zero_needs_no_unit() {
    let parse = |zero: &str| format!("rest = {zero}\nworkload.think = {zero}").parse::<ScenarioFile>();
    assert_eq!(parse("0").unwrap(), parse("'0s'").unwrap());
    assert!(parse("1").unwrap_err().to_string().contains("with its unit"));
}
