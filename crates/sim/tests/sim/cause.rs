//! Tests that the cause of each planted bug, and of each scenario in `cause/`, describes the right mechanism
//! and agrees with the trace.

use std::path::Path;

use cartwheel_sim::cause::{Cause, Effort};
use cartwheel_sim::report::{CheckResult, Exemption, Invariant, Violation, ViolationKind};
use cartwheel_sim::shrink::Failure;
use cartwheel_sim::trace::{Format, Recording};
use cartwheel_sim::{Report, ScenarioFile, swarm};
use serde_json::Value;

const EFFORT: Effort<'static> = Effort {
    seeds: None,
    threads: 2,
    may_continue: &|| true,
};

/// Each planted bug, with a fragment that describes what its nodes do wrong.
const MECHANISMS: [(&str, &str); 20] = [
    ("actor-from-clock", "both issued dots under the same actor"),
    ("amnesia-reuses-actor", "restarted the counter of its old actor"),
    ("claim-ignores-wrap", "as a home twice"),
    ("errors-are-votes", "had replied with an error"),
    (
        "fallback-asleep-after-restart",
        "never tried to deliver the hint since",
    ),
    ("forward-raw-put", "the client's original put"),
    ("handoff-to-self", "handoff confirmation from only"),
    ("hints-bound-to-node", "stored no hint for any of them"),
    ("incarnation-from-clock", "clock jumps 60 min back"),
    (
        "metadata-tie-prefers-local",
        "neither node knew of the other's change",
    ),
    ("prune-on-receive", "so it was truncated when"),
    ("reap-ignores-fallbacks", "agreed despite its copy"),
    ("reap-on-quorum", "went ahead when only"),
    ("reap-with-home-down", "but not n3"),
    ("receive-keeps-incarnation", "from the value in that copy"),
    ("repair-treats-missing-as-stale", "before the reaping"),
    ("retry-new-coordinator", "under a different request ID"),
    ("tie-by-arrival", "each node kept the one it already had"),
    ("vectors-without-dots", "The client sent the context"),
    ("w-counts-partitions", "had only its own copy"),
];

fn planted(name: &str) -> ScenarioFile {
    let file =
        Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../../sim-scenarios/tests/museum/{name}.toml"));
    ScenarioFile {
        flaw: name.parse().ok(),
        ..ScenarioFile::load(&file).unwrap()
    }
}

#[test]
#[ignore = "second tier: slow"]
fn each_chain_describes_the_mechanism_and_refers_to_trace_events() {
    for (name, mechanism) in MECHANISMS {
        let scenario = planted(name);
        let (report, recording) = scenario.run_recorded(scenario.seed.unwrap_or(1));
        let cause = Cause::of_recording(&report, &recording).unwrap();
        assert!(
            cause.to_string().contains(mechanism) && cause.sentences.len() <= 5,
            "{name}: {cause}"
        );
        check_events(name, &cause, &recording);
    }
}

/// Checks that each sentence refers to a trace event that matches its time, its node or its key.
fn check_events(name: &str, cause: &Cause, recording: &Recording) {
    let mut trace = Vec::new();
    recording.write(Format::JsonLines, &mut trace).unwrap();
    let lines: Vec<&str> = std::str::from_utf8(&trace).unwrap().lines().collect();
    for sentence in &cause.sentences {
        let Some(seq) = sentence.event else {
            panic!("{name}: {}", sentence.text)
        };
        let event: Value = serde_json::from_str(lines[seq as usize - 1]).unwrap();
        let ms = event["time_ns"].as_u64().unwrap() / 1_000_000;
        let time = format!("{}.{:03} s", ms / 1_000, ms % 1_000);
        let node = event["node"].as_str().unwrap();
        let is_of_key = event["key"].as_str() == cause.key.as_deref();
        assert!(
            sentence.text.contains(&time) || sentence.text.contains(node) || is_of_key,
            "{name}: {event}"
        );
    }
}

