//! Single runs of an application, for the drills.

use cartwheel_sim::trace::Recording;
use cartwheel_sim::{Observers, Report, ScenarioFile};

use crate::App;
use crate::campaign::{check, verdict};
use crate::run::{Variation, run};
use crate::rust::{Test, panics};
use crate::story::Story;

/// Runs one seed, without shrinking or explaining a failure.
///
/// # Errors
///
/// Returns the cause if the store or the application fails.
pub fn run_once<S: 'static>(
    app: &App<S>,
    scenario: &ScenarioFile,
    seed: u64,
    on_recording: Option<&mut dyn FnMut(Recording)>,
) -> Result<Report, String> {
    panics::install_hook();
    let mut observers = Observers::default();
    observers.on_recording = on_recording.map(|callback| callback as _);

    let subject = &Test::of_single_run(app);
    let outcome = run(
        subject,
        &check(subject, scenario)?,
        scenario,
        seed,
        Story::default(),
        Variation::None,
        observers,
    );
    match verdict::Kind::of(&outcome) {
        Some(_) => Err(verdict::cause(&outcome)),
        None => Ok(outcome.report),
    }
}
