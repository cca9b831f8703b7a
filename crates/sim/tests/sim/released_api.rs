//! Tests the released API, which converts to and from the internal types.

use cartwheel_sim::corpus::Corpus;
use cartwheel_sim::fuzz::{FailurePolicy, fuzz_files_with_corpus};
use cartwheel_sim::scenario::{Counter, Fault, Span};
use cartwheel_sim::shrink::{Failure, Symptom};
use cartwheel_sim::{NodeEvent, NodeStep, Observers, Scenario, ScenarioFile, internal, swarm};

const CRASH: &str = r#"
    name = "crash"
    about = "One of three nodes crashes."
    duration = "500ms"
    settle = "30s"
    workload.cart = { clients = 2, carts = 1, think = { fixed = { value = "100ms" } } }
    fault = [{ crash = { at = "100ms", lasts = "200ms", node = 1 } }]
    expect.happened.crashes = 1
    [cluster]
    nodes = 3
    partitions = 8
"#;

#[test]
fn a_file_holds_everything_that_the_swarm_generates() {
    for seed in 0..60 {
        let drawn = internal::swarm::scenario(seed);
        let file = swarm::file(seed);
        assert_eq!(
            file.to_file_with_defaults(),
            drawn.to_file_with_defaults(),
            "{seed}"
        );
        assert_eq!(
            toml::to_string(&file.base).unwrap().parse(),
            Ok(file.base.clone()),
            "{seed}"
        );
        assert_eq!(
            file.with_base(file.base.clone()).to_file(),
            drawn.into_variant().to_file(),
            "{seed}"
        );
    }
}

#[test]
fn changes_of_a_program_reach_the_run() {
    let mut file: ScenarioFile = CRASH.parse().unwrap();
    let expected = CRASH.parse::<internal::Scenario>().unwrap().run(1);
    assert_eq!(file.run(1), expected);

    file.fault.push(Fault::Pause {
        at: Span::from_ms(50),
        lasts: Span::from_ms(10),
        node: 2,
    });
    file.expect.happened.insert(Counter::Kills, 1);
    let report = file.run(1);
    assert_eq!(
        [Counter::Crashes, Counter::Pauses].map(|counter| report.count(counter)),
        [1, 1]
    );
    assert!(
        !report.expectations_hold && Failure::of(&report).is_none(),
        "{report}"
    );
}

#[test]
fn observers_get_the_steps_and_the_explicit_scenario() {
    let file: ScenarioFile = CRASH.parse().unwrap();
    let mut outputs = 0;
    let mut starts = 0;
    let mut explicit = None;
    let mut on_step = |step: NodeStep<'_>| outputs += step.outputs.len();
    let mut on_event = |event: NodeEvent<'_>| starts += usize::from(matches!(event, NodeEvent::Born { .. }));
    let mut on_scenario = |scenario| explicit = Some(scenario);
    let mut observers = Observers::default();
    observers.on_node_step = Some(&mut on_step);
    observers.on_node_event = Some(&mut on_event);
    observers.on_explicit_scenario = Some(&mut on_scenario);
    let report = file.run_observed(1, observers);

    assert!(outputs as u64 > report.messages_sent);
    assert_eq!(starts, 4);
    assert_eq!(
        file.with_base(explicit.unwrap()).run(1).trace_digest,
        report.trace_digest
    );
}

#[test]
fn a_campaign_fills_the_corpus() {
    let file: ScenarioFile = CRASH.parse().unwrap();
    let mut corpus = Corpus::default();
    let run = |file: &ScenarioFile, seed| Some(file.run(seed));
    let (campaign, _) = fuzz_files_with_corpus(
        0..2,
        1,
        FailurePolicy::Stop,
        &mut corpus,
        |_| file.clone(),
        run,
        |_| true,
    );
    assert_eq!(campaign.happened[&Counter::Crashes], 2);
    assert_eq!(corpus.kept()[0].scenario.fault, file.fault);
}

#[test]
fn a_base_scenario_refuses_further_keys() {
    let text = format!("{CRASH}storage_wait_max = '5s'");
    assert!(text.parse::<ScenarioFile>().is_ok());
    assert!(
        text.parse::<Scenario>()
            .unwrap_err()
            .to_string()
            .contains("unknown field `storage_wait_max`")
    );
}

#[test]
#[expect(deprecated, reason = "the test is about these functions")]
fn the_deprecated_entry_points_run_the_base_of_a_file() {
    let base: Scenario = CRASH.parse().unwrap();
    let expected = ScenarioFile::from(base.clone()).run(1);
    let file: ScenarioFile = format!("{CRASH}replication = 'leader'").parse().unwrap();
    assert_ne!(file.run(1).trace_digest, expected.trace_digest);

    assert_eq!(cartwheel_sim::run(&file, 1), expected);
    assert_eq!(cartwheel_sim::run_recorded(&base, 1).0, expected);
    assert_eq!(cartwheel_sim::run_and_spell_out(&base, 1).1.fault, base.fault);
    assert!(cartwheel_sim::replay(&base, 1, &Default::default()).is_ok());
    assert!(cartwheel_sim::shrink::shrink(&base, 1, &|| true).is_none() && Symptom::of(&expected).is_none());
    let campaign = cartwheel_sim::fuzz::fuzz(1..2, 1, FailurePolicy::Stop, |_| base.clone(), |_| true);
    assert_eq!(campaign.events, expected.events);
    assert_eq!(swarm::scenario(7), swarm::file(7).base);
    assert_eq!(swarm::data_types(7), swarm::data_types_file(7).base);
}