/// Each scenario in `cause/`, with the fragments that its cause must contain and those of harmless faults
/// that it must not.
const FAILURES: [(&str, &[&str], &[&str]); 26] = [
    (
        "strict-put",
        &[
            "n1 remained paused",
            "(n2 cannot write to its disk)",
            "was `strict`",
        ],
        &["(n4 crashes)", "are slow"],
    ),
    (
        "refused-hints",
        &["(n3 is killed)", "no room for one (`hint_bytes_max`)"],
        &["are slow"],
    ),
    ("queued-disks", &["(`disk.slow`)", "(`disk.device`)"], &["clock"]),
    (
        "busy-clients",
        &["(`network.client`)", "had to wait (`clients`, `rate`)"],
        &["the fault at"],
    ),
    (
        "two-empty-founders",
        &[
            "n1 lost it due to the fault at 3.000 s",
            "n2 lost it due to the fault at 3.000 s",
            "during the fault at 2.000 s (n3 is cut off)",
        ],
        &["at 0.300 s (", "clock"],
    ),
    (
        "full-disk-and-crash",
        &["(the disk of n2 is full)", "(n1 crashes)"],
        &["at 0.300 s (", "clock"],
    ),
    (
        "slow-disks",
        &["a disk that is 100 times slower (`disk.slow`)"],
        &["the fault at"],
    ),
    (
        "rare-anti-entropy",
        &[
            "(n3 cannot write to its disk)",
            "every 1m (`anti_entropy_interval`)",
        ],
        &["(n1 crashes)", "clock"],
    ),
    (
        "fault-of-another-key",
        &[
            "n1 lost it due to the fault at 3.000 s (records on n1 are corrupted)",
            "n3 lost it due to the fault at 3.000 s",
        ],
        &["at 2.000 s ("],
    ),
    (
        "repaired-loss",
        &[
            "n1 lost it due to the fault at 4.500 s",
            "n3 had gone down due to the fault at 1.000 s (n3 crashes)",
        ],
        &["at 2.000 s ("],
    ),
    (
        "lost-fallbacks",
        &[
            "Only n5 and n6 ever stored",
            "missed a message that the network lost during the fault at 1.000 s",
        ],
        &[],
    ),
    (
        "lying-syncs",
        &[
            "n2 had only pretended to sync it during the fault at 1.000 s (the disk of n2 skips \
             syncs), and lost it due to the fault at 2.500 s",
        ],
        &["are slow"],
    ),
    (
        "old-disks",
        &[
            "n1 lost it due to the fault at 3.000 s (n1 gets a stale disk)",
            "(n3 is cut off)",
        ],
        &["is killed"],
    ),
    (
        "lowered-w",
        &[
            "(n1 is cut off)",
            "(n1 loses its disk)",
            "had `w = 1`, as set by the fault at 0.200 s",
        ],
        &[],
    ),
    (
        "clock-ahead",
        &[
            "(`last_write_wins`)",
            "the clock of n2 was 3.000 s ahead",
            "came from the fault at 1.000 s (n2's clock jumps 3 s ahead)",
        ],
        &["n3's clock"],
    ),
    (
        "clock-behind",
        &[
            "the clock of n1 was 2.000 s behind",
            "came from the fault at 1.000 s (n1's clock jumps 2 s back)",
        ],
        &["crashes"],
    ),
    (
        "clock-offsets",
        &["The timestamps are in the wrong order", "`clock.offset_max`"],
        &["clock jumps"],
    ),
    (
        "clock-ticks",
        &["both have the timestamp", "steps of 1s (`clock.tick`)"],
        &["ahead"],
    ),
    (
        "lost-increment",
        &[
            "to the counter, but in the end no node has it",
            "(n1 loses its disk)",
            "(n1 is cut off)",
        ],
        &[],
    ),
    (
        "returning-element",
        &[
            "which removes e",
            "n2 lost it due to the fault at 1.900 s",
            "(n2 is cut off)",
        ],
        &[],
    ),
    (
        "stale-in-partition",
        &[
            "stale read",
            "lost during the fault at 1.000 s",
            "(a sloppy quorum)",
        ],
        &[],
    ),
    (
        "stale-after-crash",
        &[
            "turns off `hints`",
            "n3 had gone down due to the fault at 1.000 s",
            "R + W ≤ N",
        ],
        &[],
    ),
    (
        "two-homes-down",
        &[
            "n1 had gone down due to the fault at 1.000 s",
            "n2 had gone down due to the fault at 1.500 s",
        ],
        &["clock"],
    ),
    (
        "three-homes-down",
        &["n2 had gone down due to the fault at 0.900 s"],
        &["in flight"],
    ),
    (
        "failing-disks",
        &["(the disk of n1 is full)", "(n2 cannot write to its disk)"],
        &[],
    ),
    (
        "no-time-to-settle",
        &[
            "n3 had gone down due to the fault at 3.000 s",
            "(`settle`) ran out 0.100 s later",
        ],
        &[],
    ),
];

