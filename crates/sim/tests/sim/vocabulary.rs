//! Tests the names that scenarios accept, their tips, and that stated expectations count.

use cartwheel_sim::ScenarioFile;
use cartwheel_sim::scenario::Counter;

fn parse(text: &str) -> ScenarioFile {
    let scenario: ScenarioFile = text.parse().unwrap_or_else(|error| panic!("{text}: {error}"));
    for written in [scenario.to_file(), scenario.to_file_with_defaults()] {
        assert_eq!(written.parse().as_ref(), Ok(&scenario), "{written}");
    }
    scenario
}

fn error(text: &str) -> String {
    text.parse::<ScenarioFile>().unwrap_err().to_string()
}

#[test]
fn the_names_of_the_manual_mean_the_same() {
    for (theirs, ours) in [
        ("cluster.sloppy_quorum = false", "workload.strict = 1"),
        ("cluster.strict = true", "workload.strict = 1"),
        ("cluster.hinted_handoff = false", "cluster.hints = false"),
        ("cluster.pw = 2", "workload.cart.pw = 2"),
        ("workload.cart.w = 1", "cluster.w = 1"),
        ("cluster.clock_skew = '1s'", "clock.offset_max = '1s'"),
        ("network.loss = '0.7 %'", "network.loss = 0.007"),
        (
            "cluster = { defaults = 'real', n_val = 2, request_timeout_ms = 900 }",
            "cluster = { defaults = 'real', n = 2, request_timeout = '900ms' }",
        ),
        (
            "fault.clock_skew = { node = 1, by = '-5s' }",
            "fault.clock_jump = { node = 1, by_ms = -5000 }",
        ),
        (
            "fault.crash.nodes = ['n1', 3]",
            "fault = [{ crash.node = 1 }, { crash.node = 3 }]",
        ),
    ] {
        assert_eq!(parse(theirs), parse(ours), "{theirs}");
    }
    assert!(error("cluster = { hints = true, hinted_handoff = false }").contains("the same setting"));
}

#[test]
fn pw_and_allow_mult_take_effect() {
    let run = |setting| {
        parse(&format!("duration = '1s'\ncluster = {{ nodes = 3, {setting} }}\nworkload = {{ keys = 1, rate = 100 }}\nfault.crash = {{ node = 1, at = '100ms' }}")).run(1)
    };
    let usual = run("pw = 0");
    assert!(usual.count(Counter::SiblingReads) > 0 && usual.lost_writes == 0);
    assert!(run("pw = 3").puts.latency.p50_us > 10 * usual.puts.latency.p50_us);

    let mut check = |row: &cartwheel_sim::OperationRow<'_>| assert!(row.versions <= Some(1));
    let mut observers = cartwheel_sim::Observers::default();
    observers.on_operation = Some(&mut check);
    let one_value = parse("duration = '1s'\ncluster.allow_mult = false\nworkload = { keys = 1, rate = 100 }");
    let report = one_value.run_observed(1, observers);
    assert!(report.lost_writes > 0);
    assert_eq!(report.count(Counter::SiblingReads), 0);
}

#[test]
fn a_tip_never_names_a_setting_with_another_meaning() {
    for key in [
        "cluster.vnodes",
        "cluster.rw",
        "cluster.read_timeout",
        "expect.availability_max",
        "fault.crash.until",
    ] {
        let error = error(&format!("{key} = 1"));
        assert!(!error.contains("did you mean"), "{error}");
    }
    assert!(error("cluster.hinted_handof = false").ends_with("did you mean `hinted_handoff`?"));
}

#[test]
fn a_stated_expectation_is_checked_or_refused() {
    let unrepaired =
        "duration = '1s'\ncluster = { nodes = 3, hints = false, read_repair = false, anti_entropy = false }
        fault.crash = { at = '500ms', node = 2 }";
    assert!(parse(unrepaired).run(1).expectations_hold);

    let report = parse(&format!("{unrepaired}\nexpect.diverged_keys_max = 0")).run(1);
    assert!(
        !report.expectations_hold && format!("{}", report.brief()).contains("FAILS"),
        "{report}"
    );
    assert!(error("workload.kind = 'data_types'\nexpect.stale_reads_max = 0").contains("not measured"));
}

#[test]
fn partitions_grow_with_the_cluster_unless_they_are_stated() {
    for (cluster, partitions) in [
        ("nodes = 32", 64),
        ("nodes = 40", 128),
        ("nodes = 40, partitions = 64", 64),
    ] {
        assert_eq!(
            parse(&format!("cluster = {{ {cluster} }}")).cluster.partitions,
            partitions
        );
    }
}
