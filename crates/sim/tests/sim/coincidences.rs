use cartwheel_sim::ScenarioFile;
use cartwheel_sim::report::{Situation, State};
use cartwheel_sim::scenario::Counter;

/// Returns a scenario in which the first node restarts on a stale disk at 3.1 s. No other fault has a time or
/// a weight.
fn old_copy(coincide: f64) -> ScenarioFile {
    let text = format!(
        "name = 'old-copy'\nabout = ''\nduration = '4s'\nsettle = '60s'
        cluster = {{ nodes = 4, partitions = 8 }}
        workload.registers = {{ keys = 4, clients = 1, rate = 10 }}
        fault = [{{ restore_disk = {{ at = '3s', lasts = '100ms', node = 1, back = '2s' }} }}]
        nemesis = {{ every = '1s', lasts = '20ms', coincide = {coincide} }}"
    );
    ScenarioFile::parse("old-copy", &text).unwrap()
}

#[test]
fn faults_coincide_with_noticing_a_stale_disk_and_the_run_can_be_saved() {
    let (report, explicit) = old_copy(1.0).run_and_spell_out(1);
    assert!(report.expectations_hold, "{report}");
    assert!(
        report
            .measurements
            .states()
            .iter()
            .any(|reached| reached == (State::OldCopyNoticed, Situation::Yielding))
    );
    assert_eq!(
        report.count(Counter::CoincidingFaults),
        explicit.fault.len() as u64 - 1
    );
    let times = explicit.fault.iter().map(|fault| fault.at);
    assert!(
        times
            .map(|at| at.ns() / 1_000_000)
            .any(|ms| (3_100..3_200).contains(&ms)),
        "{:?}",
        explicit.fault
    );
    assert_eq!(explicit.run(1).trace_digest, report.trace_digest);
}

#[test]
fn a_nemesis_needs_a_weight_or_coinciding_faults() {
    let text = old_copy(0.5).to_file().replace("coincide = 0.5", "");
    let error = ScenarioFile::parse("idle", &text).unwrap_err().to_string();
    assert!(error.contains("no fault has a weight"), "{error}");
}
