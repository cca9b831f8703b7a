//! Tests the verdicts of small runs, in which at most one thing goes wrong.

use cartwheel_core::flaw::Flaw;
use cartwheel_sim::replay::Question;
use cartwheel_sim::report::Exemption;
use cartwheel_sim::scenario::Span;
use cartwheel_sim::shrink::Failure;
use cartwheel_sim::{Report, ScenarioFile};

use crate::scenarios::load;

fn scenario(times: &str, tables: &str) -> ScenarioFile {
    let text = format!("name = \"small\"\nabout = \"\"\n{times}\n[cluster]\nnodes = 3\n{tables}");
    text.parse().unwrap_or_else(|error| panic!("{error}"))
}

/// Two clients that continuously fill carts.
const CARTS: &str = "
[workload.cart]
clients = 2
carts = 2
think = { exponential = { mean = \"50ms\" } }
";

/// All homes lose the first key.
const WIPES: &str = "
[[fault]]
wipe_key = { at = \"4s\", node = 1, keys = [0] }
[[fault]]
wipe_key = { at = \"4s\", node = 2, keys = [0] }
[[fault]]
wipe_key = { at = \"4s\", node = 3, keys = [0] }
";

#[test]
fn the_loss_of_all_copies_is_found_in_every_workload() {
    for workload in [
        "registers]\nread = 0",
        "data_types]\nof = \"counter\"",
        "data_types]\nof = \"set\"",
    ] {
        let tables = format!(
            "[workload.{workload}\nclients = 1\nkeys = 1\nrate = 1\n{WIPES}
            [[visit]]\nat = \"1s\"\nclient = 1\nkey = 0\ndoes = \"add_blindly\"\nwrite = {{ node = 1 }}"
        );
        let report = scenario("duration = \"5s\"\nsettle = \"30s\"", &tables).run(1);
        assert_eq!(report.verdict, "red", "{workload}");
        assert_eq!(
            report.judgement.exemptions.get(&Exemption::LastCopyDestroyed),
            Some(&1),
            "{report}"
        );
    }
}

fn has_violation(report: &Report, check: &str) -> bool {
    report
        .judgement
        .violations
        .iter()
        .any(|violation| violation.check == check)
}

#[test]
fn what_only_a_destroyed_write_had_replaced_may_return() {
    let report = load("tests/regressions/damaged-disk-passes-on-its-writes.toml").run(1);
    assert!(
        has_violation(&report, "NoLostAck") && !has_violation(&report, "NoResurrect"),
        "{report}"
    );
}

#[test]
fn a_destroyed_write_does_not_excuse_the_return_of_other_versions() {
    let tables = format!(
        "hints = false
        reap_after = \"300ms\"
        [workload.cart]\nclients = 1\ncarts = 2\nrate = 1
        [[visit]]\nat = \"1s\"\nclient = 1\ncart = 0\ndoes = \"add_blindly\"\nwrite = {{ node = 1 }}
        [[visit]]\nat = \"2s\"\nclient = 1\ncart = 1\ndoes = \"add_blindly\"\nwrite = {{ node = 1 }}
        [[visit]]\nat = \"6s\"\nclient = 1\ncart = 1\ndoes = \"delete\"
        read = {{ node = 1 }}\nwrite = {{ node = 1 }}
        [[fault]]\ncrash = {{ at = \"5s\", lasts = \"15s\", node = 3 }}
        {WIPES}"
    );
    let scenario = scenario("duration = \"21s\"\nsettle = \"60s\"", &tables);
    let report = scenario.with_flaw(Some(Flaw::ReapOnQuorum)).run(1);
    assert!(
        report
            .judgement
            .exemptions
            .contains_key(&Exemption::LastCopyDestroyed),
        "{report}"
    );
    let mut found = report
        .judgement
        .violations
        .iter()
        .filter(|violation| violation.check == "NoResurrect");
    assert!(
        found.any(|violation| violation.sentence.contains("is shown again")),
        "{report}"
    );
}

/// The node that coordinates the delete crashes before it has written anything.
#[test]
fn a_delete_that_was_never_executed_does_not_explain_a_loss() {
    let tables = format!(
        "[disk]
        write = {{ fixed = {{ value = \"20ms\" }} }}
        [workload.cart]
        clients = 1
        carts = 1
        rate = 1
        retries = 0
        [[visit]]
        at = \"1s\"
        client = 1
        cart = 0
        does = \"add_blindly\"
        write = {{ node = 1 }}
        [[visit]]
        at = \"3s\"
        client = 1
        cart = 0
        does = \"delete\"
        read = {{ node = 2 }}
        write = {{ node = 1 }}
        [[fault]]
        crash = {{ at = \"3015ms\", lasts = \"100ms\", node = 1 }}
        {WIPES}"
    );
    let report = scenario("duration = \"6s\"\nsettle = \"30s\"", &tables).run(1);
    assert_eq!(report.lost_writes, 1, "{:?}", report.explanations());
}

#[test]
fn a_pause_ends_with_all_other_faults() {
    for fault in ["pause", "suspend"] {
        let tables = format!("{CARTS}\n[[fault]]\n{fault} = {{ at = \"4s\", lasts = \"5m\", node = 2 }}");
        let report = scenario("duration = \"5s\"\nsettle = \"30s\"", &tables).run(1);
        assert_eq!(report.verdict, "green", "{fault}: {:?}", report.explanations());
    }
}

#[test]
fn visits_begin_in_the_order_of_their_times() {
    let tables = "
        [workload.cart]\nclients = 1\ncarts = 2\nrate = 1
        [[visit]]\nat = \"4s\"\nclient = 1\ncart = 1\nread = { node = 1 }
        [[visit]]\nat = \"1s\"\nclient = 1\ncart = 0\nread = { node = 1 }";
    let (_, explicit) = scenario("duration = \"5s\"\nsettle = \"30s\"", tables).run_and_spell_out(1);
    let visits: Vec<_> = explicit
        .visit
        .iter()
        .map(|visit| (visit.cart, visit.at))
        .collect();
    assert_eq!(visits, [(0, Span::from_ms(1_000)), (1, Span::from_ms(4_000))]);
}

#[test]
fn a_replay_can_stop_in_the_phase_of_rest() {
    let scenario = scenario("duration = \"2s\"\nsettle = \"5s\"\nrest = \"20s\"", CARTS);
    let question = Question {
        until: Some(Span::from_ms(8_000)),
        ..Question::default()
    };
    let (situation, _) = scenario.replay(1, &question).expect("the run takes 22 seconds");
    assert!(!situation.is_over);
}

/// With this bug the nodes never agree. A run with too little time would also fail, but for a different
/// reason.
#[test]
#[ignore = "second tier: slow"]
fn a_shrunk_run_fails_although_it_has_enough_time() {
    let failing =
        load("tests/museum/incarnation-from-clock.toml").with_flaw(Some(Flaw::IncarnationFromClock));
    let shrunk = failing.shrink_failure(1, &|| true).expect("the run fails");
    let with_time = ScenarioFile {
        settle: failing.settle,
        ..shrunk.scenario.clone()
    };
    assert_eq!(
        Failure::of(&with_time.run(shrunk.report.seed)),
        Some(shrunk.failure)
    );
}

#[test]
fn nothing_holds_in_a_run_without_requests() {
    let tables = "[workload.registers]\nkeys = 1\nclients = 1\nthink = { fixed = { value = \"1000s\" } }
        [expect]\navailability_min = 0.5";
    let report = scenario("duration = \"1s\"\nsettle = \"5s\"", tables).run(1);
    assert!(!report.expectations_hold);
    assert!(
        report
            .judgement
            .guarantees
            .values()
            .all(|result| result.cases() == 0),
        "{report}"
    );
    assert!(
        ["AtRest", "ListingTruth", "NoLostAck"]
            .iter()
            .all(|oracle| !report.has_checked(oracle)),
        "{report}"
    );
    let json = serde_json::to_value(&report).unwrap();
    assert!(
        json["availability"].is_null() && json["puts"]["latency"]["p99_us"].is_null(),
        "{json}"
    );
    assert_eq!(json["guarantees"]["Kept"]["outcome"], "not_checked");

    let mut read: Report = serde_json::from_value(json.clone()).unwrap();
    read.expectations = report.expectations;
    assert_eq!(serde_json::to_value(read).unwrap(), json);
}

#[test]
fn replicas_that_nothing_repairs_are_reported_as_different() {
    for workload in ["registers]\nread = 0", "data_types]\nof = \"counter\""] {
        let tables = format!(
            "anti_entropy = false\nread_repair = false\nhints = false
            [workload.{workload}\nclients = 30\nkeys = 20\nrate = 50
            [[fault]]\ncrash = {{ at = \"500ms\", lasts = \"1s\", node = 3 }}"
        );
        let report = scenario("duration = \"1s\"\nsettle = \"30s\"", &tables).run(1);
        assert!(
            report.expectations_hold && report.diverged_keys > 0 && !report.has_checked("Converge"),
            "{report}"
        );
        assert!(!report.summary().contains("agree"), "{report}");
    }
}

#[test]
#[ignore = "second tier: slow"]
fn a_run_does_not_end_while_a_write_is_in_flight() {
    let late = "[[fault]]\nlate_link = \
         { at = \"0s\", lasts = \"1s\", from = [1], to = [2], percent = 100, by = \"1h\" }";
    let report = scenario("duration = \"1s\"\nsettle = \"5s\"", &format!("{CARTS}{late}")).run(1);
    assert!(
        report.expectations_hold && report.simulated_ns > 1_800_000_000_000,
        "{report}"
    );
}

#[test]
fn a_bucket_with_one_value_does_not_turn_off_the_checks_of_others() {
    let tables = format!(
        "{CARTS}buckets = 2\n[[fault]]\nset_props = \
         {{ at = \"0s\", node = 1, bucket = 1, allow_mult = false }}"
    );
    let report = scenario("duration = \"2s\"\nsettle = \"30s\"", &tables).run(1);
    assert!(
        ["Regular", "ContextTruth", "NoResurrect", "NoUndo"]
            .iter()
            .all(|oracle| report.has_checked(oracle)),
        "{report}"
    );
}

#[test]
fn settings_that_no_run_can_have_are_refused() {
    for (tables, message) in [
        ("[listing]\nevery = \"0s\"", "listing.every: 0s"),
        ("[clock]\ndrift_max_ppm = 1000000", "clock.drift_max_ppm: 1000000"),
        (
            "[[fault]]\nset_props = { at = \"1s\", node = 1, node_confirms = 4 }",
            "node_confirms: 4",
        ),
    ] {
        let text = format!(
            "name = \"small\"\nabout = \"\"\nduration = \"3s\"\nsettle = \"5s\"\n[cluster]\nnodes = 3\n\
             {CARTS}{tables}"
        );
        let error = text.parse::<ScenarioFile>().expect_err(message).to_string();
        assert!(error.contains(message), "{error}");
    }
}

#[test]
fn load_excuses_some_failed_writes_of_a_run_without_faults_but_not_all() {
    let run = |value_bytes: u32| {
        let timeout = "{ timeout.fixed.value = '1s' }";
        let tables = format!(
            "[network]\nconnections = true\nbandwidth_kib = 100
            [workload]\nvalue_bytes = {value_bytes}
            registers = {{ keys = 1000, clients = 20, rate = 10, read = 0.0, retries = 0, requests = {timeout} }}"
        );
        scenario("duration = '2s'\nsettle = '10m'", &tables).run(1)
    };

    let busy = run(40_000);
    assert!(busy.expectations_hold, "{busy}");
    assert!(busy.judgement.exemptions[&Exemption::Overloaded] > 0);

    let useless = run(120_000);
    assert_eq!(useless.verdict, "red");
    assert!(
        useless
            .judgement
            .violations
            .iter()
            .any(|found| found.sentence.starts_with("no write succeeded"))
    );
}

#[test]
fn a_disk_that_is_always_too_slow_is_no_fault() {
    let tables = format!("[disk]\nread.fixed.value = '200ms'\n{CARTS}requests.timeout.fixed.value = '100ms'");
    let report = scenario("duration = '1s'\nsettle = '1m'", &tables).run(1);
    let mut violations = report.judgement.violations.iter();
    assert!(
        violations.any(|found| found.sentence.starts_with("no get succeeded")),
        "{report}"
    );
}
