//! Tests that a report gets client requests, latencies and lost writes right.

use cartwheel_sim::replay::Question;
use cartwheel_sim::scenario::{Counter, Span};
use cartwheel_sim::{Report, ScenarioFile};

fn scenario(seconds: u32, tables: &str) -> ScenarioFile {
    let text = format!(
        "name = \"small\"\nabout = \"\"\nduration = \"{seconds}s\"\nsettle = \"60s\"\n[cluster]\nnodes \
         = 3\n{tables}"
    );
    text.parse().unwrap_or_else(|error| panic!("{error}"))
}

fn report(seconds: u32, tables: &str) -> Report {
    scenario(seconds, tables).run(1)
}

const THINK: &str = "think = { exponential = { mean = \"20ms\" } }";

#[test]
#[ignore = "second tier: slow"]
fn requests_to_a_paused_node_time_out() {
    for fault in ["pause", "suspend"] {
        let with_retries = |retries| {
            let tables = format!(
                "[workload.cart]\nclients = 6\ncarts = 20\nretries = {retries}\n{THINK}
                [[fault]]\n{fault} = {{ at = \"1s\", lasts = \"4s\", node = 2 }}"
            );
            report(6, &tables)
        };
        let failing = with_retries(0);
        assert!(
            failing.gets.failed.timeout + failing.puts.failed.timeout > 0,
            "{fault}:\n{failing}"
        );
        let retrying = with_retries(2);
        assert_eq!(
            retrying.gets.failed.total() + retrying.puts.failed.total(),
            0,
            "{fault}:\n{retrying}"
        );
        // An attempt times out after `request_timeout`, which is one second, and the next node responds
        // quickly.
        assert!(
            retrying.gets.latency.max_us.max(retrying.puts.latency.max_us) < 2_000_000,
            "{retrying}"
        );
        for report in [failing, retrying] {
            assert_eq!(report.verdict, "green", "{fault}: {:?}", report.explanations());
        }
    }
}

/// The clients only write. Without anti-entropy, the simulator then reads the keys itself to trigger read
/// repair.
#[test]
fn reads_of_the_simulator_are_not_counted() {
    let tables = format!(
        "r = 1\nw = 1\nhints = false\nanti_entropy = false
        [workload.registers]\nclients = 4\nkeys = 40\nread = 0\n{THINK}
        [[fault]]\ncrash = {{ at = \"100ms\", lasts = \"2500ms\", node = 3 }}"
    );
    let report = report(3, &tables);
    assert!(report.count(Counter::ReadRepairs) > 0, "{report}");
    let counted = [Counter::StaleReads, Counter::SiblingReads].map(|counter| report.count(counter));
    assert_eq!((counted, report.siblings_max), ([0, 0], 0));
}

#[test]
#[ignore = "second tier: slow"]
fn a_node_that_crashes_while_it_is_down_stays_down_until_the_later_end() {
    for second in ["crash", "restart", "wipe_disk"] {
        let tables = format!(
            "[workload.cart]\nclients = 1\ncarts = 1\n{THINK}
            [[fault]]\ncrash = {{ at = \"1s\", lasts = \"2s\", node = 3 }}
            [[fault]]\n{second} = {{ at = \"2s\", lasts = \"4s\", node = 3 }}
            [[fault]]\ncrash = {{ at = \"4s\", lasts = \"1s\", node = 3 }}"
        );
        let is_up = |ms| {
            let until = Some(Span::from_ms(ms));
            let node = Some("n3".into());
            let question = Question {
                until,
                node,
                ..Question::default()
            };
            scenario(8, &tables)
                .replay(1, &question)
                .expect("the run is longer")
                .0
                .nodes[0]
                .is_up
        };
        assert_eq!(
            [500, 1_500, 3_500, 5_500, 6_500].map(is_up),
            [true, false, false, false, true],
            "{second}"
        );
    }
}

#[test]
fn last_write_wins_loses_no_write_that_a_later_put_has_overwritten() {
    let with_clocks = |offset_max| {
        let tables = format!(
            "last_write_wins = true\n[clock]\noffset_max = \"{offset_max}\"
            [workload.registers]\nclients = 1\nkeys = 2\nread = 0\n{THINK}"
        );
        report(5, &tables)
    };
    let exact = with_clocks("0s");
    assert!(exact.acked_writes > 100 && exact.lost_writes == 0, "{exact}");
    let wrong = with_clocks("2s");
    assert!(
        wrong.lost_writes > 0 && wrong.lost_writes < wrong.acked_writes,
        "{wrong}"
    );
}

#[test]
fn the_loading_phase_of_ycsb_counts_neither_in_latencies_nor_in_the_availability() {
    let report = report(
        3,
        &format!("[workload.ycsb]\nmix = \"c\"\nclients = 2\nkeys = 200\n{THINK}"),
    );
    assert_eq!(
        (report.count(Counter::BlindPuts), report.puts.attempted),
        (200, 0)
    );
    assert!(report.gets.succeeded > 0);
}

/// Two clients cannot make 2,000 visits a second.
#[test]
#[ignore = "second tier: slow"]
fn visits_that_never_began_are_counted() {
    let report = report(
        2,
        "[workload.registers]\nclients = 2\nkeys = 50\nread = 0\nrate = 2000",
    );
    let begun = report.puts.attempted;
    let missed = report.count(Counter::MissedVisits);
    assert!(
        missed > 1_000 && (3_700..4_300).contains(&(begun + missed)),
        "{begun} + {missed}"
    );
}

#[test]
fn the_downtime_of_a_client_does_not_count_as_latency() {
    let tables = format!(
        "[workload.registers]\nclients = 4\nkeys = 50\nread = 0\ncrash = 0.2\n{THINK}
        restart_after = {{ fixed = {{ value = \"2s\" }} }}"
    );
    let report = report(10, &tables);
    assert!(
        report.count(Counter::ClientCrashes) > 0 && report.puts.latency.max_us < 1_000_000,
        "{report}"
    );
}