/// Returns a scenario from `cause/` and the report of its first failing seed.
pub fn failing(name: &str) -> (ScenarioFile, Report) {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/sim/cause/{name}.toml"));
    let scenario = ScenarioFile::load(&file).unwrap();
    let report = (1..=8)
        .map(|seed| scenario.run(seed))
        .find(|report| !report.expectations_hold);
    (scenario, report.unwrap_or_else(|| panic!("{name} does not fail")))
}

#[test]
#[ignore = "second tier: slow"]
fn a_chain_names_the_faults_that_touched_its_write_or_request_and_no_others() {
    for (name, says, harmless) in FAILURES {
        let (scenario, report) = failing(name);
        let (_, recording) = scenario.run_recorded(report.seed);
        let cause = Cause::of_recording(&report, &recording).unwrap();
        let text = cause.to_string();
        assert!(says.iter().all(|words| text.contains(words)), "{name}: {text}");
        assert!(
            !harmless.iter().any(|words| text.contains(words)),
            "{name}: {text}"
        );
        check_events(name, &cause, &recording);
    }
}

#[test]
#[ignore = "second tier: slow"]
fn other_seeds_name_no_harmless_fault() {
    let (scenario, report) = failing("fault-of-another-key");
    let cause = scenario
        .explain(
            &report,
            &Effort {
                seeds: Some(6),
                ..EFFORT
            },
        )
        .unwrap();
    let last = &cause.sentences.last().unwrap().text;
    let openings = [
        "The failure requires the fault at 3.000 s",
        "Both faults are required: with the fault at 3.000 s",
    ];
    assert!(
        openings.iter().any(|opening| last.starts_with(opening)) && !last.contains("2.000 s"),
        "{last}"
    );
}

#[test]
#[ignore = "second tier: slow"]
fn two_of_three_faults_are_not_called_sufficient() {
    let (scenario, report) = failing("three-homes-down");
    let cause = scenario.explain(&report, &EFFORT).unwrap();
    assert!(
        cause
            .sentences
            .last()
            .unwrap()
            .text
            .starts_with("The failure requires"),
        "{cause}"
    );
}

#[test]
fn structured_violations_are_omitted_from_json() {
    let (_, report) = failing("repaired-loss");
    let lost = report.judgement.violations_of("NoLostAck").next().unwrap();
    assert_eq!(
        (lost.kind, lost.exemption),
        (ViolationKind::Lost, Some(Exemption::LastCopyDestroyed))
    );
    assert!(report.lost[0].starts_with(&format!("{} ", lost.write.unwrap())));
    assert!(report.lost[0].contains(lost.key.as_deref().unwrap()));

    let read: Report = serde_json::from_str(&serde_json::to_string(&report).unwrap()).unwrap();
    assert!(read.judgement.violations.is_empty() && read.judgement == report.judgement);
}

#[test]
#[ignore = "second tier: slow"]
fn other_seeds_decide_which_fault_is_required() {
    let last = |name| {
        let scenario = planted(name);
        let cause = scenario.explain(&scenario.run(1), &EFFORT).unwrap();
        cause.sentences.last().unwrap().text.clone()
    };
    assert!(
        last("amnesia-reuses-actor")
            .starts_with("The failure requires the fault at 4.000 s (n1 loses 1 record): ")
    );
    assert!(last("vectors-without-dots").starts_with("The run has no faults, and 20 of 20 seeds"));
}

#[test]
fn two_writes_with_one_dot_are_not_blamed_on_clocks() {
    let mut scenario = planted("amnesia-reuses-actor");
    scenario.visit.drain(1..3);
    let (report, recording) = scenario.run_recorded(1);
    let cause = Cause::of_recording(&report, &recording).unwrap().to_string();
    assert!(
        cause.contains("assigned to two writes") && !cause.contains("last-write-wins"),
        "{cause}"
    );
}

#[test]
#[ignore = "second tier: slow"]
fn a_write_that_was_deleted_is_lost_because_an_older_one_is_back() {
    let (mut report, recording) = planted("reap-with-home-down").run_recorded(0);
    let violations = &mut report.judgement.violations;
    violations.retain(|violation| violation.kind != ViolationKind::Returned);

    let cause = Cause::of_recording(&report, &recording).unwrap().to_string();
    assert!(cause.contains(" back, which w"), "{cause}");
}

#[test]
fn a_passing_run_has_no_cause() {
    let scenario = ScenarioFile {
        flaw: None,
        ..planted("amnesia-reuses-actor")
    };
    assert!(scenario.explain(&scenario.run(1), &EFFORT).is_none());
}

