use cartwheel_sim::report::CheckResult;
use std::cell::Cell;
use std::sync::atomic::{AtomicBool, Ordering};

use cartwheel_sim::scenario::{Counter, ListingSpec, Span};
use cartwheel_sim::{Report, ScenarioFile, saved_runs, swarm};

#[test]
#[ignore = "second tier: slow"]
fn every_scenario_of_the_swarms_is_valid() {
    for seed in 0..20_000 {
        for draw in [swarm::scenario, swarm::data_types, swarm::large_data_types] {
            let read = draw(seed).to_file().parse::<ScenarioFile>();
            assert_eq!(read.err(), None, "seed {seed}");
        }
    }
}

#[test]
fn a_written_scenario_can_be_read_again() {
    for seed in 0..30 {
        let scenario = swarm::scenario(seed);
        assert_eq!(
            scenario.to_file().parse().as_ref(),
            Ok(&scenario),
            "{}",
            scenario.to_file()
        );
    }
    let (_, explicit) = swarm::scenario(3).run_and_spell_out(3);
    assert_eq!(explicit.to_file().parse(), Ok(explicit));
    let listing = Some(ListingSpec {
        every: Span::from_ms(100),
        pr: Some(1),
    });
    let rare = ScenarioFile {
        seed: Some(u64::MAX),
        rest: Span::from_ms(1),
        listing,
        ..swarm::scenario(1)
    };
    assert_eq!(rare.to_file().parse().as_ref(), Ok(&rare));
    let mut unlimited = rare;
    unlimited.expect.diverged_keys_max = u64::MAX;
    let written: ScenarioFile = unlimited.to_file().parse().expect("valid");
    assert_eq!(
        (written.duration, written.seed),
        (unlimited.duration, unlimited.seed)
    );
}

const LATE_PUT: &str =
    include_str!("../../../../sim-scenarios/tests/regressions/put-outlasts-a-checkpoint.toml");

fn check_file(scenario: &ScenarioFile, report: &Report) {
    let text = scenario.to_file();
    for text in [&text, &scenario.to_file_with_defaults()] {
        assert_eq!(
            ScenarioFile::parse("copy", text),
            Ok(scenario.clone().with_flaw(None))
        );
    }
    assert_eq!(scenario.check_copy(&text, report), Ok(()), "{text}");
}

#[test]
#[ignore = "second tier: slow"]
fn any_scenario_has_the_same_digest_after_it_was_written_and_read() {
    static HAS_SHRUNK: AtomicBool = AtomicBool::new(false);
    fn law(seed: u64, fills_reads: Option<bool>, wait_ms: Option<u8>) {
        let mut drawn = swarm::scenario(seed);
        let end = drawn.duration.min(Span::from_ms(2_000));
        drawn.duration = end;
        drawn.fault.retain(|fault| fault.at < end);
        drawn.visit.retain(|visit| visit.at < end);
        drawn
            .disk
            .slow
            .take_if(|disks| disks.iter().any(|disk| disk.at > end));
        drawn
            .workload
            .rate_changes
            .take_if(|changes| changes.iter().any(|change| change.at > end));
        drawn.cluster.fallbacks_fill_reads = fills_reads;
        drawn.cluster.storage_wait_max = wait_ms.map(|ms| Span::from_ms(ms.into()));
        let (report, explicit) = drawn.run_and_spell_out(seed);
        check_file(&drawn, &report);
        check_file(&explicit, &report);

        // Few clusters converge so quickly, so there is usually a failure to shrink.
        drawn.settle = Span::from_us(1);
        // A file's times to live must end while it settles.
        drawn.expiry = None;
        let steps = Cell::new(0);
        let Some(shrunk) = drawn.shrink_failure(seed, &|| steps.replace(steps.get() + 1) < 8) else {
            return;
        };
        HAS_SHRUNK.store(true, Ordering::Relaxed);
        check_file(&shrunk.scenario, &shrunk.report);
    }
    cartwheel_laws::checker()
        .tests(6)
        .quickcheck(law as fn(u64, Option<bool>, Option<u8>));
    assert!(HAS_SHRUNK.load(Ordering::Relaxed));
}

#[test]
fn an_explicit_scenario_has_the_checkpoints_of_its_run() {
    let (report, explicit) = ScenarioFile::parse("late", LATE_PUT)
        .unwrap()
        .run_and_spell_out(1);
    assert!(report.count(Counter::Checkpoints) > 0);
    assert_eq!(
        explicit.run(1).count(Counter::Checkpoints),
        report.count(Counter::Checkpoints)
    );
}

#[test]
fn a_copy_with_another_run_or_another_verdict_is_noticed() {
    let scenario = ScenarioFile::parse("late", LATE_PUT).unwrap();
    let mut report = scenario.run(1);
    let slower = scenario.check_copy(&LATE_PUT.replace("50ms", "51ms"), &report);
    assert!(slower.is_err_and(|why| why.contains(&report.trace_digest)));
    assert!(scenario.check_copy("name = 1", &report).is_err());
    let broken = CheckResult::Broken {
        cases: 1,
        violations: 1,
        examples: Vec::new(),
    };
    report.oracles.insert("OncePerRequest".into(), broken);
    assert!(
        scenario
            .check_copy(LATE_PUT, &report)
            .is_err_and(|why| why.contains("OncePerRequest"))
    );
}

#[test]
fn control_characters_in_a_key_or_path_do_not_spoil_a_saved_run() {
    let scenario = ScenarioFile::parse("late", LATE_PUT).unwrap();
    let report = scenario.run(1);
    let header = saved_runs::header(
        "a\0b\nc is lost.",
        &report,
        Some("cartwheel sim run 'a\x1b\rb.toml'"),
    );
    assert_eq!(
        scenario.check_copy(&(header + &scenario.to_file()), &report),
        Ok(())
    );
}
