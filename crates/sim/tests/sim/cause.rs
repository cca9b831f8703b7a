//! Tests that the cause of each planted bug tells its mechanism, and agrees with the trace.

use std::path::Path;

use cartwheel_sim::cause::{Cause, Effort, explain, with_listed_faults};
use cartwheel_sim::trace::Format;
use cartwheel_sim::{Scenario, run, run_recorded, swarm};
use serde_json::Value;

const EFFORT: Effort<'static> = Effort { seeds: None, threads: 2, may_continue: &|| true };

/// Each planted bug, and words for what its nodes do wrong.
const MECHANISMS: [(&str, &str); 20] = [
    ("actor-from-clock", "each counted under the same actor"),
    ("amnesia-reuses-actor", "began to count again under its old actor"),
    ("claim-ignores-wrap", "as a home twice"),
    ("errors-are-votes", "had replied with an error"),
    ("fallback-asleep-after-restart", "never tried to deliver the hint since"),
    ("forward-raw-put", "the client's put itself"),
    ("handoff-to-self", "handed it over to only"),
    ("hints-bound-to-node", "stored no hint for any of them"),
    ("incarnation-from-clock", "clock jumps 60 min back"),
    ("metadata-tie-prefers-local", "neither node knew of the other change"),
    ("prune-on-receive", "so it was cut when"),
    ("reap-ignores-fallbacks", "agreed in spite of its copy"),
    ("reap-on-quorum", "went ahead when only"),
    ("reap-with-home-down", "but not n3"),
    ("receive-keeps-incarnation", "from the count in that copy"),
    ("repair-treats-missing-as-stale", "before the reaping"),
    ("retry-new-coordinator", "under another request id"),
    ("tie-by-arrival", "each kept the one that it had already"),
    ("vectors-without-dots", "The client sent the context"),
    ("w-counts-partitions", "had only its own copy"),
];

fn planted(name: &str) -> Scenario {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../../sim-scenarios/museum/{name}.toml"));
    Scenario { flaw: name.parse().ok(), ..Scenario::load(&file).unwrap() }
}

#[test]
fn each_chain_tells_the_mechanism_and_names_events_of_the_trace() {
    for (name, mechanism) in MECHANISMS {
        let scenario = planted(name);
        let (report, recording) = run_recorded(&scenario, scenario.seed.unwrap_or(1));
        let cause = Cause::of_recording(&report, &recording).unwrap();
        assert!(cause.to_string().contains(mechanism) && cause.sentences.len() <= 5, "{name}: {cause}");
        let mut trace = Vec::new();
        recording.write(Format::JsonLines, &mut trace).unwrap();
        let lines: Vec<&str> = std::str::from_utf8(&trace).unwrap().lines().collect();
        for sentence in &cause.sentences {
            let Some(seq) = sentence.event else { panic!("{name}: {}", sentence.text) };
            let event: Value = serde_json::from_str(lines[seq as usize - 1]).unwrap();
            let ms = event["time_ns"].as_u64().unwrap() / 1_000_000;
            let (time, node) =
                (format!("{}.{:03} s", ms / 1_000, ms % 1_000), event["node"].as_str().unwrap());
            let is_of_key = event["key"].as_str() == cause.key.as_deref();
            assert!(
                sentence.text.contains(&time) || sentence.text.contains(node) || is_of_key,
                "{name}: {event}"
            );
        }
    }
}

#[test]
fn other_seeds_decide_which_fault_it_takes() {
    let last = |name| {
        let scenario = planted(name);
        let cause = explain(&scenario, &run(&scenario, 1), &EFFORT).unwrap();
        cause.sentences.last().unwrap().text.clone()
    };
    assert!(last("amnesia-reuses-actor").starts_with("It takes the fault at 4.000 s (n1 loses 1 record): "));
    assert!(last("vectors-without-dots").starts_with("The run has no fault, and 20 of 20 seeds"));
}

#[test]
fn two_writes_with_one_dot_are_not_blamed_on_clocks() {
    let mut scenario = planted("amnesia-reuses-actor");
    scenario.visit.drain(1..3);
    let (report, recording) = run_recorded(&scenario, 1);
    let cause = Cause::of_recording(&report, &recording).unwrap().to_string();
    assert!(cause.contains("names two writes") && !cause.contains("last-write-wins"), "{cause}");
}

#[test]
fn a_green_run_has_no_cause() {
    let scenario = Scenario { flaw: None, ..planted("amnesia-reuses-actor") };
    assert!(explain(&scenario, &run(&scenario, 1), &EFFORT).is_none());
}

#[test]
fn listing_the_random_faults_does_not_change_a_run() {
    for seed in 0..12 {
        let scenario = swarm::scenario(seed);
        assert_eq!(
            run(&with_listed_faults(&scenario, seed), seed).trace_digest,
            run(&scenario, seed).trace_digest,
            "{seed}"
        );
    }
}