#[test]
#[ignore = "second tier: slow"]
fn listing_the_random_faults_does_not_change_a_run() {
    for seed in 0..12 {
        let scenario = swarm::scenario(seed);
        assert_eq!(
            scenario.with_listed_faults(seed).run(seed).trace_digest,
            scenario.run(seed).trace_digest,
            "{seed}"
        );
    }
}

#[test]
fn a_link_fault_is_named_only_if_it_made_the_write_late() {
    let links = "from = [1, 2, 3], to = [1, 2, 3]";
    for (latency, fault, is_named) in [
        (
            "300ms",
            format!("kind = 'late_link', percent = 1, by = '1s', {links}"),
            false,
        ),
        (
            "300ms",
            format!("kind = 'late_link', percent = 100, by = '1us', {links}"),
            false,
        ),
        (
            "300ms",
            format!("kind = 'narrow_link', kib = 100000, {links}"),
            false,
        ),
        (
            "1ms",
            format!("kind = 'late_link', percent = 100, by = '1s', {links}"),
            true,
        ),
        ("1ms", format!("kind = 'narrow_link', kib = 1, {links}"), true),
    ] {
        let text = format!(
            "duration = '1s'\ncluster = {{ nodes = 3, r = 1, w = 1 }}\nnetwork.write = '{latency}'\n\
             workload.cart = {{ clients = 2, carts = 1, think = '100ms' }}\nexpect.stale_reads_max = 0\n\
             fault = [{{ at = '1ms', {fault} }}]"
        );
        let scenario: ScenarioFile = text.parse().unwrap();
        let cause = scenario
            .explain(
                &scenario.run(1),
                &Effort {
                    seeds: Some(0),
                    ..EFFORT
                },
            )
            .unwrap();
        assert_eq!(
            cause.sentences[1].text.contains("the fault at"),
            is_named,
            "{fault}: {cause}"
        );
    }
}

#[test]
fn the_verdict_the_summary_and_the_cause_concern_the_same_one_of_two_violations() {
    let (green, recording) = planted("amnesia-reuses-actor").with_flaw(None).run_recorded(1);
    for other in [
        Invariant::NoResurrect,
        Invariant::OncePerRequest,
        Invariant::TreeTruth,
    ] {
        let mut report = green.clone();
        for invariant in [Invariant::DotUnique, other] {
            let sentence = format!("an example of {invariant}");
            report.oracles.insert(
                invariant.to_string(),
                CheckResult::Broken {
                    cases: 1,
                    violations: 1,
                    examples: vec![sentence.clone()],
                },
            );
            report
                .judgement
                .violations
                .push(Violation::default().found_by(invariant, sentence));
        }
        let failure = Failure::of(&report).unwrap();
        let cause = Cause::of_recording(&report, &recording).unwrap();
        assert_eq!(cause.sentences[0].text, failure.summary(&report) + ".");
        assert!(
            report
                .to_string()
                .contains(&format!("({},", failure.check(&report))),
            "{report}"
        );
    }
}

#[test]
fn a_chain_without_a_rule_ends_with_the_last_events_of_its_key() {
    let (mut report, recording) = planted("amnesia-reuses-actor").run_recorded(1);
    report
        .judgement
        .violations
        .iter_mut()
        .for_each(|violation| violation.kind = ViolationKind::Other);
    let cause = Cause::of_recording(&report, &recording).unwrap();
    assert!(
        cause.sentences[1]
            .text
            .starts_with("The last events of carts/cart-0"),
        "{cause}"
    );
    assert_eq!(cause.sentences.len(), 4);
    check_events("no rule", &cause, &recording);
}

/// Returns the chain for the run of `scenario`, as if no rule knew its violation.
fn chain_without_rule(scenario: &ScenarioFile) -> String {
    let (mut report, recording) = scenario.run_recorded(1);
    for violation in &mut report.judgement.violations {
        violation.kind = ViolationKind::Other;
    }
    Cause::of_recording(&report, &recording).unwrap().to_string()
}

#[test]
fn a_chain_without_a_rule_shows_the_options_and_replies_of_its_request() {
    let chain = chain_without_rule(&planted("errors-are-votes"));
    for part in [
        "was answering the get",
        "with notfound_ok = true",
        "had received `",
    ] {
        assert!(chain.contains(part), "{chain}");
    }
}

#[test]
#[ignore = "second tier: slow"]
fn a_chain_without_a_rule_shows_the_last_stop_of_its_node() {
    let chain = chain_without_rule(&planted("fallback-asleep-after-restart"));
    assert!(chain.contains("had last stopped at"), "{chain}");
}
